//! The agent's HTTP exporter: `/probe`, with the metric names of `blackbox_exporter`, and
//! `/metrics`.

mod process;
mod rate_limits;
mod requests;
mod serving;

use std::io::Write as _;
use std::net::SocketAddr;
use std::process::Stdio;
use std::sync::Arc;
use std::time::Duration;

use agent::{Config, Http, HttpTls, Modules};
use rustls::{ClientConfig, RootCertStore};
use serde_json::{Value, json};
use support::eventually;
use support::http_client::{self, Response};
use support::mesh::{Agent, Coordinator, config};
use support::real::{fixture, installed, python};
use testbed::ca::{Ca, Flaw};
use testbed::server::{Dialect, Options, Server};
use tokio::io::AsyncWriteExt as _;
use tokio::net::TcpStream;
use tokio_rustls::TlsConnector;

/// Returns the configuration of an agent whose coordinator is unreachable. It retries enrolment
/// indefinitely and serves HTTP in the meantime.
fn unenrolled_config() -> Config {
    let token = format!(
        "plxj_{}@127.0.0.1:9#sha256:{}",
        "s".repeat(43),
        "0".repeat(64)
    );
    Config {
        token: Some(token.parse().unwrap()),
        http: Some(Http::new("127.0.0.1:0".parse().unwrap())),
        ..config()
    }
}

async fn server(dialect: Dialect) -> Server {
    Server::start(Options::new(dialect)).await.unwrap()
}

/// Sends a GET request to the exporter with additional headers, each written as `name: value`.
async fn get(to: SocketAddr, path: &str, headers: &[&str]) -> Response {
    let mut request = http_client::client().get(format!("http://{to}{path}"));
    for header in headers {
        let (name, value) = header.split_once(": ").unwrap();
        request = request.header(name, value);
    }
    Response::fetch(request).await
}

/// Reads samples from a response in a Prometheus text format.
trait MetricsPage {
    /// Returns the value of a series. `series` is the name and labels exactly as exposed.
    fn value(&self, series: &str) -> Option<f64>;

    /// Returns the sum of all series of a metric.
    fn sum(&self, name: &str) -> f64;

    /// Asserts that each series has the given value.
    fn assert_values(&self, table: &[(&str, f64)]);
}

impl MetricsPage for Response {
    fn value(&self, series: &str) -> Option<f64> {
        let mut lines = self.body.lines();
        lines.find_map(|line| line.strip_prefix(series)?.strip_prefix(' ')?.parse().ok())
    }

    fn sum(&self, name: &str) -> f64 {
        let of_name = |line: &&str| line.split(['{', ' ']).next() == Some(name);
        let lines = self.body.lines().filter(of_name);
        let values = lines.map(|line| line.rsplit_once(' ').unwrap().1);
        values.map(|value| value.parse::<f64>().unwrap()).sum()
    }

    #[track_caller]
    fn assert_values(&self, table: &[(&str, f64)]) {
        for (series, value) in table {
            let found = self.value(series);
            assert_eq!(found, Some(*value), "{series}: {}", self.body);
        }
    }
}

fn probe_path(url: &str) -> String {
    format!("/probe?target={}", url.replace('/', "%2F"))
}

/// Returns a TLS connector that trusts only the given certificate.
fn tls_connector(certificate: &rcgen::CertifiedKey<rcgen::KeyPair>) -> TlsConnector {
    let mut roots = RootCertStore::empty();
    roots.add(certificate.cert.der().clone()).unwrap();
    let provider = Arc::new(rustls::crypto::aws_lc_rs::default_provider());
    let client = ClientConfig::builder_with_provider(provider)
        .with_safe_default_protocol_versions()
        .unwrap()
        .with_root_certificates(roots)
        .with_no_client_auth();
    TlsConnector::from(Arc::new(client))
}

/// Parses a page with Prometheus's Python client. Each sample is `[name, labels, value, type]`.
fn parsed(format: &str, page: &str) -> Option<Vec<Value>> {
    let real = installed()?;
    let mut parser = python(&real)
        .arg(fixture("parse_samples.py"))
        .arg(format)
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .spawn()
        .unwrap();
    let mut stdin = parser.stdin.take().unwrap();
    stdin.write_all(page.as_bytes()).unwrap();
    drop(stdin);
    let output = parser.wait_with_output().unwrap();
    assert!(output.status.success(), "{page}");
    let lines = String::from_utf8(output.stdout).unwrap();
    let samples = lines
        .lines()
        .map(|line| serde_json::from_str(line).unwrap());
    Some(samples.collect())
}

