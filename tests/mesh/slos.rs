//! SLO figures, reports and alerts in a mesh.

mod estimates;
pub(crate) mod history;
mod recount;
mod regional;

use std::collections::BTreeMap;
use std::io::Write as _;

use jiff::Timestamp;
use recount::{Settings, evidence, recount};
use serde_json::{Value, json};
use support::http_client::send_with_headers;
use support::mesh::{Agent, Coordinator, config};
use support::wait;
use tempfile::NamedTempFile;
use testbed::ca::{Ca, Flaw};
use testbed::proxy::{Fault, Path};
use testbed::server::{Dialect, Options, Server};

const MONITORS: [&str; 5] = ["regional", "slow", "planned", "blocked", "broken"];
const QUARANTINED: &str = "af-e";

async fn put_slo(coordinator: &Coordinator, name: &str, spec: Value) {
    let path = format!("/api/v1/slos/{name}");
    let response = coordinator.call("PUT", &path, &spec.to_string()).await;
    assert!(response.status < 300, "{}", response.body);
}

/// Waits up to two minutes for an SLO's status to satisfy `condition`, and returns the status.
async fn until_slo(
    coordinator: &Coordinator,
    name: &str,
    condition: impl Fn(&Value) -> bool,
) -> Value {
    let path = format!("/api/v1/slos/{name}/status");
    let read = async || coordinator.call("GET", &path, "").await.json();
    wait::value(120, &format!("SLO {name}"), read, |status| {
        status["backfilling"] == false && condition(status)
    })
    .await
}

/// Starts `count` TLS servers with certificates from a new CA, and returns them with the CA's file.
async fn tls_servers(count: usize) -> (Vec<Server>, NamedTempFile) {
    let issuer = Ca::new().unwrap();
    let mut file = NamedTempFile::new().unwrap();
    file.write_all(issuer.pem().as_bytes()).unwrap();
    let mut servers = Vec::new();
    for _ in 0..count {
        let mut options = Options::new(Dialect::Modern);
        options.tls = Some(issuer.loopback(Flaw::None).unwrap());
        servers.push(Server::start(options).await.unwrap());
    }
    (servers, file)
}

/// Five independent agents and the servers of [`MONITORS`].
struct Scene {
    agents: Vec<Agent>,
    _servers: Vec<Server>,
    _authorities: [NamedTempFile; 2],
}

impl Scene {
    async fn start(coordinator: &Coordinator) -> Self {
        let (canaries, canary_ca) = tls_servers(3).await;
        let (mut servers, target_ca) = tls_servers(1).await;
        let mut agents = Vec::new();
        for name in ["eu-a", "us-b", "ap-c", "sa-d", QUARANTINED] {
            let (region, provider) = name.split_once('-').unwrap();
            let token = coordinator.token_at(name, region, provider).await;
            let mut extra_roots = vec![canary_ca.path().to_owned()];
            // One region does not trust the certificate of `regional`, so only it fails there.
            extra_roots.extend((region != "sa").then(|| target_ca.path().to_owned()));
            agents.push(Agent::start_by(agent::Config {
                token: Some(token.parse().unwrap()),
                canaries: canaries.iter().map(|it| it.address().to_string()).collect(),
                extra_roots,
                ..config()
            }));
            coordinator.until_connected(name).await;
        }
        let path = format!("/api/v1/agents/{QUARANTINED}/quarantine");
        let response = coordinator.call("POST", &path, "").await;
        assert!(response.status < 300, "{}", response.body);
        for (delay_ms, status) in [(400, None), (0, None), (0, Some(403)), (0, Some(502))] {
            let server = Server::start(Options::new(Dialect::Modern)).await.unwrap();
            server.script(|script| (script.delay_ms, script.status) = (delay_ms, status));
            servers.push(server);
        }
        for (name, server) in MONITORS.into_iter().zip(&servers) {
            let spec = json!({
                "url": server.url(), "interval": "10s", "step_timeout": "4s",
                "total_timeout": "8s", "labels": { "team": "docs" },
            });
            assert_eq!(coordinator.put(name, &spec).await.status, 201);
        }
        servers.extend(canaries);
        Self {
            agents,
            _servers: servers,
            _authorities: [canary_ca, target_ca],
        }
    }
}

/// Waits until the agent in `sa` has a scheduled probe of `regional` that started after `after`.
async fn until_probed(coordinator: &Coordinator, after: Timestamp) {
    let is_later = |probe: &Value| {
        let at: Timestamp = probe["at"].as_str().unwrap().parse().unwrap();
        let is_scheduled = probe["confirmation"] == false && probe["missed"].is_null();
        probe["region"] == "sa" && is_scheduled && at > after
    };
    let is_probed = async || evidence(coordinator, "regional").await.iter().any(is_later);
    wait::until(60, &format!("a probe after {after}"), is_probed).await;
}

