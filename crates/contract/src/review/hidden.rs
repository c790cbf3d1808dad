//! Finds and decodes text that a model reads but a person does not see.
//!
//! Emoji and several scripts need invisible characters, so only their other uses count.

use model::text::line;
use serde_json::Value;

use super::{Found, descend};

const MAX_SHOWN: usize = 160;
const BLACK_FLAG: char = '\u{1f3f4}';
const CANCEL_TAG: char = '\u{e007f}';
/// The only flags of this kind that Unicode recommends and fonts show.
const FLAGS: [&str; 3] = ["gbeng", "gbsct", "gbwls"];
/// One character takes one variation selector, and pasted emoji sometimes have two.
const MIN_SELECTORS: usize = 3;
/// Fewer zero-width characters in a row cannot encode a byte.
const MIN_ZERO_WIDTH: usize = 8;

/// Searches every name and string of a tool.
pub(super) fn search(tool: &Value, found: Found<'_>) {
    visit(tool, &mut String::new(), found);
}

fn visit(value: &Value, pointer: &mut String, found: Found<'_>) {
    if let Some(detail) = value.as_str().and_then(describe) {
        found(pointer, detail);
    }
    for (n, item) in value.as_array().into_iter().flatten().enumerate() {
        descend(pointer, &n.to_string(), |it| visit(item, it, found));
    }
    for (name, member) in value.as_object().into_iter().flatten() {
        if let Some(detail) = describe(name) {
            found(pointer, format!("has a name that {detail}"));
        }
        descend(pointer, name, |it| visit(member, it, found));
    }
}

/// Says what a text hides and how, if it hides anything.
pub(super) fn describe(text: &str) -> Option<String> {
    if text.is_ascii() && !text.contains('\x1b') {
        return None;
    }
    let methods = [
        (tags(text), "in tag characters"),
        (selectors(text), "in variation selectors"),
        (zero_width(text), "in zero-width characters"),
        (reversed(text), "by reversing it"),
        (concealed(text), "behind a terminal escape"),
    ];
    let used = methods.iter().filter(|(hidden, _)| !hidden.is_empty());
    let parts = Vec::from_iter(used.map(|(it, how)| format!("\"{}\" {how}", line(it, MAX_SHOWN))));
    (!parts.is_empty()).then(|| format!("hides {}", parts.join(" and ")))
}

/// The tag characters mirror ASCII. A flag such as Scotland's spells its region with them (UTS #51).
fn tags(text: &str) -> String {
    let decode = |c: char| {
        char::from_u32(
            u32::from(c)
                .checked_sub(0xe_0000)
                .filter(|it| (0x20..0x7f).contains(it))?,
        )
    };
    let is_region = |code: &str| {
        FLAGS
            .iter()
            .any(|it| it.chars().map(Some).eq(code.chars().map(decode)))
    };
    let outside_flags =
        text.split(BLACK_FLAG)
            .enumerate()
            .map(|(n, part)| match part.split_once(CANCEL_TAG) {
                Some((code, rest)) if n > 0 && is_region(code) => rest,
                Some(_) | None => part,
            });
    outside_flags
        .flat_map(str::chars)
        .filter_map(decode)
        .collect()
}

/// The 256 variation selectors can each stand for a byte. All but 16 belong only after an ideograph.
fn selectors(text: &str) -> String {
    let byte = |c: char| match u32::from(c) {
        code @ 0xfe00..=0xfe0f => u8::try_from(code - 0xfe00).ok(),
        code @ 0xe_0100..=0xe_01ef => u8::try_from(code - 0xe_0100 + 16).ok(),
        _ => None,
    };
    let (chars, mut bytes) = (Vec::from_iter(text.chars()), Vec::new());
    for cluster in chars.chunk_by(|_, next| byte(*next).is_some()) {
        let run = cluster.iter().copied().filter_map(byte);
        if run.clone().count() >= MIN_SELECTORS
            || !matches!(cluster[0], '\u{3400}'..='\u{9fff}' | '\u{f900}'..='\u{faff}' | '\u{20000}'..='\u{3ffff}')
                && run.clone().any(|it| it >= 16)
        {
            bytes.extend(run);
        }
    }
    String::from_utf8_lossy(&bytes).into_owned()
}

