//! The settings and monitors that an SLO had in the past, and the periods that it must count again.

use std::collections::BTreeMap;
use std::ops::Range;

use serde::{Deserialize, Serialize};

use crate::recount::{Buckets, Recount};
use crate::{Criteria, DAY, HOUR, Level, Month};

/// The end of a selection that still lasts.
const OPEN: u64 = u64::MAX;

/// What an SLO promises, and how it counts a probe. This is a stored format.
#[derive(Debug, Clone, Copy, Default, PartialEq, Serialize, Deserialize)]
pub struct Terms {
    /// The objective, in percent.
    pub objective: f64,
    /// How a probe is counted.
    pub criteria: Criteria,
}

/// The dated settings of one SLO. Times are in seconds since the Unix epoch. This is a stored format.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct Past {
    /// When each of the terms began, oldest first. The first also apply to all earlier time.
    terms: Vec<(u64, Terms)>,
    /// When the results of each monitor were counted, oldest first. The first selection also applies
    /// to all earlier time. `None` until it is recorded.
    selections: Option<BTreeMap<String, Vec<Range<u64>>>>,
    /// The periods that remain to be counted again, in order. The first may be in progress.
    recounts: Vec<Recount>,
}

impl Past {
    /// Records the present terms. Returns `true` if they have changed. Other criteria cause the
    /// rolling window to be counted again.
    pub fn set_terms(&mut self, terms: Terms, now: u64) -> bool {
        let latest = self.terms.last();
        if latest.is_some_and(|(_, latest)| *latest == terms) {
            return false;
        }

        // The clock may have been set back.
        let since = latest.map_or(now, |(since, _)| now.max(*since));
        if latest.is_some_and(|(_, latest)| latest.criteria != terms.criteria) {
            self.push(
                oldest_hour(now)..Level::Hour.start(now) + HOUR,
                Buckets::Window,
            );
        }
        self.terms.push((since, terms));
        let oldest = oldest_report(now);
        let expired = self.terms.partition_point(|(since, _)| *since <= oldest);
        self.terms.drain(..expired.saturating_sub(1));
        true
    }

    /// Returns the terms that applied at the end of a period, or `None` if none were recorded.
    #[must_use]
    pub fn terms_before(&self, end: u64) -> Option<Terms> {
        let begun = self.terms.partition_point(|(since, _)| *since < end);
        let (_, terms) = self.terms.get(begun.saturating_sub(1))?;
        Some(*terms)
    }

    /// Returns the start of the first month that has the present criteria.
    #[must_use]
    pub fn criteria_since(&self) -> u64 {
        let mut changes = self.terms.array_windows();
        let latest = changes.rfind(|[(_, old), (_, new)]| old.criteria != new.criteria);
        latest.map_or(0, |[_, (since, _)]| {
            Month::containing(*since).seconds().start
        })
    }

    /// Returns the start of the first day whose hours are retained, and have the day's criteria.
    pub(crate) fn hours_since(&self, now: u64) -> u64 {
        oldest_hour(now).max(self.criteria_since())
    }

    /// Records the monitors, in name order, whose results count from now on. Returns `true` if they
    /// have changed.
    pub fn set_monitors(&mut self, selected: &[String], now: u64) -> bool {
        let mut is_changed = self.selections.is_none();
        let since = if is_changed { 0 } else { now };
        let selections = self.selections.get_or_insert_default();
        selections.retain(|monitor, periods| {
            if let Some(last) = periods.last_mut()
                && last.end == OPEN
                && selected.binary_search(monitor).is_err()
            {
                // Results of this very second may have been counted.
                last.end = now + 1;
                is_changed = true;
            }
            periods.retain(|period| period.end > oldest_report(now));
            !periods.is_empty()
        });
        for monitor in selected {
            let periods = selections.entry(monitor.clone()).or_default();
            if periods.last().is_none_or(|last| last.end != OPEN) {
                periods.push(since..OPEN);
                is_changed = true;
            }
        }
        is_changed
    }

    /// Returns every monitor that the SLO has selected since a time, in name order.
    pub fn monitors_since(&self, start: u64) -> impl Iterator<Item = &String> {
        let all = self.selections.iter().flat_map(BTreeMap::keys);
        all.filter(move |monitor| self.selected(monitor, &(start..OPEN)))
    }

    /// Returns whether the SLO selected a monitor at any point of `time`.
    #[must_use]
    pub fn selected(&self, monitor: &str, time: &Range<u64>) -> bool {
        let periods = self.selections.as_ref().and_then(|all| all.get(monitor));
        let mut periods = periods.into_iter().flatten();
        periods.any(|period| period.start < time.end && time.start < period.end)
    }

    /// Plans to count the time before a new SLO, from the month in which its window starts.
    pub fn count_from_start(&mut self, now: u64) {
        let start = Month::containing(oldest_hour(now)).seconds().start;
        self.count_again(start..now + 1, now);
    }

    /// Plans to count a period again, also in finished months.
    pub fn count_again(&mut self, time: Range<u64>, now: u64) {
        let start = time.start.max(oldest_report(now));
        let end = time.end.min(now + 1);
        if start >= end {
            return;
        }

        let hours = Level::Hour.start(start).max(oldest_hour(now))..end.next_multiple_of(HOUR);
        self.push(hours, Buckets::Window);

        // These days cannot be summed from hours, which have expired or have other criteria.
        let summed_from = self.hours_since(now);
        let mut days = Level::Day.start(start)..end.next_multiple_of(DAY).min(summed_from);
        while !days.is_empty() {
            let month_end = Month::containing(days.start).seconds().end;
            self.push(days.start..days.end.min(month_end), Buckets::Days);
            days.start = month_end;
        }
    }

    fn push(&mut self, time: Range<u64>, buckets: Buckets) {
        let recount = Recount { time, buckets };
        let mut waiting = self.recounts.iter().skip(1);
        if !recount.time.is_empty() && !waiting.any(|other| *other == recount) {
            self.recounts.push(recount);
        }
    }

    /// Returns the period that must be counted again first.
    #[must_use]
    pub fn next_recount(&self) -> Option<&Recount> {
        self.recounts.first()
    }

    /// Removes the result of [`Self::next_recount`].
    pub fn finish_recount(&mut self) {
        if !self.recounts.is_empty() {
            self.recounts.remove(0);
        }
    }
}

/// Returns the start of the oldest day that a series retains.
const fn oldest_report(now: u64) -> u64 {
    now.saturating_sub(Level::Day.capacity() as u64 * DAY)
}

/// Returns the start of the oldest day of which a series retains every hour. Both rolling windows
/// start later.
const fn oldest_hour(now: u64) -> u64 {
    Level::Day.start(now.saturating_sub(30 * DAY))
}
