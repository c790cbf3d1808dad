//! Limits the pauses after a rate limit, so that they hide neither an outage nor its end.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use crate::item::Item;

/// The longest time that pauses may put between two probes of a monitor.
const MAX_PROBE_GAP: Duration = Duration::from_secs(300);

#[derive(Debug, Default)]
pub(crate) struct PauseLimits {
    /// When each monitor last failed, if it has not succeeded since.
    failed_at: BTreeMap<String, Instant>,
    /// The length of the slots that each paused monitor has skipped in a row.
    skipped: BTreeMap<String, Duration>,
}

impl PauseLimits {
    pub(super) fn remove(&mut self, monitor: &str) {
        self.failed_at.remove(monitor);
        self.skipped.remove(monitor);
    }

    pub(crate) fn handle_failure(&mut self, monitor: &str, now: Instant) {
        self.failed_at.insert(monitor.to_owned(), now);
    }

    pub(crate) fn handle_success(&mut self, monitor: &str) {
        self.failed_at.remove(monitor);
    }

    /// Returns `true` if the monitor has not succeeded since it failed.
    pub(crate) fn is_failing(&self, monitor: &str) -> bool {
        self.failed_at.contains_key(monitor)
    }

    /// Counts a skipped slot. Returns `false` if this slot must run, because the next one would be too late.
    pub(crate) fn try_skip(&mut self, item: &Item) -> bool {
        let skipped = self.skipped.entry(item.monitor.to_string()).or_default();
        *skipped += item.interval;
        *skipped + item.interval <= MAX_PROBE_GAP
    }

    /// Records that a slot of the monitor was not skipped.
    pub(crate) fn reset_skipped(&mut self, monitor: &str) {
        self.skipped.remove(monitor);
    }

    /// Limits the pause of a monitor that has not succeeded since it failed, because a long pause
    /// would hide the recovery. The limit is the time since the failure, so the pauses double until
    /// they reach the requested time or [`MAX_PROBE_GAP`].
    pub(crate) fn max_pause(&self, item: &Item, now: Instant) -> Duration {
        let failed_at = self.failed_at.get(item.monitor.as_str());
        let since_failure =
            failed_at.map_or(Duration::MAX, |at| now.saturating_duration_since(*at));
        since_failure.max(item.interval).min(MAX_PROBE_GAP)
    }
}
