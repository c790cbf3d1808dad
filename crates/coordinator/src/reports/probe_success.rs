//! Counts the probes of a period, without those of maintenance and false alarms.

use std::collections::BTreeMap;
use std::ops::Range;

use record::Timeline;
use verdict::Ms;
use window::{Counted, Rollup};

use super::totals::Bucket;
use crate::history::grades::Grading;

/// The graded results of a period.
pub(super) struct ProbeSuccess<'a> {
    grading: &'a Grading,
    total: Rollup,
    regions: BTreeMap<&'a str, Rollup>,
}

impl<'a> ProbeSuccess<'a> {
    pub(super) fn count(
        buckets: &'a [Bucket],
        grading: &'a Grading,
        timeline: &Timeline,
        period: &Range<Ms>,
        now: Ms,
    ) -> Self {
        let mut total = Rollup::default();
        let mut regions = BTreeMap::<&str, Rollup>::new();
        for bucket in buckets {
            let elapsed = bucket.period.start..bucket.period.end.min(now);
            let inside = elapsed.start.max(period.start)..elapsed.end.min(period.end);
            let exclusions = timeline.exclusions(&inside);
            let excluded: Ms = exclusions.iter().map(|(part, _)| length(part)).sum();
            let counted = length(&inside).saturating_sub(excluded);
            if counted == 0 {
                continue;
            }

            let graded = grading.grade(bucket.regions.values(), &elapsed);
            for (region, mut rollup) in bucket.regions.keys().zip(graded) {
                if counted < length(&elapsed) {
                    let totals = timeline.region_totals(region, &inside);
                    trim(
                        &mut rollup,
                        length(&elapsed),
                        counted,
                        totals.down + totals.lost,
                    );
                }
                total.merge(&rollup);
                regions.entry(region).or_default().merge(&rollup);
            }
        }
        Self {
            grading,
            total,
            regions,
        }
    }

    /// Returns the probe success of all regions.
    pub(super) fn percent(&self) -> Option<f64> {
        self.grading.success(&self.total).map(percent)
    }

    /// Returns the probe success of one region.
    pub(super) fn region_percent(&self, region: &str) -> Option<f64> {
        self.grading.success(self.regions.get(region)?).map(percent)
    }
}

const fn length(period: &Range<Ms>) -> Ms {
    period.end.saturating_sub(period.start)
}

/// Rounds down to two decimals, as uptime does.
fn percent(share: f64) -> f64 {
    // A binary fraction such as 0.57 is slightly less than the decimal one.
    (share * 10_000.0 + 1e-7).floor() / 100.0
}

/// Reduces the probes of a rollup that covers the time `whole` to those of the time `counted`.
///
/// A rollup has no times, so this is an estimate. It removes failures first, except for those of the
/// counted time that the record has as `failing`.
fn trim(rollup: &mut Rollup, whole: Ms, counted: Ms, failing: Ms) {
    let is_failure = |category: &Counted| matches!(category, Counted::Failed(_));
    let is_success = |category: &Counted| category.is_up() == Some(true);
    let count = |is_selected: fn(&Counted) -> bool| -> u64 {
        let selected = rollup
            .results
            .iter()
            .filter(|(category, _)| is_selected(category));
        selected.map(|(_, count)| count).sum()
    };
    let failures = count(is_failure);
    let probes = failures + count(is_success);
    let probes_in = |time: Ms| (probes * time + whole / 2) / whole;

    let excess = probes_in(whole - counted);
    let mut excess_failures = excess.min(failures.saturating_sub(probes_in(failing)));
    let mut excess_successes = excess - excess_failures;
    rollup.results.retain(|category, count| {
        let excess = match category {
            category if is_failure(category) => &mut excess_failures,
            category if is_success(category) => &mut excess_successes,
            _ => return true,
        };
        let removed = (*count).min(*excess);
        *count -= removed;
        *excess -= removed;
        *count > 0
    });
}

#[cfg(test)]
mod tests {
    use model::Reason;

    use super::*;

    /// An hour has one probe in each minute, and 20 minutes of maintenance.
    #[test]
    fn maintenance_takes_failures_but_not_those_of_an_outage_beside_it() {
        for (failures, outage_minutes, expected) in
            [(15, 0, 1.0), (30, 10, 0.75), (10, 10, 0.75), (0, 0, 1.0)]
        {
            let failed = Counted::Failed(Reason::Server5xx);
            let mut rollup = Rollup {
                results: [(Counted::Ok, 60 - failures), (failed, failures)].into(),
                ..Rollup::default()
            };
            trim(&mut rollup, 60, 40, outage_minutes);
            assert_eq!(rollup.results.values().sum::<u64>(), 40);
            assert_eq!(rollup.uptime(), Some(expected), "{failures}");
        }
    }
}