const ACCEPT_OPENMETRICS: &str =
    "accept: application/openmetrics-text;version=1.0.0;q=0.6,text/plain;q=0.3";

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn probe_exposes_blackbox_and_mcp_metrics() {
    let ca = Ca::new().unwrap();
    let mut options = Options::new(Dialect::Legacy);
    options.tls = Some(ca.loopback(Flaw::EndsSoon).unwrap());
    let server = Server::start(options).await.unwrap();
    let hostile = "1\"}\nprobe_success 7\u{1b}[31m";
    server.script(|script| {
        script.version = hostile.to_owned();
        script.delay_ms = 20;
    });
    let mut roots = tempfile::NamedTempFile::new().unwrap();
    roots.write_all(ca.pem().as_bytes()).unwrap();
    let (agent, to) = Agent::start_serving(Config {
        extra_roots: vec![roots.path().to_owned()],
        ..unenrolled_config()
    })
    .await;
    let before = telemetry::clock::wall().as_second();

    let response = get(to, &probe_path(&server.url()), &[]).await;
    assert_eq!(response.status, 200, "{}", response.body);
    let text = "text/plain; version=0.0.4; charset=utf-8";
    assert_eq!(response.header("content-type"), Some(text));
    // A certificate that expires in three days degrades the outcome but does not fail the probe.
    response.assert_values(&[
        ("probe_success", 1.0),
        ("probe_mcp_outcome{outcome=\"degraded\"}", 1.0),
        ("probe_mcp_outcome{outcome=\"ok\"}", 0.0),
        ("probe_http_status_code", 200.0),
        ("probe_http_ssl", 1.0),
        ("probe_http_version", 2.0),
        ("probe_http_redirects", 0.0),
        ("probe_ip_protocol", 4.0),
        ("probe_tls_version_info{version=\"TLS 1.3\"}", 1.0),
        ("probe_timeout_seconds", 30.0),
        ("probe_mcp_tools", 5.0),
        (
            "probe_mcp_era_info{era=\"legacy\",protocol_version=\"2025-11-25\",transport=\"streamable_http\"}",
            1.0,
        ),
        (
            "probe_mcp_check_violated{check=\"net.cert_expiry\",severity=\"degrade\"}",
            1.0,
        ),
        // The FNV-1a hash of 7f000001, computed independently.
        ("probe_ip_addr_hash", 3_668_918_509.0),
    ]);
    let end = response.value("probe_ssl_earliest_cert_expiry").unwrap();
    let days = (end - before as f64) / 86_400.0;
    assert!((2.9..3.1).contains(&days), "{days} days");
    assert!(!response.body.contains("probe_success 7") && !response.body.contains("[31m"));
    assert_phases_add_up(&response, &server);
    // Only the first scrape also opens a session over HTTP/1.1.
    assert_eq!(server.log().sessions_opened(), 2);
    assert_eq!(server.log().sessions_closed(), 2);

    let openmetrics = get(to, &probe_path(&server.url()), &[ACCEPT_OPENMETRICS]).await;
    assert_eq!(server.log().sessions_opened(), 3);
    let content_type = openmetrics.header("content-type").unwrap();
    assert!(content_type.starts_with("application/openmetrics-text"));
    assert!(
        openmetrics.body.ends_with("\n# EOF\n"),
        "{}",
        openmetrics.body
    );
    for (format, response) in [("text", &response), ("open", &openmetrics)] {
        let Some(samples) = parsed(format, &response.body) else {
            break;
        };
        let success = json!(["probe_success", {}, 1.0, "gauge"]);
        assert!(samples.contains(&success), "{samples:#?}");
        let phases = |s: &&Value| s[0] == "probe_http_duration_seconds";
        assert_eq!(samples.iter().filter(phases).count(), 5);
    }
    agent.stop().await;
}

