//! Interprets `Content-Encoding` (RFC 9110 §8.4), and determines which clients can read the body.
//!
//! The TypeScript client decodes `gzip`, `x-gzip`, `deflate`, `br` and `zstd`, but nothing if the
//! header lists anything else. The Python client decodes `gzip` and `deflate`, and skips other
//! entries. Both therefore ignore made-up values such as `none`, which servers send to stop proxies
//! from compressing a stream.

use http::header::CONTENT_ENCODING;
use model::{CheckId, Client, Reason};

use super::Fault;
use super::decoder::{DecodeError, Decoder, Ending, Format};
use crate::exchange::Head;
use crate::limits::MAX_BODY_BYTES;
use crate::request::Codings;

/// Maximum number of codings that either client applies to one body.
const MAX_CODINGS: usize = 5;
/// The first bytes of a JSON-RPC message and of the fields of an event stream.
const PLAIN_STARTS: &[u8] = b"{deir:";

/// An entry of `Content-Encoding` that names a compression format.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
struct Coding {
    /// The format, or `None` if neither client decodes it.
    format: Option<Format>,
    is_known_to_python: bool,
}

impl Coding {
    fn parse(name: &str) -> Option<Self> {
        let format = match name {
            "gzip" | "x-gzip" => Some(Format::Gzip),
            "deflate" => Some(Format::Deflate),
            "br" => Some(Format::Brotli),
            "zstd" => Some(Format::Zstd),
            "compress" | "x-compress" => None,
            _ => return None,
        };
        Some(Self {
            format,
            is_known_to_python: matches!(name, "gzip" | "deflate"),
        })
    }
}

#[derive(Debug)]
enum State {
    /// No byte of the body has arrived.
    Unread,
    /// The body is not compressed, despite the header.
    Plain,
    Decoding(Decoder),
    /// Neither client decodes these codings.
    Unsupported,
    /// Decoding failed, and the rest of the body is ignored.
    Failed(DecodeError),
}

/// The decoding of a body that is declared as compressed.
#[derive(Debug)]
pub(super) struct Encoding {
    /// The header's value, escaped.
    label: String,
    codings: Vec<Coding>,
    is_known_to_typescript: bool,
    state: State,
    ending: Option<Ending>,
    decoded: usize,
}

impl Encoding {
    /// Returns the encoding, or `None` if the head names no compression format.
    pub(super) fn of(head: &Head) -> Option<Self> {
        let lines = head.headers.get_all(CONTENT_ENCODING).iter();
        let lines: Vec<_> = lines.filter_map(|line| line.to_str().ok()).collect();
        let label = lines.join(", ").to_ascii_lowercase();
        let entries = label.split(',').map(|name| Coding::parse(name.trim()));
        let codings: Vec<_> = entries.clone().flatten().collect();
        let mut formats = entries.map(|entry| entry?.format);
        (!codings.is_empty()).then(|| Self {
            is_known_to_typescript: formats.all(|format| format.is_some()),
            label: model::text::line(&label, 40),
            codings,
            state: State::Unread,
            ending: None,
            decoded: 0,
        })
    }

    /// Returns the number of the codings that `client` decodes.
    fn decoded_by(&self, client: Client) -> usize {
        let decodes = |coding: &&Coding| match client {
            Client::TypeScript => self.is_known_to_typescript,
            Client::Python => coding.is_known_to_python,
        };
        self.codings.iter().filter(decodes).count()
    }

    /// Returns whether the body has a coding that only the TypeScript client requests.
    pub(super) fn is_new(&self) -> bool {
        let mut formats = self.codings.iter().filter_map(|coding| coding.format);
        formats.any(|format| matches!(format, Format::Brotli | Format::Zstd))
    }

    fn first_state(&self, first_byte: u8) -> State {
        // A wrong header does not affect a client that ignores it.
        let is_ignored = Client::ALL.iter().any(|it| self.decoded_by(*it) == 0);
        if is_ignored && PLAIN_STARTS.contains(&first_byte) {
            return State::Plain;
        }
        let formats: Option<Vec<_>> = self.codings.iter().map(|it| it.format).collect();
        let formats = formats.filter(|formats| formats.len() <= MAX_CODINGS);
        formats.map_or(State::Unsupported, |formats| {
            State::Decoding(Decoder::new(&formats))
        })
    }

