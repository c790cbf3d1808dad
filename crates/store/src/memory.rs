//! The in-memory store, for tests and trials. Its data is lost when the process exits.

mod entries;
mod faults;
mod feed;
mod history;
mod monitors;
mod state;

use std::ops::Bound;
use std::sync::Arc;

use delivery::Applied;
use model::{Monitor, MonitorDefinition, MonitorId};
use parking_lot::{Mutex, MutexGuard};
use tokio::sync::watch;

use self::feed::Feed;
use self::state::State;
use crate::{
    Batch, Collection, CommitOutcome, EntryValue, EvidenceKey, FeedPage, FeedPosition, Kept, Kind,
    MAX_TRANSITIONS, MonitorCommit, MonitorWrite, Position, Put, Snapshot, Store, StoreError,
    Transaction,
};

/// Maximum number of stored evidence batches. The oldest are evicted.
const MAX_BATCHES: usize = 50_000;

/// A [`Store`] that holds everything in memory. Clones share the same data.
///
/// An append counts as durable immediately, because the store cannot outlive its process. To
/// simulate a disk that loses unsynced writes, use [`MemoryStore::unsynced`].
#[derive(Clone)]
pub struct MemoryStore {
    state: Arc<Mutex<State>>,
    durable: watch::Sender<Position>,
    feed_head: watch::Sender<FeedPosition>,
}

impl std::fmt::Debug for MemoryStore {
    /// Omits the contents, which include private keys.
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("MemoryStore")
    }
}

impl MemoryStore {
    /// Creates an empty store whose generations, spool epochs and feed positions start above
    /// `seed`. Agents and pipelines remember these numbers across restarts of the coordinator, so
    /// each run needs a higher seed. Derive it from the wall clock.
    #[must_use]
    pub fn new(seed: u64) -> Self {
        Self {
            state: Arc::new(Mutex::new(State {
                last_generation: seed,
                last_spool_epoch: seed,
                feed: Feed::new(seed),
                ..State::default()
            })),
            durable: watch::Sender::new(0),
            feed_head: watch::Sender::new(0),
        }
    }

    /// Limits the transition feed to `capacity` entries (at least 1) instead of
    /// [`DEFAULT_FEED_CAPACITY`](crate::DEFAULT_FEED_CAPACITY).
    #[must_use]
    pub fn with_feed_capacity(self, capacity: usize) -> Self {
        self.lock().feed.capacity = capacity.max(1);
        self
    }

    fn lock(&self) -> MutexGuard<'_, State> {
        self.state.lock()
    }
}

impl Store for MemoryStore {
    async fn put_monitor(
        &self,
        id: &MonitorId,
        spec: MonitorDefinition,
    ) -> Result<Put, StoreError> {
        let (write, nothing) = (MonitorWrite::put(spec), Transaction::new());
        self.lock().commit_monitor(id, write, nothing)?.stored()
    }

    async fn monitor(&self, id: &MonitorId) -> Result<Option<Monitor>, StoreError> {
        Ok(self.lock().monitors.get(id).cloned())
    }

    async fn monitors(&self) -> Result<Vec<Monitor>, StoreError> {
        Ok(self.lock().monitors.values().cloned().collect())
    }

    async fn delete_monitor(&self, id: &MonitorId) -> Result<bool, StoreError> {
        let (write, nothing) = (MonitorWrite::delete(), Transaction::new());
        self.lock().commit_monitor(id, write, nothing)?.deleted()
    }

    async fn put_monitors(
        &self,
        specs: Vec<(MonitorId, MonitorDefinition)>,
        entries: Vec<EntryValue>,
    ) -> Result<Vec<Monitor>, StoreError> {
        self.lock().put_monitors(specs, entries.into())
    }

    async fn commit_monitor(
        &self,
        id: &MonitorId,
        write: MonitorWrite,
        transaction: Transaction,
    ) -> Result<MonitorCommit, StoreError> {
        let committed = self.lock().commit_monitor(id, write, transaction)?;
        self.publish_feed_head();
        Ok(committed)
    }

    async fn entry(&self, kind: Kind, id: &str) -> Result<Option<Vec<u8>>, StoreError> {
        self.read_entry(kind.into(), id).await
    }

    async fn entries(&self, kind: Kind) -> Result<Vec<(String, Vec<u8>)>, StoreError> {
        self.entries_page(kind.into(), "", None, usize::MAX).await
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
        Ok(self.lock().commit(transaction)?.is_committed())
    }

