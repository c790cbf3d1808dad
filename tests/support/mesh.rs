//! A coordinator and agents that run inside the test process.

use std::net::SocketAddr;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use coordinator::{Bound, Config, Pushing, Storage};
use serde_json::Value;
use store::MemoryStore;
use tempfile::TempPath;
use testbed::free_address;
use tokio::sync::oneshot;
use tokio::task::JoinHandle;
use tokio_util::sync::CancellationToken;

use crate::cli::Cli;
use crate::http_client::{Response, send};
use crate::wait;

/// Changes a coordinator's configuration before each start.
type Configure = Arc<dyn Fn(&mut Config) + Send + Sync>;

/// A running coordinator.
pub struct Coordinator {
    /// The listening addresses.
    pub bound: Bound,
    /// An admin API key.
    pub key: String,
    storage: Storage,
    key_file: TempPath,
    monitors_dir: Option<PathBuf>,
    cap: u32,
    pushing: Pushing,
    configure: Configure,
    stop: CancellationToken,
    task: JoinHandle<()>,
}

/// A stopped coordinator, with the storage and settings needed to start it again.
pub struct Stopped {
    bound: Bound,
    storage: Storage,
    key_file: TempPath,
    monitors_dir: Option<PathBuf>,
    cap: u32,
    pushing: Pushing,
    configure: Configure,
}

impl Coordinator {
    /// Starts a coordinator on free loopback ports with an in-memory store.
    pub async fn start() -> Self {
        Self::start_with(Storage::Memory(MemoryStore::new(1))).await
    }

    /// Starts a coordinator on free loopback ports with the given storage.
    pub async fn start_with(storage: Storage) -> Self {
        Self::start_by(storage, None, Config::MAX_REQUESTS_PER_MINUTE).await
    }

    /// Starts a coordinator that limits each origin to `cap` requests per minute across all
    /// monitors.
    pub async fn start_with_rate_limit(cap: u32) -> Self {
        Self::start_by(Storage::Memory(MemoryStore::new(1)), None, cap).await
    }

    /// Starts a coordinator that watches a directory of monitor files.
    pub async fn start_with_monitors_dir(folder: PathBuf) -> Self {
        let storage = Storage::Memory(MemoryStore::new(1));
        Self::start_by(storage, Some(folder), Config::MAX_REQUESTS_PER_MINUTE).await
    }

    /// Starts a coordinator that pushes its metrics.
    pub async fn start_pushing(pushing: Pushing) -> Self {
        let storage = Storage::Memory(MemoryStore::new(1));
        let mut stopped = Self::stopped(storage, None, Config::MAX_REQUESTS_PER_MINUTE);
        stopped.pushing = pushing;
        stopped.start().await
    }

    /// Starts a coordinator whose configuration `configure` has changed.
    pub async fn start_configured(configure: impl Fn(&mut Config) + Send + Sync + 'static) -> Self {
        let storage = Storage::Memory(MemoryStore::new(1));
        let mut stopped = Self::stopped(storage, None, Config::MAX_REQUESTS_PER_MINUTE);
        stopped.configure = Arc::new(configure);
        stopped.start().await
    }

    async fn start_by(storage: Storage, monitors_dir: Option<PathBuf>, cap: u32) -> Self {
        Self::stopped(storage, monitors_dir, cap).start().await
    }

    fn stopped(storage: Storage, monitors_dir: Option<PathBuf>, cap: u32) -> Stopped {
        let bound = Bound {
            grpc: free_address(),
            http: free_address(),
        };
        let key_file = tempfile::NamedTempFile::new().unwrap().into_temp_path();
        std::fs::remove_file(&key_file).unwrap();
        Stopped {
            bound,
            storage,
            key_file,
            monitors_dir,
            cap,
            pushing: Pushing::default(),
            configure: Arc::new(|_| {}),
        }
    }

    /// Stops the coordinator and waits for it to shut down.
    pub async fn stop(self) -> Stopped {
        self.stop.cancel();
        self.task.await.unwrap();
        Stopped {
            bound: self.bound,
            storage: self.storage,
            key_file: self.key_file,
            monitors_dir: self.monitors_dir,
            cap: self.cap,
            pushing: self.pushing,
            configure: self.configure,
        }
    }

    /// Returns the in-memory store.
    ///
    /// # Panics
    /// If the coordinator uses the embedded store.
    pub fn memory(&self) -> MemoryStore {
        match &self.storage {
            Storage::Memory(store) => store.clone(),
            Storage::Embedded { .. } => panic!("this coordinator uses the embedded store"),
        }
    }

    /// Calls the API with the admin key.
    pub async fn call(&self, method: &str, path: &str, body: &str) -> Response {
        send(self.bound.http, &self.key, method, path, body).await
    }

