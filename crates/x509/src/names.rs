//! Host names and distinguished names, as OpenSSL compares them.

use std::net::IpAddr;

use rustls::Error;
use rustls::pki_types::{CertificateDer, ServerName};
use rustls::server::ParsedCertificate;

use crate::der::{self, SEQUENCE};
use crate::parts::{ALTERNATIVE_NAMES, Parts};

/// The tags of `GeneralName` (RFC 5280 §4.2.1.6).
const DNS_NAME: u8 = 0x82;
const IP_ADDRESS: u8 = 0x87;
/// The object identifier of `commonName`, with its tag and length.
const COMMON_NAME: &[u8] = &[6, 3, 0x55, 4, 3];
/// The tags of `UTF8String`, `PrintableString`, `TeletexString` and `IA5String`.
const STRINGS: [u8; 4] = [0x0c, 0x13, 0x14, 0x16];

/// The host that a certificate must name.
#[derive(Debug, Clone, Copy)]
pub enum Host<'a> {
    /// The name is not checked.
    Any,
    /// The rule of Node.js and Python: the common name counts for a DNS name, if the certificate has
    /// no other DNS name (RFC 6125 §6.4.4).
    Https(&'a ServerName<'a>),
    /// The rule of libpq, which also accepts an IP address that is written as a name.
    Libpq(&'a ServerName<'a>),
}

/// Checks only that the certificate names `host`.
///
/// # Errors
/// Fails if it does not, or cannot be parsed.
pub fn verify_host(certificate: &CertificateDer<'_>, host: Host<'_>) -> Result<(), Error> {
    let (Host::Https(name) | Host::Libpq(name)) = host else {
        return Ok(());
    };
    let mut parts = Parts::parse(certificate).ok_or(rustls::CertificateError::BadEncoding)?;
    promote_common_names(&mut parts, host);
    parts.extensions.retain(|it| it.id == ALTERNATIVE_NAMES);
    rustls::client::verify_server_name(&ParsedCertificate::try_from(&parts.encode())?, name)
}

/// Returns the common names of a certificate's subject.
#[must_use]
pub fn common_names(certificate: &CertificateDer<'_>) -> Vec<String> {
    let names = Parts::parse(certificate).map(|parts| common_names_of(parts.subject));
    names.into_iter().flatten().map(str::to_owned).collect()
}

fn common_names_of(name: &[u8]) -> Vec<&str> {
    attributes(name, COMMON_NAME).filter_map(text).collect()
}

/// Returns the values of one attribute of a distinguished name. `id` has its tag and length.
pub(crate) fn attributes<'a>(name: &'a [u8], id: &[u8]) -> impl Iterator<Item = &'a [u8]> {
    let sets = der::members(name).unwrap_or_default().into_iter();
    let attributes = sets.filter_map(der::members).flatten();
    attributes.filter_map(move |attribute| match der::members(attribute)?[..] {
        [found, value] if found == id => Some(value),
        _ => None,
    })
}

fn text(value: &[u8]) -> Option<&str> {
    let bytes = der::content(value).filter(|_| STRINGS.contains(&value[0]))?;
    std::str::from_utf8(bytes).ok()
}

/// Adds the names that count for `host` to the alternative names, so that the name constraints of
/// each CA apply to them too. Returns `true` if there are any.
pub(crate) fn promote_common_names(leaf: &mut Parts<'_>, host: Host<'_>) -> bool {
    let listed = leaf.extension(ALTERNATIVE_NAMES).map(der::members);
    let Some(listed) = listed.unwrap_or(Some(Vec::new())) else {
        return false;
    };
    let lacks = |tag: u8| listed.iter().all(|name| name[0] != tag);
    let common = common_names_of(leaf.subject).into_iter();
    let added: Vec<u8> = match host {
        Host::Https(ServerName::DnsName(_)) | Host::Libpq(ServerName::DnsName(_))
            if lacks(DNS_NAME) =>
        {
            let is_host_byte = |byte: u8| byte.is_ascii_alphanumeric() || b"-._*".contains(&byte);
            let hosts = common.filter(|name| name.bytes().all(is_host_byte));
            let hosts = hosts.flat_map(|name| der::element(DNS_NAME, name.as_bytes()));
            hosts.collect()
        }
        Host::Libpq(ServerName::IpAddress(address)) => {
            let address = IpAddr::from(*address);
            let dns = listed.iter().filter(|name| name[0] == DNS_NAME);
            let dns = dns.filter_map(|name| std::str::from_utf8(der::content(name)?).ok());
            let mut names = dns.chain(common.filter(|_| lacks(IP_ADDRESS)));
            match names
                .any(|name| name.parse() == Ok(address))
                .then_some(address)
            {
                Some(IpAddr::V4(address)) => der::element(IP_ADDRESS, &address.octets()),
                Some(IpAddr::V6(address)) => der::element(IP_ADDRESS, &address.octets()),
                None => Vec::new(),
            }
        }
        Host::Any | Host::Https(_) | Host::Libpq(_) => Vec::new(),
    };
    if added.is_empty() {
        return false;
    }
    let names = der::element(SEQUENCE, &[listed.concat(), added].concat());
    leaf.set_extension(ALTERNATIVE_NAMES, names);
    true
}

/// A distinguished name without regard to case, spacing and string types (RFC 5280 §7.1).
pub(crate) type Canonical<'a> = Vec<Vec<(&'a [u8], String)>>;

/// Returns `None` if the name has a value that is not text.
pub(crate) fn canonical(name: &[u8]) -> Option<Canonical<'_>> {
    let attribute = |attribute| {
        let [id, value] = der::members(attribute)?[..] else {
            return None;
        };
        let words: Vec<&str> = text(value)?.split_ascii_whitespace().collect();
        Some((id, words.join(" ").to_ascii_lowercase()))
    };
    let set = |set| {
        let attributes = der::members(set)?.into_iter().map(attribute);
        let mut attributes: Vec<_> = attributes.collect::<Option<_>>()?;
        attributes.sort();
        Some(attributes)
    };
    der::members(name)?.into_iter().map(set).collect()
}

/// Returns `true` if both encodings stand for the same distinguished name.
pub(crate) fn is_same(one: &[u8], other: &[u8]) -> bool {
    one == other || canonical(one).is_some_and(|one| Some(one) == canonical(other))
}
