//! Performs TLS handshakes and reports the negotiated parameters and certificates.

use std::io;
use std::sync::Arc;

use model::Reason;
use model::report::Tls;
use rustls::client::Resumption;
use rustls::crypto::CryptoProvider;
use rustls::pki_types::pem::PemObject as _;
use rustls::pki_types::{CertificateDer, ServerName};
use rustls::{
    AlertDescription, CertificateError, ClientConfig, InvalidMessage, NamedGroup, RootCertStore,
};
use tokio::net::TcpStream;
use tokio_rustls::TlsConnector;
use tokio_rustls::client::TlsStream;
use x509::Unsupported;

use crate::client_certificate::{ClientCertResolver, Identity};
use crate::error::DialError;
use crate::hello::Hello;
use crate::legacy_tls;
use crate::options::{SetupError, TlsOptions};
use crate::resume::{Session, Tickets};
use crate::roots::Roots;
use crate::trust::Trust;
use crate::verify::{Deviation, Recorder, Verification};

/// Describes a handshake that exceeds the limit of rustls. OpenSSL's clients accept 100 KiB.
pub const CHAIN_TOO_LARGE: &str = "the certificate chain exceeds the probe's limit of 64 KiB";

/// Which application protocols to offer.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum Alpn {
    /// HTTP/2, then HTTP/1.1.
    #[default]
    Any,
    /// HTTP/1.1 only.
    Http1,
    /// HTTP/3 only (RFC 9114 §3.1). It is valid only for QUIC.
    Http3,
}

/// The kind of handshake to perform.
#[derive(Debug, Clone, Copy)]
pub(crate) enum HandshakeMode<'a> {
    /// A full handshake. Tickets from earlier probes are never used, so every probe sees the
    /// certificate.
    New(Alpn),
    /// A handshake that offers to resume this session.
    Resume(&'a Session),
    /// A full handshake that also asks for the key types that rustls lacks, in order to see such a
    /// certificate. It is not the default, because a server with several keys may prefer that one.
    AnyKeyType,
}

/// A TLS connection, its negotiated parameters and its session.
pub(crate) type Established = (Box<TlsStream<TcpStream>>, Tls, Session);

/// A handshake that failed.
pub(crate) struct FailedHandshake {
    pub(crate) error: DialError,
    /// Whether the cause may be that the server shares no cipher suite or version with rustls.
    pub(crate) may_be_mismatch: bool,
}

/// Opens TLS connections.
#[derive(Clone)]
pub(crate) struct TlsClient {
    pub(crate) provider: Arc<CryptoProvider>,
    pub(crate) hello: Hello,
    trust: Arc<Trust>,
    identity: Option<Identity>,
    pub(crate) deviation: Option<Deviation>,
}

impl TlsClient {
    pub(crate) fn new(options: &TlsOptions) -> Result<Self, SetupError> {
        let mut extra_certificates = Vec::new();
        for path in &options.extra_roots {
            let bad = |problem: String| SetupError::Roots {
                path: path.clone(),
                problem,
            };
            let pem = input::file::pem(path).map_err(|e| bad(e.to_string()))?;
            let certs = CertificateDer::pem_slice_iter(&pem);
            let before = extra_certificates.len();
            for cert in certs {
                let cert = cert.map_err(|e| bad(e.to_string()))?;
                RootCertStore::empty()
                    .add(cert.clone())
                    .map_err(|e| bad(e.to_string()))?;
                extra_certificates.push(cert);
            }
            if extra_certificates.len() == before {
                return Err(bad("no PEM certificate found".to_owned()));
            }
        }
        let provider = Hello::Rustls.provider();
        let identity = options.client.as_ref().map(Identity::open);
        let trust = Trust::new(provider.signature_verification_algorithms).with(extra_certificates);
        Ok(Self {
            provider,
            hello: Hello::Rustls,
            trust: Arc::new(trust),
            identity: identity.transpose()?,
            deviation: None,
        })
    }

    /// Returns a copy with this client certificate, or with none.
    pub(crate) fn presenting(&self, identity: Option<Identity>) -> Self {
        Self {
            identity,
            ..self.clone()
        }
    }

    pub(crate) const fn identity(&self) -> Option<&Identity> {
        self.identity.as_ref()
    }

    pub(crate) fn is_equivalent(&self, other: &Self) -> bool {
        let certificates = [self, other].map(|tls| tls.identity().map(Identity::certificate));
        Arc::ptr_eq(&self.trust, &other.trust)
            && certificates[0] == certificates[1]
            && self.hello == other.hello
    }

    /// Returns a copy that also trusts these CAs.
    pub(crate) fn trusting(&self, additional: &Roots) -> Self {
        Self {
            trust: Arc::new(self.trust.with(additional.certificates().to_vec())),
            ..self.clone()
        }
    }

