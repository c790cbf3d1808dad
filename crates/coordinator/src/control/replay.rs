//! Rebuilds the monitor states from stored evidence and transitions, after a restart or when a
//! replica takes over shards.
//!
//! Transitions restore the verdicts, and checkpoints the baselines. Evidence restores only the votes,
//! so a short tail is enough. Older evidence is read in the background, for the percentiles.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use futures_util::{StreamExt as _, TryStreamExt as _, stream};
use model::MonitorId;
use model::monitor::SHARDS;
use parking_lot::Mutex;
use store::{DynStore, EvidenceKey, History as _, Kept, StoreError};
use tokio::time::Instant;
use verdict::Ms;

use super::checkpoints::Checkpoint;
use super::transitions;
use crate::base::clock::unix_ms;
use crate::base::sync::yield_after_slice;
use crate::ingest::admission::Admission;
use crate::ingest::ledger;
use crate::status::monitor_states::{MonitorStates, ReplayedMonitor};

/// How much evidence is replayed at most. This covers the percentile window and all probe intervals
/// except those of several hours.
const MAX_WINDOW: Ms = 2 * 3_600_000;
/// How much evidence is replayed at least. This is the lifetime of a vote at the default settings.
const MIN_WINDOW: Ms = 90_000;
/// The window is shortened so that it holds about this many results.
const MAX_RESULTS: u64 = 25_000;
/// Replaces [`MAX_RESULTS`] for the backfill, and for shards that have no recent checkpoint.
const MAX_HISTORY_RESULTS: u64 = 1_500_000;
/// A checkpoint is recent for this long.
const RECENT: Ms = 1_800_000;
/// The backfill rests this many times as long as it has worked.
const BACKFILL_REST: u32 = 3;
/// Transitions from this long before the window are restored too, because the end of an outage
/// delays the next page.
const TRANSITION_MARGIN: Ms = 600_000;
/// Number of evidence batches, or of monitors' transitions, that are read at once.
const PAGE_SIZE: usize = 256;
/// Number of reads in progress. They run in other tasks while this task applies a page.
const CONCURRENT_READS: usize = 4;
/// How often the service manager is notified that start-up is still making progress.
const PROGRESS_INTERVAL: Duration = Duration::from_secs(10);

/// Replays recent evidence into `states`, which must already hold the monitors and assignments.
///
/// Counters are not incremented, because Prometheus expects them to start at zero in a new process.
/// No verdict changes during the replay: each monitor resumes from its last stored transition.
pub(crate) async fn replay(
    store: &DynStore,
    states: &MonitorStates,
    admission: &Admission,
) -> Result<Vec<Omitted>, StoreError> {
    let (now, wall) = (Instant::now().into_std(), telemetry::clock::wall());
    replay_at(store, states, admission, now, wall).await
}

/// Like [`replay`], with the current monotonic and wall-clock time as arguments.
pub(crate) async fn replay_at(
    store: &DynStore,
    states: &MonitorStates,
    admission: &Admission,
    now: std::time::Instant,
    wall: jiff::Timestamp,
) -> Result<Vec<Omitted>, StoreError> {
    telemetry::service::starting();
    let replay = Replay {
        last_notified: Some(Mutex::new(Instant::now())),
        ..Replay::new(store, states, admission, wall)
    };
    replay.run(&Vec::from_iter(0..SHARDS), 0, now).await
}

/// Like [`replay`], for the monitors of `shards` only. The other shards can be live. After an error,
/// the verdicts of these shards do not change until another call succeeds.
///
/// `takeover_size` is the number of monitors that share the limit of results with these.
pub(crate) async fn replay_shards(
    store: &DynStore,
    states: &MonitorStates,
    admission: &Admission,
    shards: &[u16],
    takeover_size: usize,
) -> Result<Vec<Omitted>, StoreError> {
    let replay = Replay::new(store, states, admission, telemetry::clock::wall());
    replay
        .run(shards, takeover_size, Instant::now().into_std())
        .await
}

/// Returns the period in which monitors produce `results`.
fn window(results: u64, results_per_day: u64) -> Ms {
    (results * 86_400_000 / results_per_day.max(1)).clamp(MIN_WINDOW, MAX_WINDOW)
}

