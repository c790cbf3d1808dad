//! TLS for the agent port: verifies client certificates, and renews the server certificate.

use std::sync::Arc;
use std::time::{Duration, SystemTime};

use listen::tls::InForce;
use rustls::client::danger::HandshakeSignatureValid;
use rustls::pki_types::{CertificateDer, UnixTime};
use rustls::server::danger::{ClientCertVerified, ClientCertVerifier};
use rustls::server::{NoServerSessionStorage, WebPkiClientVerifier};
use rustls::{
    CertificateError, DigitallySignedStruct, DistinguishedName, Error, RootCertStore, ServerConfig,
    SignatureScheme,
};
use tokio::sync::watch;

use crate::identity::ca::{Roots, SERVER_LIFETIME, expires_at};

/// How often to check whether the server certificate needs renewal. The check uses the wall clock,
/// which keeps running while the machine is suspended.
const RENEWAL_CHECK_INTERVAL: Duration = Duration::from_secs(60);

/// Builds the TLS configuration. A client presents a certificate from the mesh's CA, or none if it
/// wants to enrol.
fn server_config(roots: &Roots, now: SystemTime) -> anyhow::Result<ServerConfig> {
    let provider = Arc::new(rustls::crypto::aws_lc_rs::default_provider());
    let mut trusted = RootCertStore::empty();
    for root in roots.certificates() {
        trusted.add(root.clone())?;
    }
    let verifier =
        WebPkiClientVerifier::builder_with_provider(Arc::new(trusted), Arc::clone(&provider))
            .allow_unauthenticated()
            .build()?;
    let leaf = roots.current().issue_server(now)?;
    let mut config = ServerConfig::builder_with_provider(provider)
        .with_protocol_versions(&[&rustls::version::TLS13])?
        .with_client_cert_verifier(Arc::new(AcceptExpired(verifier)))
        .with_single_cert(leaf.chain, leaf.key)?;
    // Disable session resumption, which skips the certificate check and could readmit a revoked
    // agent.
    config.session_storage = Arc::new(NoServerSessionStorage {});
    config.send_tls13_tickets = 0;
    config.alpn_protocols = vec![b"h2".to_vec()];
    Ok(config)
}

/// The TLS configuration of the agent port, and the state needed to renew it.
pub(crate) struct AgentTls {
    /// The configuration for new connections.
    pub(crate) config: InForce,
    roots: Arc<Roots>,
    issued_at: SystemTime,
}

impl AgentTls {
    pub(crate) fn new(roots: Arc<Roots>, now: SystemTime) -> anyhow::Result<Self> {
        Ok(Self {
            config: InForce::new(server_config(&roots, now)?),
            roots,
            issued_at: now,
        })
    }

    /// Issues a new server certificate if the roots have changed or half of its lifetime has
    /// passed.
    fn renew_if_due(&mut self, roots: &Arc<Roots>, now: SystemTime) {
        // If the clock has moved back to before the issue time, the age is unknown, so renew.
        let age = now.duration_since(self.issued_at);
        let is_fresh = age.is_ok_and(|age| age < SERVER_LIFETIME / 2);
        if is_fresh && Arc::ptr_eq(roots, &self.roots) {
            return;
        }
        match server_config(roots, now) {
            Ok(config) => {
                self.config.set(config);
                (self.roots, self.issued_at) = (Arc::clone(roots), now);
                tracing::info!("renewed the coordinator's certificate for agent connections");
            }
            Err(error) => tracing::error!(
                "cannot renew the coordinator's certificate; keeping the current one: {error:#}"
            ),
        }
    }

    /// Renews the certificate whenever it is due. Open streams are not affected.
    pub(crate) async fn run(mut self, mut roots: watch::Receiver<Arc<Roots>>) {
        loop {
            let current = Arc::clone(&roots.borrow_and_update());
            self.renew_if_due(&current, telemetry::clock::wall_as_system_time());
            if let Ok(Err(_)) = tokio::time::timeout(RENEWAL_CHECK_INTERVAL, roots.changed()).await
            {
                return; // The coordinator has shut down.
            }
        }
    }
}

/// A verifier that accepts the mesh's certificates even outside their validity period.
///
/// The handshake still proves that the client holds the key, because it signs random data from the
/// server. A client with an expired certificate may only renew it (see
/// [`super::AgentCertificate::remaining`]), which lets an agent return after a long absence. A
/// certificate that is not yet valid is accepted fully: the coordinator's clock was either ahead
/// when it was issued or is behind now.
#[derive(Debug)]
struct AcceptExpired(Arc<dyn ClientCertVerifier>);

impl ClientCertVerifier for AcceptExpired {
    fn root_hint_subjects(&self) -> &[DistinguishedName] {
        self.0.root_hint_subjects()
    }

    fn client_auth_mandatory(&self) -> bool {
        self.0.client_auth_mandatory()
    }

    fn verify_client_cert(
        &self,
        leaf: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        now: UnixTime,
    ) -> Result<ClientCertVerified, Error> {
        let verified = self.0.verify_client_cert(leaf, intermediates, now);
        let Err(Error::InvalidCertificate(
            CertificateError::Expired
            | CertificateError::ExpiredContext { .. }
            | CertificateError::NotValidYet
            | CertificateError::NotValidYetContext { .. },
        )) = &verified
        else {
            return verified;
        };
        // Verify again at the certificate's last valid second, to check everything except the time.
        let expiry = expires_at(leaf).and_then(|end| u64::try_from(end.as_second()).ok());
        let Some(expiry) = expiry else {
            return verified;
        };
        let at = UnixTime::since_unix_epoch(Duration::from_secs(expiry));
        self.0.verify_client_cert(leaf, intermediates, at)
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        self.0.verify_tls12_signature(message, certificate, signed)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        self.0.verify_tls13_signature(message, certificate, signed)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.0.supported_verify_schemes()
    }
}

#[cfg(test)]
mod tests;
