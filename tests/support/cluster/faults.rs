//! Injects one fault into a cluster under load, while a real outage of one target begins.

use std::collections::BTreeMap;
use std::net::{Ipv4Addr, SocketAddr};
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use rustix::process::Signal;
use serde::Serialize;
use serde_json::{Value, json};
use store_postgres::testing;
use testbed::proxy;
use testbed::receivers::{Receiver, Service};
use testbed::server::{Dialect, Options, Server};
use tokio::task::JoinHandle;
use tokio::time::{Instant, sleep};

use super::{Binaries, Cluster, REPLICAS, STALE_HEADER, oracle, try_fetch, until};
use crate::http_client::client;
use crate::processes::wall_ms;
use crate::stored::StoredEvidence;

const AGENTS: [&str; 4] = ["ap", "eu", "sa", "us"];
/// Number of monitors. Every agent probes each of them every 10 s.
const MONITORS: usize = 36;
/// The duration of a fault that outlasts the 10 s lease.
const LONG_FAULT: Duration = Duration::from_secs(14);
/// The duration of a fault that a replica survives without losing its leases.
const SHORT_FAULT: Duration = Duration::from_secs(2);
/// How long a run continues after the recovery, so that a repeated page can show up.
const AFTERMATH: Duration = Duration::from_secs(3);
const STATUS_POLL_INTERVAL: Duration = Duration::from_millis(250);

/// A fault of a replica or of the database.
#[derive(Debug, Clone, Copy, PartialEq, Eq, clap::ValueEnum, Serialize)]
#[serde(rename_all = "kebab-case")]
pub enum Fault {
    /// SIGKILL of a replica, which is started again 14 s later
    Kill,
    /// SIGSTOP of a replica, and SIGCONT 14 s later
    Freeze,
    /// A replica's connections to the database carry no data for 14 s
    CutOff,
    /// The database is stopped for 2 s, which is shorter than a lease
    ShortRestart,
    /// The database crashes and is started 14 s later
    LongRestart,
    /// The database crashes, and its synchronous standby is promoted 2 s later
    Promotion,
    /// The replicas are stopped and started one after the other
    RollingRestart,
}

impl Fault {
    /// Returns how long the fault should interrupt verdicts at most. There is no such target while
    /// the database is unavailable.
    #[must_use]
    pub const fn target_ms(self) -> Option<u64> {
        match self {
            Self::Kill | Self::Freeze | Self::CutOff => Some(15_000),
            Self::RollingRestart => Some(2000),
            Self::ShortRestart | Self::LongRestart | Self::Promotion => None,
        }
    }
}

/// The measurements of a run that the oracle accepted.
#[derive(Debug, Clone, Copy, Serialize)]
pub struct Measured {
    /// Number of successful probes in the targets' logs.
    pub produced: usize,
    /// Number of latency windows that were stored as parts. Older agents send none.
    pub window_parts: usize,
    /// Number of stored results that were compared with the rollups.
    pub rolled_up: u64,
    /// The longest time for which a monitor's owner had received fewer results than its target had
    /// served.
    pub results_delay_ms: u64,
    /// The longest time for which a working replica returned no current verdict for a healthy
    /// monitor of the victim.
    pub status_gap_ms: u64,
    /// Time from the start of the real outage until its notification.
    pub page_delay_ms: u64,
}

/// PostgreSQL, with what the fault needs in addition.
struct Database {
    primary: testing::Server,
    standby: Option<testing::Server>,
    /// A proxy for each replica, or none.
    proxies: Vec<proxy::Path>,
}

impl Database {
    fn new(primary: testing::Server, fault: Fault) -> Self {
        let address = |port| SocketAddr::from((Ipv4Addr::LOCALHOST, port));
        let proxy = |_| proxy::Path::open(address(0), address(primary.port())).unwrap();
        let proxied = (0..REPLICAS).filter(|_| fault == Fault::CutOff);
        Self {
            proxies: proxied.map(proxy).collect(),
            standby: (fault == Fault::Promotion).then(|| primary.standby().unwrap()),
            primary,
        }
    }

    fn url(&self) -> String {
        match &self.standby {
            Some(standby) => self.primary.failover_url(standby),
            None => self.primary.url(),
        }
    }

