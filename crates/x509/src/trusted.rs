//! Finds the trusted certificates that a chain can lead to. AWS-LC parses only those, because a system's
//! whole store would cost it megabytes.

use std::sync::Arc;

use rustls::pki_types::CertificateDer;

use crate::names::fingerprint;
use crate::parts::Parts;

#[derive(Debug)]
struct Entry {
    subject: u64,
    issuer: u64,
    der: CertificateDer<'static>,
}

/// A set of trusted certificates. Clones share them.
#[derive(Debug, Clone, Default)]
pub struct Trusted(Vec<Arc<[Entry]>>);

impl Trusted {
    /// Adds those of `certificates` that can be parsed.
    #[must_use]
    pub fn with(mut self, certificates: Vec<CertificateDer<'static>>) -> Self {
        let entries = certificates.into_iter().filter_map(|der| {
            let parts = Parts::parse(&der)?;
            let [subject, issuer] = [parts.subject, parts.issuer].map(fingerprint);
            Some(Entry {
                subject,
                issuer,
                der,
            })
        });
        self.0.insert(0, entries.collect());
        self
    }

    /// Adds the certificates of `others`, after its own.
    #[must_use]
    pub fn and(mut self, others: &Self) -> Self {
        self.0.extend(others.0.iter().cloned());
        self
    }

    /// Returns `true` if no certificate is trusted.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.0.iter().all(|it| it.is_empty())
    }

    /// Returns the certificates that `sent` names as issuers, their own issuers, and so on.
    pub(crate) fn candidates(&self, sent: &[Parts<'_>]) -> Vec<Parts<'_>> {
        let mut wanted: Vec<u64> = sent.iter().map(|it| fingerprint(it.issuer)).collect();
        // The server's own certificate may be listed.
        wanted.extend(sent.first().map(|it| fingerprint(it.subject)));
        let (mut seen, mut found) = (Vec::new(), Vec::new());
        while let Some(name) = wanted.pop() {
            if !seen.contains(&name) {
                seen.push(name);
                for entry in self
                    .0
                    .iter()
                    .flat_map(|it| it.iter())
                    .filter(|it| it.subject == name)
                {
                    wanted.push(entry.issuer);
                    found.extend(Parts::parse(&entry.der));
                }
            }
        }
        found
    }
}
