use std::io::{ErrorKind, Read as _, Write as _};

use api_types::authority::RotationStep;
use futures_util::FutureExt as _;
use rustls::server::ServerSessionMemoryCache;
use rustls::sign::{CertifiedKey, SingleCertAndKey};
use rustls::{ClientConfig, ClientConnection, HandshakeKind, ServerConnection};
use store::{DynStore, MemoryStore};
use tokio::io::AsyncReadExt as _;
use tokio::net::{TcpListener, TcpStream};
use tokio_rustls::TlsConnector;
use tokio_util::sync::CancellationToken;

use super::*;
use crate::base::tasks::Supervisor;
use crate::identity::ca::{CaManager, agent_of};

const DAY: Duration = Duration::from_secs(24 * 3600);

fn now() -> SystemTime {
    telemetry::clock::wall_as_system_time()
}

async fn roots(now: SystemTime) -> Arc<Roots> {
    let ca = CaManager::open(&DynStore::new(MemoryStore::new(0)), now)
        .await
        .unwrap();
    ca.roots()
}

/// Returns a client that trusts `trusted` and has a one-day certificate that `signer` issued `age`
/// ago.
fn client(trusted: &Roots, signer: &Roots, age: Duration) -> Arc<ClientConfig> {
    client_from(trusted, signer, now() - age)
}

/// Like [`client`], with a certificate that is valid from `begin`.
fn client_from(trusted: &Roots, signer: &Roots, begin: SystemTime) -> Arc<ClientConfig> {
    let key = rcgen::KeyPair::generate_for(&rcgen::PKCS_ECDSA_P256_SHA256).unwrap();
    let request = rcgen::CertificateParams::default()
        .serialize_request(&key)
        .unwrap();
    let issued = signer.issue("eu-1", 0, request.der(), begin, DAY);
    let mut store = RootCertStore::empty();
    store.add(trusted.current().certificate().clone()).unwrap();
    let provider = Arc::new(rustls::crypto::aws_lc_rs::default_provider());
    let config = ClientConfig::builder_with_provider(provider)
        .with_safe_default_protocol_versions()
        .unwrap()
        .with_root_certificates(store)
        .with_client_auth_cert(
            issued.unwrap().chain,
            key.serialize_der().try_into().unwrap(),
        )
        .unwrap();
    Arc::new(config)
}

/// Performs a handshake in memory and returns both ends.
fn handshake(
    server: &Arc<ServerConfig>,
    client: &Arc<ClientConfig>,
) -> Result<(ServerConnection, ClientConnection), Error> {
    let name = rpc::COORDINATOR_NAME.try_into().unwrap();
    let mut server = ServerConnection::new(Arc::clone(server))?;
    let mut client = ClientConnection::new(Arc::clone(client), name)?;
    while client.wants_write() || server.wants_write() {
        if client.wants_write() {
            let mut sent = Vec::new();
            client.write_tls(&mut sent).unwrap();
            server.read_tls(&mut sent.as_slice()).unwrap();
            server.process_new_packets()?;
        }
        if server.wants_write() {
            let mut sent = Vec::new();
            server.write_tls(&mut sent).unwrap();
            client.read_tls(&mut sent.as_slice()).unwrap();
            client.process_new_packets()?;
        }
    }
    Ok((server, client))
}

/// RFC 8446 §4.6.1: a ticket carries the identity from an earlier handshake, which may have been
/// revoked since.
#[tokio::test]
async fn sessions_are_never_resumed() {
    let now = now();
    let roots = roots(now).await;
    let kinds = |server: ServerConfig| {
        let (server, client) = (Arc::new(server), client(&roots, &roots, Duration::ZERO));
        [(); 2].map(|()| handshake(&server, &client).unwrap().1.handshake_kind())
    };
    let ours = server_config(&roots, now).unwrap();
    let mut resuming = ours.clone();
    resuming.send_tls13_tickets = 2;
    resuming.session_storage = ServerSessionMemoryCache::new(8);
    assert_eq!(
        kinds(resuming)[1],
        Some(HandshakeKind::Resumed),
        "the client can resume"
    );
    let full = |kind: &Option<HandshakeKind>| {
        matches!(
            kind,
            Some(HandshakeKind::Full | HandshakeKind::FullWithHelloRetryRequest)
        )
    };
    assert!(kinds(ours).iter().all(full));
}

/// An expired certificate still identifies its agent. A certificate from another mesh is rejected.
#[tokio::test]
async fn accepts_expired_certificates_but_not_foreign_ones() {
    let now = now();
    let began = now - 100 * DAY;
    let (ours, theirs) = (roots(began).await, roots(began).await);
    let server = Arc::new(server_config(&ours, now).unwrap());
    let expired = client(&ours, &ours, 90 * DAY);
    let (server_end, _) = handshake(&server, &expired).unwrap();
    let leaf = &server_end.peer_certificates().unwrap()[0];
    assert_eq!(agent_of(leaf).as_deref(), Some("eu-1"));
    assert!(expires_at(leaf).unwrap() < telemetry::clock::wall());

    // Issued while the coordinator's clock was ahead.
    let early = client_from(&ours, &ours, now + 3 * DAY);
    assert!(handshake(&server, &early).is_ok());

    for age in [Duration::ZERO, 90 * DAY] {
        let refused = handshake(&server, &client(&ours, &theirs, age));
        // All meshes use the same root name, so only the signature distinguishes them.
        let foreign = Error::InvalidCertificate(CertificateError::BadSignature);
        assert_eq!(refused.map(|_| ()), Err(foreign));
    }
}

