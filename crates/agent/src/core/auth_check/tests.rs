use super::*;
use crate::core::tests::{config, core};
use crate::link::LinkEvent;
use parking_lot::Mutex;
use rcgen::{BasicConstraints, CertificateParams, IsCa, Issuer, KeyPair};
use rustls::pki_types::PrivateKeyDer;
use rustls::server::WebPkiClientVerifier;
use rustls::{RootCertStore, ServerConfig};
use std::io::{Read as _, Write as _};
use std::net::TcpListener;
use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::sync::mpsc;
use tokio_rustls::TlsAcceptor;

/// Starts a server that answers every request with `head`. Returns its URL and the requests it
/// received.
fn server_responding_with(head: &'static str) -> (String, Arc<Mutex<Vec<String>>>) {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let address = listener.local_addr().unwrap();
    let requests = Arc::new(Mutex::new(Vec::new()));
    let recorded = Arc::clone(&requests);
    std::thread::spawn(move || {
        for stream in listener.incoming() {
            let mut stream = stream.unwrap();
            let mut bytes = [0; 8192];
            let read = stream.read(&mut bytes).unwrap_or_default();
            let text = String::from_utf8_lossy(&bytes[..read]).to_lowercase();
            recorded.lock().push(text);
            let response = format!("{head}content-length: 0\r\nconnection: close\r\n\r\n");
            let _ = stream.write_all(response.as_bytes());
        }
    });
    (format!("http://{address}/mcp"), requests)
}

fn item(url: &str, looks_at_wall: bool) -> v1::ScheduleItem {
    v1::ScheduleItem {
        monitor_id: "docs".into(),
        generation: 3,
        lane: 5,
        interval_ms: 60_000,
        // No slot precedes this one, so the monitor gets no immediate first probe.
        next_slot: 0,
        next_slot_in_ms: 50_000,
        looks_at_wall,
        probe: Some(v1::ProbeSpec {
            url: url.to_owned(),
            era: "modern".into(),
            step_timeout_ms: 2000,
            call_timeout_ms: 2000,
            total_timeout_ms: 5000,
            access_token: b"hunter2".to_vec(),
            ..Default::default()
        }),
        ..Default::default()
    }
}

type WatchReceiver = mpsc::Receiver<v1::watch_request::Message>;

fn core_with_monitor(url: &str, looks_at_wall: bool) -> (Core, WatchReceiver) {
    core_with_item(item(url, looks_at_wall))
}

fn core_with_item(item: v1::ScheduleItem) -> (Core, WatchReceiver) {
    let (mut core, _inbox) = core(config());
    let (sender, messages) = mpsc::channel(8);
    core.watch_sender = sender;
    core.handle_link(LinkEvent::Delta(v1::ScheduleDelta {
        upserts: vec![item],
        ..Default::default()
    }));
    (core, messages)
}

async fn slot(core: &mut Core, slot: u64) {
    let interval = core.schedule.items.get("docs").unwrap().interval;
    core.schedule
        .timetable
        .upsert("docs", interval, slot, now());
    core.handle_time();
    while let Some(done) = core.probes.join_next().await {
        core.handle_done(done);
    }
    while let Some(done) = core.auth_checks.running.join_next().await {
        core.handle_auth_check(done);
    }
}

fn reported_checks(messages: &mut WatchReceiver) -> Vec<v1::WallLook> {
    let mut checks = Vec::new();
    while let Ok(message) = messages.try_recv() {
        if let v1::watch_request::Message::WallLook(look) = message {
            checks.push(look);
        }
    }
    checks
}

#[tokio::test]
async fn assigned_agent_checks_once_an_hour_without_the_credential() {
    let head = "HTTP/1.1 401 Unauthorized\r\n";
    for (looks_at_wall, expected) in [(true, 1), (false, 0)] {
        let (url, requests) = server_responding_with(head);
        let (mut core, mut messages) = core_with_monitor(&url, looks_at_wall);
        slot(&mut core, 1).await;
        slot(&mut core, 2).await;
        let found = reported_checks(&mut messages);
        assert_eq!(found.len(), expected, "{found:?}");
        let requests = requests.lock();
        let with_token = |text: &&String| text.contains("authorization: bearer hunter2");
        assert_eq!(
            requests.iter().filter(with_token).count(),
            2,
            "the scheduled probes send the token"
        );
        let Some(look) = found.first() else {
            assert_eq!(requests.len(), 2);
            continue;
        };
        // A 401 without a challenge does not tell the client how to authenticate.
        assert_eq!((&look.state[..], look.generation), ("malformed", 3));
        let checks: Vec<&str> = look.findings.iter().map(|f| &f.check[..]).collect();
        assert!(checks.contains(&"auth.challenge"), "{checks:?}");
        assert!(!format!("{look:?}").contains("hunter2"));
    }
}

#[tokio::test]
async fn rate_limited_target_is_not_checked() {
    let (url, requests) = server_responding_with("HTTP/1.1 429 Too Many\r\nretry-after: 600\r\n");
    let (mut core, mut messages) = core_with_monitor(&url, true);
    slot(&mut core, 1).await;
    assert_eq!(reported_checks(&mut messages), []);
    assert_eq!(requests.lock().len(), 1);
}

#[tokio::test]
async fn failing_target_yields_no_auth_state() {
    let (url, _) = server_responding_with("HTTP/1.1 500 Broken\r\n");
    let (mut core, mut messages) = core_with_monitor(&url, true);
    slot(&mut core, 1).await;
    assert_eq!(reported_checks(&mut messages), []);
}

