//! Detects probes that take much longer than their monitor usually does.
//!
//! They are reported immediately, so that the coordinator can ask other agents to probe while this
//! one is still waiting.

use std::collections::{BTreeMap, VecDeque};
use std::time::{Duration, Instant};

use rpc::internal::v1;
use rpc::internal::v1::watch_request::Message;

use super::Core;
use crate::record::micros;

/// A probe that is still running after this long is reported as slow.
const SLOW_THRESHOLD: Duration = Duration::from_secs(3);
/// Only monitors whose recent probes took at most this long are reported.
const MAX_USUAL_DURATION: Duration = Duration::from_millis(1500);
/// Maximum number of reports per [`REPORT_WINDOW`]. If more probes hang at once, the agent's own
/// network is the likely cause.
const MAX_REPORTS: usize = 16;
const REPORT_WINDOW: Duration = Duration::from_secs(10);
/// The recorded peak duration decays by 1/16 with each successful probe.
const DECAY_DIVISOR: u32 = 16;

/// Recent probe durations per monitor, and the times of recent reports.
#[derive(Debug, Default)]
pub(super) struct SlowDetector {
    /// The generation and decaying peak duration of each monitor.
    peaks: BTreeMap<String, (u64, Duration)>,
    reported_at: VecDeque<Instant>,
}

impl SlowDetector {
    /// Records the duration of a successful scheduled probe.
    pub(super) fn handle_success(&mut self, monitor: &str, generation: u64, took: Duration) {
        let known = self.peaks.get(monitor);
        let known = known.filter(|(known_generation, _)| *known_generation == generation);
        let peak = known.map_or(took, |(_, peak)| took.max(*peak - *peak / DECAY_DIVISOR));
        self.peaks.insert(monitor.to_owned(), (generation, peak));
    }

    /// Discards the history of a removed monitor.
    pub(super) fn remove(&mut self, monitor: &str) {
        self.peaks.remove(monitor);
    }

    /// Returns when a probe that starts now should be reported as slow. Returns `None` if the
    /// monitor has no history or has recently been slow.
    pub(super) fn slow_at(&self, monitor: &str, generation: u64, now: Instant) -> Option<Instant> {
        let (known_generation, peak) = self.peaks.get(monitor)?;
        (*known_generation == generation && *peak <= MAX_USUAL_DURATION)
            .then(|| now + SLOW_THRESHOLD)
    }

    /// Returns `true`, and counts a report, if the limit allows another one.
    fn try_report(&mut self, now: Instant) -> bool {
        let is_old = |at: &mut Instant| now.saturating_duration_since(*at) >= REPORT_WINDOW;
        while self.reported_at.pop_front_if(is_old).is_some() {}
        let is_allowed = self.reported_at.len() < MAX_REPORTS;
        if is_allowed {
            self.reported_at.push_back(now);
        }
        is_allowed
    }
}

impl Core {
    /// Returns the earliest time at which a running probe becomes slow.
    pub(super) fn poll_slow(&self) -> Option<Instant> {
        self.running.values().filter_map(|run| run.slow_at).min()
    }

    /// Reports the probes that have become slow to the coordinator.
    pub(super) fn report_slow(&mut self, at: Instant) {
        let since_boot = |at: Instant| micros(self.clock.since_boot(at));
        for run in self.running.values_mut() {
            let is_due = run.slow_at.take_if(|due| *due <= at).is_some();
            if !is_due || !self.slow_detector.try_report(at) {
                continue;
            }
            tracing::debug!(monitor = %run.item.monitor, "probe is unusually slow");
            let slow = v1::SlowProbe {
                monitor_id: run.item.monitor.clone(),
                generation: run.item.generation,
                started_at_us: since_boot(run.began),
                sent_at_us: since_boot(at),
            };
            // Drop the report if the link's queue is full, because it is only useful immediately.
            let _ = self.watch_sender.try_send(Message::Slow(slow));
        }
    }
}

#[cfg(test)]
mod tests;
