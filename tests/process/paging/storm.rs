//! 300 servers of one team fail together. The receivers enforce their services' rate limits.

use std::collections::BTreeSet;

use serde_json::json;
use support::http_client::send;
use support::wait;
use testbed::receivers::{Receiver, Service};
use testbed::server::{Dialect, Options, Server};
use tokio::time::{Duration, Instant, sleep};

use super::pager::State;
use super::{Mesh, within};

const SERVERS: usize = 300;

async fn add_server(mesh: &Mesh, name: &str) -> Server {
    let server = Server::start(Options::new(Dialect::Modern)).await.unwrap();
    let spec = json!({
        "url": server.url(), "interval": "10s", "step_timeout": "4s", "total_timeout": "9s",
        "hosting": name, "labels": { "team": "web" },
    });
    mesh.call("PUT", &format!("monitors/{name}"), spec).await;
    server
}

async fn count(mesh: &Mesh, verdict: &str) -> usize {
    let key = mesh.rig.key();
    let metrics = send(mesh.rig.http, &key, "GET", "/metrics?detail=minimal", "")
        .await
        .body;
    let states = metrics
        .lines()
        .filter(|it| it.starts_with("parallax_monitor_state{"));
    let current = format!("state=\"{verdict}\"}} 1");
    states.filter(|it| it.ends_with(&current)).count()
}

fn has_announced(receiver: &Receiver, monitor: &str) -> bool {
    receiver
        .messages()
        .iter()
        .any(|it| it.headline().contains(monitor) && it.headline().contains("HTTP 500"))
}

#[tokio::test]
async fn a_storm_is_a_few_alerts_and_hides_no_other_outage() {
    let mesh = Mesh::start().await;
    let (pager, chat) = (
        mesh.pager("web").await,
        Receiver::start(Service::Slack).await.unwrap(),
    );
    mesh.call("PUT", "channels/chat", chat.channel()).await;
    let mut route = super::team_route("web");
    route["channels"] = json!(["web", "chat"]);
    mesh.call("PUT", "routes/web", route).await;
    let names = Vec::from_iter((0..SERVERS).map(|it| format!("m{it:03}")));
    let mut servers = Vec::new();
    for name in &names {
        servers.push(add_server(&mesh, name).await);
    }
    let late = add_server(&mesh, "straggler").await;
    let (other, other_pager) = mesh.team("shop", "shop").await;
    wait::until(120, "all are up", async || {
        count(&mesh, "up").await == SERVERS + 2
    })
    .await;

    for server in &servers {
        server.script(|it| it.status = Some(502));
    }
    let began = Instant::now();
    other.fail();
    other_pager.until(30, &[State::Triggered]).await;
    println!("the other team: {:.1?}", began.elapsed());
    wait::until(60, "all are down", async || {
        count(&mesh, "outage").await == SERVERS + 1
    })
    .await;
    println!("all verdicts: {:.1?}", began.elapsed());

    // The longest wait begins just after the storm's second alert.
    assert!(within(75, || pager.pages().len() >= 12).await);
    sleep(Duration::from_secs(1)).await;
    late.script(|it| it.status = Some(500));
    let (failed, before) = (Instant::now(), pager.pages().len());
    let is_announced = || {
        pager.pages().len() > before
            && has_announced(&pager.receiver, "straggler")
            && has_announced(&chat, "straggler")
    };
    assert!(within(75, is_announced).await);
    println!("the later outage: {:.1?}", failed.elapsed());
    let events = json!(Vec::from_iter(
        pager.receiver.messages().into_iter().map(|it| it.json)
    ))
    .to_string();
    let words = BTreeSet::from_iter(events.split(|it: char| !it.is_alphanumeric()));
    assert!(names.iter().all(|it| words.contains(it.as_str())));

    let list = mesh.rig.get("incidents?monitor=straggler").await;
    let storm = &list["incidents"][0]["id"];
    let shown = mesh.rig.parallax(&format!("incident show {storm}")).await;
    assert_eq!(
        names.iter().filter(|it| shown.contains(*it)).count(),
        SERVERS - 10
    );

    for server in servers.iter().chain([&late]) {
        server.script(|it| it.status = None);
    }
    let alerts = pager.pages().len();
    println!("alerts: {alerts}");
    assert!(alerts <= 15, "{alerts}");
    pager.until(180, &vec![State::Resolved; alerts]).await;
    assert_eq!(chat.problems(), [""; 0]);
}
