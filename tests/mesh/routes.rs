//! Warnings about routes, `parallax route test`, and reports of channels that do not work.

use serde_json::{Value, json};
use support::eventually;
use support::http_client::send;
use support::mesh::Coordinator;
use testbed::receivers::{Receiver, Reply, Service};

const FILE: &str = "
monitors:
  docs: {url: 'http://127.0.0.1:9/docs', labels: {team: docs}}
  shop: {url: 'http://127.0.0.1:9/shop', labels: {team: shop}}
channels:
  ops: {type: slack, url: 'http://127.0.0.1:9/hook'}
routes:
  docs: {match: {labels: {team: docs}}, channels: [ops]}
  shop: {match: {labels: {team: shop}}, channels: [ops]}
slos:
  shop: {labels: {team: shop}}
";
const UNCOVERED: &str = "would match no route";

pub(crate) async fn call_as(
    to: &Coordinator,
    key: &str,
    method: &str,
    path: &str,
    body: &Value,
) -> Value {
    let body = Some(body).filter(|body| !body.is_null());
    let body = body.map(Value::to_string).unwrap_or_default();
    let path = format!("/api/v1/{path}");
    let response = send(to.bound.http, key, method, &path, &body).await;
    assert!(response.status < 300, "{path}: {response:?}");
    response.json()
}

pub(crate) async fn call(to: &Coordinator, method: &str, path: &str, body: &Value) -> Value {
    call_as(to, &to.key, method, path, body).await
}

/// Runs `parallax` in a directory whose `a.yaml` contains `file`. Returns the exit status and all
/// output.
pub(crate) async fn parallax(to: &Coordinator, args: &str, file: &str) -> (i32, String) {
    let run = to.cli().file("a.yaml", file).run(args).await;
    (run.status, run.text())
}

/// Runs a command that must succeed, and returns its warnings about routing.
async fn warnings(to: &Coordinator, args: &str, file: &str) -> Vec<String> {
    let (status, text) = parallax(to, args, file).await;
    assert_eq!(status, 0, "{text}");
    let lines = text.lines();
    let lines = lines.filter(|line| line.contains(UNCOVERED) || line.contains(" nothing; "));
    lines.map(str::to_owned).collect()
}

#[track_caller]
fn assert_each_contains(lines: &[String], parts: &[&str]) {
    assert_eq!(lines.len(), parts.len(), "{lines:#?}");
    for (line, part) in lines.iter().zip(parts) {
        assert!(line.contains(part), "{lines:#?}");
    }
}

async fn add_channel(to: &Coordinator, name: &str, service: Service) -> Receiver {
    let receiver = Receiver::start(service).await.unwrap();
    call(to, "PUT", &format!("channels/{name}"), &receiver.channel()).await;
    receiver
}

async fn add_docs(to: &Coordinator) {
    let spec = json!({ "url": "http://127.0.0.1:9/mcp", "labels": { "team": "docs" } });
    assert_eq!(to.put("docs", &spec).await.status, 201);
}

#[tokio::test]
async fn apply_warns_about_the_configuration_that_results() {
    let coordinator = Coordinator::start().await;
    let typo = FILE.replace(
        "/shop', labels: {team: shop}",
        "/shop', labels: {team: shpo}",
    );
    let expected = ["monitor shop would", "route/shop: no", "slo/shop: no"];
    for args in ["apply a.yaml --dry-run", "apply a.yaml"] {
        let mut found = warnings(&coordinator, args, &typo).await;
        found.sort();
        assert_each_contains(&found, &expected);
    }
    for path in [
        "monitors/shop",
        "monitors/shop/status",
        "routes/shop",
        "slos/shop",
    ] {
        let shown = call(&coordinator, "GET", path, &Value::Null).await["warnings"].to_string();
        let is_warned = shown.contains(UNCOVERED) || shown.contains("measures nothing");
        assert!(is_warned, "{path}: {shown}");
    }
    assert_each_contains(&warnings(&coordinator, "status", "").await, &expected[..1]);

    // The new label is stored before its route, which must not cause a warning.
    let moved = FILE.replace("team: shop", "team: store");
    for args in ["apply a.yaml --dry-run", "apply a.yaml"] {
        assert_each_contains(&warnings(&coordinator, args, &moved).await, &[]);
    }
}

