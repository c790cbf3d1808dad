//! A stall in a few of one region's TLS handshakes shows in that region's panel.

use std::net::{Ipv4Addr, SocketAddr};
use std::time::Duration;

use serde_json::{Value, json};
use support::rig::Rig;
use support::tsdb::{Kind, Tsdb};
use tokio::net::{TcpListener, TcpStream};

use super::queries::{self, MONITOR, QueryKind};
use super::tls_site::TlsSite;

const MEDIAN: &str = "TLS time by region";
const P95: &str = "TLS time by region (p95)";
const STALL: Duration = Duration::from_millis(400);

/// Forwards connections to `server`, and delays the first bytes of 3 in every 20.
async fn stall_some(listener: TcpListener, server: SocketAddr) {
    for number in (0..20).cycle() {
        let (mut client, _) = listener.accept().await.unwrap();
        tokio::spawn(async move {
            if number % 7 == 3 {
                tokio::time::sleep(STALL).await;
            }
            let mut server = TcpStream::connect(server).await.unwrap();
            for stream in [&client, &server] {
                stream.set_nodelay(true).unwrap();
            }
            let _ = tokio::io::copy_bidirectional(&mut client, &mut server).await;
        });
    }
}

/// Returns the seconds that a panel shows for a region.
async fn shown(prometheus: &Tsdb, title: &str, region: &str) -> f64 {
    let location = format!("monitor: {title} ({{{{region}}}})");
    let query = queries::all()
        .into_iter()
        .find(|query| query.location == location);
    let QueryKind::Expr { expr, .. } = query.unwrap().what else {
        panic!("{location} is not an expression");
    };
    let query = format!(
        r#"({expr}) and on (region) label_replace(vector(1), "region", "{region}", "", "")"#
    );
    prometheus.until_value(&query, f64::is_finite).await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_tls_panel_shows_a_stall_of_one_region() {
    if !Kind::Prometheus.is_installed() {
        return;
    }
    let rig = Rig::start(&["--open-metrics"]).await;
    let site = TlsSite::start(&rig).await;
    let (direct, front) = (site.server.address(), Ipv4Addr::new(127, 0, 0, 2));
    let listener = TcpListener::bind((front, direct.port())).await.unwrap();
    tokio::spawn(stall_some(listener, direct));
    let _eu = site.agent(&rig, "eu", front.into()).await;
    let _us = site.agent(&rig, "us", direct.ip()).await;
    let config = json!({ "scrape_configs": [{
        "job_name": "parallax", "scrape_interval": "1s", "params": { "detail": ["standard"] },
        "static_configs": [{ "targets": [rig.http.to_string()] }],
    }]});
    let address = testbed::free_address();
    let prometheus =
        Tsdb::start_scraping(Kind::Prometheus, rig.folder.path(), address, &config).await;

    let spec = json!({ "url": site.url(), "interval": "10s", "era": "modern" });
    rig.put_at(&format!("monitors/{MONITOR}"), spec).await;
    let has_samples =
        |status: &Value| status["regions"][0]["latency"]["samples"].as_u64() >= Some(20);
    let status = rig
        .until(&format!("monitors/{MONITOR}/status"), 280, has_samples)
        .await;

    let tail = shown(&prometheus, P95, "eu").await;
    let api = status["regions"][0]["phases"]["tls"]["p95_ms"]
        .as_f64()
        .unwrap()
        / 1e3;
    eprintln!("p95 of the handshake: {tail} s in the panel, {api} s in the API");
    for expected in [STALL.as_secs_f64(), api] {
        assert!(
            (tail / expected - 1.0).abs() < 0.1,
            "{tail} s for {expected} s"
        );
    }
    for (title, region) in [(MEDIAN, "eu"), (P95, "us")] {
        let seconds = shown(&prometheus, title, region).await;
        assert!(
            seconds < STALL.as_secs_f64() / 2.0,
            "{title} of {region}: {seconds} s"
        );
    }
}
