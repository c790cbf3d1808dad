//! A compact encoding of sparse counts by index.
//!
//! The entries are in ascending order. Each starts with one byte: its high half is the number of
//! skipped indices, and its low half is the count. A half with the value [`ESCAPE`] is continued by
//! a LEB128 number that holds the remainder.

const ESCAPE: u8 = 15;

/// Iterates over the indices and their counts.
pub(crate) fn read(bytes: &[u8]) -> impl Iterator<Item = (u64, u64)> {
    let mut bytes = bytes.iter();
    let mut next = 0;
    std::iter::from_fn(move || {
        let head = *bytes.next()?;
        let index = next + read_half(head >> 4, &mut bytes);
        next = index + 1;
        Some((index, read_half(head & ESCAPE, &mut bytes)))
    })
}

fn read_half(half: u8, bytes: &mut std::slice::Iter<'_, u8>) -> u64 {
    let mut value = u64::from(half);
    if half == ESCAPE {
        for (shift, byte) in (0..u64::BITS).step_by(7).zip(bytes) {
            value += u64::from(byte & 0x7f) << shift;
            if byte & 0x80 == 0 {
                break;
            }
        }
    }
    value
}

/// Adds pairs of an index and a count, which must be sorted by index, to the encoded counts.
pub(crate) fn add(bytes: &mut Box<[u8]>, mut added: &[(u64, u64)]) {
    let mut merged = Vec::with_capacity(bytes.len() + 4 * added.len());
    let mut next = 0;
    let mut write = |index: u64, count: u64| {
        write_entry(&mut merged, index - next, count);
        next = index + 1;
    };
    for (index, count) in read(bytes) {
        while let Some(&(new, _)) = added.first().filter(|(new, _)| *new < index) {
            write(new, take(&mut added, new));
        }
        write(index, count.saturating_add(take(&mut added, index)));
    }
    while let Some(&(new, _)) = added.first() {
        write(new, take(&mut added, new));
    }
    if merged.len() == bytes.len() {
        bytes.copy_from_slice(&merged);
    } else {
        // Copy the bytes, because an allocator may shrink a block without freeing the rest.
        *bytes = merged.as_slice().into();
    }
}

/// Removes the leading pairs that have this index, and returns the sum of their counts.
fn take(added: &mut &[(u64, u64)], index: u64) -> u64 {
    let mut sum = 0_u64;
    while let Some(((_, count), rest)) = added.split_first().filter(|(first, _)| first.0 == index) {
        sum = sum.saturating_add(*count);
        *added = rest;
    }
    sum
}

fn write_entry(out: &mut Vec<u8>, skipped: u64, count: u64) {
    let half = |value: u64| u8::try_from(value).map_or(ESCAPE, |value| value.min(ESCAPE));
    out.push(half(skipped) << 4 | half(count));
    for value in [skipped, count] {
        if let Some(mut rest) = value.checked_sub(ESCAPE.into()) {
            while rest >= 0x80 {
                out.push(rest.to_le_bytes()[0] | 0x80);
                rest >>= 7;
            }
            out.push(rest.to_le_bytes()[0]);
        }
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use proptest::collection::vec;
    use proptest::prelude::*;

    use super::*;

    proptest! {
        #[test]
        fn counts_equal_those_of_a_map(
            parts in vec(
                vec((prop_oneof![0u64..40, 0u64..1000], prop_oneof![1u64..20, any::<u64>()]), 0..20),
                0..10,
            ),
        ) {
            let mut bytes = Box::default();
            let mut expected = BTreeMap::<u64, u64>::new();
            for mut part in parts {
                part.sort_unstable();
                add(&mut bytes, &part);
                for (index, count) in part {
                    let total = expected.entry(index).or_default();
                    *total = total.saturating_add(count);
                }
            }
            prop_assert_eq!(read(&bytes).collect::<Vec<_>>(), Vec::from_iter(expected));
        }
    }
}
