//! Aggregates raw evidence into per-minute, hourly and daily rollups.
//!
//! Minute rollups are updated within 30 s. Hourly and daily rollups only use evidence from
//! completed hours, so that their rows are written once or twice instead of every minute.

mod aggregation;
mod timestamps;
mod writer;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::atomic::{AtomicU32, AtomicU64, Ordering};

use parking_lot::Mutex;
use rpc::v1;
use store::{DynStore, EvidenceKey, History as _, Position, StoreError};
use verdict::Examination;
use window::Level;

use crate::history::aging;
use crate::history::retention::Retention;
use crate::ingest::admission::Admission;
use aggregation::Aggregator;
pub(crate) use aggregation::missed_reason;
pub(crate) use timestamps::{Intervals, TimestampResolver, by_age};
use writer::Writer;

/// Number of evidence batches read at a time.
const PAGE_SIZE: usize = 256;
const HOUR_S: u64 = store::PIECE_MS / 1000;
/// Number of earlier hours that each pass scans again. Evidence is timestamped before it is
/// written, and the wall clock can be set back.
const RESCAN_HOURS: u32 = 2;

/// What a pass reads.
#[derive(Clone, Copy)]
pub(crate) struct Sources<'a> {
    pub(crate) store: &'a DynStore,
    pub(crate) intervals: &'a dyn Intervals,
    /// Knows nearly all existing monitors, which saves a store call for each.
    pub(crate) admission: &'a Admission,
    /// Returns what a self-test shows about the named agent.
    pub(crate) examine: &'a (dyn Fn(&str, &v1::Attestation) -> Examination + Sync),
}

/// The progress of rolling up evidence, and statistics on its disk usage.
#[derive(Debug)]
pub(crate) struct Rollups {
    pub(crate) retention: Retention,
    /// Hourly and daily rollups are complete up to this time, except for late evidence. In seconds
    /// since the Unix epoch.
    complete_until: AtomicU64,
    /// The first hour that may contain evidence that is not rolled up yet.
    first_pending_hour: AtomicU32,
    /// The shards of the last complete pass. Other shards may also be pending in earlier hours.
    scanned_shards: Mutex<BTreeSet<u16>>,
    /// The reference time for retention, in milliseconds since the Unix epoch. See [`aging`].
    reference_ms: AtomicU64,
    /// When minute rollups were last updated, in milliseconds since the Unix epoch, or 0 if never.
    as_of_ms: AtomicU64,
    /// Approximate size of raw evidence, in bytes.
    evidence_bytes: AtomicU64,
    /// Number of hours of evidence evicted because of the disk limit.
    evicted_hours: AtomicU64,
}

impl Rollups {
    /// Creates the state at startup. Rollups from before the restart are assumed to be complete,
    /// because the first pass catches up within seconds.
    pub(crate) fn new(retention: Retention, now_ms: u64) -> Self {
        Self {
            retention,
            complete_until: AtomicU64::new(complete_until(now_ms)),
            first_pending_hour: AtomicU32::default(),
            scanned_shards: Mutex::default(),
            reference_ms: AtomicU64::default(),
            as_of_ms: AtomicU64::default(),
            evidence_bytes: AtomicU64::default(),
            evicted_hours: AtomicU64::default(),
        }
    }

    /// Returns the time up to which hourly and daily rollups are complete, in seconds since the
    /// Unix epoch.
    pub(crate) fn complete_until(&self) -> u64 {
        self.complete_until.load(Ordering::Relaxed)
    }

    /// Returns the time up to which minute rollups include all received evidence, in milliseconds
    /// since the Unix epoch. Returns `None` before the first pass.
    pub(crate) fn as_of_ms(&self) -> Option<u64> {
        let at = self.as_of_ms.load(Ordering::Relaxed);
        (at > 0).then_some(at)
    }

    /// Returns the reference time for retention in milliseconds since the Unix epoch, or 0 before
    /// the first pass.
    pub(crate) fn reference_ms(&self) -> u64 {
        self.reference_ms.load(Ordering::Relaxed)
    }

