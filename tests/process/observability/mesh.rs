//! Runs every query against a real mesh with Prometheus. Faults are injected so that the failure
//! panels have data too.

use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::process::{Command, Output};
use std::time::Duration;

use serde_json::{Value, json};
use support::http_client::{Response, client, send};
use support::process::binary;
use tokio::time::Instant;

use super::prometheus::Prometheus;
use super::queries::{self, DashboardQuery, MONITOR, QueryKind};
use super::results::{self, QueryResult};
use super::{is_installed, rules};

/// Metrics that are exposed only with `--monitors-dir` or a database, which this mesh does not use.
const ABSENT: &[&str] = &[
    "parallax_coordinator_monitors_dir_ok",
    "parallax_cluster_has_lease",
    "parallax_cluster_is_leader",
    "parallax_cluster_shards",
];

/// Maximum time for an injected fault to show up in every panel.
const TIMEOUT: Duration = Duration::from_secs(120);

/// A testbed mesh on non-default ports, which is stopped when dropped.
struct Mesh {
    folder: PathBuf,
    http: SocketAddr,
    control: SocketAddr,
    prometheus: Prometheus,
}

fn testbed(command: &str, folder: &Path, more: &[&str]) -> Output {
    let mut testbed = Command::new(binary("parallax-testbed"));
    testbed.arg(command).arg("--folder").arg(folder).args(more);
    testbed.output().unwrap()
}

impl Mesh {
    fn up(folder: PathBuf) -> Self {
        let address = |port: u16| SocketAddr::from(([127, 0, 0, 1], port));
        let ports = [
            ["--observe", "always"],
            ["--http", "127.0.0.1:27080"],
            ["--grpc", "127.0.0.1:27443"],
            ["--control", "127.0.0.1:27090"],
            ["--prometheus", "127.0.0.1:27091"],
            ["--alertmanager", "127.0.0.1:27092"],
            ["--port", "28443"],
            ["--dns-port", "25300"],
        ];
        let mesh = Self {
            folder,
            http: address(27080),
            control: address(27090),
            prometheus: Prometheus(address(27091)),
        };
        let up = testbed("up", &mesh.folder, &ports.concat());
        assert!(
            up.status.success(),
            "{}",
            String::from_utf8_lossy(&up.stderr)
        );
        mesh
    }

    fn key(&self) -> String {
        let key = std::fs::read_to_string(self.folder.join("admin.key"));
        key.unwrap().trim().to_owned()
    }

    /// Injects a fault through the testbed's control API.
    async fn inject(&self, path: &str, fault: &Value) {
        let request = client().put(format!("http://{}{path}", self.control));
        let request = request.header("content-type", "application/json");
        let response = Response::fetch(request.body(fault.to_string())).await;
        assert!(response.status < 300, "{path}: {response:?}");
    }

    /// Stops an agent gracefully, which makes it upload its open latency windows.
    fn stop_agent(&self, name: &str) {
        let file = std::fs::read_to_string(self.folder.join("pids").join(name)).unwrap();
        let process: Value = serde_json::from_str(&file).unwrap();
        let pid = process["pid"].to_string();
        let signalled = Command::new("kill").args(["-TERM", &pid]).status().unwrap();
        assert!(signalled.success(), "{name}");
    }

    async fn until(&self, what: &str, expr: &str) {
        let started = Instant::now();
        while !self
            .prometheus
            .numbers(expr)
            .await
            .iter()
            .any(|number| *number > 0.0)
        {
            assert!(started.elapsed() < TIMEOUT, "timed out waiting for {what}");
            tokio::time::sleep(Duration::from_millis(250)).await;
        }
    }
}

impl Drop for Mesh {
    fn drop(&mut self) {
        let down = testbed("down", &self.folder, &["--purge"]);
        if !down.status.success() {
            eprintln!("{}", String::from_utf8_lossy(&down.stderr));
        }
    }
}

