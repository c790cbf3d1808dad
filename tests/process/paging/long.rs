//! Cases that wait for minutes. Those of one test run side by side on one mesh.

mod issuer;
mod issuer_pin;
mod silences;

use std::pin::Pin;
use std::sync::Arc;
use std::time::Duration;

use serde_json::{Value, json};
use testbed::receivers::{Receiver, Reply, Service};
use tokio::task::LocalSet;
use tokio::time::sleep;

use super::pager::Pager;
use super::pager::State::{Acknowledged, Resolved, Triggered};
use super::{Mesh, PAGE_SECONDS, Target, team_route, within};

/// The longest time from a recovery to its resolution. An incident settles for a minute.
const RESOLVE_SECONDS: u64 = 60 + PAGE_SECONDS;

/// Waits for all cases, so that one failure does not hide the others.
async fn join<const N: usize>(cases: [Pin<Box<dyn Future<Output = ()>>>; N]) {
    let (tasks, mut failures) = (LocalSet::new(), Vec::new());
    for case in cases.map(|case| tasks.spawn_local(case)) {
        failures.extend(tasks.run_until(case).await.err().map(|it| it.to_string()));
    }
    assert!(failures.is_empty(), "{failures:#?}");
}

#[tokio::test]
async fn every_outage_reaches_its_team() {
    let mesh = Mesh::start().await;
    join([
        Box::pin(second_outage_pages(Arc::clone(&mesh))),
        Box::pin(flapping_server_keeps_an_alert(Arc::clone(&mesh))),
        Box::pin(acknowledgement_misses_a_later_outage(Arc::clone(&mesh))),
        Box::pin(acknowledgement_misses_the_other_team(Arc::clone(&mesh))),
        Box::pin(resolving_a_live_outage_is_a_snooze(Arc::clone(&mesh))),
        Box::pin(burn_pages_only_its_cause(Arc::clone(&mesh))),
    ])
    .await;
}

#[tokio::test]
async fn failing_channels_recover_or_are_reported() {
    let mesh = Mesh::start().await;
    join([
        Box::pin(one_404_does_not_disable_a_channel(Arc::clone(&mesh))),
        Box::pin(rejected_page_is_reported(Arc::clone(&mesh))),
    ])
    .await;
}

#[tokio::test]
async fn a_new_route_pages_only_the_new_pager() {
    let mesh = Mesh::start().await;
    let (first, second) = (mesh.pager("all").await, mesh.pager("shop").await);
    let chat = Receiver::start(Service::Slack).await.unwrap();
    mesh.call("PUT", "channels/chat", chat.channel()).await;
    let route = json!({ "channels": ["all", "chat"] });
    mesh.call("PUT", "routes/all", route).await;
    let (docs, shop) = tokio::join!(
        mesh.target("docs", "example.com"),
        mesh.target("shop", "example.com")
    );
    docs.fail();
    shop.fail();
    first.until(PAGE_SECONDS, &[Triggered]).await;
    let is_down = |it: &Value| {
        it["members"][0]["severity"] == "critical" && it["members"][1]["severity"] == "critical"
    };
    mesh.rig.until("incidents/1", 60, is_down).await;
    mesh.call("PUT", "routes/shop", team_route("shop")).await;
    second.until(PAGE_SECONDS, &[Triggered]).await;

    // The first alert stands for `shop` even after its own incident has ended.
    docs.recover();
    first.stays(90, &[Triggered]).await;
    shop.recover();
    first.until(RESOLVE_SECONDS, &[Resolved]).await;
    second.until(PAGE_SECONDS, &[Resolved]).await;
    let headlines = || Vec::from_iter(chat.messages().iter().map(|it| it.headline()));
    let count = |word| headlines().iter().filter(|it| it.contains(word)).count();
    within(PAGE_SECONDS, || count("RESOLVED") > 0).await;
    let counts = ["CRITICAL:", "RESOLVED", "CLOSED"].map(count);
    assert_eq!(counts, [1, 1, 0], "{:#?}", headlines());
}

async fn second_outage_pages(mesh: Arc<Mesh>) {
    let (target, pager) = mesh.team("relapse", "relapse.example").await;
    target.fail();
    pager.until(PAGE_SECONDS, &[Triggered]).await;
    target.recover();
    pager.until(RESOLVE_SECONDS, &[Resolved]).await;
    target.fail();
    pager.until(PAGE_SECONDS, &[Resolved, Triggered]).await;
}

/// The server is up for 80 s and down for 100 s, which is an availability of 44%.
async fn flapping_server_keeps_an_alert(mesh: Arc<Mesh>) {
    let (target, pager) = mesh.team("flapping", "flapping.example").await;
    target.fail();
    pager.until(PAGE_SECONDS, &[Triggered]).await;
    for cycle in 1..=2 {
        target.recover();
        sleep(Duration::from_secs(80)).await;
        target.fail();
        sleep(Duration::from_secs(PAGE_SECONDS)).await;
        let pages = pager.pages();
        let is_paged = pages.last() == Some(&Triggered) && pages.len() <= 2;
        assert!(is_paged, "flapping, cycle {cycle}: {pages:?}");
        pager.stays(100 - PAGE_SECONDS, &pages).await;
    }
}

