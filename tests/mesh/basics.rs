//! The basic flow through a mesh: schedules to agents, evidence to the coordinator, then status and
//! metrics.

use std::io::Write as _;
use std::path::Path;
use std::process::Stdio;

use serde_json::{Value, json};
use support::eventually;
use support::mesh::{Agent, Coordinator, config};
use support::real::{fixture, installed, python};
use support::wait;
use testbed::decoy::Decoy;
use testbed::receivers::{Receiver, Service};
use testbed::server::{Dialect, Options, Server};

fn spec(url: &str) -> Value {
    json!({ "url": url, "interval": "10s", "step_timeout": "2s", "total_timeout": "5s" })
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[expect(
    clippy::too_many_lines,
    reason = "one scenario from registration to deletion"
)]
async fn evidence_reaches_status_and_metrics() {
    let server = Server::start(Options::new(Dialect::Legacy)).await.unwrap();
    let coordinator = Coordinator::start().await;
    let eu = Agent::start(&coordinator, "eu-1", "eu").await;
    let us = Agent::start(&coordinator, "us-1", "us").await;
    assert_eq!(
        coordinator.put("docs", &spec(&server.url())).await.status,
        201
    );

    for region in ["eu", "us"] {
        let ok = coordinator.until_state("docs", region, "ok").await;
        assert_eq!(ok["agents"][0]["era"], "legacy");
        assert_eq!(ok["agents"][0]["protocol_version"], "2025-11-25");
        assert!(ok["latency"]["p50_ms"].as_f64().unwrap() > 0.0, "{ok:#}");
        assert!(ok["since"].is_string() && ok["last_probe_at"].is_string());
    }
    let agents = coordinator.call("GET", "/api/v1/agents", "").await.json();
    let names: Vec<&str> = agents["agents"]
        .as_array()
        .unwrap()
        .iter()
        .map(|a| a["id"].as_str().unwrap())
        .collect();
    assert_eq!(names, ["eu-1", "us-1"]);

    server.script(|script| script.status = Some(502));
    let failing = coordinator.until_state("docs", "eu", "failing").await;
    assert_eq!(failing["reason"], "upstream_5xx");
    let series = |state: &str| {
        format!("parallax_monitor_region_state{{monitor=\"docs\",region=\"eu\",state=\"{state}\"}}")
    };
    assert_eq!(coordinator.metric(&series("failing")).await, Some(1.0));
    assert_eq!(coordinator.metric(&series("ok")).await, Some(0.0));

    assert_valid_openmetrics(&coordinator.call("GET", "/metrics", "").await.body);

    // Agents upload their remaining records when they stop. The counters must then agree with the
    // latency windows and with the server's log.
    eu.stop().await;
    us.stop().await;
    let count = |outcome: &str, region: &str, reason: &str| {
        let series = format!(
            "parallax_probe_results_total{{monitor=\"docs\",region=\"{region}\",outcome=\"{outcome}\",reason=\"{reason}\"}}"
        );
        let coordinator = &coordinator;
        async move { coordinator.metric(&series).await.unwrap_or_default() }
    };
    let ok = count("ok", "eu", "").await + count("ok", "us", "").await;
    let mut windowed = 0.0;
    for region in ["eu", "us"] {
        let series = format!(
            "parallax_probe_duration_seconds_count{{monitor=\"docs\",region=\"{region}\"}}"
        );
        windowed += coordinator.metric(&series).await.unwrap_or_default();
    }
    assert!(
        (ok - windowed).abs() < 0.5,
        "{ok} outcomes, {windowed} in windows"
    );
    let initialized = server.log().methods()["notifications/initialized"];
    assert!(
        (ok - initialized as f64).abs() < 0.5,
        "{ok} outcomes, {initialized} sessions used"
    );
    // Some of the consecutive failures may be confirmation probes, which have their own counter.
    let confirmed = "parallax_probe_confirmations_total{monitor=\"docs\",region=\"eu\",outcome=\"failed\",reason=\"upstream_5xx\"}";
    let confirmed = coordinator.metric(confirmed).await.unwrap_or_default();
    let failed = count("failed", "eu", "upstream_5xx").await;
    assert!(failed + confirmed >= 2.0);
    assert_eq!(
        server.log().sessions_opened(),
        server.log().sessions_closed()
    );
    let phase = "parallax_probe_phase_duration_seconds_count{monitor=\"docs\",region=\"eu\",step=\"tools_list\",phase=\"wait\"}";
    assert!(coordinator.metric(phase).await.unwrap() >= 1.0);

    // The series of a deleted monitor disappear instead of keeping their last value.
    assert_eq!(
        coordinator
            .call("DELETE", "/api/v1/monitors/docs", "")
            .await
            .status,
        204
    );
    assert!(
        !coordinator
            .call("GET", "/metrics", "")
            .await
            .body
            .contains("docs")
    );
    coordinator.stop().await;
}

/// Asserts that Prometheus's Python client parses `text` as OpenMetrics.
fn assert_valid_openmetrics(text: &str) {
    let Some(real) = installed() else { return };
    let mut parser = python(&real)
        .arg(fixture("parse_metrics.py"))
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .stderr(Stdio::piped())
        .spawn()
        .unwrap();
    parser
        .stdin
        .take()
        .unwrap()
        .write_all(text.as_bytes())
        .unwrap();
    let output = parser.wait_with_output().unwrap();
    let families = String::from_utf8_lossy(&output.stdout);
    let problem = String::from_utf8_lossy(&output.stderr);
    assert!(output.status.success(), "{problem}\n{text}");
    assert!(
        families.contains("parallax_probe_results counter"),
        "{families}"
    );
    assert!(families.contains("parallax_build info 1"), "{families}");
}

/// An agent continues to probe while the coordinator is down, and later uploads each result once.
/// The restarted coordinator's counters start from zero.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn restarted_coordinator_receives_the_results_it_missed() {
    let server = Server::start(Options::new(Dialect::Modern)).await.unwrap();
    let coordinator = Coordinator::start().await;
    let agent = Agent::start(&coordinator, "eu-1", "eu").await;
    coordinator.put("docs", &spec(&server.url())).await;
    coordinator.until_state("docs", "eu", "ok").await;
    let before = Counted::read(&coordinator).await;
    let coordinator = coordinator.stop().await;
    let seen = server.log().methods()["tools/list"];
    eventually("the agent probes again", || {
        server.log().methods()["tools/list"] > seen
    })
    .await;
    let coordinator = coordinator.start().await;
    coordinator.until_connected("eu-1").await;
    agent.stop().await;
    let counted = before.plus(Counted::read(&coordinator).await);
    counted.assert_matches(server.log().methods()["tools/list"]);
    let gaps = coordinator
        .metric("parallax_coordinator_gap_records_total")
        .await;
    assert_eq!(gaps, Some(0.0), "nothing was lost");
    coordinator.stop().await;
}

