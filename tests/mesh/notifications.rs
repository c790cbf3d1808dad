//! Channel tests, deliveries and dead letters, through the API and the CLI.

use serde_json::{Value, json};
use support::eventually;
use support::mesh::Coordinator;
use support::wait;
use testbed::receivers::{Receiver, Reply, Service};

async fn call(coordinator: &Coordinator, method: &str, route: &str, body: &Value) -> Value {
    let body = if body.is_null() {
        String::new()
    } else {
        body.to_string()
    };
    let response = coordinator
        .call(method, &format!("/api/v1/{route}"), &body)
        .await;
    assert!(response.status < 300, "{route}: {}", response.body);
    response.json()
}

async fn add_channel(coordinator: &Coordinator, name: &str) -> Receiver {
    let receiver = Receiver::start(Service::Webhook).await.unwrap();
    call(
        coordinator,
        "PUT",
        &format!("channels/{name}"),
        &receiver.channel(),
    )
    .await;
    receiver
}

async fn open_incident(coordinator: &Coordinator) -> Value {
    let body = json!({ "title": "Search is down" });
    call(coordinator, "POST", "incidents", &body).await["id"].take()
}

/// Waits until `count` deliveries match `query`, and returns the page.
async fn until_deliveries(coordinator: &Coordinator, query: &str, count: usize) -> Value {
    let read = async || {
        call(
            coordinator,
            "GET",
            &format!("deliveries?{query}"),
            &Value::Null,
        )
        .await
    };
    wait::value(30, query, read, |page| {
        page["deliveries"].as_array().unwrap().len() == count
    })
    .await
}

