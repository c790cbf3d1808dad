//! Three coordinator processes on one PostgreSQL server, with their agents.

pub mod faults;
mod oracle;

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

use reqwest::RequestBuilder;
use rustix::process::{Pid, Signal, kill_process};
use serde_json::{Value, json};
use testbed::free_address;

use crate::http_client::{Response, client};
use crate::process::{self, Daemon};
use crate::processes::stops_with_unsent_records;

/// Number of replicas.
pub const REPLICAS: usize = 3;
/// The response header of a replica that has lost the database.
pub const STALE_HEADER: &str = "parallax-stale-since";
const REQUEST_TIMEOUT: Duration = Duration::from_secs(15);
/// Maximum number of runs that an agent may need to upload its spool on a busy machine.
const MAX_DRAIN_ATTEMPTS: usize = 10;

/// The directories that hold the binaries. The default is the directory of the current build.
#[derive(Debug, Clone, Default)]
pub struct Binaries {
    /// The directory of `parallax-coordinator` and `parallax-agent`.
    pub all: Option<PathBuf>,
    /// The directory of a `parallax-agent` from another revision. Such agents are given the
    /// addresses of all replicas, because older ones do not learn them from the cluster.
    pub agent: Option<PathBuf>,
}

fn command(folder: Option<&PathBuf>, name: &str) -> Command {
    folder.map_or_else(
        || process::command(name),
        |folder| Command::new(folder.join(name)),
    )
}

/// One coordinator, which keeps its addresses across restarts.
pub struct Replica {
    /// The address of the API.
    pub http: SocketAddr,
    /// The address for status pages.
    pub public: SocketAddr,
    /// The address for agents.
    pub grpc: SocketAddr,
    /// The process, or `None` while it is stopped.
    pub process: Option<Daemon>,
    peer: SocketAddr,
    database_url: String,
}

/// The replicas and agents, with all their files in one directory.
pub struct Cluster {
    /// The replicas. Their logs are `replica-0.log` and so on.
    pub replicas: Vec<Replica>,
    /// The running agents by name, each with the index of the replica at which it enrolled.
    agents: BTreeMap<String, (usize, Daemon)>,
    binaries: Binaries,
    folder: PathBuf,
    args: Vec<String>,
}

/// Sends a request. Returns `None` if there is no complete response in time.
pub async fn try_fetch(request: RequestBuilder) -> Option<Response> {
    let response = request.timeout(REQUEST_TIMEOUT).send().await.ok()?;
    Some(Response {
        status: response.status().as_u16(),
        headers: response.headers().clone(),
        body: response.text().await.ok()?,
    })
}

/// Polls until `find` returns a value, and returns it.
///
/// # Panics
/// After two minutes.
pub async fn until_found<T>(what: &str, find: impl AsyncFnMut() -> Option<T>) -> T {
    crate::wait::found(120, what, find).await
}

/// Polls until `condition` holds.
///
/// # Panics
/// After two minutes.
pub async fn until(what: &str, mut condition: impl AsyncFnMut() -> bool) {
    until_found(what, async || condition().await.then_some(())).await;
}

impl Cluster {
    /// Starts a replica for each database URL, with the additional arguments `args`. Waits until
    /// they have divided the shards.
    pub async fn start(
        folder: &Path,
        binaries: &Binaries,
        database_urls: [String; REPLICAS],
        secrets_key_file: &Path,
        args: &[&str],
    ) -> Self {
        let replicas = database_urls.map(|database_url| Replica {
            http: free_address(),
            public: free_address(),
            grpc: free_address(),
            peer: free_address(),
            process: None,
            database_url,
        });
        let admin_key_file = folder.join("admin.key");
        let shared = [
            ["--secrets-key-file", secrets_key_file.to_str().unwrap()],
            ["--admin-key-file", admin_key_file.to_str().unwrap()],
            ["--allow", "127.0.0.0/8"],
            ["--max-requests-per-minute", "1000000"],
            ["--key-requests-per-minute", "1000000"],
        ];
        let args = shared.as_flattened().iter().chain(args);
        let mut cluster = Self {
            replicas: replicas.into(),
            agents: BTreeMap::new(),
            binaries: binaries.clone(),
            folder: folder.to_owned(),
            args: args.map(|arg| (*arg).to_owned()).collect(),
        };
        for index in 0..REPLICAS {
            cluster.start_replica(index);
        }
        cluster.until_balanced().await;
        cluster
    }

