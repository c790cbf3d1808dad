//! Detects probes that take much longer than their monitor usually does.
//!
//! They are reported immediately, so that the coordinator can ask other agents to probe while this
//! one is still waiting.

use std::collections::{BTreeMap, VecDeque};
use std::time::{Duration, Instant};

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
pub(crate) struct SlowDetector {
    /// The generation and decaying peak duration of each monitor.
    peaks: BTreeMap<String, (u64, Duration)>,
    reported_at: VecDeque<Instant>,
}

impl SlowDetector {
    /// Records the duration of a successful scheduled probe.
    pub(crate) fn handle_success(&mut self, monitor: &str, generation: u64, took: Duration) {
        let known = self.peaks.get(monitor);
        let known = known.filter(|(known_generation, _)| *known_generation == generation);
        let peak = known.map_or(took, |(_, peak)| took.max(*peak - *peak / DECAY_DIVISOR));
        self.peaks.insert(monitor.to_owned(), (generation, peak));
    }

    /// Discards the history of a removed monitor.
    pub(crate) fn remove(&mut self, monitor: &str) {
        self.peaks.remove(monitor);
    }

    /// Returns when a probe that starts now should be reported as slow. Returns `None` if the
    /// monitor has no history or has recently been slow.
    pub(crate) fn slow_at(&self, monitor: &str, generation: u64, now: Instant) -> Option<Instant> {
        let (known_generation, peak) = self.peaks.get(monitor)?;
        (*known_generation == generation && *peak <= MAX_USUAL_DURATION)
            .then(|| now + SLOW_THRESHOLD)
    }

    /// Returns `true`, and counts a report, if the limit allows another one.
    pub(crate) fn try_report(&mut self, now: Instant) -> bool {
        let is_old = |at: &mut Instant| now.saturating_duration_since(*at) >= REPORT_WINDOW;
        while self.reported_at.pop_front_if(is_old).is_some() {}
        let is_allowed = self.reported_at.len() < MAX_REPORTS;
        if is_allowed {
            self.reported_at.push_back(now);
        }
        is_allowed
    }
}

#[cfg(test)]
mod tests;