    /// Records the current size of raw evidence and the number of hours that were just evicted.
    pub(crate) fn record_eviction(&self, evidence_bytes: u64, evicted_hours: u64) {
        self.evidence_bytes.store(evidence_bytes, Ordering::Relaxed);
        self.evicted_hours
            .fetch_add(evicted_hours, Ordering::Relaxed);
    }

    /// Returns the approximate size of raw evidence in bytes, and the total number of evicted
    /// hours.
    pub(crate) fn disk_usage(&self) -> (u64, u64) {
        (
            self.evidence_bytes.load(Ordering::Relaxed),
            self.evicted_hours.load(Ordering::Relaxed),
        )
    }

    /// Returns the time before which evidence can be deleted, in milliseconds since the Unix epoch.
    /// Evidence that is not rolled up yet is retained for up to twice the retention period, but no
    /// longer, because it would fill the disk.
    pub(crate) fn evidence_cutoff(&self) -> u64 {
        let kept = u64::from(self.retention.evidence_hours) * store::PIECE_MS;
        let old = self
            .reference_ms
            .load(Ordering::Relaxed)
            .saturating_sub(kept);
        let rolled_up =
            u64::from(self.first_pending_hour.load(Ordering::Relaxed)) * store::PIECE_MS;
        old.min(rolled_up.max(old.saturating_sub(kept)))
    }

    /// Returns the start of the oldest retained rollup of `level`, in seconds since the Unix epoch.
    pub(crate) fn oldest(&self, level: Level) -> u64 {
        let reference = self.reference_ms.load(Ordering::Relaxed) / 1000;
        self.retention.oldest(level, reference)
    }

    /// Runs [`Self::pass_over`] for all shards.
    #[cfg(test)]
    pub(crate) async fn pass(
        &self,
        store: &DynStore,
        intervals: &dyn Intervals,
        now_ms: u64,
    ) -> Result<(), StoreError> {
        let admission = &Admission::default();
        let shards = (0..model::monitor::SHARDS).collect();
        self.pass_over(
            Sources {
                store,
                intervals,
                admission,
                examine: &|_, test| match test.canaries_ok {
                    0 => verdict::Attested::Bad(model::verdict::Fault::SelfTest).into(),
                    _ => verdict::Attested::Full.into(),
                },
            },
            shards,
            now_ms,
        )
        .await
    }

    /// Rolls up the evidence that `shards` received since the last pass. The first pass over a shard
    /// scans all of its evidence, because a crash or a long downtime can leave some unprocessed.
    pub(crate) async fn pass_over(
        &self,
        sources: Sources<'_>,
        shards: BTreeSet<u16>,
        now_ms: u64,
    ) -> Result<(), StoreError> {
        let current = EvidenceKey::hour_of(now_ms);
        let hours = sources.store.evidence_bytes().await?.into_iter();
        let hours: Vec<u32> = hours.map(|(hour, _)| hour).collect();
        let reference = aging::reference_time(&hours, now_ms);
        self.reference_ms.store(reference, Ordering::Relaxed);
        let since = self.first_pending_hour.load(Ordering::Relaxed).min(current);
        let first_due = since.saturating_sub(RESCAN_HOURS);
        let new_shards = &shards - &*self.scanned_shards.lock();
        for hour in hours.into_iter().filter(|hour| *hour <= current) {
            let due = if hour >= first_due {
                &shards
            } else {
                &new_shards
            };
            if due.is_empty() {
                continue;
            }
            // An interrupted pass resumes at this hour.
            self.first_pending_hour.store(hour, Ordering::Relaxed);
            // Little more evidence arrives for a completed hour, so waiting for it means that each
            // hourly or daily row is written only once or twice.
            let mut writer = Writer::new(sources.store);
            let result = self.roll_up_hour(sources, &mut writer, hour, due, hour < current);
            // An error in one shard must not discard the work on those before it.
            result.await.and(writer.flush().await)?;
            tokio::task::yield_now().await;
        }
        *self.scanned_shards.lock() = shards;
        self.first_pending_hour.store(current, Ordering::Relaxed);
        self.complete_until
            .store(complete_until(now_ms), Ordering::Relaxed);
        self.as_of_ms.store(now_ms, Ordering::Relaxed);
        Ok(())
    }