/// Checks the durations of one probe of a server that delays each response by 20 ms.
fn assert_phases_add_up(response: &Response, server: &Server) {
    // HTTP phases and MCP steps divide up the same time, and the whole scrape takes at least that
    // long.
    let http = response.sum("probe_http_duration_seconds");
    let steps = response.sum("probe_mcp_step_duration_seconds");
    let total = response.value("probe_mcp_duration_seconds").unwrap();
    assert!((http - steps).abs() < 1e-5 && (http - total).abs() < 1e-5);
    let whole = response.value("probe_duration_seconds").unwrap();
    assert!(whole + 1e-5 >= total, "{whole} {total}");
    let waited = response.value("probe_http_duration_seconds{phase=\"processing\"}");
    let request_count: u64 = server.log().methods().values().sum();
    // The server's delay also passes during the prober's own work, which is in no phase.
    let own = response.value("probe_mcp_own_seconds").unwrap();
    assert!(
        waited.unwrap() + own >= 0.02 * request_count as f64,
        "{waited:?} and {own} for {request_count}"
    );
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn failed_probe_reports_reason_step_and_phase() {
    let server = server(Dialect::Modern).await;
    let (agent, to) = Agent::start_serving(unenrolled_config()).await;
    server.script(|script| script.status = Some(502));
    let response = get(to, &probe_path(&server.url()), &[]).await;
    response.assert_values(&[
        ("probe_success", 0.0),
        ("probe_http_status_code", 502.0),
        ("probe_http_ssl", 0.0),
        ("probe_mcp_outcome{outcome=\"failed\"}", 1.0),
        (
            "probe_mcp_failure_info{reason=\"upstream_5xx\",class=\"http\",step=\"discover\",phase=\"receive\"}",
            1.0,
        ),
    ]);
    let debug = get(
        to,
        &format!("{}&debug=true", probe_path(&server.url())),
        &[],
    )
    .await;
    let (_, report) = debug.body.split_once("\nReport:\n").unwrap();
    let report: Value = serde_json::from_str(report).unwrap();
    assert_eq!(report["outcome"]["reason"], "upstream_5xx");
    assert!(debug.body.contains("\nprobe_success 0\n"), "{}", debug.body);
    drop(server);
    let closed = get(to, &probe_path("http://127.0.0.1:1/mcp"), &[]).await;
    // Port 1 is reachable for a remote caller only because the allow list covers it.
    closed.assert_values(&[
        ("probe_success", 0.0),
        ("probe_http_status_code", 0.0),
        ("probe_http_version", 0.0),
        ("probe_mcp_outcome{outcome=\"failed\"}", 1.0),
    ]);
    assert!(
        closed.body.contains("reason=\"tcp_refused\""),
        "{}",
        closed.body
    );
    agent.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn followed_redirects_are_counted() {
    let (agent, to) = Agent::start_serving(unenrolled_config()).await;
    for dialect in [Dialect::Modern, Dialect::Legacy, Dialect::HttpSse] {
        let server = server(dialect).await;
        // The second probe uses the cached protocol era.
        for _ in 0..2 {
            let response = get(to, &probe_path(&format!("{}/", server.url())), &[]).await;
            response.assert_values(&[("probe_success", 1.0), ("probe_http_redirects", 1.0)]);
        }
    }
    agent.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn agent_exposes_its_own_metrics() {
    let server = server(Dialect::Modern).await;
    let coordinator = Coordinator::start().await;
    let token = coordinator.token("eu-1", "eu").await;
    let (agent, to) = Agent::start_serving(Config {
        token: Some(token.parse().unwrap()),
        ..unenrolled_config()
    })
    .await;
    let spec = json!({ "url": server.url(), "interval": "10s" });
    assert_eq!(coordinator.put("docs", &spec).await.status, 201);
    coordinator.until_state("docs", "eu", "ok").await;
    get(to, &probe_path(&server.url()), &[]).await;
    let slots = "parallax_agent_probes_finished_total{cause=\"slot\",outcome=\"ok\"}";
    let version = env!("CARGO_PKG_VERSION");
    let response = get(to, "/metrics", &[]).await;
    response.assert_values(&[
        (
            &format!("parallax_agent_info{{agent=\"eu-1\",region=\"eu\",version=\"{version}\"}}"),
            1.0,
        ),
        ("parallax_agent_connected", 1.0),
        ("parallax_agent_monitors", 1.0),
        ("parallax_agent_spool_in_memory", 1.0),
        ("parallax_agent_reports_lost_total", 0.0),
        (
            "parallax_agent_probes_finished_total{cause=\"request\",outcome=\"ok\"}",
            1.0,
        ),
        ("parallax_agent_probes_in_flight{cause=\"request\"}", 0.0),
    ]);
    assert!(response.value(slots).unwrap() >= 1.0, "{}", response.body);
    // The agent shares this machine's clock, and its results have been acknowledged by now.
    let now = response.value("parallax_agent_time_seconds").unwrap();
    let wall = telemetry::clock::wall().as_second() as f64;
    assert!((now - wall).abs() < 60.0, "{now} {wall}");
    let at = response.value("parallax_agent_last_acknowledged_timestamp_seconds");
    assert!(at.unwrap() <= now, "{}", response.body);
    let openmetrics = get(to, "/metrics", &[ACCEPT_OPENMETRICS]).await;
    for (format, response) in [("text", &response), ("open", &openmetrics)] {
        let Some(samples) = parsed(format, &response.body) else {
            break;
        };
        let connected = json!(["parallax_agent_connected", {}, 1.0, "gauge"]);
        assert!(samples.contains(&connected), "{samples:#?}");
        let counters = samples.iter().filter(|s| s[3] == "counter").count();
        // Started, finished, missed, refused, held, lost, late and CPU time.
        assert_eq!(counters, 4 + 20 + 4 + 5 + 3 + 1 + 1 + 1);
    }
    agent.stop().await;
    coordinator.stop().await;
}
