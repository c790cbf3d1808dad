//! Drives the running gates, and stores their progress so that they continue after a restart.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use api_types::gates::Gate;
use deploy_gate::Watch;
use futures_util::StreamExt as _;
use futures_util::stream::FuturesUnordered;
use model::MonitorId;
use serde::{Deserialize, Serialize};
use store::{StoreError, Transaction};
use tokio::sync::{Mutex, watch};

use super::baseline::ServerVersions;
use super::records::{Record as _, Records};
use super::{Deploys, now_ms};
use crate::base::table::{Entries, OnCorrupt, Table};
use crate::history::probes::EvidenceCursor;
use crate::status::detail::DetailRequest;

/// The [`Progress`] of each running gate, by ID.
pub(super) const RUNNING_GATES: Table<Progress> = Table::named("running-gates", OnCorrupt::Skip);
const TICK_INTERVAL: Duration = Duration::from_millis(500);
const RETRY_DELAY: Duration = Duration::from_secs(2);
/// How often a gate's progress is stored, in milliseconds. Later probes are read again after a
/// restart.
const CHECKPOINT_INTERVAL_MS: u64 = 5000;

/// Everything that is needed to continue a gate.
#[derive(Debug, Serialize, Deserialize)]
pub(super) struct Progress {
    pub(super) monitor: MonitorId,
    #[serde(flatten)]
    pub(super) watch: Watch,
    pub(super) cursor: EvidenceCursor,
    /// The versions in the records up to the cursor.
    #[serde(default)]
    pub(super) server_versions: ServerVersions,
    /// Whether the final state is stored.
    #[serde(skip)]
    pub(super) has_ended: bool,
    #[serde(skip)]
    stored_ms: u64,
}

impl Progress {
    pub(super) fn new(monitor: MonitorId, watch: Watch) -> Self {
        let started_ms = watch.gate.at_ms();
        Self {
            monitor,
            watch,
            cursor: EvidenceCursor::new(started_ms),
            server_versions: ServerVersions::default(),
            has_ended: false,
            stored_ms: started_ms,
        }
    }

    /// Adds the gate and its progress to a transaction.
    pub(super) fn store(&self, transaction: Transaction) -> Result<Transaction, StoreError> {
        let transaction = Records::put(transaction, &self.watch.gate)?;
        RUNNING_GATES.put(transaction, self.watch.gate.id.to_string(), self)
    }
}

/// A gate that is pending or armed.
#[derive(Debug)]
pub(super) struct RunningGate {
    pub(super) monitor: MonitorId,
    /// The probe interval in the rules, before the request caps.
    requested_interval: Duration,
    pub(super) progress: Mutex<Progress>,
    /// The gate as clients see it: the latest evidence, with the stored decision.
    pub(super) view: watch::Sender<Gate>,
    /// Whether the caller that started the gate has waited for its decision.
    pub(super) blocks_caller: AtomicBool,
}

impl RunningGate {
    pub(super) fn new(progress: Progress) -> Self {
        Self {
            blocks_caller: AtomicBool::new(false),
            monitor: progress.monitor.clone(),
            requested_interval: progress.watch.core.spec().effective_interval(),
            view: watch::Sender::new(progress.watch.gate.clone()),
            progress: Mutex::new(progress),
        }
    }
}

impl Deploys {
    /// Loads the running gates. Call it before the assignments are restored, so that the first
    /// schedule of each agent has the gates' intervals.
    pub(super) async fn restore_gates(&self) -> Result<(), StoreError> {
        let mut entries = Entries::new(&self.store, RUNNING_GATES.collection(), "");
        while let Some((id, bytes)) = entries.next().await? {
            let Some(mut progress) = RUNNING_GATES.decode(&id, &bytes) else {
                tracing::error!(gate = id, "cannot continue a gate; override it");
                continue;
            };
            // The key may have been released since the progress was stored.
            progress.watch.gate = self
                .gates
                .read(progress.watch.gate.id)
                .await?
                .unwrap_or(progress.watch.gate);
            let (id, monitor) = (progress.watch.gate.id, progress.monitor.clone());
            progress.watch.resume(now_ms());
            let running = RunningGate::new(progress);
            self.running.lock().insert(id, Arc::new(running));
            let interval = self.shortest_interval(&monitor);
            self.assigner
                .budgets
                .request_gate_interval(&monitor, interval);
        }
        Ok(())
    }

