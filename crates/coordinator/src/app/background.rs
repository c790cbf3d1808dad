//! Starts and stops the long-lived tasks that run beside the servers.

use std::sync::Arc;

use anyhow::Context as _;
use store::Store as _;
use tokio_util::sync::CancellationToken;

use super::config::Config;
use super::data_plane::DataPlane;
use super::heartbeat::{HeartbeatSender, Readiness};
use crate::access::flush::AccessFlusher;
use crate::access::keys;
use crate::base::tasks::{Supervisor, TaskGroup};
use crate::control::checkpoints::CheckpointWriter;
use crate::control::evaluation::EvaluationLoop;
use crate::control::revocation::Revocations;
use crate::control::transitions::TransitionWriter;
use crate::credentials::renewer;
use crate::fleet::peering::PeerManager;
use crate::metrics::push::Pusher;
use crate::replica::owners::Owners;
use crate::state::AppState;

/// The running tasks of a data plane.
pub(super) struct DataTasks {
    /// Tasks that can be stopped at any await point.
    abortable: TaskGroup,
    /// Tasks that finish their work after the shutdown signal. The transition writer stores its
    /// backlog, and the pusher sends its last samples.
    draining: TaskGroup,
    evaluation: Arc<EvaluationLoop>,
    checkpoints: Arc<CheckpointWriter>,
    /// Stops the transition writer. It is cancelled only after evaluation has stopped.
    stop_writer: CancellationToken,
}

impl DataTasks {
    /// Starts the tasks.
    pub(super) fn start(data: &DataPlane, config: &Config, supervisor: &Supervisor) -> Self {
        let mut abortable = supervisor.group();
        let evaluation = Arc::new(EvaluationLoop {
            states: data.states.clone(),
            fleet: data.fleet.clone(),
            requests: data.requests.clone(),
            liveness: data.liveness.clone(),
        });
        abortable.spawn("evaluation", evaluation.clone().run());
        abortable.spawn("contracts", data.contracts.clone().run());
        abortable.spawn("checkpoints", data.checkpoints.clone().run());
        let (states, store) = (data.states.clone(), data.store.clone());
        abortable.spawn("late-results", async move {
            states.late_results.run(&store).await
        });
        let (ledger, durable) = (data.ledger.clone(), data.store.durable());
        let shutdown = data.shutdown.clone();
        abortable.spawn("store-watch", async move {
            ledger.watch_store(durable).await;
            // The store has closed. The owner of these tasks reports that with a specific error.
            shutdown.cancelled().await;
        });

        let mut draining = supervisor.group();
        let writer = TransitionWriter {
            store: data.store.clone(),
            ledger: data.ledger.clone(),
            states: data.states.clone(),
        };
        let stop_writer = CancellationToken::new();
        draining.spawn_fallible("transition-writer", writer.run(stop_writer.clone()));
        if !config.pushing.targets.is_empty() {
            let pusher = Arc::new(Pusher {
                interval: config.pushing.interval,
                detail: config.push_detail,
                exporter: data.exporter.clone(),
                shutdown: data.shutdown.clone(),
            });
            draining.spawn("metrics-push", pusher.run(supervisor.clone()));
        }
        Self {
            abortable,
            draining,
            evaluation,
            checkpoints: data.checkpoints.clone(),
            stop_writer,
        }
    }

    /// Stops the tasks in order. The shutdown token must already be cancelled.
    pub(super) async fn stop(mut self) {
        self.abortable.abort().await;
        self.evaluation.announce_transitions();
        self.stop_writer.cancel();
        tokio::join!(self.draining.join(), self.checkpoints.finish_all());
    }

    /// Stops the tasks at once, because their writes would be fenced.
    pub(super) async fn abort(mut self) {
        self.abortable.abort().await;
        self.draining.abort().await;
    }
}

/// The running tasks of a control plane.
pub(super) struct ControlTasks {
    /// Tasks that can be stopped at any await point.
    abortable: TaskGroup,
    revocations: Arc<Revocations>,
}