async fn read_page(
    store: &DynStore,
    shard: u16,
    since: Ms,
    after: Option<EvidenceKey>,
) -> Result<Vec<Kept>, StoreError> {
    // The embedded store reads on the calling thread, so use another one.
    let store = store.clone();
    let read = async move {
        store
            .lane_evidence_since(shard, since, after, PAGE_SIZE)
            .await
    };
    let page = tokio::spawn(read).await;
    page.map_err(|error| StoreError::Io(error.to_string()))?
}

/// The evidence of one shard that its replay has omitted.
#[derive(Debug)]
pub(crate) struct Omitted {
    pub(crate) shard: u16,
    received: Range<Ms>,
}

impl Omitted {
    /// Completes the percentiles, the details of the servers and the slots that were counted.
    pub(crate) async fn backfill(
        self,
        store: &DynStore,
        states: &MonitorStates,
        admission: &Admission,
    ) {
        let (shard, mut after) = (self.shard, None);
        loop {
            let started = Instant::now();
            let mut page = match read_page(store, shard, self.received.start, after).await {
                Ok(page) => page,
                Err(error) => {
                    return tracing::warn!(shard, %error, "cannot read stored evidence; percentiles cover a shorter time");
                }
            };
            after = page.last().map(|it| it.key);
            page.retain(|it| self.received.contains(&it.provenance.received_at_ms));
            if page.is_empty() {
                return;
            }
            for batch in page {
                ledger::backfill(states, admission, batch);
                tokio::task::coop::consume_budget().await;
            }
            tokio::time::sleep(started.elapsed() * BACKFILL_REST).await;
        }
    }
}

struct Replay<'a> {
    store: &'a DynStore,
    states: &'a MonitorStates,
    admission: &'a Admission,
    /// The current wall-clock time.
    until: Ms,
    records: AtomicUsize,
    /// When the service manager was last notified. `None` once the coordinator has started.
    last_notified: Option<Mutex<Instant>>,
}

impl<'a> Replay<'a> {
    fn new(
        store: &'a DynStore,
        states: &'a MonitorStates,
        admission: &'a Admission,
        wall: jiff::Timestamp,
    ) -> Self {
        Self {
            store,
            states,
            admission,
            until: unix_ms(wall),
            records: AtomicUsize::new(0),
            last_notified: None,
        }
    }

    async fn run(
        &self,
        shards: &[u16],
        takeover_size: usize,
        now: std::time::Instant,
    ) -> Result<Vec<Omitted>, StoreError> {
        let mut monitors = self.states.shards(shards).begin_replay().await;
        monitors.sort_unstable_by(|a, b| a.name.cmp(&b.name));
        let (count, rate) = (
            monitors.len() as u64,
            monitors.iter().map(|it| it.results_per_day),
        );
        let rate = rate.sum::<u64>() * count.max(takeover_size as u64) / count.max(1);
        let [short, long] = [MAX_RESULTS, MAX_HISTORY_RESULTS].map(|it| window(it, rate));
        let shards: BTreeSet<u16> = monitors.iter().map(|monitor| monitor.shard).collect();
        let checkpoints = self.checkpoints(shards).await?;
        let replay = |(shard, checkpoint): (u16, Option<Checkpoint>)| async move {
            let is_recent = |it: &Checkpoint| it.at + RECENT > self.until;
            let window = checkpoint.as_ref().filter(|it| is_recent(it));
            let window = window.map_or(long, |_| short);
            let replayed = self.shard(shard, checkpoint, window, now).await;
            // The stored transitions still provide each monitor's verdict.
            if let Err(error) = &replayed {
                tracing::error!(shard, %error, "cannot read stored evidence; skipping the rest of the replay");
            }
            (shard, replayed.map_or(0, |()| window))
        };
        let replays = stream::iter(checkpoints)
            .map(replay)
            .buffer_unordered(CONCURRENT_READS);
        let windows: BTreeMap<u16, Ms> = replays.collect().await;
        let parse = |page: &[ReplayedMonitor]| -> Vec<MonitorId> {
            page.iter().filter_map(|it| it.name.parse().ok()).collect()
        };
        let pages: Vec<Vec<MonitorId>> = monitors.chunks(PAGE_SIZE).map(parse).collect();
        let pages = stream::iter(pages).map(Ok);
        pages
            .try_for_each_concurrent(CONCURRENT_READS, |page| {
                self.finish(page, &windows, long, now)
            })
            .await?;
        let records = self.records.load(Ordering::Relaxed);
        if records > 0 {
            let window_seconds = windows.values().max().map(|it| it / 1000);
            tracing::info!(records, window_seconds, "replayed recent evidence");
        }
        let shortened = windows
            .into_iter()
            .filter(|(_, window)| (1..long).contains(window));
        let omitted = shortened.map(|(shard, window)| Omitted {
            shard,
            received: self.until.saturating_sub(long)..self.until.saturating_sub(window),
        });
        Ok(omitted.collect())
    }

