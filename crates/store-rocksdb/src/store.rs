//! The [`Store`] implementation.

mod consumers;
mod entries;
mod evidence;
mod history;
mod lifecycle;
mod monitors;
mod ordinals;
mod spools;
mod transitions;
mod write;

use std::path::PathBuf;
use std::sync::Arc;
use std::thread::JoinHandle;
use std::time::Duration;

use delivery::Applied;
use model::{Monitor, MonitorDefinition, MonitorId};
use parking_lot::{Mutex, MutexGuard, RwLock};
use rocksdb::{DB, WriteBatch};
use store::{
    Batch, Collection, CommitOutcome, EntryValue, EvidenceKey, FeedPage, FeedPosition, Kept, Kind,
    MonitorCommit, MonitorWrite, NewTransition, Position, Put, Snapshot, Store, StoreError,
    Transaction,
};
use tokio::sync::{mpsc, watch};
use vault::Keyring;

use crate::control::{self, Control, family};
use crate::journal::{self, Journal};
use crate::open::Durability;
use crate::syncer::SyncRequests;
use crate::writer::Work;
use crate::{backup, feed, keys};

/// The low bits of an evidence position count the appends since the store was opened. The high bits
/// count how often it has been opened.
pub(crate) const APPEND_COUNTER_BITS: u32 = 40;
/// How long to wait for the writer thread when the data that is already written is sufficient.
const OPTIONAL_FLUSH_TIMEOUT: Duration = Duration::from_secs(1);

/// The embedded store of a single coordinator, in a data directory.
pub struct RocksStore {
    folder: PathBuf,
    db: Arc<DB>,
    keyring: Arc<Keyring>,
    durability: Durability,
    sync_requests: Arc<SyncRequests>,
    feed_capacity: u64,
    control: Arc<Mutex<Control>>,
    /// Serialises all writes except evidence, rollups and spool marks.
    write_lock: Arc<tokio::sync::Mutex<()>>,
    /// Held shared while a spool is marked, and exclusively while old spools are deleted.
    spool_lock: Arc<tokio::sync::RwLock<()>>,
    /// Serialises writes of rollups, and holds the number of the latest one.
    rollup_writes: Arc<tokio::sync::Mutex<u64>>,
    position: Mutex<Position>,
    journal: Arc<RwLock<Journal>>,
    work: Option<mpsc::Sender<Work>>,
    durable: watch::Receiver<Position>,
    writer: Option<JoinHandle<()>>,
}

impl std::fmt::Debug for RocksStore {
    /// Omits the contents, which include private keys.
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("RocksStore")
    }
}

impl RocksStore {
    /// Limits the transition feed to `capacity` entries (at least 1) instead of
    /// [`store::DEFAULT_FEED_CAPACITY`].
    #[must_use]
    pub fn with_feed_capacity(mut self, capacity: usize) -> Self {
        self.feed_capacity = capacity.max(1) as u64;
        self
    }

    fn control(&self) -> MutexGuard<'_, Control> {
        self.control.lock()
    }
}

impl Store for RocksStore {
    async fn put_monitor(
        &self,
        id: &MonitorId,
        spec: MonitorDefinition,
    ) -> Result<Put, StoreError> {
        let written = self.write_monitor(id, MonitorWrite::put(spec), Transaction::new());
        written.await?.stored()
    }

    async fn monitor(&self, id: &MonitorId) -> Result<Option<Monitor>, StoreError> {
        Ok(self.control().monitors.get(id))
    }

    async fn monitors(&self) -> Result<Vec<Monitor>, StoreError> {
        Ok(self.control().monitors.page(None, usize::MAX))
    }

    async fn delete_monitor(&self, id: &MonitorId) -> Result<bool, StoreError> {
        let written = self.write_monitor(id, MonitorWrite::delete(), Transaction::new());
        written.await?.deleted()
    }

    async fn put_monitors(
        &self,
        specs: Vec<(MonitorId, MonitorDefinition)>,
        entries: Vec<EntryValue>,
    ) -> Result<Vec<Monitor>, StoreError> {
        self.write_monitors(specs, entries.into()).await
    }