/// A certificate issued during a rotation has both roots in its chain, and stays valid afterwards.
#[tokio::test]
async fn certificate_issued_during_a_rotation_is_valid_during_and_after_it() {
    let (now, store) = (now(), DynStore::new(MemoryStore::new(0)));
    let ca = CaManager::open(&store, now).await.unwrap();
    let chain_length = |trusted: &Roots, signer: &Roots| {
        let server = Arc::new(server_config(trusted, now).unwrap());
        let result = handshake(&server, &client(trusted, signer, Duration::ZERO));
        result.map(|(server, _)| server.peer_certificates().unwrap().len())
    };
    let before = ca.roots();
    assert_eq!(chain_length(&before, &before), Ok(2));
    ca.rotate(&store, RotationStep::Begin, now).await.unwrap();
    let both = ca.roots();
    assert_eq!(chain_length(&both, &both), Ok(3));
    assert_eq!(chain_length(&both, &before), Ok(2));
    ca.rotate(&store, RotationStep::Finish, now).await.unwrap();
    let after = ca.roots();
    assert_eq!(chain_length(&after, &both), Ok(3));
    assert_eq!(chain_length(&after, &after), Ok(2));
    assert!(
        chain_length(&after, &before).is_err(),
        "the old root is no longer trusted"
    );
}

/// Certificates are public, so a client must also prove that it holds the key (RFC 8446 §4.4.3).
#[tokio::test]
async fn rejects_another_agents_certificate() {
    let now = now();
    let roots = roots(now).await;
    let server = Arc::new(server_config(&roots, now).unwrap());
    let [own, other] = [(); 2].map(|()| client(&roots, &roots, Duration::ZERO));
    let certified_key = |config: &ClientConfig| {
        let schemes = [SignatureScheme::ECDSA_NISTP256_SHA256];
        let resolver = &config.client_auth_cert_resolver;
        resolver.resolve(&[], &schemes).unwrap()
    };
    let stolen = CertifiedKey::new(
        certified_key(&other).cert.clone(),
        Arc::clone(&certified_key(&own).key),
    );
    let mut thief = ClientConfig::clone(&own);
    thief.client_auth_cert_resolver = Arc::new(SingleCertAndKey::from(stolen));
    let refused = handshake(&server, &Arc::new(thief));
    let unproven = Error::InvalidCertificate(CertificateError::BadSignature);
    assert_eq!(refused.map(|_| ()), Err(unproven));
}

/// Covers a coordinator that runs for longer than its certificate is valid.
#[tokio::test]
async fn renews_the_server_certificate_without_closing_connections() {
    let now = now();
    let roots = roots(now).await;
    let began = now - SERVER_LIFETIME / 2;
    let mut own = AgentTls::new(Arc::clone(&roots), began).unwrap();
    let client = client(&roots, &roots, Duration::ZERO);
    let connect = |own: &AgentTls| {
        let (server, client) = handshake(&own.config.config(), &client).unwrap();
        let leaf = client.peer_certificates().unwrap()[0].clone();
        ((server, client), expires_at(&leaf).unwrap().as_second())
    };
    let ((mut server_end, mut client_end), first) = connect(&own);
    own.renew_if_due(&roots, now - DAY);
    assert_eq!(connect(&own).1, first, "renewal is not due yet");
    own.renew_if_due(&roots, now);
    let later = i64::try_from((SERVER_LIFETIME / 2).as_secs()).unwrap();
    assert_eq!(connect(&own).1, first + later);

    client_end.writer().write_all(b"still here").unwrap();
    let mut sent = Vec::new();
    client_end.write_tls(&mut sent).unwrap();
    server_end.read_tls(&mut sent.as_slice()).unwrap();
    server_end.process_new_packets().unwrap();
    let mut received = [0; 10];
    server_end.reader().read_exact(&mut received).unwrap();
    assert_eq!(&received, b"still here");
}

/// Each agent may have four connections, so a compromised agent cannot use them all. A client with
/// the same name and a different key, as after a new enrolment, counts separately.
#[tokio::test]
async fn evicts_the_oldest_connection_of_an_agent_at_its_limit() {
    let now = now();
    let roots = roots(now).await;
    let tls = InForce::new(server_config(&roots, now).unwrap());
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let to = listener.local_addr().unwrap();
    let stopping = CancellationToken::new();
    let mut acceptors = Supervisor::new(stopping.clone()).group();
    let (service, mut incoming) = crate::identity::tls::Service::agents(tls);
    let accepting = crate::identity::tls::Listener::new(service).run(listener, stopping.clone());
    acceptors.spawn("acceptor", accepting);
    let [own, same_name] =
        [(); 2].map(|()| TlsConnector::from(client(&roots, &roots, Duration::ZERO)));
    let mut held = Vec::new();
    for connector in [&same_name, &own, &own, &own, &own, &own] {
        let stream = TcpStream::connect(to).await.unwrap();
        let name = rpc::COORDINATOR_NAME.try_into().unwrap();
        let both = tokio::join!(connector.connect(name, stream), incoming.recv());
        held.push((both.0.unwrap(), both.1.unwrap()));
    }
    let error = held[1].1.read_u8().await.unwrap_err();
    assert_eq!(error.kind(), ErrorKind::TimedOut);
    for stays in [0, 2] {
        let received = held[stays].1.read_u8().now_or_never();
        assert!(received.is_none(), "the connection stays open");
    }
    stopping.cancel();
}