    /// Decodes a chunk and appends the output to `plain`. Fails once that exceeds `limit`.
    pub(super) fn feed(
        &mut self,
        chunk: &[u8],
        limit: usize,
        plain: &mut Vec<u8>,
    ) -> Result<(), Fault> {
        if let (State::Unread, Some(first_byte)) = (&self.state, chunk.first()) {
            self.state = self.first_state(*first_byte);
        }
        if let State::Decoding(decoder) = &mut self.state {
            let result = decoder.feed(chunk, limit, plain);
            self.decoded = self.decoded.saturating_add(decoder.take_produced());
            if let Err(error) = result {
                self.state = State::Failed(error);
            }
        }
        match self.state {
            State::Unread | State::Decoding(_) => {}
            State::Plain => plain.extend_from_slice(chunk),
            State::Unsupported => {
                return Err(self.unreadable("which was not requested and clients cannot decode"));
            }
            State::Failed(DecodeError::Corrupt) => return Err(self.corrupt()),
            State::Failed(DecodeError::TooLarge) => {
                let detail = format!(
                    "the response is larger than {} MiB after decoding {}",
                    MAX_BODY_BYTES >> 20,
                    self.label
                );
                let reason = Reason::HttpBodyTooLarge;
                return Err(Fault::new(reason, CheckId::HttpEncoding, detail));
            }
        }
        Ok(())
    }

    /// Returns the number of bytes that decompression produced since the last call.
    pub(super) fn take_decoded(&mut self) -> usize {
        std::mem::take(&mut self.decoded)
    }

    /// Ends the body. Fails if its checksum is wrong.
    pub(super) fn finish(&mut self) -> Result<(), Fault> {
        if let State::Decoding(decoder) = &mut self.state {
            self.ending = decoder.finish();
        }
        match self.ending {
            Some(Ending::Corrupt) => Err(self.corrupt()),
            Some(Ending::Truncated(_) | Ending::TrailingBytes) | None => Ok(()),
        }
    }

    /// Returns a fault if the body ended before its compressed data did.
    pub(super) fn truncation(&self) -> Option<Fault> {
        let is_empty = matches!(self.state, State::Unread);
        let is_truncated = is_empty || matches!(self.ending, Some(Ending::Truncated(_)));
        is_truncated.then(|| self.unreadable("but the compressed data is truncated"))
    }

    /// Returns the reason that `client` cannot read a body that the probe has read.
    pub(super) fn problem_for(&self, client: Client, requested: Codings) -> Option<String> {
        // The Python client would have asked for another body.
        if client == Client::Python && requested == Codings::WithNew && self.is_new() {
            return None;
        }

        let decoded = self.decoded_by(client);
        let problem = match (&self.state, client, self.ending) {
            (State::Plain, ..) if decoded > 0 => "but it is not compressed; remove the header",
            (State::Decoding(_), ..) if decoded < self.codings.len() => {
                "which was not requested and they cannot decode; make the server or its proxy \
                 respect Accept-Encoding"
            }
            (_, Client::Python, Some(Ending::Truncated(Format::Gzip))) => {
                "but the end of the gzip data is missing"
            }
            (_, Client::Python, Some(Ending::TrailingBytes)) => {
                "but other bytes follow the compressed data"
            }
            _ => return None,
        };
        Some(self.describe(problem))
    }

    fn corrupt(&self) -> Fault {
        self.unreadable("but it is corrupt or not compressed in that format")
    }

    fn unreadable(&self, problem: &str) -> Fault {
        let detail = self.describe(problem);
        Fault::new(Reason::HttpProtocol, CheckId::HttpEncoding, detail)
    }

    fn describe(&self, problem: &str) -> String {
        format!("the body has Content-Encoding: {}, {problem}", self.label)
    }
}

#[cfg(test)]
mod tests;
