//! Explains how the framing or encoding of a body affects the official SDK clients.

use model::{CheckId, Client, Step};

use super::Reader;
use crate::findings::Findings;
use crate::limits::PYTHON_EVENT_BYTES;
use crate::request::Codings;

impl Reader {
    /// Records the clients that could not have read this body, which delivered the response to
    /// `step`.
    pub(crate) fn check_clients(&self, step: Step, requested: Codings, findings: &mut Findings) {
        if requested == Codings::WithNew && self.has_new_coding() {
            findings.new_coding_in.get_or_insert(step);
        }
        for client in Client::ALL {
            let encoding = self.encoding.as_ref();
            if let Some(cause) = encoding.and_then(|it| it.problem_for(*client, requested)) {
                findings.break_clients(&[*client], CheckId::HttpEncoding, step, cause);
            }
        }
        if self.largest_event > PYTHON_EVENT_BYTES {
            let cause = format!(
                "an event has {} bytes, and they accept at most 1 MiB; return smaller pages or \
                 results, or respond with application/json",
                self.largest_event
            );
            findings.break_clients(&[Client::Python], CheckId::SseParse, step, cause);
        }
    }

    /// Returns a clause for a failure's detail if an event lacks its final blank line.
    pub(super) fn framing_hint(&self) -> Option<&'static str> {
        let hint = "; clients ignore the last event because it does not end with a blank line";
        self.sse.as_ref()?.has_unterminated_event().then_some(hint)
    }

    /// Returns a clause for a timeout's detail that names the likely cause of a stalled stream.
    pub(crate) fn stall_hint(&self) -> Option<&'static str> {
        let hint = "; the event stream is compressed, and the compressor may be buffering it; \
                    exclude text/event-stream from compression";
        let is_compressed = self.is_stream() && self.is_compressed();
        is_compressed.then_some(hint).or(self.framing_hint())
    }
}