/// Runs `parallax channel` and returns its exit status and output.
async fn channel(coordinator: &Coordinator, args: &[&str]) -> (i32, String) {
    let run = coordinator
        .cli()
        .run_args([&["channel"], args].concat())
        .await;
    (run.status, run.text())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_hanging_channel_delays_no_other() {
    let coordinator = Coordinator::start().await;
    let slow = add_channel(&coordinator, "a-slow").await;
    let fast = add_channel(&coordinator, "fast").await;
    slow.fail(Some(Reply::hang()));
    for _ in 0..12 {
        open_incident(&coordinator).await;
    }
    until_deliveries(&coordinator, "channel=fast&state=delivered", 12).await;
    let waiting = until_deliveries(&coordinator, "channel=a-slow&state=pending", 12).await;
    // A channel makes at most 8 attempts at once, so the newest has not even started.
    assert_eq!(waiting["deliveries"][0]["attempts"], 0);
    assert_eq!(fast.messages().len(), 12);
    let series = r#"parallax_channel_pending_deliveries{channel="a-slow"}"#;
    assert_eq!(coordinator.metric(series).await, Some(12.0));

    assert_eq!(channel(&coordinator, &["delete", "a-slow"]).await.0, 0);
    until_deliveries(&coordinator, "state=cancelled", 12).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_dead_letter_survives_a_restart_and_can_be_retried() {
    let coordinator = Coordinator::start().await;
    let receiver = Receiver::start(Service::PagerDuty).await.unwrap();
    call(&coordinator, "PUT", "channels/pager", &receiver.channel()).await;
    receiver.fail_next(Reply::status(400));
    let incident = open_incident(&coordinator).await;
    let query = format!("incident={incident}&state=dead");
    until_deliveries(&coordinator, &query, 1).await;
    // A test saves the outbox before it responds.
    assert_eq!(channel(&coordinator, &["test", "pager"]).await.0, 0);
    let coordinator = coordinator.stop().await.start().await;

    let page = until_deliveries(&coordinator, &query, 1).await;
    let id = page["deliveries"][0]["id"].as_str().unwrap();
    let (_, listed) = channel(&coordinator, &["deliveries", "--state", "dead"]).await;
    assert!(listed.contains(id) && listed.contains("400"), "{listed}");
    let before = receiver.messages().len();
    assert_eq!(
        channel(&coordinator, &["retry", "--channel", "pager"])
            .await
            .0,
        0
    );
    let page = until_deliveries(&coordinator, "state=delivered", 1).await;
    assert_eq!(page["deliveries"][0]["id"], id);
    assert_eq!(receiver.messages().len(), before + 1);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_successful_test_enables_a_disabled_channel() {
    let coordinator = Coordinator::start().await;
    let receiver = add_channel(&coordinator, "ops").await;
    receiver.fail(Some(Reply::status(410)));
    let incident = open_incident(&coordinator).await;
    let page = until_deliveries(&coordinator, "state=dead", 1).await;
    assert_eq!(page["channels"][0]["state"], "disabled");
    let (status, text) = channel(&coordinator, &["test", "ops"]).await;
    assert!(status == 1 && text.contains("410"), "{status}: {text}");
    let (_, text) = channel(&coordinator, &["list"]).await;
    assert!(text.contains("disabled"), "{text}");

    receiver.fail(None);
    let result = call(&coordinator, "POST", "channels/ops/test", &Value::Null).await;
    assert_eq!(
        (&result["ok"], &result["state"]),
        (&json!(true), &json!("ok"))
    );
    until_deliveries(
        &coordinator,
        &format!("incident={incident}&state=delivered"),
        1,
    )
    .await;
    let messages = receiver.messages();
    assert_eq!(messages[0].json["type"], "channel.test");
    assert_eq!(
        page["deliveries"][0]["id"],
        messages[1].header("webhook-id")
    );
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_alert_follows_its_channel_and_ends_where_it_was_opened() {
    let coordinator = Coordinator::start().await;
    let old = Receiver::start(Service::PagerDuty).await.unwrap();
    let new = Receiver::start(Service::PagerDuty).await.unwrap();
    call(&coordinator, "PUT", "channels/pager", &old.channel()).await;
    open_incident(&coordinator).await;
    until_deliveries(&coordinator, "state=delivered", 1).await;

    old.fail(Some(Reply::status(503)));
    call(&coordinator, "PUT", "channels/pager", &new.channel()).await;
    until_deliveries(&coordinator, "state=delivered", 2).await;
    assert_eq!(channel(&coordinator, &["delete", "pager"]).await.0, 0);
    until_deliveries(&coordinator, "state=delivered", 3).await;
    let coordinator = coordinator.stop().await.start().await;
    old.fail(None);
    until_deliveries(&coordinator, "state=delivered", 4).await;
    for receiver in [&old, &new] {
        let messages = receiver.messages();
        let (first, last) = (&messages[0].json, &messages[messages.len() - 1].json);
        assert_eq!(first["payload"]["severity"], "critical");
        assert_eq!(last["event_action"], "resolve");
        assert_eq!(first["dedup_key"], last["dedup_key"]);
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_route_sends_an_incident_and_a_deploy_to_their_channels() {
    let coordinator = Coordinator::start().await;
    let ops = add_channel(&coordinator, "ops").await;
    let releases = add_channel(&coordinator, "releases").await;
    let monitor = json!({ "url": "https://mcp.example.com/mcp", "labels": { "team": "docs" } });
    coordinator.put("docs", &monitor).await;
    let matcher = json!({ "labels": { "team": "docs" } });
    for (name, event) in [("ops", "incident"), ("releases", "deploy")] {
        let route = json!({ "match": matcher, "channels": [name], "events": [event] });
        call(&coordinator, "PUT", &format!("routes/{name}"), &route).await;
    }
    open_incident(&coordinator).await;
    let deploy = json!({ "monitors": ["docs"], "version": "1.5.0" });
    call(&coordinator, "POST", "deploys", &deploy).await;
    let incident = json!({ "title": "Slow", "monitors": ["docs"] });
    let id = call(&coordinator, "POST", "incidents", &incident).await["id"].take();
    eventually("the incident is sent", || !ops.messages().is_empty()).await;
    call(
        &coordinator,
        "POST",
        &format!("incidents/{id}/resolve"),
        &json!({}),
    )
    .await;

    until_deliveries(&coordinator, "state=delivered", 3).await;
    let types = |receiver: &Receiver| -> Vec<Value> {
        receiver
            .messages()
            .iter()
            .map(|it| it.json["type"].clone())
            .collect()
    };
    assert_eq!(types(&ops), ["incident.opened", "incident.resolved"]);
    assert_eq!(types(&releases), ["deploy.created"]);
}

#[tokio::test]
async fn rejects_unknown_names_and_invalid_filters() {
    let coordinator = Coordinator::start().await;
    for (method, route, status, text) in [
        ("POST", "channels/nope/test", 404, "no channel named"),
        ("POST", "deliveries/nope/retry", 404, "no delivery"),
        ("GET", "deliveries?state=lost", 400, "state: must be"),
        ("GET", "deliveries?incident=x", 400, "incident: must be"),
        ("GET", "deliveries?limit=0", 400, "limit: must be"),
        ("GET", "deliveries?cursor=x", 400, "cursor: must be"),
        ("GET", "deliveries?chanel=ops", 400, "unknown parameter"),
    ] {
        let response = coordinator
            .call(method, &format!("/api/v1/{route}"), "")
            .await;
        assert_eq!(response.status, status, "{route}");
        assert!(response.body.contains(text), "{}", response.body);
    }
}
