//! A mesh of real processes under load: one coordinator, and agents that each probe their own
//! monitors.

use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::time::Duration;

use serde_json::{Value, json};
use testbed::free_address;
use testbed::server::Server;

use crate::http_client::{Response, send};
use crate::process::{self, Daemon};
use crate::{eventually, wait};

/// The default regions.
pub const REGIONS: [&str; 3] = ["ap", "eu", "us"];
/// How often each monitor is probed.
pub const INTERVAL: Duration = Duration::from_secs(10);
/// Maximum number of runs that an agent may need to upload its spool on a busy machine.
const MAX_DRAIN_ATTEMPTS: usize = 20;
/// What an agent logs when it stops with records left in its spool. The second is the wording of the
/// first release, whose agents run in the mixed-version scenarios.
const UNSENT_RECORDS_MESSAGES: [&str; 2] = [
    "unsent records remain on disk",
    "what is not handed in is kept",
];

/// The settings and workload of one agent.
#[derive(Debug, Clone)]
pub struct AgentSpec {
    /// The agent's region. The agent is named `REGION-1`, and its monitors `REGION-0`, `REGION-1`
    /// and so on.
    pub region: &'static str,
    /// Number of monitors that only this agent probes, each once per [`INTERVAL`].
    pub monitors: usize,
    /// Additional command-line arguments for the agent.
    pub args: Vec<String>,
}

impl AgentSpec {
    /// Returns one agent for each of [`REGIONS`], each with `monitors` monitors.
    #[must_use]
    pub fn one_per_region(monitors: usize) -> Vec<Self> {
        let spec = |region| Self {
            region,
            monitors,
            args: Vec::new(),
        };
        REGIONS.map(spec).to_vec()
    }
}

/// A coordinator and its agents, with all their files in one directory.
pub struct Mesh {
    /// The coordinator's address for agents.
    pub grpc: SocketAddr,
    /// The coordinator's API address.
    pub http: SocketAddr,
    /// The coordinator, or `None` while it is stopped.
    pub coordinator: Option<Daemon>,
    /// The running agents, by region.
    pub agents: BTreeMap<&'static str, Daemon>,
    folder: PathBuf,
    agent_specs: Vec<AgentSpec>,
}

/// Returns the current time in milliseconds since the Unix epoch.
#[must_use]
pub fn wall_ms() -> u64 {
    telemetry::clock::wall().as_millisecond().unsigned_abs()
}

/// Returns how often an agent's log shows that it stopped with records left in its spool.
pub(crate) fn stops_with_unsent_records(log: &str) -> usize {
    let count = |message| log.matches(message).count();
    UNSENT_RECORDS_MESSAGES.into_iter().map(count).sum()
}

impl Mesh {
    /// Starts a mesh in `folder` and waits until every monitor has been probed.
    pub async fn start(folder: &Path, server: &Server, agent_specs: Vec<AgentSpec>) -> Self {
        let mut mesh = Self {
            grpc: free_address(),
            http: free_address(),
            coordinator: None,
            agents: BTreeMap::new(),
            folder: folder.to_owned(),
            agent_specs,
        };
        mesh.start_coordinator();
        mesh.until_ready().await;
        mesh.register(&server.url()).await;
        for region in mesh.regions() {
            let token = mesh.token(region).await;
            std::fs::write(mesh.path(&format!("{region}.token")), token).unwrap();
            mesh.start_agent(region);
        }
        let monitors: usize = mesh.agent_specs.iter().map(|spec| spec.monitors).sum();
        eventually("every monitor has been probed", || {
            let listed = server.log().listed();
            let names: BTreeSet<&str> = listed.iter().map(|(name, _)| name.as_str()).collect();
            names.len() == monitors
        })
        .await;
        mesh
    }

