//! Runs a coordinator as one replica of a cluster.
//!
//! The listeners last as long as the process. Everything else belongs to a *term*, which lasts
//! while the replica holds its leases. After a term, the replica rebuilds its state from the
//! database, as it does after a restart.

mod endpoints;
mod leader;
mod leases;
mod routing;
pub(crate) mod settings;
mod term;
mod upgrade;

use std::sync::Arc;
use std::time::Duration;

use anyhow::Context as _;
use futures_util::future::join_all;
use store::DynStore;
use store_postgres::{OpenError, PostgresStore};
use tokio::sync::{oneshot, watch};
use tokio::time::sleep;
use tokio_util::sync::CancellationToken;

use super::config::Config;
use super::listeners::{self, Bound, Listeners};
use crate::base::clock::unix_ms;
use crate::base::limits::MAX_CLUSTER_MONITORS;
use crate::base::public_names::{PrivateNames, PublicNames};
use crate::base::tasks::{Supervisor, TaskGroup};
use crate::cluster::peers::{Inbound, Peers, Purpose};
use crate::cluster::tls::ReplicaTls;
use crate::cluster::view::{Contact, View};
use crate::grpc::evidence::Evidence;
use crate::identity::ca::CaManager;
use crate::identity::certificates::Certificates;
use crate::metrics::push::PushTargets;
use crate::replica::status::ReplicaStatus;
use leader::Services;
use settings::Cluster;
use term::TermEnd;

/// Time between attempts to reach the database.
const RECONNECT_DELAY: Duration = Duration::from_millis(500);
/// How often a replica that waits for the database logs why.
const LOG_INTERVAL: Duration = Duration::from_secs(30);
/// How long a replica that is starting waits for a database that is unreachable or starting too.
const STARTUP_TIMEOUT: Duration = Duration::from_secs(10);

/// The parts of a replica that outlive its terms.
struct Process {
    config: Config,
    cluster: Cluster,
    contact: Contact,
    addresses: Bound,
    /// The address of the listener for status pages.
    public: Option<std::net::SocketAddr>,
    /// Only the status pages, whose domains the listeners need.
    pages: watch::Sender<Arc<resource::ResourceSet>>,
    private_names: PrivateNames,
    peers: Arc<Peers>,
    view: watch::Sender<Arc<View>>,
    status: Arc<ReplicaStatus>,
    ca: Arc<CaManager>,
    push_targets: Arc<PushTargets>,
    /// Receives agents' results during a term.
    evidence: watch::Sender<Option<Evidence>>,
    /// The control plane, while this replica is the leader.
    leader: watch::Sender<Option<Arc<Services>>>,
    shutdown: CancellationToken,
}

impl Process {
    fn public_names(&self) -> PublicNames {
        PublicNames {
            private: self.private_names.clone(),
            resources: self.pages.subscribe(),
        }
    }
}

/// Runs a replica of `cluster` until `shutdown` is cancelled, and then hands its shards to the
/// other replicas. Losing the database is not an error: the replica joins again when it is back.
pub(super) async fn run(
    config: Config,
    cluster: Cluster,
    shutdown: CancellationToken,
    bound: oneshot::Sender<Bound>,
) -> anyhow::Result<()> {
    let Listeners { sockets, addresses } = Listeners::bind(&config).await?;
    let peer_socket = listeners::listen(cluster.listen).await;
    let peer_socket = peer_socket.context("cluster-listen")?;
    let contact = Contact {
        address: (cluster.advertise.clone()).unwrap_or(peer_socket.local_addr()?.to_string()),
        endpoint: config.agent_endpoint(addresses.grpc),
        reads_window_parts: true,
        has_default_timeouts: true,
    };
    let Some(store) = shutdown
        .run_until_cancelled(first_connection(&config, &cluster))
        .await
    else {
        return Ok(());
    };
    let store = store.map_err(name_setting)?;
    let shared = DynStore::new(store.clone());
    let now = telemetry::clock::wall_as_system_time();
    let ca = CaManager::open(&shared, now).await;
    let ca = Arc::new(ca.context("opening the certificate authority")?);
    let tls = ReplicaTls::open(&shared).await;
    config.check_sso(&shared).await?;
    let pages = routing::read_pages(&config, &store).await;
    let (pages, private_names) = pages.context("reading status pages")?;
    drop(shared);
    let id = format!("{:08x}", fastrand::u32(..));
    let (peers, inbound) = Peers::new(id.clone(), tls.context("setting up TLS between replicas")?);
    let view = watch::Sender::new(Arc::default());
    let status = ReplicaStatus::new(id.clone(), view.subscribe(), shutdown.clone());
    let process = Arc::new(Process {
        status: Arc::new(status),
        push_targets: super::data_plane::push_targets(&config)?,
        public: sockets.public_address(),
        pages: watch::Sender::new(Arc::new(pages)),
        private_names,
        evidence: watch::Sender::new(None),
        leader: watch::Sender::new(None),
        shutdown: shutdown.clone(),
        config,
        cluster,
        contact,
        addresses,
        peers,
        view,
        ca,
    });

    // The listeners stay open until the shards have been handed over.
    let stop = CancellationToken::new();
    let supervisor = Supervisor::new(stop.clone());
    let (mut tasks, mut servers) = (supervisor.group(), supervisor.group());
    let http_tls = process.config.api_certificate()?;
    let certificates = Certificates::start(&process.ca, http_tls, now, &stop, &mut tasks)?;
    let incoming = sockets.accept(&certificates, process.public_names(), &stop, &mut tasks);
    routing::spawn_servers(&process, incoming, &stop, &mut servers);
    spawn_tasks(&process, peer_socket, inbound, &mut tasks);
    let cluster = &process.contact.address;
    tracing::info!(grpc = %addresses.grpc, http = %addresses.http, cluster, replica = id, "listening");
    // The caller may have dropped the receiver because it does not need the addresses.
    let _ = bound.send(addresses);
    telemetry::service::ready();

    let result = stop.run_until_cancelled(run_terms(&process, store)).await;
    shutdown.cancel();
    stop.cancel();
    listeners::finish(servers, leader::REQUEST_GRACE).await;
    tasks.abort().await;
    result.unwrap_or(Ok(())).and_then(|()| supervisor.result())
}

