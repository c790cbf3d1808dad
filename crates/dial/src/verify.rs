//! A certificate verifier that records the server's chain, even if it rejects the chain.

use std::sync::{Arc, OnceLock};

use aws_lc_rs::digest::{SHA256, digest};
use model::Severity;
use model::report::{Certificate, CertificateFault};
use parking_lot::Mutex;
use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::pki_types::{CertificateDer, ServerName, UnixTime};
use rustls::{CertificateError, DigitallySignedStruct, Error, SignatureScheme};
use x509::{
    Rejection, RejectionKind, Remarks, Sent, Unsupported, verify_tls12_signature,
    verify_tls13_signature,
};
use x509_parser::extensions::GeneralName;
use x509_parser::prelude::{FromDer as _, X509Certificate};

use crate::dialer::Dialer;
use crate::hello::Hello;
use crate::legacy_tls::UNSUPPORTED_KEY_SCHEMES;
use crate::trust::Trust;
use crate::{algorithms, diagnose};

/// The maximum number of certificates that are reported for a chain.
pub(crate) const MAX_CHAIN: usize = 8;
/// The maximum number of names that are reported for a certificate.
const MAX_NAMES: usize = 16;
pub(crate) const MAX_TEXT: usize = 160;

/// A server's certificate chain and the result of verifying it.
#[derive(Debug, Clone, Default)]
pub(crate) struct Verification {
    /// The certificates, leaf first.
    pub(crate) chain: Vec<Certificate>,
    /// The earliest expiry among the certificates that are needed, if the chain is trusted.
    pub(crate) path_not_after: Option<i64>,
    /// All problems, with the main cause first.
    pub(crate) faults: Vec<CertificateFault>,
    /// A description of `faults`, if the chain was rejected.
    pub(crate) problem: Option<String>,
    /// The error with which the chain was rejected.
    pub(crate) refused: Option<Error>,
    /// What some clients reject about a chain that was accepted.
    pub(crate) remarks: Remarks,
}

/// The first certificate chain that a dialer accepted and some clients would reject.
#[derive(Debug, Clone, Default)]
pub struct Deviation(Arc<OnceLock<Remarks>>);

impl Deviation {
    /// Starts to record for `dialer` and its future clones.
    pub fn watch(dialer: &mut Dialer) -> Self {
        dialer.tls.deviation.insert(Self::default()).clone()
    }

    /// Returns what stricter clients reject about the chain, if there was such a chain.
    #[must_use]
    pub fn description(&self) -> Option<(Severity, String)> {
        let Remarks {
            deviations,
            missing,
        } = self.0.get()?;
        Some(if deviations.is_empty() {
            let missing = missing.join(", ");
            (
                Severity::Note,
                format!(
                    "Python 3.13 and later reject the chain by default, because it lacks {missing}"
                ),
            )
        } else {
            let found = deviations.join(" and ");
            (
                Severity::Degrade,
                format!(
                    "the certificate {found}; the SDK clients accept this, but stricter clients do not"
                ),
            )
        })
    }
}

/// Verifies certificates and records the latest chain that it checked.
#[derive(Debug)]
pub(crate) struct Recorder {
    trust: Arc<Trust>,
    hello: Hello,
    deviation: Option<Deviation>,
    /// The signature schemes that are offered although they cannot be verified.
    more_schemes: &'static [u16],
    seen: Mutex<Arc<Verification>>,
}

impl Recorder {
    pub(crate) fn new(trust: Arc<Trust>, hello: Hello, deviation: Option<Deviation>) -> Self {
        Self {
            trust,
            hello,
            deviation,
            more_schemes: &[],
            seen: Mutex::default(),
        }
    }

    /// Returns a verifier that also asks for the key types that it then rejects as unsupported.
    pub(crate) fn of_any_key(trust: Arc<Trust>, hello: Hello) -> Self {
        Self {
            more_schemes: &UNSUPPORTED_KEY_SCHEMES,
            ..Self::new(trust, hello, None)
        }
    }

    /// Returns the recorded chain and result.
    pub(crate) fn seen(&self) -> Arc<Verification> {
        Arc::clone(&self.seen.lock())
    }
}

impl ServerCertVerifier for Recorder {
    fn verify_server_cert(
        &self,
        end_entity: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        server_name: &ServerName<'_>,
        _ocsp_response: &[u8],
        now: UnixTime,
    ) -> Result<ServerCertVerified, Error> {
        let (cache, at) = (&self.trust.cache, seconds(now));
        let key = self.trust.key(end_entity, intermediates, server_name);
        let seen = cache.get(key, at).unwrap_or_else(|| {
            let (seen, until) = verify(&self.trust, end_entity, intermediates, server_name, now);
            let seen = Arc::new(seen);
            if let Some(until) = until {
                cache.insert(key, Arc::clone(&seen), at..until);
            }
            seen
        });
        *self.seen.lock() = Arc::clone(&seen);
        if let Some(error) = &seen.refused {
            return Err(error.clone());
        }
        if let Some(deviation) = &self.deviation
            && seen.remarks != Remarks::default()
        {
            deviation.0.get_or_init(|| seen.remarks.clone());
        }
        Ok(ServerCertVerified::assertion())
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        cert: &CertificateDer<'_>,
        dss: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        verify_tls12_signature(message, cert, dss, &self.trust.algorithms)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        cert: &CertificateDer<'_>,
        dss: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        verify_tls13_signature(message, cert, dss, &self.trust.algorithms)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        let mut schemes = self.hello.schemes();
        schemes.extend(self.more_schemes.iter().copied().map(SignatureScheme::from));
        schemes
    }
}

