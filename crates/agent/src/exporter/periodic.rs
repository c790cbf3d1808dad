//! Remembers the periodic checks of each endpoint, so that a scrape does not repeat them all.

use std::collections::BTreeMap;
use std::time::Instant;

use probe::{PeriodicChecks, PeriodicMemory, Readings};

/// At this size, each new endpoint replaces another, whose checks then run again.
const MAX_ENDPOINTS: usize = 10_000;

#[derive(Debug, Default)]
pub(super) struct Endpoints(BTreeMap<String, PeriodicMemory>);

impl Endpoints {
    pub(super) fn next(&self, endpoint: &str, now: Instant) -> PeriodicChecks {
        let memory = self.0.get(endpoint);
        let mut checks = memory.map_or_default(|memory| memory.next(None, false, now));
        // It sends no request, and Prometheus alerts on its expiry.
        checks.classical.may_reuse = false;
        checks
    }

    pub(super) fn record(&mut self, endpoint: &str, readings: &mut Readings, now: Instant) {
        if !PeriodicMemory::concerns(readings) {
            return;
        }
        if self.0.len() >= MAX_ENDPOINTS && !self.0.contains_key(endpoint) {
            self.0.pop_first();
        }
        let memory = self.0.entry(endpoint.to_owned()).or_default();
        memory.record(readings, now);
    }
}