/// Creates a team whose pages escalate after a minute. Returns its target and its two pagers.
async fn escalating_team(mesh: &Mesh, name: &'static str, hosting: &str) -> (Target, Pager, Pager) {
    let (target, pager) = mesh.team(name, hosting).await;
    let lead = format!("{name}-lead");
    let escalation = mesh.pager(&lead).await;
    let mut route = team_route(name);
    route["escalate"] = json!({ "after": "1m", "channels": [lead] });
    mesh.call("PUT", &format!("routes/{name}"), route).await;
    (target, pager, escalation)
}

async fn acknowledgement_misses_a_later_outage(mesh: Arc<Mesh>) {
    let (first, first_pager) = mesh.team("earlier", "later.example").await;
    let (second, pager, escalation) = escalating_team(&mesh, "later", "later.example").await;
    first.fail();
    first_pager.until(PAGE_SECONDS, &[Triggered]).await;
    mesh.act(&first, "ack").await;
    first_pager.until(PAGE_SECONDS, &[Acknowledged]).await;
    second.fail();
    pager.until(PAGE_SECONDS, &[Triggered]).await;
    escalation.until(60 + PAGE_SECONDS, &[Triggered]).await;
    pager.until(0, &[Triggered]).await;
    first_pager.until(0, &[Acknowledged]).await;
}

async fn acknowledgement_misses_the_other_team(mesh: Arc<Mesh>) {
    let (first, first_pager) = mesh.team("awake", "both.example").await;
    let (second, pager, escalation) = escalating_team(&mesh, "asleep", "both.example").await;
    first.fail();
    second.fail();
    first_pager.until(PAGE_SECONDS, &[Triggered]).await;
    pager.until(PAGE_SECONDS, &[Triggered]).await;
    mesh.act(&first, "ack").await;
    first_pager.until(PAGE_SECONDS, &[Acknowledged]).await;
    pager.stays(10, &[Triggered]).await;
    escalation.until(60 + PAGE_SECONDS, &[Triggered]).await;
    mesh.act(&second, "ack").await;
    pager.until(PAGE_SECONDS, &[Acknowledged]).await;
    escalation.until(PAGE_SECONDS, &[Acknowledged]).await;
}

async fn resolving_a_live_outage_is_a_snooze(mesh: Arc<Mesh>) {
    let (target, pager) = mesh.team("snoozed", "snoozed.example").await;
    target.fail();
    pager.until(PAGE_SECONDS, &[Triggered]).await;
    mesh.act(&target, "resolve").await;
    pager.until(PAGE_SECONDS, &[Resolved]).await;
    pager.stays(240, &[Resolved]).await;
    pager.until(60 + 30, &[Resolved, Triggered]).await;
}

async fn burn_pages_only_its_cause(mesh: Arc<Mesh>) {
    let (slow, pager) = mesh.team("slow", "slow.example").await;
    let (_healthy, other_pager) = mesh.team("healthy", "healthy.example").await;
    let slo = json!({ "monitors": ["slow", "healthy"], "latency": "2s" });
    mesh.call("PUT", "slos/shared", slo).await;
    slow.server.script(|script| script.delay_ms = 2100);
    pager.stays(50, &[]).await;
    pager.until(200, &[Triggered]).await;
    mesh.call("DELETE", "monitors/slow", Value::Null).await;
    pager.until(PAGE_SECONDS, &[Resolved]).await;
    other_pager.stays(PAGE_SECONDS, &[]).await;
}

async fn one_404_does_not_disable_a_channel(mesh: Arc<Mesh>) {
    let (target, pager) = mesh.team("restarting", "restarting.example").await;
    pager.receiver.fail_next(Reply::status(404));
    target.fail();
    // The pager may also be told that the other case's pager is failing.
    let has_paged = || {
        let mut messages = pager.receiver.messages().into_iter();
        messages.any(|it| it.headline().contains("restarting is down"))
    };
    let has_paged = within(120 + PAGE_SECONDS, has_paged).await;
    assert!(has_paged, "the page was not sent again after a 404");
    assert_eq!(pager.receiver.requests()[0].status, 404);
    assert!(pager.pages().contains(&Triggered), "{:?}", pager.pages());
}

async fn rejected_page_is_reported(mesh: Arc<Mesh>) {
    // The channel's name differs from the monitor's, so that the outage's message cannot match.
    let pager = mesh.pager("on-call").await;
    let target = mesh.target("rejecting", "rejecting.example").await;
    let chat = Receiver::start(Service::Slack).await.unwrap();
    mesh.call("PUT", "channels/chat", chat.channel()).await;
    let route = json!({ "channels": ["chat"] });
    mesh.call("PUT", "routes/everything", route).await;
    let mut route = team_route("rejecting");
    route["channels"] = json!(["on-call"]);
    mesh.call("PUT", "routes/rejecting", route).await;
    let rejection = Reply::text(400, "Invalid routing key");
    pager.receiver.fail(Some(rejection));
    target.fail();
    let is_reported = || {
        let mut messages = chat.messages().into_iter();
        messages.any(|it| it.headline().contains("on-call"))
    };
    let is_reported = within(120 + PAGE_SECONDS, is_reported).await;
    assert!(is_reported, "the chat was not told about the rejected page");
    pager.receiver.fail(None);
    let has_paged = within(120, || pager.pages().contains(&Triggered)).await;
    assert!(
        has_paged,
        "the repaired pager did not get the open incident"
    );
}