    /// Initialises the random number generator. The first call seeds it from CPU jitter, which
    /// takes about 0.1 s and must not be counted as the target's latency.
    pub(crate) fn seed(&self) {
        self.random();
    }

    pub(crate) fn random(&self) -> [u8; 32] {
        let mut bytes = [0; 32];
        // If this fails, the handshake reports the error.
        let _ = self.provider.secure_random.fill(&mut bytes);
        bytes
    }

    /// Performs a TLS handshake over `stream`.
    pub(crate) async fn handshake(
        &self,
        stream: TcpStream,
        name: ServerName<'static>,
        mode: HandshakeMode<'_>,
    ) -> Result<Established, FailedHandshake> {
        let recorder = match mode {
            HandshakeMode::AnyKeyType => self.any_key_recorder(),
            HandshakeMode::New(_) | HandshakeMode::Resume(_) => self.recorder(),
        };
        let new_session = |alpn| {
            let session = self.session(Arc::clone(&recorder), alpn);
            session.map_err(|error| FailedHandshake {
                error: DialError::new(Reason::ProberInternal, error.to_string()),
                may_be_mismatch: false,
            })
        };
        let session = match mode {
            HandshakeMode::New(alpn) => new_session(alpn)?,
            HandshakeMode::AnyKeyType => new_session(Alpn::Any)?,
            HandshakeMode::Resume(session) => {
                session.tickets.offer();
                session.clone()
            }
        };
        let connector = TlsConnector::from(Arc::clone(&session.config));
        match connector.connect(name, stream).await {
            Ok(stream) => {
                let mut tls = negotiated(&stream, &recorder);
                tls.client_certificate = session.client_cert.outcome();
                Ok((Box::new(stream), tls, session))
            }
            Err(error) => {
                let is_refused = session.client_cert.is_refused(&error);
                let may_be_mismatch = legacy_tls::may_be_mismatch(&error);
                let is_declined = legacy_tls::is_declined(&error);
                let mut error = classify_handshake_error(&error);
                if is_refused {
                    error.reason = Reason::AuthClientCertificate;
                }
                let seen = recorder.seen();
                if let Some(problem) = &seen.problem {
                    error.detail.clone_from(problem);
                }
                error.tls = presented(&seen);
                error.is_hello_declined = is_declined && error.tls.is_none();
                if let Some(tls) = &mut error.tls {
                    tls.client_certificate = session.client_cert.outcome();
                }
                Err(FailedHandshake {
                    // A server that has sent its certificate has already selected a suite.
                    may_be_mismatch: may_be_mismatch && error.tls.is_none(),
                    error,
                })
            }
        }
    }

    /// Returns a verifier that also records the certificates of one connection.
    pub(crate) fn recorder(&self) -> Arc<Recorder> {
        Arc::new(Recorder::new(
            Arc::clone(&self.trust),
            self.hello,
            self.deviation.clone(),
        ))
    }

    /// Returns a verifier for [`HandshakeMode::AnyKeyType`].
    pub(crate) fn any_key_recorder(&self) -> Arc<Recorder> {
        Arc::new(Recorder::of_any_key(Arc::clone(&self.trust), self.hello))
    }

    pub(crate) fn session(
        &self,
        recorder: Arc<Recorder>,
        alpn: Alpn,
    ) -> Result<Session, rustls::Error> {
        let client_cert = Arc::new(ClientCertResolver::new(self.identity.clone()));
        let mut config = ClientConfig::builder_with_provider(Arc::clone(&self.provider))
            .with_safe_default_protocol_versions()?
            .dangerous()
            .with_custom_certificate_verifier(recorder)
            .with_client_cert_resolver(Arc::clone(&client_cert) as _);
        let tickets = Arc::new(Tickets::default());
        config.resumption = Resumption::store(Arc::clone(&tickets) as _);
        config.alpn_protocols = match alpn {
            Alpn::Any => vec![b"h2".to_vec(), b"http/1.1".to_vec()],
            Alpn::Http1 => vec![b"http/1.1".to_vec()],
            Alpn::Http3 => vec![b"h3".to_vec()],
        };
        let config = Arc::new(config);
        Ok(Session {
            config,
            tickets,
            client_cert,
        })
    }
}

fn negotiated(stream: &TlsStream<TcpStream>, recorder: &Recorder) -> Tls {
    let (_, session) = stream.get_ref();
    #[expect(clippy::wildcard_enum_match_arm, reason = "the enum is open")]
    let version = session.protocol_version().map(|version| match version {
        rustls::ProtocolVersion::TLSv1_2 => "1.2".to_owned(),
        rustls::ProtocolVersion::TLSv1_3 => "1.3".to_owned(),
        other => format!("{other:?}"),
    });
    let suite = session.negotiated_cipher_suite();
    let group = session.negotiated_key_exchange_group();
    let mut tls = presented(&recorder.seen()).map_or_else(Tls::default, |tls| *tls);
    tls.version = version;
    tls.cipher_suite = suite.and_then(|suite| suite.suite().as_str().map(iana_name));
    tls.key_exchange = group.and_then(|group| group.name().as_str().map(str::to_owned));
    tls.post_quantum = group.map(|group| is_post_quantum(group.name()));
    tls.alpn = session
        .alpn_protocol()
        .map(|protocol| model::text::line_of_bytes(protocol, 16));
    tls
}

