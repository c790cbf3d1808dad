//! Discards a tool's result that exceeds the size limit, to find out whether it ends.

use super::size_limit::SizeLimit;
use super::{ChunkOutput, Fault, Reader};
use crate::findings::Findings;
use crate::limits::{MAX_BODY_BYTES, MAX_DISCARDED_BYTES};
use crate::sse;

/// The start of a message in which a response has its member `result`.
const ENVELOPE_BYTES: usize = 4096;

/// What ends the result that is being discarded.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum ResultEnd {
    Body,
    /// The blank line after the current event.
    Event {
        is_line_empty: bool,
    },
}

impl Reader {
    /// Sets whether the next response is that of a tool call.
    pub(crate) const fn set_awaits_call(&mut self, awaits_call: bool) {
        self.awaits_call = awaits_call;
    }

    /// Returns whether a result has exceeded the size limit, and has not ended yet.
    pub(crate) const fn is_discarding(&self) -> bool {
        self.discards_until.is_some()
    }

    /// Returns the number of bytes that were discarded since the last call.
    pub(crate) fn take_discarded(&mut self) -> usize {
        std::mem::take(&mut self.discarded)
    }

    /// Returns whether the response to a call exceeds the limit with `bytes` more.
    pub(super) fn is_call_oversized(&self, bytes: usize) -> bool {
        self.awaits_call
            && (self.sse.is_some() || self.expects_rpc_body())
            && self.received.saturating_add(bytes) > MAX_BODY_BYTES
    }

    /// Reads the part of `chunk` that is within the limit, and starts to discard the rest. Fails unless
    /// the unfinished message is a result.
    pub(super) fn start_discarding(
        &mut self,
        chunk: &[u8],
        findings: &mut Findings,
    ) -> Result<ChunkOutput, Fault> {
        let (within, beyond) = chunk.split_at(MAX_BODY_BYTES.saturating_sub(self.received));
        let output = self.buffer_chunk(within, findings)?;
        if output.reply.is_some() {
            return Ok(output);
        }

        let is_json = self
            .head()
            .is_some_and(|head| head.has_media_type("application/json"));
        let end = match &mut self.sse {
            Some(parser) if parser.unfinished().into_iter().any(starts_result) => {
                let is_line_empty = parser.has_unterminated_event();
                *parser = sse::Parser::new(MAX_BODY_BYTES);
                ResultEnd::Event { is_line_empty }
            }
            None if is_json && starts_result(&self.body) => ResultEnd::Body,
            Some(_) | None => return Err(SizeLimit::Bytes.fault()),
        };
        self.body = Vec::new();
        self.discarded = self.received;
        // The rest of a compressed body is not decoded, so its events are not visible.
        self.discards_until = Some(if self.is_compressed() {
            ResultEnd::Body
        } else {
            end
        });
        self.discard(beyond)?;
        Ok(output)
    }

    /// Discards a chunk. Fails with [`SizeLimit::Result`] once the result has ended.
    pub(super) fn discard(&mut self, chunk: &[u8]) -> Result<(), Fault> {
        self.received = self.received.saturating_add(chunk.len());
        self.discarded = self.discarded.saturating_add(chunk.len());
        if self.received > MAX_DISCARDED_BYTES {
            return Err(SizeLimit::Endless.fault());
        }

        if let Some(ResultEnd::Event { is_line_empty }) = &mut self.discards_until
            && has_blank_line(chunk, is_line_empty)
        {
            self.discards_until = None;
            return Err(SizeLimit::Result.fault());
        }
        Ok(())
    }

    /// Returns the fault if the body ends while a result is being discarded.
    pub(super) fn finish_discarding(&mut self) -> Option<Fault> {
        Some(match self.discards_until.take()? {
            ResultEnd::Body => SizeLimit::Result.fault(),
            ResultEnd::Event { .. } => SizeLimit::Bytes.fault(),
        })
    }
}

/// Returns whether a message is a result that does not call itself an error.
fn starts_result(message: &[u8]) -> bool {
    let envelope = &message[..message.len().min(ENVELOPE_BYTES)];
    let has = |member: &[u8]| envelope.windows(member.len()).any(|part| part == member);
    has(br#""result""#) && !has(br#""isError":true"#) && !has(br#""isError": true"#)
}

/// Returns whether `chunk` completes a blank line. `is_line_empty` is the state between chunks.
fn has_blank_line(chunk: &[u8], is_line_empty: &mut bool) -> bool {
    // Nearly every chunk is the middle of one line, and this search is much faster than the loop.
    if !chunk.contains(&b'\n') {
        *is_line_empty &= chunk.iter().all(|byte| *byte == b'\r');
        return false;
    }

    for byte in chunk {
        match byte {
            b'\n' if *is_line_empty => return true,
            b'\n' => *is_line_empty = true,
            b'\r' => {}
            _ => *is_line_empty = false,
        }
    }
    false
}
