//! Runs the control plane on the replica that holds the leader's lease.

mod store_watch;

use std::sync::Arc;
use std::time::Duration;

use anyhow::Context as _;
use futures_util::future::OptionFuture;
use store::{DynStore, Kind, StoreError};
use tokio::sync::mpsc;
use tokio::task::JoinHandle;
use tokio_util::sync::CancellationToken;

use super::endpoints::{endpoint_map, follow_endpoints};
use super::leases::LeasesError;
use super::{Process, upgrade};
use crate::access::keys::FILE_ID;
use crate::app::background::{self, ControlTasks};
use crate::app::config::Config;
use crate::app::data_plane::DataPlane;
use crate::app::listeners::{self, Incoming, Public};
use crate::app::{features, loading, wiring};
use crate::base::table::read_or_empty;
use crate::base::tasks::{Supervisor, TaskGroup};
use crate::cluster::messages;
use crate::cluster::peers::{Client, Inbound, Port};
use crate::control::feed::FeedConsumers;
use crate::identity::tls::Accepted;
use crate::replica::owners::Owners;
use crate::state::AppState;

pub(super) use store_watch::watch_store;

/// How long requests in progress may delay a handover.
pub(super) const REQUEST_GRACE: Duration = Duration::from_secs(1);
/// How long the control plane may take to stop. Its later writes are fenced.
const RESIGN_TIMEOUT: Duration = Duration::from_secs(5);
/// How long pages wait for the monitors to load. Only then can a page quote the latest probes.
const LOAD_GRACE: Duration = Duration::from_secs(1);

const PORTS: [Port; 4] = [Port::Agents, Port::Api, Port::Metrics, Port::Public];

/// What the leader offers to the replicas.
#[derive(Debug)]
pub(super) struct Services {
    state: Arc<AppState>,
    owners: Arc<Owners>,
    /// The queues of the servers, in the order of [`PORTS`].
    ports: Vec<mpsc::Sender<Accepted>>,
    freeze: CancellationToken,
}

impl Services {
    /// Passes a forwarded client connection to its server.
    pub(super) async fn serve_client(&self, client: Client, inbound: Inbound) {
        // A status page would show every monitor as unknown. The API decides for each route.
        let is_ready = client.port != Port::Public || self.state.monitors.status.is_loaded();
        let port = PORTS
            .iter()
            .zip(&self.ports)
            .find(|(port, _)| **port == client.port);
        if let Some((_, queue)) = port.filter(|_| is_ready && !self.state.shutdown.is_cancelled())
            && let Ok(permit) = queue.reserve().await
            && let Ok(tunnel) = inbound.accept().await
        {
            permit.send(Accepted::forwarded(
                tunnel,
                client.address,
                client.certificate,
            ));
        }
    }

    /// Serves the link from a replica's data plane.
    pub(super) async fn serve_link(&self, replica: String, inbound: Inbound) {
        let served = async {
            let Ok(tunnel) = inbound.accept().await else {
                return;
            };
            let (assigner, requests) =
                (&self.state.scheduling.assigner, &self.state.agents.requests);
            self.owners
                .serve_link(replica, messages::spawn(tunnel), assigner, requests)
                .await;
        };
        self.freeze.run_until_cancelled(served).await;
    }
}

/// A control plane that is starting or running. Dropping this stops it.
#[derive(Debug)]
pub(super) struct Leadership {
    task: Option<JoinHandle<Result<(), LeasesError>>>,
    stop: CancellationToken,
    freeze: CancellationToken,
}

impl Leadership {
    /// Starts the control plane. Every write to `store` must be fenced by the leader's lease.
    pub(super) fn start(process: &Arc<Process>, data: &Arc<DataPlane>, store: DynStore) -> Self {
        let (stop, freeze) = (CancellationToken::new(), CancellationToken::new());
        let control = ControlPlane {
            process: Arc::clone(process),
            data: Arc::clone(data),
            stop: stop.clone(),
            freeze: freeze.clone(),
        };
        Self {
            task: Some(tokio::spawn(control.run(store))),
            stop,
            freeze,
        }
    }

    /// Waits until the control plane stops by itself.
    pub(super) async fn failure(&mut self) -> LeasesError {
        let Some(task) = &mut self.task else {
            return std::future::pending().await;
        };
        let result = task.await;
        self.task = None;
        match result {
            Ok(Err(error)) => error,
            Ok(Ok(())) => LeasesError::Interrupted(anyhow::anyhow!("the control plane stopped")),
            Err(error) => LeasesError::Interrupted(error.into()),
        }
    }

