//! The life cycle of gates: repeats, restarts, overrides, interruptions and armed gates.

use serde_json::{Value, json};
use support::mesh::{Agent, Coordinator, config};
use support::wait;
use testbed::server::{Dialect, Options, Server};

use super::{coordinator_with, events, get, post, until, webhook};

/// Two independent agents that probe the monitor `docs` once an hour.
struct Scene {
    coordinator: Coordinator,
    server: Server,
    _agents: Vec<Agent>,
}

impl Scene {
    async fn start() -> Self {
        let coordinator = Coordinator::start_with_rate_limit(100_000).await;
        let server = Server::start(Options::new(Dialect::Modern)).await.unwrap();
        let mut agents = Vec::new();
        for (name, region, provider) in [("eu-a", "eu", "a"), ("us-b", "us", "b")] {
            let token = coordinator.token_at(name, region, provider).await;
            let token = Some(token.parse().unwrap());
            agents.push(Agent::start_by(agent::Config { token, ..config() }));
            coordinator.until_connected(name).await;
        }
        // These shares need only a dozen probes for a promotion.
        let gate = json!({
            "interval": "1s", "warmup": "1s", "for": "3s", "timeout": "2m",
            "error_rate": { "acceptable": 0.05, "limit": 0.3 },
        });
        let spec = json!({ "url": server.url(), "interval": "1h", "gate": gate });
        assert_eq!(coordinator.put("docs", &spec).await.status, 201);
        Self {
            coordinator,
            server,
            _agents: agents,
        }
    }
}

/// Starts a gate for `docs`, and returns its route.
async fn start(coordinator: &Coordinator, mut request: Value) -> String {
    request["monitor"] = json!("docs");
    let response = post(coordinator, "gates", request).await;
    assert_eq!(response.status, 201, "{}", response.body);
    format!("gates/{}", response.json()["id"])
}

async fn decided(coordinator: &Coordinator, route: &str, decision: &str) -> Value {
    let gate = until(coordinator, route, |gate| gate["decision"] != "pending").await;
    assert_eq!(gate["decision"], decision, "{gate:#}");
    gate
}

async fn until_load(coordinator: &Coordinator, requests_per_minute: impl Fn(f64) -> bool) {
    let series = r#"parallax_monitor_scheduled_requests_per_minute{monitor="docs"}"#;
    wait::until(30, "a new schedule", async || {
        requests_per_minute(coordinator.metric(series).await.unwrap())
    })
    .await;
}

fn probes(gate: &Value) -> u64 {
    gate["evidence"]["errors"]["probes"].as_u64().unwrap()
}

#[tokio::test]
async fn repeated_request_polls_one_gate_and_each_decision_is_sent_once() {
    let coordinator = coordinator_with(&["docs"]).await;
    let receiver = webhook(&coordinator).await;
    let request = json!({ "monitor": "docs", "key": "7c5d-1", "version": "2" });
    assert_eq!(
        post(&coordinator, "gates", request.clone()).await.status,
        201
    );
    let gate = get(&coordinator, "gates/1?wait=25s").await;
    assert_eq!(gate["decision"], "inconclusive");
    assert_eq!(gate["why"], "No agent is assigned to the monitor.");
    let repeated = post(&coordinator, "gates", request.clone()).await;
    assert_eq!((repeated.status, repeated.json()), (200, gate));

    for _ in 0..2 {
        let body = json!({ "decision": "promote", "reason": "checked by hand" });
        let overridden = post(&coordinator, "gates/1/override", body).await.json();
        assert_eq!(overridden["override"]["previous"], "inconclusive");
    }
    assert_eq!(
        post(&coordinator, "gates", request).await.json()["decision"],
        "promote"
    );
    let next = start(&coordinator, json!({ "version": "3" })).await;
    assert_eq!(
        decided(&coordinator, &next, "inconclusive").await["last_promoted_version"],
        "2"
    );
    let expected = [
        "gate.inconclusive 1",
        "gate.inconclusive 2",
        "gate.promote 1",
    ];
    assert_eq!(events(&receiver, 3).await, expected);
}

