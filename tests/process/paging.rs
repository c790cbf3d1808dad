//! What a team's pager shows, with a real coordinator and two real agents.

mod clock;
mod crash_loop;
mod edits;
mod long;
mod pager;
mod shares;
mod storm;
mod unobserved;

use std::sync::Arc;
use std::time::Duration;

use pager::{Pager, State};
use parking_lot::Mutex;
use serde_json::{Value, json};
use support::process::Daemon;
use support::rig::{ALLOW, Canaries, Rig};
use testbed::receivers::{Receiver, Service};
use testbed::server::{Dialect, Options, Server};
use tokio::time::{Instant, sleep};

/// The longest time from a failure to its page, on a busy machine.
const PAGE_SECONDS: u64 = 60;

/// A coordinator with two independent agents.
struct Mesh {
    rig: Rig,
    /// The pagers outlive their cases, because a pager that is gone is reported to all others.
    receivers: Mutex<Vec<Arc<Receiver>>>,
    _agents: [Daemon; 2],
    _canaries: Canaries,
}

/// A monitor with a server of its own.
struct Target {
    name: &'static str,
    server: Server,
}

impl Target {
    fn fail(&self) {
        self.server.script(|script| script.status = Some(500));
    }

    fn recover(&self) {
        self.server.script(|script| script.status = None);
    }
}

impl Mesh {
    async fn start() -> Arc<Self> {
        Self::around(Rig::start(&ALLOW).await).await
    }

    async fn around(rig: Rig) -> Arc<Self> {
        let canaries = Canaries::start(&rig).await;
        let agents = [
            rig.agent("a", "eu/a", &canaries.args()).await,
            rig.agent("b", "us/b", &canaries.args()).await,
        ];
        Arc::new(Self {
            rig,
            receivers: Mutex::default(),
            _agents: agents,
            _canaries: canaries,
        })
    }

    async fn call(&self, method: &str, route: &str, body: Value) {
        let response = self.rig.call(method, route, &body).await;
        assert!(response.status < 300, "{route}: {}", response.body);
    }

    /// Creates a monitor whose team has the same name, and waits until it is up.
    async fn target(&self, name: &'static str, hosting: &str) -> Target {
        let server = Server::start(Options::new(Dialect::Modern)).await.unwrap();
        let spec = json!({
            "url": server.url(), "interval": "10s", "step_timeout": "4s", "total_timeout": "9s",
            "hosting": hosting, "labels": { "team": name },
        });
        self.call("PUT", &format!("monitors/{name}"), spec).await;
        self.until_verdict(name, "up").await;
        Target { name, server }
    }

    async fn until_verdict(&self, monitor: &str, verdict: &str) {
        let route = format!("monitors/{monitor}/status");
        self.rig
            .until(&route, 60, |it| it["verdict"] == verdict)
            .await;
    }

    /// Creates a PagerDuty channel without a route.
    async fn pager(&self, name: &str) -> Pager {
        let pager = Pager::start(name).await;
        self.receivers.lock().push(Arc::clone(&pager.receiver));
        let spec = pager.receiver.channel();
        self.call("PUT", &format!("channels/{name}"), spec).await;
        pager
    }

    /// Creates a target, and a pager that receives the critical incidents of its team.
    async fn team(&self, name: &'static str, hosting: &str) -> (Target, Pager) {
        let pager = self.pager(name).await;
        self.call("PUT", &format!("routes/{name}"), team_route(name))
            .await;
        (self.target(name, hosting).await, pager)
    }

    /// Acknowledges or resolves the open incident of a target.
    async fn act(&self, target: &Target, action: &str) {
        let list = self.rig.get("incidents").await;
        let is_match = |it: &&Value| {
            let monitors = it["monitors"].as_array().unwrap();
            it["state"] != "resolved" && monitors.contains(&json!(target.name))
        };
        let mut incidents = list["incidents"].as_array().unwrap().iter();
        let route = format!(
            "incidents/{}/{action}",
            incidents.find(is_match).unwrap()["id"]
        );
        self.call("POST", &route, json!({})).await;
    }
}

fn team_route(team: &str) -> Value {
    json!({
        "match": { "labels": { "team": team }, "min_severity": "critical" },
        "channels": [team],
    })
}

/// Waits up to `seconds` for `condition`. Returns whether it held.
async fn within(seconds: u64, condition: impl Fn() -> bool) -> bool {
    let deadline = Instant::now() + Duration::from_secs(seconds);
    while !condition() && Instant::now() < deadline {
        sleep(Duration::from_millis(200)).await;
    }
    condition()
}

#[tokio::test]
async fn a_503_with_retry_after_pages_and_spends_budget() {
    let mesh = Mesh::start().await;
    let (docs, pager) = mesh.team("docs", "example.com").await;
    mesh.call("PUT", "slos/docs", json!({ "monitors": ["docs"] }))
        .await;
    docs.server.script(|script| {
        (script.status, script.retry_after) = (Some(503), Some("300".to_owned()));
    });
    pager.until(PAGE_SECONDS, &[State::Triggered]).await;
    let status = mesh.rig.get("monitors/docs/status").await;
    assert_eq!(status["verdict"], "outage", "{status:#}");
    assert_eq!(status["reason"], "upstream_5xx", "{status:#}");
    // The agents see the recovery long before the requested 300 s have passed.
    docs.recover();
    mesh.until_verdict("docs", "up").await;
    let has_failures = |slo: &Value| slo["failed"].as_u64() > Some(0);
    let slo = mesh.rig.until("slos/docs/status", 60, has_failures).await;
    assert_eq!(slo["excluded"]["blocked"], 0, "{slo:#}");
}

#[tokio::test]
async fn a_first_route_for_gate_events_leaves_alerts_on() {
    let mesh = Mesh::start().await;
    let pager = mesh.pager("pager").await;
    let (docs, shop) = tokio::join!(
        mesh.target("docs", "example.com"),
        mesh.target("shop", "example.org")
    );
    docs.fail();
    pager.until(PAGE_SECONDS, &[State::Triggered]).await;

    // The channel and the route of the deploy guide.
    let hook = Receiver::start(Service::Webhook).await.unwrap();
    mesh.call("PUT", "channels/rollback", hook.channel()).await;
    let route = json!({
        "match": { "monitors": ["docs"] }, "events": ["gate"], "channels": ["rollback"],
    });
    mesh.call("PUT", "routes/rollback", route).await;
    shop.fail();
    pager.until(PAGE_SECONDS, &[State::Triggered; 2]).await;
    // The hook was an ordinary channel until its route existed, so it has heard of `docs`.
    let mut bodies = hook.requests().into_iter().map(|it| it.json.to_string());
    assert!(!bodies.any(|body| body.contains("shop")));
}
