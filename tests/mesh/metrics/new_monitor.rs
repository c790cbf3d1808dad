//! A new monitor's metrics appear soon after it is registered.

use std::io::Write as _;

use serde_json::json;
use support::mesh::{Agent, Coordinator, config};
use support::wait;
use testbed::ca::{Ca, Flaw};
use testbed::server::{Dialect, Options, Server};

/// Only the first latency window closes early. Later ones take five minutes.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn new_monitor_exposes_latency_and_certificate_expiry_early() {
    let ca = Ca::new().unwrap();
    let mut options = Options::new(Dialect::Legacy);
    options.tls = Some(ca.loopback(Flaw::EndsSoon).unwrap());
    let server = Server::start(options).await.unwrap();
    let mut roots = tempfile::NamedTempFile::new().unwrap();
    roots.write_all(ca.pem().as_bytes()).unwrap();
    let coordinator = Coordinator::start().await;
    let token = coordinator.token("eu-1", "eu").await;
    let agent = Agent::start_by(agent::Config {
        token: Some(token.parse().unwrap()),
        extra_roots: vec![roots.path().to_owned()],
        ..config()
    });
    let spec = json!({ "url": server.url(), "interval": "10s" });
    assert_eq!(coordinator.put("docs", &spec).await.status, 201);

    let is_known = |region: &serde_json::Value| region["certificate_ends_at"].is_string();
    let region = coordinator.until_region("docs", "eu", is_known).await;
    let expires_at = region["certificate_ends_at"].as_str().unwrap();
    let expires_at: jiff::Timestamp = expires_at.parse().unwrap();
    let days = (expires_at - telemetry::clock::wall()).as_secs_f64() / 86_400.0;
    assert!((2.9..3.1).contains(&days), "{days} days");
    let labels = "{monitor=\"docs\",region=\"eu\"}";
    let series = format!("parallax_probe_tls_cert_expiry_timestamp_seconds{labels}");
    let exposed = coordinator.metric(&series).await;
    assert_eq!(exposed, Some(expires_at.as_second() as f64));
    let lifetime = "parallax_probe_tls_cert_lifetime_seconds{monitor=\"docs\"}";
    assert_eq!(coordinator.metric(lifetime).await, Some(90.0 * 86_400.0));
    let server_info = "parallax_server_info{monitor=\"docs\",era=\"legacy\",\
                  protocol_version=\"2025-11-25\",transport=\"streamable_http\"}";
    assert_eq!(coordinator.metric(server_info).await, Some(1.0));
    // The testbed has rustls's default groups and P-256 certificates.
    let tls_info = "parallax_probe_tls_info{monitor=\"docs\",region=\"eu\",key_exchange=\"X25519MLKEM768\",\
                    certificate_key=\"P-256\",certificate_signature=\"ECDSA-SHA256\"}";
    assert_eq!(coordinator.metric(tls_info).await, Some(1.0));
    let algorithms = "X25519MLKEM768, P-256 key signed with ECDSA-SHA256";
    let status = coordinator.cli().run("status docs").await;
    assert!(
        status
            .stdout
            .contains(&format!("TLS in eu: {algorithms}\n")),
        "{status:?}"
    );
    let page = crate::web::page(&coordinator, "/ui/monitors/docs").await;
    assert!(page.contains(&format!("TLS: {algorithms}")), "{page}");
    let lag = "parallax_coordinator_ingest_lag_seconds";
    assert!(coordinator.metric(lag).await.is_some());

    let series = format!("parallax_probe_duration_seconds_count{labels}");
    let read = async || coordinator.metric(&series).await;
    wait::value(100, &series, read, |count| *count >= Some(1.0)).await;
    agent.stop().await;
    coordinator.stop().await;
}
