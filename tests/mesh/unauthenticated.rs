//! The unauthenticated check of a target that the mesh probes with a credential.

use serde_json::json;
use support::mesh::{Agent, Coordinator};
use support::wait;
use testbed::server::{Dialect, Options, Server};

/// A server may accept unauthenticated clients but show them fewer tools than the monitor expects.
#[tokio::test]
async fn open_server_is_reported_regardless_of_monitor_expectations() {
    let server = Server::start(Options::new(Dialect::Modern)).await.unwrap();
    let coordinator = Coordinator::start().await;
    let agent = Agent::start(&coordinator, "eu-1", "eu").await;
    let spec = json!({
        "url": server.url(), "interval": "10s", "headers": { "x-api-key": "7f3a9c0e41d85b26" },
        "expect": { "tools": ["only_with_a_key"] },
    });
    coordinator.put("docs", &spec).await;
    let read = async || coordinator.status("docs").await["wall"].take();
    let wall = wait::value(40, "the unauthenticated check", read, |wall| {
        !wall.is_null()
    })
    .await;
    assert_eq!(wall["state"], "open", "{wall:#}");
    agent.stop().await;
    coordinator.stop().await;
}
