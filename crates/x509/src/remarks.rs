//! Finds what some clients reject about a valid path.

use x509_parser::extensions::{GeneralName, ParsedExtension as Extension, X509Extension};

use crate::parts::Parts;

/// What some clients reject about a valid chain.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Remarks {
    /// What strict verifiers such as rustls reject, as phrases that follow "the certificate".
    pub deviations: Vec<&'static str>,
    /// The extensions whose absence fails `VERIFY_X509_STRICT`, which Python sets from version 3.13.
    pub missing: Vec<&'static str>,
}

fn found<const N: usize>(table: [(bool, &'static str); N]) -> Vec<&'static str> {
    table.into_iter().filter(|it| it.0).map(|it| it.1).collect()
}

impl Remarks {
    /// `path` starts with the leaf and ends with the trusted certificate, which can be the same.
    pub(crate) fn of(path: &[&Parts<'_>], uses_common_name: bool) -> Self {
        let (leaf, issuers, issued) = (&path[0].parsed, &path[1..], &path[..path.len() - 1]);
        let sent = || path.iter().take(issued.len().max(1));
        let deviations = found([
            (leaf.version.0 == 0, "is X.509 version 1"),
            (leaf.version.0 == 1, "is X.509 version 2"),
            (
                uses_common_name,
                "has the host only as its common name (no subjectAltName)",
            ),
            (leaf.is_ca() && !issuers.is_empty(), "is marked as a CA"),
            (
                sent().any(|it| it.parsed.issuer_uid.is_some() || it.parsed.subject_uid.is_some()),
                "has unique identifiers in its chain",
            ),
            (
                sent().any(|it| it.parsed.iter_extensions().any(is_critical_policy)),
                "has a critical policy or Netscape extension in its chain",
            ),
            (
                sent().any(|it| it.not_before() < 0),
                "has a date before 1970 in its chain",
            ),
            (
                path.windows(2).any(|it| it[0].issuer != it[1].subject),
                "has an issuer's name in two spellings in its chain",
            ),
            (
                issuers.iter().any(|it| it.has(constrains_directory_names)),
                "has a CA that constrains directory names",
            ),
        ]);
        let lacks = |all: &[&Parts<'_>], is_it: fn(&Extension<'_>) -> bool| {
            all.iter()
                .any(|it| it.parsed.version.0 == 2 && !it.has(is_it))
        };
        let is_marked =
            |it: &&Parts<'_>| matches!(it.parsed.basic_constraints(), Ok(Some(it)) if it.critical);
        let missing = found([
            (
                lacks(issued, |it| {
                    matches!(it, Extension::AuthorityKeyIdentifier(_))
                }),
                "authorityKeyIdentifier",
            ),
            (
                lacks(issuers, |it| {
                    matches!(it, Extension::SubjectKeyIdentifier(_))
                }),
                "subjectKeyIdentifier in a CA",
            ),
            (
                lacks(issuers, |it| matches!(it, Extension::KeyUsage(_))),
                "keyUsage in a CA",
            ),
            (
                !issuers.iter().all(is_marked),
                "critical basicConstraints in a CA",
            ),
        ]);
        Self {
            deviations,
            missing,
        }
    }
}

fn is_critical_policy(extension: &X509Extension<'_>) -> bool {
    extension.critical
        && matches!(
            extension.parsed_extension(),
            Extension::CertificatePolicies(_)
                | Extension::PolicyMappings(_)
                | Extension::PolicyConstraints(_)
                | Extension::InhibitAnyPolicy(_)
                | Extension::NSCertType(_)
        )
}

fn constrains_directory_names(extension: &Extension<'_>) -> bool {
    let Extension::NameConstraints(it) = extension else {
        return false;
    };
    let mut subtrees = it
        .permitted_subtrees
        .iter()
        .chain(&it.excluded_subtrees)
        .flatten();
    subtrees.any(|it| matches!(it.base, GeneralName::DirectoryName(_)))
}
