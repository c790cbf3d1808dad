//! Agent identity: renewed, copied, expired and stolen certificates, and CA rotation. The
//! submodules cover a full disk, the logging of rejections, and reloads.

mod full_disk;
#[cfg(feature = "rocksdb")]
mod rejections;
#[cfg(feature = "rocksdb")]
mod reload;

#[cfg(feature = "rocksdb")]
use std::net::SocketAddr;
use std::path::Path;

use serde_json::{Value, json};
use support::member::Member;
use support::mesh::{Agent, Coordinator};
use support::wait;
use testbed::server::{Dialect, Options, Server};
use tonic::Code;

const ROTATE: &str = "/api/v1/authority/rotate";

/// Reads an agent's `identity.json`.
fn read_identity(state: &Path) -> Value {
    let text = std::fs::read_to_string(state.join("identity.json")).unwrap();
    serde_json::from_str(&text).unwrap()
}

fn copy(state: &Path, to: &Path) {
    std::fs::create_dir(to).unwrap();
    for entry in std::fs::read_dir(state).unwrap() {
        let entry = entry.unwrap();
        std::fs::copy(entry.path(), to.join(entry.file_name())).unwrap();
    }
}

/// Waits for the coordinator to log its gRPC and HTTP addresses after byte offset `from`, and
/// returns them.
#[cfg(feature = "rocksdb")]
async fn logged_addresses(
    daemon: &support::process::Daemon,
    from: usize,
) -> (SocketAddr, SocketAddr) {
    let mut found = None;
    support::eventually("the coordinator is listening", || {
        let text = daemon.log();
        let address = |name: &str| text[from..].split_once(name)?.1.split_whitespace().next();
        let both = address(" grpc=").zip(address(" http="));
        found = both.and_then(|(grpc, http)| grpc.parse().ok().zip(http.parse().ok()));
        found.is_some()
    })
    .await;
    found.unwrap()
}

async fn post(coordinator: &Coordinator, path: &str, status: u16) -> Value {
    let response = coordinator.call("POST", path, "{}").await;
    assert_eq!(response.status, status, "{path}: {}", response.body);
    serde_json::from_str(&response.body).unwrap_or_default()
}

async fn ca_status(coordinator: &Coordinator) -> Value {
    let response = coordinator.call("GET", "/api/v1/authority", "").await;
    response.json()
}

/// Waits until exactly the `expected` agents lack the new root certificate.
async fn until_lacking(coordinator: &Coordinator, expected: &[&str]) {
    until_ca_field(coordinator, "lacking", expected).await;
}

async fn until_ca_field(coordinator: &Coordinator, field: &str, expected: &[&str]) {
    let read = async || ca_status(coordinator).await;
    wait::value(60, field, read, |last| last[field] == json!(expected)).await;
}