    /// Drives every running gate. Runs until it is aborted.
    pub(crate) async fn run_gates(self: Arc<Self>) {
        let (mut driven, mut drivers) = (BTreeSet::new(), FuturesUnordered::new());
        loop {
            let running = self.running.lock().clone();
            for (id, gate) in running {
                if driven.insert(id) {
                    drivers.push(self.drive(id, gate));
                }
            }
            tokio::select! {
                Some(id) = drivers.next() => {
                    driven.remove(&id);
                }
                () = self.gate_started.notified() => {}
            }
        }
    }

    /// Runs a gate to its end, restores the monitor's schedule and returns the gate's ID.
    async fn drive(&self, id: u64, running: Arc<RunningGate>) -> u64 {
        let ticks = async {
            loop {
                match self.tick(&running).await {
                    Ok(true) => return,
                    Ok(false) => tokio::time::sleep(TICK_INTERVAL).await,
                    Err(error) => {
                        tracing::warn!(%error, gate = id, "failed to update a gate; retrying");
                        tokio::time::sleep(RETRY_DELAY).await;
                    }
                }
            }
        };
        tokio::select! {
            () = ticks => {}
            never = self.poll_conditions(&running) => match never {},
        }
        loop {
            let writing = self.gate_writes.lock().await;
            self.running.lock().remove(&id);
            let Err(error) = self.reschedule(&running.monitor, None).await else {
                return id;
            };
            drop(writing);
            tracing::warn!(%error, gate = id, "failed to restore the schedule after a gate; retrying");
            tokio::time::sleep(RETRY_DELAY).await;
        }
    }

    /// Passes new evidence to the core and stores the result. Returns `true` once the gate has
    /// ended. After an error, the next call stores the same decision.
    async fn tick(&self, running: &RunningGate) -> Result<bool, StoreError> {
        let progress = &mut *running.progress.lock().await;
        if progress.has_ended {
            return Ok(true);
        }
        let now_ms = now_ms();
        self.read_probes(progress, now_ms).await?;
        // The rest is read after the probes, so that it is as new as they are.
        let request = DetailRequest {
            monitor: running.monitor.clone(),
            twin: None,
            with_failures: true,
            is_brief: false,
        };
        let Some(Ok(detail)) = self.status.details(&[request]).await.pop() else {
            progress.watch.resume(now_ms);
            return Ok(false);
        };
        let seen = self.observe(progress, detail.as_ref()).await?;
        let history = self.later_history(&progress.watch).await?;
        if running.blocks_caller.load(Ordering::Relaxed) {
            progress.watch.handle_blocked_caller();
        }
        progress.watch.tick(&seen, &history, now_ms);
        let before = running.view.borrow().clone();
        let is_running = progress.watch.core.is_running();
        let is_due = now_ms.abs_diff(progress.stored_ms) >= CHECKPOINT_INTERVAL_MS;
        if is_due || !is_running || before.decision != progress.watch.gate.decision {
            let state = is_running.then_some(&*progress);
            let transaction =
                RUNNING_GATES.write(Transaction::new(), before.id.to_string(), state)?;
            self.save(transaction, &before, &mut progress.watch.gate)
                .await?;
            (progress.stored_ms, progress.has_ended) = (now_ms, !is_running);
        }
        running.view.send_replace(progress.watch.gate.clone());
        Ok(progress.has_ended)
    }

    /// Applies the shortest interval of a monitor's running gates and of a `starting` one. The
    /// caller must hold `gate_writes`.
    pub(super) async fn reschedule(
        &self,
        monitor: &MonitorId,
        starting: Option<Duration>,
    ) -> Result<(), StoreError> {
        let interval = self
            .shortest_interval(monitor)
            .into_iter()
            .chain(starting)
            .min();
        self.assigner.set_gate_interval(monitor, interval).await
    }

    fn shortest_interval(&self, monitor: &MonitorId) -> Option<Duration> {
        let running = self.running.lock();
        let own = running.values().filter(|gate| gate.monitor == *monitor);
        own.map(|gate| gate.requested_interval).min()
    }
}