#[tokio::test]
async fn gate_continues_after_a_restart_and_its_extra_probes_are_not_history() {
    let mut scene = Scene::start().await;
    let deploy = json!({ "monitors": ["docs"], "version": "2" });
    assert_eq!(
        post(&scene.coordinator, "deploys", deploy).await.status,
        201
    );
    let route = start(&scene.coordinator, json!({ "expect_version": "2" })).await;
    let before = until(&scene.coordinator, &route, |gate| probes(gate) >= 8).await;
    assert_eq!(
        (&before["interval_ms"], &before["deploy"]),
        (&json!(1000), &json!(1))
    );
    assert_eq!(before["evidence"]["version_seen"], false);

    scene.coordinator = scene.coordinator.stop().await.start().await;
    let coordinator = &scene.coordinator;
    let resumed = until(coordinator, &route, |gate| probes(gate) > probes(&before)).await;
    assert_eq!(resumed["decision"], "pending");
    scene
        .server
        .script(|script| script.version = "2".to_owned());
    let gate = decided(coordinator, &route, "promote").await;
    until_load(coordinator, |rate| rate < 1.0).await;

    let detail = get(coordinator, "deploys/1").await;
    let rows = detail["comparison"].as_array().unwrap();
    let regions: Vec<_> = rows.iter().map(|row| row["region"].as_str()).collect();
    assert_eq!(regions, [None, Some("eu"), Some("us")]);
    assert!(
        rows[0]["after"]["probes"].as_u64().unwrap() >= probes(&gate),
        "{detail:#}"
    );
    // The restart rolled up at least 8 probes. At most the first and one hourly probe of each agent
    // are regular.
    let history = until(coordinator, "monitors/docs/history?step=1m", |it| {
        it["as_of"].is_string()
    })
    .await;
    let results = history["total"]["results"].as_array().unwrap().iter();
    let recorded: u64 = results.map(|it| it["count"].as_u64().unwrap()).sum();
    assert!(recorded <= 6, "{history:#}");
    let changes = coordinator.transitions("docs").await;
    assert!(changes.iter().all(|(_, _, pages)| !pages), "{changes:?}");
}

#[tokio::test]
async fn armed_gate_rolls_back_after_its_promotion() {
    let Scene {
        coordinator,
        server,
        _agents,
    } = Scene::start().await;
    let receiver = webhook(&coordinator).await;
    let thresholds = json!([{ "error_rate": 0.5, "for": "3s" }]);
    let armed =
        |version| json!({ "version": version, "armed_for": "10m", "thresholds": thresholds });
    let first = start(&coordinator, armed("1")).await;
    assert!(decided(&coordinator, &first, "promote").await["armed_until"].is_string());
    let second = start(&coordinator, armed("2")).await;
    decided(&coordinator, &second, "promote").await;

    server.script(|script| script.status = Some(500));
    let gate = until(&coordinator, &second, |gate| gate["decision"] == "rollback").await;
    assert_eq!(gate["last_promoted_version"], "1");
    let first = get(&coordinator, &first).await;
    assert_eq!(
        (&first["decision"], &first["armed_until"]),
        (&json!("promote"), &Value::Null)
    );
    assert_eq!(
        events(&receiver, 3).await,
        ["gate.promote 1", "gate.promote 2", "gate.rollback 2"]
    );
    assert_eq!(
        receiver.messages()[2].json["data"]["last_promoted_version"],
        "1"
    );
}

/// With these shares, two agents need a hundred rounds for a statistical rollback.
#[tokio::test]
async fn outage_pages_during_a_gate_and_rolls_it_back() {
    let scene = Scene::start().await;
    let coordinator = &scene.coordinator;
    let spec = json!({ "url": scene.server.url(), "interval": "1h", "accept_weak": true });
    assert_eq!(coordinator.put("docs", &spec).await.status, 200);
    let shares = json!({ "acceptable": 0.45, "limit": 0.5 });
    let rules = json!({ "interval": "1s", "warmup": "1s", "error_rate": shares });
    let route = start(coordinator, rules).await;
    until(coordinator, &route, |gate| probes(gate) >= 4).await;
    scene.server.script(|script| script.status = Some(500));
    let gate = decided(coordinator, &route, "rollback").await;
    let why = gate["why"].as_str().unwrap();
    assert!(
        why.starts_with("An outage began after the warm-up."),
        "{why}"
    );
    assert!(why.contains("The latest error was HTTP 500"), "{why}");
    until_load(coordinator, |rate| rate < 1.0).await;
    let changes = coordinator.transitions("docs").await;
    let pages = changes.iter().filter(|(_, _, pages)| *pages);
    assert_eq!(pages.count(), 1, "{changes:?}");
    let status = get(coordinator, "monitors/docs/status").await;
    assert_eq!(status["verdict"], "outage", "{status:#}");
}

