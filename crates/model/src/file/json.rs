//! Parses JSON, with the comments and trailing commas that editors allow.

use std::cell::{Cell, RefCell};
use std::collections::VecDeque;

use serde::de::DeserializeSeed as _;

use super::problem::Position;
use super::tree::{MAX_TREE_BYTES, ParseError, Seed, sanitize};
use crate::fields::Node;

/// Maximum nesting depth of a request body. It is the limit of `serde_json`.
const MAX_REQUEST_DEPTH: usize = 128;

/// The variants of JSON.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Dialect {
    /// Strict JSON (RFC 8259).
    Request,
    /// JSON with comments and trailing commas.
    File,
}

/// Parses `text`. A duplicate key gives a [`Node::Duplicate`].
pub(crate) fn read(text: &str, dialect: Dialect) -> Result<Node, ParseError> {
    let mut bytes = text.as_bytes().to_vec();
    let numbers = RefCell::new(scan(&mut bytes, dialect));
    let remaining = Cell::new(MAX_TREE_BYTES);
    let mut root = Seed::new(&remaining, Some(&numbers));
    if dialect == Dialect::Request {
        root.max_depth = MAX_REQUEST_DEPTH;
    }
    let mut input = serde_json::Deserializer::from_slice(&bytes);
    let result = root.deserialize(&mut input);
    let result = result.and_then(|value| input.end().map(|()| value));
    result.map_err(|error| {
        let (line, column) = (error.line(), error.column());
        let message = error.to_string();
        let location_suffix = format!(" at line {line} column {column}");
        ParseError {
            position: (line > 0).then_some(Position {
                line: line as u64,
                column: column as u64,
            }),
            detail: sanitize(message.strip_suffix(&location_suffix).unwrap_or(&message)),
        }
    })
}

/// Returns the spelling of every number, in document order. In a file, also overwrites comments and
/// trailing commas with spaces, which keeps the positions in error messages valid.
fn scan(bytes: &mut [u8], dialect: Dialect) -> VecDeque<Box<str>> {
    let is_file = dialect == Dialect::File;
    let mut numbers = VecDeque::new();
    // The position and first byte of the last two tokens.
    let (mut last, mut before_last) = ((0, b' '), b' ');
    let mut at = 0;
    while let Some(&first) = bytes.get(at) {
        let rest = &mut bytes[at..];
        if let Some(length) = comment_length(rest).filter(|_| is_file) {
            let comment = rest[..length].iter_mut();
            comment.filter(|b| **b != b'\n').for_each(|b| *b = b' ');
            at += length;
            continue;
        }
        let mut length = 1;
        match first {
            b'"' => length = string_length(rest),
            b'-' | b'0'..=b'9' => {
                let is_part = |b: &&u8| b.is_ascii_digit() || b"+-.eE".contains(b);
                length = rest.iter().take_while(is_part).count();
                numbers.push_back(String::from_utf8_lossy(&rest[..length]).into());
            }
            b']' | b'}' if is_file && last.1 == b',' && !b"[{,".contains(&before_last) => {
                bytes[last.0] = b' ';
            }
            _ => {}
        }
        if !first.is_ascii_whitespace() {
            (last, before_last) = ((at, first), last.1);
        }
        at += length;
    }
    numbers
}

/// Returns the number of nested maps and lists in JSON text, without parsing it.
#[must_use]
pub fn json_depth(mut json: &[u8]) -> usize {
    let (mut depth, mut deepest) = (0_usize, 0);
    while let Some(first) = json.first() {
        let mut length = 1;
        match first {
            b'"' => length = string_length(json),
            b'[' | b'{' => depth += 1,
            b']' | b'}' => depth = depth.saturating_sub(1),
            _ => {}
        }
        deepest = deepest.max(depth);
        json = &json[length..];
    }
    deepest
}

/// Returns the length of the comment that `rest` starts with. An unclosed comment extends to the
/// end, and only its `/` is left for the parser to report.
fn comment_length(rest: &mut [u8]) -> Option<usize> {
    match rest {
        [b'/', b'/', ..] => Some(rest.iter().take_while(|b| !b"\r\n".contains(b)).count()),
        [b'/', b'*', inside @ ..] => {
            let end = inside.windows(2).position(|pair| pair == b"*/");
            if end.is_none() {
                inside.fill(b' ');
            }
            end.map(|end| end + 4)
        }
        _ => None,
    }
}

/// Returns the length of the string that `rest` starts with, including its quotes.
fn string_length(rest: &[u8]) -> usize {
    let mut at = 1;
    while let Some(byte) = rest.get(at) {
        match byte {
            b'"' => return at + 1,
            b'\\' => at += 2,
            _ => at += 1,
        }
    }
    rest.len()
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    fn parse(text: &str, dialect: Dialect) -> Option<serde_json::Value> {
        read(text, dialect).ok().map(|node| json!(node))
    }

    #[test]
    fn only_files_may_have_comments_and_trailing_commas() {
        let table = [
            ("// é 5\n[1, /* \"2, */ 3,\n]", json!([1, 3])),
            (
                "{\"a\": \"//,]\\\"/*\", // b\r\n}",
                json!({"a": "//,]\"/*"}),
            ),
            ("[[true,],]/**/", json!([[true]])),
        ];
        for (text, expected) in table {
            assert_eq!(parse(text, Dialect::File), Some(expected), "{text}");
            assert_eq!(parse(text, Dialect::Request), None, "{text}");
        }
        for text in ["[,]", "[1,,]", "{,}", "[1] /* open", "[1 /]", "\"\\"] {
            assert_eq!(parse(text, Dialect::File), None, "{text}");
        }
    }

    #[test]
    fn numbers_keep_their_spelling() {
        let node = read("[\"1\", /* 2 */ 1.10, true, -1e3, 7]", Dialect::File)
            .ok()
            .unwrap();
        let written: Vec<_> = node.items().iter().filter_map(Node::written).collect();
        assert_eq!(written, ["1", "1.10", "true", "-1e3", "7"]);
    }
}