    /// Starts a replica's process.
    pub fn start_replica(&mut self, index: usize) {
        let replica = &mut self.replicas[index];
        let mut command = command(self.binaries.all.as_ref(), "parallax-coordinator");
        command
            .args(["--database-url", &replica.database_url])
            .args(["--http-listen", &replica.http.to_string()])
            .args(["--public-listen", &replica.public.to_string()])
            .args(["--grpc-listen", &replica.grpc.to_string()])
            .args(["--cluster-listen", &replica.peer.to_string()])
            .arg("--data-dir")
            .arg(self.folder.join(format!("replica-{index}")))
            .args(&self.args);
        let log = self.folder.join(format!("replica-{index}.log"));
        replica.process = Some(Daemon::run(command, &log));
    }

    /// Stops a replica gracefully.
    ///
    /// # Panics
    /// If it does not exit successfully.
    pub async fn stop_replica(&mut self, index: usize) {
        let process = self.replicas[index].process.take().unwrap();
        let status = process.terminate().await;
        assert!(status.success(), "replica {index}: {status}");
    }

    /// Sends a signal to a running replica.
    pub fn signal(&self, index: usize, signal: Signal) {
        let pid = self.replicas[index].process.as_ref().unwrap().pid();
        kill_process(Pid::from_raw(pid.cast_signed()).unwrap(), signal).unwrap();
    }

    /// Returns the admin key, or an empty string until the first leader has generated it.
    #[must_use]
    pub fn key(&self) -> String {
        let key = std::fs::read_to_string(self.folder.join("admin.key"));
        key.unwrap_or_default().trim().to_owned()
    }

    /// Prepares a request to a replica, without credentials.
    pub fn request(&self, index: usize, method: &str, path: &str) -> RequestBuilder {
        let url = format!("http://{}{path}", self.replicas[index].http);
        client().request(method.parse().unwrap(), url)
    }

    /// Calls a route below `/api/v1/` with the admin key, and returns the response's JSON. Repeats
    /// the call while the cluster is unavailable.
    ///
    /// # Panics
    /// If the call is rejected.
    pub async fn call(&self, index: usize, method: &str, route: &str, body: &Value) -> Value {
        let what = format!("replica {index} responds to {method} {route}");
        let response = until_found(&what, async || {
            let mut request = self.request(index, method, &format!("/api/v1/{route}"));
            if !body.is_null() {
                let typed = request.header("content-type", "application/json");
                request = typed.body(body.to_string());
            }
            let response = try_fetch(request.bearer_auth(self.key())).await?;
            (response.status != 503).then_some(response)
        })
        .await;
        assert!(response.status < 300, "{method} {route}: {response:?}");
        serde_json::from_str(&response.body).unwrap_or_default()
    }

    /// Reads a route with [`Self::call`].
    pub async fn get(&self, index: usize, route: &str) -> Value {
        self.call(index, "GET", route, &Value::Null).await
    }

    /// Returns a replica's `/health/replica`, or null if it does not respond.
    pub async fn role(&self, index: usize) -> Value {
        let response = try_fetch(self.request(index, "GET", "/health/replica")).await;
        response.map_or(Value::Null, |response| response.json())
    }

    /// Waits until all replicas hold their share of the shards and the API is available. Returns
    /// the index of the leader.
    pub async fn until_balanced(&self) -> usize {
        until_found("the replicas have divided the shards", async || {
            let (mut shards, mut leader) = (0, None);
            for index in 0..REPLICAS {
                let role = self.role(index).await;
                // A fair share is 85 shards, with a standard deviation of 7.5.
                shards += role["shards"].as_u64().filter(|own| *own >= 40)?;
                leader = leader.or((role["is_leader"] == true).then_some(index));
            }
            let leader = leader.filter(|_| shards == u64::from(model::monitor::LANES))?;
            let agents = self.request(leader, "GET", "/api/v1/agents");
            let agents = try_fetch(agents.bearer_auth(self.key())).await?;
            (agents.status == 200).then_some(leader)
        })
        .await
    }

