//! The bounded queue between `append` and the [writer](crate::writer).

use std::collections::{BTreeMap, BTreeSet, HashMap};

use parking_lot::Mutex;
use store::{Batch, EvidenceKey, Position, StoreError};
use tokio::sync::Notify;

use crate::applied::Lanes;
use crate::chunks::Chunk;
use crate::database::Fence;

/// Size of the queued batches at which they are written before the flush interval has passed.
const FLUSH_BYTES: usize = 4 << 20;
/// Number of one agent's queued records with the same effect. An agent stops sending at 8,192
/// unacknowledged records, which are spread over the replicas.
const FLUSH_AGENT_RECORDS: usize = 1024;
/// Size of the queued batches at which `append` waits.
pub(crate) const MAX_QUEUED_BYTES: usize = 16 << 20;
/// The size that is charged for a batch in addition to its records.
const BATCH_OVERHEAD_BYTES: usize = 32;

/// The batches that one transaction writes.
#[derive(Default)]
pub(crate) struct Pending {
    /// By hour and lane.
    pub(crate) chunks: BTreeMap<(u32, u16), Chunk>,
    /// By agent and spool epoch.
    pub(crate) applied: HashMap<(String, u64), Lanes>,
    /// Every fence under which one of the batches was appended.
    pub(crate) fences: BTreeSet<Fence>,
    bytes: usize,
    /// Number of records, by agent.
    records: HashMap<String, usize>,
}

struct State {
    pending: Pending,
    /// The highest position that has been issued or skipped.
    last: Position,
    /// For each shard, the lowest fence that is not known to be stale.
    lowest_fences: BTreeMap<u16, u64>,
    /// Why the writer has stopped.
    failure: Option<StoreError>,
}

pub(crate) struct Queue {
    state: Mutex<State>,
    /// Notified when there are batches to write or the position has advanced.
    pub(crate) work: Notify,
    /// Notified when the writer should not wait for the flush interval.
    pub(crate) urgent: Notify,
    space: Notify,
}

impl Queue {
    pub(crate) fn new(last: Position) -> Self {
        Self {
            state: Mutex::new(State {
                pending: Pending::default(),
                last,
                lowest_fences: BTreeMap::new(),
                failure: None,
            }),
            work: Notify::new(),
            urgent: Notify::new(),
            space: Notify::new(),
        }
    }

    /// Queues a batch and returns its position. Waits while the queue is full.
    pub(crate) async fn append(
        &self,
        fence: u64,
        guard: Option<Fence>,
        batch: Batch,
    ) -> Result<Position, StoreError> {
        loop {
            let space = self.space.notified();
            {
                let mut state = self.state.lock();
                state.check(batch.lane, fence)?;
                if state.pending.bytes < MAX_QUEUED_BYTES {
                    if state.pending.fences.is_empty() {
                        self.work.notify_one();
                    }
                    let records = state
                        .pending
                        .records
                        .entry(batch.provenance.agent.clone())
                        .or_default();
                    *records += batch.records.len();
                    // Starting over avoids a second notification, which would flush an almost empty queue.
                    let is_agent_waiting = *records >= FLUSH_AGENT_RECORDS;
                    *records %= FLUSH_AGENT_RECORDS;
                    let position = state.push(fence, guard, batch);
                    if is_agent_waiting || state.pending.bytes >= FLUSH_BYTES {
                        self.urgent.notify_one();
                    }
                    return Ok(position);
                }
            }
            space.await;
        }
    }

    /// Removes the queued batches. Once they are written, the returned position is durable.
    pub(crate) fn take(&self) -> (Pending, Position) {
        let mut state = self.state.lock();
        let taken = (std::mem::take(&mut state.pending), state.last);
        drop(state);
        self.space.notify_waiters();
        taken
    }

    /// Asks for an immediate flush, and returns the position that will then be durable.
    pub(crate) fn request_flush(&self) -> Position {
        let last = self.state.lock().last;
        self.work.notify_one();
        self.urgent.notify_one();
        last
    }

    /// Makes later positions higher than the database's clock, so that the positions of all
    /// replicas advance together.
    pub(crate) fn follow_clock(&self, now_us: u64) {
        let mut state = self.state.lock();
        state.last = state.last.max(now_us);
        self.work.notify_one();
    }

    /// Records the current fences of shards, so that appends with older ones fail immediately.
    pub(crate) fn set_fences(&self, fences: &[Fence]) {
        self.state
            .lock()
            .lowest_fences
            .extend(fences.iter().copied());
    }

    /// Rejects further appends under the recorded fences of the shards that match.
    pub(crate) fn revoke(&self, matches: impl Fn(u16) -> bool) {
        let mut state = self.state.lock();
        for (_, fence) in state
            .lowest_fences
            .iter_mut()
            .filter(|(shard, _)| matches(**shard))
        {
            *fence += 1;
        }
    }

    /// Discards the queued batches, and makes all later appends fail with `error`.
    pub(crate) fn close(&self, error: StoreError) {
        self.state.lock().failure = Some(error);
        drop(self.take());
    }

    /// Returns the reason why the writer has stopped.
    pub(crate) fn failure(&self) -> StoreError {
        self.state
            .lock()
            .failure
            .clone()
            .unwrap_or(StoreError::Closed)
    }
}

impl State {
    fn check(&self, shard: u16, fence: u64) -> Result<(), StoreError> {
        if let Some(failure) = &self.failure {
            return Err(failure.clone());
        }
        match self.lowest_fences.get(&shard) {
            Some(lowest) if fence < *lowest => Err(StoreError::Fenced {
                shard,
                fence: *lowest,
            }),
            Some(_) | None => Ok(()),
        }
    }

    fn push(&mut self, fence: u64, guard: Option<Fence>, batch: Batch) -> Position {
        // A fence is above every position of the shard's earlier owners.
        self.last = self.last.max(fence).saturating_add(1);
        let (pending, from) = (&mut self.pending, batch.provenance);
        pending.fences.insert((batch.lane, fence));
        pending.fences.extend(guard);
        pending.bytes += BATCH_OVERHEAD_BYTES;
        if !batch.records.is_empty() {
            let key = (EvidenceKey::hour_of(from.received_at_ms), batch.lane);
            pending.bytes +=
                pending
                    .chunks
                    .entry(key)
                    .or_default()
                    .push(self.last, &from, &batch.records);
        }
        let lanes = pending
            .applied
            .entry((from.agent, from.spool_epoch))
            .or_default();
        lanes.insert(batch.lane, (self.last, batch.applied));
        self.last
    }
}
