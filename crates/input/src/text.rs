//! Text encodings, and the invisible characters that editors and web pages add to values.

use std::borrow::Cow;

/// The error for bytes that are not text. The message never includes the bytes.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[error("line {line} is not valid UTF-8 text; if the file has another encoding, save it as UTF-8")]
pub struct EncodingError {
    line: usize,
}

/// Decodes UTF-8, or UTF-16 that starts with a byte order mark, and removes the mark.
///
/// # Errors
/// Fails for any other bytes.
pub fn decode(bytes: &[u8]) -> Result<Cow<'_, str>, EncodingError> {
    let (text, _, has_errors) = encoding_rs::UTF_8.decode(bytes);
    // No text has a zero, but UTF-32 and UTF-16 without a mark are read as full of them.
    let is_invalid = |c: char| c == '\0' || has_errors && c == char::REPLACEMENT_CHARACTER;
    match text.split('\n').position(|line| line.contains(is_invalid)) {
        Some(index) => Err(EncodingError { line: index + 1 }),
        None => Ok(text),
    }
}

/// Removes the byte order mark from the start of `text`.
#[must_use]
pub fn without_mark(text: &str) -> &str {
    text.trim_start_matches('\u{feff}')
}

/// Returns whether `c` is outside ASCII and is displayed as a space or not at all.
#[must_use]
pub const fn is_invisible(c: char) -> bool {
    (c.is_whitespace() && !c.is_ascii())
        || matches!(
            c,
            '\u{ad}'
                | '\u{61c}'
                | '\u{180e}'
                | '\u{200b}'..='\u{200f}'
                | '\u{202a}'..='\u{202e}'
                | '\u{2060}'..='\u{2069}'
                | '\u{feff}'
        )
}

const fn is_blank(c: char) -> bool {
    c.is_whitespace() || is_invisible(c)
}

/// Removes white space and invisible characters from both ends.
#[must_use]
pub fn trim(text: &str) -> &str {
    text.trim_matches(is_blank)
}

/// Like [`trim`], but keeps an end that has only ASCII white space, which may be intended.
#[must_use]
pub fn trim_invisible(mut text: &str) -> &str {
    let rest = text.trim_start_matches(is_blank);
    if !text[..text.len() - rest.len()].is_ascii() {
        text = rest;
    }
    let rest = text.trim_end_matches(is_blank);
    if text[rest.len()..].is_ascii() {
        text
    } else {
        rest
    }
}

/// Like [`trim_invisible`], and also removes the line end of a one-line value. A variable has one
/// if it was set from a file.
#[must_use]
pub fn trim_variable(text: &str) -> &str {
    let text = trim_invisible(text);
    let line = text.trim_end_matches(['\r', '\n']);
    if line.contains('\n') { text } else { line }
}

/// Names a character that is easily mistaken for an ASCII character or overlooked. Returns `None`
/// for other characters.
#[must_use]
pub fn describe_lookalike(c: char) -> Option<String> {
    let name = match c {
        '\u{a0}' | '\u{202f}' => "a no-break space",
        '\u{feff}' => "a byte order mark",
        '\u{2018}'..='\u{201e}' => "a typographic quotation mark",
        '\u{2010}'..='\u{2014}' | '\u{2212}' => "a typographic dash",
        c if is_invisible(c) => "an invisible character",
        _ => return None,
    };
    Some(format!("{name} (U+{:04X})", u32::from(c)))
}

/// Shortens `text` for a message, and escapes everything except printable ASCII.
pub(crate) fn excerpt(text: &str) -> String {
    const MAX_CHARS: usize = 32;
    let mut shown = String::new();
    for c in text.chars().take(MAX_CHARS) {
        if c == ' ' || c.is_ascii_graphic() {
            shown.push(c);
        } else {
            shown.extend(c.escape_unicode());
        }
    }
    if text.chars().nth(MAX_CHARS).is_some() {
        shown.push('…');
    }
    shown
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    fn encodings(text: &str) -> [Vec<u8>; 5] {
        let points = || text.chars().map(u32::from);
        [
            text.as_bytes().to_vec(),
            text.encode_utf16().flat_map(u16::to_le_bytes).collect(),
            text.encode_utf16().flat_map(u16::to_be_bytes).collect(),
            points().flat_map(u32::to_le_bytes).collect(),
            points().flat_map(u32::to_be_bytes).collect(),
        ]
    }

    #[test]
    fn rejects_other_encodings_and_names_the_line() {
        assert_eq!(decode(b"a\nZ\xfcrich"), Err(EncodingError { line: 2 }));
        assert_eq!(decode(b"\xff\xfea\0b"), Err(EncodingError { line: 1 }));
        let (plain, marked) = (encodings("url: a"), encodings("\u{feff}url: a"));
        for bytes in plain[1..].iter().chain(&marked[3..]) {
            let error = decode(bytes).unwrap_err().to_string();
            assert!(error.ends_with("save it as UTF-8"), "{error}");
        }
    }

    #[test]
    fn trims_by_the_kind_of_value() {
        assert_eq!(trim("\u{feff} a b\u{200b}\u{a0}\r\n"), "a b");
        assert_eq!(trim_invisible("Bearer "), "Bearer ");
        assert_eq!(trim_invisible(" a \u{a0} "), " a");
        assert_eq!(trim_variable("token\r\n"), "token");
        assert_eq!(trim_variable("two\nlines\n"), "two\nlines\n");
    }

    proptest! {
        #[test]
        fn decodes_utf_8_and_marked_utf_16(text in "[a-z{#]\\PC{0,20}") {
            prop_assert_eq!(decode(text.as_bytes()).unwrap(), text.as_str());
            for bytes in &encodings(&format!("\u{feff}{text}"))[..3] {
                prop_assert_eq!(decode(bytes).unwrap(), text.as_str());
            }
        }
    }
}
