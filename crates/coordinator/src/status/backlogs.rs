//! Notes which shards have received late results, so that the leader can add them to the record.

use std::collections::BTreeMap;
use std::time::Duration;

use model::MonitorId;
use parking_lot::Mutex;
use rpc::v1;
use serde::{Deserialize, Serialize};
use store::{DynStore, Store as _, StoreError, Transaction};
use tokio::sync::Notify;
use verdict::Ms;

use crate::base::clock::unix_ms;
use crate::base::table::{OnCorrupt, Table};
use crate::base::token_hash;

/// The backlogs that have not been measured, with random IDs.
pub(crate) const BACKLOGS: Table<Backlog> = Table::named("record-backlogs", OnCorrupt::Skip);
/// A result is late if it is sent this long after its probe ended, in microseconds.
const MAX_DELAY_US: u64 = 10_000_000;
/// Minimum time between two rows.
const WRITE_INTERVAL: Duration = Duration::from_secs(2);

/// Late results that one replica has stored. This is a stored format.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct Backlog {
    /// When the first of them arrived, by shard.
    pub(crate) shards: BTreeMap<u16, Ms>,
    pub(crate) noted_at: Ms,
}

/// Returns whether a result was late. `sent_at_us` must be of the agent process that made the probe.
pub(crate) const fn is_late(probe: &v1::ProbeOutcome, sent_at_us: u64) -> bool {
    sent_at_us
        .saturating_sub(probe.started_at_us)
        .saturating_sub(probe.total_us)
        > MAX_DELAY_US
}

/// The notes that are not stored yet. After a crash, the replay of recent evidence repeats them.
#[derive(Debug, Default)]
pub(crate) struct Backlogs {
    shards: Mutex<BTreeMap<u16, Ms>>,
    changed: Notify,
}

impl Backlogs {
    /// Notes a late result.
    pub(crate) fn note(&self, monitor: &str, arrived_at: Ms) {
        if let Ok(monitor) = monitor.parse::<MonitorId>() {
            self.add(monitor.shard(), arrived_at);
        }
    }

    fn add(&self, shard: u16, arrived_at: Ms) {
        let mut shards = self.shards.lock();
        let first = shards.entry(shard).or_insert(arrived_at);
        *first = arrived_at.min(*first);
        self.changed.notify_one();
    }

    /// Stores the notes until it is aborted.
    pub(crate) async fn run(&self, store: &DynStore) {
        loop {
            self.changed.notified().await;
            let backlog = Backlog {
                shards: std::mem::take(&mut self.shards.lock()),
                noted_at: unix_ms(telemetry::clock::wall()),
            };
            if !backlog.shards.is_empty()
                && let Err(error) = write(store, &backlog).await
            {
                tracing::debug!(%error, "cannot store that late results have arrived; retrying");
                for (shard, arrived_at) in backlog.shards {
                    self.add(shard, arrived_at);
                }
            }
            tokio::time::sleep(WRITE_INTERVAL).await;
        }
    }
}

async fn write(store: &DynStore, backlog: &Backlog) -> Result<(), StoreError> {
    let id = token_hash::new_id().map_err(StoreError::permanent)?;
    store
        .commit(BACKLOGS.put(Transaction::new(), id, backlog)?)
        .await
        .map(drop)
}