    /// Stops everything that acts, such as notifications. Reads are still served.
    pub(super) fn freeze(&self) {
        self.freeze.cancel();
    }

    /// Stops the control plane and waits for it.
    pub(super) async fn resign(mut self) {
        self.stop.cancel();
        if let Some(mut task) = self.task.take()
            && tokio::time::timeout(RESIGN_TIMEOUT, &mut task)
                .await
                .is_err()
        {
            task.abort();
        }
    }
}

impl Drop for Leadership {
    fn drop(&mut self) {
        self.stop.cancel();
    }
}

struct ControlPlane {
    process: Arc<Process>,
    data: Arc<DataPlane>,
    stop: CancellationToken,
    freeze: CancellationToken,
}

impl ControlPlane {
    async fn run(self, store: DynStore) -> Result<(), LeasesError> {
        let supervisor = Supervisor::new(self.stop.clone());
        let owners = Arc::new(Owners::new(self.data.states.clock));
        let loaded = self.stop.run_until_cancelled(self.build(store, &owners));
        let Some(Some(loaded)) = self.freeze.run_until_cancelled(loaded).await else {
            self.data.exporter.detach();
            return Ok(());
        };
        let (state, config) = loaded.map_err(classify)?;
        let served = self.serve(state, &config, owners, &supervisor).await;
        served.map_err(classify)?;
        supervisor.result().map_err(LeasesError::Interrupted)
    }

    async fn build(
        &self,
        store: DynStore,
        owners: &Arc<Owners>,
    ) -> anyhow::Result<(Arc<AppState>, Config)> {
        let mut config = self.process.config.clone();
        let is_missing = config
            .admin_key_file
            .as_ref()
            .is_some_and(|path| !path.exists());
        if is_missing
            && read_or_empty(&store, Kind::ApiKey.into(), FILE_ID)
                .await?
                .is_some()
        {
            tracing::warn!(
                "admin-key-file: the file is missing, so the cluster keeps its current admin key; give every replica the same file"
            );
            config.admin_key_file = None;
        }
        let inputs = wiring::Inputs {
            config: &config,
            data: &self.data,
            store,
            ca: Arc::clone(&self.process.ca),
            owners: Some(Arc::clone(owners)),
            grpc: self.process.addresses.grpc,
            shutdown: self.stop.clone(),
        };
        let state = Arc::new(wiring::build(inputs).await?);

        Ok((state, config))
    }

    /// Loads the monitors, pages in the meantime, and leads until it is stopped.
    async fn serve(
        &self,
        state: Arc<AppState>,
        config: &Config,
        owners: Arc<Owners>,
        supervisor: &Supervisor,
    ) -> anyhow::Result<()> {
        // The links close only after the servers. A request in progress would otherwise wait in vain
        // for its owner's reply, and delay the handover.
        let _close_links = self.freeze.clone().drop_guard();
        let (mut tasks, mut servers) = (supervisor.group(), supervisor.group());
        let (mut renewer, mut control_tasks) = (supervisor.group(), None);
        let intake = self
            .process
            .evidence
            .borrow()
            .as_ref()
            .map(|it| Arc::clone(&it.intake));
        let leading = async {
            let paging = async {
                let _ =
                    tokio::time::timeout(LOAD_GRACE, state.scheduling.assignments.loaded.wait())
                        .await;
                let started = features::start_paging(&state, FeedConsumers::default(), &mut tasks);
                started.await.context("starting the feed consumers")?;
                intake
                    .iter()
                    .for_each(|it| it.set_control(Some(state.clone())));
                self.accept_connections(&state, &owners, &mut tasks, &mut servers);
                state.features.incidents.watch_loading().await;
                anyhow::Ok(())
            };
            let loading = self.load(&state, config, &owners, &mut renewer);
            tokio::try_join!(loading, paging)?;
            control_tasks = Some(ControlTasks::start(
                &state,
                &self.data,
                Some(Arc::clone(&owners)),
                config,
                supervisor,
            )?);
            self.start_upkeep(&state, &owners, &mut tasks);
            tracing::info!(
                monitors = owners.summaries.len(),
                "this replica is the leader"
            );
            std::future::pending::<anyhow::Result<()>>().await
        };
        let leading = self.freeze.run_until_cancelled(Box::pin(leading));
        let result = self.stop.run_until_cancelled(leading).await.flatten();

        intake.iter().for_each(|it| it.set_control(None));
        self.data.exporter.detach();
        tasks.abort().await;
        if self.freeze.is_cancelled() {
            renewer.abort().await;
        }
        if let Some(control_tasks) = control_tasks
            .as_mut()
            .filter(|_| self.freeze.is_cancelled())
        {
            control_tasks.abort().await;
            owners.summaries.mark_stale(|_| true);
            self.stop.cancelled().await;
        }
        self.stop.cancel();
        self.process.leader.send_replace(None);
        let stopped = OptionFuture::from(control_tasks.map(ControlTasks::stop));
        tokio::join!(
            listeners::finish(servers, REQUEST_GRACE),
            stopped,
            renewer.join()
        );
        result.unwrap_or(Ok(()))
    }

