//! The TLS handshake of a probe, and the certificates that its server presented.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::{CertificateFault, KeyType, Resumption, SignatureType};

/// The negotiated TLS parameters and the server's certificates. The certificates are reported even
/// if they were rejected.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize, JsonSchema)]
pub struct Tls {
    /// TLS version: `1.2` or `1.3`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub version: Option<String>,
    /// IANA name of the cipher suite.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub cipher_suite: Option<String>,
    /// IANA name of the key exchange group.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub key_exchange: Option<String>,
    /// Whether the key exchange is post-quantum, meaning ML-KEM (FIPS 203) or a hybrid with it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub post_quantum: Option<bool>,
    /// Application protocol negotiated with ALPN.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub alpn: Option<String>,
    /// Whether a client certificate was requested and sent. Absent if none was configured and the
    /// server did not request one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub client_certificate: Option<ClientCertificate>,
    /// Certificate chain that the server presented, leaf first, at most 8 certificates.
    pub chain: Vec<Certificate>,
    /// Earliest expiry time in the presented chain, in seconds since the Unix epoch.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub earliest_not_after: Option<i64>,
    /// Earliest expiry time among the presented certificates on the trusted path, in seconds since
    /// the Unix epoch. Absent if there is no trusted path. Other certificates that the server
    /// sends, such as a root or a cross-signed certificate, can expire without affecting clients.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub path_not_after: Option<i64>,
    /// All problems with the presented certificates. The one that caused a rejection is first.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub faults: Vec<CertificateFault>,
    /// The server's support for TLS session resumption.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub resumption: Option<Resumption>,
    /// What the server presents to clients without ML-DSA. Only checked if `chain` begins with an ML-DSA key.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub classical: Option<Box<ClassicalCertificate>>,
}

impl Tls {
    /// Returns the effective expiry time of the chain, in seconds since the Unix epoch.
    ///
    /// This is the earliest expiry on the trusted path. Without a trusted path, it is unknown which
    /// certificates are needed, so the earliest expiry in the whole chain is used. A classical
    /// certificate counts if it expires earlier.
    // Do not inline. At opt-level 1, rustc 1.95 compiled this `or` into a load at an offset derived
    // from the enum tag, and hoisted the load above the caller's `Option` check. A report without
    // TLS then crashed the process with SIGSEGV. A function call is not hoisted.
    #[inline(never)]
    #[must_use]
    pub fn not_after(&self) -> Option<i64> {
        let own = self.path_not_after.or(self.earliest_not_after)?;
        Some(self.or_earlier_classical(own))
    }

    /// Returns `expiry`, or that of the classical certificate if it is earlier.
    #[must_use]
    pub fn or_earlier_classical(&self, expiry: i64) -> i64 {
        let classical = self.classical.as_ref().and_then(|it| it.not_after);
        classical.map_or(expiry, |classical| classical.min(expiry))
    }

    /// Returns the chain that [`Self::not_after`] is about.
    #[must_use]
    pub fn expiring_chain(&self) -> &[Certificate] {
        match &self.classical {
            Some(classical) if classical.not_after == self.not_after() => &classical.chain,
            Some(_) | None => &self.chain,
        }
    }
}

/// The result of a handshake that does not offer ML-DSA, with a server that otherwise presents it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct ClassicalCertificate {
    /// Whether the server has such a certificate, and whether it is valid.
    pub state: ClassicalState,
    /// Why the certificate was rejected. Untrusted text is escaped.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub detail: Option<String>,
    /// Certificate chain that the server presented, leaf first, at most 8 certificates.
    pub chain: Vec<Certificate>,
    /// Earliest expiry time among the certificates that clients need, in seconds since the Unix epoch.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub not_after: Option<i64>,
}

crate::closed_words! {
    /// The state of a server's classical certificate.
    pub enum ClassicalState ("classical certificate state") {
        /// Clients accept the certificate.
        Valid = "valid",
        /// Clients reject the certificate.
        Rejected = "rejected",
        /// The server declines a handshake without ML-DSA.
        Absent = "absent",
    }
}

crate::closed_words! {
    /// Whether a client certificate was requested and sent (RFC 8446 §4.3.2).
    pub enum ClientCertificate ("client certificate state") {
        /// The server requested a certificate, and the probe sent one.
        Sent = "sent",
        /// The server requested a certificate, but none was configured.
        Missing = "missing",
        /// A certificate was configured, but the server did not request it.
        NotAsked = "not_asked",
    }
}

/// One certificate that the server presented.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize, JsonSchema)]
pub struct Certificate {
    /// Subject name, escaped.
    pub subject: String,
    /// Issuer name, escaped.
    pub issuer: String,
    /// DNS names and IP addresses that the certificate is valid for, at most 16.
    pub names: Vec<String>,
    /// Start of the validity period, in seconds since the Unix epoch.
    pub not_before: i64,
    /// Expiry time, in seconds since the Unix epoch.
    pub not_after: i64,
    /// SHA-256 of the DER encoding, in lower-case hexadecimal.
    pub sha256: String,
    /// Type of the public key.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub key: Option<KeyType>,
    /// Algorithm of the issuer's signature.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub signature: Option<SignatureType>,
}
