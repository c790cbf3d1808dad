//! Agents send the requests of real applications rarely, and again after a release.

use serde_json::{Value, json};
use support::mesh::{Agent, Coordinator, config};
use support::picky::Picky;
use support::wait;

const FORM: &str = "/params/capabilities/elicitation/form";

/// Starts a coordinator with two agents and the monitor `docs`, which requires VS Code.
async fn mesh(server: &Picky) -> (Coordinator, Vec<Agent>) {
    let coordinator = Coordinator::start_with_rate_limit(100_000).await;
    let mut agents = Vec::new();
    for name in ["eu", "us"] {
        let token = Some(
            coordinator
                .token_at(name, name, name)
                .await
                .parse()
                .unwrap(),
        );
        agents.push(Agent::start_by(agent::Config { token, ..config() }));
        coordinator.until_connected(name).await;
    }

    let spec = json!({ "url": server.url, "interval": "10s", "required_clients": ["vscode"] });
    assert_eq!(coordinator.put("docs", &spec).await.status, 201);
    (coordinator, agents)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_rejected_client_degrades_the_monitor() {
    let server = Picky::start(Some(FORM)).await;
    let (coordinator, _agents) = mesh(&server).await;

    let status = coordinator.until_verdict("docs", "degraded").await;
    assert_eq!(status["scope"], "clients");
    assert!(
        status.to_string().contains("fails for VS Code"),
        "{status:#}"
    );
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_release_that_rejects_a_client_warns_until_it_is_fixed() {
    let server = Picky::start(None).await;
    let (coordinator, agents) = mesh(&server).await;

    wait::until(90, "three probes of each agent", async || {
        server.received("initialize").len() >= 8
    })
    .await;
    let mut handshakes = server.received("initialize");
    handshakes.retain(|message| message.pointer(FORM).is_some());
    assert_eq!(handshakes.len(), agents.len());

    server.release(Some(FORM));
    let incidents = async || {
        coordinator
            .call("GET", "/api/v1/incidents", "")
            .await
            .json()
    };
    let names_cause = |found: &Value| found.to_string().contains("fails for VS Code");
    let found = wait::value(180, "an incident with the cause", incidents, names_cause).await;
    assert_eq!(found["incidents"][0]["severity"], "warning", "{found:#}");
    let title = found["incidents"][0]["title"].as_str().unwrap();
    assert!(title.contains("failing a required client"), "{title}");

    server.release(None);
    let status = async || {
        coordinator
            .call("GET", "/api/v1/monitors/docs/status", "")
            .await
            .json()
    };
    wait::value(150, "the recovery", status, |status| {
        status["verdict"] == "up"
    })
    .await;
}
