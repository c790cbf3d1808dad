//! Views the dashboards of a real mesh before and during faults, and checks that every query has
//! data.

use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::process::{Command, Output};
use std::time::Duration;

use serde_json::{Value, json};
use support::http_client::{Response, client, send};
use tokio::time::Instant;

use super::grafana::{DASHBOARDS, Grafana};
use super::prometheus::Prometheus;
use super::queries::{self, DashboardQuery, MONITOR, QueryKind};
use super::{is_installed, rules};

/// Metrics that are exposed only with `--monitors-dir` or a database, which this mesh does not use,
/// or only while a warning is open.
const ABSENT: &[&str] = &[
    "parallax_coordinator_monitors_dir_ok",
    "parallax_cluster_has_lease",
    "parallax_cluster_is_leader",
    "parallax_cluster_shards",
    "parallax_open_warning",
];

/// Queries that this mesh leaves empty, and which [`super::history`] and [`super::drawing`] cover.
const EMPTY: [&str; 2] = [
    "monitor: Credential expires in (none)",
    "monitor: Certificate expires in (due)",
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
    let mut testbed = support::process::command("parallax-testbed");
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

/// Registers a monitor with labels, a credential expiry and a deploy.
async fn add_monitor(mesh: &Mesh) {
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
}

/// Injects enough faults for every panel to have data.
async fn inject_faults(mesh: &Mesh) {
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

async fn has_data(prometheus: Prometheus, query: &DashboardQuery) -> bool {
    match &query.what {
        QueryKind::Values { label, selector } => {
            !prometheus.values(label, selector).await.is_empty()
        }
        QueryKind::Expr { expr, unit } => {
            let numbers = prometheus.numbers(expr).await;
            for number in &numbers {
                assert!(
                    is_plausible(*number, unit),
                    "{number} is implausible for the unit {unit}: {expr}"
                );
            }
            !numbers.is_empty()
        }
    }
}

/// Waits until each (panel, label, text) is shown. In a timeline, the text is the latest segment.
async fn until_shown(
    grafana: &mut Grafana,
    dashboard: &str,
    query: &str,
    cells: &[(&str, &str, &str)],
) {
    let (started, query) = (Instant::now(), format!("from=now-10m&{query}"));
    let mut view = grafana.open(dashboard, &query);
    for (panel, label, text) in cells {
        while view.read(panel, label).rsplit(", ").next() != Some(text) {
            let shown = view.read(panel, label);
            assert!(
                started.elapsed() < TIMEOUT,
                "{panel}, {label}: {shown} is not {text}"
            );
            tokio::time::sleep(Duration::from_secs(1)).await;
            view = grafana.open(dashboard, &query);
        }
    }
}

async fn view_healthy_mesh(grafana: &mut Grafana) {
    let fleet = [
        ("Outages", "", "0 (green)"),
        ("Impaired", "", "0 (green)"),
        ("Monitor status by region", "docs/Verdict", "up (green)"),
        ("Monitor status by region", "docs/eu", "up (green)"),
    ];
    until_shown(grafana, "fleet", "", &fleet).await;
    let docs = [
        ("Verdict", "", "up (green)"),
        ("Contract", "", "matches (green)"),
        ("Protocol", "", "2025-11-25 streamable_http (blue)"),
        ("Verdict and region history", "verdict", "up (green)"),
        ("Credential expires in", "", "none (blue)"),
    ];
    until_shown(grafana, "monitor", "var-monitor=docs", &docs).await;
    let peers = [
        ("Packet loss between regions", "eu/us", "0% (green)"),
        ("Agents unreachable by peers", "us-beta", "0%"),
    ];
    until_shown(grafana, "regions", "", &peers).await;
    let regions = grafana.open("regions", "");
    let round_trip = regions.read("Round-trip time between regions", "eu/us");
    assert!(round_trip.ends_with("s (green)"), "{round_trip}");
    let coordinator = [
        ("Store", "", "accepting writes (green)"),
        ("Connected agents", "", "100% (green)"),
        ("Version", "", concat!(env!("CARGO_PKG_VERSION"), " (blue)")),
    ];
    until_shown(grafana, "coordinator", "", &coordinator).await;
}

async fn view_faults(grafana: &mut Grafana) {
    let fleet = [
        ("Outages", "", "1 (red)"),
        ("Monitor status by region", "tickets/ap", "failing (red)"),
        ("Monitor status by region", "docs/eu", "failing (red)"),
        ("Monitor status by region", "docs/ap", "up (green)"),
        ("Monitor status by region", "docs/us", "unknown (grey)"),
        ("Verdict history", "tickets", "outage (red)"),
        ("Verdict history", "docs", "regional (orange)"),
        ("Monitor alerts", "ParallaxOutage/monitor", "tickets"),
        ("Agents with a fault", "", "2 (orange)"),
    ];
    until_shown(grafana, "fleet", "", &fleet).await;
    let tickets = [
        ("Verdict", "", "outage (red)"),
        ("Reason", "", "tcp_reset (blue)"),
    ];
    until_shown(grafana, "monitor", "var-monitor=tickets", &tickets).await;
    let docs = [
        ("Verdict", "", "regional (orange)"),
        ("Verdict and region history", "eu", "failing (red)"),
        ("Verdict and region history", "ap", "up (green)"),
    ];
    until_shown(grafana, "monitor", "var-monitor=docs", &docs).await;
    let agents = [("Voting status", "us-beta", "silent (red)")];
    until_shown(grafana, "agents", "", &agents).await;
    for name in DASHBOARDS {
        for link in grafana.open(name, "from=now-10m").links() {
            assert!(grafana.follow(&link).has_data(), "{name}: {link}");
        }
    }
}

#[tokio::test]
async fn dashboards_show_the_state_of_a_real_mesh() {
    if !is_installed("prometheus") || !is_installed("prometheus-alertmanager") {
        return;
    }
    let outer = tempfile::tempdir().unwrap();
    let mesh = Mesh::up(outer.path().join("mesh"));
    let Some(mut grafana) = Grafana::start(mesh.prometheus.0) else {
        return;
    };
    mesh.until("another job", "up{job=\"prometheus\"}").await;
    add_monitor(&mesh).await;
    view_healthy_mesh(&mut grafana).await;
    inject_faults(&mesh).await;
    view_faults(&mut grafana).await;

    let started = Instant::now();
    for query in queries::all() {
        let location = query.location.as_str();
        while !has_data(mesh.prometheus, &query).await && !EMPTY.contains(&location) {
            assert!(started.elapsed() < TIMEOUT, "no data: {location}");
            tokio::time::sleep(Duration::from_secs(1)).await;
        }
    }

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