    async fn ordinal(&self, monitor: &MonitorId, agent: &str) -> Result<u32, StoreError> {
        let mut state = self.lock();
        let existing = state.ordinals.get(monitor);
        if let Some(ordinal) = existing.and_then(|agents| agents.get(agent)) {
            return Ok(*ordinal);
        }
        state.check_writable()?;
        let agents = state.ordinals.entry(monitor.clone()).or_default();
        let next = u32::try_from(agents.len()).unwrap_or(u32::MAX);
        agents.insert(agent.to_owned(), next);
        Ok(next)
    }

    async fn numbered(&self, monitor: &MonitorId) -> Result<Vec<String>, StoreError> {
        let state = self.lock();
        let agents = state.ordinals.get(monitor).into_iter().flatten();
        Ok(agents.map(|(agent, _)| agent.clone()).collect())
    }

    async fn spool_epoch(&self, agent: &str, claimed: u64) -> Result<u64, StoreError> {
        let mut state = self.lock();
        let existing = (agent.to_owned(), claimed);
        if state.spool_marks.contains_key(&existing) {
            return Ok(claimed);
        }
        state.check_writable()?;
        state.last_spool_epoch += 1;
        let epoch = state.last_spool_epoch;
        let new = (agent.to_owned(), epoch);
        state.spool_marks.insert(new, Vec::new());
        Ok(epoch)
    }

    async fn spool_mark(
        &self,
        agent: &str,
        spool_epoch: u64,
    ) -> Result<Option<Vec<u8>>, StoreError> {
        let state = self.lock();
        let existing = state.spool_marks.get(&(agent.to_owned(), spool_epoch));
        Ok(existing.cloned())
    }

    async fn mark_spool(
        &self,
        agent: &str,
        spool_epoch: u64,
        mark: Vec<u8>,
    ) -> Result<(), StoreError> {
        let mut state = self.lock();
        state.check_writable()?;
        let spool = (agent.to_owned(), spool_epoch);
        if let Some(existing) = state.spool_marks.get_mut(&spool) {
            *existing = mark;
        }
        Ok(())
    }

    async fn applied(
        &self,
        agent: &str,
        spool_epoch: u64,
    ) -> Result<Vec<(u16, Applied)>, StoreError> {
        let first = (agent.to_owned(), spool_epoch, 0);
        let last = (agent.to_owned(), spool_epoch, u16::MAX);
        let state = self.lock();
        let lanes = state.applied.range(first..=last);
        Ok(lanes
            .map(|((_, _, lane), applied)| (*lane, applied.clone()))
            .collect())
    }

    async fn take_shard(&self, shard: u16) -> Result<u64, StoreError> {
        let mut state = self.lock();
        let fence = state.fences.entry(shard).or_default();
        *fence += 1;
        Ok(*fence)
    }

    async fn append(&self, fence: u64, batch: Batch) -> Result<Position, StoreError> {
        let mut state = self.lock();
        state.check_fence(batch.lane, fence)?;
        state.position += 1;
        let position = state.position;
        let provenance = batch.provenance;
        let lane = (provenance.agent.clone(), provenance.spool_epoch, batch.lane);
        let key = EvidenceKey {
            hour: EvidenceKey::hour_of(provenance.received_at_ms),
            lane: batch.lane,
            position,
        };
        state.record_undo(&lane, key);
        state.applied.insert(lane, batch.applied);
        if !batch.records.is_empty() {
            let stored = Kept {
                key,
                provenance,
                records: batch.records,
            };
            state.evidence.insert(key, stored);
        }
        while state.evidence.len() > MAX_BATCHES {
            state.evidence.pop_first();
        }
        let is_synced = state.unsynced.is_none() && !state.is_full;
        drop(state);
        if is_synced {
            self.durable.send_replace(position);
        }
        Ok(position)
    }

    async fn transition(
        &self,
        fence: u64,
        monitor: &MonitorId,
        expected: u64,
        row: Vec<u8>,
    ) -> Result<bool, StoreError> {
        let mut state = self.lock();
        state.check_fence(monitor.lane(), fence)?;
        if !state.monitors.contains_key(monitor) {
            return Ok(false);
        }
        state.check_writable()?;
        let stored = state.transitions.entry(monitor.clone()).or_default();
        if stored.back().map_or(0, |(number, _)| *number) != expected {
            return Ok(false);
        }
        stored.push_back((expected + 1, row.clone()));
        if stored.len() > MAX_TRANSITIONS {
            stored.pop_front();
        }
        state.feed.push(monitor, expected + 1, row);
        drop(state);
        self.publish_feed_head();
        Ok(true)
    }

