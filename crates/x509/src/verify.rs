//! Verifies a chain with AWS-LC, and corrects the result where OpenSSL's would differ.

use aws_lc_sys::{
    X509_V_ERR_CERT_HAS_EXPIRED, X509_V_ERR_CERT_NOT_YET_VALID, X509_V_ERR_CERT_SIGNATURE_FAILURE,
    X509_V_ERR_DEPTH_ZERO_SELF_SIGNED_CERT, X509_V_ERR_EXCLUDED_VIOLATION, X509_V_ERR_INVALID_CA,
    X509_V_ERR_INVALID_PURPOSE, X509_V_ERR_PERMITTED_VIOLATION,
    X509_V_ERR_SELF_SIGNED_CERT_IN_CHAIN, X509_V_ERR_UNABLE_TO_GET_ISSUER_CERT,
    X509_V_ERR_UNABLE_TO_GET_ISSUER_CERT_LOCALLY, X509_V_ERR_UNSUPPORTED_NAME_SYNTAX,
};
use rustls::pki_types::{ServerName, UnixTime};
use rustls::{CertificateError, Error};
use x509_parser::extensions::ParsedExtension as Extension;

use crate::algorithms::{self, Unsupported};
use crate::aws_lc::{self, Validation};
use crate::names::{Client, check_host};
use crate::parts::Parts;
use crate::rejection::RejectionKind::{Invalid, Namesake, RootExpired, RootNotYetValid};
use crate::remarks::Remarks;
use crate::sent::{Sent, next_date};
use crate::trusted::Trusted;

/// The object identifier of `proxyCertInfo` (RFC 3820).
const PROXY: &[u8] = &[0x2b, 6, 1, 5, 5, 7, 1, 14];

/// A server's certificates, and what they must satisfy.
#[derive(Debug, Clone, Copy)]
pub struct Chain<'a> {
    /// The certificates.
    pub sent: &'a Sent<'a>,
    /// The host that the certificate must name, if that is checked.
    pub host: Option<&'a ServerName<'a>>,
    /// Whose rules apply.
    pub client: Client,
    /// The time at which the certificates must be valid.
    pub now: UnixTime,
}

/// A valid chain.
#[derive(Debug, Clone)]
pub struct Verified {
    /// The earliest expiry in the path, including its root, in seconds since the Unix epoch.
    pub not_after: i64,
    /// The next time at which a sent or candidate certificate begins or ends. Before then, the same
    /// input gives the same result.
    pub next_date: i64,
    /// What some clients reject about it.
    pub remarks: Remarks,
}

/// Verifies a chain by the rules of OpenSSL at security level 2.
///
/// # Errors
/// Fails if the chain is invalid, and with [`Unsupported`] if a part of it remains unverified.
/// An error about a date or the name implies that no other fault was found.
pub fn verify(chain: Chain<'_>, trusted: &Trusted) -> Result<Verified, Error> {
    let now = i64::try_from(chain.now.as_secs()).unwrap_or(i64::MAX);
    let sent = &chain.sent.0;
    let trusted = trusted.candidates(sent);
    if trusted.is_empty() {
        return Err(CertificateError::UnknownIssuer.into());
    }
    let validation =
        validate(sent, &trusted, chain.client, now).ok_or(CertificateError::BadEncoding)?;
    let known: Vec<&Parts<'_>> = sent.iter().chain(&trusted).collect();
    let path = validation
        .path
        .iter()
        .map(|der| known.iter().copied().find(|it| it.original == *der));
    let path = path.collect::<Option<Vec<_>>>().filter(|it| !it.is_empty());
    let path = path.ok_or(CertificateError::BadEncoding)?;

    let limit = check_faults(&validation, &path, &known)?;
    check_omissions(&path)?;
    check_dates(&path, now)?;
    let uses_common_name = chain
        .host
        .map(|host| check_host(&sent[0], host, chain.client))
        .transpose()?;
    if let Some(limit) = limit {
        return Err(limit.into());
    }
    // A renewed copy of a CA takes over when the one in the path expires.
    let ends = path[1..].iter().filter_map(|own| {
        let copies = known
            .iter()
            .filter(|it| (it.key, it.subject, it.issuer) == (own.key, own.subject, own.issuer));
        let copies = copies
            .filter(|it| !is_root(it) || trusted.iter().any(|own| own.original == it.original));
        copies.map(|it| it.not_after()).max()
    });
    Ok(Verified {
        not_after: ends.fold(path[0].not_after(), i64::min),
        next_date: next_date(sent, now).min(next_date(&trusted, now)),
        remarks: Remarks::of(&path, uses_common_name == Some(true)),
    })
}