    /// Returns the CLI with the admin key.
    #[must_use]
    pub fn cli(&self) -> Cli {
        Cli::local().api(self.bound.http, &self.key)
    }

    /// Creates an enrolment token that replaces any existing agent of the same name.
    pub async fn token(&self, agent: &str, region: &str) -> String {
        self.token_at(agent, region, "loopback").await
    }

    /// Like [`Self::token`], with an explicit provider.
    pub async fn token_at(&self, agent: &str, region: &str, provider: &str) -> String {
        let body = serde_json::json!({
            "agent": agent, "region": region, "provider": provider, "replace": true,
        });
        let body = body.to_string();
        let response = self.call("POST", "/api/v1/tokens", &body).await;
        assert_eq!(response.status, 201, "{}", response.body);
        response.json()["token"].as_str().unwrap().to_owned()
    }

    /// Creates or updates a monitor.
    pub async fn put(&self, name: &str, spec: &Value) -> Response {
        self.call(
            "PUT",
            &format!("/api/v1/monitors/{name}"),
            &spec.to_string(),
        )
        .await
    }

    /// Returns the status of a monitor.
    pub async fn status(&self, name: &str) -> Value {
        self.call("GET", &format!("/api/v1/monitors/{name}/status"), "")
            .await
            .json()
    }

    /// Waits up to 40 s for a monitor's region to reach `state`, and returns the region's status.
    ///
    /// # Panics
    /// On timeout.
    pub async fn until_state(&self, monitor: &str, region: &str, state: &str) -> Value {
        self.until_region(monitor, region, |found| found["state"] == state)
            .await
    }

    /// Waits up to 40 s for a monitor's region to satisfy `condition`, and returns the region's
    /// status.
    ///
    /// # Panics
    /// On timeout.
    pub async fn until_region(
        &self,
        monitor: &str,
        region: &str,
        condition: impl Fn(&Value) -> bool,
    ) -> Value {
        let find = |status: &Value| {
            let mut regions = status["regions"].as_array()?.iter();
            regions
                .find(|it| it["region"] == region && condition(it))
                .cloned()
        };
        let what = format!("{monitor} in {region}");
        let read = async || self.status(monitor).await;
        find(&wait::value(40, &what, read, |it| find(it).is_some()).await).unwrap()
    }

    /// Waits up to a minute for a monitor to reach `verdict`, and returns the monitor's status.
    ///
    /// # Panics
    /// On timeout.
    pub async fn until_verdict(&self, monitor: &str, verdict: &str) -> Value {
        let read = async || self.status(monitor).await;
        wait::value(
            60,
            &format!("{monitor} to become {verdict}"),
            read,
            |last| last["verdict"] == verdict,
        )
        .await
    }

    /// Returns a monitor's transitions as (verdict, scope, whether it pages).
    pub async fn transitions(&self, monitor: &str) -> Vec<(String, String, bool)> {
        let path = format!("/api/v1/monitors/{monitor}/transitions");
        let response = self.call("GET", &path, "").await.json();
        let text = |value: &Value| value.as_str().unwrap_or("-").to_owned();
        let changes = response["transitions"].as_array().unwrap().iter();
        changes
            .map(|c| (text(&c["verdict"]), text(&c["scope"]), c["page"] == true))
            .collect()
    }

    /// Waits up to a minute for `count` transitions, and returns all of them. A transition is
    /// stored shortly after it appears in the status.
    pub async fn until_transitions(
        &self,
        monitor: &str,
        count: usize,
    ) -> Vec<(String, String, bool)> {
        for _ in 0..600 {
            if self.transitions(monitor).await.len() >= count {
                break;
            }
            tokio::time::sleep(Duration::from_millis(100)).await;
        }
        self.transitions(monitor).await
    }

    /// Waits up to a minute, an agent's longest reconnect backoff, for the API's list of agents to
    /// satisfy `condition`.
    ///
    /// # Panics
    /// On timeout.
    pub async fn until(&self, what: &str, condition: impl Fn(&Value) -> bool) {
        let read = async || self.call("GET", "/api/v1/agents", "").await.json();
        wait::value(60, what, read, |last| condition(&last["agents"])).await;
    }

    /// Waits until an edit, and not a recovery, has ended a monitor's part in a critical incident.
    pub async fn until_closed_by_edit(&self, monitor: &str) {
        let path = "/api/v1/incidents?severity=critical";
        let read = async || self.call("GET", path, "").await.json();
        let is_closed = |list: &Value| {
            let incidents = list["incidents"].as_array().into_iter().flatten();
            let mut members = incidents
                .filter_map(|it| it["members"].as_array())
                .flatten();
            members.any(|member| {
                let summary = member["summary"].as_str().unwrap_or_default();
                member["monitor"] == monitor && summary.contains("edited")
            })
        };
        wait::value(180, "the closure", read, is_closed).await;
    }

