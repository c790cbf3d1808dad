//! Compares the login check with the official TypeScript client. The target is a server on the
//! official Python SDK, and its issuer is `oidc-provider`.
//!
//! Agents cache successful responses by URL, so each test has its own servers and agents.

use std::path::{Path, PathBuf};

use serde_json::{Value, json};
use support::cli::Cli;
use support::mesh::{Agent, Coordinator, config};
use support::real::{RealServer, fixture, installed, installed_for_long_tests, node, python};
use support::wait;
use tokio::process::Command;

/// A protected server and its issuer.
struct Target {
    real: PathBuf,
    url: String,
    issuer: Option<RealServer>,
    _server: RealServer,
}

impl Target {
    /// Starts both servers, with a mode of `login/server.py`. Returns `None` if they are not
    /// installed.
    fn start(mode: &str) -> Option<Self> {
        let real = installed().and(installed_for_long_tests())?;
        let mut command = node(&real);
        command.args([fixture("login/issuer.mjs"), real.join("oidc-provider")]);
        let issuer = RealServer::start(command, &["{port}"]);
        let issuer_url = format!("http://{}", issuer.address());
        let mut command = python(&real);
        command.arg(fixture("login/server.py"));
        let server = RealServer::start(command, &["{port}", &issuer_url, mode]);
        Some(Self {
            real,
            url: format!("http://{}/mcp", server.address()),
            issuer: Some(issuer),
            _server: server,
        })
    }
}

/// Asserts that both major versions of the client report `text` in `field`.
async fn assert_client_reports(real: &Path, url: &str, field: &str, text: &str) {
    let mut command = Command::from(node(real));
    command.args([fixture("login/client.mjs"), real.join("client-typescript")]);
    let output = command.arg(url).output().await.unwrap();
    assert!(output.status.success(), "{output:?}");
    let report: Value = serde_json::from_slice(&output.stdout).unwrap();
    for version in ["v1", "v2"] {
        let found = report[version][field].as_str().unwrap_or_default();
        assert!(found.contains(text), "{report:#}");
    }
}

/// Asserts whether `parallax probe --login-check` exits with 0.
async fn assert_probe(url: &str, succeeds: bool) {
    let output = Cli::local().output(["probe", url, "--login-check"]).await;
    // A crash, a usage error or a configuration error does not count as a detected failure.
    let has_probed = matches!(output.status.code(), Some(0 | 1 | 3..=6));
    assert!(has_probed, "{output:?}");
    assert_eq!(output.status.success(), succeeds, "{output:?}");
}

/// Starts a coordinator with two independent agents and the monitor `docs`.
async fn mesh(url: &str) -> (Coordinator, Vec<Agent>) {
    let coordinator = Coordinator::start_with_rate_limit(100_000).await;
    let mut agents = Vec::new();
    for name in ["eu", "us"] {
        let token = coordinator.token_at(name, name, name).await;
        let token = Some(token.parse().unwrap());
        agents.push(Agent::start_by(agent::Config { token, ..config() }));
        coordinator.until_connected(name).await;
    }
    let spec = json!({ "url": url, "login_check": true, "interval": "10s" });
    let response = coordinator.put("docs", &spec).await;
    assert_eq!(response.status, 201, "{}", response.body);
    (coordinator, agents)
}

/// Returns the newest incident of `docs`, or null.
async fn incident(coordinator: &Coordinator) -> Value {
    let path = "/api/v1/incidents?monitor=docs";
    let response = coordinator.call("GET", path, "").await;
    assert_eq!(response.status, 200, "{}", response.body);
    response.json()["incidents"][0].clone()
}

/// Waits up to 90 s for `docs` to have a critical incident, and returns it.
async fn until_critical(coordinator: &Coordinator) -> Value {
    let read = async || incident(coordinator).await;
    wait::value(90, "a critical incident", read, |last| {
        last["severity"] == "critical"
    })
    .await
}

/// Asserts that the client fails with `error`, the probe fails, and a mesh pages.
async fn assert_login_outage(target: &Target, error: &str) {
    assert_client_reports(&target.real, &target.url, "error", error).await;
    assert_probe(&target.url, false).await;
    let (coordinator, _agents) = mesh(&target.url).await;
    let status = coordinator.until_verdict("docs", "outage").await;
    assert_eq!(status["scope"], "login", "{status:#}");
    let found = until_critical(&coordinator).await;
    let title = found["title"].as_str().unwrap();
    assert!(title.starts_with("Users cannot log in to"), "{found:#}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn working_login_is_up() {
    let Some(target) = Target::start("working") else {
        return;
    };
    let issuer = target.issuer.as_ref().unwrap().address();
    let page = format!("http://{issuer}/interaction/");
    assert_client_reports(&target.real, &target.url, "login_page", &page).await;
    assert_probe(&target.url, true).await;
    let (coordinator, _agents) = mesh(&target.url).await;
    let status = coordinator.until_verdict("docs", "up").await;
    let why = status["why"].as_str().unwrap();
    assert!(why.contains("Only the login was checked"), "{status:#}");
    assert_eq!(incident(&coordinator).await, Value::Null);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn stopped_issuer_is_a_login_outage() {
    let Some(mut target) = Target::start("working") else {
        return;
    };
    let issuer = target.issuer.take().unwrap();
    let error = format!("ECONNREFUSED {}", issuer.address());
    drop(issuer);
    assert_login_outage(&target, &error).await;
}

/// Without metadata, the client tries to register at the MCP server's own origin.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn missing_metadata_is_a_login_outage() {
    if let Some(target) = Target::start("missing-metadata") {
        assert_login_outage(&target, "HTTP 404").await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn wrong_resource_is_a_login_outage() {
    if let Some(target) = Target::start("wrong-resource") {
        assert_login_outage(&target, "/other does not match expected").await;
    }
}
