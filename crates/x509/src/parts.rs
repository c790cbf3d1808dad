//! The fields of a certificate (RFC 5280 §4.1).

use rustls::pki_types::CertificateDer;
use x509_parser::prelude::{FromDer as _, ParsedExtension, X509Certificate};

use crate::der::{self, SEQUENCE};
use crate::names::fingerprint;

const VERSION: u8 = 0xa0;
const VERSION_3: &[u8] = &[VERSION, 3, 2, 1, 2];
const NO_EXTENSIONS: &[u8] = &[0xa3, 2, SEQUENCE, 0];

/// A certificate. Each field that is a slice holds a whole DER element.
#[derive(Debug)]
pub(crate) struct Parts<'a> {
    pub(crate) original: &'a [u8],
    pub(crate) parsed: X509Certificate<'a>,
    pub(crate) algorithm: &'a [u8],
    pub(crate) issuer: &'a [u8],
    pub(crate) subject: &'a [u8],
    pub(crate) key: &'a [u8],
}

/// Returns the six fields that every version has, and the signature.
fn split(certificate: &[u8]) -> Option<([&[u8]; 6], &[u8])> {
    let [signed, _, signature] = der::members(certificate)?[..] else {
        return None;
    };
    let fields = der::members(signed)?;
    let has_version = fields.first()?[0] == VERSION;
    Some((
        *fields[usize::from(has_version)..].first_chunk()?,
        signature,
    ))
}

/// Returns a certificate with the same key that rustls can parse. Its signature is not valid.
pub(crate) fn bare(certificate: &CertificateDer<'_>) -> CertificateDer<'static> {
    let Some((fields, signature)) = split(certificate) else {
        return certificate.clone().into_owned();
    };
    let signed = der::element(
        SEQUENCE,
        &[VERSION_3, &fields.concat(), NO_EXTENSIONS].concat(),
    );
    der::element(SEQUENCE, &[&signed, fields[1], signature].concat()).into()
}

impl<'a> Parts<'a> {
    /// Returns `None` if `original` is not a certificate.
    pub(crate) fn parse(original: &'a [u8]) -> Option<Self> {
        let ([_, algorithm, issuer, _, subject, key], _) = split(original)?;
        let (_, parsed) = X509Certificate::from_der(original).ok()?;
        Some(Self {
            original,
            parsed,
            algorithm,
            issuer,
            subject,
            key,
        })
    }

    pub(crate) fn names_as_issuer(&self, other: &Parts<'_>) -> bool {
        fingerprint(self.issuer) == fingerprint(other.subject)
    }

    pub(crate) fn has(&self, is_it: impl Fn(&ParsedExtension<'_>) -> bool) -> bool {
        self.parsed
            .iter_extensions()
            .any(|it| is_it(it.parsed_extension()))
    }

    pub(crate) fn not_before(&self) -> i64 {
        self.parsed.validity.not_before.timestamp()
    }

    pub(crate) fn not_after(&self) -> i64 {
        self.parsed.validity.not_after.timestamp()
    }
}
