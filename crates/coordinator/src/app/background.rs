//! Starts and stops the long-lived tasks that run beside the servers.

use std::sync::Arc;

use anyhow::Context as _;
use dial::{Dialer, SetupError};
use store::Store as _;
use tokio_util::sync::CancellationToken;

use super::config::Config;
use super::heartbeat::HeartbeatSender;
use crate::access::flush::AccessFlusher;
use crate::access::keys;
use crate::base::tasks::{Supervisor, TaskGroup};
use crate::control::evaluation::EvaluationLoop;
use crate::control::liveness::Liveness;
use crate::control::revocation::Revocations;
use crate::control::transitions::TransitionWriter;
use crate::credentials::renewer;
use crate::fleet::peering::PeerManager;
use crate::history::cleanup::Cleanup;
use crate::metrics::MetricsDetail;
use crate::metrics::push::Pusher;
use crate::state::AppState;

/// The running background tasks.
pub(super) struct Background {
    /// Tasks that can be stopped at any await point.
    abortable: TaskGroup,
    /// Tasks that finish their work after the shutdown signal. The credential renewer stores the
    /// tokens that it has already requested, the transition writer stores its backlog, and the
    /// pusher sends its last samples.
    draining: TaskGroup,
    evaluation: Arc<EvaluationLoop>,
    /// Stops the transition writer. It is cancelled only after evaluation has stopped.
    stop_writer: CancellationToken,
    revocations: Arc<Revocations>,
}

impl Background {
    /// Starts the tasks. `dialer` connects to authorization servers.
    pub(super) fn start(
        state: &AppState,
        config: &Config,
        dialer: Result<Dialer, SetupError>,
        supervisor: &Supervisor,
    ) -> anyhow::Result<Self> {
        let mut abortable = supervisor.group();
        let liveness = Arc::new(Liveness::default());
        if let Some(heartbeat) = config.heartbeat.clone() {
            let sender = Arc::new(HeartbeatSender {
                heartbeat,
                dialer: config.dialer().context("heartbeat-url")?,
                store: state.store.clone(),
                ledger: state.evidence.ledger.clone(),
                liveness: liveness.clone(),
            });
            abortable.spawn("heartbeat", sender.run());
        }
        let evaluation = evaluation_loop(state, liveness);
        abortable.spawn("evaluation", evaluation.clone().run());
        spawn_agent_tasks(state, &mut abortable);
        spawn_monitor_tasks(state, &mut abortable);
        spawn_storage_tasks(state, &mut abortable);
        super::features::spawn(state, &mut abortable);
        if let Some(path) = config.admin_key_file.clone() {
            let watch =
                keys::watch_admin_key(state.clients.keys.clone(), path, state.shutdown.clone());
            abortable.spawn("admin-key-reload", watch);
        }

        let mut draining = supervisor.group();
        let writer = TransitionWriter {
            store: state.store.clone(),
            ledger: state.evidence.ledger.clone(),
            states: state.monitors.states.clone(),
        };
        let stop_writer = CancellationToken::new();
        draining.spawn_fallible("transition-writer", writer.run(stop_writer.clone()));
        let renewer = renewer::run(
            state.store.clone(),
            state.monitors.credentials.clone(),
            dialer,
            state.shutdown.clone(),
        );
        draining.spawn("credential-renewer", renewer);
        if !config.pushing.targets.is_empty() {
            let pusher = Arc::new(Pusher {
                interval: config.pushing.interval,
                detail: MetricsDetail::Full,
                exporter: state.metrics.exporter.clone(),
                shutdown: state.shutdown.clone(),
            });
            draining.spawn("metrics-push", pusher.run(supervisor.clone()));
        }
        Ok(Self {
            abortable,
            draining,
            evaluation,
            stop_writer,
            revocations: state.agents.revocations.clone(),
        })
    }

    /// Stops the tasks. The shutdown token must already be cancelled.
    pub(super) async fn stop(mut self) {
        self.abortable.abort().await;
        self.evaluation.announce_transitions();
        self.stop_writer.cancel();
        self.revocations.retry_before_exit().await;
        self.draining.join().await;
    }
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

fn evaluation_loop(state: &AppState, liveness: Arc<Liveness>) -> Arc<EvaluationLoop> {
    Arc::new(EvaluationLoop {
        states: state.monitors.states.clone(),
        fleet: state.agents.fleet.clone(),
        commands: state.agents.commands.clone(),
        assignments: state.scheduling.assignments.clone(),
        budgets: state.scheduling.budgets.clone(),
        on_demand: state.diagnostics.on_demand.clone(),
        tracer: state.diagnostics.tracer.clone(),
        liveness,
    })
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
}

fn spawn_monitor_tasks(state: &AppState, tasks: &mut TaskGroup) {
    tasks.spawn("maintenance", state.monitors.maintenance.clone().run());
    tasks.spawn("contracts", state.monitors.contracts.clone().run());
    if let Some(directory_sync) = state.monitors.directory_sync.clone() {
        tasks.spawn("monitors-dir", directory_sync.run());
    }
}

fn spawn_storage_tasks(state: &AppState, tasks: &mut TaskGroup) {
    let cleanup = Arc::new(Cleanup {
        store: state.store.clone(),
        rollups: state.evidence.rollups.clone(),
        budgets: state.scheduling.budgets.clone(),
        ledger: state.evidence.ledger.clone(),
        admission: state.evidence.admission.clone(),
    });
    tasks.spawn("history-cleanup", cleanup.run());
    let (ledger, durable) = (state.evidence.ledger.clone(), state.store.durable());
    let shutdown = state.shutdown.clone();
    tasks.spawn("store-watch", async move {
        ledger.watch_store(durable).await;
        // The store has closed. `app::serve` reports that with a more specific error.
        shutdown.cancelled().await;
    });
}
