//! Masks the secrets in a server's words, which Parallax can know only by their shape: passwords
//! in URLs and in pairs, bearer tokens, JWTs, private keys and keys with a well-known prefix.
//!
//! Text that merely looks random stays, because request IDs and hashes do too. A secret that ends
//! in `…` was cut, and is masked although its shape is incomplete. The cost is linear.

mod keys;
mod pairs;
#[cfg(test)]
mod tests;
mod urls;

use std::borrow::Cow;
use std::ops::Range;

use crate::escapes;

/// Takes the place of a secret.
pub(crate) const REDACTED: &str = "[redacted]";
/// How much of a text [`start`] keeps. This is well beyond what any quote shows.
pub(crate) const START_BYTES: usize = 16 << 10;
/// How much of a value decides whether it is a secret. Without a limit, a text of many rejected
/// values would cost quadratic time.
const JUDGED_BYTES: usize = 256;
const ELLIPSIS: &str = "…";

/// Returns `text` with [`REDACTED`] in place of each secret. Masking it again changes nothing.
#[must_use]
pub fn secrets(text: &str) -> Cow<'_, str> {
    let marks = escapes::mark(text, find);
    if marks.contains(&true) {
        escapes::replace_marked(text, &marks, |_| REDACTED.to_owned()).into()
    } else {
        text.into()
    }
}

/// Returns whether `text` has any [`secrets`].
#[must_use]
pub fn is_in(text: &str) -> bool {
    escapes::mark(text, find).contains(&true)
}

/// Masks the [`secrets`] in `text`.
pub fn in_place(text: &mut String) {
    if let Cow::Owned(masked) = secrets(text) {
        *text = masked;
    }
}

/// Masks the [`secrets`] in a text that was cut without an ellipsis.
pub(crate) fn in_cut(text: &mut String) {
    text.push_str(ELLIPSIS);
    in_place(text);
    text.truncate(text.strip_suffix(ELLIPSIS).unwrap_or(text).len());
}

/// Returns the first [`START_BYTES`] of a text without their [`secrets`]. `…` marks a cut.
#[must_use]
pub fn start(text: &str) -> Cow<'_, str> {
    if text.len() <= START_BYTES {
        return secrets(text);
    }
    let mut start = text[..text.floor_char_boundary(START_BYTES)].to_owned() + ELLIPSIS;
    in_place(&mut start);
    start.into()
}

/// Like [`crate::text::line`], but masks the [`secrets`] before it cuts the text. Use it to quote a server.
#[must_use]
pub fn line(text: &str, max: usize) -> String {
    crate::text::line(&start(text), max)
}

/// Like [`line()`], for bytes that may not be valid UTF-8.
#[must_use]
pub fn line_of_bytes(bytes: &[u8], max: usize) -> String {
    let head = &bytes[..bytes.len().min(START_BYTES + 1)];
    line(&String::from_utf8_lossy(head), max)
}

/// A run of letters, digits, `_` and `-`. Every shape of secret begins with one.
#[derive(Clone, Copy)]
struct Word<'a> {
    /// The whole text.
    text: &'a [u8],
    start: usize,
    end: usize,
}

impl<'a> Word<'a> {
    fn bytes(self) -> &'a [u8] {
        &self.text[self.start..self.end]
    }

    fn following(self) -> &'a [u8] {
        &self.text[self.end..]
    }

    fn preceding_byte(self) -> Option<u8> {
        self.text[..self.start].last().copied()
    }
}

fn find(text: &[u8]) -> Vec<Range<usize>> {
    type Shape = fn(Word<'_>) -> Option<Range<usize>>;
    const SHAPES: [Shape; 7] = [
        urls::password,
        urls::go_dsn_password,
        keys::private_key,
        keys::jwt,
        keys::prefixed_key,
        keys::bearer_token,
        pairs::value,
    ];

    let mut found = Vec::<Range<usize>>::new();
    let mut start = 0;
    while start < text.len() {
        if let Some(secret) = found.last().filter(|secret| secret.contains(&start)) {
            start = secret.end;
            continue;
        }
        let end = start + run_length(&text[start..], is_word_byte);
        if end > start {
            let word = Word { text, start, end };
            found.extend(SHAPES.iter().find_map(|shape| shape(word)));
        }
        start = end.max(start + 1);
    }
    found
}

/// A value that may be a secret.
#[derive(Clone, Copy)]
struct Candidate<'a> {
    /// At most [`JUDGED_BYTES`] of the value.
    bytes: &'a [u8],
    is_cut: bool,
}

