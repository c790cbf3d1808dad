//! Derives public identifiers that reveal nothing.

use aws_lc_rs::digest::{SHA256, digest};

/// Returns the first 64 bits of the SHA-256 hash of `bytes`, in hexadecimal.
#[must_use]
pub fn fingerprint(bytes: &[u8]) -> String {
    hex::encode(&digest(&SHA256, bytes).as_ref()[..8])
}