    /// Loads the monitors, and renews their tokens in `renewer` from the start.
    async fn load(
        &self,
        state: &Arc<AppState>,
        config: &Config,
        owners: &Owners,
        renewer: &mut TaskGroup,
    ) -> anyhow::Result<()> {
        loading::load_token_holders(state).await?;
        background::spawn_renewer(state, config, renewer);
        let may_migrate = upgrade::is_complete(&self.process.view.borrow());
        loading::load(state, may_migrate).await?;
        owners.expect_reports();
        Ok(())
    }

    /// Starts the tasks that only the leader of a cluster has.
    fn start_upkeep(&self, state: &Arc<AppState>, owners: &Arc<Owners>, tasks: &mut TaskGroup) {
        let retention = self.data.cleanup(&state.store).run_retention();
        tasks.spawn("history-retention", retention);
        tasks.spawn("owner-reports", Arc::clone(owners).watch_reports());
        let view = self.process.view.subscribe();
        tasks.spawn("migration", upgrade::migrate(Arc::clone(state), view));
    }

    /// Starts the servers, and offers them to the replicas.
    fn accept_connections(
        &self,
        state: &Arc<AppState>,
        owners: &Arc<Owners>,
        tasks: &mut TaskGroup,
        servers: &mut TaskGroup,
    ) {
        let endpoints = state.agents.endpoints.clone();
        endpoints.send_replace(endpoint_map(&self.process.view.borrow()));
        tasks.spawn(
            "endpoints",
            follow_endpoints(self.process.view.subscribe(), endpoints),
        );
        let (ports, incoming) = self.ports();
        background::spawn_access_flush(state, servers);
        listeners::spawn_servers(state, incoming, self.process.config.open_metrics, servers);
        self.process.leader.send_replace(Some(Arc::new(Services {
            state: Arc::clone(state),
            owners: Arc::clone(owners),
            ports,
            freeze: self.freeze.clone(),
        })));
        if !state.scheduling.assignments.loaded.is_open() {
            tracing::info!(
                "this replica is paging as the new leader; most of the API waits until it has loaded all monitors"
            );
        }
    }

    /// Creates the queues through which the servers receive forwarded connections.
    fn ports(&self) -> (Vec<mpsc::Sender<Accepted>>, Incoming) {
        let mut senders = Vec::new();
        let [grpc, http, metrics, public] = PORTS.map(|_| {
            let (sender, receiver) = mpsc::channel(64);
            senders.push(sender);
            receiver
        });
        let config = &self.process.config;
        let incoming = Incoming {
            grpc,
            http,
            metrics: config.metrics_listen.map(|_| metrics),
            public: Public {
                connections: public,
                address: self.process.public,
                has_tls: config.http_tls.is_some(),
            },
        };
        (senders, incoming)
    }
}

/// Sorts a failed start into those that the database caused, and invalid settings or data.
fn classify(error: anyhow::Error) -> LeasesError {
    let is_passing = |cause: &StoreError| {
        cause.is_retryable() || matches!(cause, StoreError::Fenced { .. } | StoreError::Closed)
    };
    let mut causes = error
        .chain()
        .filter_map(|cause| cause.downcast_ref::<StoreError>());
    if causes.any(is_passing) {
        LeasesError::Interrupted(error)
    } else {
        LeasesError::Fatal(error)
    }
}
