//! The encoding of blocks: variable-length integers, length-prefixed bytes and Snappy compression.
//!
//! The encoding has no field tags. A change to a block's layout needs a new [`FORMAT`], which the
//! previous release must already be able to read.

/// The first byte of every compressed block.
const FORMAT: u8 = 1;

/// Appends values to a block.
pub(crate) trait Encode {
    fn put_number(&mut self, value: u64);
    fn put_bytes(&mut self, bytes: &[u8]);
}

impl Encode for Vec<u8> {
    fn put_number(&mut self, mut value: u64) {
        while value >= 0x80 {
            self.push(value.to_le_bytes()[0] | 0x80);
            value >>= 7;
        }
        self.push(value.to_le_bytes()[0]);
    }

    fn put_bytes(&mut self, bytes: &[u8]) {
        self.put_number(bytes.len() as u64);
        self.extend_from_slice(bytes);
    }
}

/// Reads values from the rest of a block. The methods return `None` if the block is corrupt.
pub(crate) struct Reader<'a>(pub(crate) &'a [u8]);

impl<'a> Reader<'a> {
    pub(crate) const fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    pub(crate) fn number(&mut self) -> Option<u64> {
        let mut value = 0;
        for shift in (0..64).step_by(7) {
            let byte = *self.0.split_off_first()?;
            value |= u64::from(byte & 0x7f) << shift;
            if byte < 0x80 {
                return Some(value);
            }
        }
        None
    }

    pub(crate) fn bytes(&mut self) -> Option<&'a [u8]> {
        let length = usize::try_from(self.number()?).ok()?;
        self.0.split_off(..length)
    }

    pub(crate) fn text(&mut self) -> Option<&'a str> {
        std::str::from_utf8(self.bytes()?).ok()
    }

    /// Reads a count and then that many items.
    pub(crate) fn list<T, C: FromIterator<T>>(
        &mut self,
        mut item: impl FnMut(&mut Self) -> Option<T>,
    ) -> Option<C> {
        (0..self.number()?).map(|_| item(self)).collect()
    }
}

/// Compresses blocks. Snappy has no set-up cost, which matters because most blocks are small.
pub(crate) struct Compressor(snap::raw::Encoder);

impl Compressor {
    pub(crate) fn new() -> Self {
        Self(snap::raw::Encoder::new())
    }

    pub(crate) fn compress(&mut self, plain: &[u8]) -> Vec<u8> {
        let mut block = vec![FORMAT; 1 + snap::raw::max_compress_len(plain.len())];
        // This fails only above 4 GiB, and blocks are limited to a few MiB.
        let length = self.0.compress(plain, &mut block[1..]).unwrap_or_default();
        block.truncate(1 + length);
        block
    }
}

/// Reverses [`Compressor::compress`]. Returns `None` if the block is corrupt.
pub(crate) fn decompress(block: &[u8]) -> Option<Vec<u8>> {
    let compressed = block.strip_prefix(&[FORMAT])?;
    snap::raw::Decoder::new().decompress_vec(compressed).ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn values_round_trip_and_truncation_is_detected() {
        let numbers = [0, 127, 128, 1 << 53, u64::MAX];
        let mut plain = Vec::new();
        plain.put_number(numbers.len() as u64);
        numbers.iter().for_each(|number| plain.put_number(*number));
        plain.put_bytes("é".as_bytes());
        let read = |bytes: &[u8]| {
            let mut reader = Reader(bytes);
            let list: Vec<u64> = reader.list(Reader::number)?;
            Some((list, reader.text()?.to_owned()))
        };
        let block = Compressor::new().compress(&plain);
        assert_eq!(
            read(&decompress(&block).unwrap()),
            Some((numbers.to_vec(), "é".to_owned()))
        );
        assert!((0..plain.len()).all(|length| read(&plain[..length]).is_none()));
        assert!((0..block.len()).all(|length| decompress(&block[..length]).is_none()));
    }
}
