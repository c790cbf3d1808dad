//! Verifies a rewritten chain with webpki.

use rustls::client::verify_server_cert_signed_by_trust_anchor;
use rustls::pki_types::{
    AlgorithmIdentifier, CertificateDer, InvalidSignature, SignatureVerificationAlgorithm, UnixTime,
};
use rustls::server::ParsedCertificate;
use rustls::{CertificateError, Error, RootCertStore};

use crate::algorithms::{self, Unsupported};
use crate::names::{self, Host};
use crate::parts::Parts;
use crate::rewrite::{self, Path};
use crate::usage;

/// The maximum number of a server's intermediates that are considered.
const MAX_INTERMEDIATES: usize = 16;
/// An `AlgorithmIdentifier` from the example arc 2.999 (ITU-T X.660), and an empty key of that type.
/// They replace the algorithm and the key of a signature that is not to be verified.
const SKIPPED_ALGORITHM: &[u8] = &[0x30, 4, 6, 2, 0x88, 0x37];
const SKIPPED_KEY: &[u8] = &[0x30, 9, 0x30, 4, 6, 2, 0x88, 0x37, 3, 1, 0];

/// A server's certificates, and what they must satisfy.
#[derive(Debug, Clone, Copy)]
pub struct Chain<'a> {
    /// The server's own certificate.
    pub leaf: &'a CertificateDer<'a>,
    /// The other certificates that it sent.
    pub intermediates: &'a [CertificateDer<'a>],
    /// The host that the certificate must name.
    pub host: Host<'a>,
    /// The time at which the certificates must be valid.
    pub now: UnixTime,
    /// The signature algorithms of the crypto provider.
    pub algorithms: &'a [&'a dyn SignatureVerificationAlgorithm],
}

/// Verifies a chain that webpki rejected with `error`, by the rules of OpenSSL. Returns a sentence
/// that describes how the valid chain deviates from the rules of webpki.
///
/// # Errors
/// Fails if the chain is invalid, and with [`Unsupported`] if a part of it remains unverified.
/// The host is checked last, so an error about the name implies that the chain has no other fault.
pub fn reconsider<'a, 'b: 'a>(
    error: Error,
    chain: Chain<'a>,
    trusted: impl IntoIterator<Item = &'a CertificateDer<'b>>,
) -> Result<String, Error> {
    let Some(mut path) = gather(chain, trusted) else {
        return Err(error);
    };
    let mut deviations = rewrite::rewrite(&mut path, chain.host);
    let leaf = &path.leaf;
    let is_listed = |root: &Parts<'_>| root.original == leaf.original;
    let verified = if leaf.issuer == leaf.subject && path.roots.iter().any(is_listed) {
        if deviations.is_empty() {
            deviations.push("is self-signed with an uncommon algorithm");
        }
        verify_listed(leaf, chain)
    } else {
        let Path {
            intermediates,
            roots,
            ..
        } = &mut path;
        intermediates.retain(|it| it.version == 3 && usage::may_issue(it));
        roots.retain(|root| usage::is_usable_root(root, intermediates, chain.now));
        if deviations.is_empty() {
            Err(error)
        } else {
            verify_path(&path, chain, &[])
        }
    };
    if let Err(error) = verified {
        let limit = skip_unsupported_signatures(&mut path, chain);
        let limit = limit.filter(|_| verify_path(&path, chain, &[&Skip]).is_ok());
        let depth = Unsupported::depth(&error).filter(|_| !path.roots.is_empty());
        let limit = limit.or(depth).ok_or(error)?;
        names::verify_host(chain.leaf, chain.host)?;
        return Err(limit.into());
    }
    names::verify_host(chain.leaf, chain.host)?;
    Ok(format!("the certificate {}", deviations.join(" and ")))
}

/// Parses the server's certificates, and the trusted ones that they name as issuers.
fn gather<'a, 'b: 'a>(
    chain: Chain<'a>,
    trusted: impl IntoIterator<Item = &'a CertificateDer<'b>>,
) -> Option<Path<'a>> {
    let leaf = Parts::parse(chain.leaf)?;
    let intermediates = chain.intermediates.iter().take(MAX_INTERMEDIATES);
    let intermediates: Vec<_> = intermediates.filter_map(|it| Parts::parse(it)).collect();
    let sent = std::iter::once(&leaf).chain(&intermediates);
    let issuers: Vec<_> = sent
        .map(|it| (it.issuer, names::canonical(it.issuer)))
        .collect();
    let roots = trusted.into_iter().filter_map(|it| Parts::parse(it));
    let roots = roots.filter(|root| {
        let subject = names::canonical(root.subject);
        (issuers.iter()).any(|(raw, it)| *raw == root.subject || (it.is_some() && *it == subject))
    });
    Some(Path {
        roots: roots.collect(),
        leaf,
        intermediates,
    })
}

