//! Tests that pages, warnings and gates name the agents to upgrade.

use serde_json::json;
use support::member::Member;
use support::mesh::Coordinator;
use support::wait;

use super::{Browser, api, read};

const ADVICE: &str = "upgrade the agent old-1";

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn pages_warnings_and_gates_name_the_agent_to_upgrade() {
    let coordinator = Coordinator::start().await;
    let folder = tempfile::tempdir().unwrap();
    let token = coordinator.token("old-1", "eu").await;
    let member = Member::enrol(coordinator.bound.grpc, &token, folder.path()).await;
    // This hello announces no capabilities.
    let _stream = member.connect().await;
    let spec = json!({ "url": "http://127.0.0.1:9/mcp", "calls": [{ "name": "search" }] });
    api(&coordinator, "PUT", "monitors/docs", spec).await;
    let browser = Browser::log_in(&coordinator, &coordinator.key).await;

    let button = "/ui/monitors/docs/page-on-errors?incident=1";
    let saved = browser.submit(button, &[("action", "save")]).await;
    assert!(saved.contains(ADVICE), "{saved}");

    let status = coordinator.status("docs").await;
    assert!(status["warnings"].to_string().contains(ADVICE), "{status}");
    assert_eq!(status["witnesses"]["assigned"], 1);

    api(&coordinator, "POST", "gates", json!({ "monitor": "docs" })).await;
    wait::until(30, "the gate's reason", async || {
        let gate = read(&coordinator, "gates/1").await;
        gate["why"].to_string().contains(ADVICE)
    })
    .await;
}
