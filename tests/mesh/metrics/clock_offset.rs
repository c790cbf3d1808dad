//! The clock offset of an agent that shares the coordinator's clock.

use serde_json::Value;
use support::mesh::{Agent, Coordinator, config};
use testbed::proxy::{Fault, Path};

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn clock_offset_excludes_the_network_delay() {
    let coordinator = Coordinator::start().await;
    let path = Path::open("127.0.0.1:0".parse().unwrap(), coordinator.bound.grpc).unwrap();
    path.set(Fault::Delay { ms: 400 });
    let agent = Agent::start_by(agent::Config {
        token: Some(coordinator.token("ap-1", "ap").await.parse().unwrap()),
        coordinators: vec![path.address().to_string()],
        ..config()
    });
    let is_small = |agents: &Value| {
        let offset = agents[0]["clock_offset_seconds"].as_f64();
        offset.is_some_and(|offset| offset.abs() < 0.15)
    };
    coordinator.until("the offset is near 0", is_small).await;
    agent.stop().await;
    coordinator.stop().await;
}