    async fn transitions(
        &self,
        monitor: &MonitorId,
        limit: usize,
    ) -> Result<Vec<(u64, Vec<u8>)>, StoreError> {
        let state = self.lock();
        let stored = state.transitions.get(monitor).into_iter().flatten();
        Ok(stored.rev().take(limit).cloned().collect())
    }

    async fn evidence(
        &self,
        since_ms: u64,
        after: Option<EvidenceKey>,
        limit: usize,
    ) -> Result<Vec<Kept>, StoreError> {
        let first = EvidenceKey {
            hour: EvidenceKey::hour_of(since_ms),
            lane: 0,
            position: 0,
        };
        let start = match after {
            Some(after) if after >= first => Bound::Excluded(after),
            Some(_) | None => Bound::Included(first),
        };
        let state = self.lock();
        let stored = state.evidence.range((start, Bound::Unbounded));
        Ok(stored
            .take(limit)
            .map(|(_, stored)| stored.clone())
            .collect())
    }

    async fn forget_evidence(&self, before_ms: u64) -> Result<(), StoreError> {
        let hour = EvidenceKey::hour_of(before_ms);
        let mut state = self.lock();
        state.evidence.retain(|key, _| key.hour >= hour);
        state.rollups.forget_before(hour);
        Ok(())
    }

    fn durable(&self) -> watch::Receiver<Position> {
        self.durable.subscribe()
    }

    async fn snapshot(&self) -> Result<Option<Snapshot>, StoreError> {
        Ok(None)
    }

    async fn monitors_page(
        &self,
        after: Option<&MonitorId>,
        limit: usize,
    ) -> Result<Vec<Monitor>, StoreError> {
        let start = after.map_or(Bound::Unbounded, Bound::Excluded);
        let state = self.lock();
        let page = state.monitors.range((start, Bound::Unbounded)).take(limit);
        Ok(page.map(|(_, monitor)| monitor.clone()).collect())
    }

    async fn read_entry(
        &self,
        collection: Collection,
        id: &str,
    ) -> Result<Option<Vec<u8>>, StoreError> {
        Ok(self.lock().entry(collection, id).cloned())
    }

    async fn entries_page(
        &self,
        collection: Collection,
        prefix: &str,
        after: Option<&str>,
        limit: usize,
    ) -> Result<Vec<(String, Vec<u8>)>, StoreError> {
        Ok(self.lock().entries_page(collection, prefix, after, limit))
    }

    async fn commit(&self, transaction: Transaction) -> Result<CommitOutcome, StoreError> {
        self.lock().commit(transaction)
    }

    async fn feed(&self, after: FeedPosition, limit: usize) -> Result<FeedPage, StoreError> {
        Ok(self.lock().feed.page(after, limit))
    }

    fn feed_head(&self) -> watch::Receiver<FeedPosition> {
        self.feed_head.subscribe()
    }

    async fn register_consumer(
        &self,
        name: &str,
        start_after: FeedPosition,
    ) -> Result<FeedPosition, StoreError> {
        let mut state = self.lock();
        if let Some(cursor) = state.feed.cursors.get(name) {
            return Ok(*cursor);
        }
        state.check_writable()?;
        let cursor = state.feed.clamp(start_after);
        state.feed.set_cursor(name, Some(cursor));
        Ok(cursor)
    }

    async fn remove_consumer(&self, name: &str) -> Result<bool, StoreError> {
        let mut state = self.lock();
        state.check_writable()?;
        let was_registered = state.feed.cursors.contains_key(name);
        state.feed.set_cursor(name, None);
        Ok(was_registered)
    }

    async fn consumers(&self) -> Result<Vec<(String, FeedPosition)>, StoreError> {
        Ok(self.lock().feed.cursors.clone().into_iter().collect())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn passes_the_conformance_suite() {
        crate::conformance::all(|| MemoryStore::new(7)).await;
        crate::conformance::atomic_monitors(|| MemoryStore::new(7)).await;
        crate::conformance::deletions_in_feed(|| MemoryStore::new(7)).await;
        crate::conformance::batches(|| MemoryStore::new(7)).await;
        crate::conformance::extended(|capacity| MemoryStore::new(7).with_feed_capacity(capacity))
            .await;
    }

    #[tokio::test]
    async fn a_full_disk_fails_a_transaction_with_a_retryable_error() {
        let store = MemoryStore::new(7);
        let transaction = Transaction::new().put(Kind::Token, "a", vec![1]);
        store.set_full(true);
        let error = store.commit(transaction.clone()).await.unwrap_err();
        assert!(error.is_retryable(), "{error}");
        assert_eq!(store.entry(Kind::Token, "a").await, Ok(None));
        store.set_full(false);
        assert!(store.commit(transaction).await.unwrap().is_committed());
    }
}
