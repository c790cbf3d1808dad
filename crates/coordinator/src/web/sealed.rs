//! Carries a typed secret through a form that is shown again, without showing the secret.

use std::sync::LazyLock;

use aws_lc_rs::aead::{AES_256_GCM, Aad, NONCE_LEN, Nonce, RandomizedNonceKey};
use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;

/// It is never stored, so a restart makes every sealed secret useless.
static KEY: LazyLock<Option<RandomizedNonceKey>> = LazyLock::new(|| {
    let mut key = [0; 32];
    aws_lc_rs::rand::fill(&mut key).ok()?;
    RandomizedNonceKey::new(&AES_256_GCM, &key).ok()
});

/// Encrypts `secret`, so that it opens only with the same `context`.
pub(super) fn seal(secret: &str, context: &str) -> Option<String> {
    let mut bytes = secret.as_bytes().to_vec();
    let nonce = KEY
        .as_ref()?
        .seal_in_place_append_tag(Aad::from(context), &mut bytes)
        .ok()?;
    Some(URL_SAFE_NO_PAD.encode([&nonce.as_ref()[..], &bytes].concat()))
}

pub(super) fn open(sealed: &str, context: &str) -> Option<String> {
    let mut bytes = URL_SAFE_NO_PAD.decode(sealed).ok()?;
    let (nonce, rest) = bytes.split_first_chunk_mut::<NONCE_LEN>()?;
    let nonce = Nonce::assume_unique_for_key(*nonce);
    let secret = KEY
        .as_ref()?
        .open_in_place(nonce, Aad::from(context), rest)
        .ok()?;
    String::from_utf8(secret.to_vec()).ok()
}
