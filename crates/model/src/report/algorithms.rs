//! The algorithms of a TLS handshake. The sets are closed, so that a server cannot choose a metric's label.

use super::Tls;

/// The algorithms that protect a connection.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct Cryptography {
    /// `None` for QUIC, whose library does not expose it.
    pub key_exchange: Option<KeyExchange>,
    /// The key of the server's own certificate.
    pub key: KeyType,
    /// The signature of that certificate.
    pub signature: SignatureType,
}

impl Cryptography {
    /// Returns `None` unless the handshake has completed.
    #[must_use]
    pub fn of(tls: &Tls) -> Option<Self> {
        tls.version.as_ref()?;
        let leaf = tls.chain.first()?;
        Some(Self {
            key_exchange: tls.key_exchange.as_ref().and_then(|name| name.parse().ok()),
            key: leaf.key?,
            signature: leaf.signature?,
        })
    }
}

crate::closed_words! {
    /// A key exchange group that probes offer, by its IANA name.
    pub enum KeyExchange ("key exchange group") {
        /// The post-quantum hybrid of X25519 and ML-KEM-768.
        X25519MlKem768 = "X25519MLKEM768",
        /// X25519.
        X25519 = "X25519",
        /// The curve P-256.
        P256 = "secp256r1",
        /// The curve P-384.
        P384 = "secp384r1",
    }
}

crate::closed_words! {
    /// The type of a certificate's public key.
    pub enum KeyType ("key type") {
        /// ECDSA on the curve P-256.
        P256 = "P-256",
        /// ECDSA on the curve P-384.
        P384 = "P-384",
        /// ECDSA on the curve P-521.
        P521 = "P-521",
        /// Ed25519.
        Ed25519 = "Ed25519",
        /// RSA with 2,048 bits.
        Rsa2048 = "RSA-2048",
        /// RSA with 3,072 bits.
        Rsa3072 = "RSA-3072",
        /// RSA with 4,096 bits.
        Rsa4096 = "RSA-4096",
        /// RSA with another size.
        Rsa = "RSA",
        /// ML-DSA-44 (FIPS 204).
        MlDsa44 = "ML-DSA-44",
        /// ML-DSA-65.
        MlDsa65 = "ML-DSA-65",
        /// ML-DSA-87.
        MlDsa87 = "ML-DSA-87",
        /// Any other type.
        Other = "other",
    }
}

impl KeyType {
    /// Returns whether this is an ML-DSA key.
    #[must_use]
    pub const fn is_ml_dsa(self) -> bool {
        matches!(self, Self::MlDsa44 | Self::MlDsa65 | Self::MlDsa87)
    }
}

crate::closed_words! {
    /// The algorithm with which a certificate is signed.
    pub enum SignatureType ("signature algorithm") {
        /// ECDSA with SHA-256.
        EcdsaSha256 = "ECDSA-SHA256",
        /// ECDSA with SHA-384.
        EcdsaSha384 = "ECDSA-SHA384",
        /// ECDSA with SHA-512.
        EcdsaSha512 = "ECDSA-SHA512",
        /// Ed25519.
        Ed25519 = "Ed25519",
        /// RSA PKCS #1 with SHA-256.
        RsaSha256 = "RSA-SHA256",
        /// RSA PKCS #1 with SHA-384.
        RsaSha384 = "RSA-SHA384",
        /// RSA PKCS #1 with SHA-512.
        RsaSha512 = "RSA-SHA512",
        /// RSA-PSS with any hash.
        RsaPss = "RSA-PSS",
        /// ML-DSA-44 (FIPS 204).
        MlDsa44 = "ML-DSA-44",
        /// ML-DSA-65.
        MlDsa65 = "ML-DSA-65",
        /// ML-DSA-87.
        MlDsa87 = "ML-DSA-87",
        /// Any other algorithm.
        Other = "other",
    }
}
