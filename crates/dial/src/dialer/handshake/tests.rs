//! Servers with a key exchange group that some builds of OpenSSL lack, so that the integration
//! tests cannot start them.

use std::sync::Arc;

use quinn::crypto::rustls::QuicServerConfig;
use rustls::crypto::{ActiveKeyExchange, CryptoProvider, SupportedKxGroup, aws_lc_rs};
use rustls::pki_types::PrivateKeyDer;
use rustls::{NamedGroup, ServerConfig};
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

/// Returns why a handshake fails over TCP, and over QUIC.
async fn reasons_with_only(group: &'static Group) -> [Reason; 2] {
    let provider = CryptoProvider {
        cipher_suites: vec![aws_lc_rs::cipher_suite::TLS13_AES_128_GCM_SHA256],
        kx_groups: vec![group],
        ..aws_lc_rs::default_provider()
    };
    let made = rcgen::generate_simple_self_signed(["localhost".to_owned()]).unwrap();
    let key = PrivateKeyDer::Pkcs8(made.signing_key.serialize_der().into());
    let config = ServerConfig::builder_with_provider(Arc::new(provider))
        .with_protocol_versions(&[&rustls::version::TLS13])
        .unwrap()
        .with_no_client_auth()
        .with_single_cert(vec![made.cert.der().clone()], key);
    let config = Arc::new(config.unwrap());
    let acceptor = TlsAcceptor::from(Arc::clone(&config));
    let config = Arc::new(QuicServerConfig::try_from(config).unwrap());
    // A free TCP port can be taken for UDP.
    let (listener, quic) = loop {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let config = quinn::ServerConfig::with_crypto(Arc::clone(&config) as _);
        if let Ok(quic) = quinn::Endpoint::server(config, listener.local_addr().unwrap()) {
            break (listener, quic);
        }
    };
    let quic = tokio::spawn(async move {
        while let Some(incoming) = quic.accept().await {
            drop(incoming.await);
        }
    });
    let url = format!("https://{}/", listener.local_addr().unwrap());
    let server = tokio::spawn(async move {
        while let Ok((stream, _)) = listener.accept().await {
            drop(acceptor.accept(stream).await);
        }
    });
    let endpoint = Endpoint::of(&url.parse().unwrap()).unwrap();
    let dialer = Dialer::new(DialerOptions::default()).unwrap();
    let dialed = dialer.dial(&endpoint, Origin::Operator, Alpn::Any, &[], &|_| {});
    let over_tcp = dialed.await.unwrap_err().reason;
    let intake: crate::Intake = Arc::new(|_| true);
    let dialed = dialer.dial_quic(&endpoint, Origin::Operator, &[], &intake, &|_| {});
    let over_quic = dialed.await.unwrap_err().reason;
    server.abort();
    quic.abort();
    [over_tcp, over_quic]
}

/// OpenSSL 3.0 offers the first two groups by default, and not the third.
#[tokio::test]
async fn a_tls_1_3_group_is_a_limit_only_if_other_clients_offer_it() {
    for (group, reason) in [
        (&Group(NamedGroup::X448), Reason::TlsUnsupported),
        (&Group(NamedGroup::FFDHE2048), Reason::TlsUnsupported),
        (&Group(NamedGroup::Unknown(22)), Reason::TlsHandshake),
    ] {
        assert_eq!(reasons_with_only(group).await, [reason; 2], "{group:?}");
    }
}