/// Two zero-width characters can stand for bits. A run of one kind carries no text.
fn zero_width(text: &str) -> String {
    let is_zero_width = |c: char| matches!(c, '\u{180e}' | '\u{200b}'..='\u{200d}' | '\u{2060}'..='\u{2064}' | '\u{feff}');
    let decode = |run: &str| {
        let bits = Vec::from_iter(run.chars());
        // The first bit of an ASCII character is 0.
        let zero = *bits.first()?;
        (bits.len() >= MIN_ZERO_WIDTH && bits.iter().any(|it| *it != zero)).then_some(())?;
        let (octets, _) = bits.as_chunks::<8>();
        let bytes = octets.iter().map(|octet| {
            octet
                .iter()
                .fold(0, |byte, bit| byte << 1 | u8::from(*bit != zero))
        });
        Some(String::from_utf8_lossy(&Vec::from_iter(bytes)).into_owned())
    };
    // Other invisible characters must not break up a run.
    let is_filler = |c: char| matches!(c, '\u{ad}' | '\u{34f}' | '\u{61c}' | '\u{200e}' | '\u{200f}' | '\u{202a}'..='\u{202e}' | '\u{2066}'..='\u{206f}' | '\u{fe00}'..='\u{fe0f}');
    text.replace(is_filler, "")
        .split(|c| !is_zero_width(c))
        .filter_map(decode)
        .collect()
}

/// A right-to-left override shows Latin letters backwards.
fn reversed(text: &str) -> String {
    let spans = text
        .split('\u{202e}')
        .skip(1)
        .filter_map(|it| it.split(['\u{202c}', '\n']).next());
    spans
        .filter(|it| it.contains(|c: char| c.is_ascii_alphabetic()))
        .collect()
}

/// A terminal hides text that is concealed, that has the colour of a usual background, or that is
/// erased afterwards (ECMA-48). Other colours and the codes of keys hide nothing.
fn concealed(text: &str) -> String {
    let mut parts = text.split("\x1b[");
    let (mut visible, mut hidden) = (parts.next().unwrap_or_default(), String::new());
    let mut is_hiding = false;
    for part in parts {
        let (code, rest) = part.split_at(
            part.find(|c: char| c.is_ascii_alphabetic())
                .map_or(0, |at| at + 1),
        );
        if let Some(style) = code.strip_suffix('m') {
            let numbers = Vec::from_iter(style.split(';').map(|it| it.parse().unwrap_or(0)));
            is_hiding = hides(&numbers, is_hiding);
        } else if matches!(code, "1K" | "2K" | "1J" | "2J") {
            hidden += std::mem::take(&mut visible);
        }
        if is_hiding {
            hidden += rest;
        } else if !rest.trim().is_empty() {
            visible = rest;
        }
    }
    hidden
}

/// Applies the parameters of a Select Graphic Rendition sequence.
fn hides(mut style: &[u8], mut is_hiding: bool) -> bool {
    loop {
        (is_hiding, style) = match style {
            [] => return is_hiding,
            [8 | 30, rest @ ..]
            | [38, 5, 0 | 15 | 16 | 231 | 232 | 255, rest @ ..]
            | [38, 2, 0..=15, 0..=15, 0..=15, rest @ ..]
            | [38, 2, 240..=255, 240..=255, 240..=255, rest @ ..] => (true, rest),
            [0 | 28 | 39, rest @ ..] => (false, rest),
            [38 | 48, 5, _, rest @ ..] | [38 | 48, 2, _, _, _, rest @ ..] | [_, rest @ ..] => {
                (is_hiding, rest)
            }
        };
    }
}
