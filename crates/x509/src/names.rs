//! Host names and distinguished names, as the clients compare them.

use std::hash::{DefaultHasher, Hash as _, Hasher as _};
use std::net::IpAddr;

use rustls::pki_types::{CertificateDer, ServerName};
use rustls::{CertificateError, Error};
use x509_parser::extensions::GeneralName;

use crate::der;
use crate::parts::Parts;

/// Whose rules apply. For both, a common name counts only without an alternative name of its kind.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Client {
    /// Node.js and Python. Any common name counts, but not for an IP address (RFC 6125 §6.4.4).
    Https,
    /// libpq. Only the first common name counts, an IP address may be written as a name, and the
    /// path must end at a root.
    Libpq,
}

/// Checks only that the certificate names `host`. Returns `true` if it does so as its common name.
///
/// # Errors
/// Fails if it does not, or cannot be parsed.
pub fn verify_host(
    certificate: &CertificateDer<'_>,
    host: &ServerName<'_>,
    client: Client,
) -> Result<bool, Error> {
    let parts = Parts::parse(certificate).ok_or(CertificateError::BadEncoding)?;
    check_host(&parts, host, client)
}

/// Like [`verify_host`], for a parsed certificate.
pub(crate) fn check_host(
    certificate: &Parts<'_>,
    host: &ServerName<'_>,
    client: Client,
) -> Result<bool, Error> {
    let parsed = &certificate.parsed;
    let listed = parsed
        .subject_alternative_name()
        .map_err(|_| CertificateError::BadEncoding)?;
    let (expected, host) = (host, host.to_str());
    let address = host.parse().ok().map(|it| match it {
        IpAddr::V4(it) => it.octets().to_vec(),
        IpAddr::V6(it) => it.octets().to_vec(),
    });
    let is_host =
        |name: &str| (client == Client::Libpq || address.is_none()) && covers(name, &host, client);
    let mut has_same_kind = false;
    for name in listed.iter().flat_map(|it| &it.value.general_names) {
        if matches!(name, GeneralName::DNSName(it) if is_host(it))
            || matches!(name, GeneralName::IPAddress(it) if address.as_deref() == Some(it))
        {
            return Ok(false);
        }
        has_same_kind |= matches!(
            (name, &address),
            (GeneralName::DNSName(_), None)
                | (GeneralName::IPAddress(_), Some(_))
                | (GeneralName::Invalid(..), _)
        );
    }
    let count = if client == Client::Libpq {
        1
    } else {
        usize::MAX
    };
    let mut common = parsed.subject().iter_common_name().take(count);
    if !has_same_kind && common.any(|it| str::from_utf8(it.as_slice()).is_ok_and(is_host)) {
        return Ok(true);
    }
    let names = listed.iter().flat_map(|it| &it.value.general_names);
    let common = common_names(&certificate.original.into())
        .into_iter()
        .take(if has_same_kind { 0 } else { count });
    let presented = names.map(ToString::to_string).chain(common).collect();
    Err(CertificateError::NotValidForNameContext {
        expected: expected.to_owned(),
        presented,
    }
    .into())
}

/// A wildcard stands for the whole first label (RFC 9525 §6.3).
fn covers(name: &str, host: &str, client: Client) -> bool {
    let host = host.strip_suffix('.').unwrap_or(host);
    let domain = name
        .strip_prefix("*.")
        .filter(|it| client == Client::Libpq || it.contains('.'));
    let domains = domain.zip(host.split_once('.'));
    name.eq_ignore_ascii_case(host)
        || domains.is_some_and(|(domain, (_, own))| domain.eq_ignore_ascii_case(own))
}

/// Returns the common names of a certificate's subject.
#[must_use]
pub fn common_names(certificate: &CertificateDer<'_>) -> Vec<String> {
    let parts = Parts::parse(certificate);
    let names = parts
        .iter()
        .flat_map(|it| it.parsed.subject().iter_common_name());
    names
        .filter_map(|it| Some(str::from_utf8(it.as_slice()).ok()?.to_owned()))
        .collect()
}

/// Returns a number that is the same for all spellings of a distinguished name (RFC 5280 §7.1). Other
/// names can have it too, so it must only select what AWS-LC then compares.
pub(crate) fn fingerprint(name: &[u8]) -> u64 {
    let sets = der::members(name).unwrap_or_default().into_iter();
    let attributes = sets.filter_map(der::members).flatten();
    let values = attributes.filter_map(|it| der::content(der::members(it)?.last()?));
    let mut hasher = DefaultHasher::new();
    for byte in values.flatten().filter(|it| **it > b' ') {
        byte.to_ascii_lowercase().hash(&mut hasher);
    }
    hasher.finish()
}