    async fn commit_monitor(
        &self,
        id: &MonitorId,
        write: MonitorWrite,
        transaction: Transaction,
    ) -> Result<MonitorCommit, StoreError> {
        self.write_monitor(id, write, transaction).await
    }

    async fn entry(&self, kind: Kind, id: &str) -> Result<Option<Vec<u8>>, StoreError> {
        self.get_intact_entry(kind.into(), id)
    }

    async fn entries(&self, kind: Kind) -> Result<Vec<(String, Vec<u8>)>, StoreError> {
        self.scan_entries(kind.into(), "", None, usize::MAX)
    }

    async fn replace(
        &self,
        kind: Kind,
        id: &str,
        expected: Option<&[u8]>,
        new: Option<Vec<u8>>,
    ) -> Result<bool, StoreError> {
        let transaction = Transaction::new()
            .require(kind, id, expected.map(<[u8]>::to_vec))
            .write(kind, id, new);
        Ok(self.apply(transaction).await?.is_committed())
    }

    async fn ordinal(&self, monitor: &MonitorId, agent: &str) -> Result<u32, StoreError> {
        ordinals::get_or_assign(self, monitor, agent).await
    }

    async fn numbered(&self, monitor: &MonitorId) -> Result<Vec<String>, StoreError> {
        let agents = ordinals::of_monitor(self, monitor).into_iter();
        Ok(agents.map(|(agent, _)| agent).collect())
    }

    async fn ordinals(
        &self,
        monitors: &[MonitorId],
    ) -> Result<Vec<Vec<(String, u32)>>, StoreError> {
        let monitors = monitors.iter();
        Ok(monitors.map(|id| ordinals::of_monitor(self, id)).collect())
    }

    async fn assign_ordinals(&self, pairs: &[(MonitorId, String)]) -> Result<Vec<u32>, StoreError> {
        ordinals::assign(self, pairs).await
    }

    async fn spool_mark(
        &self,
        agent: &str,
        spool_epoch: u64,
    ) -> Result<Option<Vec<u8>>, StoreError> {
        spools::mark(self, agent, spool_epoch)
    }

    async fn mark_spool(
        &self,
        agent: &str,
        spool_epoch: u64,
        mark: Vec<u8>,
    ) -> Result<(), StoreError> {
        spools::set_mark(self, agent, spool_epoch, mark).await
    }

    async fn spool_epoch(&self, agent: &str, claimed: u64) -> Result<u64, StoreError> {
        spools::epoch(self, agent, claimed).await
    }

    async fn applied(
        &self,
        agent: &str,
        spool_epoch: u64,
    ) -> Result<Vec<(u16, Applied)>, StoreError> {
        // Evidence that is stuck behind a full disk was never acknowledged, so a reconnecting agent
        // does not have to wait for it.
        let _ = tokio::time::timeout(OPTIONAL_FLUSH_TIMEOUT, self.flush_appends()).await;
        let spool = keys::spool(agent, spool_epoch);
        journal::applied(&self.db, &self.journal.read(), &spool)
    }

    async fn take_shard(&self, shard: u16) -> Result<u64, StoreError> {
        let guard = self.lock_writes().await;
        let key = keys::fence(shard);
        let fence = control::counter(&self.db, &key)?.unwrap_or_default() + 1;
        let mut batch = WriteBatch::default();
        batch.put_cf(family(&self.db, keys::CONTROL)?, key, fence.to_be_bytes());
        let update_cache = move |control: &mut Control| {
            control.fences.insert(shard, fence);
        };
        self.write(guard, batch, update_cache).await?;
        Ok(fence)
    }

    async fn append(&self, fence: u64, batch: Batch) -> Result<Position, StoreError> {
        self.control().check_fence(batch.lane, fence)?;
        let work = self.work.as_ref().ok_or(StoreError::Closed)?;
        let permit = work.reserve().await.map_err(|_| StoreError::Closed)?;
        // Assign the position and enqueue under one lock, so that batches are written in order.
        let mut position = self.position.lock();
        *position += 1;
        permit.send(Work::Append {
            position: *position,
            batch,
        });
        Ok(*position)
    }

