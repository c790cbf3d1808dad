//! A certificate verifier that records the server's chain, even if it rejects the chain.

use std::sync::{Arc, OnceLock};

use model::Severity;
use model::report::{Certificate, CertificateFault};
use parking_lot::Mutex;
use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::pki_types::{CertificateDer, ServerName, UnixTime};
use rustls::{CertificateError, DigitallySignedStruct, Error, SignatureScheme};
use x509::internal::{Rejection, RejectionKind, Remarks, Unsupported};
use x509_parser::extensions::GeneralName;
use x509_parser::prelude::{FromDer as _, X509Certificate};

use crate::diagnose;
use crate::dialer::Dialer;
use crate::legacy_tls::UNSUPPORTED_KEY_SCHEMES;
use crate::trust::Trust;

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
    deviation: Option<Deviation>,
    /// The signature schemes that are offered although they cannot be verified.
    more_schemes: &'static [u16],
    seen: Mutex<Verification>,
}

impl Recorder {
    pub(crate) fn new(trust: Arc<Trust>, deviation: Option<Deviation>) -> Self {
        Self {
            trust,
            deviation,
            more_schemes: &[],
            seen: Mutex::default(),
        }
    }

    /// Returns a verifier that also asks for the key types that it then rejects as unsupported.
    pub(crate) fn of_any_key(trust: Arc<Trust>) -> Self {
        Self {
            more_schemes: &UNSUPPORTED_KEY_SCHEMES,
            ..Self::new(trust, None)
        }
    }

    /// Returns the recorded chain and result.
    pub(crate) fn seen(&self) -> Verification {
        self.seen.lock().clone()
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
        let chain = std::iter::once(end_entity).chain(intermediates);
        let mut seen = Verification {
            chain: chain.take(MAX_CHAIN).filter_map(describe).collect(),
            ..Verification::default()
        };
        let verify = |intermediates: &[CertificateDer<'_>], at: UnixTime| {
            self.trust
                .verify(end_entity, intermediates, server_name, at)
        };
        let trusts = |intermediates: &[CertificateDer<'_>], at: UnixTime| {
            verify(intermediates, at).map_or_else(|error| has_path(&error), |_| true)
        };
        let verified = verify(intermediates, now);
        if let Ok(Some(verified)) = &verified {
            seen.path_not_after = Some(verified.not_after);
        } else if verified.as_ref().map_or_else(has_path, |_| true) {
            seen.path_not_after = diagnose::path_expiry(end_entity, intermediates, now, &trusts);
        }
        let verified = verified.map_err(|error| {
            let diagnosis =
                diagnose::diagnosis(error, end_entity, intermediates, server_name, now, &trusts);
            seen.faults = diagnosis.faults;
            seen.problem = Some(diagnosis.problem);
            seen.refused = Some(diagnosis.error.clone());
            diagnosis.error
        });
        *self.seen.lock() = seen;
        if let (Some(verified), Some(deviation)) = (verified?, &self.deviation)
            && verified.remarks != Remarks::default()
        {
            deviation.0.get_or_init(|| verified.remarks);
        }
        Ok(ServerCertVerified::assertion())
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        cert: &CertificateDer<'_>,
        dss: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        x509::internal::verify_tls12_signature(message, cert, dss, &self.trust.algorithms)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        cert: &CertificateDer<'_>,
        dss: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        x509::internal::verify_tls13_signature(message, cert, dss, &self.trust.algorithms)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        let mut schemes = self.trust.algorithms.supported_schemes();
        schemes.extend(self.more_schemes.iter().copied().map(SignatureScheme::from));
        schemes
    }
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
    Some(Certificate {
        subject: model::text::line(&cert.subject().to_string(), MAX_TEXT),
        issuer: model::text::line(&cert.issuer().to_string(), MAX_TEXT),
        names: names(&cert),
        not_before: cert.validity().not_before.timestamp(),
        not_after: cert.validity().not_after.timestamp(),
        sha256: fingerprint(der),
    })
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

/// Returns the SHA-256 of a DER certificate in lower-case hexadecimal.
fn fingerprint(der: &[u8]) -> String {
    use std::fmt::Write as _;
    let digest = aws_lc_rs::digest::digest(&aws_lc_rs::digest::SHA256, der);
    let mut hex = String::with_capacity(64);
    for byte in digest.as_ref() {
        let _ = write!(hex, "{byte:02x}");
    }
    hex
}