    /// Reads all checkpoints before any evidence is applied, so that a failure can be retried.
    async fn checkpoints(
        &self,
        shards: BTreeSet<u16>,
    ) -> Result<Vec<(u16, Option<Checkpoint>)>, StoreError> {
        let read = |shard| async move {
            match Checkpoint::read(self.store, shard, self.until).await {
                // If the shard were served now, its next checkpoint would replace the baselines.
                Err(error) if error.is_retryable() => Err(error),
                result => Ok((shard, result.unwrap_or_default())),
            }
        };
        let reads = stream::iter(shards).map(read);
        reads.buffered(CONCURRENT_READS).try_collect().await
    }

    /// Replays the last `window` of one shard, and restores its checkpoint at the right point.
    async fn shard(
        &self,
        shard: u16,
        mut checkpoint: Option<Checkpoint>,
        window: Ms,
        now: std::time::Instant,
    ) -> Result<(), StoreError> {
        for monitor in checkpoint.iter().flat_map(|it| &it.monitors) {
            self.states.restore_interval(monitor, now);
        }
        let restore = |checkpoint: Option<Checkpoint>| {
            for monitor in checkpoint.into_iter().flat_map(|it| it.monitors) {
                self.states.restore_baselines(monitor, now);
            }
        };
        let (since, mut after) = (self.until.saturating_sub(window), None);
        loop {
            self.notify_progress();
            let page = read_page(self.store, shard, since, after).await;
            let page = page.inspect_err(|_| restore(checkpoint.take()))?;
            let Some(last) = page.last() else {
                restore(checkpoint);
                return Ok(());
            };
            after = Some(last.key);
            for mut batch in page {
                self.records
                    .fetch_add(batch.records.len(), Ordering::Relaxed);
                let received = &mut batch.provenance.received_at_ms;
                restore(checkpoint.take_if(|it| it.at < *received));
                // Evidence with a future timestamp was stored before the clock was set back.
                // Without this limit, it would take precedence over new evidence for hours.
                *received = (*received).min(self.until);
                ledger::replay(self.states, self.admission, batch);
                yield_after_slice().await;
            }
        }
    }

    /// Restores the verdicts of some monitors from their stored transitions. `windows` has the
    /// replayed period of each shard, which is at most `longest`.
    async fn finish(
        &self,
        monitors: Vec<MonitorId>,
        windows: &BTreeMap<u16, Ms>,
        longest: Ms,
        now: std::time::Instant,
    ) -> Result<(), StoreError> {
        self.notify_progress();
        let since = self.until.saturating_sub(longest + TRANSITION_MARGIN);
        let histories = transitions::histories(self.store, &monitors, since).await?;
        for (monitor, past) in monitors.iter().zip(histories) {
            let window = windows.get(&monitor.shard()).copied().unwrap_or_default();
            if window < MAX_WINDOW {
                self.states.limit_history(monitor.as_str(), window, now);
            }
            self.states.end_replay(monitor.as_str(), &past, now);
        }
        yield_after_slice().await;
        Ok(())
    }

    fn notify_progress(&self) {
        if let Some(mut last) = self.last_notified.as_ref().map(Mutex::lock)
            && last.elapsed() > PROGRESS_INTERVAL
        {
            telemetry::service::starting();
            *last = Instant::now();
        }
    }
}

#[cfg(test)]
mod tests;
