//! Chooses the groups and signature schemes of a `ClientHello`.
//!
//! They decide which certificate a server presents, and whether a handshake needs a second round trip.
//! A probe therefore sends those of its users' clients.

use std::sync::{Arc, LazyLock};

use rustls::SignatureScheme;
use rustls::crypto::CryptoProvider;
use rustls::crypto::aws_lc_rs::{default_provider, kx_group};

/// The client whose `ClientHello` a dialer sends.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Hello {
    /// The defaults of rustls, for Parallax's own connections.
    Rustls,
    /// Node.js 26, and Python with OpenSSL 3.5, as far as rustls has their algorithms.
    Node,
    /// Like [`Self::Node`], but it asks for a classical certificate.
    WithoutMlDsa,
}

/// The schemes that OpenSSL 3.5 offers first.
pub(crate) const ML_DSA_SCHEMES: [SignatureScheme; 3] = [
    SignatureScheme::ML_DSA_65,
    SignatureScheme::ML_DSA_87,
    SignatureScheme::ML_DSA_44,
];
/// The other schemes of rustls, in OpenSSL's order.
const CLASSICAL_SCHEMES: [SignatureScheme; 10] = [
    SignatureScheme::ECDSA_NISTP256_SHA256,
    SignatureScheme::ECDSA_NISTP384_SHA384,
    SignatureScheme::ECDSA_NISTP521_SHA512,
    SignatureScheme::ED25519,
    SignatureScheme::RSA_PSS_SHA256,
    SignatureScheme::RSA_PSS_SHA384,
    SignatureScheme::RSA_PSS_SHA512,
    SignatureScheme::RSA_PKCS1_SHA256,
    SignatureScheme::RSA_PKCS1_SHA384,
    SignatureScheme::RSA_PKCS1_SHA512,
];

static RUSTLS: LazyLock<Arc<CryptoProvider>> = LazyLock::new(|| Arc::new(default_provider()));
/// rustls sends key shares for the first post-quantum group and the first classical one.
static NODE: LazyLock<Arc<CryptoProvider>> = LazyLock::new(|| {
    Arc::new(CryptoProvider {
        kx_groups: vec![
            kx_group::X25519MLKEM768,
            kx_group::X25519,
            kx_group::SECP256R1,
            kx_group::SECP384R1,
        ],
        ..default_provider()
    })
});

impl Hello {
    pub(crate) fn provider(self) -> Arc<CryptoProvider> {
        Arc::clone(match self {
            Self::Rustls => &RUSTLS,
            Self::Node | Self::WithoutMlDsa => &NODE,
        })
    }

    /// Returns the signature schemes in order of preference.
    pub(crate) fn schemes(self) -> Vec<SignatureScheme> {
        match self {
            Self::Rustls => RUSTLS.signature_verification_algorithms.supported_schemes(),
            Self::Node => [&ML_DSA_SCHEMES[..], &CLASSICAL_SCHEMES].concat(),
            Self::WithoutMlDsa => CLASSICAL_SCHEMES.to_vec(),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_probe_offers_exactly_the_schemes_that_rustls_verifies() {
        let [own, probe] = [Hello::Rustls, Hello::Node].map(|hello| {
            let mut schemes = hello.schemes();
            schemes.sort_by_key(|scheme| u16::from(*scheme));
            schemes
        });
        assert_eq!(own, probe);
    }
}