/// An agent without a state directory starts a new spool on each run. Its first records must not be
/// mistaken for duplicates from the previous run.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn results_from_a_new_spool_are_counted() {
    let server = Server::start(Options::new(Dialect::Modern)).await.unwrap();
    let coordinator = Coordinator::start().await;
    coordinator.put("docs", &spec(&server.url())).await;
    for _run in 1..=2 {
        let agent = Agent::start(&coordinator, "eu-1", "eu").await;
        let seen = server
            .log()
            .methods()
            .get("tools/list")
            .copied()
            .unwrap_or_default();
        eventually("the agent probes", || {
            let now = server.log().methods().get("tools/list").copied();
            now.is_some_and(|now| now > seen)
        })
        .await;
        agent.stop().await;
        let counted = Counted::read(&coordinator).await;
        counted.assert_matches(server.log().methods()["tools/list"]);
    }
    coordinator.stop().await;
}

/// An agent that restarts while the coordinator is down probes from its stored schedule, and later
/// uploads the results of both runs.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn agent_restart_during_coordinator_outage_loses_nothing() {
    let folder = tempfile::tempdir().unwrap();
    let state = || folder.path().join("state");
    let server = Server::start(Options::new(Dialect::Modern)).await.unwrap();
    let probed = || {
        let listed = server.log().methods().get("tools/list").copied();
        listed.unwrap_or_default()
    };
    let coordinator = Coordinator::start().await;
    let agent = Agent::start_in(&coordinator, "eu-1", "eu", Some(state())).await;
    let mut monitor = spec(&server.url());
    // Any header value may be a secret. A credential header would also trigger unauthenticated
    // checks, which the server would count although they are not probes.
    monitor["headers"] = json!({ "X-Route": "s3cret" });
    coordinator.put("docs", &monitor).await;
    coordinator.until_state("docs", "eu", "ok").await;
    let before = Counted::read(&coordinator).await;
    let coordinator = coordinator.stop().await;
    let seen = probed();
    eventually("the agent probes again", || probed() > seen).await;
    agent.stop().await;

    let agent = Agent::restart(state());
    let seen = probed();
    eventually("the restarted agent probes", || probed() > seen).await;
    let coordinator = coordinator.start().await;
    // An agent that stops before its report stream is open leaves its records on disk. The clock
    // offset comes from a heartbeat on that stream, so it shows that the stream is open.
    let reports = |agents: &Value| agents[0]["clock_offset_seconds"].is_number();
    coordinator.until("the agent reports", reports).await;
    agent.stop().await;
    before
        .plus(Counted::read(&coordinator).await)
        .assert_matches(probed());
    for file in std::fs::read_dir(folder.path().join("state")).unwrap() {
        let bytes = std::fs::read(file.unwrap().path()).unwrap();
        assert!(!bytes.windows(6).any(|part| part == b"s3cret"));
    }
    coordinator.stop().await;
}

