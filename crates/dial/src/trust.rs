//! Decides whether a server's certificate is trusted.

use std::sync::Arc;

use rustls::client::{verify_server_cert_signed_by_trust_anchor, verify_server_name};
use rustls::crypto::WebPkiSupportedAlgorithms;
use rustls::pki_types::{CertificateDer, ServerName, UnixTime};
use rustls::server::ParsedCertificate;
use rustls::{CertificateError, Error};
use x509::{Chain, Client, Sent, Trusted, Verified, verify as verify_chain};

use crate::chain_cache::{ChainCache, Digest};
use crate::system_roots::SystemRoots;

/// The trusted CAs.
#[derive(Debug, Clone)]
pub(crate) struct Trust {
    system: Arc<SystemRoots>,
    added: Trusted,
    /// Identifies the added certificates. A monitor with its own CA gets a new copy for each probe.
    digest: Digest,
    /// Only copies share it, and they have the same system CAs and algorithms.
    pub(crate) cache: Arc<ChainCache>,
    pub(crate) algorithms: WebPkiSupportedAlgorithms,
}

impl Trust {
    /// Trusts the system's CAs.
    pub(crate) fn new(algorithms: WebPkiSupportedAlgorithms) -> Self {
        Self {
            system: Arc::new(SystemRoots::load()),
            added: Trusted::default(),
            digest: Digest::EMPTY,
            cache: Arc::default(),
            algorithms,
        }
    }

    /// Returns a copy that also trusts these certificates.
    pub(crate) fn with(&self, more: Vec<CertificateDer<'static>>) -> Self {
        Self {
            digest: self.digest.with(more.iter().map(AsRef::as_ref)),
            added: self.added.clone().with(more),
            ..self.clone()
        }
    }

    /// Trusts only `root`, in the way of the built-in CAs.
    #[cfg(test)]
    pub(crate) fn built_in(self, root: CertificateDer<'_>) -> Self {
        let mut roots = rustls::RootCertStore::empty();
        roots.add(root).unwrap();
        let mut snapshot = crate::system_roots::Snapshot::new(Vec::new());
        snapshot.built_in = Some(roots);
        Self {
            added: Trusted::default(),
            system: Arc::new(SystemRoots::starting_with(|| snapshot)),
            ..self
        }
    }

    /// Returns the key of a chain in the cache.
    pub(crate) fn key(
        &self,
        leaf: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        name: &ServerName<'_>,
    ) -> Digest {
        let (name, others) = (name.to_str(), intermediates.iter().map(AsRef::as_ref));
        let system = self.system.current().digest;
        let parts = [system.as_bytes(), name.as_bytes(), leaf]
            .into_iter()
            .chain(others);
        self.digest.with(parts)
    }

    /// Verifies a chain, of which `sent` is the parsed form. Returns `None` for a valid one that leads
    /// to a built-in CA.
    pub(crate) fn verify(
        &self,
        sent: &Sent<'_>,
        leaf: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        name: &ServerName<'_>,
        now: UnixTime,
    ) -> Result<Option<Verified>, Error> {
        let chain = Chain {
            sent,
            host: Some(name),
            client: Client::Https,
            now,
        };
        let system = self.system.current();
        let verified = match (
            verify_chain(chain, &self.added.clone().and(&system.certificates)),
            &system.built_in,
        ) {
            (Err(Error::InvalidCertificate(CertificateError::UnknownIssuer)), Some(roots)) => {
                let (parsed, algorithms) =
                    (ParsedCertificate::try_from(leaf)?, self.algorithms.all);
                verify_server_cert_signed_by_trust_anchor(
                    &parsed,
                    roots,
                    intermediates,
                    now,
                    algorithms,
                )?;
                verify_server_name(&parsed, name)?;
                None
            }
            (verified, _) => Some(verified?),
        };
        sent.check_server_key()?;
        Ok(verified)
    }
}