impl ControlTasks {
    /// Starts the tasks. `owners` is given in a cluster.
    pub(super) fn start(
        state: &AppState,
        data: &DataPlane,
        owners: Option<Arc<Owners>>,
        config: &Config,
        supervisor: &Supervisor,
    ) -> anyhow::Result<Self> {
        let mut abortable = supervisor.group();
        if let Some(heartbeat) = config.heartbeat.clone() {
            let sender = Arc::new(HeartbeatSender {
                heartbeat,
                dialer: config.outbound_dialer().context("heartbeat-url")?,
                store: data.store.clone(),
                ledger: data.ledger.clone(),
                liveness: data.liveness.clone(),
                owners,
                readiness: Readiness::new(state),
            });
            abortable.spawn("heartbeat", sender.run());
        }
        #[cfg(feature = "rocksdb")]
        if let super::config::Storage::Embedded { folder, .. } = &config.storage
            && !state.options.is_replica
        {
            abortable.spawn(
                "checkpoint-expiry",
                super::store_upgrade::expire(folder.clone(), data.rollups.clone()),
            );
        }
        abortable.spawn(
            "agent-contacts",
            crate::fleet::contacts::record(state.store.clone(), state.agents.fleet.clone()),
        );
        spawn_agent_tasks(state, &mut abortable);
        abortable.spawn("maintenance", state.monitors.maintenance.clone().run());
        abortable.spawn("monitor-sweep", state.monitors.registry.clone().run_sweep());
        if let Some(directory_sync) = state.monitors.directory_sync.clone() {
            abortable.spawn("monitors-dir", directory_sync.run());
        }
        super::features::spawn(state, &mut abortable);
        if let Some(path) = config.admin_key_file.clone() {
            let watch =
                keys::watch_admin_key(state.clients.keys.clone(), path, state.shutdown.clone());
            abortable.spawn("admin-key-reload", watch);
        }
        Ok(Self {
            abortable,
            revocations: state.agents.revocations.clone(),
        })
    }

    /// Stops the tasks in order. The shutdown token must already be cancelled.
    pub(super) async fn stop(mut self) {
        self.abortable.abort().await;
        self.revocations.retry_before_exit().await;
    }

    /// Stops the tasks at once, because their writes would be fenced.
    pub(super) async fn abort(&mut self) {
        self.abortable.abort().await;
    }
}

/// Starts the task that renews tokens. At shutdown it stores those that it has already requested, so
/// `tasks` must be joined unless its writes would be fenced.
pub(super) fn spawn_renewer(state: &AppState, config: &Config, tasks: &mut TaskGroup) {
    let renewer = renewer::run(
        state.store.clone(),
        state.monitors.credentials.clone(),
        config.oauth_dialer(),
        state.shutdown.clone(),
    );
    tasks.spawn("credential-renewer", renewer);
}

/// Starts the task that stores audit counts and key usage times. It writes once more when the
/// shutdown token is cancelled, so `tasks` must be joined, not aborted.
pub(super) fn spawn_access_flush(state: &AppState, tasks: &mut TaskGroup) {
    let flusher = Arc::new(AccessFlusher {
        store: state.store.clone(),
        audit: state.clients.audit.clone(),
        keys: state.clients.keys.clone(),
        shutdown: state.shutdown.clone(),
    });
    tasks.spawn("access-flush", flusher.run());
}

fn spawn_agent_tasks(state: &AppState, tasks: &mut TaskGroup) {
    tasks.spawn("assignment", state.scheduling.assigner.clone().run());
    tasks.spawn("revocation-retry", state.agents.revocations.clone().run());
    let peers = Arc::new(PeerManager {
        store: state.store.clone(),
        peering: state.agents.peering.clone(),
        commands: state.agents.commands.clone(),
        roster_changes: state.agents.roster_changes.clone(),
    });
    tasks.spawn("peering", peers.run());
    let tracer = &state.diagnostics.tracer;
    tasks.spawn("finding-traces", tracer.clone().watch_findings());
    tasks.spawn("usual-traces", tracer.clone().refresh_usual());
}
