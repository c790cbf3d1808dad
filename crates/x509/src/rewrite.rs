//! Rewrites a chain so that webpki accepts the deviations that OpenSSL accepts.

use crate::der::{self, SEQUENCE};
use crate::names::{self, Host};
use crate::parts::{BASIC_CONSTRAINTS, Parts};
use crate::{constraints, usage};

/// The extensions that may be critical for OpenSSL and not for webpki. OpenSSL checks policies only
/// on request, and `usage` checks the Netscape type.
const UNENFORCED: [&[u8]; 5] = [
    // `certificatePolicies`, `policyMappings`, `policyConstraints` and `inhibitAnyPolicy`
    &[0x55, 0x1d, 32],
    &[0x55, 0x1d, 33],
    &[0x55, 0x1d, 36],
    &[0x55, 0x1d, 54],
    // `nsCertType`
    &[0x60, 0x86, 0x48, 1, 0x86, 0xf8, 0x42, 1, 1],
];
/// The earliest time that webpki can represent, as a `UTCTime`.
const EPOCH: &[u8] = b"\x17\x0d700101000000Z";

/// A server's certificate, and the certificates that may form its path.
pub(crate) struct Path<'a> {
    pub(crate) leaf: Parts<'a>,
    pub(crate) intermediates: Vec<Parts<'a>>,
    pub(crate) roots: Vec<Parts<'a>>,
}

/// Rewrites the certificates. Returns each deviation as a phrase that follows "the certificate".
pub(crate) fn rewrite(path: &mut Path<'_>, host: Host<'_>) -> Vec<&'static str> {
    let leaf = &mut path.leaf;
    let deviations = [
        (leaf.version == 1, "is X.509 version 1"),
        (leaf.version == 2, "is X.509 version 2"),
        (
            names::promote_common_names(leaf, host),
            "has the host only as its common name (no subjectAltName)",
        ),
        (remove_ca_flag(leaf), "is marked as a CA"),
        (
            for_each_sent(path, |it| it.has_unique_ids),
            "has unique identifiers in its chain",
        ),
        (
            for_each_sent(path, clear_critical_flags),
            "has a critical policy or Netscape extension in its chain",
        ),
        (
            for_each_sent(path, clamp_start),
            "has a date before 1970 in its chain",
        ),
        (
            respell_issuers(path),
            "has an issuer's name in two spellings in its chain",
        ),
        (
            constraints::remove_met(path),
            "has a CA that constrains directory names, email addresses or URIs",
        ),
    ];
    for root in &mut path.roots {
        clear_critical_flags(root);
    }
    let found = deviations.into_iter().filter(|(is_found, _)| *is_found);
    found.map(|(_, phrase)| phrase).collect()
}

/// Applies `change` to every certificate that the server sent. Returns `true` if any call did.
fn for_each_sent<'a>(path: &mut Path<'a>, change: impl Fn(&mut Parts<'a>) -> bool) -> bool {
    let sent = std::iter::once(&mut path.leaf).chain(&mut path.intermediates);
    sent.fold(false, |is_changed, parts| change(parts) | is_changed)
}

fn remove_ca_flag(leaf: &mut Parts<'_>) -> bool {
    let is_ca = usage::is_ca(leaf);
    if is_ca {
        leaf.set_extension(BASIC_CONSTRAINTS, der::element(SEQUENCE, &[]));
    }
    is_ca
}

fn clear_critical_flags(parts: &mut Parts<'_>) -> bool {
    let mut is_changed = false;
    for extension in &mut parts.extensions {
        if UNENFORCED.contains(&extension.id) {
            is_changed |= std::mem::take(&mut extension.is_critical);
        }
    }
    is_changed
}

fn clamp_start(parts: &mut Parts<'_>) -> bool {
    // The years of a `UTCTime` begin with 1950 (RFC 5280 §4.1.2.5.1).
    let is_early = matches!(parts.not_before, [0x17, 0x0d, b'5' | b'6', ..]);
    if is_early {
        parts.not_before = EPOCH;
    }
    is_early
}

/// webpki compares names byte by byte.
fn respell_issuers(path: &mut Path<'_>) -> bool {
    let issuers = path.roots.iter().chain(&path.intermediates);
    let subjects: Vec<&[u8]> = issuers.map(|issuer| issuer.subject).collect();
    for_each_sent(path, |parts| {
        if subjects.contains(&parts.issuer) {
            return false;
        }
        let same = subjects.iter().find(|it| names::is_same(it, parts.issuer));
        same.map(|subject| parts.issuer = subject).is_some()
    })
}
