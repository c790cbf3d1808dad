//! Packs the vocabulary of OpenAI's `o200k_base` encoding (MIT licence) into a Bloom filter.

#[path = "src/filter.rs"]
mod filter;

use filter::{BYTES, Prefix};

fn main() -> Result<(), Box<dyn std::error::Error>> {
    println!("cargo:rerun-if-changed=src/filter.rs");
    let (encoding, mut bits) = (tiktoken_rs::o200k_base()?, vec![0; BYTES]);
    for token in (0..).map_while(|rank| encoding.decode_bytes(&[rank]).ok()) {
        let mut prefix = Prefix::EMPTY;
        for byte in token {
            prefix = prefix.push(byte);
            let (index, start, _) = prefix.position();
            bits[index] |= start;
        }
        let (index, _, whole) = prefix.position();
        bits[index] |= whole;
    }
    let out = std::path::PathBuf::from(std::env::var("OUT_DIR")?);
    Ok(std::fs::write(out.join("vocabulary.bin"), bits)?)
}
