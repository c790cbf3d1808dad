//! Replaces the buckets of a period with probes that were counted again.

use std::collections::BTreeSet;
use std::ops::Range;

use serde::{Deserialize, Serialize};

use crate::{BucketKey, Counts, DAY, HOUR, Level, Series};

/// A bucket is replaced only if this percentage of its probes was found again. Fewer are found if
/// the rollups have expired, or if a monitor left the SLO before its selection was recorded.
const MIN_FOUND_PERCENT: u64 = 95;

/// The buckets that a [`Recount`] replaces. This is a stored format.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Buckets {
    /// Minutes and hours, by the present criteria. Days follow if their month has these criteria.
    Window,
    /// Whole days of one month, by that month's criteria.
    Days,
}

/// A period that must be counted again. This is a stored format.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Recount {
    /// Whole hours or days, in seconds since the Unix epoch.
    pub time: Range<u64>,
    /// What is replaced.
    pub buckets: Buckets,
}

impl Recount {
    /// Replaces buckets of `series` with those of `counted`, or of `estimated` for the hours that it
    /// has. [`Buckets::Window`] changes no day before `first_day`. Returns the changed buckets.
    pub fn apply(
        &self,
        series: &mut Series,
        mut counted: Series,
        mut estimated: Series,
        first_day: u64,
    ) -> BTreeSet<BucketKey> {
        for (key, counts) in estimated.take(Level::Hour, self.time.clone()) {
            counted.restore(key, counts);
        }

        let mut changed = BTreeSet::new();
        let days = Level::Day.start(self.time.start)..self.time.end;
        for day in days.step_by(DAY as usize) {
            let (key, time) = ((Level::Day, day), day..day + DAY);
            let new_day = match self.buckets {
                Buckets::Days => {
                    let new = counted.sum(Level::Hour, time);
                    new.can_replace(series.bucket(key)).then_some(new)
                }
                Buckets::Window => {
                    let has_all_hours = series.sum(Level::Hour, time.clone()).probes()
                        >= series.bucket(key).map_or(0, Counts::probes);
                    let hours = time.start.max(self.time.start)..time.end.min(self.time.end);
                    let replaced = replace_hours(series, &mut counted, hours);
                    let is_changed = !replaced.is_empty() && has_all_hours && day >= first_day;
                    changed.extend(replaced);
                    is_changed.then(|| series.sum(Level::Hour, time))
                }
            };
            if let Some(counts) = new_day {
                series.restore(key, counts);
                changed.insert(key);
            }
        }
        changed.extend(series.evict());
        changed
    }
}

/// Moves the hours within `time`, with their minutes, from `counted` to `series`.
fn replace_hours(series: &mut Series, counted: &mut Series, time: Range<u64>) -> Vec<BucketKey> {
    let mut changed = Vec::new();
    for (key, mut hour) in counted.take(Level::Hour, time) {
        if !hour.can_replace(series.bucket(key)) {
            continue;
        }

        // An estimate has no minutes.
        if !hour.is_estimated {
            let minutes = key.1..key.1 + HOUR;
            let old = series.take(Level::Minute, minutes.clone());
            for (key, mut minute) in counted.take(Level::Minute, minutes) {
                minute.limit_alerts(old.get(&key));
                series.restore(key, minute);
                changed.push(key);
            }
            changed.extend(old.into_keys());
        }
        hour.limit_alerts(series.bucket(key));
        series.restore(key, hour);
        changed.push(key);
    }
    changed
}

impl Counts {
    /// Returns the number of counted and excluded probes.
    fn probes(&self) -> u64 {
        self.total() + self.excluded.total()
    }

    fn can_replace(&self, old: Option<&Self>) -> bool {
        let found = self.probes() + self.excluded_skips;
        found > 0 && found * 100 >= old.map_or(0, Self::probes) * MIN_FOUND_PERCENT
    }

    /// Makes alerts see no more bad probes than in the `old` bucket. The others look good to them,
    /// so a burn that was already counted continues, and no new one begins.
    fn limit_alerts(&mut self, old: Option<&Self>) {
        let old = old.cloned().unwrap_or_default();
        let (old_bad, old_total) = old.beside_outages();
        let (bad, total) = self.beside_outages();
        if bad > old_bad {
            self.paged_bad = self.bad() - old_bad;
            self.by_witness = old.by_witness;
            self.by_monitor = old.by_monitor;
            self.has_single_witness = old.has_single_witness;
        }
        self.paged = self.total().saturating_sub(total.max(old_total));
    }
}
