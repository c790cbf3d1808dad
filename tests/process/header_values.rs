//! A header whose value is not ASCII is sent in UTF-8.

use serde_json::json;
use support::cli::Cli;
use support::eventually;
use support::receiver::Receiver;
use support::rig::{ALLOW, Canaries, Rig};

fn has_header(server: &Receiver) -> bool {
    let requests = server.requests();
    requests.iter().any(|it| it.head.contains("x-team: zürich"))
}

#[tokio::test]
async fn the_cli_sends_it() {
    let server = Receiver::start().await;
    let url = format!("http://{}/mcp", server.address);
    let args = ["probe", &url, "-H", "X-Team: Zürich"];
    let run = Cli::local().run_args(args).await;
    assert!(has_header(&server), "{run:?}");
}

#[tokio::test]
async fn an_agent_sends_it() {
    let (rig, server) = (Rig::start(&ALLOW).await, Receiver::start().await);
    let canaries = Canaries::start(&rig).await;
    let _agent = rig.agent("eu-1", "eu/a", &canaries.args()).await;
    let url = format!("http://{}/mcp", server.address);
    rig.put(json!({ "url": url, "interval": "10s", "headers": { "X-Team": "Zürich" } }))
        .await;
    eventually("the server gets the header", || has_header(&server)).await;
}