#[tokio::test]
async fn request_without_a_key_follows_the_latest_deploy_and_each_attempt_has_an_event() {
    let coordinator = coordinator_with(&["docs"]).await;
    let receiver = webhook(&coordinator).await;
    let decide = async |route: &str, decision: &str| {
        decided(&coordinator, route, "inconclusive").await;
        let body = json!({ "decision": decision, "reason": "test" });
        let response = post(&coordinator, &format!("{route}/override"), body).await;
        response.json()["deploy"].as_u64()
    };
    for (id, decision) in [(1, "promote"), (2, "rollback")] {
        let deploy = json!({ "monitors": ["docs"], "version": id.to_string() });
        post(&coordinator, "deploys", deploy).await;
        let route = start(&coordinator, json!({})).await;
        assert_eq!(decide(&route, decision).await, Some(id));
        let polled = post(&coordinator, "gates", json!({ "monitor": "docs" })).await;
        assert_eq!(polled.json()["decision"], decision);
    }
    let retry = start(&coordinator, json!({ "version": "2" })).await;
    assert_eq!(decide(&retry, "rollback").await, None);
    for key in ["unmarked-1", "unmarked-2"] {
        let route = start(&coordinator, json!({ "key": key })).await;
        assert_eq!(decide(&route, "rollback").await, None);
    }
    let mut events = events(&receiver, 12).await;
    events.retain(|event| event.starts_with("gate.rollback"));
    let expected = [2, 3, 4, 5].map(|id| format!("gate.rollback {id}"));
    assert_eq!(events, expected);
}

#[tokio::test]
async fn gate_ends_early_if_its_version_is_replaced_or_it_is_strict_and_has_one_agent() {
    let scene = Scene::start().await;
    let coordinator = &scene.coordinator;
    let deploy = |version| json!({ "monitors": ["docs"], "version": version });
    post(coordinator, "deploys", deploy("1")).await;
    let route = start(coordinator, json!({ "for": "2m" })).await;
    until(coordinator, &route, |gate| probes(gate) > 0).await;
    post(coordinator, "deploys", deploy("2")).await;
    let gate = decided(coordinator, &route, "inconclusive").await;
    assert_eq!(
        gate["why"],
        "A later deploy has started. The server reported version 1."
    );

    let spec =
        json!({ "url": scene.server.url(), "regions": ["eu"], "policy": { "strict": true } });
    assert_eq!(coordinator.put("docs", &spec).await.status, 200);
    let route = start(coordinator, json!({ "warmup": "1h" })).await;
    let gate = decided(coordinator, &route, "inconclusive").await;
    assert!(gate["why"].to_string().contains("two agents"), "{gate:#}");
}

#[tokio::test]
async fn request_cap_lengthens_the_interval_and_the_default_timeout() {
    let scene = Scene::start().await;
    let coordinator = &scene.coordinator;
    let spec = json!({ "url": scene.server.url(), "max_requests_per_minute": 20 });
    assert_eq!(coordinator.put("docs", &spec).await.status, 200);
    let gate = get(coordinator, &start(coordinator, json!({})).await).await;
    let time = |name: &str| -> jiff::Timestamp {
        gate["evidence"][name].as_str().unwrap().parse().unwrap()
    };
    let timeout_ms = time("timeout_at").as_millisecond() - time("warmup_until").as_millisecond();
    let interval_ms = gate["interval_ms"].as_i64().unwrap();
    // Without one of the two providers, one agent must supply 73 faultless probes.
    assert!(
        interval_ms > 10_000 && timeout_ms > 73 * interval_ms,
        "{gate:#}"
    );
    let short = start(coordinator, json!({ "key": "short", "timeout": "10m" })).await;
    let why = get(coordinator, &short).await["why"].to_string();
    assert!(why.contains("longer than the timeout"), "{why}");
}

