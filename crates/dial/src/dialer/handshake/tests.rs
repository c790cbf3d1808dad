//! Servers with a key exchange group or key type that rustls lacks. The integration tests cannot
//! start them, because some builds of OpenSSL lack QUIC or the group.

use std::sync::Arc;

use quinn::crypto::rustls::QuicServerConfig;
use rustls::crypto::{ActiveKeyExchange, CryptoProvider, SupportedKxGroup, aws_lc_rs};
use rustls::pki_types::CertificateDer;
use rustls::pki_types::pem::PemObject as _;
use rustls::sign::{CertifiedKey, Signer, SigningKey, SingleCertAndKey};
use rustls::{NamedGroup, ServerConfig, SignatureAlgorithm, SignatureScheme};
use tokio::net::TcpListener;
use tokio_rustls::TlsAcceptor;

use super::*;
use crate::{Alpn, DialerOptions, Origin};

/// A group that can be selected. No client gets as far as its key exchange.
#[derive(Debug)]
struct Group(NamedGroup);

impl SupportedKxGroup for Group {
    fn start(&self) -> Result<Box<dyn ActiveKeyExchange>, rustls::Error> {
        Err(rustls::Error::HandshakeNotComplete)
    }

    fn name(&self) -> NamedGroup {
        self.0
    }
}

/// A key with one signature scheme. No client gets as far as checking its signature.
#[derive(Debug, Clone, Copy)]
struct Key(SignatureScheme);

impl SigningKey for Key {
    fn choose_scheme(&self, offered: &[SignatureScheme]) -> Option<Box<dyn Signer>> {
        offered.contains(&self.0).then(|| Box::new(*self) as _)
    }

    fn algorithm(&self) -> SignatureAlgorithm {
        SignatureAlgorithm::ED448
    }
}

impl Signer for Key {
    fn sign(&self, _: &[u8]) -> Result<Vec<u8>, rustls::Error> {
        Ok(vec![0; 114])
    }

    fn scheme(&self) -> SignatureScheme {
        self.0
    }
}

/// A self-signed Ed448 certificate for 127.0.0.1, made by OpenSSL 3.0 and valid until 2120.
const ED448: &str = "\
-----BEGIN CERTIFICATE-----
MIIBXjCB36ADAgECAhRQEsMNKjUFFLVISHHDOfg/Sh6X/jAFBgMrZXEwDzENMAsG
A1UEAwwEdGVzdDAgFw0yMDAxMDEwMDAwMDBaGA8yMTIwMDEwMTAwMDAwMFowDzEN
MAsGA1UEAwwEdGVzdDBDMAUGAytlcQM6AEc1uk+Tyz7uvTmKsdlqAM/ly01AYzDa
Yscsx4eJzMYjUfrnYoPAb2owEztRcGqg5no+qZ/UxrNXgKMyMDAwDwYDVR0RBAgw
BocEfwAAATAdBgNVHQ4EFgQUNI5GUQv/UFBucjuqppCJ9NzJzMgwBQYDK2VxA3MA
OL/728FZUDNOlfXdZnqEniDJ31RhJM/thIJdVMQ2ZAjKN/I72kbrbEPh9NIRkXHT
4egEoIyqeW+A6knyN9K9t/39SwcVc8GHkUbSNPh4iNdbrOKzZ5Uim7bw2Vt6Pe1O
LNZXhsGCFK8LTTQFZY1Q8gYA
-----END CERTIFICATE-----
";

/// Returns why a handshake fails with a server that has only TCP, and with one that has only QUIC.
async fn reasons_with_only(
    group: &'static dyn SupportedKxGroup,
    key: Key,
    options: DialerOptions,
) -> [Reason; 2] {
    let provider = CryptoProvider {
        cipher_suites: vec![aws_lc_rs::cipher_suite::TLS13_AES_128_GCM_SHA256],
        kx_groups: vec![group],
        ..aws_lc_rs::default_provider()
    };
    let certificate = CertificateDer::from_pem_slice(ED448.as_bytes()).unwrap();
    let key = CertifiedKey::new(vec![certificate], Arc::new(key));
    let mut config = ServerConfig::builder_with_provider(Arc::new(provider))
        .with_protocol_versions(&[&rustls::version::TLS13])
        .unwrap()
        .with_no_client_auth()
        .with_cert_resolver(Arc::new(SingleCertAndKey::from(key)));
    let acceptor = TlsAcceptor::from(Arc::new(config.clone()));
    config.alpn_protocols = vec![b"h3".to_vec()];
    let config = Arc::new(QuicServerConfig::try_from(config).unwrap());
    let config = quinn::ServerConfig::with_crypto(config);
    let quic = quinn::Endpoint::server(config, "127.0.0.1:0".parse().unwrap()).unwrap();
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let [tcp, udp] = [listener.local_addr(), quic.local_addr()].map(|address| {
        let url = format!("https://{}/", address.unwrap());
        Endpoint::of(&url.parse().unwrap()).unwrap()
    });
    let quic = tokio::spawn(async move {
        while let Some(incoming) = quic.accept().await {
            tokio::spawn(incoming.into_future());
        }
    });
    let server = tokio::spawn(async move {
        while let Ok((stream, _)) = listener.accept().await {
            drop(acceptor.accept(stream).await);
        }
    });
    let dialer = Dialer::new(options).unwrap();
    let dialed = dialer.dial(&tcp, Origin::Operator, Alpn::Any, &[], &|_| {});
    let over_tcp = dialed.await.unwrap_err().reason;
    let intake: crate::Intake = Arc::new(|_| true);
    let dialed = dialer.dial_quic(&udp, Origin::Operator, &[], &intake, &|_| {});
    let over_quic = dialed.await.unwrap_err().reason;
    server.abort();
    quic.abort();
    [over_tcp, over_quic]
}

/// OpenSSL 3.0 offers the first three groups by default, and not the last.
#[tokio::test]
async fn a_tls_1_3_group_is_a_limit_only_if_other_clients_offer_it() {
    for (group, reason) in [
        (&Group(NamedGroup::secp521r1), Reason::TlsUnsupported),
        (&Group(NamedGroup::X448), Reason::TlsUnsupported),
        (&Group(NamedGroup::FFDHE2048), Reason::TlsUnsupported),
        (&Group(NamedGroup::Unknown(22)), Reason::TlsHandshake),
    ] {
        let key = Key(SignatureScheme::ED25519);
        let reasons = reasons_with_only(group, key, DialerOptions::default()).await;
        assert_eq!(reasons, [reason; 2], "{group:?}");
    }
}

/// OpenSSL 3.0 offers Ed448 by default. 0xfe00 is for private use (RFC 8446 §4.2.3).
#[tokio::test]
async fn a_key_type_is_a_limit_only_if_other_clients_accept_the_certificate() {
    let root = tempfile::NamedTempFile::new().unwrap();
    std::fs::write(&root, ED448).unwrap();
    for (scheme, is_trusted, reason) in [
        (SignatureScheme::ED448, true, Reason::TlsUnsupported),
        (SignatureScheme::ED448, false, Reason::TlsCertUntrusted),
        (SignatureScheme::Unknown(0xfe00), true, Reason::TlsHandshake),
    ] {
        let mut options = DialerOptions::default();
        if is_trusted {
            options.tls.extra_roots.push(root.path().to_owned());
        }
        let reasons = reasons_with_only(aws_lc_rs::kx_group::X25519, Key(scheme), options).await;
        assert_eq!(reasons, [reason; 2], "{scheme:?}");
    }
}
