//! The algorithms of a certificate. The sets are closed, so that a server cannot choose a metric's label.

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
