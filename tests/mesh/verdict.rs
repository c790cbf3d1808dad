//! Verdicts of a mesh with three independent agents.

mod policy;
mod weak_evidence;
mod witnesses;

use std::io::Write as _;

use serde_json::{Value, json};
use support::mesh::{Agent, Coordinator, config};
use tempfile::NamedTempFile;
use testbed::ca::{Ca, Flaw};
use testbed::server::{Dialect, Options, Server};

/// Local canaries: TLS endpoints with certificates from a CA that the agents trust.
struct Canaries {
    ca: NamedTempFile,
    servers: Vec<Server>,
}

impl Canaries {
    async fn start() -> Self {
        let issuer = Ca::new().unwrap();
        let mut ca = NamedTempFile::new().unwrap();
        ca.write_all(issuer.pem().as_bytes()).unwrap();
        let mut servers = Vec::new();
        for _ in 0..3 {
            let mut options = Options::new(Dialect::Modern);
            options.tls = Some(issuer.loopback(Flaw::None).unwrap());
            servers.push(Server::start(options).await.unwrap());
        }
        Self { ca, servers }
    }

    fn names(&self) -> Vec<String> {
        let addresses = self.servers.iter().map(Server::address);
        addresses.map(|address| address.to_string()).collect()
    }
}

async fn agents(coordinator: &Coordinator, canaries: Option<&Canaries>) -> Vec<Agent> {
    let mut agents = Vec::new();
    for (region, provider) in [("eu", "a"), ("us", "b"), ("ap", "c")] {
        let name = format!("{region}-{provider}");
        let token = coordinator.token_at(&name, region, provider).await;
        agents.push(Agent::start_by(agent::Config {
            token: Some(token.parse().unwrap()),
            canaries: canaries.map(Canaries::names).unwrap_or_default(),
            extra_roots: canaries.iter().map(|r| r.ca.path().to_owned()).collect(),
            ..config()
        }));
        coordinator.until_connected(&name).await;
    }
    agents
}

fn spec(url: &str) -> Value {
    json!({
        "url": url, "interval": "10s", "step_timeout": "2s", "total_timeout": "5s",
        "calls": [{ "name": "upstream" }],
    })
}

async fn stop(agents: Vec<Agent>, coordinator: Coordinator) {
    for agent in agents {
        agent.stop().await;
    }
    coordinator.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn failing_server_and_failing_tool_are_outages_until_they_recover() {
    let canaries = Canaries::start().await;
    let server = Server::start(Options::new(Dialect::Dual)).await.unwrap();
    let coordinator = Coordinator::start().await;
    let agents = agents(&coordinator, Some(&canaries)).await;
    coordinator.put("docs", &spec(&server.url())).await;
    let up = coordinator.until_verdict("docs", "up").await;
    assert_eq!(up["witnesses"]["independent"], 3);
    assert_eq!(up["witnesses"]["quorum"], 2);
    assert_eq!(up["flags"], json!(["weak_quorum"]));

    server.script(|script| {
        script.failing_tools.insert("upstream".to_owned());
    });
    let outage_status = coordinator.until_verdict("docs", "outage").await;
    assert_eq!(outage_status["scope"], "tool upstream", "{outage_status:#}");
    assert_eq!(outage_status["reason"], "tool_error");
    server.script(|script| script.failing_tools.clear());
    coordinator.until_verdict("docs", "up").await;

    server.script(|script| script.status = Some(502));
    let outage_status = coordinator.until_verdict("docs", "outage").await;
    assert_eq!(outage_status["scope"], "protocol", "{outage_status:#}");
    assert!(
        outage_status["why"].as_str().unwrap().contains("HTTP 50"),
        "{outage_status:#}"
    );
    assert!(outage_status["witnesses"]["independent_failing"].as_u64() >= Some(2));
    let state =
        |state: &str| format!("parallax_monitor_state{{monitor=\"docs\",state=\"{state}\"}}");
    assert_eq!(coordinator.metric(&state("outage")).await, Some(1.0));
    assert_eq!(coordinator.metric(&state("up")).await, Some(0.0));
    server.script(|script| script.status = None);
    coordinator.until_verdict("docs", "up").await;

    let outage = |scope: &str, page| ("outage".to_owned(), scope.to_owned(), page);
    let recovered = ("up".to_owned(), "-".to_owned(), false);
    let transitions = coordinator.until_transitions("docs", 5).await;
    // The second outage starts within five minutes of the first, so it does not page again.
    assert_eq!(
        transitions,
        [
            recovered.clone(),
            outage("tool upstream", true),
            recovered.clone(),
            outage("protocol", false),
            recovered
        ]
    );
    stop(agents, coordinator).await;
}

/// The verdict is the same after a restart, with no transition in between.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn restart_does_not_change_the_verdict() {
    let canaries = Canaries::start().await;
    let server = Server::start(Options::new(Dialect::Modern)).await.unwrap();
    let coordinator = Coordinator::start().await;
    let agents = agents(&coordinator, Some(&canaries)).await;
    coordinator.put("docs", &spec(&server.url())).await;
    coordinator.until_verdict("docs", "up").await;
    server.script(|script| script.status = Some(500));
    let before = coordinator.until_verdict("docs", "outage").await;
    let coordinator = coordinator.stop().await.start().await;
    let after = coordinator.status("docs").await;
    assert_eq!(after["verdict"], "outage", "{after:#}");
    assert_eq!(after["since"], before["since"]);
    for agent in ["eu-a", "us-b", "ap-c"] {
        coordinator.until_connected(agent).await;
    }
    server.script(|script| script.status = None);
    coordinator.until_verdict("docs", "up").await;
    let verdicts: Vec<String> = coordinator
        .until_transitions("docs", 3)
        .await
        .into_iter()
        .map(|t| t.0)
        .collect();
    assert_eq!(verdicts, ["up", "outage", "up"]);
    stop(agents, coordinator).await;
}

