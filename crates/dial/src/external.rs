//! Support for HTTP libraries that open their own sockets.
//!
//! Such a library gets its addresses from [`Dialer::destinations`] and its TLS configuration from
//! [`Dialer::external`], so that it follows the same address policy and trusts the same
//! certificates as [`Dialer::dial`].

use std::io;
use std::net::SocketAddr;
use std::sync::Arc;

use model::Reason;
use rustls::ClientConfig;
use rustls::client::Resumption;

use crate::dialer::Dialer;
use crate::error::DialError;
use crate::resume::Session;
use crate::tls::Alpn;
use crate::verify::Recorder;
use crate::{connect, legacy_tls, tls};

/// The TLS configuration for a library that opens its own connections to one server, together with
/// the state that is needed to explain a failed connection.
#[derive(Debug, Clone)]
pub struct External {
    session: Session,
    recorder: Arc<Recorder>,
}

impl Dialer {
    /// Returns this dialer's TLS configuration for use by another library.
    ///
    /// # Errors
    /// Fails if rustls rejects the configuration.
    pub fn external(&self, alpn: Alpn) -> Result<External, DialError> {
        let recorder = self.tls.recorder();
        let session = self.tls.session(Arc::clone(&recorder), alpn);
        let session =
            session.map_err(|error| DialError::new(Reason::ProberInternal, error.to_string()))?;
        Ok(External { session, recorder })
    }

    /// Returns `true` if `other` is a clone of this dialer with the same resolver, TLS settings
    /// and address policy, so that a connection opened with one may be reused by the other.
    #[must_use]
    pub fn is_equivalent(&self, other: &Self) -> bool {
        self.names.is_equivalent(&other.names)
            && self.tls.is_equivalent(&other.tls)
            && self.policy == other.policy
    }
}

impl External {
    /// Returns the rustls configuration. Session resumption is disabled, so every connection
    /// verifies the server's certificate.
    #[must_use]
    pub fn tls_config(&self) -> ClientConfig {
        let mut config = ClientConfig::clone(&self.session.config);
        config.resumption = Resumption::disabled();
        config
    }

    /// Classifies an error from the TCP connect or the TLS handshake with one of `addresses`, as
    /// [`Dialer::dial`] would.
    #[must_use]
    pub fn explain(&self, addresses: &[SocketAddr], error: &io::Error) -> DialError {
        let was_connected = matches!(
            error.kind(),
            io::ErrorKind::ConnectionReset | io::ErrorKind::BrokenPipe
        );
        if error.raw_os_error().is_some() && !was_connected {
            return connect::explain_any(addresses, error);
        }
        let mut explained = tls::classify_handshake_error(error);
        // The recorder is shared by all connections, so its diagnosis applies only if this
        // handshake failed at the certificate.
        let cause = error.get_ref().and_then(|cause| cause.downcast_ref());
        if let Some(rustls::Error::InvalidCertificate(_)) = cause
            && let Some(problem) = self.recorder.seen().problem.clone()
        {
            explained.detail = problem;
        }
        if self.session.client_cert.is_refused(error) {
            explained.reason = Reason::AuthClientCertificate;
        } else if cause.is_some() && legacy_tls::may_be_mismatch(error) {
            explained.detail = format!(
                "{}; the server may share no cipher suite with Parallax, which supports {}",
                explained.detail,
                legacy_tls::SUPPORTED
            );
        }
        explained
    }
}
