//! The layout of a Bloom filter that holds each token and each start of a token. The build script
//! shares this file.

/// The size of the filter, at which about 4% of its bits are set.
pub(crate) const BYTES: usize = 2 << 20;

/// The hash of the bytes so far.
#[derive(Clone, Copy)]
pub(crate) struct Prefix(u64);

impl Prefix {
    pub(crate) const EMPTY: Self = Self(1);

    pub(crate) const fn push(self, byte: u8) -> Self {
        Self((self.0.rotate_left(29) ^ byte as u64).wrapping_mul(0x9e37_79b9_7f4a_7c15))
    }

    /// Returns the index of a byte of the filter, and its masks for a start and for a whole token.
    pub(crate) const fn position(self) -> (usize, u8, u8) {
        let start = 1_u8 << (self.0 >> 40 & 7);
        ((self.0 >> 43) as usize, start, start.rotate_left(1))
    }
}
