//! Reads JSON of which only the start was kept.

use serde_json::Value;

/// Parses the start of an object or a list, up to its last complete item. Returns null for other text.
pub(super) fn parse_start(text: &str) -> Value {
    let mut closers = String::new();
    let mut end = 0;
    let (mut is_in_string, mut is_escaped) = (false, false);

    for (position, byte) in text.bytes().enumerate() {
        match byte {
            _ if is_escaped => is_escaped = false,
            b'\\' => is_escaped = true,
            b'"' => is_in_string = !is_in_string,
            _ if is_in_string => {}
            b'{' | b'[' => {
                closers.push(if byte == b'{' { '}' } else { ']' });
                end = position + 1;
            }
            b',' => end = position,
            b'}' | b']' if closers.len() > 1 => {
                closers.pop();
                end = position + 1;
            }
            b'}' | b']' => return super::parse(text),
            _ => {}
        }
    }

    let closed = String::from_iter(text[..end].chars().chain(closers.chars().rev()));
    super::parse(&closed)
}