/// An agent whose state directory is restored or copied reuses sequence numbers. Its new results
/// must still be counted, each exactly once.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn agent_restored_from_a_backup_loses_nothing() {
    let folder = tempfile::tempdir().unwrap();
    let (state, backup) = (folder.path().join("state"), folder.path().join("backup"));
    let copy = |from: &Path, to: &Path| {
        std::fs::create_dir_all(to).unwrap();
        for file in std::fs::read_dir(from).unwrap() {
            let file = file.unwrap();
            std::fs::copy(file.path(), to.join(file.file_name())).unwrap();
        }
    };
    let server = Server::start(Options::new(Dialect::Modern)).await.unwrap();
    let probed = || server.log().methods()["tools/list"];
    let coordinator = Coordinator::start().await;
    let agent = Agent::start_in(&coordinator, "eu-1", "eu", Some(state.clone())).await;
    coordinator.put("docs", &spec(&server.url())).await;
    coordinator.until_state("docs", "eu", "ok").await;
    agent.stop().await;
    copy(&state, &backup);
    for _run in 0..2 {
        let seen = probed();
        let agent = Agent::restart(state.clone());
        coordinator.until_connected("eu-1").await;
        eventually("the agent probes", || probed() > seen).await;
        agent.stop().await;
        Counted::read(&coordinator).await.assert_matches(probed());
        copy(&backup, &state);
    }
    coordinator.stop().await;
}