#[tokio::test]
async fn breaking_drift_rolls_back() {
    let Scene {
        coordinator,
        server,
        _agents,
    } = Scene::start().await;
    let route = start(&coordinator, json!({ "for": "2m" })).await;
    until(&coordinator, "monitors/docs/contract", |contract| {
        contract["pin"].is_object()
    })
    .await;
    let tool = json!({ "name": "other", "inputSchema": { "type": "object" } });
    server.script(|script| script.tools = Some(vec![tool]));
    let gate = decided(&coordinator, &route, "rollback").await;
    assert!(
        gate["why"].as_str().unwrap().contains("breaking"),
        "{gate:#}"
    );
}

#[tokio::test]
async fn maintenance_pause_and_deletion_make_a_gate_inconclusive() {
    let Scene {
        coordinator,
        server,
        _agents,
    } = Scene::start().await;
    let paused = json!({ "url": server.url(), "paused": true }).to_string();
    for (word, method, suffix, body) in [
        ("maintenance", "PUT", "/maintenance", r#"{"for":"1h"}"#),
        ("paused", "PUT", "", &*paused),
        ("deleted", "DELETE", "", ""),
    ] {
        let route = start(&coordinator, json!({ "key": word, "for": "2m" })).await;
        until(&coordinator, &route, |gate| {
            gate["evidence"]["regions"][0].is_object()
        })
        .await;
        let response = coordinator
            .call(method, &format!("/api/v1/monitors/docs{suffix}"), body)
            .await;
        assert!(response.status < 300, "{}", response.body);
        let gate = decided(&coordinator, &route, "inconclusive").await;
        assert!(gate["why"].as_str().unwrap().contains(word), "{gate:#}");
        coordinator
            .call("DELETE", "/api/v1/monitors/docs", "")
            .await;
        coordinator
            .put("docs", &json!({ "url": server.url() }))
            .await;
    }
}

#[tokio::test]
async fn running_gates_are_bounded_and_an_override_ends_one() {
    let Scene {
        coordinator,
        server: _server,
        _agents,
    } = Scene::start().await;
    for n in 0..8 {
        start(&coordinator, json!({ "key": n.to_string(), "for": "2m" })).await;
    }
    let refused = post(&coordinator, "gates", json!({ "monitor": "docs" })).await;
    assert_eq!(refused.status, 429, "{}", refused.body);
    until_load(&coordinator, |rate| rate > 100.0).await;
    for id in 1..=8 {
        let body = json!({ "decision": "rollback", "reason": "abandoned" });
        post(&coordinator, &format!("gates/{id}/override"), body).await;
    }
    until_load(&coordinator, |rate| rate < 1.0).await;
    assert_eq!(
        coordinator
            .metric("parallax_coordinator_gates_running ")
            .await,
        Some(0.0)
    );
    assert_eq!(get(&coordinator, "gates/8").await["decision"], "rollback");
}

#[tokio::test]
async fn a_new_attempt_with_an_old_key_gets_a_new_gate() {
    attempt_again(&["c", "d", "c"], &[]).await;
}

#[tokio::test]
async fn an_attempt_after_an_outage_or_a_recovery_gets_a_new_gate() {
    let changes = [(Some(500), "outage", "rollback"), (None, "up", "promote")];
    attempt_again(&["c"], &changes).await;
}

/// Promotes each version, and then tries `c` after each change of the server's status.
async fn attempt_again(versions: &[&str], changes: &[(Option<u16>, &str, &str)]) {
    let scene = Scene::start().await;
    let coordinator = &scene.coordinator;
    let mut spec = get(coordinator, "monitors/docs").await["spec"].take();
    (spec["interval"], spec["accept_weak"]) = (json!("10s"), json!(true));
    assert_eq!(coordinator.put("docs", &spec).await.status, 200);
    // A baseline without probes leaves latency untested. That test would depend on the machine's
    // load, and need six times as many probes for each promotion.
    let idle = json!({ "url": scene.server.url(), "paused": true });
    assert_eq!(coordinator.put("idle", &idle).await.status, 201);
    let attempt = async |hash: &str, decision: &str| {
        let key = format!("{hash}-1");
        let request = json!({ "monitor": "docs", "version": hash, "key": key, "baseline": "idle" });
        let gate = decided(
            coordinator,
            &start(coordinator, request.clone()).await,
            decision,
        )
        .await;
        assert_eq!(
            post(coordinator, "gates", request).await.json()["id"],
            gate["id"]
        );
    };
    for hash in versions {
        attempt(hash, "promote").await;
    }
    for &(status, verdict, decision) in changes {
        scene.server.script(|script| script.status = status);
        until(coordinator, "monitors/docs/status", |it| {
            it["verdict"] == verdict
        })
        .await;
        attempt("c", decision).await;
    }
}

#[tokio::test]
async fn an_added_tool_that_an_application_rejects_rolls_back_and_degrades() {
    let Scene {
        coordinator,
        server,
        _agents,
    } = Scene::start().await;
    let tool = |name: &str, kind: &str| json!({ "name": name, "inputSchema": { "type": "object", "properties": { "p": { "type": kind } } } });
    server.script(|script| script.tools = Some(vec![tool("old", "string")]));
    let mut spec =
        json!({ "url": server.url(), "interval": "10s", "contract": { "degrade_on": [] } });
    coordinator.put("tools", &spec).await;
    let contract = until(&coordinator, "monitors/tools/contract", |it| {
        it["reviews"].is_array()
    })
    .await;
    assert_eq!(contract["reviews"][0]["findings"], json!([]));
    let gate = post(
        &coordinator,
        "gates",
        json!({ "monitor": "tools", "interval": "1s", "warmup": "1s", "for": "2m" }),
    )
    .await
    .json();
    server.script(|script| script.tools = Some(vec![tool("old", "string"), tool("new", "array")]));
    decided(&coordinator, &format!("gates/{}", gate["id"]), "rollback").await;
    until(&coordinator, "incidents?monitor=tools", |it| {
        it.to_string().contains("VS Code")
    })
    .await;
    let series = r#"parallax_tools_findings{monitor="tools",rule="vscode.array_items"}"#;
    assert_eq!(coordinator.metric(series).await, Some(1.0));
    coordinator.until_verdict("tools", "up").await;

    spec["required_clients"] = json!(["vscode"]);
    coordinator.put("tools", &spec).await;
    coordinator.until_verdict("tools", "degraded").await;
    let coordinator = coordinator.stop().await.start().await;
    let why = coordinator.status("tools").await["why"].to_string();
    assert!(why.contains("VS Code"), "{why}");
}

#[tokio::test]
async fn editing_the_token_limit_reclassifies_a_change() {
    let Scene {
        coordinator,
        server,
        _agents,
    } = Scene::start().await;
    let tool = |name: &str, words| json!({ "name": name, "description": "word ".repeat(words), "inputSchema": { "type": "object" } });
    server.script(|script| script.tools = Some(vec![tool("old", 1)]));
    let spec =
        |limit: u32| json!({ "url": server.url(), "interval": "10s", "max_tool_tokens": limit });
    coordinator.put("tools", &spec(200)).await;
    until(&coordinator, "monitors/tools/contract", |it| {
        it["reviews"].is_array()
    })
    .await;
    server.script(|script| script.tools = Some(vec![tool("old", 1), tool("new", 500)]));
    for (limit, is_breaking) in [(201, true), (2000, false), (202, true)] {
        coordinator.put("tools", &spec(limit)).await;
        until(&coordinator, "monitors/tools/contract", |it| {
            it.to_string().contains(r#""class":"breaking""#) == is_breaking
        })
        .await;
    }
}

#[tokio::test]
async fn an_unapproved_breaking_change_does_not_hide_the_next() {
    let Scene {
        coordinator,
        server,
        _agents,
    } = Scene::start().await;
    let offer = |names: &[&str]| {
        let tools = names
            .iter()
            .map(|it| json!({ "name": it, "inputSchema": { "type": "object" } }));
        server.script(|script| script.tools = Some(tools.collect()));
    };
    offer(&["a", "b", "c"]);
    coordinator
        .put("tools", &json!({ "url": server.url(), "interval": "10s" }))
        .await;
    until(&coordinator, "monitors/tools/contract", |it| {
        it["reviews"].is_array()
    })
    .await;
    offer(&["a", "b"]);
    coordinator.until_verdict("tools", "degraded").await;
    let gate = post(
        &coordinator,
        "gates",
        json!({ "monitor": "tools", "interval": "1s", "warmup": "1s", "for": "2m" }),
    )
    .await
    .json();
    offer(&["a"]);
    decided(&coordinator, &format!("gates/{}", gate["id"]), "rollback").await;
}