/// Registers a monitor with labels and a credential expiry, then injects enough faults for every
/// panel to have data.
async fn inject_faults(mesh: &Mesh) {
    let expires_at = telemetry::clock::wall() + Duration::from_secs(40 * 86400);
    let spec = json!({
        "url": "https://docs.parallax.test:28443/mcp", "interval": "10s", "max_agents": 8,
        "step_timeout": "3s", "total_timeout": "10s",
        "labels": { "team": "payments", "slo": "99.5" }, "credential_expires_at": expires_at.to_string(),
    });
    let path = format!("/api/v1/monitors/{MONITOR}");
    let result = send(mesh.http, &mesh.key(), "PUT", &path, &spec.to_string()).await;
    assert_eq!(result.status, 201, "{}", result.body);
    let deploy = json!({ "monitors": [MONITOR], "version": "1.0.0" }).to_string();
    let result = send(mesh.http, &mesh.key(), "POST", "/api/v1/deploys", &deploy).await;
    assert_eq!(result.status, 201, "{}", result.body);
    let results = |min: u8| {
        format!(
            "min(sum by (region) (parallax_probe_results_total{{monitor=\"{MONITOR}\"}})) > {min}"
        )
    };
    mesh.until("two probes from each agent", &results(3)).await;

    // Agents upload latencies every five minutes or when they stop, and a rate needs two uploads.
    let count =
        format!("parallax_probe_duration_seconds_count{{monitor=\"{MONITOR}\",region=\"us\"}}");
    let native = format!(
        "histogram_count(parallax_probe_duration_seconds{{monitor=\"{MONITOR}\",region=\"us\"}})"
    );
    let seen = format!("{count} or {native}");
    mesh.stop_agent("us-beta");
    mesh.until("the latencies of the first stopped agent", &seen)
        .await;
    let first = mesh.prometheus.numbers(&seen).await[0];
    mesh.stop_agent("us-gamma");
    mesh.until(
        "the latencies of the second stopped agent",
        &format!("({seen}) > {first}"),
    )
    .await;

    mesh.inject("/paths/eu-alpha/docs", &json!({ "fault": "refuse" }))
        .await;
    mesh.inject("/paths/eu-beta/docs", &json!({ "fault": "refuse" }))
        .await;
    mesh.inject("/servers/tickets/down", &json!({})).await;
    let state = |state: &str| format!("parallax_monitor_state{{state=\"{state}\"}}");
    mesh.until("an outage", &state("outage")).await;
    mesh.until("a regional fault", &state("regional")).await;
}

/// Returns `true` if a number is plausible for its unit.
fn is_plausible(number: f64, unit: &str) -> bool {
    match unit {
        "percentunit" => (0.0..=1.0).contains(&number),
        // A clock offset may be negative, and no certificate is valid for thirty years.
        "s" => (-5.0..=1e9).contains(&number),
        // The largest of these values is the time of a deploy annotation, in milliseconds.
        _ => (0.0..=1e13).contains(&number),
    }
}

/// Runs a query and summarises its result.
async fn run_query(prometheus: Prometheus, query: &DashboardQuery) -> QueryResult {
    let (series, value) = match &query.what {
        QueryKind::Values { label, selector } => {
            let values = prometheus.values(label, selector).await;
            (values.len(), values.first().cloned().unwrap_or_default())
        }
        QueryKind::Expr { expr, unit } => {
            let numbers = prometheus.numbers(expr).await;
            for number in &numbers {
                assert!(
                    is_plausible(*number, unit),
                    "{number} is implausible for the unit {unit}: {expr}"
                );
            }
            let largest = numbers.iter().copied().reduce(f64::max);
            let formatted = largest.map(|number| results::format_value(number, unit));
            (numbers.len(), formatted.unwrap_or_default())
        }
    };
    QueryResult {
        location: query.location.clone(),
        series,
        value,
    }
}

#[tokio::test]
async fn every_query_has_data_in_a_real_mesh() {
    if !is_installed("prometheus") || !is_installed("prometheus-alertmanager") {
        return;
    }
    let outer = tempfile::tempdir().unwrap();
    let mesh = Mesh::up(outer.path().join("mesh"));
    inject_faults(&mesh).await;

    let queries = queries::all();
    let started = Instant::now();
    let mut query_results = Vec::new();
    for query in &queries {
        query_results.push(run_query(mesh.prometheus, query).await);
    }
    while query_results.iter().any(|result| result.series == 0) && started.elapsed() < TIMEOUT {
        tokio::time::sleep(Duration::from_secs(1)).await;
        let both = queries.iter().zip(&mut query_results);
        for (query, result) in both.filter(|(_, result)| result.series == 0) {
            *result = run_query(mesh.prometheus, query).await;
        }
    }
    println!("{}", results::table(&query_results));
    let empty = query_results.iter().filter(|result| result.series == 0);
    let empty: Vec<&str> = empty.map(|result| result.location.as_str()).collect();
    assert!(empty.is_empty(), "no data: {empty:#?}");
    results::write_to_page(&query_results);

    // `promtool` does not support native histograms, so rules that use them are tested only here.
    for record in rules::records() {
        mesh.until(&record, &format!("count({record})")).await;
    }
    let known = mesh
        .prometheus
        .values("__name__", "{job=\"parallax\"}")
        .await;
    for name in rules::metrics() {
        // A histogram is stored in only one form: native, or with `_bucket` series.
        let plain = name.strip_suffix("_bucket").unwrap_or(&name);
        let is_exposed = known.iter().any(|known| known == plain);
        assert!(
            is_exposed || ABSENT.contains(&name.as_str()),
            "the rules read {name}, which is not exposed"
        );
    }
}
