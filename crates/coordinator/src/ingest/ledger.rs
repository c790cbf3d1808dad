//! Applies uploaded records exactly once and in lane order, under the shard's fencing token. A lane
//! is one of the independently numbered sequences into which an agent's spool is divided.
//!
//! While the store is stalled ([`Ledger::watch_store`]), records are evaluated but not stored or
//! acknowledged. When agents resend them, they are not evaluated again, and rejections still stand.
//!
//! A replica in a cluster owns only some lanes. It neither applies nor acknowledges the others.

mod decisions;
mod dispatch;
mod lane;
mod opening;
mod ownership;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, Instant};

use delivery::{Applied, Refused, Span};
use rpc::{limits, v1};
use smallvec::SmallVec;
use store::{Batch, DynStore, Position, Provenance, Store as _, StoreError};
use tokio::sync::{Mutex, watch};

use crate::base::clock::unix_ms;
use crate::base::sync::Deferral;
use crate::fleet::connections::{Fleet, Identity};
use crate::ingest::admission::Admission;
use crate::status::monitor_states::MonitorStates;
use crate::status::{excuses, quotes};
pub(crate) use dispatch::{backfill, is_window, replay};
use ownership::Shard;

/// The store is reported as stalled when pending writes make no progress for this long.
const STALL_TIMEOUT: Duration = Duration::from_secs(5);
/// How often the store's progress is checked.
const POLL_INTERVAL: Duration = Duration::from_secs(1);

/// Why a slice cannot be applied. The stream is closed, and the agent resends on its next one.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub(crate) enum LedgerError {
    /// The lane or the sequence numbers are out of range.
    #[error("lane {lane}: no such lane or sequence")]
    NoLane {
        /// The lane that the slice named.
        lane: u32,
    },
    /// The slice would leave too many holes in the lane's sequence numbers.
    #[error("lane {lane}: {refused}")]
    Refused {
        /// The lane of the slice.
        lane: u32,
        /// The limit that was exceeded.
        refused: Refused,
    },
    /// A newer stream of the same agent has replaced this one.
    #[error("session: a newer stream of this agent has taken over")]
    Fenced,
    /// The store failed.
    #[error(transparent)]
    Store(#[from] StoreError),
}

/// The origin and timing of an uploaded frame.
#[derive(Debug)]
pub(crate) struct Delivery<'a> {
    pub(crate) identity: &'a Identity,
    /// The stream's session number, and the fleet to check it against. `None` during replay.
    pub(crate) session: Option<(&'a Fleet, u64)>,
    pub(crate) spool_epoch: u64,
    pub(crate) boot_id: &'a str,
    pub(crate) sent_at_us: u64,
    pub(crate) received: Instant,
    pub(crate) wall: jiff::Timestamp,
    /// Whether this is a replay after a restart, which restores state but increments no counters.
    pub(crate) is_replayed: bool,
}

impl Delivery<'_> {
    fn provenance(&self) -> Provenance {
        Provenance {
            agent: self.identity.agent.clone(),
            region: self.identity.region.clone(),
            provider: self.identity.provider.clone(),
            spool_epoch: self.spool_epoch,
            boot_id: self.boot_id.to_owned(),
            sent_at_us: self.sent_at_us,
            received_at_ms: unix_ms(self.wall),
        }
    }

    fn count_lost_records(&self, states: &MonitorStates, lost: u64) {
        if lost == 0 {
            return;
        }
        states.count_lost_records(lost);
        if let Some((fleet, _)) = self.session {
            fleet.add_lost_records(&self.identity.agent, lost);
        }
    }

    fn apply_excuses(&self, record: &mut v1::Record) {
        let started_at =
            |boot_id: &str, at_us| dispatch::context(self, 0, boot_id, at_us).started_at;
        let has_agreeing_agent = || {
            self.session.is_some_and(|(fleet, _)| {
                fleet.confirms_own_clock(&self.identity.agent, self.received)
            })
        };
        excuses::judge_clock(record, started_at, has_agreeing_agent);
        excuses::judge(record, || self.has_copies());
    }

    fn has_copies(&self) -> bool {
        let agent = &self.identity.agent;
        self.session
            .is_some_and(|(fleet, _)| fleet.reports.has_overlap(agent, self.received))
    }

    fn is_fenced(&self) -> bool {
        let agent = &self.identity.agent;
        self.session
            .is_some_and(|(fleet, number)| !fleet.is_current(agent, number))
    }
}