    /// Waits until an agent is connected.
    pub async fn until_connected(&self, agent: &str) {
        let is_connected = |a: &Value| a["id"] == agent && a["connected"] == true;
        let connected = |agents: &Value| {
            agents
                .as_array()
                .is_some_and(|a| a.iter().any(is_connected))
        };
        self.until("the agent is connected", connected).await;
    }

    /// Returns the value of a series in `/metrics`. `series` is the name and labels as exposed.
    pub async fn metric(&self, series: &str) -> Option<f64> {
        let text = self.call("GET", "/metrics", "").await.body;
        // The value may be followed by an exemplar.
        let value = |rest: &str| rest.split_whitespace().next()?.parse().ok();
        text.lines()
            .find_map(|line| value(line.strip_prefix(series)?))
    }
}

impl Stopped {
    /// Starts the coordinator on its previous addresses.
    pub async fn start(self) -> Coordinator {
        let mut config = Config::new(self.bound.grpc, self.bound.http, self.storage.clone());
        config.admin_key_file = Some(self.key_file.to_path_buf());
        config.monitors_dir.clone_from(&self.monitors_dir);
        config.max_requests_per_minute = self.cap;
        config.pushing = self.pushing.clone();
        config.allow = vec!["127.0.0.0/8".parse().unwrap()];
        (self.configure)(&mut config);
        let stop = CancellationToken::new();
        let (bound, listening) = oneshot::channel();
        let running = coordinator::run(config.check().unwrap(), stop.clone(), bound);
        let task = tokio::spawn(async move { running.await.unwrap() });
        let bound = listening.await.unwrap();
        let key = std::fs::read_to_string(&self.key_file).unwrap();
        Coordinator {
            bound,
            key: key.trim().to_owned(),
            storage: self.storage,
            key_file: self.key_file,
            monitors_dir: self.monitors_dir,
            cap: self.cap,
            pushing: self.pushing,
            configure: self.configure,
            stop,
            task,
        }
    }
}

/// A running agent.
pub struct Agent {
    stop: CancellationToken,
    task: JoinHandle<()>,
}

impl Agent {
    /// Enrols and starts an agent that may probe loopback.
    pub async fn start(coordinator: &Coordinator, name: &str, region: &str) -> Self {
        Self::start_in(coordinator, name, region, None).await
    }

    /// Enrols and starts an agent with the given state directory.
    pub async fn start_in(
        coordinator: &Coordinator,
        name: &str,
        region: &str,
        state_dir: Option<PathBuf>,
    ) -> Self {
        let token = coordinator.token(name, region).await;
        Self::start_by(agent::Config {
            token: Some(token.parse().unwrap()),
            state_dir,
            ..config()
        })
    }

    /// Starts an already enrolled agent from its state directory.
    #[must_use]
    pub fn restart(state_dir: PathBuf) -> Self {
        Self::start_by(agent::Config {
            state_dir: Some(state_dir),
            ..config()
        })
    }

    /// Starts an agent with the given configuration.
    #[must_use]
    pub fn start_by(config: agent::Config) -> Self {
        let stop = CancellationToken::new();
        let running = agent::run(config.check().unwrap(), stop.clone());
        let task = tokio::spawn(async move { running.await.unwrap() });
        Self { stop, task }
    }

    /// Starts an agent that serves HTTP, and returns it with its listening address.
    ///
    /// # Panics
    /// If the agent does not start listening.
    pub async fn start_serving(config: agent::Config) -> (Self, SocketAddr) {
        let stop = CancellationToken::new();
        let (bound, listening) = oneshot::channel();
        let running = agent::run_bound(config.check().unwrap(), stop.clone(), bound);
        let task = tokio::spawn(async move { running.await.unwrap() });
        (Self { stop, task }, listening.await.unwrap())
    }

    /// Stops the agent and waits for it to drain.
    pub async fn stop(self) {
        self.stop.cancel();
        self.task.await.unwrap();
    }
}

/// Returns the configuration of an agent that may probe loopback, has no canaries or working DNS
/// server, and stores nothing on disk.
#[must_use]
pub fn config() -> agent::Config {
    agent::Config {
        coordinators: Vec::new(),
        token: None,
        link_proxy: None,
        probe_proxy: None,
        name_servers: vec!["127.0.0.1:9".parse().unwrap()],
        allow: vec!["127.0.0.0/8".parse().unwrap()],
        extra_roots: Vec::new(),
        canaries: Vec::new(),
        peering: agent::Peering::Off,
        contact: probe::Contact::default(),
        max_probes: 16,
        state_dir: None,
        spool_bytes: agent::Config::SPOOL_BYTES,
        spool_age: agent::Config::SPOOL_AGE,
        http: None,
    }
}