/// A CA rotation needs no action on the agents. It refuses to finish while an agent would be locked
/// out, and names that agent.
#[tokio::test]
async fn ca_rotation_completes_while_agents_keep_running() {
    let coordinator = Coordinator::start().await;
    let folder = tempfile::tempdir().unwrap();
    let (eu_state, us_state) = (folder.path().join("eu"), folder.path().join("us"));
    let agent = Agent::start_in(&coordinator, "eu-1", "eu", Some(eu_state.clone())).await;
    let stopped = Agent::start_in(&coordinator, "us-1", "us", Some(us_state.clone())).await;
    for name in ["eu-1", "us-1"] {
        coordinator.until_connected(name).await;
    }
    stopped.stop().await;
    let old = read_identity(&eu_state)["authorities"].clone();
    assert_eq!(ca_status(&coordinator).await["phase"], "single");

    assert_eq!(post(&coordinator, ROTATE, 200).await["phase"], "overlap");
    // Repeating the first step, as a client would after a lost response, must not finish the
    // rotation.
    let again = r#"{"step":"begin","force":true}"#;
    let again = coordinator.call("POST", ROTATE, again).await;
    assert_eq!(again.status, 409, "{}", again.body);
    // The connected agent renews. The stopped one cannot.
    until_lacking(&coordinator, &["us-1"]).await;
    let both = read_identity(&eu_state)["authorities"]
        .as_array()
        .unwrap()
        .clone();
    assert_eq!((both.len(), &both[0]), (2, &old[0]));
    let problem = post(&coordinator, ROTATE, 409).await;
    let text = problem["detail"].as_str().unwrap();
    assert!(text.contains("locked out: us-1;"), "{text}");

    // The stopped agent returns before the rotation finishes, and renews on its own.
    let back = Agent::restart(us_state.clone());
    until_lacking(&coordinator, &[]).await;
    let restarted = coordinator.stop().await.start().await;
    assert_eq!(post(&restarted, ROTATE, 200).await["phase"], "single");
    // Each agent renews again and then trusts only the new root.
    until_ca_field(&restarted, "trusting_former", &[]).await;
    for state in [&eu_state, &us_state] {
        let trusted = read_identity(state)["authorities"]
            .as_array()
            .unwrap()
            .len();
        assert_eq!(trusted, 1);
    }
    agent.stop().await;
    back.stop().await;
    // Restart the coordinator, so that any connection seen below is a new one.
    let restarted = restarted.stop().await.start().await;
    for state in [eu_state, us_state] {
        let agent = Agent::restart(state.clone());
        let id = read_identity(&state)["agent"].as_str().unwrap().to_owned();
        restarted.until_connected(&id).await;
        agent.stop().await;
    }
    // New agents can enrol too.
    let new = Agent::start(&restarted, "ap-1", "ap").await;
    restarted.until_connected("ap-1").await;
    new.stop().await;
    restarted.stop().await;
}

/// If two machines share one identity, the coordinator cannot tell which is genuine. It rejects
/// both until an operator confirms the agent.
#[tokio::test]
async fn copied_state_directory_locks_the_agent_until_confirmed() {
    let coordinator = Coordinator::start().await;
    let folder = tempfile::tempdir().unwrap();
    let (own, stolen) = (folder.path().join("own"), folder.path().join("stolen"));
    let agent = Agent::start_in(&coordinator, "eu-1", "eu", Some(own.clone())).await;
    coordinator.until_connected("eu-1").await;
    agent.stop().await;
    copy(&own, &stolen);
    // The original agent renews its certificate.
    let agent = Agent::restart(own.clone());
    coordinator.until_connected("eu-1").await;
    post(&coordinator, ROTATE, 200).await;
    until_lacking(&coordinator, &[]).await;
    assert_eq!(read_identity(&own)["generation"], 1);

    let copied = Agent::restart(stolen);
    let is_locked = |agents: &Value| !agents[0]["locked_at"].is_null();
    coordinator.until("the agent is locked", is_locked).await;
    let is_disconnected = |agents: &Value| agents[0]["connected"] == false;
    coordinator
        .until("both copies are disconnected", is_disconnected)
        .await;
    copied.stop().await;
    post(&coordinator, "/api/v1/agents/eu-1/confirm", 204).await;
    coordinator.until_connected("eu-1").await;
    agent.stop().await;
    post(&coordinator, "/api/v1/agents/nobody/confirm", 404).await;
    coordinator.stop().await;
}

/// A copy is detected even if it only uploads evidence and never requests a schedule.
#[tokio::test]
async fn copy_that_only_reports_locks_the_agent() {
    let coordinator = Coordinator::start().await;
    let folder = tempfile::tempdir().unwrap();
    let state = folder.path().join("eu");
    let token = coordinator.token("eu-1", "eu").await;
    let copy = Member::enrol(coordinator.bound.grpc, &token, &state).await;
    let agent = Agent::restart(state);
    coordinator.until_connected("eu-1").await;
    // Starting a CA rotation makes the agent renew.
    post(&coordinator, ROTATE, 200).await;
    until_lacking(&coordinator, &[]).await;
    let refused = copy.try_report().await.map(|_| ()).unwrap_err();
    assert_eq!(refused.code(), Code::PermissionDenied, "{refused}");
    let is_locked = |agents: &Value| !agents[0]["locked_at"].is_null();
    coordinator.until("the agent is locked", is_locked).await;
    agent.stop().await;
    coordinator.stop().await;
}