    async fn transition(
        &self,
        fence: u64,
        monitor: &MonitorId,
        expected: u64,
        row: Vec<u8>,
    ) -> Result<bool, StoreError> {
        let monitor = monitor.clone();
        let new = NewTransition {
            fence,
            monitor,
            expected,
            row,
        };
        Ok(transitions::record(self, vec![new]).await? == [true])
    }

    async fn append_transitions(&self, rows: Vec<NewTransition>) -> Result<Vec<bool>, StoreError> {
        transitions::record(self, rows).await
    }

    async fn transitions(
        &self,
        monitor: &MonitorId,
        limit: usize,
    ) -> Result<Vec<(u64, Vec<u8>)>, StoreError> {
        transitions::newest(&self.db, monitor, limit)
    }

    async fn evidence(
        &self,
        since_ms: u64,
        after: Option<EvidenceKey>,
        limit: usize,
    ) -> Result<Vec<Kept>, StoreError> {
        evidence::page(self, since_ms, after, limit)
    }

    async fn forget_evidence(&self, before_ms: u64) -> Result<(), StoreError> {
        evidence::delete_before(self, before_ms).await
    }

    fn durable(&self) -> watch::Receiver<Position> {
        self.durable.clone()
    }

    async fn snapshot(&self) -> Result<Option<Snapshot>, StoreError> {
        self.end_segment().await?;
        backup::snapshot(&self.folder, &self.db, &self.keyring).await
    }

    async fn monitors_page(
        &self,
        after: Option<&MonitorId>,
        limit: usize,
    ) -> Result<Vec<Monitor>, StoreError> {
        Ok(self.control().monitors.page(after, limit))
    }

    async fn unreadable_monitors(&self) -> Result<Vec<MonitorId>, StoreError> {
        Ok(self.control().monitors.unreadable.iter().cloned().collect())
    }

    async fn read_entry(
        &self,
        collection: Collection,
        id: &str,
    ) -> Result<Option<Vec<u8>>, StoreError> {
        self.get_intact_entry(collection, id)
    }

    async fn read_entries(
        &self,
        collection: Collection,
        ids: &[String],
    ) -> Result<Vec<Option<Vec<u8>>>, StoreError> {
        ids.iter()
            .map(|id| self.get_entry(collection, id))
            .collect()
    }

    async fn entries_page(
        &self,
        collection: Collection,
        prefix: &str,
        after: Option<&str>,
        limit: usize,
    ) -> Result<Vec<(String, Vec<u8>)>, StoreError> {
        self.scan_entries(collection, prefix, after, limit)
    }

    async fn commit(&self, transaction: Transaction) -> Result<CommitOutcome, StoreError> {
        self.apply(transaction).await
    }

    async fn feed(&self, after: FeedPosition, limit: usize) -> Result<FeedPage, StoreError> {
        feed::page(&self.db, after, limit)
    }

    fn feed_head(&self) -> watch::Receiver<FeedPosition> {
        self.control().feed_head.subscribe()
    }

    async fn register_consumer(
        &self,
        name: &str,
        start_after: FeedPosition,
    ) -> Result<FeedPosition, StoreError> {
        self.add_cursor(name, start_after).await
    }

    async fn remove_consumer(&self, name: &str) -> Result<bool, StoreError> {
        self.remove_cursor(name).await
    }

    async fn consumers(&self) -> Result<Vec<(String, FeedPosition)>, StoreError> {
        Ok(self.control().feed.cursors.clone().into_iter().collect())
    }
}

#[cfg(test)]
mod disk_usage_tests;
#[cfg(test)]
mod feed_tests;
#[cfg(test)]
mod journal_tests;
#[cfg(test)]
mod layout_tests;
#[cfg(test)]
mod tests;