fn is_root(certificate: &Parts<'_>) -> bool {
    certificate.names_as_issuer(certificate)
}

/// Asks AWS-LC, and asks again with other options if it finds a fault that OpenSSL may not.
fn validate<'a>(
    sent: &[Parts<'a>],
    trusted: &[Parts<'a>],
    client: Client,
    now: i64,
) -> Option<Validation<'a>> {
    let leaf = sent[0].original;
    let [others, anchors] =
        [&sent[1..], trusted].map(|all| Vec::from_iter(all.iter().map(|it| it.original)));
    if is_root(&sent[0]) && anchors.contains(&leaf) {
        // AWS-LC would compare it only with the first of its name, and only in a partial chain.
        return aws_lc::validate(leaf, &[], &[leaf], true, true, now);
    }
    let mut is_partial = client == Client::Https && !trusted.iter().any(is_root);
    let mut found = aws_lc::validate(leaf, &others, &anchors, is_partial, true, now)?;
    if client == Client::Https
        && found
            .faults
            .iter()
            .any(|it| it.0 == X509_V_ERR_UNABLE_TO_GET_ISSUER_CERT)
    {
        // The path has reached a trusted intermediate, above which sent certificates are not used.
        is_partial = true;
        found = aws_lc::validate(leaf, &others, &anchors, is_partial, true, now)?;
    }
    let constraints = [
        X509_V_ERR_EXCLUDED_VIOLATION,
        X509_V_ERR_PERMITTED_VIOLATION,
        X509_V_ERR_UNSUPPORTED_NAME_SYNTAX,
    ];
    if found
        .faults
        .iter()
        .any(|(code, depth)| *depth > 0 && constraints.contains(code))
    {
        // AWS-LC takes a CA's common name for a host if it has a dot. Only the leaf's can be one.
        let mut again = aws_lc::validate(leaf, &others, &anchors, is_partial, false, now)?;
        again
            .faults
            .extend(found.faults.iter().filter(|it| it.1 == 0));
        again.fatal = again.fatal.or(found.fatal);
        return Some(again);
    }
    Some(found)
}