fn assert_figures(figures: &Value, expected: &BTreeMap<&str, u64>, objective: f64) {
    let mut actual = figures["excluded"].as_object().unwrap().clone();
    actual.extend(["good", "failed", "slow"].map(|it| (it.to_owned(), figures[it].clone())));
    actual.retain(|_, count| *count != 0);
    assert_eq!(Value::Object(actual), json!(expected));
    let bad = (expected["failed"] + expected.get("slow").unwrap_or(&0)) as f64;
    let total = expected["good"] as f64 + bad;
    let allowed = total * (100.0 - objective) / 100.0;
    for (field, value) in [
        ("indicator", 100.0 * (total - bad) / total),
        ("budget_remaining", (allowed - bad) / allowed),
    ] {
        let error = figures[field].as_f64().unwrap() - value;
        assert!(error.abs() < 1e-6, "{field} is not {value}: {figures:#}");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn figures_match_an_independent_calculation_from_exported_evidence() {
    let coordinator = Coordinator::start().await;
    let scene = Scene::start(&coordinator).await;
    let team = json!({ "labels": { "team": "docs" }, "objective": 99.5, "latency": "390ms" });
    put_slo(&coordinator, "team", team).await;
    put_slo(&coordinator, "down", json!({ "monitors": ["broken"] })).await;
    let fast = json!({ "monitors": ["slow"], "latency": "390ms" });
    put_slo(&coordinator, "fast", fast).await;
    let path = "/api/v1/monitors/planned/maintenance";
    coordinator.call("PUT", path, r#"{"for": "1h"}"#).await;
    coordinator.until_verdict("broken", "outage").await;
    coordinator.until_verdict("regional", "regional").await;
    until_slo(&coordinator, "team", |slo| slo["total"] != 0).await;

    // Some evidence is counted by now and some is not, and the agents keep probing.
    let coordinator = coordinator.stop().await.start().await;
    until_probed(&coordinator, telemetry::clock::wall()).await;
    for agent in scene.agents {
        agent.stop().await;
    }
    let stopped = telemetry::clock::wall();
    let is_complete =
        |slo: &Value| slo["as_of"].as_str().unwrap().parse::<Timestamp>().unwrap() > stopped;
    let team = until_slo(&coordinator, "team", is_complete).await;
    let settings = Settings {
        latency_ms: 390.0,
        include_regional: false,
        quarantined: QUARANTINED,
    };
    let expected = recount(&coordinator, &MONITORS, &settings).await;
    for field in [
        "good",
        "failed",
        "slow",
        "maintenance",
        "blocked",
        "no_vote",
        "regional",
    ] {
        assert!(expected.contains_key(field), "no {field}: {expected:?}");
    }
    assert_figures(&team, &expected, 99.5);
    let metric = coordinator.metric(r#"parallax_slo_error_budget_remaining_ratio{slo="team"}"#);
    assert_eq!(metric.await, team["budget_remaining"].as_f64());
    let metric = coordinator.metric(r#"parallax_monitor_slo_objective_ratio{monitor="slow"}"#);
    assert_eq!(metric.await, Some(0.999));

    // Slow probes and an outage both spend the budget, but the outage has its own alert.
    let fast = until_slo(&coordinator, "fast", is_complete).await;
    assert_eq!(
        (&fast["indicator"], &fast["failed"]),
        (&json!(0.0), &json!(0))
    );
    let down = until_slo(&coordinator, "down", is_complete).await;
    assert_eq!(
        (&down["indicator"], &down["alerts"]),
        (&json!(0.0), &json!([]))
    );

    check_changes(coordinator).await;
}

/// Checks how the figures of `team` respond to changes, once all evidence has been counted.
async fn check_changes(coordinator: Coordinator) {
    // An SLO that is created again starts over, from the retained evidence.
    coordinator.call("DELETE", "/api/v1/slos/team", "").await;
    let team = json!({ "monitors": MONITORS, "include_regional": true });
    put_slo(&coordinator, "team", team).await;
    let settings = Settings {
        latency_ms: f64::MAX,
        include_regional: true,
        quarantined: QUARANTINED,
    };
    let expected = recount(&coordinator, &MONITORS, &settings).await;
    assert_figures(
        &until_slo(&coordinator, "team", |_| true).await,
        &expected,
        99.9,
    );

    // An edit of `include_regional` counts again, also the monitors that are deleted or deselected.
    let settings = Settings {
        include_regional: false,
        ..settings
    };
    let expected = recount(&coordinator, &MONITORS, &settings).await;
    coordinator
        .call("DELETE", "/api/v1/monitors/broken", "")
        .await;
    put_slo(
        &coordinator,
        "team",
        json!({ "monitors": ["slow"], "objective": 90 }),
    )
    .await;
    until_slo(&coordinator, "team", |slo| slo["changed_at"].is_string()).await;
    let coordinator = coordinator.stop().await.start().await;
    assert_figures(
        &until_slo(&coordinator, "team", |_| true).await,
        &expected,
        90.0,
    );
    coordinator.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn failures_of_the_agents_own_network_are_excluded() {
    let coordinator = Coordinator::start().await;
    let (mut servers, ca) = tls_servers(3).await;
    servers.push(Server::start(Options::new(Dialect::Modern)).await.unwrap());
    let open = |to: &Server| Path::open(testbed::free_address(), to.address()).unwrap();
    let paths: Vec<Path> = servers.iter().map(open).collect();
    let (target, canaries) = paths.split_last().unwrap();
    let agent = Agent::start_by(agent::Config {
        token: Some(coordinator.token("eu-1", "eu").await.parse().unwrap()),
        canaries: canaries.iter().map(|it| it.address().to_string()).collect(),
        extra_roots: vec![ca.path().to_owned()],
        ..config()
    });
    let spec = json!({
        "url": format!("http://{}/mcp", target.address()),
        "interval": "10s", "step_timeout": "4s", "total_timeout": "8s",
    });
    coordinator.put("docs", &spec).await;
    put_slo(&coordinator, "docs", json!({ "monitors": ["docs"] })).await;
    coordinator.until_verdict("docs", "up").await;
    // A canary counts only once it has responded, and the first probe can precede the first self-test.
    until_slo(&coordinator, "docs", |slo| slo["good"] != 0).await;

    // Only the self-test after the first failure reveals the fault, so the agent has its vote when
    // that probe starts.
    for path in &paths {
        path.set(Fault::Reset);
    }
    let is_counted =
        |slo: &Value| slo["failed"] != 0 || slo["excluded"]["no_vote"].as_u64() > Some(1);
    let slo = until_slo(&coordinator, "docs", is_counted).await;
    assert_eq!(slo["failed"], 0, "{slo:#}");
    agent.stop().await;
    coordinator.stop().await;
}

#[tokio::test]
async fn an_slo_without_probes_reports_no_data_as_json_and_csv() {
    let coordinator = Coordinator::start().await;
    put_slo(
        &coordinator,
        "docs",
        json!({ "labels": { "team": "docs" } }),
    )
    .await;
    let status = until_slo(&coordinator, "docs", |_| true).await;
    assert_eq!(status["indicator"], Value::Null);
    assert_eq!(status["budget_remaining"], Value::Null);
    assert_eq!(status["budget_minutes"], 43.2);
    let list = coordinator.call("GET", "/api/v1/slo-statuses", "").await;
    assert_eq!(list.json()["slos"][0]["name"], "docs");

    let path = "/api/v1/slos/docs/status?month=2024-02";
    let by_query = coordinator
        .call("GET", &format!("{path}&format=csv"), "")
        .await;
    let (to, accept) = (coordinator.bound.http, [("accept", "text/csv")]);
    let by_header = send_with_headers(to, &coordinator.key, "GET", path, &accept, "").await;
    assert_eq!(by_query.body, by_header.body);
    let lines: Vec<&str> = by_query.body.lines().collect();
    assert_eq!(lines.len(), 1 + 29 + 1);
    assert_eq!(
        lines[29],
        "docs,2024-02-29,99.9,,0,0,0,0,,,0,0,0,0,0,0,false,0"
    );

    // A finished month keeps its objective, also after a restart.
    let lowered = json!({ "labels": { "team": "docs" }, "objective": 70 });
    put_slo(&coordinator, "docs", lowered).await;
    let coordinator = coordinator.stop().await.start().await;
    let current = until_slo(&coordinator, "docs", |_| true).await;
    assert_eq!(current["report"]["objective"], 70.0);
    let finished = coordinator.call("GET", path, "").await.json();
    assert_eq!(finished["report"]["objective"], 99.9);
    let csv = format!("{path}&format=csv");
    assert_eq!(coordinator.call("GET", &csv, "").await.body, by_query.body);

    for (request, status, detail) in [
        (
            "docs/status?month=2024-13",
            400,
            "month: `2024-13` is not a month",
        ),
        (
            "docs/status?month=9999-12",
            400,
            "month: 9999-12 has not begun",
        ),
        ("docs/status?format=xml", 400, "format: `xml` is unknown"),
        ("docs/status?mnoth=2024-01", 400, "mnoth: unknown parameter"),
        ("other/status", 404, "SLO `other` does not exist"),
    ] {
        let path = format!("/api/v1/slos/{request}");
        let response = coordinator.call("GET", &path, "").await;
        assert_eq!(response.status, status, "{request}");
        assert!(response.body.contains(detail), "{}", response.body);
    }
    coordinator.stop().await;
}