fn seconds(time: UnixTime) -> i64 {
    i64::try_from(time.as_secs()).unwrap_or(i64::MAX)
}

/// Verifies and describes a chain. If it is valid, also returns when the result may next change.
fn verify(
    trust: &Trust,
    leaf: &CertificateDer<'_>,
    intermediates: &[CertificateDer<'_>],
    name: &ServerName<'_>,
    now: UnixTime,
) -> (Verification, Option<i64>) {
    let trusts = |intermediates: &[CertificateDer<'_>], at: UnixTime| {
        let sent = Sent::parse(leaf, intermediates);
        let verified = sent.and_then(|sent| trust.verify(&sent, leaf, intermediates, name, at));
        verified.map_or_else(|error| has_path(&error), |_| true)
    };
    let path_expiry = || diagnose::path_expiry(leaf, intermediates, now, &trusts);
    let verified = Sent::parse(leaf, intermediates).and_then(|sent| {
        let verified = trust.verify(&sent, leaf, intermediates, name, now)?;
        Ok((sent, verified))
    });
    let mut seen = Verification::default();
    let error = match verified {
        Ok((sent, verified)) => {
            let reported = sent.certificates().take(MAX_CHAIN);
            seen.chain = reported.map(|(der, it)| describe_parsed(der, it)).collect();
            let Some(verified) = verified else {
                seen.path_not_after = path_expiry();
                // rustls also considers the certificates that `sent` lacks, whose dates are unknown.
                let is_complete = sent.certificates().count() == intermediates.len() + 1;
                return (seen, is_complete.then(|| sent.next_date(seconds(now))));
            };
            (seen.path_not_after, seen.remarks) = (Some(verified.not_after), verified.remarks);
            return (seen, Some(verified.next_date));
        }
        Err(error) => error,
    };
    let chain = std::iter::once(leaf).chain(intermediates);
    seen.chain = chain.take(MAX_CHAIN).filter_map(describe).collect();
    seen.path_not_after = has_path(&error).then(path_expiry).flatten();
    let diagnosis = diagnose::diagnosis(error, leaf, intermediates, name, now, &trusts);
    (seen.faults, seen.problem) = (diagnosis.faults, Some(diagnosis.problem));
    seen.refused = Some(diagnosis.error);
    (seen, None)
}

/// Returns `true` for the errors that arise only after a path to a trusted CA was found.
fn has_path(error: &Error) -> bool {
    Unsupported::of(error).is_some()
        || Rejection::of(error).is_some_and(|it| it.kind == RejectionKind::RootNotYetValid)
        || matches!(
            error,
            Error::InvalidCertificate(
                CertificateError::NotValidForName | CertificateError::NotValidForNameContext { .. }
            )
        )
}

pub(crate) fn describe(der: &CertificateDer<'_>) -> Option<Certificate> {
    let (_, cert) = X509Certificate::from_der(der).ok()?;
    Some(describe_parsed(der, &cert))
}

fn describe_parsed(der: &[u8], cert: &X509Certificate<'_>) -> Certificate {
    Certificate {
        subject: model::text::line(&cert.subject().to_string(), MAX_TEXT),
        issuer: model::text::line(&cert.issuer().to_string(), MAX_TEXT),
        names: names(cert),
        not_before: cert.validity().not_before.timestamp(),
        not_after: cert.validity().not_after.timestamp(),
        sha256: hex::encode(digest(&SHA256, der)),
        key: Some(algorithms::key_type(cert)),
        signature: Some(algorithms::signature_type(cert)),
    }
}

/// Returns up to [`MAX_NAMES`] of the DNS names and IP addresses that a certificate covers.
pub(crate) fn names(cert: &X509Certificate<'_>) -> Vec<String> {
    let Ok(Some(alternative)) = cert.subject_alternative_name() else {
        return Vec::new();
    };
    let listed = alternative.value.general_names.iter().take(MAX_NAMES);
    listed.filter_map(general_name).collect()
}

fn general_name(name: &GeneralName<'_>) -> Option<String> {
    #[expect(
        clippy::wildcard_enum_match_arm,
        reason = "other kinds do not name servers"
    )]
    match name {
        GeneralName::DNSName(name) => Some(model::text::line(name, MAX_TEXT)),
        GeneralName::IPAddress(bytes) => match bytes.len() {
            4 => <[u8; 4]>::try_from(*bytes)
                .ok()
                .map(|b| std::net::Ipv4Addr::from(b).to_string()),
            16 => <[u8; 16]>::try_from(*bytes)
                .ok()
                .map(|b| std::net::Ipv6Addr::from(b).to_string()),
            _ => None,
        },
        _ => None,
    }
}
