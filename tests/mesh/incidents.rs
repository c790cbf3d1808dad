//! Incidents, from transitions to the API and channels.

use std::time::Duration;

use serde_json::{Value, json};
use store::{MemoryStore, Store as _, StoreError};
use support::http_client::send;
use support::mesh::{Agent, Coordinator, config};
use testbed::receivers::{Receiver, Service};
use testbed::server::{Dialect, Options, Server};

const PATH: &str = "/api/v1/incidents";

async fn eventually<T>(what: &str, find: impl AsyncFnMut() -> Option<T>) -> T {
    support::wait::found(90, what, find).await
}

async fn call(coordinator: &Coordinator, path: &str, body: &Value, status: u16) -> Value {
    let method = if body.is_null() { "GET" } else { "POST" };
    let body = if body.is_null() {
        String::new()
    } else {
        body.to_string()
    };
    let response = coordinator.call(method, path, &body).await;
    assert_eq!(response.status, status, "{path}: {}", response.body);
    response.json()
}

async fn list(coordinator: &Coordinator, query: &str) -> Vec<Value> {
    let page = call(coordinator, &format!("{PATH}?{query}"), &Value::Null, 200).await;
    page["incidents"].as_array().unwrap().clone()
}

async fn until(coordinator: &Coordinator, id: u64, condition: impl Fn(&Value) -> bool) -> Value {
    eventually(&format!("incident {id}"), async || {
        let response = coordinator.call("GET", &format!("{PATH}/{id}"), "").await;
        (response.status == 200)
            .then(|| response.json())
            .filter(&condition)
    })
    .await
}

/// Creates a monitor that no agent probes, so that the test supplies its transitions.
async fn monitor(coordinator: &Coordinator, name: &str, hosting: &str) {
    let spec = json!({ "url": format!("http://127.0.0.1:9/{name}"), "hosting": hosting });
    assert_eq!(coordinator.put(name, &spec).await.status, 201);
}

/// Stores a transition that happened `age` seconds ago, as the coordinator would.
async fn transition(store: &MemoryStore, monitor: &str, verdict: &str, age: i64) {
    let at = jiff::Timestamp::now().as_millisecond() - age * 1000;
    let row = json!({ "version": 1, "change": {
        "at": at, "since": at, "previous": "unknown", "verdict": verdict, "flags": [],
        "why": format!("The verdict is {verdict}"), "page": verdict == "outage",
        "evidence": {
            "rule": "1", "quorum": 3, "about": "protocol", "independent": 4,
            "independent_eligible": 4, "independent_failing": 4, "independent_ok": 0,
            "failing": [], "ok": [], "abstaining": [], "span_ms": 0, "explanations": [],
            "ttl_ms": 0,
        },
    }});
    let (id, mut fence) = (monitor.parse().unwrap(), 0);
    loop {
        let newest = store.transitions(&id, 1).await.unwrap();
        let number = newest.first().map_or(0, |(number, _)| *number);
        match store
            .transition(fence, &id, number, row.to_string().into())
            .await
        {
            Err(StoreError::Fenced { fence: current, .. }) => fence = current,
            stored => return assert!(stored.unwrap()),
        }
    }
}

