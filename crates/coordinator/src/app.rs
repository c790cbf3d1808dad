//! Starts, runs and stops a coordinator.

pub(crate) mod acme;
mod background;
pub(crate) mod builder;
pub(crate) mod config;
mod connections;
mod data_plane;
mod features;
#[cfg(any(test, feature = "fuzzing"))]
pub mod fuzzing;
pub(crate) mod heartbeat;
pub(crate) mod listeners;
mod loading;
pub(crate) mod local_agent;
mod migration;
mod next_steps;
pub(crate) mod replica;
mod shared_port;
#[cfg(any(test, feature = "simulation"))]
pub mod simulation;
mod store_alarm;
#[cfg(feature = "rocksdb")]
mod store_upgrade;
mod wiring;

use std::sync::Arc;
use std::time::Duration;

use anyhow::Context as _;
use store::{DynStore, Store as _};
use tokio::sync::oneshot;
use tokio_util::sync::CancellationToken;

use crate::base::tasks::{Supervisor, TaskGroup};
use crate::control::feed::FeedConsumers;
use crate::identity::ca::CaManager;
use crate::identity::certificates::Certificates;
use crate::identity::roster;
use crate::ingest::ledger::Ledger;
use crate::state::AppState;
use background::{ControlTasks, DataTasks};
use builder::Coordinator;
use config::{Config, Storage};
use data_plane::DataPlane;
use listeners::{Bound, Incoming, Listeners, Sockets};
use local_agent::LocalAgent;

/// How long streams that have just ended may keep the store open after shutdown.
const RELEASE_TIMEOUT: Duration = Duration::from_secs(2);
/// How often to check whether those streams have released the store.
const RELEASE_POLL_INTERVAL: Duration = Duration::from_millis(10);

/// Runs a coordinator until `shutdown` is cancelled. Sends its listen addresses to `bound`.
///
/// [`Coordinator`] also accepts the settings that [`Config`] lacks.
///
/// # Errors
/// Returns an error if the coordinator cannot start. If the store, a server or a background task
/// fails later, cancels `shutdown`, shuts down in the usual order and then returns an error.
pub async fn run(
    config: Config,
    shutdown: CancellationToken,
    bound: oneshot::Sender<Bound>,
) -> anyhow::Result<()> {
    let coordinator = Coordinator::new(config);
    coordinator.with_bound(bound).run(shutdown).await
}

/// Like [`run`], and also delivers every stored transition to `consumers`.
///
/// # Errors
/// As for [`run`]. Each consumer counts as a background task.
pub async fn run_with_consumers(
    config: Config,
    consumers: FeedConsumers,
    shutdown: CancellationToken,
    bound: oneshot::Sender<Bound>,
) -> anyhow::Result<()> {
    let coordinator = Coordinator::new(config).with_consumers(consumers);
    coordinator.with_bound(bound).run(shutdown).await
}

/// `local_agent` comes with the token that stops it.
async fn run_supervised(
    config: &Config,
    local_agent: Option<(LocalAgent, CancellationToken)>,
    consumers: FeedConsumers,
    supervisor: &Supervisor,
    shutdown: CancellationToken,
    bound: oneshot::Sender<Bound>,
) -> anyhow::Result<()> {
    let listeners = Listeners::bind(config).await?;
    let started = CancellationToken::new();
    let run = |former_format| {
        let start = Start {
            listeners,
            former_format,
            started: started.clone(),
            bound,
        };
        Box::pin(start_and_serve(
            config,
            start,
            local_agent,
            consumers,
            supervisor,
            shutdown,
        ))
    };

    #[cfg(feature = "rocksdb")]
    if let Storage::Embedded { folder, .. } = &config.storage {
        return store_upgrade::guard(folder, &started, run).await;
    }
    run(None).await
}

/// One attempt to start a coordinator.
struct Start {
    listeners: Listeners,
    /// The format of the embedded store, if this start raises it.
    former_format: Option<u64>,
    /// Cancelled when the start has succeeded, before any request is served.
    started: CancellationToken,
    bound: oneshot::Sender<Bound>,
}

