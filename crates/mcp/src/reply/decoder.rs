//! Incremental decompression with bounded output.

use std::fmt;
use std::io::Write as _;

use brotli_decompressor::{BrotliDecompressStream, BrotliResult, BrotliState, StandardAlloc};
use flate2::write::GzDecoder;
use flate2::{Decompress, FlushDecompress, Status};
use zstd::stream::raw::Operation as _;

use crate::limits::MAX_EVENTS;

/// Size of the buffer for one step of decoding.
const PIECE_BYTES: usize = 16 << 10;
/// Maximum number of members in a gzip body. Some servers compress each event separately, but each
/// member needs a new decoder, even if it is empty.
const MAX_MEMBERS: usize = 2 * MAX_EVENTS;

/// A compression format.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Format {
    Gzip,
    /// Deflate data with or without the zlib wrapper. Clients accept both.
    Deflate,
    Brotli,
    Zstd,
}

/// The reason that decoding stopped.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum DecodeError {
    Corrupt,
    TooLarge,
}

/// The state of compressed data at the end of the body.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Ending {
    Truncated(Format),
    /// Other bytes follow the end of the deflate data.
    TrailingBytes,
    /// The gzip checksum or length is wrong.
    Corrupt,
}

/// Decodes a body that was compressed one or more times.
#[derive(Debug)]
pub(super) struct Decoder {
    /// The outermost layer comes first.
    layers: Vec<Layer>,
    /// The bytes that all layers have produced since [`Self::take_produced`] was last called.
    produced: usize,
}

impl Decoder {
    /// Creates a decoder for formats in the order in which the server applied them.
    pub(super) fn new(formats: &[Format]) -> Self {
        Self {
            layers: formats.iter().rev().copied().map(Layer::new).collect(),
            produced: 0,
        }
    }

    /// Decodes a chunk and appends the output to `plain`. Stops soon after `plain` exceeds `limit`.
    pub(super) fn feed(
        &mut self,
        chunk: &[u8],
        limit: usize,
        plain: &mut Vec<u8>,
    ) -> Result<(), DecodeError> {
        let mut output = Output {
            plain,
            limit,
            produced: 0,
        };
        let result = output.decode(&mut self.layers, chunk);
        self.produced = self.produced.saturating_add(output.produced);
        result
    }

    /// Returns the number of bytes produced since the last call, including intermediate layers.
    pub(super) fn take_produced(&mut self) -> usize {
        std::mem::take(&mut self.produced)
    }

    /// Ends the body. Returns `None` if the compressed data is complete and valid.
    pub(super) fn finish(&mut self) -> Option<Ending> {
        self.layers.iter_mut().find_map(Layer::finish)
    }
}

/// The output of one chunk, and its limit.
struct Output<'a> {
    plain: &'a mut Vec<u8>,
    limit: usize,
    produced: usize,
}

impl Output<'_> {
    /// Passes `input` through the layers in small pieces, so that no layer expands it all at once.
    fn decode(&mut self, layers: &mut [Layer], mut input: &[u8]) -> Result<(), DecodeError> {
        let Some((layer, inner)) = layers.split_first_mut() else {
            self.plain.extend_from_slice(input);
            return Ok(());
        };
        loop {
            let (taken, piece) = layer.step(input)?;
            if taken == 0 && piece.is_empty() {
                return Ok(());
            }
            input = &input[taken..];
            self.produced += piece.len();
            self.decode(inner, &piece)?;
            // An outer layer can expand into data that an inner layer decodes to nothing.
            if self.plain.len() > self.limit || self.produced / 2 > self.limit + PIECE_BYTES {
                return Err(DecodeError::TooLarge);
            }
        }
    }
}

#[derive(Debug)]
enum Layer {
    Gzip(Box<Gzip>),
    Deflate(Deflate),
    Brotli(Box<Brotli>),
    Zstd(Zstd),
}

/// The number of input bytes that a step consumed, and its output.
type Piece = Result<(usize, Vec<u8>), DecodeError>;

impl Layer {
    fn new(format: Format) -> Self {
        let alloc = StandardAlloc::default;
        match format {
            Format::Gzip => Self::Gzip(Box::default()),
            Format::Deflate => Self::Deflate(Deflate::default()),
            // The strict decoder rejects the non-standard windows of up to 1 GiB.
            Format::Brotli => Self::Brotli(Box::new(Brotli {
                state: BrotliState::new_strict(alloc(), alloc(), alloc()),
                has_ended: false,
            })),
            Format::Zstd => Self::Zstd(Zstd::default()),
        }
    }

    fn step(&mut self, input: &[u8]) -> Piece {
        match self {
            Self::Gzip(gzip) => gzip.step(input),
            Self::Deflate(deflate) => deflate.step(input),
            Self::Brotli(brotli) => brotli.step(input),
            Self::Zstd(zstd) => zstd.step(input),
        }
    }

