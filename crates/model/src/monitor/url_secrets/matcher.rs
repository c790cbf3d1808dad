//! Finds known text in any percent-encoding and letter case.

use std::ops::Range;

use crate::response::is_random;

/// A shorter secret, or one without both a letter and a digit, could be ordinary text.
const MIN_DISTINCTIVE_LEN: usize = 8;

/// A shorter part of a secret could be the end of an ordinary word.
const MIN_PART_LEN: usize = 6;

/// The parts of a longer secret are not searched for, because the cost grows with its square.
const MAX_CUT_LEN: usize = 2048;

/// Marks where a text was cut.
const ELLIPSIS: &[u8] = "…".as_bytes();

/// The normalised form of a secret.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Pattern {
    text: Vec<u8>,
    /// Number of leading bytes that are the name of a parameter, and stay visible.
    name_len: usize,
}

impl Pattern {
    /// Returns whether a secret can be recognised without the name of its parameter.
    pub(super) fn is_distinctive(secret: &str) -> bool {
        let has = |is: fn(&u8) -> bool| secret.as_bytes().iter().any(is);
        let is_mixed = has(u8::is_ascii_digit) && has(u8::is_ascii_alphabetic);
        is_random(secret) || is_mixed && secret.len() >= MIN_DISTINCTIVE_LEN
    }

    pub(super) fn anywhere(secret: &str) -> Self {
        let (text, _) = normalise(secret);
        Self { text, name_len: 0 }
    }

    /// Matches only the whole value of a query parameter.
    pub(super) fn parameter(name: &str, value: &str) -> Self {
        let (mut text, _) = normalise(name);
        text.push(b'=');
        let name_len = text.len();
        text.extend(normalise(value).0);
        Self { text, name_len }
    }

    pub(super) fn is_in(&self, text: &str) -> bool {
        self.find(&normalise(text).0).next().is_some()
    }

    /// Finds the parts of the secret that an excerpt has left before or after an ellipsis.
    fn find_cut(&self, text: &[u8]) -> Vec<Range<usize>> {
        if self.name_len > 0 || self.text.len() > MAX_CUT_LEN {
            return Vec::new();
        }

        let mut found = Vec::new();
        for cut in memchr::memmem::find_iter(text, ELLIPSIS) {
            let mut lengths = (MIN_PART_LEN..self.text.len()).rev();
            let head = lengths.find(|len| text[..cut].ends_with(&self.text[..*len]));
            found.extend(head.map(|len| cut - len..cut));

            let start = cut + ELLIPSIS.len();
            let rest = self.longest_rest(&text[start..]);
            found.extend(rest.map(|len| start..start + len));
        }
        found
    }

    /// Returns how many bytes at the start of `text` continue the secret to its end or to an ellipsis.
    fn longest_rest(&self, text: &[u8]) -> Option<usize> {
        let lengths = (1..self.text.len()).filter_map(|skipped| {
            let rest = &self.text[skipped..];
            let pairs = rest.iter().zip(text);
            let len = pairs.take_while(|(own, other)| own == other).count();
            (len == rest.len() || text[len..].starts_with(ELLIPSIS)).then_some(len)
        });
        lengths.max().filter(|len| *len >= MIN_PART_LEN)
    }

    fn find<'a>(&'a self, text: &'a [u8]) -> impl Iterator<Item = Range<usize>> + 'a {
        let starts = memchr::memmem::find_iter(text, &self.text);
        let found = starts.map(|start| start + self.name_len..start + self.text.len());
        found.filter(|range| {
            self.name_len == 0 || !text.get(range.end).is_some_and(u8::is_ascii_alphanumeric)
        })
    }
}

/// Returns `text` without percent-encoding and in lower case, and where each of its bytes starts in
/// `text`. The last offset is the end of `text`.
fn normalise(text: &str) -> (Vec<u8>, Vec<usize>) {
    let bytes = text.as_bytes();
    let (mut plain, mut offsets, mut at) = (Vec::new(), Vec::new(), 0);
    while let Some(&first) = bytes.get(at) {
        offsets.push(at);
        at += 1;

        // `%25` yields another `%`, which is how a URL within a URL is encoded.
        let mut byte = first;
        while byte == b'%'
            && let Some(decoded) = hex_pair(bytes, at)
        {
            byte = decoded;
            at += 2;
        }
        plain.push(if byte == b'+' {
            b' '
        } else {
            byte.to_ascii_lowercase()
        });
    }
    offsets.push(bytes.len());
    (plain, offsets)
}

fn hex_pair(bytes: &[u8], at: usize) -> Option<u8> {
    let digit = |at: usize| char::from(*bytes.get(at)?).to_digit(16);
    u8::try_from(digit(at)? * 16 + digit(at + 1)?).ok()
}

/// Returns `text` with `marker` in place of each match, or `None` if there is none.
pub(super) fn replace(text: &str, patterns: &[Pattern], marker: &str) -> Option<String> {
    let (plain, offsets) = normalise(text);
    let mut found = Vec::from_iter(patterns.iter().flat_map(|pattern| pattern.find(&plain)));
    found.extend(patterns.iter().flat_map(|pattern| pattern.find_cut(&plain)));
    if found.is_empty() {
        return None;
    }
    found.sort_by_key(|range| range.start);

    let (mut shown, mut copied) = (Vec::new(), 0);
    for range in found {
        let (start, end) = (offsets[range.start], offsets[range.end]);
        if start >= copied {
            shown.extend(&text.as_bytes()[copied..start]);
            shown.extend(marker.as_bytes());
        }
        copied = copied.max(end);
    }
    shown.extend(&text.as_bytes()[copied..]);
    Some(String::from_utf8_lossy(&shown).into_owned())
}