    /// Returns the regions that have an agent.
    #[must_use]
    pub fn regions(&self) -> Vec<&'static str> {
        self.agent_specs.iter().map(|spec| spec.region).collect()
    }

    /// Waits until every agent is probing, then stops all processes once the agents have uploaded
    /// their spools.
    ///
    /// # Panics
    /// If an agent does not finish uploading.
    pub async fn shut_down(&mut self, server: &Server) {
        self.until_ready().await;
        let (back_ms, regions) = (wall_ms(), self.regions());
        eventually("every agent probes again", || {
            let listed = server.log().listed();
            let since = listed.iter().filter(|(_, at_ms)| *at_ms > back_ms);
            let names: Vec<&str> = since.map(|(name, _)| name.as_str()).collect();
            let probes = |region: &&str| names.iter().any(|name| name.starts_with(*region));
            regions.iter().all(probes)
        })
        .await;
        for region in regions {
            for attempt in 1.. {
                self.until_connected(region).await;
                if self.stop_agent(region).await {
                    break;
                }
                assert!(
                    attempt < MAX_DRAIN_ATTEMPTS,
                    "{region} did not upload its spool: {}\n{}",
                    self.log_tail(region),
                    self.log_tail("coordinator"),
                );
                self.until_disconnected(region).await;
                self.start_agent(region);
            }
        }
        self.stop_coordinator().await;
    }

    /// Stops an agent gracefully. Returns `true` if it uploaded everything.
    ///
    /// # Panics
    /// If the agent does not exit successfully.
    pub async fn stop_agent(&mut self, region: &str) -> bool {
        let agent = self.agents.remove(region).unwrap();
        let before = stops_with_unsent_records(&agent.log());
        let status = agent.terminate().await;
        assert!(status.success(), "{status}: {}", self.log_tail(region));
        let log = std::fs::read_to_string(self.path(&format!("{region}.log")));
        stops_with_unsent_records(&log.unwrap()) == before
    }

    /// Stops the coordinator gracefully.
    ///
    /// # Panics
    /// If the coordinator does not exit successfully.
    pub async fn stop_coordinator(&mut self) {
        let coordinator = self.coordinator.take().unwrap();
        assert!(coordinator.terminate().await.success());
    }

    /// Returns the last 40 lines of `NAME.log`.
    ///
    /// # Panics
    /// If the file does not exist.
    #[must_use]
    pub fn log_tail(&self, name: &str) -> String {
        let log = std::fs::read_to_string(self.path(&format!("{name}.log"))).unwrap();
        let lines: Vec<&str> = log.lines().collect();
        lines[lines.len().saturating_sub(40)..].join("\n")
    }

    /// Returns the path of a file in the mesh's directory.
    #[must_use]
    pub fn path(&self, name: &str) -> PathBuf {
        self.folder.join(name)
    }

    /// Starts the coordinator on the mesh's addresses and data directory.
    pub fn start_coordinator(&mut self) {
        let mut command = process::coordinator(self.grpc, self.http, self.path("data"));
        // Thousands of monitors share one test server, which the default limit would throttle.
        command.args(["--max-requests-per-minute", "1000000"]);
        // A scenario can add settings by writing this file.
        let settings = self.path("coordinator.toml");
        if settings.exists() {
            command.arg("--config").arg(settings);
        }
        self.coordinator = Some(Daemon::run(command, &self.path("coordinator.log")));
    }

    /// Starts a region's agent with its existing state, if any.
    ///
    /// # Panics
    /// If the region has no agent.
    pub fn start_agent(&mut self, region: &'static str) {
        let state = self.path(&format!("agent-{region}"));
        let token = self.path(&format!("{region}.token"));
        let spec = self.agent_specs.iter().find(|spec| spec.region == region);
        let mut command = process::agent(token, state);
        command
            .args(["--allow", "127.0.0.0/8"])
            .args(&spec.unwrap().args);
        let agent = Daemon::run(command, &self.path(&format!("{region}.log")));
        self.agents.insert(region, agent);
    }

    /// Calls the API with the admin key.
    ///
    /// # Panics
    /// If the coordinator has never been started.
    pub async fn call(&self, method: &str, path: &str, body: &Value) -> Response {
        let key = std::fs::read_to_string(self.path("data").join("admin.key")).unwrap();
        send(self.http, key.trim(), method, path, &body.to_string()).await
    }

    /// Creates an enrolment token for a region's agent.
    pub async fn token(&self, region: &str) -> String {
        let agent = format!("{region}-1");
        let body = json!({ "agent": agent, "region": region, "provider": "loopback" });
        let response = self.call("POST", "/api/v1/tokens", &body).await;
        response.json()["token"].as_str().unwrap().to_owned()
    }

    /// Returns the API's entry for a region's agent, or null.
    pub async fn agent(&self, region: &str) -> Value {
        let id = format!("{region}-1");
        let response = self.call("GET", "/api/v1/agents", &Value::Null).await;
        let agents = response.json()["agents"].as_array().cloned();
        let mut agents = agents.unwrap_or_default().into_iter();
        let found = agents.find(|agent| agent["id"] == id.as_str());
        found.unwrap_or_default()
    }

    /// Waits until a region's agent is connected. Its reconnect backoff is at most a minute.
    ///
    /// # Panics
    /// After 90 s.
    pub async fn until_connected(&self, region: &str) {
        wait::until(90, &format!("{region} to connect"), async || {
            self.agent(region).await["connected"] == true
        })
        .await;
    }

    /// Waits until the coordinator has noticed that a region's agent stopped. Otherwise the old
    /// connection passes for the next process, which is then signalled before it can handle signals.
    async fn until_disconnected(&self, region: &str) {
        wait::until(90, &format!("{region} to disconnect"), async || {
            self.agent(region).await["connected"] == false
        })
        .await;
    }

    /// Waits until the coordinator serves requests.
    ///
    /// # Panics
    /// After 30 s.
    pub async fn until_ready(&self) {
        self.coordinator
            .as_ref()
            .unwrap()
            .until_serving(self.http)
            .await;
    }

    /// Registers the monitors. Each name identifies the agent, and the URL's query carries the name
    /// into the target's log.
    async fn register(&self, url: &str) {
        for spec in &self.agent_specs {
            for n in 0..spec.monitors {
                let name = format!("{}-{n}", spec.region);
                let monitor = json!({
                    "url": format!("{url}?{name}"),
                    "interval": "10s",
                    "regions": [spec.region],
                    "step_timeout": "5s",
                    "total_timeout": "8s",
                });
                let path = format!("/api/v1/monitors/{name}");
                let response = self.call("PUT", &path, &monitor).await;
                assert_eq!(response.status, 201, "{}", response.body);
            }
        }
    }
}
