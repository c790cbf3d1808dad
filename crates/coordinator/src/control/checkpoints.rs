//! Stores one checkpoint for each shard, with the baselines of its monitors. A replay then needs
//! only the last minutes of evidence. A checkpoint is an aid: without one, the replay is longer.

use std::collections::BTreeSet;
use std::io::{Read as _, Write as _};
use std::sync::Arc;
use std::time::Duration;

use flate2::Compression;
use flate2::read::GzDecoder;
use flate2::write::GzEncoder;
use model::monitor::SHARDS;
use serde::{Deserialize, Serialize};
use store::{Collection, DynStore, Store as _, StoreError, Transaction};
use tokio::time::{Instant, sleep, timeout};
use verdict::Ms;

use crate::base::clock::unix_ms;
use crate::base::table::read_or_empty;
use crate::ingest::ledger::Ledger;
use crate::status::monitor_states::{MonitorCheckpoint, MonitorStates};

/// A [`Checkpoint`] as compressed JSON, by shard.
pub(super) const CHECKPOINTS: Collection = Collection::named("checkpoints");
/// Raise this when the stored form or the meaning of the baselines changes.
const VERSION: u32 = 1;
/// Time between the checkpoints of a shard.
const INTERVAL: Duration = Duration::from_mins(10);
/// Time until a shard that has no checkpoint of this process is tried again. It also limits how often
/// slowdowns cause a write, and is shorter than any replay.
const MIN_INTERVAL: Duration = Duration::from_secs(30);
const POLL_INTERVAL: Duration = Duration::from_secs(1);
/// A checkpoint is ignored after this time, in which the usual latency would have adapted.
const MAX_AGE: Ms = 72 * 3_600_000;
/// How long the last checkpoints may delay a shutdown or a handover.
const FINAL_TIMEOUT: Duration = Duration::from_secs(1);
/// A write ends with the shard that reaches this number of monitors.
const MONITORS_PER_WRITE: usize = 1000;

/// The monitors of one shard at one time.
#[derive(Debug, Serialize, Deserialize)]
pub(super) struct Checkpoint {
    version: u32,
    /// The baselines include the results that arrived until this Unix time.
    pub(super) at: Ms,
    pub(super) monitors: Vec<MonitorCheckpoint>,
}

impl Checkpoint {
    /// Returns a shard's checkpoint, unless it is missing, unreadable or outdated.
    pub(super) async fn read(
        store: &DynStore,
        shard: u16,
        now: Ms,
    ) -> Result<Option<Self>, StoreError> {
        let stored = read_or_empty(store, CHECKPOINTS, &shard.to_string()).await?;
        let checkpoint = stored.and_then(|bytes| Self::decode(&bytes));
        Ok(checkpoint.filter(|it| it.version == VERSION && now.abs_diff(it.at) < MAX_AGE))
    }

    fn decode(bytes: &[u8]) -> Option<Self> {
        let mut json = Vec::new();
        GzDecoder::new(bytes).read_to_end(&mut json).ok()?;
        serde_json::from_slice(&json).ok()
    }

    fn encode(&self) -> std::io::Result<Vec<u8>> {
        let mut encoder = GzEncoder::new(Vec::new(), Compression::fast());
        encoder.write_all(&serde_json::to_vec(self)?)?;
        encoder.finish()
    }
}

/// Writes the checkpoints of the shards that this coordinator serves.
#[derive(Debug)]
pub(crate) struct CheckpointWriter {
    pub(crate) store: DynStore,
    pub(crate) ledger: Arc<Ledger>,
    pub(crate) states: Arc<MonitorStates>,
    /// Held during a write, so that a shard's last write follows any other.
    pub(crate) writing: tokio::sync::Mutex<()>,
}

impl CheckpointWriter {
    /// Writes each checkpoint when it is due. Runs until it is aborted.
    pub(crate) async fn run(self: Arc<Self>) {
        let start = Instant::now();
        // The earliest and the regular time of each shard's next write. The shards take turns.
        let first = |shard| {
            (
                start,
                start + MIN_INTERVAL + MIN_INTERVAL * shard / u32::from(SHARDS),
            )
        };
        let mut times = Vec::from_iter((0..SHARDS.into()).map(first));
        let mut outdated = BTreeSet::new();
        loop {
            sleep(POLL_INTERVAL).await;
            outdated.extend(self.states.take_outdated_checkpoints());
            for (shard, (earliest, regular)) in (0..SHARDS).zip(&mut times) {
                let now = Instant::now();
                if now < *regular && (now < *earliest || !outdated.contains(&shard)) {
                    continue;
                }
                outdated.remove(&shard);
                let _writing = self.writing.lock().await;
                let is_written = self.ledger.owns(shard) && self.write_or_log(&[shard]).await > 0;
                *earliest = now + MIN_INTERVAL;
                *regular = if is_written {
                    now + INTERVAL
                } else {
                    *earliest
                };
            }
        }
    }

    /// Writes the checkpoints of all served shards before a shutdown.
    pub(crate) async fn finish_all(&self) {
        let shards = (0..SHARDS).filter(|shard| self.ledger.owns(*shard));
        self.finish(&Vec::from_iter(shards)).await;
    }

    /// Writes the checkpoints of loaded shards that receive no more results, as far as time allows.
    pub(crate) async fn finish(&self, shards: &[u16]) {
        let write = async {
            let _writing = self.writing.lock().await;
            self.write_or_log(shards).await
        };
        let _ = timeout(FINAL_TIMEOUT, write).await;
    }

    /// Returns the number of monitors that were written.
    async fn write_or_log(&self, shards: &[u16]) -> usize {
        self.write(shards).await.unwrap_or_else(|error| {
            // The store's own alert and log report a failure that lasts.
            tracing::debug!(%error, "cannot store a checkpoint");
            0
        })
    }

    async fn write(&self, shards: &[u16]) -> Result<usize, StoreError> {
        let (mut transaction, mut pending, mut written) = (Transaction::new(), 0, 0);
        for (index, &shard) in shards.iter().enumerate() {
            let checkpoint = Checkpoint {
                version: VERSION,
                at: unix_ms(telemetry::clock::wall()),
                monitors: self.states.shards(&[shard]).checkpoint().await,
            };
            let count = checkpoint.monitors.len();
            if let Some(fence) = self.ledger.fence(shard).filter(|_| count > 0) {
                let row = checkpoint.encode().map_err(StoreError::permanent)?;
                // One fence is enough, because a replica that is evicted loses all of its leases.
                transaction =
                    transaction
                        .fenced(shard, fence)
                        .put(CHECKPOINTS, shard.to_string(), row);
                pending += count;
            }
            if pending >= MONITORS_PER_WRITE || (pending > 0 && index + 1 == shards.len()) {
                // A transaction without preconditions cannot conflict.
                let _ = self.store.commit(std::mem::take(&mut transaction)).await?;
                written += std::mem::take(&mut pending);
            }
        }
        Ok(written)
    }
}