    fn finish(&mut self) -> Option<Ending> {
        match self {
            Self::Gzip(gzip) => gzip.finish(),
            Self::Deflate(deflate) if deflate.has_trailing_bytes => Some(Ending::TrailingBytes),
            Self::Deflate(Deflate { has_ended, .. }) => {
                (!*has_ended).then_some(Ending::Truncated(Format::Deflate))
            }
            Self::Brotli(brotli) => {
                (!brotli.has_ended).then_some(Ending::Truncated(Format::Brotli))
            }
            Self::Zstd(zstd) => (!zstd.has_ended).then_some(Ending::Truncated(Format::Zstd)),
        }
    }
}

/// A series of gzip members (RFC 1952 §2.2), which may be padded with zeros.
#[derive(Debug, Default)]
struct Gzip {
    /// The member that is being read, or `None` between members.
    member: Option<GzDecoder<Vec<u8>>>,
    members: usize,
}

impl Gzip {
    fn step(&mut self, input: &[u8]) -> Piece {
        if input.is_empty() {
            return Ok((0, Vec::new()));
        }
        let corrupt = |_| DecodeError::Corrupt;
        if self.member.is_none() {
            let padding = input.iter().take_while(|byte| **byte == 0).count();
            if padding > 0 && self.members > 0 {
                return Ok((padding, Vec::new()));
            }
            self.members += 1;
            if self.members > MAX_MEMBERS {
                return Err(DecodeError::TooLarge);
            }
        }
        let member = self
            .member
            .get_or_insert_with(|| GzDecoder::new(Vec::new()));
        let taken = member.write(input).map_err(corrupt)?;
        // Only a complete member takes no more input. A new one always takes some.
        if taken == 0 {
            member.try_finish().map_err(corrupt)?;
            self.member = None;
            return self.step(input);
        }
        member.flush().map_err(corrupt)?;
        Ok((taken, std::mem::take(member.get_mut())))
    }

    fn finish(&mut self) -> Option<Ending> {
        let member = self.member.as_mut()?;
        // `try_finish` fails for both a missing and a wrong checksum, so first offer another byte.
        if !matches!(member.write(&[0]), Ok(0)) {
            return Some(Ending::Truncated(Format::Gzip));
        }
        member.try_finish().err().map(|_| Ending::Corrupt)
    }
}

#[derive(Debug, Default)]
struct Deflate {
    /// Created when the first byte shows whether there is a zlib wrapper.
    state: Option<Decompress>,
    has_ended: bool,
    has_trailing_bytes: bool,
}

impl Deflate {
    fn step(&mut self, input: &[u8]) -> Piece {
        if self.has_ended {
            self.has_trailing_bytes |= !input.is_empty();
            return Ok((input.len(), Vec::new()));
        }
        if self.state.is_none() {
            // A zlib header starts with compression method 8 (RFC 1950 §2.2).
            self.state = input.first().map(|byte| Decompress::new(byte & 0x0f == 8));
        }
        let Some(state) = &mut self.state else {
            return Ok((0, Vec::new()));
        };
        let mut piece = Vec::with_capacity(PIECE_BYTES);
        let before = state.total_in();
        let status = state.decompress_vec(input, &mut piece, FlushDecompress::None);
        self.has_ended = status.map_err(|_| DecodeError::Corrupt)? == Status::StreamEnd;
        let taken = usize::try_from(state.total_in() - before).unwrap_or(input.len());
        Ok((taken, piece))
    }
}

struct Brotli {
    state: BrotliState<StandardAlloc, StandardAlloc, StandardAlloc>,
    has_ended: bool,
}

impl Brotli {
    fn step(&mut self, input: &[u8]) -> Piece {
        if self.has_ended {
            return Ok((input.len(), Vec::new()));
        }
        let mut piece = vec![0; PIECE_BYTES];
        let (mut taken, mut written) = (0, 0);
        let result = BrotliDecompressStream(
            &mut input.len(),
            &mut taken,
            input,
            &mut piece.len(),
            &mut written,
            &mut piece,
            &mut 0,
            &mut self.state,
        );
        if matches!(result, BrotliResult::ResultFailure) {
            return Err(DecodeError::Corrupt);
        }
        self.has_ended = matches!(result, BrotliResult::ResultSuccess);
        piece.truncate(written);
        Ok((taken, piece))
    }
}

/// A series of Zstandard frames (RFC 8878 §3).
#[derive(Default)]
struct Zstd {
    state: Option<zstd::stream::raw::Decoder<'static>>,
    /// Whether the input so far ends with a whole frame.
    has_ended: bool,
}

impl Zstd {
    fn step(&mut self, input: &[u8]) -> Piece {
        let state = match &mut self.state {
            Some(state) => state,
            none => {
                none.insert(zstd::stream::raw::Decoder::new().map_err(|_| DecodeError::TooLarge)?)
            }
        };
        let mut piece = vec![0; PIECE_BYTES];
        let status = state.run_on_buffers(input, &mut piece);
        let status = status.map_err(|_| DecodeError::Corrupt)?;

        // Without input, the decoder asks for the header of another frame.
        if status.bytes_read + status.bytes_written > 0 {
            self.has_ended = status.remaining == 0;
        }
        piece.truncate(status.bytes_written);
        Ok((status.bytes_read, piece))
    }
}

impl fmt::Debug for Zstd {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Zstd").finish_non_exhaustive()
    }
}

impl fmt::Debug for Brotli {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Brotli").finish_non_exhaustive()
    }
}
