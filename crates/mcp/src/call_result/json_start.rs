//! Reads JSON of which only the start was kept.

use serde_json::Value;

/// Parses the start of an object or a list, up to its last complete item. Returns null for other text.
pub(super) fn parse_start(text: &str) -> Value {
    let mut closers = String::new();
    let mut complete = (0, String::new());
    let (mut is_in_string, mut is_escaped) = (false, false);

    for (position, byte) in text.bytes().enumerate() {
        match byte {
            _ if is_escaped => is_escaped = false,
            b'\\' => is_escaped = true,
            b'"' => is_in_string = !is_in_string,
            _ if is_in_string => {}
            b'{' | b'[' => {
                closers.push(if byte == b'{' { '}' } else { ']' });
                complete = (position + 1, closers.clone());
            }
            b',' => complete = (position, closers.clone()),
            b'}' | b']' if closers.len() > 1 => _ = closers.pop(),
            b'}' | b']' => return super::parse(text),
            _ => {}
        }
    }

    let (end, closers) = complete;
    let closed = String::from_iter(text[..end].chars().chain(closers.chars().rev()));
    super::parse(&closed)
}
