//! Starts and ends the state of whole shards: at start-up, and when a replica gains or loses them.

use std::sync::Arc;
use std::time::Instant;

use parking_lot::MutexGuard;
use verdict::{Ms, Transition};

use super::{MonitorEntry, MonitorStates};
use crate::base::sync::yield_after_slice;

/// Number of monitors that are visited each time the lock is taken.
const BATCH_SIZE: usize = 128;

/// A monitor whose replay has begun.
#[derive(Debug)]
pub(crate) struct ReplayedMonitor {
    pub(crate) name: Arc<str>,
    pub(crate) shard: u16,
    /// Number of results that its agents report in a day.
    pub(crate) results_per_day: u64,
}

/// The monitors of some shards. Each method works in batches, so that results are not held up.
pub(crate) struct ShardStates<'a> {
    pub(super) states: &'a MonitorStates,
    shards: &'a [u16],
}

impl ShardStates<'_> {
    /// Returns the result of `copy` for each monitor.
    pub(super) async fn map<T>(&self, copy: impl Fn(&MonitorEntry) -> T) -> Vec<T> {
        let mut copies = Vec::new();
        for shard in self.shards {
            let mut last: Option<Arc<str>> = None;
            loop {
                {
                    let state = self.states.lock();
                    let batch = state.monitors.in_shard(*shard, last.take().as_deref());
                    for entry in batch.take(BATCH_SIZE) {
                        copies.push(copy(entry));
                        last = Some(Arc::clone(&entry.name));
                    }
                    MutexGuard::unlock_fair(state);
                }
                if last.is_none() {
                    break;
                }
                yield_after_slice().await;
            }
        }
        copies
    }

    /// Returns the names of the monitors.
    pub(crate) async fn names(&self) -> Vec<String> {
        self.map(|entry| entry.name.to_string()).await
    }

    /// Deletes the monitors as [`MonitorStates::remove`] does. The store is not changed.
    pub(crate) async fn remove(&self) {
        let names = self.names().await;
        for batch in names.chunks(BATCH_SIZE / 4) {
            for name in batch {
                self.states.remove(name);
            }
            yield_after_slice().await;
        }
    }

    /// Starts replaying stored evidence, and returns the monitors. Their verdicts do not change
    /// until [`MonitorStates::end_replay`].
    pub(crate) async fn begin_replay(&self) -> Vec<ReplayedMonitor> {
        let describe = |entry: &MonitorEntry| {
            let agents = entry.evaluator.panel().witnesses().len() as u64;
            ReplayedMonitor {
                name: Arc::clone(&entry.name),
                shard: entry.shard,
                results_per_day: agents * 86_400_000 / entry.evaluator.policy().interval.max(1),
            }
        };
        let monitors = self.map(describe).await;
        for batch in monitors.chunks(BATCH_SIZE) {
            for monitor in batch {
                self.states.suspend(&monitor.name);
            }
            yield_after_slice().await;
        }
        monitors
    }
}

impl MonitorStates {
    /// Selects the monitors of `shards`.
    pub(crate) const fn shards<'a>(&'a self, shards: &'a [u16]) -> ShardStates<'a> {
        ShardStates {
            states: self,
            shards,
        }
    }

    /// Stops a monitor's verdict from changing until [`Self::end_replay`].
    pub(crate) fn suspend(&self, monitor: &str) {
        let state = &mut *self.lock();
        if let Some(entry) = state.monitors.get_mut(monitor) {
            entry.is_replaying = true;
            entry.evaluator.begin_replay();
            state.collect_output(monitor);
        }
    }

    /// Returns a monitor's effective interval, once the scheduler has set it.
    pub(crate) fn interval(&self, monitor: &str) -> Option<std::time::Duration> {
        self.lock().monitors.get(monitor)?.interval
    }

    /// Records that the replay of a monitor omitted the results from more than `window` ago.
    pub(crate) fn limit_history(&self, monitor: &str, window: Ms, now: Instant) {
        let since = self.clock.ms(now).saturating_sub(window);
        if let Some(entry) = self.lock().monitors.get_mut(monitor) {
            entry.evaluator.limit_history(since);
        }
    }

    /// Ends the replay and restores the verdict from `past`, the stored transitions, newest first.
    pub(crate) fn end_replay(&self, monitor: &str, past: &[Transition], now: Instant) {
        let at = self.clock.ms(now);
        let mut state = self.lock();
        if let Some(entry) = state.monitors.get_mut(monitor) {
            entry.is_replaying = false;
            entry.restored_since = past.first().map_or(0, |latest| latest.since);
            let past = self.clock.import_transitions(past, at);
            entry.evaluator.end_replay(&past, at);
            // The coordinator may have stopped before it stored the pause or the resumption.
            state.apply_pause(monitor, true, at);
            state.collect_output(monitor);
            self.unlock_and_wake(state);
        }
    }
}