    /// Rolls up the evidence that `shards` received in `hour` into minutes, and into hours and days
    /// if the hour `is_over`.
    async fn roll_up_hour(
        &self,
        sources: Sources<'_>,
        writer: &mut Writer<'_>,
        hour: u32,
        shards: &BTreeSet<u16>,
        is_over: bool,
    ) -> Result<(), StoreError> {
        let mut progress = BTreeMap::new();
        for level in Level::ALL {
            if level == Level::Minute || is_over {
                let done = sources.store.rolled_up(level, hour).await?.into_iter();
                progress.extend(done.map(|(shard, position)| ((level, shard), position)));
            }
        }
        let shards = Vec::from_iter(shards.iter().copied());
        let ends = sources.store.evidence_ends(hour, &shards).await;
        // Reading each shard then reports the error, and skips only what is unreadable.
        let ends = ends.unwrap_or_else(|_| vec![Position::MAX; shards.len()]);
        for (shard, end) in shards.into_iter().zip(ends) {
            let start = |level| EvidenceKey {
                hour,
                lane: shard,
                position: progress.get(&(level, shard)).copied().unwrap_or_default(),
            };
            let after = start(Level::Minute);
            let end = self
                .roll_up(sources, writer, &[Level::Minute], after, end)
                .await?;
            // Hours and days share one scan, unless a pass was interrupted between their writes.
            let scans: &[&[Level]] = if !is_over {
                &[]
            } else if start(Level::Hour) == start(Level::Day) {
                &[&[Level::Hour, Level::Day]]
            } else {
                &[&[Level::Hour], &[Level::Day]]
            };
            for levels in scans {
                self.roll_up(sources, writer, levels, start(levels[0]), end)
                    .await?;
            }
        }
        Ok(())
    }

    /// Rolls up the batches that follow `after` in its hour and shard, at least up to `end`. `levels`
    /// is ordered from short to long. Returns the position of the last batch.
    async fn roll_up(
        &self,
        sources: Sources<'_>,
        writer: &mut Writer<'_>,
        levels: &[Level],
        mut after: EvidenceKey,
        end: Position,
    ) -> Result<Position, StoreError> {
        let (store, hour, shard) = (sources.store, after.hour, after.lane);
        let oldest = levels.iter().map(|level| self.oldest(*level)).min();
        loop {
            let mut aggregator = Aggregator::new(sources, levels[0], oldest.unwrap_or_default());
            let mut through = after;
            while through.position < end && !aggregator.is_full() {
                let page = store.lane_evidence(hour, shard, through.position, PAGE_SIZE);
                let page = page.await.unwrap_or_else(|error| {
                    // Continue with the other shards and hours, which are unaffected.
                    tracing::error!(
                        %error, hour, shard,
                        "failed to read stored evidence; it will be missing from the history"
                    );
                    Vec::new()
                });
                let Some(last) = page.last() else { break };
                through = last.key;
                for kept in &page {
                    aggregator.add(kept).await?;
                }
                tokio::task::yield_now().await;
            }
            if through == after {
                return Ok(after.position);
            }
            let is_last = !aggregator.is_full();
            aggregator.finish(through).await;
            for &level in levels {
                let rollups = if Some(&level) == levels.last() {
                    aggregator.take_rollups(level, self.oldest(level))
                } else {
                    aggregator.copy_rollups(level, self.oldest(level))
                };
                writer
                    .write(level, (after.position, through, rollups))
                    .await?;
            }
            if is_last {
                return Ok(through.position);
            }
            after = through;
        }
    }
}

/// Returns the time up to which hourly and daily rollups are complete after a pass at `now_ms`. A
/// probe can start in one hour and finish in the next, so that next hour must be over too.
const fn complete_until(now_ms: u64) -> u64 {
    let current = now_ms / store::PIECE_MS;
    current.saturating_sub(1) * HOUR_S
}

#[cfg(test)]
mod tests;
