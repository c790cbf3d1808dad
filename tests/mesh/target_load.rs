//! The load that the mesh puts on targets, and how it backs off when they rate-limit it.

mod call_quota;

use model::{EraPolicy, MonitorDefinition, Profile};
use serde_json::{Value, json};
use support::Probe;
use support::mesh::{Agent, Coordinator, config};
use support::wait;
use testbed::server::{Dialect, Options, Server};

const CONTACT: &str = "https://example.com/monitoring";
const REGIONS: [&str; 3] = ["eu", "us", "ap"];

async fn agents(coordinator: &Coordinator) -> Vec<Agent> {
    let mut agents = Vec::new();
    for region in REGIONS {
        let token = coordinator.token_at(region, region, region).await;
        agents.push(Agent::start_by(agent::Config {
            token: Some(token.parse().unwrap()),
            contact: CONTACT.parse().unwrap(),
            ..config()
        }));
    }
    agents
}

async fn stop(agents: Vec<Agent>, coordinator: Coordinator) {
    for agent in agents {
        agent.stop().await;
    }
    coordinator.stop().await;
}

fn requests(server: &Server) -> u64 {
    server.log().methods().values().sum()
}

/// The estimate that rate limits and `parallax apply` use matches what the server receives.
#[tokio::test]
async fn requests_per_probe_estimate_matches_the_server_log() {
    let table = [
        (Dialect::Legacy, EraPolicy::Auto, Profile::Standard, 7),
        (Dialect::Legacy, EraPolicy::Legacy, Profile::Standard, 6),
        (Dialect::Legacy, EraPolicy::Auto, Profile::Strict, 18),
        (Dialect::Modern, EraPolicy::Modern, Profile::Standard, 2),
        (Dialect::Modern, EraPolicy::Modern, Profile::Strict, 12),
    ];
    for (dialect, era, profile, expected) in table {
        let server = Server::start(Options::new(dialect)).await.unwrap();
        let mut probe = Probe::of(&server.url());
        let mut spec = MonitorDefinition::new(probe.plan.url.clone());
        (spec.era, spec.profile) = (era, profile);
        (probe.plan.era, probe.plan.profile) = (era, profile);
        assert_eq!(spec.requests_per_probe(), expected);
        let (report, _) = probe.run().await;
        let seen = u32::try_from(requests(&server)).unwrap();
        assert_eq!(seen, expected, "{dialect:?} {era} {}", report.summary);
    }
}

/// After a 429 with `Retry-After`, no agent sends a request until that time. The verdict is
/// `rate_limited`, and the paused agents are not treated as silent.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn all_agents_pause_until_retry_after_has_passed() {
    let server = Server::start(Options::new(Dialect::Modern)).await.unwrap();
    let coordinator = Coordinator::start().await;
    let agents = agents(&coordinator).await;
    let spec = json!({
        "url": server.url(), "era": "modern", "interval": "10s", "step_timeout": "2s",
        "total_timeout": "5s",
    });
    coordinator.put("docs", &spec).await;
    coordinator.until_verdict("docs", "up").await;
    for region in REGIONS {
        coordinator.until_state("docs", region, "ok").await;
    }
    let agent = format!("parallax/{} (+{CONTACT})", env!("CARGO_PKG_VERSION"));
    assert_eq!(server.log().user_agents(), [agent].into());

    server.script(|script| {
        script.status = Some(429);
        script.retry_after = Some("45".to_owned());
    });
    coordinator.until_verdict("docs", "rate_limited").await;
    for region in REGIONS {
        until_paused(&coordinator, region, 1.0).await;
    }
    let before = requests(&server);
    for region in REGIONS {
        until_paused(&coordinator, region, 2.0).await;
    }
    assert_eq!(
        requests(&server),
        before,
        "no requests are sent during the pause"
    );
    let status = coordinator.status("docs").await;
    assert_eq!(status["verdict"], "rate_limited", "{status:#}");
    assert!(
        coordinator
            .metric("parallax_coordinator_holds_told_total")
            .await
            >= Some(1.0)
    );

    server.script(|script| (script.status, script.retry_after) = (None, None));
    coordinator.until_verdict("docs", "up").await;
    assert!(requests(&server) > before);
    let changes = coordinator.until_transitions("docs", 3).await.into_iter();
    let verdicts: Vec<String> = changes.map(|(verdict, ..)| verdict).collect();
    assert_eq!(verdicts, ["up", "rate_limited", "up"]);
    stop(agents, coordinator).await;
}