    fn url_for(&self, replica: usize) -> String {
        match self.proxies.get(replica) {
            Some(proxy) => testing::url(&[proxy.address().port()], "parallax"),
            None => self.url(),
        }
    }
}

/// Returns whether a status shows a target that responds. On a busy machine, a healthy target can be
/// slower than usual, and therefore `degraded`.
fn is_working(status: &Value) -> bool {
    status["verdict"] == "up" || status["verdict"] == "degraded"
}

/// Keeps reading the status of a healthy monitor, and records when it had a current verdict.
struct StatusPoller {
    replica: Arc<Mutex<SocketAddr>>,
    successes_ms: Arc<Mutex<Vec<u64>>>,
    task: JoinHandle<()>,
}

impl StatusPoller {
    fn start(replica: SocketAddr, key: String, monitor: String) -> Self {
        let replica = Arc::new(Mutex::new(replica));
        let successes_ms = Arc::new(Mutex::new(vec![wall_ms()]));
        let (address, successes) = (Arc::clone(&replica), Arc::clone(&successes_ms));
        let task = tokio::spawn(async move {
            loop {
                let url = format!("http://{}/api/v1/monitors/{monitor}/status", address.lock());
                let request = client().get(url).bearer_auth(&key);
                let successes = Arc::clone(&successes);
                // A request that hangs must not delay the next one.
                tokio::spawn(async move {
                    if let Some(response) = try_fetch(request).await
                        && response.status == 200
                        && response.header(STALE_HEADER).is_none()
                        && is_working(&response.json())
                    {
                        successes.lock().push(wall_ms());
                    }
                });
                sleep(STATUS_POLL_INTERVAL).await;
            }
        });
        Self {
            replica,
            successes_ms,
            task,
        }
    }

    /// Waits for one more success, and returns the longest time between two.
    async fn finish(self) -> u64 {
        let before = self.successes_ms.lock().len();
        let has_succeeded = async || self.successes_ms.lock().len() > before;
        until("a healthy monitor is up again", has_succeeded).await;
        self.task.abort();
        let times = self.successes_ms.lock();
        let gaps = times.windows(2).map(|two| two[1].saturating_sub(two[0]));
        gaps.max().unwrap_or_default()
    }
}

/// Registers the monitors. Each has its own target and hosting provider, and so its own incident.
async fn add_monitors(cluster: &Cluster, leader: usize) -> BTreeMap<String, Server> {
    let mut targets = BTreeMap::new();
    for name in (0..MONITORS).map(|number| format!("m-{number}")) {
        let server = Server::start(Options::new(Dialect::Modern)).await.unwrap();
        // Without canaries, failures only count if the monitor accepts weak self-tests.
        let spec = json!({
            "url": format!("{}?{name}", server.url()), "interval": "10s", "step_timeout": "5s",
            "total_timeout": "8s", "accept_weak": true, "hosting": name,
        });
        let route = format!("monitors/{name}");
        cluster.call(leader, "PUT", &route, &spec).await;
        targets.insert(name, server);
    }
    targets
}

/// Injects a fault, calls `begin_outage` once it has taken effect, and repairs it.
async fn inject(
    fault: Fault,
    cluster: &mut Cluster,
    database: &mut Database,
    victim: usize,
    poller: &StatusPoller,
    begin_outage: impl Fn(),
) {
    let outage_for = async |duration| {
        begin_outage();
        sleep(duration).await;
    };
    match fault {
        Fault::Kill => {
            cluster.replicas[victim].process.take().unwrap().kill();
            outage_for(LONG_FAULT).await;
            cluster.start_replica(victim);
        }
        Fault::Freeze => {
            cluster.signal(victim, Signal::STOP);
            outage_for(LONG_FAULT).await;
            cluster.signal(victim, Signal::CONT);
        }
        Fault::CutOff => {
            database.proxies[victim].set(proxy::Fault::Blackhole);
            outage_for(LONG_FAULT).await;
            database.proxies[victim].set(proxy::Fault::None);
        }
        Fault::ShortRestart => {
            database.primary.stop().unwrap();
            outage_for(SHORT_FAULT).await;
            database.primary.restart().unwrap();
        }
        Fault::LongRestart => {
            database.primary.kill().unwrap();
            outage_for(LONG_FAULT).await;
            database.primary.restart().unwrap();
        }
        Fault::Promotion => {
            database.primary.kill().unwrap();
            outage_for(SHORT_FAULT).await;
            database.standby.as_ref().unwrap().promote().unwrap();
        }
        Fault::RollingRestart => {
            begin_outage();
            for index in (victim..victim + REPLICAS).map(|index| index % REPLICAS) {
                *poller.replica.lock() = cluster.replicas[(index + 1) % REPLICAS].http;
                cluster.stop_replica(index).await;
                cluster.start_replica(index);
                cluster.until_balanced().await;
                sleep(SHORT_FAULT).await;
            }
        }
    }
}