#[tokio::test]
async fn losing_a_route_and_adding_many_monitors_each_give_one_warning() {
    let coordinator = Coordinator::start().await;
    let args = "apply a.yaml --source git --prune";
    assert_each_contains(&warnings(&coordinator, args, FILE).await, &[]);
    let deleted = warnings(&coordinator, "route delete docs", "").await;
    assert_each_contains(&deleted, &["monitor docs would"]);

    let monitor = |number| format!("  m{number:02}: {{url: 'http://127.0.0.1:9/{number}'}}\n");
    let many = "monitors:\n".to_owned() + &(0..20).map(monitor).collect::<String>();
    let added = warnings(&coordinator, "apply a.yaml", &many).await;
    assert_each_contains(&added, &["m06, m07 and 12 more would"]);
    let add = "monitor add http://127.0.0.1:9/new --name new --no-probe --no-wait";
    let added = warnings(&coordinator, add, "").await;
    assert_each_contains(&added, &["new: an outage of this monitor"]);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_rollback_route_leaves_incidents_to_the_other_channels() {
    let coordinator = Coordinator::start().await;
    add_docs(&coordinator).await;
    let rollback = add_channel(&coordinator, "rollback", Service::Webhook).await;
    let route = json!({ "events": ["gate"], "channels": ["rollback"] });
    let alone = call(&coordinator, "PUT", "routes/rollback", &route).await;
    assert!(alone["warnings"].to_string().contains(UNCOVERED), "{alone}");

    let pager = add_channel(&coordinator, "pager", Service::PagerDuty).await;
    let incident = json!({ "title": "Down", "monitors": ["docs"], "severity": "critical" });
    call(&coordinator, "POST", "incidents", &incident).await;
    eventually("the page arrives", || !pager.messages().is_empty()).await;
    assert!(rollback.requests().is_empty());
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_rejected_page_is_reported_on_a_channel_whose_route_does_not_match() {
    let coordinator = Coordinator::start().await;
    add_docs(&coordinator).await;
    let pager = add_channel(&coordinator, "pager", Service::PagerDuty).await;
    let chat = add_channel(&coordinator, "chat", Service::Webhook).await;
    for (channel, team) in [("pager", "docs"), ("chat", "shop")] {
        let matcher = json!({ "labels": { "team": team }, "min_severity": "critical" });
        let route = json!({ "match": matcher, "channels": [channel] });
        call(&coordinator, "PUT", &format!("routes/{team}"), &route).await;
    }
    pager.fail(Some(Reply::status(400)));
    let incident = json!({ "title": "Down", "monitors": ["docs"], "severity": "critical" });
    call(&coordinator, "POST", "incidents", &incident).await;
    eventually("the other channel is told", || !chat.messages().is_empty()).await;
    let report = chat.messages()[0].json.to_string();
    for part in [
        "Channel pager did not receive incident 1: Down",
        "400",
        "critical",
    ] {
        assert!(report.contains(part), "{report}");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn route_test_shows_channels_escalations_and_failures() {
    let coordinator = Coordinator::start().await;
    add_docs(&coordinator).await;
    let test = async || parallax(&coordinator, "route test docs", "").await;
    let (status, text) = test().await;
    assert!(status == 1 && text.contains("no channel exists"), "{text}");

    let chat = add_channel(&coordinator, "chat", Service::Slack).await;
    let pager = add_channel(&coordinator, "pager", Service::PagerDuty).await;
    let routes = "
routes:
  all: {channels: [chat]}
  pages:
    match: {min_severity: critical}
    channels: [chat]
    escalate: {after: 15m, channels: [pager]}
";
    assert_each_contains(&warnings(&coordinator, "apply a.yaml", routes).await, &[]);
    call(&coordinator, "POST", "channels/chat/test", &Value::Null).await;
    let expected = "\
An outage of docs would reach 1 channel at once, and 1 more by escalation.

EVENT    CHANNEL  TYPE       STATE     ROUTE      ESCALATION
outage   chat     slack      ok        all,pages  -
outage   pager    pagerduty  untested  pages      if not acknowledged in 15m
warning  chat     slack      ok        all        -

Nothing has been sent to pager yet. Run `parallax channel test pager`.
";
    assert_eq!(test().await, (0, expected.to_owned()));

    let outcomes = [
        ("chat", &chat, 0, "would reach nobody for 15m"),
        ("pager", &pager, 1, "none of its channels is working"),
    ];
    for (name, receiver, expected, summary) in outcomes {
        receiver.fail(Some(Reply::status(503)));
        let path = format!("channels/{name}/test");
        call(&coordinator, "POST", &path, &Value::Null).await;
        let (status, text) = test().await;
        assert_eq!(status, expected, "{text}");
        assert!(text.contains(summary) && text.contains("503"), "{text}");
    }
    let (status, text) = parallax(&coordinator, "route test docs -o json", "").await;
    let report: Value = serde_json::from_str(&text).unwrap();
    assert_eq!((status, &report["would_page"]), (1, &json!(false)));
    assert_eq!(report["outage"][1]["after"], "15m");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn only_an_administrator_sees_errors_and_a_restricted_key_sees_no_names() {
    let coordinator = Coordinator::start().await;
    add_docs(&coordinator).await;
    let receiver = add_channel(&coordinator, "payroll", Service::Webhook).await;
    let route = json!({ "channels": ["payroll"] });
    call(&coordinator, "PUT", "routes/payroll", &route).await;
    receiver.fail(Some(Reply::status(503)));
    call(&coordinator, "POST", "channels/payroll/test", &Value::Null).await;

    let path = "monitors/docs/recipients";
    for (monitors, sees_names) in [(Value::Null, true), (json!(["docs"]), false)] {
        let request = json!({ "name": "reader", "scopes": ["read"], "monitors": monitors });
        let key = call(&coordinator, "POST", "keys", &request).await["key"].take();
        let key = key.as_str().unwrap();
        let report = call_as(&coordinator, key, "GET", path, &Value::Null).await;
        assert_eq!(report.to_string().contains("payroll"), sees_names);
        let recipient = &report["outage"][0];
        assert_eq!(recipient["state"], "failing");
        assert_eq!(recipient["error"], Value::Null);
        let other = "/api/v1/monitors/shop/recipients";
        let other = send(coordinator.bound.http, key, "GET", other, "").await;
        assert_eq!(other.status, if sees_names { 404 } else { 403 });
    }
}
