//! Deploy markers and gates.
//!
//! A marker or a decision is stored in the same transaction as its notification. A gate's decision
//! is visible only once it is stored. Every method that takes a [`Requester`] enforces its
//! restriction to monitors.

mod baseline;
mod comparison;
mod conditions;
mod gates;
mod history_check;
mod hooks;
mod markers;
mod observation;
mod overrides;
mod promql;
mod records;
mod refusals;
mod repeats;
mod request;
mod runner;
mod start;
mod stats;
mod tools;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use api_types::deploys::Deploy;
use api_types::gates::Gate;
use parking_lot::Mutex;
use store::{DynStore, Store as _, StoreError, Transaction};
use tokio::sync::Notify;

pub(crate) use conditions::first_new_query;
pub(crate) use promql::Prometheus;
pub use promql::PrometheusAccess;
pub(crate) use records::RecordFilter;
pub(crate) use request::{DeployError, Requester, Written};
pub(crate) use start::RolloutWait;
pub(crate) use stats::{DeployStats, running_since};

use crate::base::clock::unix_ms;
use crate::base::sync::WriteLock;
use crate::credentials::Credentials;
use crate::history::rollups::Rollups;
use crate::monitors::contracts::Contracts;
use crate::notifications::Notifier;
use crate::scheduling::assignment::Assigner;
use crate::status::reader::StatusReader;
use records::Records;
use runner::RunningGate;

/// How long deploys and gates are retained, in milliseconds.
const RETENTION_MS: u64 = 400 * 86_400_000;
const RETENTION_INTERVAL: Duration = Duration::from_secs(600);

/// The services from which gates read a monitor's present and past.
#[derive(Debug)]
pub(crate) struct Sources {
    pub(crate) status: StatusReader,
    pub(crate) rollups: Arc<Rollups>,
    pub(crate) credentials: Arc<Credentials>,
    pub(crate) contracts: Arc<Contracts>,
    pub(crate) prometheus: Option<Prometheus>,
}

/// Records deploys and runs gates.
#[derive(Debug)]
pub(crate) struct Deploys {
    store: DynStore,
    notifier: Arc<Notifier>,
    assigner: Arc<Assigner>,
    status: StatusReader,
    rollups: Arc<Rollups>,
    credentials: Arc<Credentials>,
    contracts: Arc<Contracts>,
    prometheus: Option<Prometheus>,
    deploys: Records<Deploy>,
    gates: Records<Gate>,
    /// Serialises the hooks, which choose a marker and then write it. Take it before the others.
    hook_writes: WriteLock,
    marker_writes: WriteLock,
    /// Serialises the start, override and end of gates. Take it before a gate's own lock.
    gate_writes: WriteLock,
    /// When each rollback was last sent to the client that started its gate.
    reported: Mutex<BTreeMap<u64, u64>>,
    /// Recent running deploys, each with the name of a key that recorded it. `actor` can name a person instead.
    deployers: Mutex<BTreeSet<(u64, String)>>,
    /// The gates that are pending or armed, by ID.
    running: Mutex<BTreeMap<u64, Arc<RunningGate>>>,
    /// Wakes the runner when a gate starts.
    gate_started: Notify,
    stats: Mutex<DeployStats>,
    /// The monitors whose deploy has finished since [`Self::take_finished`].
    finished: Mutex<BTreeSet<String>>,
}

impl Deploys {
    /// Creates the service, and loads the recent deploys and the running gates.
    pub(crate) async fn open(
        store: DynStore,
        notifier: Arc<Notifier>,
        assigner: Arc<Assigner>,
        sources: Sources,
    ) -> Result<Self, StoreError> {
        let service = Self {
            deploys: Records::new(store.clone()),
            gates: Records::new(store.clone()),
            store,
            notifier,
            assigner,
            status: sources.status,
            rollups: sources.rollups,
            credentials: sources.credentials,
            contracts: sources.contracts,
            prometheus: sources.prometheus,
            hook_writes: WriteLock::default(),
            marker_writes: WriteLock::default(),
            gate_writes: WriteLock::default(),
            reported: Mutex::default(),
            deployers: Mutex::default(),
            running: Mutex::default(),
            gate_started: Notify::new(),
            stats: Mutex::default(),
            finished: Mutex::default(),
        };
        service.restore_stats().await?;
        service.restore_gates().await?;
        Ok(service)
    }

    /// Indexes the gates of older releases, and deletes expired deploys and gates. Runs until it is
    /// aborted.
    pub(crate) async fn run_retention(self: Arc<Self>) {
        loop {
            if let Err(error) = self.index_gates().await {
                tracing::warn!(%error, "failed to index the gates by deploy; retrying later");
            }
            tokio::time::sleep(RETENTION_INTERVAL).await;
            self.stats.lock().expire(now_ms());
            // The reference time does not follow a jump of the wall clock at once.
            let cutoff_ms = self.rollups.reference_ms().saturating_sub(RETENTION_MS);
            let deploys = self
                .deploys
                .delete_until(cutoff_ms, &self.marker_writes)
                .await;
            let gates = self.gates.delete_until(cutoff_ms, &self.gate_writes).await;
            let states = self.expire_gitops_states(cutoff_ms).await;
            if let Err(error) = deploys.and(gates).and(states) {
                tracing::warn!(%error, "failed to delete expired deploys and gates; retrying later");
            }
        }
    }

    /// Commits a transaction without preconditions, which cannot conflict.
    async fn commit(&self, transaction: Transaction) -> Result<(), StoreError> {
        self.store.commit(transaction).await.map(drop)
    }
}

fn now_ms() -> u64 {
    unix_ms(telemetry::clock::wall())
}
