//! Recognises the keys and signatures that OpenSSL accepts and rustls cannot verify.

use std::ops::RangeInclusive;
use std::sync::Arc;

use rustls::pki_types::SignatureVerificationAlgorithm;
use rustls::{CertificateError, Error, OtherError};
use x509_parser::asn1_rs::{FromDer as _, Oid};

use crate::der;
use crate::parts::{AUTHORITY_KEY_ID, Parts, SUBJECT_KEY_ID};

/// The sizes of the RSA keys that rustls verifies, in bits. Python rejects smaller ones too.
const RSA_BITS: RangeInclusive<usize> = 2048..=8192;
/// The smallest elliptic curve point that Python accepts, in bytes: two coordinates of 224 bits.
const MIN_POINT_BYTES: usize = 56;
/// The start of the object identifiers of SHA-2 and SHA-3.
const NIST_HASH: &[u8] = &[0x60, 0x86, 0x48, 1, 0x65, 3, 4, 2];

/// A certificate that may be valid, but exceeds what Parallax can verify.
#[derive(Debug, Clone, thiserror::Error)]
#[error("the certificate {limit}, which Parallax cannot verify; reissue it with {fix}")]
pub struct Unsupported {
    limit: String,
    fix: &'static str,
}

impl Unsupported {
    /// `limit` is a phrase that follows "the certificate".
    pub(crate) const fn algorithm(limit: String) -> Self {
        let fix = "ECDSA P-256 and SHA-256";
        Self { limit, fix }
    }

    /// Returns the limit if webpki gave up on a path because of its length.
    pub(crate) fn depth(error: &Error) -> Option<Self> {
        let Error::InvalidCertificate(CertificateError::Other(other)) = error else {
            return None;
        };
        let cause = other.0.downcast_ref();
        matches!(cause, Some(webpki::Error::MaximumPathDepthExceeded)).then(|| Self {
            limit: "has more than six intermediates".to_owned(),
            fix: "a shorter chain",
        })
    }

    /// Returns the limit that `error` stands for, if any.
    #[must_use]
    pub fn of(error: &Error) -> Option<&Self> {
        let Error::InvalidCertificate(CertificateError::Other(other)) = error else {
            return None;
        };
        other.0.downcast_ref()
    }
}

impl From<Unsupported> for Error {
    fn from(limit: Unsupported) -> Self {
        CertificateError::Other(OtherError(Arc::new(limit))).into()
    }
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Family {
    Rsa,
    RsaPss,
    Ecdsa,
    Ed448,
    Dsa,
}

/// A public key that is strong enough for OpenSSL.
struct Key<'a> {
    family: Family,
    /// The content of its `AlgorithmIdentifier`.
    algorithm: &'a [u8],
    /// The size of an RSA key.
    bits: Option<usize>,
}

impl<'a> Key<'a> {
    fn of(parts: &Parts<'a>) -> Option<Self> {
        let [algorithm, key] = der::members(parts.key)?[..] else {
            return None;
        };
        let key = der::content(key)?.get(1..)?;
        let has_named_curve = der::members(algorithm)?.last()?[0] == der::OID;
        let family = match identifier(algorithm)?.as_str() {
            "1.2.840.113549.1.1.1" => Family::Rsa,
            "1.2.840.113549.1.1.10" => Family::RsaPss,
            "1.2.840.10045.2.1" if has_named_curve && key.len() > MIN_POINT_BYTES => Family::Ecdsa,
            "1.3.101.113" => Family::Ed448,
            "1.2.840.10040.4.1" if key.len() >= RSA_BITS.start() / 8 => Family::Dsa,
            _ => return None,
        };
        let mut bits = None;
        if matches!(family, Family::Rsa | Family::RsaPss) {
            let modulus = der::content(der::members(key)?.first()?)?;
            let size = 8 * modulus.iter().skip_while(|byte| **byte == 0).count();
            bits = Some((size >= *RSA_BITS.start()).then_some(size)?);
        }
        Some(Self {
            family,
            algorithm: der::content(algorithm)?,
            bits,
        })
    }