async fn start_and_serve(
    config: &Config,
    start: Start,
    local_agent: Option<(LocalAgent, CancellationToken)>,
    consumers: FeedConsumers,
    supervisor: &Supervisor,
    shutdown: CancellationToken,
) -> anyhow::Result<()> {
    let Listeners { sockets, addresses } = start.listeners;
    let (store, ledger) = take_over_store(config, start.former_format).await?;
    let push_targets = data_plane::push_targets(config)?;
    let (data, requests) = DataPlane::new(store, ledger, config, push_targets, shutdown.clone());
    let state = build_state(config, &data, addresses).await?;
    let watch = store_alarm::StoreWatch::new(config)?;

    let mut listener_tasks = supervisor.group();
    let incoming = accept_connections(config, &state, sockets, &shutdown, &mut listener_tasks)?;

    let omitted = loading::load(&state, true).await?;
    let mut tasks = supervisor.group();
    features::start_paging(&state, consumers, &mut tasks).await?;

    let is_new =
        state.monitors.states.len() == 0 && roster::members(&state.store).await?.is_empty();
    let has_local_agent = local_agent.is_some();
    let mut agent_task = supervisor.group();
    if let Some((agent, stop)) = local_agent {
        let proxy = config.probe_proxy.clone();
        let starting = agent.start(&state, addresses.grpc, proxy, stop, &mut agent_task);
        starting.await?;
    }

    tracing::info!(grpc = %addresses.grpc, http = %addresses.http, "listening");
    if is_new {
        next_steps::log(config, addresses.http, has_local_agent);
    }
    start.started.cancel();
    // The caller may have dropped the receiver because it does not need the addresses.
    let _ = start.bound.send(addresses);

    tasks.spawn(
        "agent-requests",
        state.agents.requests.clone().run(requests),
    );
    tasks.spawn("history-cleanup", data.cleanup(&data.store).run());
    tasks.spawn("store-alarm", watch.run(Arc::clone(&state)));
    tasks.spawn("backfill", loading::backfill(Arc::clone(&state), omitted));
    let mut renewer = supervisor.group();
    background::spawn_renewer(&state, config, &mut renewer);
    let control_tasks = ControlTasks::start(&state, &data, None, config, supervisor)?;
    let data_tasks = DataTasks::start(&data, config, supervisor);
    drop(data);

    let served = serve(&state, incoming, config, supervisor).await;

    shutdown.cancel();
    // Consumers receive the transitions that are stored during shutdown after the next start.
    tasks.abort().await;
    tokio::join!(control_tasks.stop(), data_tasks.stop(), renewer.join());
    agent_task.join().await;
    release(state).await;
    // This frees the ports.
    listener_tasks.abort().await;
    served.and_then(|()| supervisor.result())
}

/// Opens the store, completes the data of an earlier release, and takes ownership of every shard.
async fn take_over_store(
    config: &Config,
    former_format: Option<u64>,
) -> anyhow::Result<(DynStore, Ledger)> {
    let store = open_store(config)?;
    if let Some(..shared_port::FIRST_SHARING_FORMAT) = former_format {
        shared_port::record_older_pages(&store).await?;
    }
    config.check_sso(&store).await?;

    let ledger = Ledger::open(&store).await;
    Ok((store, ledger.context("taking ownership of the shards")?))
}

/// Starts to accept connections. They wait until [`serve`] runs.
fn accept_connections(
    config: &Config,
    state: &AppState,
    sockets: Sockets,
    shutdown: &CancellationToken,
    tasks: &mut TaskGroup,
) -> anyhow::Result<Incoming> {
    let now = telemetry::clock::wall_as_system_time();
    let certificates = Certificates::start(
        &state.agents.ca,
        config.api_certificate()?,
        now,
        shutdown,
        tasks,
    )?;

    let names = state.features.status_pages.public_names();
    Ok(sockets.accept(&certificates, names, shutdown, tasks))
}

/// Builds the control plane of a single coordinator.
async fn build_state(
    config: &Config,
    data: &DataPlane,
    addresses: Bound,
) -> anyhow::Result<Arc<AppState>> {
    let ca = CaManager::open(&data.store, telemetry::clock::wall_as_system_time()).await;
    let inputs = wiring::Inputs {
        config,
        data,
        store: data.store.clone(),
        ca: Arc::new(ca.context("opening the certificate authority")?),
        owners: None,
        grpc: addresses.grpc,
        shutdown: data.shutdown.clone(),
    };
    Ok(Arc::new(wiring::build(inputs).await?))
}

