//! Random secrets that the coordinator returns once and stores only as a hash.

use aws_lc_rs::constant_time::verify_slices_are_equal;
use aws_lc_rs::digest::{SHA256, digest};
use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;

/// Secrets are too long to guess, so an unsalted hash is enough to protect them at rest.
const SECRET_BYTES: usize = 32;

/// The system's random number generator failed.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[error("the system's random number generator failed")]
pub(crate) struct NoRandomness;

/// Generates a secret that is safe to use in URLs and files.
pub(crate) fn new_secret() -> Result<String, NoRandomness> {
    let mut bytes = [0; SECRET_BYTES];
    aws_lc_rs::rand::fill(&mut bytes).map_err(|_| NoRandomness)?;
    Ok(URL_SAFE_NO_PAD.encode(bytes))
}

/// Generates a random ID of 12 hexadecimal digits.
pub(crate) fn new_id() -> Result<String, NoRandomness> {
    let mut bytes = [0; 6];
    aws_lc_rs::rand::fill(&mut bytes).map_err(|_| NoRandomness)?;
    Ok(hex::encode(bytes))
}

/// Returns the SHA-256 hash of a secret in hexadecimal, which is its stored form.
pub(crate) fn hash(secret: &str) -> String {
    hex::encode(digest(&SHA256, secret.as_bytes()))
}

/// Returns whether a secret matches a stored hash. The comparison takes constant time.
pub(crate) fn verify(secret: &str, stored_hash: &str) -> bool {
    verify_slices_are_equal(hash(secret).as_bytes(), stored_hash.as_bytes()).is_ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn verifies_a_secret_against_its_hash() {
        let (one, other) = (new_secret().unwrap(), new_secret().unwrap());
        assert_eq!(one.len(), 43);
        assert_ne!(one, other);
        assert!(verify(&one, &hash(&one)) && !verify(&other, &hash(&one)));
        assert!(!verify(&one, ""));
        // FIPS 180-2, appendix B.1.
        assert!(hash("abc").starts_with("ba7816bf8f01cfea414140de5dae2223"));
    }
}