/// Without canaries, agents cannot confirm that their own network works. The explanation names the
/// fix.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn strict_monitor_has_no_outage_without_canaries_unless_accept_weak_is_set() {
    let server = Server::start(Options::new(Dialect::Modern)).await.unwrap();
    let coordinator = Coordinator::start().await;
    let agents = agents(&coordinator, None).await;
    let mut monitor = spec(&server.url());
    monitor["policy"] = json!({ "strict": true });
    coordinator.put("docs", &monitor).await;
    coordinator.until_verdict("docs", "up").await;
    server.script(|script| script.status = Some(500));
    let unknown = coordinator.until_verdict("docs", "unknown").await;
    assert_eq!(unknown["reason"], "weakly_attested");
    assert!(
        unknown["why"].as_str().unwrap().contains("accept_weak"),
        "{unknown:#}"
    );
    monitor["accept_weak"] = json!(true);
    coordinator.put("docs", &monitor).await;
    let outage_status = coordinator.until_verdict("docs", "outage").await;
    assert_eq!(
        outage_status["flags"],
        json!(["weak_quorum", "weakly_attested"])
    );
    stop(agents, coordinator).await;
}

/// Of three eligible agents, two independent ones are assigned.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn max_agents_limits_the_assigned_agents() {
    let server = Server::start(Options::new(Dialect::Modern)).await.unwrap();
    let coordinator = Coordinator::start().await;
    let agents = agents(&coordinator, None).await;
    let mut few = spec(&server.url());
    few["max_agents"] = json!(2);
    coordinator.put("docs", &few).await;
    let up = coordinator.until_verdict("docs", "up").await;
    assert_eq!(up["witnesses"]["assigned"], 2, "{up:#}");
    assert_eq!(up["witnesses"]["independent"], 2);
    assert_eq!(up["regions"].as_array().unwrap().len(), 2, "{up:#}");
    few["max_agents"] = json!(0);
    let refused = coordinator.put("docs", &few).await;
    assert_eq!(refused.status, 422);
    assert!(refused.body.contains("/max_agents"), "{}", refused.body);
    stop(agents, coordinator).await;
}

/// Only agents with the labels are assigned. A private agent is assigned only if it is selected.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn agent_labels_select_the_assigned_agents() {
    let server = Server::start(Options::new(Dialect::Modern)).await.unwrap();
    let coordinator = Coordinator::start().await;
    let mut agents = agents(&coordinator, None).await;
    let body = json!({
        "agent": "inside", "region": "vpc", "provider": "own", "private": true,
        "labels": { "net": "vpc-1" },
    });
    let created = coordinator
        .call("POST", "/api/v1/tokens", &body.to_string())
        .await;
    assert_eq!(created.status, 201, "{}", created.body);
    let token = created.json()["token"].as_str().unwrap().parse().unwrap();
    agents.push(Agent::start_by(agent::Config {
        token: Some(token),
        ..config()
    }));
    let assigned_regions = |status: &Value| {
        let regions = status["regions"].as_array().unwrap().iter();
        let names = regions.map(|region| region["region"].as_str().unwrap().to_owned());
        names.collect::<std::collections::BTreeSet<_>>()
    };
    coordinator.put("open", &spec(&server.url())).await;
    let open = coordinator.until_verdict("open", "up").await;
    assert_eq!(
        assigned_regions(&open),
        ["ap", "eu", "us"].map(String::from).into()
    );
    let mut inside = spec(&server.url());
    inside["agent_labels"] = json!({ "net": "vpc-1" });
    coordinator.put("inside", &inside).await;
    coordinator.until_state("inside", "vpc", "ok").await;
    let seen = coordinator.status("inside").await;
    assert_eq!(assigned_regions(&seen), ["vpc"].map(String::from).into());
    inside["agent_labels"] = json!({ "net": "a\nb" });
    let refused = coordinator.put("inside", &inside).await;
    assert_eq!(refused.status, 422);
    assert!(
        refused.body.contains("/agent_labels/net"),
        "{}",
        refused.body
    );
    let listed = coordinator.call("GET", "/api/v1/agents", "").await.json();
    let listed = listed["agents"].as_array().unwrap().iter();
    let labels: Vec<_> = listed.map(|agent| agent["labels"].clone()).collect();
    assert!(labels.contains(&json!({ "net": "vpc-1" })), "{labels:?}");
    stop(agents, coordinator).await;
}
