//! TLS settings come from the dialer.

use std::sync::Arc;

use rcgen::{BasicConstraints, CertificateParams, IsCa, KeyPair};
use rustls::pki_types::PrivateKeyDer;
use rustls::server::WebPkiClientVerifier;
use rustls::{RootCertStore, ServerConfig};
use tokio_rustls::TlsAcceptor;

use super::*;

/// A TLS server for `localhost`. Its certificate is a self-signed CA certificate, as `openssl req
/// -x509` creates it, so only the direct trust of `dial` can accept it.
pub(super) struct Server {
    pub(super) listener: TcpListener,
    pub(super) acceptor: TlsAcceptor,
    pub(super) url: Url,
    certificate: rcgen::Certificate,
}

impl Server {
    /// Requires `client_certificate` from clients, if it is given.
    pub(super) async fn new(client_certificate: Option<&rcgen::Certificate>) -> Self {
        let key = KeyPair::generate_for(&rcgen::PKCS_ECDSA_P256_SHA256).unwrap();
        let mut params = CertificateParams::new(vec!["localhost".to_owned()]).unwrap();
        params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
        let certificate = params.self_signed(&key).unwrap();
        let provider = Arc::new(rustls::crypto::aws_lc_rs::default_provider());
        let verifier = client_certificate.map_or_else(WebPkiClientVerifier::no_client_auth, |ca| {
            let mut roots = RootCertStore::empty();
            roots.add(ca.der().clone()).unwrap();
            let builder =
                WebPkiClientVerifier::builder_with_provider(roots.into(), provider.clone());
            builder.build().unwrap()
        });
        let key = PrivateKeyDer::Pkcs8(key.serialize_der().into());
        let config = ServerConfig::builder_with_provider(provider)
            .with_safe_default_protocol_versions()
            .unwrap()
            .with_client_cert_verifier(verifier)
            .with_single_cert(vec![certificate.der().clone()], key)
            .unwrap();
        let (listener, url) = listen().await;
        let url = format!("https://localhost:{}/", url.port().unwrap());
        Self {
            listener,
            acceptor: TlsAcceptor::from(Arc::new(config)),
            url: url.parse().unwrap(),
            certificate,
        }
    }

    pub(super) fn trusting_dialer(&self) -> Dialer {
        let roots = self.certificate.pem().parse().unwrap();
        dialer().of(dial::Family::V4).trusting(&roots).unwrap()
    }

    async fn exchange(&self, dialer: &Dialer, url: &Url) -> Result<Answer, FetchError> {
        let server = async {
            let (peer, _) = self.listener.accept().await.unwrap();
            match self.acceptor.accept(peer).into_fallible().await {
                Ok(mut peer) => drop(respond(&mut peer, OK).await),
                // Let the client read the alert before the connection is closed.
                Err((_, mut peer)) => drop(peer.read_to_end(&mut Vec::new()).await),
            }
        };
        tokio::join!(server, fetch(dialer, Origin::Operator, get(url))).1
    }
}

#[tokio::test]
async fn verifies_the_server_with_the_roots_of_the_dialer() {
    let server = Server::new(None).await;
    let trusting = server.trusting_dialer();
    server.exchange(&trusting, &server.url).await.unwrap();

    let untrusting = dialer().of(dial::Family::V4);
    let error = server.exchange(&untrusting, &server.url).await.unwrap_err();
    assert!(error.problem.starts_with("tls_cert_untrusted: "), "{error}");

    let mut by_address = server.url.clone();
    by_address.set_host(Some("127.0.0.1")).unwrap();
    let error = server.exchange(&trusting, &by_address).await.unwrap_err();
    assert!(error.problem.starts_with("tls_cert_name: "), "{error}");
    assert!(
        error.problem.contains("for localhost, not for 127.0.0.1"),
        "{error}"
    );
}

#[tokio::test]
async fn presents_the_client_certificate_of_the_dialer() {
    let client = rcgen::generate_simple_self_signed(["client".to_owned()]).unwrap();
    let server = Server::new(Some(&client.cert)).await;
    let dialer = server.trusting_dialer();
    let error = server.exchange(&dialer, &server.url).await.unwrap_err();
    assert!(
        error.problem.starts_with("auth_client_certificate: "),
        "{error}"
    );

    let (certificate, key) = (client.cert.pem(), client.signing_key.serialize_pem());
    let identity = dial::Identity::read(certificate.as_bytes(), key.as_bytes()).unwrap();
    server
        .exchange(&dialer.presenting(identity), &server.url)
        .await
        .unwrap();
}
