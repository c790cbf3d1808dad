//! Searches text through its URL, JSON and HTML escapes.

use std::ops::Range;

/// How many layers of escapes are removed, as for JSON in JSON in a page.
const MAX_LAYERS: usize = 3;

/// A byte of unescaped text, and where it is in the original.
type Unit = (u8, Range<usize>);

/// Calls `find` on the text, and again after each layer of escapes is removed. Returns for each byte
/// of `text` whether it is part of something that was found.
pub fn mark(text: &str, find: impl Fn(&[u8]) -> Vec<Range<usize>>) -> Vec<bool> {
    let mut marks = vec![false; text.len()];
    for found in find(text.as_bytes()) {
        marks[found].fill(true);
    }
    if !text.contains(['%', '\\', '&']) {
        return marks;
    }

    let mut units: Vec<Unit> = text.bytes().zip((0..).map(|at| at..at + 1)).collect();
    let mut bytes = text.as_bytes().to_vec();
    for _ in 0..MAX_LAYERS {
        units = unescape(&units, &bytes);
        if units.len() == bytes.len() {
            break;
        }
        bytes = units.iter().map(|(byte, _)| *byte).collect();
        for found in find(&bytes).into_iter().filter(|found| !found.is_empty()) {
            marks[units[found.start].1.start..units[found.end - 1].1.end].fill(true);
        }
    }
    marks
}

/// Returns `text` with each marked stretch replaced by its `label`.
pub fn replace_marked(text: &str, marks: &[bool], label: impl Fn(&str) -> String) -> String {
    let mut shown = String::with_capacity(text.len());
    let mut start = None;
    for (at, character) in text.char_indices() {
        if marks[at] {
            start.get_or_insert(at);
            continue;
        }
        if let Some(start) = start.take() {
            shown += &label(&text[start..at]);
        }
        shown.push(character);
    }
    if let Some(start) = start {
        shown += &label(&text[start..]);
    }
    shown
}

/// Removes one layer of escapes. `bytes` are those of `units`.
fn unescape(units: &[Unit], bytes: &[u8]) -> Vec<Unit> {
    let (mut plain, mut at) = (Vec::with_capacity(units.len()), 0);
    while at < units.len() {
        let Some((decoded, length)) = escape(&bytes[at..]) else {
            plain.push(units[at].clone());
            at += 1;
            continue;
        };
        let place = units[at].1.start..units[at + length - 1].1.end;
        plain.extend(decoded.into_iter().map(|byte| (byte, place.clone())));
        at += length;
    }
    plain
}

/// Returns the meaning and the length of the escape with which `bytes` start.
fn escape(bytes: &[u8]) -> Option<(Vec<u8>, usize)> {
    let hex = |at: Range<usize>| u32::from_str_radix(str::from_utf8(bytes.get(at)?).ok()?, 16).ok();
    let byte = |at: Range<usize>| Some((vec![u8::try_from(hex(at.clone())?).ok()?], at.end));
    match bytes {
        [b'%', ..] => byte(1..3),
        [b'\\', b'x', ..] => byte(2..4),
        [b'\\', b'u', ..] => Some((char::from_u32(hex(2..6)?)?.to_string().into(), 6)),
        [b'\\', b'n', ..] => Some((vec![b'\n'], 2)),
        [b'\\', b'r', ..] => Some((vec![b'\r'], 2)),
        [b'\\', b't', ..] => Some((vec![b'\t'], 2)),
        [b'\\', next, ..] if next.is_ascii_punctuation() => Some((vec![*next], 2)),
        [b'&', ..] => {
            let length = bytes.iter().take(12).position(|byte| *byte == b';')? + 1;
            let entity = str::from_utf8(&bytes[..length]).ok()?;
            let decoded = html_escape::decode_html_entities(entity);
            (decoded.chars().count() == 1).then(|| (decoded.as_bytes().to_vec(), length))
        }
        _ => None,
    }
}
