//! Three agents monitor the servers.

use std::process::Command;
use std::time::Duration;

use jiff::Timestamp;
use serde_json::{Value, json};
use support::process::Daemon;
use support::rig::{Canaries, Rig};
use tokio::time::sleep;

use super::server::Packages;

const REGIONS: [&str; 3] = ["eu", "us", "ap"];
const DEFAULT_INTERVAL: Duration = Duration::from_mins(1);

pub(super) struct Mesh {
    _agents: Vec<Daemon>,
    _canaries: Canaries,
    pub(super) rig: Rig,
}

impl Mesh {
    pub(super) async fn start() -> Self {
        let rig = Rig::start(&[]).await;
        let canaries = Canaries::start(&rig).await;

        let mut agents = Vec::new();
        for region in REGIONS {
            let place = format!("{region}/host-{region}");
            agents.push(rig.agent(region, &place, &canaries.args()).await);
        }
        Self {
            _agents: agents,
            _canaries: canaries,
            rig,
        }
    }

    /// Adds a monitor, and waits until every agent has probed it successfully.
    pub(super) async fn monitor(&self, name: &str, spec: Value) {
        self.rig.put_at(&format!("monitors/{name}"), spec).await;

        let route = format!("monitors/{name}/status");
        let is_up = |status: &Value| status["witnesses"]["independent_ok"] == REGIONS.len();
        self.rig.until(&route, 130, is_up).await;
    }

    async fn critical_incident(&self) -> Value {
        let body = self.rig.get("incidents?kind=availability").await;
        let incident = &body["incidents"][0];
        assert_eq!(incident["severity"], "critical", "{body:#}");
        incident.clone()
    }
}

fn scheduled_probes(period: Duration) -> usize {
    let intervals = period.as_secs() / DEFAULT_INTERVAL.as_secs();
    REGIONS.len() * usize::try_from(intervals).unwrap()
}

/// Without Redis, each call blocks the whole server for about 4 s.
#[tokio::test]
async fn confirmations_do_not_turn_a_slow_tool_into_an_outage() {
    const OUTAGE: Duration = Duration::from_mins(4);
    const CALL: &str = "Processing request of type CallToolRequest";

    let Some(packages) = Packages::isolated() else {
        return;
    };
    let mut redis = Command::new(packages.path("redis/bin/redis-server"));
    if !packages.path("redis").exists() {
        return eprintln!("skipped: Redis needs micromamba");
    }
    redis.args(["--save", ""]);
    let redis = packages
        .start(redis, "--bind 127.0.0.1 --port {port}")
        .await;

    let redis_url = redis.url.replace("http", "redis").replace("/mcp", "/0");
    let mut proxy = Command::new(packages.path("python/bin/mcp-proxy"));
    proxy.current_dir(packages.path("python/bin"));
    let args = format!("--port {{port}} -- ./redis-mcp-server --url {redis_url}");
    let server = packages.start(proxy, &args).await;
    assert_eq!(server.list_tools().await, Ok(()));

    let call = json!({ "name": "dbsize" });
    let mesh = Mesh::start().await;
    mesh.monitor("redis", json!({ "url": server.url, "calls": [call] }))
        .await;
    let healthy_calls = server.count_logged(CALL);

    drop(redis);
    let outage = tokio::spawn(sleep(OUTAGE));
    let mut errors = Vec::new();
    while !outage.is_finished() {
        // A listing may have to wait for one call of each agent.
        errors.extend(
            server
                .typescript_client(json!({ "timeout": 20 }))
                .await
                .err(),
        );
        sleep(Duration::from_secs(5)).await;
    }

    let calls = server.count_logged(CALL) - healthy_calls;
    let incident = mesh.critical_incident().await;
    let page = format!("{} {}", incident["title"], incident["summary"]);
    let traces = server.stack_traces();
    eprintln!("{calls} calls, {traces} stack traces, client errors: {errors:?}, page: {page}");
    assert!((1..=2 * scheduled_probes(OUTAGE)).contains(&calls));
    assert!(errors.is_empty());
    assert!(page.contains("dbsize"));
}

/// When the server resumes, it opens a session for each `initialize` that a probe has abandoned.
#[tokio::test]
async fn frozen_server_pages_and_is_left_with_few_sessions() {
    const FREEZE: Duration = Duration::from_mins(2);

    let Some(packages) = Packages::isolated() else {
        return;
    };
    let script = packages.path("node_modules/@brave/brave-search-mcp-server/dist/index.js");
    let args = "--transport http --brave-api-key unused --host 127.0.0.1 --port {port}";
    let server = packages.node(script, args).await;
    assert_eq!(server.list_tools().await, Ok(()));

    let mesh = Mesh::start().await;
    mesh.monitor("search", json!({ "url": server.url })).await;

    server.signal("STOP");
    sleep(FREEZE).await;
    let incident = mesh.critical_incident().await;
    drop(mesh);
    server.signal("CONT");
    assert_eq!(server.list_tools().await, Ok(()));

    let time = |field: &str| -> Timestamp { incident[field].as_str().unwrap().parse().unwrap() };
    let delay = time("raised_at").duration_since(time("since"));
    let sessions = server.open_sessions();
    eprintln!("paged after {delay:#}, {sessions} open sessions");
    assert!(delay.as_secs() < 60);
    // An outage needs 8 failures, and each agent may have two more probes waiting by then.
    let confirmations = 8 + 2 * REGIONS.len();
    assert!((1..=scheduled_probes(FREEZE) + confirmations).contains(&sessions));
}

/// Both servers log an error for each `server/discover`.
#[tokio::test]
async fn era_detection_is_not_repeated() {
    let Some(packages) = Packages::isolated() else {
        return;
    };
    let script = packages.path("node_modules/@antv/mcp-server-chart/build/index.js");
    let args = "--transport streamable --host 127.0.0.1 --port {port}";
    let chart = packages.node(script, args).await;
    let python = packages.python("1.9.4", "stateless").await;

    let mesh = Mesh::start().await;
    for (name, server) in [("chart", &chart), ("python", &python)] {
        assert_eq!(server.list_tools().await, Ok(()));
        mesh.monitor(name, json!({ "url": server.url, "interval": "10s" }))
            .await;
    }

    // Agents check the other era of a server that has both on every fifth probe.
    for _ in 0..4 {
        sleep(Duration::from_secs(30)).await;
        assert_eq!(chart.list_tools().await, Ok(()));
        assert_eq!(python.list_tools().await, Ok(()));
    }

    let chart_errors = chart.stack_traces();
    let python_errors = python.count_logged("Failed to validate request");
    eprintln!("{chart_errors} errors of the chart server, {python_errors} of the Python server");
    assert!(chart_errors <= REGIONS.len());
    assert_eq!(python_errors, 0);
    python.assert_unharmed().await;
}