/// The state of a spool's lanes when a stream opens.
#[derive(Debug, Default)]
pub(crate) struct LaneStates {
    pub(crate) lanes: Vec<(u16, Applied)>,
    /// The lanes in which the stream can apply records, with their fencing tokens.
    pub(crate) owned: Vec<(u16, u64)>,
    /// Permanently lost records: those newly reported by this stream, and the total.
    pub(crate) lost: u64,
    pub(crate) total_lost: u64,
    /// Whether the spool ends before records that were already applied, so it was restored.
    pub(crate) is_behind: bool,
}

/// The result of applying a slice.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct AppliedSlice {
    pub(crate) lane: u16,
    /// The state of the lane after the slice.
    pub(crate) applied: Applied,
    /// The position that must be durable before acknowledging. `None` if nothing was stored.
    pub(crate) position: Option<Position>,
}

impl AppliedSlice {
    fn skipped(lane: u16) -> Self {
        Self {
            lane,
            applied: Applied::default(),
            position: None,
        }
    }
}

/// Holds the state of all shards.
#[derive(Debug)]
pub(crate) struct Ledger {
    lanes: Vec<Shard>,
    /// Whether other replicas also write to the store, so that lanes come and go.
    is_shared: bool,
    /// Counts the calls of [`Ledger::acquire`].
    acquisitions: watch::Sender<u64>,
    /// Holds back rollups and contracts while lanes are taken over.
    pub(crate) takeover: Deferral,
    /// The epoch of each agent's fully loaded spool, or 0. Locked while a stream is opening.
    spools: parking_lot::Mutex<BTreeMap<String, Arc<Mutex<u64>>>>,
    /// The store position of the latest append.
    appended: AtomicU64,
    /// Whether the store has stopped accepting writes.
    stalled: watch::Sender<bool>,
}

impl Ledger {
    /// Returns the store position of the latest append.
    pub(crate) fn appended(&self) -> Position {
        self.appended.load(Ordering::SeqCst)
    }

    /// Returns a receiver that reports whether the store is stalled.
    pub(crate) fn stalled(&self) -> watch::Receiver<bool> {
        self.stalled.subscribe()
    }

    /// Watches the store's progress and updates the stall state, until the store closes.
    pub(crate) async fn watch_store(&self, mut durable: watch::Receiver<Position>) {
        loop {
            let appended = self.appended.load(Ordering::SeqCst);
            let before = *durable.borrow_and_update();
            let progress = async {
                let has_advanced = |durable: &Position| *durable >= appended || *durable > before;
                durable.wait_for(has_advanced).await.is_ok()
            };
            let is_stalled = match tokio::time::timeout(STALL_TIMEOUT, progress).await {
                Ok(true) => false,
                Ok(false) => return,
                Err(_) => true,
            };
            let has_changed = self.stalled.send_if_modified(|stalled| {
                let has_changed = *stalled != is_stalled;
                *stalled = is_stalled;
                has_changed
            });
            if has_changed && is_stalled && self.is_shared {
                tracing::error!(
                    "database-url: the database is not accepting writes; agents are buffering their results"
                );
            } else if has_changed && is_stalled {
                tracing::error!(
                    "data-dir: the store is not accepting writes; verdicts are still evaluated and agents are buffering their results; free some disk space"
                );
            } else if has_changed {
                tracing::info!("the store is accepting writes again");
            }
            tokio::time::sleep(POLL_INTERVAL).await;
        }
    }

