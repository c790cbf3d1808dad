//! The failures that an SLO has counted, and that a later verdict can still show to be regional.
//!
//! They are stored in one transaction with the counts, so a restart cannot exclude a failure twice.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

use alerting::{MAX_LEAD_IN, Origin, has_led_to_regional_fault};
use serde::{Deserialize, Serialize};
use slo::{BucketKey, CountedFailure, Series};
use verdict::Ms;

use super::periods::Periods;
use super::scan::DatedProbe;

/// Maximum number of stored failures of one monitor. Older ones stay as they were last counted.
const MAX_FAILURES: usize = 64;

/// A failed probe. This is a stored format.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(super) struct Failure {
    agent: String,
    at: Ms,
    received_at: Ms,
    counted: CountedFailure,
}

impl Failure {
    pub(super) fn of(dated: &DatedProbe) -> Self {
        Self {
            agent: dated.agent.clone(),
            at: dated.at,
            received_at: dated.timing.received_at * 1000,
            counted: CountedFailure::new(&dated.probe, dated.timing),
        }
    }
}

/// The recent failures of one SLO.
#[derive(Debug, Default)]
pub(super) struct RecentFailures {
    by_monitor: BTreeMap<String, Vec<Failure>>,
    /// The monitors whose failures differ from the stored ones.
    unstored: BTreeSet<String>,
}

impl RecentFailures {
    /// Restores the stored failures of a monitor.
    pub(super) fn restore(&mut self, monitor: String, failures: Vec<Failure>) {
        self.by_monitor.insert(monitor, failures);
    }

    pub(super) fn add(&mut self, monitor: String, failure: Failure) {
        self.unstored.insert(monitor.clone());
        self.by_monitor.entry(monitor).or_default().push(failure);
    }

    /// Replaces the failures of a period, in seconds, with those that were `counted` again.
    pub(super) fn replace(&mut self, time: &Range<u64>, counted: Self) {
        for (monitor, failures) in &mut self.by_monitor {
            failures.retain(|failure| !time.contains(&(failure.at / 1000)));
            self.unstored.insert(monitor.clone());
        }
        for (monitor, failures) in counted.by_monitor {
            for failure in failures {
                self.add(monitor.clone(), failure);
            }
        }
    }

    /// Returns each monitor, with the start of its oldest failure.
    pub(super) fn oldest(&self) -> impl Iterator<Item = (String, Ms)> {
        self.by_monitor.iter().map(|(monitor, failures)| {
            let oldest = failures.iter().map(|failure| failure.at).min();
            (monitor.clone(), oldest.unwrap_or(Ms::MAX))
        })
    }

    /// Counts a failure for good, because it has led to an outage. Returns the changed buckets.
    pub(super) fn confirm(
        &mut self,
        monitor: &str,
        outage: &Failure,
        series: &mut Series,
    ) -> Vec<BucketKey> {
        let Some(failures) = self.by_monitor.get_mut(monitor) else {
            return Vec::new();
        };
        let is_same = |failure: &Failure| failure.at == outage.at && failure.agent == outage.agent;
        let Some(index) = failures.iter().position(is_same) else {
            return Vec::new();
        };

        self.unstored.insert(monitor.to_owned());
        let mut counted = failures.remove(index).counted;
        counted.set_excluded(false, monitor, series)
    }

    /// Excludes exactly the failures that have led to a regional fault. Then drops those that no
    /// transition after `stored_at` can affect. Returns the changed buckets.
    pub(super) fn revise(
        &mut self,
        periods: &Periods,
        stored_at: Ms,
        series: &mut Series,
    ) -> BTreeSet<BucketKey> {
        let mut changed = BTreeSet::new();
        for (monitor, failures) in &mut self.by_monitor {
            let mut buckets = Vec::new();
            if let Some(transitions) = periods.transitions(monitor) {
                for failure in failures.iter_mut() {
                    let origin = Origin {
                        agent: &failure.agent,
                        witness: &failure.counted.witness(),
                        at: failure.at,
                        received_at: failure.received_at,
                    };
                    let is_regional = has_led_to_regional_fault(transitions, origin);
                    buckets.extend(failure.counted.set_excluded(is_regional, monitor, series));
                }
            }

            let count = failures.len();
            failures.retain(|failure| failure.at.abs_diff(stored_at) <= MAX_LEAD_IN);
            if failures.len() < count || !buckets.is_empty() {
                self.unstored.insert(monitor.clone());
            }
            changed.extend(buckets);
        }
        changed
    }

    /// Returns the failures that must be stored, by monitor. An empty list deletes a monitor's row.
    pub(super) fn take_unstored(&mut self) -> Vec<(String, Vec<Failure>)> {
        let mut rows = Vec::new();
        for monitor in std::mem::take(&mut self.unstored) {
            let mut failures = self.by_monitor.remove(&monitor).unwrap_or_default();
            failures.sort_by_key(|failure| std::cmp::Reverse(failure.at));
            failures.truncate(MAX_FAILURES);

            if !failures.is_empty() {
                self.by_monitor.insert(monitor.clone(), failures.clone());
            }
            rows.push((monitor, failures));
        }
        rows
    }
}