/// Waits up to a minute until a region has skipped `min_slots` slots because of a pause.
async fn until_paused(coordinator: &Coordinator, region: &str, min_slots: f64) {
    let series = format!(
        "parallax_probe_missed_total{{monitor=\"docs\",region=\"{region}\",reason=\"held\"}}"
    );
    wait::until(60, &series, async || {
        coordinator.metric(&series).await >= Some(min_slots)
    })
    .await;
}

/// Two monitors of one server may send only ten requests per minute in total. Both are throttled,
/// which the CLI, status and metrics report, until one of them is deleted.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn monitors_over_the_origin_limit_are_throttled_and_reported() {
    let server = Server::start(Options::new(Dialect::Modern)).await.unwrap();
    let coordinator = Coordinator::start_with_rate_limit(10).await;
    let agent = Agent::start(&coordinator, "eu-1", "eu").await;
    coordinator.until_connected("eu-1").await;
    let monitors = |second: &str| {
        let url = server.url();
        let one = |name: &str, query: &str| {
            json!({ "name": name, "url": format!("{url}{query}"), "era": "modern",
                "interval": "15s" })
        };
        let two = (!second.is_empty()).then(|| one(second, "?two"));
        let all: Vec<Value> = [Some(one("one", "")), two].into_iter().flatten().collect();
        json!({ "monitors": all }).to_string()
    };
    let (stdout, stderr) = apply(&coordinator, &monitors("")).await;
    assert_eq!(stdout, "created    one  8 requests/min from 1 agent\n");
    // There is an unrelated warning that one agent is not a quorum.
    assert!(!stderr.contains("requests/min"), "{stderr}");
    coordinator.until_state("one", "eu", "ok").await;
    let load = coordinator.status("one").await["load"].clone();
    assert_eq!(load["thinned"], Value::Null, "{load}");

    let (stdout, stderr) = apply(&coordinator, &monitors("two")).await;
    // Two requests every 24 s make five per minute.
    assert_eq!(
        stdout,
        "unchanged  one\ncreated    two  5 requests/min from 1 agent\n"
    );
    assert!(
        stderr
            .contains("warning: two: throttled: each agent probes every 24s instead of every 15s")
    );
    let load = coordinator.status("one").await["load"].clone();
    let expected = json!({
        "requests_per_minute": 5.0, "agents": 1, "requests_per_probe": 2, "cap": 10,
        "origin_requests_per_minute": 10.0, "thinned": { "interval": "24s", "from": "15s" },
    });
    assert_eq!(load, expected);
    let metric = async |name: &str| {
        let series = format!("parallax_monitor_{name}{{monitor=\"one\"}}");
        coordinator.metric(&series).await.unwrap()
    };
    assert!((metric("interval_seconds").await - 24.0).abs() < 1e-9);
    assert!((metric("thinned").await - 1.0).abs() < 1e-9);
    // A throttled monitor is still probed at its longer interval.
    coordinator.until_state("two", "eu", "ok").await;

    let deleted = coordinator.call("DELETE", "/api/v1/monitors/two", "").await;
    assert_eq!(deleted.status, 204);
    let load = coordinator.status("one").await["load"].clone();
    assert_eq!(load["thinned"], Value::Null, "{load}");
    let mut capped: Value = serde_json::from_str(&monitors("")).unwrap();
    let mut capped = capped["monitors"][0].take();
    capped.as_object_mut().unwrap().remove("name");
    capped["max_requests_per_minute"] = json!(4);
    let response = coordinator.put("one", &capped).await.json();
    assert_eq!(response["load"]["cap"], 4, "{response:#}");
    assert_eq!(response["load"]["thinned"]["interval"], "30s");
    capped["max_requests_per_minute"] = json!(0);
    let refused = coordinator.put("one", &capped).await;
    assert_eq!(refused.status, 422);
    assert!(refused.body.contains("/max_requests_per_minute"));
    agent.stop().await;
    coordinator.stop().await;
}

/// Runs `parallax apply` on a JSON document and returns stdout and stderr.
async fn apply(coordinator: &Coordinator, text: &str) -> (String, String) {
    let cli = coordinator.cli().file("m.json", text);
    let run = cli.run("apply -f m.json").await.assert_status(0);
    (run.stdout, run.stderr)
}