/// Returns the place of the value that begins at `start`, if it is a secret. `length_of` measures
/// the value with which its argument begins.
fn secret_at(
    text: &[u8],
    start: usize,
    length_of: impl Fn(&[u8]) -> usize,
    is_secret: impl FnOnce(Candidate<'_>) -> bool,
) -> Option<Range<usize>> {
    let rest = text.get(start..)?;
    let length = length_of(&rest[..rest.len().min(JUDGED_BYTES)]);
    let candidate = Candidate {
        bytes: &rest[..length],
        is_cut: begins_with_ellipsis(&rest[length..]),
    };
    let is_masked = !is_placeholder(candidate.bytes) && is_secret(candidate);
    is_masked.then(|| start..start + length_of(rest))
}

/// Returns whether a value is empty, already masked, or stands for a secret in an instruction.
fn is_placeholder(value: &[u8]) -> bool {
    const STARTS: [&str; 7] = [
        "[redacted",
        "[filtered",
        "(hidden",
        "%28hidden",
        "${",
        "your_",
        "your-",
    ];
    let is_variable = value.strip_prefix(b"$").is_some_and(|name| {
        name.iter()
            .all(|byte| byte.is_ascii_uppercase() || *byte == b'_')
    });
    value.iter().all(|byte| matches!(byte, b'*' | b'.'))
        || value == b"VALUE"
        || is_variable
        || value.starts_with(b"<") && (value.ends_with(b">") || is_ordinary_word(&value[1..]))
        || STARTS.iter().any(|start| begins_with(value, start))
}

/// Returns whether a value is written like a word of a sentence, such as `expired` or `token-based`.
fn is_ordinary_word(value: &[u8]) -> bool {
    const MAX_WORD_BYTES: usize = 19;
    let is_letter = |byte: &u8| byte.is_ascii_alphabetic() || matches!(byte, b'-' | b'_');
    let tail = value.get(1..).unwrap_or_default();
    let has_mixed_case =
        tail.iter().any(u8::is_ascii_uppercase) && tail.iter().any(u8::is_ascii_lowercase);
    value.len() <= MAX_WORD_BYTES && value.iter().all(is_letter) && !has_mixed_case
}

/// Returns whether a value has a long run of letters and digits, which no host name, path or time has.
fn looks_generated(value: &[u8]) -> bool {
    const MIN_RUN_BYTES: usize = 8;
    value
        .split(|byte| !byte.is_ascii_alphanumeric())
        .any(|run| {
            run.len() >= MIN_RUN_BYTES
                && run.iter().any(u8::is_ascii_digit)
                && run.iter().any(u8::is_ascii_alphabetic)
        })
}

const fn is_word_byte(byte: u8) -> bool {
    byte.is_ascii_alphanumeric() || matches!(byte, b'_' | b'-')
}

/// Returns the number of bytes at the start of `bytes` that are `included`.
fn run_length(bytes: &[u8], included: impl Fn(u8) -> bool) -> usize {
    let end = bytes.iter().position(|byte| !included(*byte));
    end.unwrap_or(bytes.len())
}

/// Returns the number of bytes before the first ellipsis, or before the first suffix that `is_end` accepts.
fn length_until(bytes: &[u8], is_end: impl Fn(&[u8]) -> bool) -> usize {
    let mut suffixes = (0..bytes.len()).map(|at| &bytes[at..]);
    let end = suffixes.position(|rest| begins_with_ellipsis(rest) || is_end(rest));
    end.unwrap_or(bytes.len())
}

/// Returns the length of `bytes` without the `punctuation` at their end.
fn trimmed_length(bytes: &[u8], punctuation: &[u8]) -> usize {
    let last = bytes.iter().rposition(|byte| !punctuation.contains(byte));
    last.map_or(0, |last| last + 1)
}

fn begins_with_ellipsis(bytes: &[u8]) -> bool {
    bytes.starts_with(ELLIPSIS.as_bytes())
}

/// Compares without regard to letter case.
fn begins_with(bytes: &[u8], start: &str) -> bool {
    let head = bytes.get(..start.len());
    head.is_some_and(|head| head.eq_ignore_ascii_case(start.as_bytes()))
}
