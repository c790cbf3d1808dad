//! Presents a client certificate for mutual TLS, and detects when the server rejects it.

use std::io;
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use model::Reason;
use model::report::{Certificate, ClientCertificate};
use rustls::client::ResolvesClientCert;
use rustls::pki_types::pem::PemObject as _;
use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use rustls::sign::CertifiedKey;
use rustls::{AlertDescription, Error, SignatureScheme};
use x509::certified_key;

use crate::options::{ClientIdentity, SetupError};
use crate::verify;

/// Alerts that mean that the client certificate is invalid or missing (RFC 8446 §6.2).
const CERTIFICATE_ALERTS: [AlertDescription; 9] = [
    AlertDescription::BadCertificate,
    AlertDescription::UnsupportedCertificate,
    AlertDescription::CertificateRevoked,
    AlertDescription::CertificateExpired,
    AlertDescription::CertificateUnknown,
    AlertDescription::UnknownCA,
    AlertDescription::AccessDenied,
    // The certificate's signature is invalid, for example because its CA has a new key.
    AlertDescription::DecryptError,
    AlertDescription::CertificateRequired,
];

/// A client certificate and its matching private key.
#[derive(Debug, Clone)]
pub struct Identity {
    certified: Arc<CertifiedKey>,
    certificate: Arc<Certificate>,
}

/// Why a client certificate or its key is unusable. PEM parser errors are not included, because
/// they quote the offending line, which is the whole key if its line breaks were lost.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum IdentityError {
    /// The certificate is missing or invalid.
    #[error("{0}")]
    Certificate(String),
    /// The key is missing, invalid or does not match the certificate.
    #[error("{0}")]
    Key(String),
}

impl Identity {
    /// Parses a PEM certificate chain, with the client certificate first, and a PEM private key.
    ///
    /// # Errors
    /// Fails if either cannot be parsed, or the key does not match the certificate.
    pub fn read(certificates: &[u8], key: &[u8]) -> Result<Self, IdentityError> {
        let of_certificate = |problem: &str| IdentityError::Certificate(problem.to_owned());
        let of_key = |problem: &str| IdentityError::Key(problem.to_owned());
        let chain: Result<Vec<_>, _> = CertificateDer::pem_slice_iter(certificates).collect();
        let chain = chain.unwrap_or_default();
        let Some(first) = chain.first() else {
            return Err(of_certificate("no PEM certificate found"));
        };
        let certificate = verify::describe(first);
        let certificate =
            certificate.ok_or_else(|| of_certificate("the certificate cannot be parsed"))?;
        let key = PrivateKeyDer::from_pem_slice(key);
        let key = key.map_err(|_| of_key("no PEM private key found"))?;
        let provider = rustls::crypto::aws_lc_rs::default_provider();
        let certified = certified_key(chain, key, &provider);
        let certified = certified.map_err(|error| {
            if matches!(error, Error::InconsistentKeys(_)) {
                return of_key("the key does not match the first certificate");
            }
            of_key(&error.to_string())
        })?;
        Ok(Self {
            certified: Arc::new(certified),
            certificate: Arc::new(certificate),
        })
    }

    /// Reads the certificate chain and the key from files.
    pub(crate) fn open(files: &ClientIdentity) -> Result<Self, SetupError> {
        let bad = |path: &Path, problem: String| SetupError::Client {
            path: path.to_owned(),
            problem,
        };
        let bytes =
            |path: &Path| input::file::pem(path).map_err(|error| bad(path, error.to_string()));
        let (certificates, key) = (bytes(&files.certificates)?, bytes(&files.key)?);
        Self::read(&certificates, &key).map_err(|error| match error {
            IdentityError::Certificate(problem) => bad(&files.certificates, problem),
            IdentityError::Key(problem) => bad(&files.key, problem),
        })
    }

    /// Returns a summary of the certificate.
    #[must_use]
    pub fn certificate(&self) -> &Certificate {
        &self.certificate
    }
}

/// Returns the reason code for a TLS alert that arrives after the handshake. In TLS 1.3, a server
/// checks the client certificate only after the client has finished the handshake.
#[must_use]
pub fn alert_reason(alert: u8) -> Reason {
    if CERTIFICATE_ALERTS.contains(&alert.into()) {
        Reason::AuthClientCertificate
    } else {
        Reason::TlsHandshake
    }
}

/// Returns the reason code if `error` is a TLS alert that arrived after the handshake.
#[must_use]
pub fn late_alert(error: &io::Error) -> Option<Reason> {
    // The HTTP/2 library preserves only the text of an IO error.
    let message = error.get_ref()?.to_string();
    let mut refusals = CERTIFICATE_ALERTS.into_iter().map(Error::AlertReceived);
    if refusals.any(|diagnosis| diagnosis.to_string() == message) {
        return Some(Reason::AuthClientCertificate);
    }
    let is_alert = message.starts_with("received fatal alert");
    is_alert.then_some(Reason::TlsHandshake)
}

/// Answers a server's certificate request on one connection, and records that it was made.
#[derive(Debug)]
pub(crate) struct ClientCertResolver {
    identity: Option<Identity>,
    was_asked: AtomicBool,
}

impl ClientCertResolver {
    pub(crate) const fn new(identity: Option<Identity>) -> Self {
        Self {
            identity,
            was_asked: AtomicBool::new(false),
        }
    }

    /// Returns whether a certificate was requested and sent, or `None` if mutual TLS was not
    /// involved.
    pub(crate) fn outcome(&self) -> Option<ClientCertificate> {
        match (&self.identity, self.was_asked.load(Ordering::Relaxed)) {
            (Some(_), true) => Some(ClientCertificate::Sent),
            (None, true) => Some(ClientCertificate::Missing),
            (Some(_), false) => Some(ClientCertificate::NotAsked),
            (None, false) => None,
        }
    }

    /// Returns `true` if the handshake failed because of the client certificate, as happens before
    /// TLS 1.3. The server then sends a certificate alert or `handshake_failure` (RFC 5246 §7.4.6).
    /// If the client had no certificate, the server may also just close the connection.
    pub(crate) fn is_refused(&self, error: &io::Error) -> bool {
        let Some(outcome) = self.outcome() else {
            return false;
        };
        let inner = error.get_ref();
        match inner.and_then(|inner| inner.downcast_ref::<Error>()) {
            Some(Error::AlertReceived(alert)) => {
                let is_certificate_alert = CERTIFICATE_ALERTS.contains(alert)
                    || *alert == AlertDescription::HandshakeFailure;
                is_certificate_alert && outcome != ClientCertificate::NotAsked
            }
            Some(_) => false,
            None => {
                let is_cut = matches!(
                    error.kind(),
                    io::ErrorKind::ConnectionReset | io::ErrorKind::UnexpectedEof
                );
                is_cut && outcome == ClientCertificate::Missing
            }
        }
    }
}

impl ResolvesClientCert for ClientCertResolver {
    /// Sends the certificate whichever CAs the server lists, because servers do not always list the
    /// CAs that they accept. A rejection is also more informative than sending nothing.
    fn resolve(&self, _: &[&[u8]], _: &[SignatureScheme]) -> Option<Arc<CertifiedKey>> {
        self.was_asked.store(true, Ordering::Relaxed);
        let identity = self.identity.as_ref()?;
        Some(Arc::clone(&identity.certified))
    }

    fn has_certs(&self) -> bool {
        self.identity.is_some()
    }
}

#[cfg(test)]
mod tests;