    /// Returns the monitors in a replica's metrics, once for each series of the quorum gauge.
    pub async fn exported_monitors(&self, index: usize) -> Vec<String> {
        let metrics = until_found("the replica serves its metrics", async || {
            let request = self.request(index, "GET", "/metrics");
            let response = try_fetch(request.bearer_auth(self.key())).await?;
            (response.status == 200).then_some(response.body)
        })
        .await;
        let series = metrics.lines().filter_map(|line| {
            let rest = line.strip_prefix("parallax_monitor_quorum{monitor=\"")?;
            rest.split('"').next().map(str::to_owned)
        });
        series.collect()
    }

    /// Enrols an agent at a replica and starts it. `name` is also its region and its provider.
    pub async fn add_agent(&mut self, name: &str, index: usize) {
        let endpoint = self.replicas[index].grpc.to_string();
        let body = json!({ "agent": name, "region": name, "provider": name, "endpoint": endpoint });
        let created = self.call(index, "POST", "tokens", &body).await;
        let file = self.folder.join(format!("{name}.token"));
        std::fs::write(file, created["token"].as_str().unwrap()).unwrap();
        self.start_agent(name, index, self.binaries.agent.is_some());
    }

    /// Starts an agent that has a token. With `is_directed`, it tries the replica `index` first,
    /// whichever replica its token names.
    pub fn start_agent(&mut self, name: &str, index: usize, is_directed: bool) {
        let folder = self.binaries.agent.as_ref().or(self.binaries.all.as_ref());
        let mut command = command(folder, "parallax-agent");
        command
            .args(["--canaries=", "--allow", "127.0.0.0/8"])
            .args(["--resolver", "127.0.0.1:9", "--token-file"])
            .arg(self.folder.join(format!("{name}.token")))
            .arg("--state-dir")
            .arg(self.folder.join(name));
        for offset in (0..REPLICAS).filter(|_| is_directed) {
            let address = self.replicas[(index + offset) % REPLICAS].grpc;
            command.args(["--coordinator", &address.to_string()]);
        }
        let agent = Daemon::run(command, &self.folder.join(format!("{name}.log")));
        self.agents.insert(name.to_owned(), (index, agent));
    }

    /// Kills an agent, unless it has already exited.
    pub fn kill_agent(&mut self, name: &str) {
        self.agents.remove(name);
    }

    /// Returns the contents of `NAME.log`.
    #[must_use]
    pub fn log(&self, name: &str) -> String {
        std::fs::read_to_string(self.folder.join(format!("{name}.log"))).unwrap_or_default()
    }

    /// Stops the agents once they have uploaded their spools.
    ///
    /// # Panics
    /// If an agent does not finish uploading.
    pub async fn drain_agents(&mut self) {
        for _ in 0..MAX_DRAIN_ATTEMPTS {
            let mut stopping = Vec::new();
            for (name, (index, agent)) in std::mem::take(&mut self.agents) {
                let logged = agent.log().len();
                stopping.push((name, index, logged, tokio::spawn(agent.terminate())));
            }
            for (name, index, logged, stopped) in stopping {
                let status = stopped.await.unwrap();
                assert!(status.success(), "agent {name}: {status}");
                let log = self.log(&name);
                if stops_with_unsent_records(&log[logged..]) > 0 {
                    self.start_agent(&name, index, true);
                    let is_up = async || self.log(&name)[log.len()..].contains("link up");
                    until("the agent connects again", is_up).await;
                }
            }
            if self.agents.is_empty() {
                return;
            }
        }
        panic!("{:?} did not upload their spools", self.agents.keys());
    }
}

impl Drop for Cluster {
    fn drop(&mut self) {
        let replicas = (0..REPLICAS).map(|index| format!("replica-{index}"));
        let names = replicas.chain(self.agents.keys().cloned());
        for name in names.filter(|_| std::thread::panicking()) {
            let log = self.log(&name);
            let lines: Vec<&str> = log.lines().collect();
            let tail = lines[lines.len().saturating_sub(20)..].join("\n");
            eprintln!("--- the end of {name}.log\n{tail}");
        }
    }
}
