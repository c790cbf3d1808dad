//! Rebuilds the monitor states from stored evidence and transitions, after a restart or when a
//! replica takes over lanes.

use std::collections::BTreeSet;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use futures_util::{StreamExt as _, TryStreamExt as _, stream};
use model::MonitorId;
use model::monitor::LANES;
use parking_lot::Mutex;
use store::{DynStore, History as _, StoreError};
use tokio::time::Instant;
use verdict::Ms;

use super::transitions;
use crate::base::clock::unix_ms;
use crate::ingest::admission::Admission;
use crate::ingest::ledger;
use crate::status::monitor_states::{MonitorStates, ReplayedMonitor};

/// How much evidence is replayed at most. This covers the percentile window and all probe intervals
/// except those of several hours.
const MAX_WINDOW: Ms = 2 * 3_600_000;
/// How much evidence is replayed at least. This is the lifetime of a vote at the default settings.
const MIN_WINDOW: Ms = 90_000;
/// The window is shortened so that it holds about this many results.
const MAX_RESULTS: u64 = 1_500_000;
/// Transitions from this long before the window are restored too, because the end of an outage
/// delays the next page.
const TRANSITION_MARGIN: Ms = 600_000;
/// Number of evidence batches, or of monitors' transitions, that are read at once.
const PAGE_SIZE: usize = 256;
/// Number of reads in progress. They run in other tasks while this task applies a page.
const CONCURRENT_READS: usize = 4;
/// The task yields after this many records, because other lanes may be live.
const RECORDS_PER_YIELD: usize = 256;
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
) -> Result<(), StoreError> {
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
) -> Result<(), StoreError> {
    telemetry::service::starting();
    let replay = Replay {
        last_notified: Some(Mutex::new(Instant::now())),
        ..Replay::new(store, states, admission, wall)
    };
    replay.run(&Vec::from_iter(0..LANES), now).await
}

/// Like [`replay`], for the monitors of `lanes` only. The other lanes can be live. After an error,
/// the verdicts of these lanes do not change until another call succeeds.
pub(crate) async fn replay_lanes(
    store: &DynStore,
    states: &MonitorStates,
    admission: &Admission,
    lanes: &[u16],
) -> Result<(), StoreError> {
    let replay = Replay::new(store, states, admission, telemetry::clock::wall());
    replay.run(lanes, Instant::now().into_std()).await
}

/// Returns how much evidence is replayed for monitors that produce this many results.
fn window(results_per_day: u64) -> Ms {
    (MAX_RESULTS * 86_400_000 / results_per_day.max(1)).clamp(MIN_WINDOW, MAX_WINDOW)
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

    async fn run(&self, lanes: &[u16], now: std::time::Instant) -> Result<(), StoreError> {
        let monitors = self.states.begin_replay(lanes).await;
        let window = window(monitors.iter().map(|it| it.results_per_day).sum());
        let since = self.until.saturating_sub(window);
        let lanes: BTreeSet<u16> = monitors.iter().map(|monitor| monitor.lane).collect();
        let lanes = stream::iter(lanes).map(Ok);
        let replayed =
            lanes.try_for_each_concurrent(CONCURRENT_READS, |lane| self.lane(lane, since));
        if let Err(error) = replayed.await {
            // The stored transitions still provide each monitor's verdict.
            tracing::error!(%error, "cannot read stored evidence; skipping the rest of the replay");
        }
        let parse = |page: &[ReplayedMonitor]| -> Vec<MonitorId> {
            page.iter().filter_map(|it| it.name.parse().ok()).collect()
        };
        let pages: Vec<Vec<MonitorId>> = monitors.chunks(PAGE_SIZE).map(parse).collect();
        let pages = stream::iter(pages).map(Ok);
        pages
            .try_for_each_concurrent(CONCURRENT_READS, |page| self.finish(page, window, now))
            .await?;
        let records = self.records.load(Ordering::Relaxed);
        if records > 0 {
            tracing::info!(
                records,
                window_seconds = window / 1000,
                "replayed recent evidence"
            );
        }
        Ok(())
    }

    /// Replays the evidence of one lane that arrived at or after `since`.
    async fn lane(&self, lane: u16, since: Ms) -> Result<(), StoreError> {
        let mut after = None;
        loop {
            self.notify_progress();
            // The embedded store reads on the calling thread, so use another one.
            let store = self.store.clone();
            let read = async move {
                store
                    .lane_evidence_since(lane, since, after, PAGE_SIZE)
                    .await
            };
            let page = tokio::spawn(read).await;
            let page = page.map_err(|error| StoreError::Io(error.to_string()))??;
            let Some(last) = page.last() else {
                return Ok(());
            };
            after = Some(last.key);
            for mut batch in page {
                let added = batch.records.len();
                let before = self.records.fetch_add(added, Ordering::Relaxed);
                // Evidence with a future timestamp was stored before the clock was set back.
                // Without this limit, it would take precedence over new evidence for hours.
                let received = &mut batch.provenance.received_at_ms;
                *received = (*received).min(self.until);
                ledger::replay(self.states, self.admission, batch);
                if before % RECORDS_PER_YIELD + added >= RECORDS_PER_YIELD {
                    tokio::task::yield_now().await;
                }
            }
        }
    }

    /// Restores the verdicts of some monitors from their stored transitions.
    async fn finish(
        &self,
        monitors: Vec<MonitorId>,
        window: Ms,
        now: std::time::Instant,
    ) -> Result<(), StoreError> {
        self.notify_progress();
        let since = self.until.saturating_sub(window + TRANSITION_MARGIN);
        let histories = transitions::histories(self.store, &monitors, since).await?;
        for (monitor, past) in monitors.iter().zip(histories) {
            if window < MAX_WINDOW {
                self.states.limit_history(monitor.as_str(), window, now);
            }
            self.states.end_replay(monitor.as_str(), &past, now);
        }
        tokio::task::yield_now().await;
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
