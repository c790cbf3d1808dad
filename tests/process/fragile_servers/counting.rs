//! Servers that count failed requests against an address, or log them.

use serde_json::json;
use support::real::fixture;
use support::wait;

use super::assert_healthy;
use super::monitored::Mesh;
use super::server::{Packages, Server};

const TOKEN: &str = "0123456789abcdef0123456789abcdef01";
const REGISTERED: &str = "registered a client";

/// The server allows an address 20 failed requests in 15 minutes, and an aborted stream is one.
async fn n8n(packages: &Packages) -> Server {
    let script = packages.path("counting/node_modules/n8n-mcp/dist/mcp/index.js");
    let mut command = packages.counting(script);
    command.envs([
        ("MCP_MODE", "http"),
        ("HOST", "127.0.0.1"),
        ("AUTH_TOKEN", TOKEN),
        ("N8N_MCP_TELEMETRY_DISABLED", "true"),
    ]);
    packages.start(command, "").await
}

async fn assert_serves_user(server: &Server) {
    let headers = json!({ "Authorization": format!("Bearer {TOKEN}") });
    let options = json!({ "headers": headers, "timeout": 30 });
    assert_eq!(server.typescript_client(options).await, Ok(()));
}

#[tokio::test]
async fn probes_leave_users_their_allowance_of_failed_requests() {
    let Some(packages) = Packages::isolated() else {
        return;
    };
    let server = n8n(&packages).await;
    let header = format!("Authorization: Bearer {TOKEN}");

    for flags in [&[][..], &["--login-check"]] {
        for _ in 0..100 {
            assert_healthy(&server.probe_with(&[&["-H", &header], flags].concat()).await);
        }
        assert_serves_user(&server).await;
    }
    assert_eq!(server.stack_traces(), 0, "{}", server.process.log());
}

#[tokio::test]
async fn agents_without_a_credential_stop_before_the_allowance_is_used_up() {
    let Some(packages) = Packages::isolated() else {
        return;
    };
    let (server, mesh) = (n8n(&packages).await, Mesh::start().await);
    let spec = json!({ "url": server.url, "login_check": true, "interval": "10s" });
    mesh.rig.put_at("monitors/n8n", spec).await;

    let has_paused = async || {
        let status = mesh.rig.get("monitors/n8n/status").await.to_string();
        status.contains("of 20 requests are left")
    };
    wait::until(120, "a note about the quota", has_paused).await;
    tokio::time::sleep(std::time::Duration::from_mins(1)).await;

    assert_serves_user(&server).await;
}

/// The first server allows an address 20 registrations an hour. The second logs broken JSON.
#[tokio::test]
async fn users_register_after_a_hundred_login_checks() {
    let Some(packages) = Packages::isolated() else {
        return;
    };
    for script in ["hono_login_server.cjs", "better_auth_server.cjs"] {
        let command = packages.counting(fixture(&format!("fragile/{script}")));
        let server = packages.start(command, "").await;

        for _ in 0..100 {
            assert_healthy(&server.probe_with(&["--login-check"]).await);
        }
        assert_eq!(server.count_logged(REGISTERED), 0, "{script}");

        let login = server.begin_login().await;
        assert_ne!(server.count_logged(REGISTERED), 0, "{script}: {login}");
        assert_eq!(server.stack_traces(), 0, "{}", server.process.log());
    }
}

#[tokio::test]
async fn users_log_in_while_three_agents_check_it() {
    let Some(packages) = Packages::isolated() else {
        return;
    };
    let command = packages.counting(fixture("fragile/hono_login_server.cjs"));
    let (server, mesh) = (packages.start(command, "").await, Mesh::start().await);
    let spec = json!({ "url": server.url, "login_check": true, "interval": "10s" });
    mesh.monitor("hono", spec).await;

    // A check without a budget would send its 21st registration in the fifth minute.
    tokio::time::sleep(std::time::Duration::from_mins(5)).await;

    let login = server.begin_login().await;
    assert!(login["login_page"].is_string(), "{login}");
    assert_eq!(mesh.rig.get("monitors/hono/status").await["verdict"], "up");
}