/// Starts a server that requires a client certificate from a new CA and then responds with 500.
/// Returns a probe spec with a valid certificate, and a counter of successful handshakes.
async fn mutual_tls_server() -> (v1::ProbeSpec, Arc<AtomicU32>) {
    let mut params = CertificateParams::default();
    params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
    params
        .distinguished_name
        .push(rcgen::DnType::CommonName, "CA");
    let key = KeyPair::generate_for(&rcgen::PKCS_ECDSA_P256_SHA256).unwrap();
    let ca = params.self_signed(&key).unwrap();
    let issuer = Issuer::new(params, key);
    let sign = |name: &str| {
        let key = KeyPair::generate_for(&rcgen::PKCS_ECDSA_P256_SHA256).unwrap();
        let params = CertificateParams::new([name.to_owned()]).unwrap();
        (params.signed_by(&key, &issuer).unwrap(), key)
    };
    let mut roots = RootCertStore::empty();
    roots.add(ca.der().clone()).unwrap();
    let provider = Arc::new(rustls::crypto::aws_lc_rs::default_provider());
    let clients =
        WebPkiClientVerifier::builder_with_provider(Arc::new(roots), Arc::clone(&provider));
    let (cert, key) = sign("127.0.0.1");
    let key = PrivateKeyDer::try_from(key.serialize_der()).unwrap();
    let server = ServerConfig::builder_with_provider(provider)
        .with_safe_default_protocol_versions()
        .unwrap()
        .with_client_cert_verifier(clients.build().unwrap())
        .with_single_cert(vec![cert.der().clone()], key)
        .unwrap();
    let acceptor = TlsAcceptor::from(Arc::new(server));
    let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
    let (cert, key) = sign("agent.example.com");
    let probe = v1::ProbeSpec {
        url: format!("https://{}/mcp", listener.local_addr().unwrap()),
        network: Some(v1::NetworkSpec {
            ca_pem: ca.pem(),
            ..Default::default()
        }),
        client_certificate: Some(v1::ClientCertificate {
            certificates_pem: cert.pem(),
            key_pem: key.serialize_pem().into_bytes(),
        }),
        ..item("", true).probe.unwrap()
    };
    let handshakes = Arc::new(AtomicU32::new(0));
    let count = Arc::clone(&handshakes);
    tokio::spawn(async move {
        while let Ok((stream, _)) = listener.accept().await {
            if let Ok(mut stream) = acceptor.accept(stream).await {
                count.fetch_add(1, Ordering::Relaxed);
                let _ = stream.read(&mut [0; 8192]).await;
                let response = b"HTTP/1.1 500 Broken\r\ncontent-length: 0\r\n\r\n";
                let _ = stream.write_all(response).await;
                let _ = stream.shutdown().await;
            }
        }
    });
    (probe, handshakes)
}

#[tokio::test]
async fn client_certificate_is_sent_by_probes_but_not_by_auth_checks() {
    let (probe, handshakes) = mutual_tls_server().await;
    let (mut core, mut messages) = core_with_item(v1::ScheduleItem {
        probe: Some(probe),
        ..item("", true)
    });
    slot(&mut core, 1).await;
    assert_eq!(
        handshakes.load(Ordering::Relaxed),
        1,
        "only the scheduled probe connects"
    );
    let states: Vec<String> = reported_checks(&mut messages)
        .into_iter()
        .map(|look| look.state)
        .collect();
    assert_eq!(states, ["healthy"]);
}

/// A check may have a session open on its target, which it must close.
#[tokio::test]
async fn shutdown_waits_for_auth_checks() {
    let (url, _) = server_responding_with("HTTP/1.1 401 Unauthorized\r\n");
    let (mut core, mut inbox) = core(config());
    core.handle_link(LinkEvent::Delta(v1::ScheduleDelta {
        upserts: vec![item(&url, true)],
        ..Default::default()
    }));
    core.check_auth("docs");
    assert_eq!(core.auth_checks.running.len(), 1);
    core.drain(&mut inbox).await;
    assert!(core.auth_checks.running.is_empty());
}

/// Renewing a token does not change the monitor, so slots, windows and votes are unaffected.
#[tokio::test]
async fn renewed_token_is_used_by_the_next_probe_without_moving_slots() {
    let (url, requests) = server_responding_with("HTTP/1.1 401 Unauthorized\r\n");
    let (mut core, _said) = core_with_monitor(&url, false);
    let due = core.schedule.timetable.poll_timeout();
    let slot_before = core.schedule.timetable.next_slot("docs");
    let mut renewed = item(&url, false);
    renewed.probe.as_mut().unwrap().access_token = b"hunter3".to_vec();
    // Slot 1 is due in 50 s. The extra 3 s simulate message delay.
    renewed.next_slot_in_ms = 53_000;
    core.handle_link(LinkEvent::Delta(v1::ScheduleDelta {
        upserts: vec![renewed],
        ..Default::default()
    }));
    assert_eq!(core.schedule.timetable.poll_timeout(), due);
    assert_eq!(core.schedule.timetable.next_slot("docs"), slot_before);
    slot(&mut core, 1).await;
    let requests = requests.lock();
    assert!(
        requests[0].contains("authorization: bearer hunter3"),
        "{requests:?}"
    );
}
