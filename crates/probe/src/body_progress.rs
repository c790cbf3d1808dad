//! Decides whether a body is complete although the server has not ended it properly.
//!
//! Clients accept a TLS connection that closes without `close_notify` (RFC 9112 §6.3), and an HTTP/2
//! stream that is reset with `NO_ERROR`, as the end of a complete body.

use http::header::TRANSFER_ENCODING;
use mcp::Head;

/// What a response's head and its body so far say about the body's end.
pub(crate) struct BodyProgress {
    /// The stated length, less what has arrived.
    missing_bytes: Option<usize>,
    is_chunked: bool,
    is_json: bool,
    first_byte: Option<u8>,
    last_byte: Option<u8>,
}

impl BodyProgress {
    pub(crate) fn of(head: &Head) -> Self {
        let length = head.header("content-length");
        Self {
            // A length that cannot be read is never reached.
            missing_bytes: length.map(|length| length.trim().parse().unwrap_or(usize::MAX)),
            is_chunked: head.headers.contains_key(TRANSFER_ENCODING),
            is_json: head.media_type().as_deref() == Some("application/json"),
            first_byte: None,
            last_byte: None,
        }
    }

    pub(crate) fn record(&mut self, chunk: &[u8]) {
        if let Some(missing) = &mut self.missing_bytes {
            *missing = missing.saturating_sub(chunk.len());
        }
        let text = chunk.trim_ascii();
        self.first_byte = self.first_byte.or(text.first().copied());
        self.last_byte = text.last().copied().or(self.last_byte);
    }

    /// Returns whether the body so far is plainly incomplete. The parser rejects any other cut body.
    pub(crate) fn is_cut(&self) -> bool {
        let is_open_object =
            self.is_json && self.first_byte == Some(b'{') && self.last_byte != Some(b'}');
        self.is_chunked
            || self
                .missing_bytes
                .map_or(is_open_object, |missing| missing > 0)
    }
}