/// While the coordinator's disk is full, it still receives results and evaluates them. Once there
/// is space, it stores those results and counts each once.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn full_store_does_not_stop_evaluation_or_lose_results() {
    let server = Server::start(Options::new(Dialect::Modern)).await.unwrap();
    let flaky = Server::start(Options::new(Dialect::Modern)).await.unwrap();
    let coordinator = Coordinator::start().await;
    let agent = Agent::start(&coordinator, "eu-1", "eu").await;
    let revoked_agent = Agent::start(&coordinator, "us-1", "us").await;
    coordinator.until_connected("us-1").await;
    let in_europe = |url: &str| {
        let mut spec = spec(url);
        spec["regions"] = json!(["eu"]);
        spec
    };
    coordinator.put("docs", &in_europe(&server.url())).await;
    coordinator.put("shop", &in_europe(&flaky.url())).await;
    coordinator.until_state("docs", "eu", "ok").await;
    coordinator.until_state("shop", "eu", "ok").await;
    let until_store_ok = async |expected: f64| {
        let name = "parallax_coordinator_store_ok";
        let read = async || coordinator.metric(name).await;
        wait::value(30, name, read, |is_ok| *is_ok == Some(expected)).await;
    };
    until_store_ok(1.0).await;
    coordinator.memory().set_full(true);
    until_store_ok(0.0).await;
    // The revocation takes effect even though it cannot be stored yet.
    let revoke = "/api/v1/agents/us-1/revoke";
    let revoked = coordinator.call("POST", revoke, "").await;
    assert_eq!(revoked.status, 503, "{}", revoked.body);
    let is_disconnected = |agents: &Value| agents[1]["connected"] == false;
    coordinator
        .until("the revoked agent is disconnected", is_disconnected)
        .await;
    flaky.script(|script| script.status = Some(502));
    coordinator.until_state("shop", "eu", "failing").await;
    flaky.script(|script| script.status = None);
    coordinator.until_state("shop", "eu", "ok").await;
    coordinator.memory().set_full(false);
    until_store_ok(1.0).await;
    let seen = server.log().methods()["tools/list"];
    eventually("the agent probes again", || {
        server.log().methods()["tools/list"] > seen
    })
    .await;
    coordinator.until_connected("eu-1").await;
    assert_eq!(coordinator.call("POST", revoke, "").await.status, 204);
    revoked_agent.stop().await;
    agent.stop().await;
    let counted = Counted::read(&coordinator).await;
    counted.assert_matches(server.log().methods()["tools/list"]);
    let gaps = "parallax_coordinator_gap_records_total";
    assert_eq!(coordinator.metric(gaps).await, Some(0.0));
    coordinator.stop().await;
}

/// When an agent shares the coordinator's full disk, it needs a new spool while nothing can be stored.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn full_store_pages_and_accepts_a_new_spool() {
    let folder = tempfile::tempdir().unwrap();
    let server = Server::start(Options::new(Dialect::Modern)).await.unwrap();
    let pager = Receiver::start(Service::PagerDuty).await.unwrap();
    let coordinator = Coordinator::start().await;
    let channel = pager.channel().to_string();
    coordinator
        .call("PUT", "/api/v1/channels/pager", &channel)
        .await;
    let state = folder.path().join("state");
    let agent = Agent::start_in(&coordinator, "eu-1", "eu", Some(state.clone())).await;
    coordinator.put("docs", &spec(&server.url())).await;
    coordinator.until_state("docs", "eu", "ok").await;
    agent.stop().await;

    coordinator.memory().set_full(true);
    std::fs::remove_file(state.join("state.redb")).unwrap();
    server.script(|script| script.status = Some(502));
    let agent = Agent::start_by(agent::Config {
        state_dir: Some(state),
        ..config()
    });
    coordinator.until_state("docs", "eu", "failing").await;
    eventually("the pager receives the alert", || {
        pager
            .messages()
            .iter()
            .any(|it| it.headline().contains("cannot page"))
    })
    .await;
    coordinator.memory().set_full(false);
    agent.stop().await;
    coordinator.stop().await;
}

