//! Reads a compressed body.

use super::encoding::Encoding;
use super::{ChunkOutput, Fault, Reader};
use crate::findings::Findings;
use crate::limits::{MAX_BODY_BYTES, MAX_ERROR_BODY_BYTES};

impl Reader {
    /// Returns `true` if the body is declared as compressed.
    pub(crate) const fn is_compressed(&self) -> bool {
        self.encoding.is_some()
    }

    /// Returns `true` if the body is declared as Brotli or Zstandard.
    pub(crate) fn has_new_coding(&self) -> bool {
        self.encoding.as_ref().is_some_and(Encoding::is_new)
    }

    /// Returns the number of bytes that decompression produced since the last call.
    pub(crate) fn take_decoded(&mut self) -> usize {
        self.encoding.as_mut().map_or(0, Encoding::take_decoded)
    }

    /// Returns `false` if the status alone is the result, so that an unreadable body is harmless.
    fn needs_body(&self) -> bool {
        self.sse.is_some() || self.expects_rpc_body()
    }

    pub(super) fn compressed_chunk(
        &mut self,
        chunk: &[u8],
        findings: &mut Findings,
    ) -> Result<ChunkOutput, Fault> {
        let needs_body = self.needs_body();
        let limit = if needs_body {
            MAX_BODY_BYTES
        } else {
            MAX_ERROR_BODY_BYTES
        };
        let mut plain = Vec::new();
        if let Some(encoding) = &mut self.encoding {
            let left = limit.saturating_sub(self.received);
            match encoding.feed(chunk, left, &mut plain) {
                Err(_) if self.is_call_oversized(plain.len()) => {}
                Err(fault) if needs_body => return Err(self.unless_long_list(fault, &plain)),
                // Discard a corrupt body, but keep the start of one that is only too long.
                Err(_) if plain.len() <= left => {
                    self.body.clear();
                    plain.clear();
                }
                Ok(()) | Err(_) => {}
            }
        }
        self.plain_chunk(&plain, findings)
    }

    /// Ends the decoding. Fails if the body is needed and its checksum is wrong.
    pub(super) fn finish_decoding(&mut self) -> Result<(), Fault> {
        let result = self.encoding.as_mut().map_or(Ok(()), Encoding::finish);
        if self.needs_body() { result } else { Ok(()) }
    }
}