    /// Applies a slice: stores and evaluates the records that are new and pass admission.
    pub(crate) async fn apply(
        &self,
        store: &DynStore,
        states: &MonitorStates,
        admission: &Admission,
        delivery: &Delivery<'_>,
        mut slice: v1::Slice,
    ) -> Result<AppliedSlice, LedgerError> {
        let no_lane = LedgerError::NoLane { lane: slice.lane };
        let lane = u16::try_from(slice.lane).map_err(|_| no_lane.clone())?;
        let shard = self.lanes.get(usize::from(lane)).ok_or(no_lane.clone())?;
        let span = Span::of(slice.first_seq, slice.records.len()).ok_or(no_lane)?;
        let (agent, epoch) = (&delivery.identity.agent, delivery.spool_epoch);
        let mut spools = shard.spools.lock().await;
        // Check under the lane's lock, so that a replaced stream cannot apply anything.
        if delivery.is_fenced() {
            return Err(LedgerError::Fenced);
        }
        // After a takeover, the lane's state is unknown until `lane_states` has read it.
        let is_loaded = !self.is_shared || spools.contains(agent, epoch);
        let Some(fence) = shard.current_fence().filter(|_| is_loaded) else {
            return Ok(AppliedSlice::skipped(lane));
        };
        let state = spools.get_or_load(agent, epoch, None);
        if !state.can_defer() && *self.stalled.borrow() {
            return Ok(AppliedSlice::skipped(lane));
        }
        let refused = |refused| LedgerError::Refused {
            lane: slice.lane,
            refused,
        };
        let delta = state.preview(span, &slice.records).map_err(refused)?;
        let now = states.clock.ms(delivery.received);
        // Admission need not be undone if the append fails, because a failed store is closed.
        let mut to_store = Vec::with_capacity(slice.records.len());
        // The records that were not evaluated before, and whether each one is admitted.
        let mut decided = SmallVec::<(u64, bool), 16>::new();
        let numbered = (span.first..).zip(&mut slice.records);
        for (seq, record) in numbered.filter(|(seq, _)| delta.is_new(*seq)) {
            rpc::upgrade(record);
            delivery.apply_excuses(record);
            quotes::screen_record(states, record);
            let is_admitted = state.decision(seq, record).unwrap_or_else(|| {
                let is_admitted = admission.admits(agent, epoch, lane, record, now);
                decided.push((seq, is_admitted));
                is_admitted
            });
            // Gaps are already in the lane state, and are not rate-limited, so do not store them.
            if is_admitted && !matches!(record.kind, Some(v1::record::Kind::Gap(_)) | None) {
                to_store.push((seq, dispatch::encode(record)));
            }
        }
        let batch = Batch {
            provenance: delivery.provenance(),
            lane,
            applied: delta.applied.clone(),
            records: to_store,
        };
        let position = if delta.applied == *state.applied() {
            Some(state.position())
        } else {
            self.append(store, fence, batch).await?
        };
        let result = AppliedSlice {
            lane,
            applied: delta.applied.clone(),
            position,
        };
        if let Some(position) = position {
            state.commit(delta.applied, position, *store.durable().borrow());
            delivery.count_lost_records(states, delta.lost);
        } else {
            state.defer(&decided);
        }
        let mut decided = decided.iter().peekable();
        for (seq, record) in (span.first..).zip(slice.records) {
            if let Some((_, true)) = decided.next_if(|(next, _)| *next == seq) {
                dispatch::dispatch_record(states, delivery, seq, record);
            }
        }
        Ok(result)
    }

    /// Appends a batch to the store. Returns `None` if the store is stalled.
    async fn append(
        &self,
        store: &DynStore,
        fence: u64,
        batch: Batch,
    ) -> Result<Option<Position>, StoreError> {
        let mut stalled = self.stalled.subscribe();
        if *stalled.borrow() {
            return Ok(None);
        }
        // The append blocks while the store's queue is full. Give up if the store stalls.
        let position = tokio::select! {
            biased;
            position = store.append(fence, batch) => position?,
            () = wait_for_stall_state(&mut stalled, true) => return Ok(None),
        };
        self.appended.fetch_max(position, Ordering::SeqCst);
        Ok(Some(position))
    }
}

/// Waits until the stall state equals `expected`. Never returns if the ledger is dropped first.
pub(crate) async fn wait_for_stall_state(stalled: &mut watch::Receiver<bool>, expected: bool) {
    if stalled
        .wait_for(|stalled| *stalled == expected)
        .await
        .is_err()
    {
        std::future::pending::<()>().await;
    }
}

/// Converts a lane's state to its protobuf message.
pub(crate) fn lane_state(lane: u16, applied: &Applied) -> v1::LaneState {
    debug_assert!(u32::from(lane) < limits::LANES);
    v1::LaneState {
        lane: lane.into(),
        prefix_end: applied.prefix_end(),
        runs: applied
            .runs()
            .iter()
            .map(|run| v1::Run {
                first: run.first,
                end: run.end,
            })
            .collect(),
        lost: applied.lost(),
    }
}

#[cfg(test)]
mod tests;