/// An agent that cannot open its spool buffers in memory, and the API reports that.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn agent_probes_even_if_its_spool_cannot_be_opened() {
    let folder = tempfile::tempdir().unwrap();
    let server = Server::start(Options::new(Dialect::Modern)).await.unwrap();
    let coordinator = Coordinator::start().await;
    let state = folder.path().join("state");
    let agent = Agent::start_in(&coordinator, "eu-1", "eu", Some(state.clone())).await;
    coordinator.until_connected("eu-1").await;
    agent.stop().await;
    // Leave the identity readable but make the spool impossible to open.
    std::fs::remove_file(state.join("state.redb")).unwrap();
    std::fs::create_dir(state.join("state.redb")).unwrap();
    let agent = Agent::restart(state);
    coordinator.put("docs", &spec(&server.url())).await;
    coordinator.until_state("docs", "eu", "ok").await;
    let agents = coordinator.call("GET", "/api/v1/agents", "").await.json();
    assert_eq!(agents["agents"][0]["spool_in_memory"], true, "{agents:#}");
    agent.stop().await;
    coordinator.stop().await;
}

/// The server supports both protocol eras. A monitor that requests the legacy era must not make the
/// agent treat the server as legacy for another monitor.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn era_of_one_monitor_does_not_affect_another() {
    let server = Server::start(Options::new(Dialect::Dual)).await.unwrap();
    let coordinator = Coordinator::start().await;
    let agent = Agent::start(&coordinator, "eu-1", "eu").await;
    let mut old = spec(&server.url());
    old["era"] = json!("legacy");
    coordinator.put("old", &old).await;
    coordinator.until_state("old", "eu", "ok").await;
    coordinator.put("any", &spec(&server.url())).await;
    let any = coordinator.until_state("any", "eu", "ok").await;
    assert_eq!(any["agents"][0]["era"], "modern", "{any:#}");
    let old = coordinator.until_state("old", "eu", "ok").await;
    assert_eq!(old["agents"][0]["era"], "legacy", "{old:#}");
    agent.stop().await;
    coordinator.stop().await;
}

/// The coordinator's counts for `docs` in `eu`: successful probes, and probes cancelled because
/// their agent stopped.
#[derive(Debug, Default, Clone, Copy)]
struct Counted {
    ok: f64,
    cancelled: f64,
}

impl Counted {
    async fn read(coordinator: &Coordinator) -> Self {
        let series_name = |outcome: &str, reason: &str| {
            format!(
                "parallax_probe_results_total{{monitor=\"docs\",region=\"eu\",outcome=\"{outcome}\",reason=\"{reason}\"}}"
            )
        };
        let ok = coordinator.metric(&series_name("ok", "")).await;
        let cancelled = coordinator
            .metric(&series_name("inconclusive", "cancelled"))
            .await;
        Self {
            ok: ok.unwrap_or_default(),
            cancelled: cancelled.unwrap_or_default(),
        }
    }

    fn plus(self, other: Self) -> Self {
        Self {
            ok: self.ok + other.ok,
            cancelled: self.cancelled + other.cancelled,
        }
    }

    /// Asserts that the server logged every successful probe, and otherwise only cancelled ones.
    fn assert_matches(self, probed: u64) {
        let probed = probed as f64;
        let all = self.ok <= probed && probed <= self.ok + self.cancelled;
        assert!(all, "{self:?} counted, {probed} probed");
    }
}

#[tokio::test]
async fn agent_address_policy_blocks_private_target() {
    let target = Decoy::bind((Decoy::IP, 0)).unwrap();
    let coordinator = Coordinator::start().await;
    let token = coordinator.token("eu-1", "eu").await;
    let config = agent::Config {
        token: Some(token.parse().unwrap()),
        allow: Vec::new(),
        ..config()
    };
    let stop = tokio_util::sync::CancellationToken::new();
    let running = tokio::spawn(agent::run(config.check().unwrap(), stop.clone()));
    let url = format!("http://{}/mcp", target.address());
    coordinator.put("docs", &spec(&url)).await;
    let unknown = coordinator
        .until_region("docs", "eu", |region| region["reason"] == "agent_fault")
        .await;
    assert_eq!(unknown["state"], "unknown");
    assert_eq!(
        unknown["agents"][0]["outcome"]["reason"],
        "dns_blocked_addr"
    );
    assert_eq!(target.connections(), 0);
    stop.cancel();
    running.await.unwrap().unwrap();
    coordinator.stop().await;
}
