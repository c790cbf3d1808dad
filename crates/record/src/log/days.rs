//! Divides a log into one row for each day that had a change, so that a period is read on demand.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

use serde::{Deserialize, Serialize};
use verdict::Ms;

use super::{Entry, Fault, Head, Log, Measurement};
use crate::{ClockSteps, DAY};

/// Maximum number of entries in a day that is still being written.
const MAX_ENTRIES: usize = 200;
/// The latest entries are never merged, because a transition can still revise them.
const REVISABLE_ENTRIES: usize = 8;

/// The number of days since the Unix epoch, in UTC.
pub type DayNumber = u64;

/// The part of a log that lies in one day. Each list is oldest first. This is a stored format.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Day {
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub(crate) entries: Vec<Entry>,
    /// The periods in which a transition proves an outage, whatever the verdict was then.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub(crate) late: Vec<Range<Ms>>,
    /// The periods in which no replica of a release up to 0.10.0 evaluated the monitor.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub(crate) gaps: Vec<Range<Ms>>,
    /// The occurrences of planned maintenance.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub(crate) maintenance: Vec<Range<Ms>>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub(crate) faults: Vec<Fault>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub(crate) measurements: Vec<Measurement>,
}

impl Head {
    /// Returns the days that have a row.
    pub fn days(&self) -> impl Iterator<Item = DayNumber> {
        self.days.union(&self.other_days).copied()
    }

    /// Returns the days from which a period can be read or changed.
    #[must_use]
    pub fn days_for(&self, period: &Range<Ms>, steps: &ClockSteps, now: Ms) -> BTreeSet<DayNumber> {
        let is_out_of_order = self.days.last().is_some_and(|last| *last > now / DAY);
        if self.run != steps.present() || is_out_of_order {
            return self.days().collect();
        }

        let within = period.start / DAY..=period.end / DAY;
        let mut days = BTreeSet::from_iter(self.days().filter(|day| within.contains(day)));
        days.extend(self.days.range(..within.start()).next_back());
        days.extend(self.days.range(within.end() + 1..).next());
        // The next entry depends on the latest ones.
        days.extend(self.days.iter().rev().take(2));
        days
    }

    /// Removes the days that no period after `oldest` needs, and returns them.
    pub fn expire(&mut self, oldest: Ms) -> Vec<DayNumber> {
        let first = oldest / DAY;
        let mut expired = Vec::from_iter(self.days.extract_if(..first, |_| true));
        // The last of them has the state in which the period begins.
        self.days.extend(expired.pop());
        expired.extend(self.other_days.extract_if(..first, |_| true));
        expired
    }
}

impl Log {
    /// Joins a head and some of its days, which must be in order.
    #[must_use]
    pub fn new<'a>(head: Head, days: impl IntoIterator<Item = &'a Day>) -> Self {
        let mut body = Day::default();
        for day in days {
            body.entries.extend_from_slice(&day.entries);
            body.late.extend_from_slice(&day.late);
            body.gaps.extend_from_slice(&day.gaps);
            body.maintenance.extend_from_slice(&day.maintenance);
            body.faults.extend_from_slice(&day.faults);
            body.measurements.extend_from_slice(&day.measurements);
        }
        Self { head, body }
    }

    /// Returns the rows that replace the days that were `read`, and the head that lists them.
    #[must_use]
    pub fn into_rows(
        self,
        read: &BTreeSet<DayNumber>,
        now: Ms,
    ) -> (Head, BTreeMap<DayNumber, Day>) {
        let Self { mut head, body } = self;
        let mut rows = BTreeMap::<DayNumber, Day>::new();
        for entry in body.entries {
            rows.entry(entry.from / DAY)
                .or_default()
                .entries
                .push(entry);
        }
        for (day, part) in body.late.iter().flat_map(by_day) {
            rows.entry(day).or_default().late.push(part);
        }
        for (day, part) in body.gaps.iter().flat_map(by_day) {
            rows.entry(day).or_default().gaps.push(part);
        }
        for (day, part) in body.maintenance.iter().flat_map(by_day) {
            rows.entry(day).or_default().maintenance.push(part);
        }
        for fault in body.faults {
            for (day, period) in by_day(&fault.period) {
                rows.entry(day).or_default().faults.push(Fault {
                    period,
                    ..fault.clone()
                });
            }
        }
        for measurement in body.measurements {
            for (day, period) in by_day(&measurement.period) {
                let part = Measurement {
                    period,
                    ..measurement.clone()
                };
                rows.entry(day).or_default().measurements.push(part);
            }
        }
        if let Some(today) = rows.get_mut(&(now / DAY)) {
            today.cap();
        }

        head.days.retain(|day| !read.contains(day));
        head.other_days.retain(|day| !read.contains(day));
        for (day, row) in &rows {
            let list = if row.entries.is_empty() {
                &mut head.other_days
            } else {
                &mut head.days
            };
            list.insert(*day);
        }
        (head, rows)
    }
}

fn by_day(period: &Range<Ms>) -> impl Iterator<Item = (DayNumber, Range<Ms>)> + use<> {
    let (start, end) = (period.start, period.end);
    let days = start / DAY..end.div_ceil(DAY);
    let parts = days.map(move |day| (day, start.max(day * DAY)..end.min((day + 1) * DAY)));
    parts.filter(|(_, part)| !part.is_empty())
}

impl Day {
    /// Merges the closest entries of the same state until the day is within its limit. The entries
    /// between them move, so the time in each state stays the same.
    fn cap(&mut self) {
        let entries = &mut self.entries;
        while entries.len() > MAX_ENTRIES {
            let settled = entries.len() - REVISABLE_ENTRIES;
            let pairs = (1..settled).filter_map(|second| {
                let is_same = |first: &usize| entries[*first].service == entries[second].service;
                Some(((0..second).rfind(is_same)?, second))
            });
            let length = |&(first, second): &(usize, usize)| {
                entries[second + 1].from.saturating_sub(entries[first].from)
            };
            let Some((first, second)) = pairs.min_by_key(length) else {
                break;
            };

            let moved = entries[second + 1]
                .from
                .saturating_sub(entries[second].from);
            for entry in &mut entries[first + 1..second] {
                *entry = Entry::new(entry.at + moved, entry.from + moved, entry.service);
            }
            entries.remove(second);
            entries.dedup_by_key(|entry| entry.service);
        }

        let faults = &mut self.faults;
        while faults.len() > MAX_ENTRIES {
            let distance = |second: &usize| {
                faults[*second]
                    .period
                    .start
                    .saturating_sub(faults[second - 1].period.end)
            };
            let second = (1..faults.len()).min_by_key(distance).unwrap_or(1);
            let merged = faults.remove(second);
            faults[second - 1].period.end = merged.period.end;
            faults[second - 1].regions.extend(merged.regions);
        }
    }
}