/// Opens the store of a single coordinator.
fn open_store(config: &Config) -> anyhow::Result<DynStore> {
    match &config.storage {
        Storage::Memory(store) => {
            tracing::warn!(
                "using the in-memory store; all data is lost when the coordinator exits"
            );
            Ok(DynStore::new(store.clone()))
        }
        #[cfg(feature = "rocksdb")]
        Storage::Embedded { folder, durability } => {
            let options = store_rocksdb::Options {
                durability: match durability {
                    config::Durability::Process => store_rocksdb::Durability::Process,
                    config::Durability::Power => store_rocksdb::Durability::Power,
                },
                seed: u64::try_from(telemetry::clock::wall().as_microsecond()).unwrap_or_default(),
                secrets_key: config.secrets_key_file.clone(),
            };
            let store = store_rocksdb::RocksStore::open(folder, &options);
            Ok(DynStore::new(store.context("data-dir")?))
        }
        #[cfg(not(feature = "rocksdb"))]
        Storage::Embedded { .. } => anyhow::bail!("data-dir: this build has no embedded store"),
    }
}

/// Serves requests until the shutdown token is cancelled or the store fails.
async fn serve(
    state: &Arc<AppState>,
    incoming: Incoming,
    config: &Config,
    supervisor: &Supervisor,
) -> anyhow::Result<()> {
    let mut durable = state.store.durable();
    let mut servers = supervisor.group();
    background::spawn_access_flush(state, &mut servers);
    let serving = listeners::serve(state, incoming, config.open_metrics, servers);
    tokio::pin!(serving);
    tokio::select! {
        () = &mut serving => Ok(()),
        () = async { while durable.changed().await.is_ok() {} } => {
            // A restart reopens the data directory.
            state.shutdown.cancel();
            serving.await;
            Err(anyhow::anyhow!("data-dir: the store closed after a disk failure; check the disk and restart the coordinator"))
        }
    }
}

/// Drops the state, and waits until short-lived tasks have released the store, which closes it.
async fn release(state: Arc<AppState>) {
    // Streams and requests hold the state. Traceroutes in progress hold the tracer, and a
    // reload of the admin key file holds the keys.
    let streams = Arc::downgrade(&state);
    let traceroutes = Arc::downgrade(&state.diagnostics.tracer);
    let key_reloads = Arc::downgrade(&state.clients.keys);
    drop(state);
    let released = async {
        while streams.strong_count() + traceroutes.strong_count() + key_reloads.strong_count() > 0 {
            tokio::time::sleep(RELEASE_POLL_INTERVAL).await;
        }
    };
    let _ = tokio::time::timeout(RELEASE_TIMEOUT, released).await;
}

#[cfg(test)]
mod tests {
    use store::MemoryStore;
    use tokio::net::TcpListener;

    use super::*;

    fn config() -> Config {
        let free = ports::free_address;
        Config::new(free(), free(), Storage::Memory(MemoryStore::new(0)))
    }

    #[tokio::test]
    async fn requested_shutdown_is_not_a_failure() {
        let shutdown = CancellationToken::new();
        let (bound, addresses) = oneshot::channel();
        let stop = async {
            addresses.await.unwrap();
            // Gives a task that returns too early the time to do so.
            tokio::time::sleep(Duration::from_millis(200)).await;
            assert!(!shutdown.is_cancelled());
            shutdown.cancel();
        };
        let (result, ()) = tokio::join!(run(config(), shutdown.clone(), bound), stop);
        result.unwrap();
    }

    #[tokio::test]
    async fn panicking_task_stops_the_coordinator_with_an_error() {
        let (config, shutdown) = (config(), CancellationToken::new());
        let supervisor = Supervisor::new(shutdown.clone());
        let (bound, addresses) = oneshot::channel();
        let mut tasks = supervisor.group();
        let fail = async {
            let addresses: Bound = addresses.await.unwrap();
            tasks.spawn("faulty", async { panic!("injected fault") });
            addresses
        };
        let consumers = FeedConsumers::default();
        let coordinator = run_supervised(&config, None, consumers, &supervisor, shutdown, bound);
        let (result, addresses) = tokio::join!(coordinator, fail);
        assert_eq!(
            result.unwrap_err().to_string(),
            "background task `faulty` panicked: injected fault"
        );
        for address in [addresses.grpc, addresses.http] {
            TcpListener::bind(address).await.expect("the port is free");
        }
    }
}