/// A quarantined agent's results are stored but do not count towards verdicts.
#[tokio::test]
async fn quarantined_agent_keeps_probing_without_a_vote() {
    let server = Server::start(Options::new(Dialect::Modern)).await.unwrap();
    let coordinator = Coordinator::start().await;
    let agent = Agent::start(&coordinator, "eu-1", "eu").await;
    let spec = json!({ "url": server.url(), "interval": "10s" });
    coordinator.put("docs", &spec).await;
    coordinator.until_state("docs", "eu", "ok").await;
    post(&coordinator, "/api/v1/agents/eu-1/quarantine", 204).await;
    let known = coordinator.until_state("docs", "eu", "unknown").await;
    assert_eq!(known["reason"], "agent_fault", "{known:#}");
    let is_quarantined = |agents: &Value| {
        let agent = &agents[0];
        agent["fault"] == "quarantined" && !agent["quarantined_at"].is_null()
    };
    coordinator
        .until("the quarantine is reported", is_quarantined)
        .await;
    // The quarantine survives a coordinator restart.
    let coordinator = coordinator.stop().await.start().await;
    coordinator
        .until("the quarantine is restored", is_quarantined)
        .await;
    let results = async || {
        let text = coordinator.call("GET", "/metrics", "").await.body;
        let results = text.lines().filter(|line| {
            line.starts_with("parallax_probe_results_total") && line.contains("\"docs\"")
        });
        let counts = results.filter_map(|line| line.rsplit(' ').next()?.parse::<f64>().ok());
        counts.sum::<f64>()
    };
    wait::value(40, "the agent's results", results, |count| *count > 0.0).await;
    let status = coordinator.status("docs").await;
    assert_eq!(status["regions"][0]["state"], "unknown", "{status:#}");
    post(&coordinator, "/api/v1/agents/eu-1/confirm", 204).await;
    coordinator.until_state("docs", "eu", "ok").await;
    // An agent that replaces a quarantined one is not quarantined.
    post(&coordinator, "/api/v1/agents/eu-1/quarantine", 204).await;
    coordinator
        .until("the quarantine is reported again", is_quarantined)
        .await;
    agent.stop().await;
    let agent = Agent::start(&coordinator, "eu-1", "eu").await;
    coordinator.until_state("docs", "eu", "ok").await;
    agent.stop().await;
    coordinator.stop().await;
}

/// After revoking an agent, an operator needs to know which credentials to rotate.
#[tokio::test]
async fn secrets_sent_to_an_agent_are_listed_without_values() {
    let coordinator = Coordinator::start().await;
    let agent = Agent::start(&coordinator, "eu-1", "eu").await;
    coordinator.until_connected("eu-1").await;
    let path = "/api/v1/agents/eu-1/secrets";
    let sent = coordinator.call("GET", path, "").await.json();
    assert_eq!(sent, json!({ "agent": "eu-1", "secrets": [] }));
    let open = json!({ "url": "http://127.0.0.1:9/open", "interval": "1h" });
    assert_eq!(coordinator.put("open", &open).await.status, 201);
    let headers = json!({ "authorization": "Bearer s3cret-of-docs" });
    let keyed = json!({ "url": "http://127.0.0.1:9/mcp", "interval": "1h", "headers": headers });
    assert_eq!(coordinator.put("docs", &keyed).await.status, 201);
    let read = async || coordinator.call("GET", path, "").await.json();
    let sent = wait::value(40, "a disclosure", read, |sent| {
        sent["secrets"] != json!([])
    })
    .await;
    let listed = sent["secrets"].as_array().unwrap();
    assert_eq!(listed.len(), 1, "{sent:#}");
    assert_eq!(listed[0]["monitor"], "docs");
    assert!(!sent.to_string().contains("s3cret"), "{sent:#}");
    let revoke = "/api/v1/agents/eu-1/revoke";
    assert_eq!(coordinator.call("POST", revoke, "").await.status, 204);
    let after = coordinator.call("GET", path, "").await.json();
    assert_eq!(after, sent, "the list remains after revocation");
    let unknown_agent = coordinator.call("GET", "/api/v1/agents/nobody/secrets", "");
    assert_eq!(unknown_agent.await.status, 404);
    agent.stop().await;
    coordinator.stop().await;
}