/// Fails with the first real fault that AWS-LC found. Returns what it could not verify, if anything.
fn check_faults(
    validation: &Validation<'_>,
    path: &[&Parts<'_>],
    known: &[&Parts<'_>],
) -> Result<Option<Unsupported>, Error> {
    let top = path.len() - 1;
    let invalid = |code, depth: usize| {
        Invalid.of(
            path[depth.min(top)],
            &format!("is rejected: {}", aws_lc::describe(code)),
        )
    };
    let explain_signature = |depth: usize| {
        let limit = algorithms::unsupported_signature(path[depth], path[depth + 1]);
        limit.ok_or_else(|| {
            Namesake.of(
                path[depth],
                "has a wrong signature; its CA may have been replaced by one of the same name",
            )
        })
    };
    let mut limit = None;
    for &(code, depth) in &validation.faults {
        match code {
            X509_V_ERR_UNABLE_TO_GET_ISSUER_CERT
            | X509_V_ERR_UNABLE_TO_GET_ISSUER_CERT_LOCALLY
            | X509_V_ERR_DEPTH_ZERO_SELF_SIGNED_CERT
            | X509_V_ERR_SELF_SIGNED_CERT_IN_CHAIN => return Err(missing_issuer(path[top], known)),
            // `check_dates` also covers a validation that was abandoned.
            X509_V_ERR_CERT_HAS_EXPIRED | X509_V_ERR_CERT_NOT_YET_VALID => {}
            X509_V_ERR_INVALID_CA | X509_V_ERR_INVALID_PURPOSE
                if depth > 0 && depth == top && is_unmarked_root(path[top]) => {}
            X509_V_ERR_CERT_SIGNATURE_FAILURE if depth < top => {
                limit = Some(explain_signature(depth)?)
            }
            _ => return Err(invalid(code, depth)),
        }
    }
    let Some((code, depth)) = validation.fatal else {
        return Ok(limit);
    };
    // AWS-LC gives up at a key that it does not know, before it has verified any signature.
    for depth in
        (0..top).filter(|it| !aws_lc::is_signed_by(path[*it].original, path[it + 1].original))
    {
        limit = Some(explain_signature(depth)?);
    }
    let limit = limit.or_else(|| algorithms::unsupported_key(path[0]));
    limit.map(Some).ok_or_else(|| invalid(code, depth))
}

/// Explains why a path ends at `last`. AWS-LC passes over an unsuitable issuer without a word.
fn missing_issuer(last: &Parts<'_>, known: &[&Parts<'_>]) -> Error {
    let may_not_sign =
        |it: &Extension<'_>| matches!(it, Extension::KeyUsage(it) if !it.key_cert_sign());
    match known
        .iter()
        .find(|it| last.names_as_issuer(it) && !last.names_as_issuer(last))
    {
        Some(issuer) if issuer.has(may_not_sign) => Invalid.of(
            issuer,
            "may not sign certificates: its keyUsage lacks keyCertSign",
        ),
        Some(_) => Namesake.of(
            last,
            "names another key or serial number than its CA has; that CA may have been reissued",
        ),
        None => CertificateError::UnknownIssuer.into(),
    }
}

/// OpenSSL lets `keyCertSign` stand in for `basicConstraints` in a trusted certificate.
fn is_unmarked_root(root: &Parts<'_>) -> bool {
    matches!(root.parsed.basic_constraints(), Ok(None))
        && root.has(|it| matches!(it, Extension::KeyUsage(it) if it.key_cert_sign()))
        && root
            .parsed
            .extended_key_usage()
            .is_ok_and(|it| it.is_none_or(|it| it.value.server_auth))
}

/// Makes the checks that OpenSSL has and AWS-LC lacks.
fn check_omissions(path: &[&Parts<'_>]) -> Result<(), Error> {
    for (depth, it) in path.iter().enumerate() {
        let below = path[..depth]
            .iter()
            .skip(1)
            .filter(|it| it.issuer != it.subject)
            .count();
        let is_exceeded = |it: &Extension<'_>| matches!(it, Extension::BasicConstraints(it) if it.path_len_constraint.is_some_and(|max| below > max as usize));
        let problem = if !algorithms::has_strong_key(it) {
            "has a key that is too weak; use ECDSA P-384 or RSA with 3072 bits"
        } else if depth + 1 < path.len() && !algorithms::has_strong_signature(it) {
            "has a signature that is too weak, such as one with SHA-1; sign it with SHA-256"
        } else if it.has(is_exceeded) {
            "is rejected: path length constraint exceeded"
        } else if it
            .parsed
            .iter_extensions()
            .any(|it| it.oid.as_bytes() == PROXY)
        {
            "is a proxy certificate"
        } else {
            continue;
        };
        return Err(Invalid.of(it, problem));
    }
    Ok(())
}

fn check_dates(path: &[&Parts<'_>], now: i64) -> Result<(), Error> {
    if let [_, .., root] = path {
        let validity = &root.parsed.validity;
        if now > root.not_after() {
            return Err(RootExpired.of(
                root,
                &format!("is the trusted CA, and expired on {}", validity.not_after),
            ));
        } else if now < root.not_before() {
            return Err(RootNotYetValid.of(
                root,
                &format!(
                    "is the trusted CA, and is not valid before {}",
                    validity.not_before
                ),
            ));
        }
    }
    if path.iter().any(|it| now > it.not_after()) {
        Err(CertificateError::Expired.into())
    } else if path.iter().any(|it| now < it.not_before()) {
        Err(CertificateError::NotValidYet.into())
    } else {
        Ok(())
    }
}

#[cfg(test)]
mod tests;
