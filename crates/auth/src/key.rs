//! A client's private key, which creates JOSE signatures (RFC 7515, RFC 7518 §3).

use std::fmt;
use std::sync::Arc;

use aws_lc_rs::rand::SystemRandom;
use aws_lc_rs::rsa::KeyPair as RsaKeyPair;
use aws_lc_rs::signature::{
    ECDSA_P256_SHA256_FIXED_SIGNING, ECDSA_P384_SHA384_FIXED_SIGNING, EcdsaKeyPair, KeyPair as _,
    RSA_PKCS1_SHA256, RSA_PSS_SHA256,
};
use rustls::pki_types::PrivateKeyDer;
use rustls::pki_types::pem::PemObject as _;

/// The minimum RSA key size for RS256 (RFC 7518 §3.3).
const MIN_RSA_BITS: usize = 2048;

/// The input contains no usable private key. The message includes no part of the input.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum BadKey {
    /// The input has no PEM section with a private key.
    #[error(
        "no PEM private key found; create one with openssl genpkey -algorithm EC -pkeyopt ec_paramgen_curve:P-384"
    )]
    NoPem,
    /// The key has an unsupported type or size.
    #[error(
        "the key must be EC P-384 (ES384), EC P-256 (ES256) or RSA with at least 2048 bits (RS256)"
    )]
    Kind,
}

/// A private key that signs client assertions.
#[derive(Clone)]
pub enum SigningKey {
    /// ECDSA on P-256 with SHA-256.
    Es256(Arc<EcdsaKeyPair>),
    /// ECDSA on P-384 with SHA-384.
    Es384(Arc<EcdsaKeyPair>),
    /// RSASSA-PKCS1-v1_5 with SHA-256.
    Rs256(Arc<RsaKeyPair>),
}

impl SigningKey {
    /// Parses the first private key in a PEM string, in PKCS #8, SEC 1 or PKCS #1 format.
    ///
    /// # Errors
    /// Fails if there is no key, or its type or size is not supported.
    pub fn from_pem(pem: &str) -> Result<Self, BadKey> {
        let der = PrivateKeyDer::from_pem_slice(pem.as_bytes()).map_err(|_| BadKey::NoPem)?;
        let bytes = der.secret_der();
        let on_curve = |algorithm| EcdsaKeyPair::from_private_key_der(algorithm, bytes);
        if let Ok(key) = on_curve(&ECDSA_P256_SHA256_FIXED_SIGNING) {
            return Ok(Self::Es256(Arc::new(key)));
        }
        if let Ok(key) = on_curve(&ECDSA_P384_SHA384_FIXED_SIGNING) {
            return Ok(Self::Es384(Arc::new(key)));
        }
        let rsa = RsaKeyPair::from_pkcs8(bytes).or_else(|_| RsaKeyPair::from_der(bytes));
        match rsa {
            Ok(key) if key.public_modulus_len() * 8 >= MIN_RSA_BITS => {
                Ok(Self::Rs256(Arc::new(key)))
            }
            Ok(_) | Err(_) => Err(BadKey::Kind),
        }
    }

    /// Returns the JOSE name of the signature algorithm.
    #[must_use]
    pub const fn algorithm(&self) -> &'static str {
        match self {
            Self::Es256(_) => "ES256",
            Self::Es384(_) => "ES384",
            Self::Rs256(_) => "RS256",
        }
    }

    /// Returns the public key as it appears in a certificate's `subjectPublicKey`.
    pub(crate) fn public_key(&self) -> &[u8] {
        match self {
            Self::Es256(key) | Self::Es384(key) => key.public_key().as_ref(),
            Self::Rs256(key) => key.public_key().as_ref(),
        }
    }

    /// Signs `message`. `is_pss` makes an RSA key use PS256. Returns `None` if the crypto library
    /// fails, which a valid key does not cause.
    pub(crate) fn sign(&self, message: &[u8], is_pss: bool) -> Option<Vec<u8>> {
        let random = SystemRandom::new();
        match self {
            Self::Es256(key) | Self::Es384(key) => {
                let signature = key.sign(&random, message).ok()?;
                Some(signature.as_ref().to_vec())
            }
            Self::Rs256(key) => {
                let mut signature = vec![0; key.public_modulus_len()];
                let padding = if is_pss {
                    &RSA_PSS_SHA256
                } else {
                    &RSA_PKCS1_SHA256
                };
                key.sign(padding, &random, message, &mut signature).ok()?;
                Some(signature)
            }
        }
    }
}

impl fmt::Debug for SigningKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "SigningKey({})", self.algorithm())
    }
}