/// Names the next step, because a test that is killed at its time limit has no panic message.
fn announce(awaited: &str) {
    eprintln!("{:.0} waiting for {awaited}", telemetry::clock::wall());
}

/// Runs a cluster in `folder` on an unused `postgres`, injects `fault`, and checks the outcome. The
/// victim is the leader or another replica, and owns the monitor whose target fails.
///
/// # Panics
/// If a result is lost or counted twice, if there is a false page, if the real outage does not cause
/// exactly one incident, or if the cluster does not recover.
pub async fn run(
    folder: &Path,
    binaries: &Binaries,
    postgres: testing::Server,
    fault: Fault,
    hits_leader: bool,
) -> Measured {
    announce("the replicas to start and share the shards");
    let mut database = Database::new(postgres, fault);
    let urls = std::array::from_fn(|replica| database.url_for(replica));
    let key_file = database.primary.key_file();
    let mut cluster = Cluster::start(folder, binaries, urls, &key_file, &[]).await;
    let leader = cluster.until_balanced().await;
    let victim = (leader + usize::from(!hits_leader)) % REPLICAS;
    let observer = (victim + 1) % REPLICAS;
    announce("the monitors to be stored");
    let receiver = Receiver::start(Service::Webhook).await.unwrap();
    let channel = receiver.channel();
    cluster.call(leader, "PUT", "channels/hook", &channel).await;
    let targets = add_monitors(&cluster, leader).await;
    announce("the agents to enrol");
    for (number, name) in AGENTS.into_iter().enumerate() {
        cluster.add_agent(name, number % REPLICAS).await;
    }
    announce("every monitor to be up");
    for name in targets.keys() {
        let route = format!("monitors/{name}/status");
        let is_up = async || is_working(&cluster.get(leader, &route).await);
        until(&format!("{name} is up"), is_up).await;
    }
    let owned = cluster.exported_monitors(victim).await;
    let (broken, healthy) = (owned[0].as_str(), owned[1].clone());

    let poller = StatusPoller::start(cluster.replicas[observer].http, cluster.key(), healthy);
    let (fault_ms, started, now) = (wall_ms(), Instant::now(), telemetry::clock::wall());
    let note = format!("{now} {fault:?}: victim {victim}, leader {leader}, {broken} fails\n");
    std::fs::write(folder.join("fault.log"), note).unwrap();
    let begin_outage = || targets[broken].script(|script| script.status = Some(502));
    announce("the fault to pass");
    inject(
        fault,
        &mut cluster,
        &mut database,
        victim,
        &poller,
        begin_outage,
    )
    .await;
    announce("the replicas to share the shards again");
    cluster.until_balanced().await;
    announce("the page");
    let is_paged = async || !receiver.requests().is_empty();
    until("the outage is notified", is_paged).await;
    sleep(AFTERMATH).await;
    announce("a current status and the incidents");
    let status_gap_ms = poller.finish().await;
    oracle::check_pages(&cluster, targets.keys(), broken, &receiver).await;
    let page_delay = receiver.requests()[0].at.duration_since(started);

    let window = fault_ms..wall_ms();
    announce("the agents to upload their results");
    cluster.drain_agents().await;
    announce("the stored results");
    let store = oracle::open(&database.url(), &key_file).await;
    let stored = StoredEvidence::read_from(&store).await;
    let window_parts = stored.window_parts;
    let (produced, results_delay_ms) = oracle::check_results(stored, &targets, broken, window);
    announce("the rollups");
    Measured {
        produced,
        window_parts,
        rolled_up: oracle::check_rollups(&store, targets.keys(), broken).await,
        results_delay_ms,
        status_gap_ms,
        page_delay_ms: page_delay.as_millis().try_into().unwrap(),
    }
}
