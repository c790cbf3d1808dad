//! A feed consumer receives a transition even if the coordinator is killed before it is handled.
//!
//! The coordinator runs in a child process, which is this test binary started again, so that it can
//! have a test consumer and can be killed with SIGKILL.

use std::io::Write as _;
use std::net::SocketAddr;
use std::path::PathBuf;
use std::process::Command;

use coordinator::{Config, Durability, FeedConsumer, FeedConsumers, FeedTransition, Storage};
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use store::{DynStore, StoreError, Transaction};
use support::eventually;
use support::http_client::send;
use support::mesh::{Agent, config};
use support::process::Daemon;
use testbed::free_address;
use testbed::server::{Dialect, Options, Server};
use tokio::sync::oneshot;
use tokio_util::sync::CancellationToken;

/// The environment variable that passes a [`Run`] to the child process, as JSON.
const RUN_VARIABLE: &str = "PARALLAX_TEST_FEED_RUN";

/// The settings of one run of the coordinator. It is also that run's feed consumer.
#[derive(Clone, Serialize, Deserialize)]
struct Run {
    directory: PathBuf,
    grpc: SocketAddr,
    http: SocketAddr,
    number: u32,
    /// The consumer never finishes handling a transition to this verdict.
    hang_on: String,
}

impl FeedConsumer for Run {
    async fn handle(
        &mut self,
        _: &DynStore,
        delivered: &FeedTransition,
    ) -> Result<Transaction, StoreError> {
        let line = json!({
            "position": delivered.position,
            "monitor": delivered.monitor,
            "number": delivered.number,
            "transition": delivered.transition,
        });
        let mut options = std::fs::File::options();
        let file = options.append(true).open(self.file("deliveries"));
        let line = format!("{line}\n");
        file.unwrap().write_all(line.as_bytes()).unwrap();
        if delivered.transition.verdict.as_str() == self.hang_on {
            std::future::pending::<()>().await;
        }
        Ok(Transaction::new())
    }
}

/// Runs the coordinator in the child process, which is the test below started again.
async fn run_coordinator(run: String) {
    let run: Run = serde_json::from_str(&run).unwrap();
    let storage = Storage::Embedded {
        folder: run.directory.join("data"),
        durability: Durability::Process,
    };
    let mut config = Config::new(run.grpc, run.http, storage);
    config.admin_key_file = Some(run.directory.join("admin.key"));
    let consumers = FeedConsumers::default().with("test", run.clone());
    let (bound, listening) = oneshot::channel();
    let ready = run.file("ready");
    tokio::spawn(async move {
        listening.await.unwrap();
        std::fs::write(ready, "").unwrap();
    });
    let (config, shutdown) = (config.check().unwrap(), CancellationToken::new());
    let running = coordinator::run_with_consumers(config, consumers, shutdown, bound);
    running.await.unwrap();
}

impl Run {
    fn file(&self, name: &str) -> PathBuf {
        self.directory.join(format!("{name}-{}", self.number))
    }

    /// Starts the next run on the same data directory and addresses, and waits until it listens.
    async fn start_next(&mut self, hang_on: &str) -> Daemon {
        self.number += 1;
        hang_on.clone_into(&mut self.hang_on);
        std::fs::write(self.file("deliveries"), "").unwrap();
        let mut command = Command::new(std::env::current_exe().unwrap());
        command.args([
            "--exact",
            "transition_feed::consumer_receives_a_transition_after_the_coordinator_is_killed",
        ]);
        command.env(RUN_VARIABLE, serde_json::to_string(self).unwrap());
        let process = Daemon::run(command, &self.file("log"));
        eventually("the coordinator listens", || self.file("ready").exists()).await;
        process
    }

    /// Sends an API request that must succeed, and returns the response body.
    async fn call(&self, method: &str, path: &str, body: &Value) -> Value {
        let key = std::fs::read_to_string(self.directory.join("admin.key")).unwrap();
        let response = send(self.http, key.trim(), method, path, &body.to_string()).await;
        assert!(response.status < 300, "{path}: {}", response.body);
        response.json()
    }

    /// Returns what the consumer has received in this run.
    fn deliveries(&self) -> Vec<Value> {
        let text = std::fs::read_to_string(self.file("deliveries")).unwrap();
        let lines = text.split_inclusive('\n');
        let complete = lines.filter(|line| line.ends_with('\n'));
        complete
            .map(|line| serde_json::from_str(line).unwrap())
            .collect()
    }

    /// Waits until the consumer receives a transition to `verdict`, and returns that delivery.
    async fn delivery_of(&self, verdict: &str) -> Value {
        let has_verdict = |delivery: &Value| delivery["transition"]["verdict"] == verdict;
        let find = || self.deliveries().into_iter().find(has_verdict);
        let what = format!("run {} delivers `{verdict}`", self.number);
        eventually(&what, || find().is_some()).await;
        find().unwrap()
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn consumer_receives_a_transition_after_the_coordinator_is_killed() {
    if let Ok(run) = std::env::var(RUN_VARIABLE) {
        return run_coordinator(run).await;
    }
    let directory = tempfile::tempdir().unwrap();
    let server = Server::start(Options::new(Dialect::Modern)).await.unwrap();
    let mut run = Run {
        directory: directory.path().to_owned(),
        grpc: free_address(),
        http: free_address(),
        number: 0,
        hang_on: String::new(),
    };
    let mut coordinator = run.start_next("outage").await;
    let mut agents = Vec::new();
    for name in ["eu", "us", "ap"] {
        let location = json!({ "agent": name, "region": name, "provider": name });
        let created = run.call("POST", "/api/v1/tokens", &location).await;
        agents.push(Agent::start_by(agent::Config {
            token: Some(created["token"].as_str().unwrap().parse().unwrap()),
            canaries: Vec::new(),
            ..config()
        }));
    }
    // Without canaries, failures only count if the monitor accepts weak self-tests.
    let spec = json!({
        "url": server.url(), "interval": "10s", "step_timeout": "2s", "total_timeout": "5s",
        "accept_weak": true,
    });
    run.call("PUT", "/api/v1/monitors/docs", &spec).await;
    run.delivery_of("up").await;
    server.script(|script| script.status = Some(502));
    let outage = run.delivery_of("outage").await;
    assert_eq!(outage["monitor"], "docs");
    assert_eq!(outage["transition"]["page"], true, "{outage:#}");
    coordinator.kill();

    // Delivery is in order, so receiving the later `maintenance` proves that nothing else came
    // before it, and that the cursor has moved past the outage.
    let mut coordinator = run.start_next("maintenance").await;
    let request = json!({ "for": "1h" });
    run.call("PUT", "/api/v1/monitors/docs/maintenance", &request)
        .await;
    let maintenance = run.delivery_of("maintenance").await;
    assert_eq!(run.deliveries(), [outage.clone(), maintenance.clone()]);
    let number = |delivery: &Value| delivery["number"].as_u64().unwrap();
    assert_eq!(number(&maintenance), number(&outage) + 1);
    coordinator.kill();

    let _coordinator = run.start_next("maintenance").await;
    run.delivery_of("maintenance").await;
    assert_eq!(run.deliveries(), [maintenance]);
}
