//! Estimates how many tokens a text takes in a model's context.
//!
//! An exact tokenizer must first build tables of its 200,000 tokens, in every run of the command
//! line. This crate takes the longest matching token instead, from a filter that is part of the
//! program. It allocates nothing, and its time is linear for any input.

mod filter;

use filter::{BYTES, Prefix};

static VOCABULARY: &[u8; BYTES] = include_bytes!(concat!(env!("OUT_DIR"), "/vocabulary.bin"));
const MAX_TOKEN_BYTES: usize = 128;

/// Returns about the number of tokens that `text` has in the encoding `o200k_base`.
#[must_use]
pub fn estimate(text: &str) -> u32 {
    let (mut rest, mut count) = (text.as_bytes(), 0_u32);
    while !rest.is_empty() {
        rest = &rest[longest_token(rest)..];
        count = count.saturating_add(1);
    }
    count
}

fn longest_token(text: &[u8]) -> usize {
    let (mut prefix, mut longest) = (Prefix::EMPTY, 1);
    for (byte, length) in text.iter().zip(1..=MAX_TOKEN_BYTES) {
        prefix = prefix.push(*byte);
        let (index, start, whole) = prefix.position();
        if VOCABULARY[index] & start == 0 {
            break;
        } else if VOCABULARY[index] & whole != 0 {
            longest = length;
        }
    }
    longest
}