    /// Describes the key if rustls lacks its type or size.
    fn unsupported(&self) -> Option<String> {
        match (self.family, self.bits) {
            (Family::RsaPss, _) => Some("an RSA-PSS key".to_owned()),
            (Family::Ed448, _) => Some("an Ed448 key".to_owned()),
            (_, Some(bits)) if bits > *RSA_BITS.end() => Some(format!("an RSA key of {bits} bits")),
            _ => None,
        }
    }
}

/// Returns the object identifier of an `AlgorithmIdentifier` in dotted form.
fn identifier(algorithm: &[u8]) -> Option<String> {
    let (_, id) = Oid::from_der(der::content(algorithm)?).ok()?;
    Some(id.to_id_string())
}

/// Returns the family and the name of a signature algorithm that OpenSSL accepts. SHA-1 and MD5 are
/// absent, because Node.js and Python reject them.
fn signature(algorithm: &[u8]) -> Option<(Family, &'static str)> {
    let id = identifier(algorithm)?;
    let (arc, number) = id.rsplit_once('.')?;
    let has_strong_hash = || algorithm.windows(NIST_HASH.len()).any(|it| it == NIST_HASH);
    Some(match (arc, number.parse::<u8>().ok()?) {
        ("1.2.840.113549.1.1", 10) if has_strong_hash() => {
            (Family::RsaPss, "RSA-PSS and uncommon parameters")
        }
        ("1.2.840.113549.1.1", 11..=13) => (Family::Rsa, "RSA"),
        ("1.2.840.113549.1.1", 14) => (Family::Rsa, "RSA and SHA-224"),
        ("1.2.840.113549.1.1", 15 | 16) => (Family::Rsa, "RSA and a truncated SHA-512"),
        ("1.2.840.10045.4.3", 1) => (Family::Ecdsa, "ECDSA and SHA-224"),
        ("1.2.840.10045.4.3", 2..=4) => (Family::Ecdsa, "ECDSA on an uncommon curve"),
        ("2.16.840.1.101.3.4.3", 1..=8) => (Family::Dsa, "DSA"),
        ("2.16.840.1.101.3.4.3", 9..=12) => (Family::Ecdsa, "ECDSA and SHA-3"),
        ("2.16.840.1.101.3.4.3", 13..=16) => (Family::Rsa, "RSA and SHA-3"),
        ("1.3.101", 113) => (Family::Ed448, "Ed448"),
        _ => return None,
    })
}

/// Returns the limit if rustls cannot verify a handshake that is signed with the server's key.
pub(crate) fn unsupported_key(leaf: &Parts<'_>) -> Option<Unsupported> {
    let key = Key::of(leaf)?.unsupported()?;
    Some(Unsupported::algorithm(format!("has {key}")))
}

/// Returns the limit if `issuer` may have signed `subject`, but none of `supported` can verify that.
pub(crate) fn unsupported_signature(
    subject: &Parts<'_>,
    issuer: &Parts<'_>,
    supported: &[&dyn SignatureVerificationAlgorithm],
) -> Option<Unsupported> {
    if subject.issuer != issuer.subject || names_another_key(subject, issuer) == Some(true) {
        return None;
    }
    let (key, (family, name)) = (Key::of(issuer)?, signature(subject.algorithm)?);
    if family != key.family && (family, key.family) != (Family::RsaPss, Family::Rsa) {
        return None;
    }
    let is_supported = supported.iter().any(|it| {
        *it.public_key_alg_id() == *key.algorithm
            && Some(&*it.signature_alg_id()) == der::content(subject.algorithm)
    });
    let name = key
        .unsupported()
        .or((!is_supported).then(|| name.to_owned()))?;
    Some(Unsupported::algorithm(format!(
        "chain is signed with {name}"
    )))
}

/// Returns whether the key identifiers show that `subject` has another issuer of the same name.
fn names_another_key(subject: &Parts<'_>, issuer: &Parts<'_>) -> Option<bool> {
    let fields = der::members(subject.extension(AUTHORITY_KEY_ID)?)?;
    let named = fields.into_iter().find(|field| field[0] == 0x80)?;
    Some(der::content(named)? != der::content(issuer.extension(SUBJECT_KEY_ID)?)?)
}
