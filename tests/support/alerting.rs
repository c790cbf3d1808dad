//! A real coordinator process with three agents, groups of monitors and a webhook channel.

use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::time::Duration;

use serde_json::{Value, json};
use testbed::free_address;
use testbed::receivers::{Receiver, Service};
use testbed::server::{Dialect, Options, Server};

use crate::http_client::send;
use crate::mesh::{Agent, config};
use crate::process::{self, Daemon};

/// Monitors that probe one server. Each has its own hosting provider, and so its own incident.
pub struct Group {
    server: Server,
    /// Names of the monitors.
    pub monitors: Vec<String>,
}

impl Group {
    /// Makes the server respond with 502, or lets it recover.
    pub fn set_broken(&self, is_broken: bool) {
        self.server
            .script(|script| script.status = is_broken.then_some(502));
    }
}

/// A mesh whose incidents are sent to `receiver`.
pub struct Alerting {
    /// The webhook receiver.
    pub receiver: Receiver,
    /// The monitors.
    pub groups: Vec<Group>,
    coordinator: Daemon,
    agents: Vec<Agent>,
    folder: PathBuf,
    grpc: SocketAddr,
    http: SocketAddr,
}

async fn start_coordinator(folder: &Path, grpc: SocketAddr, http: SocketAddr) -> Daemon {
    let mut command = process::coordinator(grpc, http, folder.join("data"));
    command
        .args(["--allow", "127.0.0.0/8"])
        .args(["--max-requests-per-minute", "1000000"])
        .args(["--key-requests-per-minute", "1000000"])
        // These tests follow one incident for each monitor.
        .arg("--no-storm-grouping");

    let daemon = Daemon::run(command, &folder.join("coordinator.log"));
    daemon.until_serving(http).await;
    daemon
}

impl Alerting {
    /// Starts the mesh in `folder` with `groups` groups of `size` monitors, and waits until all are
    /// up.
    ///
    /// # Panics
    /// If a part does not start.
    pub async fn start(folder: &Path, groups: usize, size: usize) -> Self {
        let (grpc, http) = (free_address(), free_address());
        let mut mesh = Self {
            receiver: Receiver::start(Service::Webhook).await.unwrap(),
            groups: Vec::new(),
            coordinator: start_coordinator(folder, grpc, http).await,
            agents: Vec::new(),
            folder: folder.to_owned(),
            grpc,
            http,
        };
        mesh.call("PUT", "channels/hook", &mesh.receiver.channel())
            .await;
        for name in ["eu", "us", "ap"] {
            let location = json!({ "agent": name, "region": name, "provider": name });
            let created = mesh.call("POST", "tokens", &location).await;
            mesh.agents.push(Agent::start_by(agent::Config {
                token: Some(created["token"].as_str().unwrap().parse().unwrap()),
                canaries: Vec::new(),
                ..config()
            }));
        }
        for group in 0..groups {
            let server = Server::start(Options::new(Dialect::Modern)).await.unwrap();
            let monitors: Vec<String> = (0..size).map(|at| format!("m{group}-{at}")).collect();
            for name in &monitors {
                // Without canaries, failures only count if the monitor accepts weak self-tests.
                let spec = json!({
                    "url": server.url(), "interval": "10s", "step_timeout": "4s",
                    "total_timeout": "8s", "accept_weak": true, "hosting": name,
                });
                mesh.call("PUT", &format!("monitors/{name}"), &spec).await;
            }
            mesh.groups.push(Group { server, monitors });
        }
        for name in mesh.groups.iter().flat_map(|group| &group.monitors) {
            let route = format!("monitors/{name}/status");
            mesh.until(&route, async || mesh.get(&route).await["verdict"] == "up")
                .await;
        }
        mesh
    }

    /// Kills the coordinator with SIGKILL.
    pub fn kill(&mut self) {
        self.coordinator.kill();
    }

    /// Starts the coordinator again on the same data.
    pub async fn restart(&mut self) {
        self.coordinator = start_coordinator(&self.folder, self.grpc, self.http).await;
    }

    async fn call(&self, method: &str, route: &str, body: &Value) -> Value {
        let key = std::fs::read_to_string(self.folder.join("data/admin.key")).unwrap();
        let path = format!("/api/v1/{route}");
        let response = send(self.http, key.trim(), method, &path, &body.to_string()).await;
        assert!(response.status < 300, "{path}: {}", response.body);
        response.json()
    }

    /// Reads a route below `/api/v1/`.
    pub async fn get(&self, route: &str) -> Value {
        self.call("GET", route, &Value::Null).await
    }

    /// Returns the time of a monitor's first stored transition that pages.
    ///
    /// # Panics
    /// If the monitor does not exist.
    pub async fn paged_at(&self, monitor: &str) -> Option<jiff::Timestamp> {
        let list = self.get(&format!("monitors/{monitor}/transitions")).await;
        let mut transitions = list["transitions"].as_array().unwrap().iter();
        let paging = transitions.find(|transition| transition["page"] == true)?;
        Some(paging["at"].as_str().unwrap().parse().unwrap())
    }

    /// Waits until `condition` holds.
    ///
    /// # Panics
    /// After 90 s, which is longer than an agent's reconnect backoff.
    pub async fn until(&self, what: &str, condition: impl AsyncFn() -> bool) {
        let deadline = tokio::time::Instant::now() + Duration::from_secs(90);
        while !condition().await {
            let is_late = tokio::time::Instant::now() > deadline;
            assert!(
                !is_late,
                "timed out waiting for {what}: {}",
                self.coordinator.log()
            );
            tokio::time::sleep(Duration::from_millis(50)).await;
        }
    }
}