/// Verifies a self-signed certificate that is itself trusted. Its signature proves nothing more.
fn verify_listed(leaf: &Parts<'_>, chain: Chain<'_>) -> Result<(), Error> {
    let mut path = Path {
        leaf: leaf.clone(),
        intermediates: Vec::new(),
        roots: vec![leaf.clone()],
    };
    path.leaf.algorithm = SKIPPED_ALGORITHM;
    path.roots[0].key = SKIPPED_KEY;
    verify_path(&path, chain, &[&Skip])
}

/// Marks the signatures that cannot be verified for [`Skip`]. Returns the first such limit.
fn skip_unsupported_signatures(path: &mut Path<'_>, chain: Chain<'_>) -> Option<Unsupported> {
    let issuers = [&path.intermediates[..], &path.roots].concat();
    let (mut first, mut skipped) = (None, Vec::new());
    for subject in std::iter::once(&mut path.leaf).chain(&mut path.intermediates) {
        let original = subject.clone();
        for issuer in &issuers {
            let limit = algorithms::unsupported_signature(&original, issuer, chain.algorithms);
            if limit.is_some() {
                first = first.or(limit);
                subject.algorithm = SKIPPED_ALGORITHM;
                skipped.push(issuer.original);
            }
        }
    }
    for issuer in path.intermediates.iter_mut().chain(&mut path.roots) {
        if skipped.contains(&issuer.original) {
            issuer.key = SKIPPED_KEY;
        }
    }
    first
}

/// Verifies everything but the host, with the chain's algorithms and `more`.
fn verify_path(
    path: &Path<'_>,
    chain: Chain<'_>,
    more: &[&dyn SignatureVerificationAlgorithm],
) -> Result<(), Error> {
    let sent = std::iter::once(&path.leaf).chain(&path.intermediates);
    let originals: Vec<_> = sent.map(|it| (it.encode_signed(), it.signed)).collect();
    let over_originals = chain.algorithms.iter().map(|algorithm| OverOriginal {
        algorithm: *algorithm,
        originals: &originals,
    });
    let over_originals: Vec<_> = over_originals.collect();
    let mut algorithms = more.to_vec();
    for algorithm in &over_originals {
        algorithms.push(algorithm);
    }
    let mut roots = RootCertStore::empty();
    roots.add_parsable_certificates(path.roots.iter().map(Parts::encode));
    let intermediates: Vec<_> = path.intermediates.iter().map(Parts::encode).collect();
    verify_server_cert_signed_by_trust_anchor(
        &ParsedCertificate::try_from(&path.leaf.encode())?,
        &roots,
        &intermediates,
        chain.now,
        &algorithms,
    )?;
    if usage::may_serve(&path.leaf) {
        Ok(())
    } else {
        Err(CertificateError::InvalidPurpose.into())
    }
}

/// Verifies the signature of a rewritten certificate over the bytes that its issuer signed.
#[derive(Debug)]
struct OverOriginal<'a> {
    algorithm: &'a dyn SignatureVerificationAlgorithm,
    /// The signed part of each certificate, rewritten and as it was received.
    originals: &'a [(Vec<u8>, &'a [u8])],
}

impl SignatureVerificationAlgorithm for OverOriginal<'_> {
    fn verify_signature(
        &self,
        key: &[u8],
        message: &[u8],
        signature: &[u8],
    ) -> Result<(), InvalidSignature> {
        let mut originals = self.originals.iter();
        let found = originals.find(|(rewritten, _)| rewritten == message);
        let (_, original) = found.ok_or(InvalidSignature)?;
        self.algorithm.verify_signature(key, original, signature)
    }

    fn public_key_alg_id(&self) -> AlgorithmIdentifier {
        self.algorithm.public_key_alg_id()
    }

    fn signature_alg_id(&self) -> AlgorithmIdentifier {
        self.algorithm.signature_alg_id()
    }
}

/// Passes the signatures that are marked as skipped, so that webpki checks the rest of a path.
#[derive(Debug)]
struct Skip;

impl SignatureVerificationAlgorithm for Skip {
    fn verify_signature(&self, _: &[u8], _: &[u8], _: &[u8]) -> Result<(), InvalidSignature> {
        Ok(())
    }

    fn public_key_alg_id(&self) -> AlgorithmIdentifier {
        self.signature_alg_id()
    }

    fn signature_alg_id(&self) -> AlgorithmIdentifier {
        AlgorithmIdentifier::from_slice(&SKIPPED_ALGORITHM[2..])
    }
}

#[cfg(test)]
mod tests;