#[cfg(test)]
mod tests {
    use model::report::CertificateFault as Fault;
    use rcgen::{BasicConstraints, CertificateParams, IsCa, KeyPair};
    use rustls::ServerConfig;
    use rustls::crypto::aws_lc_rs;
    use rustls::pki_types::PrivateKeyDer;
    use rustls::sign::{CertifiedKey, SingleCertAndKey};
    use tokio::net::{TcpListener, TcpStream};
    use tokio_rustls::TlsAcceptor;

    use super::*;
    use crate::error::DialError;
    use crate::options::TlsOptions;
    use crate::tls::{Alpn, HandshakeMode, TlsClient};

    /// Creates a self-signed CA certificate, as `openssl req -x509` does.
    fn self_signed_ca(name: &str, end: i32, key: &KeyPair) -> rcgen::Certificate {
        let mut params = CertificateParams::new(vec![name.to_owned()]).unwrap();
        params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
        params.not_after = rcgen::date_time_ymd(end, 1, 1);
        params.self_signed(key).unwrap()
    }

    /// Performs a handshake with a `localhost` server that presents `cert` and signs with `key`.
    async fn handshake(
        tls: &TlsClient,
        cert: &rcgen::Certificate,
        key: &KeyPair,
    ) -> Result<(), DialError> {
        let key = PrivateKeyDer::Pkcs8(key.serialize_der().into());
        let key = aws_lc_rs::sign::any_supported_type(&key).unwrap();
        let presented = CertifiedKey::new(vec![cert.der().clone()], key);
        let provider = Arc::new(aws_lc_rs::default_provider());
        let config = ServerConfig::builder_with_provider(provider)
            .with_safe_default_protocol_versions()
            .unwrap()
            .with_no_client_auth()
            .with_cert_resolver(Arc::new(SingleCertAndKey::from(presented)));
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = listener.local_addr().unwrap();
        let server = async {
            let (stream, _) = listener.accept().await.unwrap();
            // This fails if the client rejects the certificate.
            TlsAcceptor::from(Arc::new(config)).accept(stream).await
        };
        let client = async {
            let stream = TcpStream::connect(address).await.unwrap();
            let name = ServerName::try_from("localhost").unwrap();
            tls.handshake(stream, name, HandshakeMode::New(Alpn::Http1))
                .await
        };
        let (_, handshake) = tokio::join!(server, client);
        handshake.map(drop).map_err(|failed| failed.error)
    }

    #[tokio::test]
    async fn trusts_a_listed_server_certificate() {
        let key = KeyPair::generate_for(&rcgen::PKCS_ECDSA_P256_SHA256).unwrap();
        let other = KeyPair::generate_for(&rcgen::PKCS_ECDSA_P256_SHA256).unwrap();
        let good = self_signed_ca("localhost", 4000, &key);
        let twin = self_signed_ca("localhost", 4000, &other);
        let expired = self_signed_ca("localhost", 2002, &key);
        let foreign = self_signed_ca("other.example", 4000, &key);
        let system = TlsClient::new(&TlsOptions::default()).unwrap();
        let table = [
            ("listed", &good, Some(&good), vec![]),
            ("not listed", &good, None, vec![Fault::SelfSigned]),
            (
                "another certificate with the same name is listed",
                &good,
                Some(&twin),
                vec![Fault::SelfSigned],
            ),
            ("expired", &expired, Some(&expired), vec![Fault::Expired]),
            (
                "issued for another host",
                &foreign,
                Some(&foreign),
                vec![Fault::WrongName],
            ),
        ];
        for (what, presented, named, faults) in table {
            let tls = match named {
                Some(named) => system.trusting(&named.pem().parse().unwrap()),
                None => system.clone(),
            };
            let found = match handshake(&tls, presented, &key).await {
                Ok(()) => vec![],
                Err(error) => error.tls.unwrap().faults,
            };
            assert_eq!(found, faults, "{what}");
        }
        // The certificate is public, so the server must also prove that it has the key.
        let tls = TlsClient::new(&TlsOptions::default()).unwrap();
        let tls = tls.trusting(&good.pem().parse().unwrap());
        for _ in ["cold", "cached"] {
            assert!(handshake(&tls, &good, &other).await.is_err());
            assert!(handshake(&tls, &good, &key).await.is_ok());
        }
    }
}