fn spawn_tasks(
    process: &Arc<Process>,
    peer_socket: tokio::net::TcpListener,
    inbound: tokio::sync::mpsc::Receiver<Inbound>,
    tasks: &mut TaskGroup,
) {
    tasks.spawn(
        "cluster-acceptor",
        Arc::clone(&process.peers).listen(peer_socket),
    );
    tasks.spawn(
        "cluster-router",
        routing::route(Arc::clone(process), inbound),
    );
    tasks.spawn_fallible("store-alarm", leader::watch_store(Arc::clone(process)));
}

async fn run_terms(process: &Arc<Process>, mut store: PostgresStore) -> anyhow::Result<()> {
    loop {
        let TermEnd::Interrupted { reason, leadership } = term::run(process, store).await? else {
            return Ok(());
        };
        tracing::error!(%reason, "this replica has stopped evaluating; it joins the cluster again once the database is reachable, and agents buffer their results or use other replicas");
        process.view.send_modify(|view| {
            let stale_since = &mut Arc::make_mut(view).stale_since_ms;
            stale_since.get_or_insert(unix_ms(telemetry::clock::wall()));
        });
        let reconnected = async {
            tokio::select! {
                store = reconnect(process) => store,
                never = watch_isolation(process) => match never {},
            }
        };
        let reconnected = process.shutdown.run_until_cancelled(reconnected).await;
        if let Some(leadership) = leadership {
            leadership.resign().await;
        }
        match reconnected {
            Some(reconnected) => store = reconnected.map_err(name_setting)?,
            None => return Ok(()),
        }
    }
}

async fn connect(config: &Config, cluster: &Cluster) -> Result<PostgresStore, OpenError> {
    let mut options = store_postgres::Options::default();
    options.migrate = cluster.migrate;
    options.feed_capacity = MAX_CLUSTER_MONITORS;
    (options.next_key_file).clone_from(&cluster.next_secrets_key_file);
    let key_file = config.secrets_key_file.clone().unwrap_or_default();
    PostgresStore::connect(&cluster.database, &key_file, options).await
}

const fn is_about_key(error: &OpenError) -> bool {
    matches!(
        error,
        OpenError::Key(_) | OpenError::OtherKey { .. } | OpenError::UnfinishedRotation { .. }
    )
}

/// Prefixes an error with the setting that caused it.
fn name_setting(error: OpenError) -> anyhow::Error {
    let setting = if is_about_key(&error) {
        "secrets-key-file"
    } else {
        "database-url"
    };
    anyhow::Error::new(error).context(setting)
}

async fn first_connection(config: &Config, cluster: &Cluster) -> Result<PostgresStore, OpenError> {
    let started = tokio::time::Instant::now();
    loop {
        match connect(config, cluster).await {
            Err(error) if error.is_retryable() && started.elapsed() < STARTUP_TIMEOUT => {}
            result => return result,
        }
        sleep(RECONNECT_DELAY).await;
    }
}

/// Waits until the database accepts this replica. Fails only if it needs another key or another
/// release, because everything else can be repaired while the replica runs.
async fn reconnect(process: &Process) -> Result<PostgresStore, OpenError> {
    let mut logged_at: Option<tokio::time::Instant> = None;
    loop {
        sleep(RECONNECT_DELAY).await;
        telemetry::service::alive("waiting for the database".to_owned());
        match connect(&process.config, &process.cluster).await {
            Ok(store) => return Ok(store),
            Err(error @ (OpenError::SchemaTooNew { .. } | OpenError::SchemaTooOld { .. })) => {
                return Err(error);
            }
            // A key file that cannot be read may be in the middle of being replaced.
            Err(error) if is_about_key(&error) && !matches!(error, OpenError::Key(_)) => {
                return Err(error);
            }
            Err(error) if logged_at.is_none_or(|at| at.elapsed() >= LOG_INTERVAL) => {
                logged_at = Some(tokio::time::Instant::now());
                tracing::warn!(%error, "cannot use the database; retrying");
            }
            Err(_) => {}
        }
    }
}

/// Keeps checking whether other replicas still hold leases, which means that only this one has
/// lost the database.
async fn watch_isolation(process: &Process) -> std::convert::Infallible {
    let (view, peers) = (Arc::clone(&process.view.borrow()), &process.peers);
    loop {
        let checks = view
            .live()
            .map(|replica| peers.open(replica, Purpose::LeaseCheck));
        let checks = join_all(Vec::from_iter(checks)).await;
        process
            .status
            .set_isolated(checks.iter().any(Result::is_ok));
        sleep(2 * RECONNECT_DELAY).await;
    }
}