async fn channel(coordinator: &Coordinator, name: &str, service: Service) -> Receiver {
    let receiver = Receiver::start(service).await.unwrap();
    let (path, spec) = (format!("/api/v1/channels/{name}"), receiver.channel());
    let response = coordinator.call("PUT", &path, &spec.to_string()).await;
    assert_eq!(response.status, 201, "{}", response.body);
    receiver
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn failing_server_opens_an_incident_with_evidence_and_its_deploy() {
    let server = Server::start(Options::new(Dialect::Modern)).await.unwrap();
    let coordinator = Coordinator::start().await;
    let mut agents = Vec::new();
    for name in ["eu", "us", "ap"] {
        let token = coordinator.token_at(name, name, name).await;
        agents.push(Agent::start_by(agent::Config {
            token: Some(token.parse().unwrap()),
            canaries: Vec::new(),
            ..config()
        }));
        coordinator.until_connected(name).await;
    }
    let mut spec = json!({
        "url": server.url(), "interval": "10s", "step_timeout": "2s", "total_timeout": "5s",
        "owner": "Docs team", "labels": { "team": "docs" },
    });
    coordinator.put("docs", &spec).await;
    coordinator.until_verdict("docs", "up").await;
    let deploy = json!({ "monitors": ["docs"], "version": "1.5.0" });
    call(&coordinator, "/api/v1/deploys", &deploy, 201).await;
    server.script(|script| script.status = Some(500));

    let incident = until(&coordinator, 1, |found| found["severity"] == "critical").await;
    assert_eq!(incident["title"], "docs is down", "{incident:#}");
    assert_eq!(incident["reason"], "server_5xx");
    assert_eq!(incident["deploy"]["version"], "1.5.0");
    assert_eq!(incident["members"][0]["owner"], "Docs team");
    assert_eq!(incident["members"][0]["labels"]["team"], "docs");
    let witnesses = incident["evidence"]["witnesses"].as_array().unwrap();
    let regions: Vec<_> = witnesses.iter().map(|witness| &witness["region"]).collect();
    assert_eq!(regions, ["ap", "eu", "us"]);
    let open = "parallax_incidents_open{kind=\"availability\",severity=\"critical\"}";
    assert_eq!(coordinator.metric(open).await, Some(1.0));

    spec["paused"] = json!(true);
    coordinator.put("docs", &spec).await;
    let incident = until(&coordinator, 1, |found| found["state"] == "resolved").await;
    assert_eq!(incident["members"][0]["state"], "paused");
    assert_eq!(coordinator.metric(open).await, Some(0.0));
    for agent in agents {
        agent.stop().await;
    }
    coordinator.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn hosting_fault_under_500_monitors_is_one_incident_and_one_opening_message() {
    let coordinator = Coordinator::start().await;
    let hook = channel(&coordinator, "hook", Service::Webhook).await;
    let pager = channel(&coordinator, "pager", Service::PagerDuty).await;
    let names: Vec<String> = (0..500).map(|index| format!("m{index}")).collect();
    for name in &names {
        monitor(&coordinator, name, "cloud").await;
    }
    for name in &names {
        transition(&coordinator.memory(), name, "outage", 0).await;
    }
    until(&coordinator, 1, |found| {
        found["monitors"].as_array().unwrap().len() == 500
    })
    .await;
    let are_paged = || !hook.messages().is_empty() && !pager.messages().is_empty();
    eventually("the opening messages", async || are_paged().then_some(())).await;
    for name in &names {
        transition(&coordinator.memory(), name, "up", 60).await;
    }
    let count = |receiver: &Receiver, field: &str, value: &str| {
        let messages = receiver.messages();
        messages
            .iter()
            .filter(|message| message.json[field] == value)
            .count()
    };
    eventually("the resolving messages", async || {
        let by_hook = count(&hook, "type", "incident.resolved");
        (by_hook == 1 && count(&pager, "event_action", "resolve") == 1).then_some(())
    })
    .await;
    assert_eq!(list(&coordinator, "").await.len(), 1);
    assert_eq!(count(&hook, "type", "incident.opened"), 1);
    assert_eq!(count(&pager, "event_action", "trigger"), 1);
    assert_eq!(pager.problems(), Vec::<String>::new());
    coordinator.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_response_covers_an_unannounced_member_unless_its_revision_is_older() {
    let coordinator = Coordinator::start().await;
    let hook = channel(&coordinator, "hook", Service::Webhook).await;
    let cases = [
        ("ack", false, "acknowledged"),
        ("resolve", false, "resolved"),
        ("ack", true, "open"),
    ];

    for (id, (action, has_old_revision, expected)) in (1..).zip(cases) {
        let names = ["paged", "joined"].map(|name| format!("{name}{id}"));
        for name in &names {
            monitor(&coordinator, name, &format!("host{id}")).await;
        }
        let has_message = |kind: &str, name: &str| {
            hook.messages().iter().any(|message| {
                let data = &message.json["data"];
                data["state"] == kind && data["monitors"].as_array().unwrap().contains(&json!(name))
            })
        };
        transition(&coordinator.memory(), &names[0], "outage", 0).await;
        eventually("the page", async || {
            has_message("open", &names[0]).then_some(())
        })
        .await;
        let paged = until(&coordinator, id, |_| true).await;
        transition(&coordinator.memory(), &names[1], "outage", 0).await;
        until(&coordinator, id, |found| found["monitors"][1].is_string()).await;

        let mut path = format!("{PATH}/{id}/{action}");
        if has_old_revision {
            path += &format!("?revision={}", paged["revision"]);
        }
        let answer = call(&coordinator, &path, &json!({}), 200).await;
        assert_eq!(answer["monitors"], json!([names[1], names[0]]));
        eventually("the message", async || {
            has_message(expected, &names[1]).then_some(())
        })
        .await;

        // The engine's timers run every second.
        tokio::time::sleep(Duration::from_millis(2500)).await;
        let incident = until(&coordinator, id, |_| true).await;
        assert_eq!(incident["state"], expected, "{path}");
        assert_eq!(
            incident["raised_at"] != paged["raised_at"],
            has_old_revision,
            "{path}"
        );
    }
    coordinator.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn restart_restores_timers_and_applies_waiting_transitions_once() {
    let coordinator = Coordinator::start().await;
    let store = coordinator.memory();
    for name in ["docs", "search"] {
        monitor(&coordinator, name, name).await;
    }
    transition(&store, "docs", "outage", 100).await;
    transition(&store, "docs", "up", 55).await;
    until(&coordinator, 1, |found| {
        found["members"][0]["state"] == "recovered"
    })
    .await;
    let stopped = coordinator.stop().await;
    transition(&store, "search", "outage", 0).await;

    let coordinator = stopped.start().await;
    until(&coordinator, 2, |found| {
        found["monitors"] == json!(["search"])
    })
    .await;
    until(&coordinator, 1, |found| found["state"] == "resolved").await;
    let coordinator = coordinator.stop().await.start().await;
    let deleted = coordinator
        .call("DELETE", "/api/v1/monitors/search", "")
        .await;
    assert_eq!(deleted.status, 204);
    let incident = until(&coordinator, 2, |found| found["state"] == "resolved").await;
    assert_eq!(incident["members"][0]["state"], "deleted");
    assert_eq!(list(&coordinator, "").await.len(), 2);
    coordinator.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn outage_that_predates_the_service_opens_an_incident() {
    let store = MemoryStore::new(1);
    let spec = model::MonitorDefinition::new("http://127.0.0.1:9/mcp".parse().unwrap());
    store
        .put_monitor(&"docs".parse().unwrap(), spec)
        .await
        .unwrap();
    transition(&store, "docs", "outage", 5).await;
    let coordinator = Coordinator::start_with(coordinator::Storage::Memory(store)).await;
    let incident = until(&coordinator, 1, |_| true).await;
    assert_eq!(incident["severity"], "critical", "{incident:#}");
    coordinator.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn rejected_write_changes_nothing() {
    let coordinator = Coordinator::start().await;
    let new = json!({ "title": "Payments are slow" });
    call(&coordinator, PATH, &new, 201).await;
    coordinator.memory().set_full(true);
    call(&coordinator, PATH, &new, 503).await;
    call(&coordinator, &format!("{PATH}/1/resolve"), &json!({}), 503).await;
    call(&coordinator, &format!("{PATH}/2"), &Value::Null, 404).await;
    assert_eq!(until(&coordinator, 1, |_| true).await["state"], "open");
    coordinator.memory().set_full(false);
    assert_eq!(call(&coordinator, PATH, &new, 201).await["id"], 2);
    coordinator.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn expiring_credential_opens_a_warning_that_follows_edits_of_the_monitor() {
    let coordinator = Coordinator::start().await;
    let tomorrow = jiff::Timestamp::now() + Duration::from_secs(86_400);
    let mut spec = json!({
        "url": "http://127.0.0.1:9/mcp", "headers": { "x-key": "k7Qw2ZpX9d" },
        "credential_expires_at": format!("{tomorrow:.0}"),
    });
    let response = coordinator.put("docs", &spec).await;
    assert_eq!(response.status, 201, "{}", response.body);
    let incident = until(&coordinator, 1, |_| true).await;
    assert_eq!(incident["kind"], "expiry");
    assert_eq!(incident["severity"], "warning");
    assert_eq!(incident["reason"], "credential_expiry");

    spec["owner"] = json!("Docs team");
    coordinator.put("docs", &spec).await;
    until(&coordinator, 1, |found| {
        found["members"][0]["owner"] == "Docs team"
    })
    .await;
    spec["credential_expires_at"] = json!("2999-01-01T00:00:00Z");
    coordinator.put("docs", &spec).await;
    until(&coordinator, 1, |found| {
        found["members"][0]["state"] == "recovered"
    })
    .await;
    coordinator.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn actions_are_validated_recorded_and_listed() {
    let coordinator = Coordinator::start().await;
    monitor(&coordinator, "docs", "a").await;
    for (body, status) in [
        (json!({}), 422),
        (json!({ "title": "a\nb" }), 422),
        (json!({ "title": "x".repeat(201) }), 422),
        (json!({ "title": "a", "severity": "fatal" }), 422),
        (json!({ "drill": true, "monitors": ["nope"] }), 404),
        (json!({ "title": "Slow", "monitors": ["docs"] }), 201),
        (json!({ "drill": true }), 201),
    ] {
        call(&coordinator, PATH, &body, status).await;
    }
    let act = async |action: &str, body: Value, status| {
        call(&coordinator, &format!("{PATH}/1/{action}"), &body, status).await
    };
    assert_eq!(
        act("ack", json!({ "note": "Looking" }), 200).await["state"],
        "acknowledged"
    );
    act("notes", json!({ "text": " " }), 422).await;
    let without_body = coordinator
        .call("POST", &format!("{PATH}/1/resolve"), "")
        .await;
    assert_eq!(
        without_body.json()["state"],
        "resolved",
        "{}",
        without_body.body
    );
    act("ack", json!({}), 409).await;
    act("notes", json!({ "text": "Fixed", "public": true }), 200).await;
    let incident = until(&coordinator, 1, |_| true).await;
    let timeline = incident["timeline"].as_array().unwrap();
    let events: Vec<_> = timeline.iter().map(|entry| &entry["event"]).collect();
    assert_eq!(
        events,
        ["opened", "note", "acknowledged", "resolved", "note"]
    );
    assert_eq!(
        timeline
            .iter()
            .filter(|entry| entry["public"] == true)
            .count(),
        1
    );
    let audit = "/api/v1/audit?action=acknowledgeIncident";
    let audit = call(&coordinator, audit, &Value::Null, 200).await;
    assert_eq!(audit["entries"][0]["target"], "1");
    check_filters(&coordinator).await;
    coordinator.stop().await;
}

/// Lists the resolved manual incident 1 of the monitor `docs`, and the open drill 2.
async fn check_filters(coordinator: &Coordinator) {
    for (query, expected) in [
        ("", &[2, 1][..]),
        ("limit=1", &[2]),
        ("after=2", &[1]),
        ("monitor=docs", &[1]),
        ("monitor=doc", &[]),
        ("state=open,acknowledged", &[2]),
        ("kind=manual&state=resolved", &[1]),
        ("from=2999-01-01T00:00:00Z", &[2]),
        ("to=2001-01-01T00:00:00Z", &[]),
    ] {
        let found = list(coordinator, query).await;
        let ids: Vec<_> = found
            .iter()
            .map(|found| found["id"].as_u64().unwrap())
            .collect();
        assert_eq!(ids, expected, "{query}");
    }
    for query in ["state=closed", "limit=0", "after=x", "colour=red"] {
        call(coordinator, &format!("{PATH}?{query}"), &Value::Null, 400).await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn confined_key_sees_and_changes_only_its_monitors() {
    let coordinator = Coordinator::start().await;
    let _receiver = channel(&coordinator, "billing-pager", Service::PagerDuty).await;
    for name in ["docs", "billing"] {
        monitor(&coordinator, name, "cloud").await;
    }
    for name in ["billing", "docs"] {
        transition(&coordinator.memory(), name, "outage", 0).await;
    }
    until(&coordinator, 1, |found| {
        found["monitors"] == json!(["billing", "docs"]) && found["deliveries"] != json!([])
    })
    .await;
    call(
        &coordinator,
        PATH,
        &json!({ "drill": true, "monitors": ["billing"] }),
        201,
    )
    .await;
    let key = json!({ "name": "docs", "scopes": ["read", "respond"], "monitors": ["docs"] });
    let key = call(&coordinator, "/api/v1/keys", &key, 201).await;
    let (http, key) = (coordinator.bound.http, key["key"].as_str().unwrap());
    for (method, path, body, status) in [
        ("GET", "", "", 200),
        ("GET", "/1", "", 200),
        ("GET", "/2", "", 403),
        ("POST", "/1/resolve", "{}", 200),
        ("POST", "/2/ack", "{}", 403),
        ("POST", "", r#"{"drill": true}"#, 403),
        ("POST", "", r#"{"drill": true, "monitors": ["docs"]}"#, 201),
        ("POST", "/3/ack", "{}", 200),
    ] {
        let response = send(http, key, method, &format!("{PATH}{path}"), body).await;
        assert_eq!(
            response.status, status,
            "{method} {path}: {}",
            response.body
        );
        assert!(!response.body.contains("billing"), "{}", response.body);
    }
    coordinator.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn resolving_a_live_outage_is_a_snooze_that_ends() {
    let coordinator = Coordinator::start().await;
    monitor(&coordinator, "docs", "cloud").await;
    transition(&coordinator.memory(), "docs", "outage", 0).await;
    until(&coordinator, 1, |found| found["state"] == "open").await;
    let path = format!("{PATH}/1/resolve");
    let refused = call(&coordinator, &path, &json!({ "snooze": "25h" }), 422).await;
    let detail = refused["detail"].as_str().unwrap();
    assert!(detail.contains("/snooze") && detail.contains("24h"));
    let resolved = call(&coordinator, &path, &json!({}), 200).await;
    assert_eq!(resolved["state"], "resolved");
    assert!(resolved["timeline"].to_string().contains("It reopens at"));

    call(&coordinator, &path, &json!({ "snooze": "1s" }), 200).await;
    let reopened = until(&coordinator, 1, |found| found["state"] == "open").await;
    assert_eq!(reopened["reopened"], 1);
    assert_ne!(reopened["raised_at"], resolved["raised_at"]);
    coordinator.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn routes_divide_an_open_incident_between_teams() {
    let coordinator = Coordinator::start().await;
    let mut receivers = Vec::new();
    for name in ["billing", "docs"] {
        monitor(&coordinator, name, "cloud").await;
        receivers.push(channel(&coordinator, name, Service::PagerDuty).await);
        transition(&coordinator.memory(), name, "outage", 0).await;
    }
    let both = json!(["billing", "docs"]);
    until(&coordinator, 1, |found| found["monitors"] == both).await;
    call(&coordinator, &format!("{PATH}/1/ack"), &json!({}), 200).await;
    for name in ["docs", "billing"] {
        let route = json!({ "match": { "monitors": [name] }, "channels": [name] });
        let path = format!("/api/v1/routes/{name}");
        let response = coordinator.call("PUT", &path, &route.to_string()).await;
        assert_eq!(response.status, 201, "{}", response.body);
    }
    let second = until(&coordinator, 2, |found| found["state"] == "open").await;
    assert_eq!(second["title"], "docs is down");
    until(&coordinator, 1, |found| found["title"] == "billing is down").await;
    coordinator.stop().await;
}
