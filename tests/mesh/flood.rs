//! A coordinator that is flooded in every way at once stays within its memory limit and loses no
//! results from a well-behaved agent.
//!
//! The coordinator runs in a second copy of this test binary so that its memory can be measured.
//! Its store is in memory, so the evidence is deleted continuously, as if it had gone to disk.

use std::net::{Ipv4Addr, SocketAddr};
use std::path::Path;
use std::process::Command;
use std::time::Duration;

use serde_json::{Value, json};
use store::Store as _;
use support::eventually;
use support::flooding::{
    IdleConnections, InvalidKeyClient, MonitorRef, ReportStream, send_oversized_frame,
};
use support::http_client::send;
use support::member::Member;
use support::mesh::Coordinator;
use support::process::Daemon;
use tonic::Code;

/// The variable that names the file to which the coordinator process writes its addresses and key.
const ADDRESS_FILE_VARIABLE: &str = "PARALLAX_TEST_SERVE";
/// Number of records that the well-behaved agent uploads in each round.
const RECORDS_PER_ROUND: u64 = 2048;
/// The flooding agent uploads this many times as many records.
const FLOOD_FACTOR: u64 = 50;
/// Number of idle connections to each port.
const IDLE_CONNECTIONS: usize = 400;
/// Number of requests with an invalid key.
const INVALID_KEY_REQUESTS: usize = 2000;

/// Runs the coordinator in the child process, which is the test below started again.
async fn run_coordinator(file: String) {
    let coordinator = Coordinator::start().await;
    let bound = coordinator.bound;
    let addresses = json!({ "grpc": bound.grpc, "http": bound.http, "key": coordinator.key });
    std::fs::write(format!("{file}.new"), addresses.to_string()).unwrap();
    std::fs::rename(format!("{file}.new"), &file).unwrap();
    let store = coordinator.memory();
    loop {
        store.forget_evidence(u64::MAX).await.unwrap();
        tokio::time::sleep(Duration::from_millis(100)).await;
    }
}

/// The coordinator process and how to reach it.
struct CoordinatorProcess {
    process: Daemon,
    grpc: SocketAddr,
    http: SocketAddr,
    key: String,
}

impl CoordinatorProcess {
    async fn start(folder: &Path) -> Self {
        let file = folder.join("served");
        let mut command = Command::new(std::env::current_exe().unwrap());
        command.args([
            "--exact",
            "flood::flood_neither_exhausts_memory_nor_loses_other_agents_results",
        ]);
        command.env(ADDRESS_FILE_VARIABLE, &file);
        let process = Daemon::run(command, &folder.join("log"));
        eventually("the coordinator is listening", || file.exists()).await;
        let addresses: Value =
            serde_json::from_str(&std::fs::read_to_string(file).unwrap()).unwrap();
        let text = |name: &str| addresses[name].as_str().unwrap().to_owned();
        Self {
            process,
            grpc: text("grpc").parse().unwrap(),
            http: text("http").parse().unwrap(),
            key: text("key"),
        }
    }

    async fn member(&self, region: &str, folder: &Path) -> Member {
        let location = json!({ "agent": region, "region": region, "provider": region });
        let (path, body) = ("/api/v1/tokens", location.to_string());
        let response = send(self.http, &self.key, "POST", path, &body).await;
        let token = response.json()["token"].as_str().unwrap().to_owned();
        Member::enrol(self.grpc, &token, &folder.join(region)).await
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn flood_neither_exhausts_memory_nor_loses_other_agents_results() {
    if let Ok(file) = std::env::var(ADDRESS_FILE_VARIABLE) {
        return run_coordinator(file).await;
    }
    let folder = tempfile::tempdir().unwrap();
    let coordinator = CoordinatorProcess::start(folder.path()).await;
    let spec = json!({ "url": "http://127.0.0.1:9/mcp", "interval": "1h" }).to_string();
    let put = send(
        coordinator.http,
        &coordinator.key,
        "PUT",
        "/api/v1/monitors/docs",
        &spec,
    )
    .await;
    assert_eq!(put.status, 201, "{}", put.body);
    let docs = MonitorRef::from_json(&put.json());
    let honest = coordinator.member("eu", folder.path()).await;
    let hostile = coordinator.member("us", folder.path()).await;
    let large = coordinator.member("ap", folder.path()).await;
    let (mut honest, mut hostile) = (
        ReportStream::open(&honest).await,
        ReportStream::open(&hostile).await,
    );
    assert_eq!(
        honest.upload(&docs, RECORDS_PER_ROUND).await,
        RECORDS_PER_ROUND
    );
    let before = coordinator.process.peak_kb();

    let many = || (0..IDLE_CONNECTIONS).map(|n| Ipv4Addr::new(127, 0, 2, 1 + (n % 100) as u8));
    let idle = [coordinator.grpc, coordinator.http].map(|to| IdleConnections::start(to, many()));
    eventually("all idle connections are open", || {
        idle.iter().all(|one| one.opened() >= IDLE_CONNECTIONS)
    })
    .await;
    let mut client = InvalidKeyClient::connect(Ipv4Addr::LOCALHOST, coordinator.http).await;
    let (uploaded, flooded, code, refused) = tokio::join!(
        honest.upload(&docs, RECORDS_PER_ROUND),
        hostile.upload(&docs, RECORDS_PER_ROUND * FLOOD_FACTOR),
        send_oversized_frame(&large),
        client.send_requests(INVALID_KEY_REQUESTS),
    );
    assert_eq!(uploaded, 2 * RECORDS_PER_ROUND);
    assert_eq!(refused, INVALID_KEY_REQUESTS);
    assert_ne!(code, Code::Ok);
    let after = coordinator.process.peak_kb();
    println!("peak memory: {before} kB before the flood, {after} kB after");
    assert!(
        after * 2 <= before * 3,
        "peak memory: {before} kB before the flood, {after} kB after"
    );
    assert_eq!(flooded, RECORDS_PER_ROUND * FLOOD_FACTOR);
    drop(idle);
}
