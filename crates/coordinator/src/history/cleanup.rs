//! Rolls up stored evidence, and deletes data that is older than its retention period.

mod disk_limit;

use std::sync::Arc;
use std::time::Duration;

use model::monitor::SHARDS;
use store::{DynStore, History as _, Store as _};
use tokio::time::Instant;
use window::Level;

use crate::base::clock::unix_ms;
use crate::history::rollups::{Rollups, Sources};
use crate::identity::roster;
use crate::ingest::admission::Admission;
use crate::ingest::ledger::Ledger;
use crate::status::monitor_states::MonitorStates;

/// How often expired data is deleted.
const DELETE_INTERVAL: Duration = Duration::from_secs(600);
/// How often evidence is rolled up. The per-minute history lags by up to this long.
const ROLLUP_INTERVAL: Duration = Duration::from_secs(30);

/// Periodically rolls up evidence, and deletes expired evidence, rollups and enrolment tokens.
#[derive(Debug)]
pub(crate) struct Cleanup {
    pub(crate) store: DynStore,
    pub(crate) rollups: Arc<Rollups>,
    pub(crate) states: Arc<MonitorStates>,
    pub(crate) ledger: Arc<Ledger>,
    pub(crate) admission: Arc<Admission>,
}

impl Cleanup {
    /// Rolls up evidence and deletes expired data. Runs until it is aborted.
    pub(crate) async fn run(self: Arc<Self>) {
        let mut next_delete = Instant::now();
        loop {
            self.roll_up().await;
            if Instant::now() >= next_delete {
                self.delete().await;
                next_delete = Instant::now() + DELETE_INTERVAL;
            }
            tokio::time::sleep(ROLLUP_INTERVAL).await;
        }
    }

    /// Rolls up the evidence of the shards that a replica owns. Runs until it is aborted.
    pub(crate) async fn run_rollups(self: Arc<Self>) {
        loop {
            self.ledger.takeover.wait().await;
            self.roll_up().await;
            tokio::time::sleep(ROLLUP_INTERVAL).await;
        }
    }

    /// Deletes the expired data of a cluster, until it is aborted. Only the leader runs this, beside
    /// [`Self::run_rollups`]. It waits first, so that all replicas can catch up on their rollups.
    pub(crate) async fn run_retention(self: Arc<Self>) {
        loop {
            tokio::time::sleep(DELETE_INTERVAL).await;
            self.delete().await;
        }
    }

    async fn roll_up(&self) {
        let sources = Sources {
            store: &self.store,
            intervals: &*self.states,
            admission: &self.admission,
            examine: &|agent, test| self.states.examine(agent, test),
        };
        let shards = (0..SHARDS)
            .filter(|shard| self.ledger.owns(*shard))
            .collect();
        let now = unix_ms(telemetry::clock::wall());
        // The next pass picks up any evidence that this one does not reach.
        if let Err(error) = self.rollups.pass_over(sources, shards, now).await {
            tracing::error!(%error, "failed to roll up evidence");
        }
    }

    async fn delete(&self) {
        let now = unix_ms(telemetry::clock::wall());
        if let Err(error) = roster::delete_expired_tokens(&self.store, now).await {
            tracing::error!(%error, "failed to delete expired enrolment tokens");
        }
        delete_expired(&self.store, &self.rollups, now).await;
    }
}

/// Deletes data that is older than its retention period, and evidence that exceeds the disk limit.
async fn delete_expired(store: &DynStore, rollups: &Rollups, now: u64) {
    if let Err(error) = store.forget_evidence(rollups.evidence_cutoff()).await {
        tracing::error!(%error, "failed to delete expired evidence");
    }
    for level in Level::ALL {
        if let Err(error) = store.forget_rollups(level, rollups.oldest(level)).await {
            tracing::error!(%error, level = level.as_str(), "failed to delete expired rollups");
        }
    }
    if let Err(error) = disk_limit::enforce(store, rollups, now).await {
        tracing::error!(%error, "max-disk-bytes: failed to enforce the limit on raw evidence");
    }
}

#[cfg(test)]
mod tests;
