//! Logs in at real authorization servers, and at imitations of hosted ones.

mod hosted;

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::process::Command;

use serde_json::Value;
use support::cli::Run;
use support::process::Daemon;
use support::real::{RealServer, fixture, installed_for_long_tests, node};
use support::rig::{ALLOW, Rig};

/// A coordinator with a public URL, and one agent.
struct Mesh {
    rig: Rig,
    _agent: Daemon,
}

impl Mesh {
    async fn start() -> Self {
        let rig =
            Rig::start(&[&ALLOW[..], &["--external-url", "https://parallax.example"]].concat())
                .await;
        let agent = rig.agent("eu", "eu/a", &ALLOW).await;
        Self { rig, _agent: agent }
    }

    /// Runs a command with a browser that allows the login.
    async fn with_browser(&self, command: &str) -> Run {
        let browser = fixture("login/browser.py");
        let cli = self.rig.cli().env("PATH", "/usr/bin:/bin");
        cli.run(&format!("{command} --browser {}", browser.display()))
            .await
    }

    async fn add(&self, server: &RealServer, options: &str) -> Run {
        let monitor =
            "--name docs --interval 10s --call list_cards --login --login-timeout 60s --no-wait";
        self.with_browser(&format!("monitor add {} {monitor} {options}", url(server)))
            .await
    }

    /// Waits for two renewals, and then calls the tool from the agent.
    async fn assert_login_lasts(&self) {
        let mut renewals = BTreeSet::new();
        while renewals.len() < 3 {
            let is_new = |status: &Value| {
                let renewed_at = status["credential"]["renewed_at"].as_str();
                renewed_at.is_some_and(|time| !renewals.contains(time))
            };
            let status = self.rig.until("monitors/docs/status", 90, is_new).await;
            renewals.insert(
                status["credential"]["renewed_at"]
                    .as_str()
                    .unwrap()
                    .to_owned(),
            );
        }

        let probe = self.rig.parallax("monitor probe docs").await;
        assert!(probe.contains("tools_call list_cards"), "{probe}");
    }
}

fn url(server: &RealServer) -> String {
    format!("http://{}/mcp", server.address())
}

/// Returns the installed packages only inside a network namespace, because some check for updates.
fn isolated() -> Option<PathBuf> {
    let real = installed_for_long_tests()?;
    crate::namespace::enter(&["localhost"]).then_some(real)
}

fn python_server(real: &Path, environment: &str, kind: &str) -> RealServer {
    let mut command = Command::new(real.join(environment).join("bin/python"));
    command.arg(fixture("login/sdk_provider.py"));
    RealServer::start(command, &["{port}", kind])
}

fn node_server(real: &Path, script: &str, args: &[&str]) -> RealServer {
    let mut command = node(real);
    command.args([fixture(script), real.join("login")]);
    RealServer::start(command, args)
}

async fn assert_official_client_logs_in(real: &Path, server: &RealServer) {
    let mut command = tokio::process::Command::from(node(real));
    command.args([
        fixture("login/reference_client.mjs"),
        real.join("client-typescript"),
    ]);
    let output = command.arg(url(server)).output().await.unwrap();
    assert_eq!(output.stdout, b"Found 2 cards\n", "{output:?}");
}

/// Logs in, logs in again from the monitor's name alone, and checks the renewals.
async fn assert_parallax_logs_in(mesh: &Mesh, server: &RealServer) {
    mesh.add(server, "").await.assert_status(0);
    mesh.with_browser("auth login --monitor docs")
        .await
        .assert_status(0);
    mesh.assert_login_lasts().await;
}

async fn check_python(environment: &str, kind: &str) {
    if let Some(real) = isolated() {
        let server = python_server(&real, environment, kind);
        assert_official_client_logs_in(&real, &server).await;
        assert_parallax_logs_in(&Mesh::start().await, &server).await;
    }
}

#[tokio::test]
async fn python_sdk_1_30() {
    check_python("login/python", "sdk").await;
}

#[tokio::test]
async fn python_sdk_2_4() {
    check_python("client-python", "sdk").await;
}

#[tokio::test]
async fn fastmcp_3_4() {
    check_python("login/python", "fastmcp").await;
}

#[tokio::test]
async fn cloudflare_with_only_metadata_documents() {
    let Some(real) = isolated() else { return };
    let mesh = Mesh::start().await;
    let coordinator = format!("http://{}", mesh.rig.http);
    let server = node_server(&real, "login/cloudflare.mjs", &["{port}", &coordinator]);
    assert_official_client_logs_in(&real, &server).await;

    let alone = mesh
        .with_browser(&format!("auth login {} --out tokens", url(&server)))
        .await;
    assert!(
        alone
            .assert_status(4)
            .stderr
            .contains("--client-metadata-url")
    );
    assert_parallax_logs_in(&mesh, &server).await;
}

/// The official client registers the resource's scope, which this server refuses, so it is no reference.
#[tokio::test]
async fn oidc_provider() {
    let Some(real) = isolated() else { return };
    let server = node_server(&real, "login/oidc.mjs", &["{port}"]);
    let mesh = Mesh::start().await;
    assert_parallax_logs_in(&mesh, &server).await;

    let client = format!(
        "--client-id robot --client-secret-file secret --issuer http://{}",
        server.address()
    );
    let cli = mesh.rig.cli().file("secret", "s3cret-s3cret");
    cli.run(&format!("probe {} {client}", url(&server)))
        .await
        .assert_status(0);
}
