//! Recognises the keys and signatures that OpenSSL accepts, and those of them that Parallax lacks.

use std::ops::RangeInclusive;
use std::sync::Arc;

use rustls::pki_types::alg_id;
use rustls::{CertificateError, Error, OtherError};
use x509_parser::asn1_rs::{FromDer as _, Oid};

use crate::der;
use crate::parts::Parts;

/// The sizes of the RSA keys that rustls verifies, in bits. Python rejects smaller ones too.
const RSA_BITS: RangeInclusive<usize> = 2048..=8192;
/// The smallest elliptic curve point that Python accepts, in bytes: two coordinates of 224 bits.
const MIN_POINT_BYTES: usize = 56;
/// Ed25519 and ML-DSA, which have one identifier for both keys and signatures.
const MODERN: [&str; 4] = [
    "1.3.101.112",
    "2.16.840.1.101.3.4.3.17",
    "2.16.840.1.101.3.4.3.18",
    "2.16.840.1.101.3.4.3.19",
];
/// The start of the object identifiers of SHA-2 and SHA-3.
const NIST_HASH: &[u8] = &[0x60, 0x86, 0x48, 1, 0x65, 3, 4, 2];

/// A certificate that may be valid, but exceeds what Parallax can verify.
#[derive(Debug, Clone, thiserror::Error)]
#[error(
    "the certificate {limit}, which Parallax cannot verify; reissue it with ECDSA P-384 and SHA-384"
)]
pub struct Unsupported {
    limit: String,
}

impl Unsupported {
    /// `limit` is a phrase that follows "the certificate".
    pub(crate) const fn algorithm(limit: String) -> Self {
        Self { limit }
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
    SlhDsa,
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
        // A compressed point has one coordinate (SEC 1 §2.3.3).
        let min_point = MIN_POINT_BYTES
            / if matches!(key.first(), Some(2 | 3)) {
                2
            } else {
                1
            };
        let family = match identifier(algorithm)?.as_str() {
            "1.2.840.113549.1.1.1" => Family::Rsa,
            "1.2.840.113549.1.1.10" => Family::RsaPss,
            "1.2.840.10045.2.1" if has_named_curve && key.len() > min_point => Family::Ecdsa,
            "1.3.101.113" => Family::Ed448,
            "1.2.840.10040.4.1" if key.len() >= RSA_BITS.start() / 8 => Family::Dsa,
            _ if matches!(signature(algorithm), Some((Family::SlhDsa, _))) => Family::SlhDsa,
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

/// Returns the family of a signature algorithm that OpenSSL accepts, and its name if AWS-LC may lack it.
/// SHA-1 and MD5 are absent, because Node.js and Python reject them.
fn signature(algorithm: &[u8]) -> Option<(Family, Option<&'static str>)> {
    let id = identifier(algorithm)?;
    let (arc, number) = id.rsplit_once('.')?;
    let has_strong_hash = || algorithm.windows(NIST_HASH.len()).any(|it| it == NIST_HASH);
    Some(match (arc, number.parse::<u8>().ok()?) {
        ("1.2.840.113549.1.1", 10) if has_strong_hash() => {
            let common = [
                alg_id::RSA_PSS_SHA256,
                alg_id::RSA_PSS_SHA384,
                alg_id::RSA_PSS_SHA512,
            ];
            let is_common = common
                .iter()
                .any(|it| Some(&**it) == der::content(algorithm));
            (
                Family::RsaPss,
                (!is_common).then_some("RSA-PSS and uncommon parameters"),
            )
        }
        ("1.2.840.113549.1.1", 11..=14) => (Family::Rsa, None),
        ("1.2.840.113549.1.1", 15 | 16) => (Family::Rsa, Some("RSA and a truncated SHA-512")),
        ("1.2.840.10045.4.3", 1..=4) => (Family::Ecdsa, None),
        ("2.16.840.1.101.3.4.3", 1..=8) => (Family::Dsa, Some("DSA")),
        ("2.16.840.1.101.3.4.3", 9..=12) => (Family::Ecdsa, Some("ECDSA and SHA-3")),
        ("2.16.840.1.101.3.4.3", 13..=16) => (Family::Rsa, Some("RSA and SHA-3")),
        // These also identify the keys (RFC 9909).
        ("2.16.840.1.101.3.4.3", 20..=31) => (Family::SlhDsa, Some("SLH-DSA")),
        ("1.3.101", 113) => (Family::Ed448, Some("Ed448")),
        _ => return None,
    })
}

/// Returns the limit if rustls cannot verify a handshake that is signed with the server's key.
pub(crate) fn unsupported_key(leaf: &Parts<'_>) -> Option<Unsupported> {
    let key = Key::of(leaf)?.unsupported()?;
    Some(Unsupported::algorithm(format!("has {key}")))
}

fn is_modern(algorithm: &[u8]) -> bool {
    identifier(algorithm).is_some_and(|it| MODERN.contains(&&*it))
}

pub(crate) fn has_strong_key(parts: &Parts<'_>) -> bool {
    Key::of(parts).is_some()
        || der::members(parts.key).is_some_and(|it| it.first().is_some_and(|it| is_modern(it)))
}

pub(crate) fn has_strong_signature(parts: &Parts<'_>) -> bool {
    signature(parts.algorithm).is_some() || is_modern(parts.algorithm)
}

/// Explains a signature that AWS-LC did not verify. Returns `None` if it must be wrong.
pub(crate) fn unsupported_signature(
    subject: &Parts<'_>,
    issuer: &Parts<'_>,
) -> Option<Unsupported> {
    let (key, (family, uncommon)) = (Key::of(issuer)?, signature(subject.algorithm)?);
    if family != key.family && (family, key.family) != (Family::RsaPss, Family::Rsa) {
        return None;
    }
    let curves = [alg_id::ECDSA_P256, alg_id::ECDSA_P384, alg_id::ECDSA_P521];
    let is_other_curve = family == Family::Ecdsa && !curves.iter().any(|it| **it == *key.algorithm);
    let uncommon = uncommon.or(is_other_curve.then_some("ECDSA on an uncommon curve"));
    let name = key.unsupported().or(uncommon.map(str::to_owned))?;
    Some(Unsupported::algorithm(format!(
        "chain is signed with {name}"
    )))
}