/// Returns `true` if a key exchange group is post-quantum: ML-KEM (FIPS 203), alone or in a hybrid
/// with an elliptic curve. The names are those of the IANA registry "TLS Supported Groups".
fn is_post_quantum(group: NamedGroup) -> bool {
    group.as_str().is_some_and(|name| name.contains("MLKEM"))
}

/// Converts a rustls suite name (`TLS13_AES_…`) to its IANA name (`TLS_AES_…`).
fn iana_name(name: &str) -> String {
    name.replacen("TLS13_", "TLS_", 1)
}

pub(crate) fn presented(seen: &Verification) -> Option<Box<Tls>> {
    (!seen.chain.is_empty()).then(|| {
        Box::new(Tls {
            earliest_not_after: seen.chain.iter().map(|cert| cert.not_after).min(),
            path_not_after: seen.path_not_after,
            chain: seen.chain.clone(),
            faults: seen.faults.clone(),
            ..Tls::default()
        })
    })
}

/// Converts the I/O error of a failed TLS handshake to a failure reason and a description.
pub(crate) fn classify_handshake_error(error: &io::Error) -> DialError {
    let inner = error
        .get_ref()
        .and_then(|inner| inner.downcast_ref::<rustls::Error>());
    let Some(inner) = inner else {
        #[expect(clippy::wildcard_enum_match_arm, reason = "the enum is open")]
        return match error.kind() {
            io::ErrorKind::ConnectionReset => DialError::new(
                Reason::TcpReset,
                "the connection was reset during the TLS handshake",
            ),
            io::ErrorKind::UnexpectedEof => DialError::new(
                Reason::TlsHandshake,
                "the server closed the connection during the TLS handshake",
            ),
            // rustls reports its full buffer in this way.
            io::ErrorKind::InvalidData => DialError::new(Reason::TlsUnsupported, CHAIN_TOO_LARGE),
            _ => DialError::new(Reason::TlsHandshake, error.to_string()),
        };
    };
    let detail = model::text::line(&inner.to_string(), 200);
    #[expect(clippy::wildcard_enum_match_arm, reason = "the enum is open")]
    let (reason, detail) = match inner {
        rustls::Error::InvalidCertificate(problem) => (certificate(problem), detail),
        rustls::Error::AlertReceived(AlertDescription::NoApplicationProtocol)
        | rustls::Error::NoApplicationProtocol => (
            Reason::TlsAlpn,
            "the server accepts neither h2 nor http/1.1".to_owned(),
        ),
        rustls::Error::InvalidMessage(
            InvalidMessage::HandshakePayloadTooLarge | InvalidMessage::CertificatePayloadTooLarge,
        ) => (Reason::TlsUnsupported, CHAIN_TOO_LARGE.to_owned()),
        rustls::Error::InvalidMessage(_) => (
            Reason::TlsHandshake,
            format!("the server does not use TLS on this port: {detail}"),
        ),
        _ => (Reason::TlsHandshake, detail),
    };
    DialError::new(reason, detail)
}

pub(crate) fn certificate(problem: &CertificateError) -> Reason {
    #[expect(clippy::wildcard_enum_match_arm, reason = "the enum is open")]
    match problem {
        CertificateError::Expired | CertificateError::ExpiredContext { .. } => {
            Reason::TlsCertExpired
        }
        CertificateError::NotValidYet | CertificateError::NotValidYetContext { .. } => {
            Reason::TlsCertNotYetValid
        }
        CertificateError::NotValidForName | CertificateError::NotValidForNameContext { .. } => {
            Reason::TlsCertName
        }
        CertificateError::Other(other) if other.0.is::<Unsupported>() => Reason::TlsUnsupported,
        _ => Reason::TlsCertUntrusted,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The names of the IANA registry "TLS Supported Groups".
    #[test]
    fn recognises_post_quantum_groups() {
        for group in [
            NamedGroup::X25519MLKEM768,
            NamedGroup::secp256r1MLKEM768,
            NamedGroup::MLKEM1024,
        ] {
            assert!(is_post_quantum(group), "{group:?}");
        }
        for group in [
            NamedGroup::X25519,
            NamedGroup::secp256r1,
            NamedGroup::FFDHE2048,
        ] {
            assert!(!is_post_quantum(group), "{group:?}");
        }
    }
}
