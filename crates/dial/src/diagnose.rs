//! Explains why a certificate chain was rejected, and finds the certificates that a client needs.
//!
//! A verifier stops at the first problem, and may name a misleading one. For example, it reports an
//! unknown CA if an intermediate certificate has expired or was not sent. To list every problem
//! with its real cause, this module runs the verifier again: at a time when all certificates were
//! valid, and without certificates that may be unnecessary.

use std::time::Duration;

use model::long_duration;
use model::report::CertificateFault as Fault;
use rustls::pki_types::{CertificateDer, ServerName, UnixTime};
use rustls::{CertificateError, Error};
use x509::{Client, Rejection, RejectionKind, Unsupported, common_names, verify_host};
use x509_parser::extensions::{GeneralName, ParsedExtension};
use x509_parser::oid_registry::OID_PKIX_ACCESS_DESCRIPTOR_CA_ISSUERS;
use x509_parser::prelude::{FromDer as _, X509Certificate};

use crate::verify::{MAX_CHAIN, MAX_TEXT};

/// The attribute by which a Merkle Tree Certificate names its issuer, `id-rdna-trustAnchorID`.
const TRUST_ANCHOR_ID: &str = "1.3.6.1.5.5.7.25.3";

/// Returns `true` if the server's certificate chains to a trusted CA through these intermediates at
/// this time. The host name is ignored.
pub(crate) type Trusts<'a> = &'a dyn Fn(&[CertificateDer<'_>], UnixTime) -> bool;

/// The diagnosis of a rejected chain.
pub(crate) struct Diagnosis {
    /// All problems, with the main cause first.
    pub(crate) faults: Vec<Fault>,
    /// A description of `faults`.
    pub(crate) problem: String,
    /// The main cause as a rustls error.
    pub(crate) error: Error,
}

/// Returns the earliest expiry among the certificates that are needed to reach a trusted CA, in
/// seconds since the Unix epoch. The chain must be trusted at `now`.
pub(crate) fn path_expiry(
    leaf: &CertificateDer<'_>,
    intermediates: &[CertificateDer<'_>],
    now: UnixTime,
    trusts: Trusts<'_>,
) -> Option<i64> {
    let own = expiry(leaf)?;
    let mut needed: Vec<CertificateDer<'_>> = intermediates.to_vec();
    // A certificate that expires after the leaf cannot be the first to expire.
    let mut earlier: Vec<(i64, &CertificateDer<'_>)> = intermediates
        .iter()
        .take(MAX_CHAIN)
        .filter_map(|cert| Some((expiry(cert)?, cert)))
        .filter(|(end, _)| *end < own)
        .collect();
    earlier.sort_by_key(|(end, _)| *end);
    for (end, candidate) in earlier {
        let rest: Vec<_> = needed
            .iter()
            .filter(|cert| *cert != candidate)
            .cloned()
            .collect();
        if !trusts(&rest, now) {
            return Some(end);
        }
        needed = rest;
    }
    Some(own)
}

/// Diagnoses a chain that the verifier rejected with `error`.
pub(crate) fn diagnosis(
    error: Error,
    leaf: &CertificateDer<'_>,
    intermediates: &[CertificateDer<'_>],
    name: &ServerName<'_>,
    now: UnixTime,
    trusts: Trusts<'_>,
) -> Diagnosis {
    if let Some(limit) = Unsupported::of(&error) {
        return Diagnosis {
            faults: Vec::new(),
            problem: limit.to_string(),
            error,
        };
    }
    let Ok((_, own)) = X509Certificate::from_der(leaf) else {
        return Diagnosis {
            faults: vec![Fault::Malformed],
            problem: format!("the certificate cannot be parsed: {error}"),
            error,
        };
    };
    let sent: Vec<X509Certificate<'_>> = intermediates
        .iter()
        .take(MAX_CHAIN)
        .filter_map(|der| Some(X509Certificate::from_der(der).ok()?.1))
        .collect();
    let path = path(&own, &sent);
    let seconds = i64::try_from(now.as_secs()).unwrap_or(i64::MAX);
    let is_trusted = || match common_time(&path, seconds) {
        Some(then) => trusts(intermediates, then),
        // The validity periods do not overlap, so trust cannot be checked. Report only the dates.
        None => true,
    };
    let mut found: Vec<(Fault, String)> = leaf_validity_fault(&own, seconds).into_iter().collect();
    if let Some(rejection) = Rejection::of(&error) {
        let fault = match rejection.kind {
            RejectionKind::RootExpired => Fault::IntermediateExpired,
            RejectionKind::RootNotYetValid => Fault::IntermediateNotYetValid,
            RejectionKind::Namesake => Fault::AuthorityUnknown,
            RejectionKind::Invalid => Fault::Malformed,
        };
        found.push((fault, model::text::line(&rejection.to_string(), MAX_TEXT)));
    } else if !is_trusted() {
        let (fault, description) = trust_fault(&path);
        // If there is another cause, keep only the text before the colon, so that all fits on one
        // line.
        let first = description.split(": ").next().unwrap_or_default();
        let description = if found.is_empty() {
            &description
        } else {
            first
        };
        found.push((fault, description.to_owned()));
    }
    found.extend(
        path[1..]
            .iter()
            .filter(|cert| Rejection::of(&error).is_none() || !is_self_issued(cert))
            .filter_map(|cert| intermediate_validity_fault(cert, seconds)),
    );
    found.extend(wrong_name(leaf, &own, name));
    summarise(found, error)
}

/// Combines the faults of a chain that the verifier rejected with `error`.
fn summarise(mut found: Vec<(Fault, String)>, error: Error) -> Diagnosis {
    if found.is_empty() {
        found.push((Fault::Malformed, format!("{error}")));
    }
    let error = match found[0].0 {
        Fault::Expired | Fault::IntermediateExpired => CertificateError::Expired.into(),
        Fault::NotYetValid | Fault::IntermediateNotYetValid => CertificateError::NotValidYet.into(),
        Fault::WrongName => CertificateError::NotValidForName.into(),
        Fault::SelfSigned | Fault::IntermediateMissing | Fault::AuthorityUnknown => {
            CertificateError::UnknownIssuer.into()
        }
        Fault::Malformed => error,
    };
    let description: Vec<String> = found
        .iter()
        .map(|(_, description)| description.clone())
        .collect();
    Diagnosis {
        faults: found.into_iter().map(|(fault, _)| fault).collect(),
        problem: description.join("; "),
        error,
    }
}

/// Returns the chain from the leaf upwards, as far as the server sent it. If several certificates
/// have the same subject, the one that expires last is used.
fn path<'a, 'b>(
    own: &'b X509Certificate<'a>,
    sent: &'b [X509Certificate<'a>],
) -> Vec<&'b X509Certificate<'a>> {
    let mut path = vec![own];
    let mut last = own;
    while path.len() <= sent.len() && !is_self_issued(last) {
        let issuer = last.issuer().as_raw();
        let next = sent
            .iter()
            .filter(|cert| cert.subject().as_raw() == issuer)
            .max_by_key(|cert| cert.validity().not_after.timestamp());
        let Some(next) = next else {
            break;
        };
        path.push(next);
        last = next;
    }
    path
}

fn is_self_issued(cert: &X509Certificate<'_>) -> bool {
    cert.subject().as_raw() == cert.issuer().as_raw()
}

/// Returns the time closest to `now` at which every certificate in the path is valid.
fn common_time(path: &[&X509Certificate<'_>], now: i64) -> Option<UnixTime> {
    let times = path.iter().map(|cert| cert.validity());
    let begin = times
        .clone()
        .map(|time| time.not_before.timestamp())
        .max()?;
    let end = times.map(|time| time.not_after.timestamp()).min()?;
    if begin > end {
        return None;
    }
    let then = u64::try_from(now.clamp(begin, end)).ok()?;
    Some(UnixTime::since_unix_epoch(Duration::from_secs(then)))
}

fn leaf_validity_fault(own: &X509Certificate<'_>, now: i64) -> Option<(Fault, String)> {
    let (begin, end) = times(own);
    if now > end {
        let ago = long_duration(now - end);
        return Some((Fault::Expired, format!("the certificate expired {ago} ago")));
    }
    let ahead = long_duration(begin - now);
    let description = || format!("the certificate becomes valid in {ahead}");
    (now < begin).then(|| (Fault::NotYetValid, description()))
}

fn intermediate_validity_fault(cert: &X509Certificate<'_>, now: i64) -> Option<(Fault, String)> {
    let (begin, end) = times(cert);
    let name = subject(cert);
    if now > end {
        let description = format!(
            "the intermediate certificate {name} expired {} ago",
            long_duration(now - end)
        );
        return Some((Fault::IntermediateExpired, description));
    }
    let description = || {
        let ahead = long_duration(begin - now);
        format!("the intermediate certificate {name} becomes valid in {ahead}")
    };
    (now < begin).then(|| (Fault::IntermediateNotYetValid, description()))
}

/// Explains why the path does not end at a trusted CA.
fn trust_fault(path: &[&X509Certificate<'_>]) -> (Fault, String) {
    let Some(last) = path.last() else {
        return (Fault::Malformed, "no certificate was sent".to_owned());
    };
    let mut attributes = last.issuer().iter_attributes();
    if attributes.any(|it| it.attr_type().to_id_string() == TRUST_ANCHOR_ID) {
        let description = "the certificate is a Merkle Tree Certificate: the SDK clients cannot \
                           verify one, so give them a classical certificate";
        return (Fault::AuthorityUnknown, description.to_owned());
    }
    let issuer = model::text::line(&last.issuer().to_string(), MAX_TEXT);
    if is_self_issued(last) {
        return if path.len() == 1 {
            let description =
                format!("the certificate is self-signed ({issuer}) and not trusted here");
            (Fault::SelfSigned, description)
        } else {
            let description =
                format!("the CA {issuer}, which the server sent, is not trusted here");
            (Fault::AuthorityUnknown, description)
        };
    }
    let of = if path.len() == 1 {
        "the certificate's issuer"
    } else {
        "the last certificate's issuer"
    };
    match published_issuer(last) {
        Some(url) => {
            let description = format!(
                "an intermediate certificate is missing: {of}, {issuer}, was not sent and is not \
                 trusted here; it is published at {url}"
            );
            (Fault::IntermediateMissing, description)
        }
        None => {
            let description = format!(
                "{of}, {issuer}, is not trusted here and was not sent: it is a private CA, or an \
                 intermediate certificate is missing"
            );
            (Fault::AuthorityUnknown, description)
        }
    }
}

/// Returns the URL of the issuer's certificate from the Authority Information Access extension (RFC
/// 5280 §4.2.2.1). Public CAs include this URL. It is never fetched.
fn published_issuer(cert: &X509Certificate<'_>) -> Option<String> {
    cert.extensions().iter().find_map(|extension| {
        let ParsedExtension::AuthorityInfoAccess(access) = extension.parsed_extension() else {
            return None;
        };
        let mut issuers = access
            .iter()
            .filter(|entry| entry.access_method == OID_PKIX_ACCESS_DESCRIPTOR_CA_ISSUERS);
        issuers.find_map(|entry| {
            let GeneralName::URI(url) = &entry.access_location else {
                return None;
            };
            Some(model::text::line(url, MAX_TEXT))
        })
    })
}

fn wrong_name(
    leaf: &CertificateDer<'_>,
    own: &X509Certificate<'_>,
    name: &ServerName<'_>,
) -> Option<(Fault, String)> {
    verify_host(leaf, name, Client::Https).err()?;
    let mut names = crate::verify::names(own);
    if names.is_empty() {
        names = common_names(leaf);
        if names.iter().any(|common| *common == name.to_str()) {
            let description = format!(
                "the certificate has {} only as its common name, but clients require an IP \
                 address as a subjectAltName",
                name.to_str()
            );
            return Some((Fault::WrongName, description));
        }
        for common in &mut names {
            *common = model::text::line(common, MAX_TEXT);
        }
    }
    let covered = match names.len() {
        0 => "no names".to_owned(),
        1..=4 => names.join(", "),
        more => format!("{} and {} more names", names[..3].join(", "), more - 3),
    };
    let description = format!(
        "the certificate is issued for {covered}, not for {}",
        name.to_str()
    );
    Some((Fault::WrongName, description))
}

fn times(cert: &X509Certificate<'_>) -> (i64, i64) {
    let validity = cert.validity();
    (
        validity.not_before.timestamp(),
        validity.not_after.timestamp(),
    )
}

fn expiry(der: &CertificateDer<'_>) -> Option<i64> {
    let (_, cert) = X509Certificate::from_der(der).ok()?;
    Some(cert.validity().not_after.timestamp())
}

fn subject(cert: &X509Certificate<'_>) -> String {
    model::text::line(&cert.subject().to_string(), MAX_TEXT)
}
