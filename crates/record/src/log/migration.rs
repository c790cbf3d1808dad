//! Takes over the history from before the record existed, without changing its figures.

use std::ops::Range;

use assessment::Assessment;
use serde::Deserialize;
use verdict::{Ms, Transition};

use super::{Day, Entry, Head, Log};
use crate::{Gaps, Service};

const PAGE_LOG_CAPACITY: usize = 2000;

/// The log that releases up to 0.10.0 store for each monitor of a status page.
#[derive(Debug, Deserialize)]
pub struct PageLog {
    #[serde(flatten)]
    head: Head,
    entries: Vec<Entry>,
    gaps: Gaps,
    late: Vec<(Ms, Range<Ms>)>,
}

impl PageLog {
    /// Returns the time of the oldest entry if the log is full, so that older ones may be lost.
    #[must_use]
    pub fn truncated_at(&self) -> Option<Ms> {
        (self.entries.len() >= PAGE_LOG_CAPACITY).then(|| self.entries[0].at)
    }
}

impl From<PageLog> for Log {
    fn from(old: PageLog) -> Self {
        let body = Day {
            entries: old.entries,
            late: old.late.into_iter().map(|(_, period)| period).collect(),
            gaps: old.gaps.all(0).collect(),
            ..Day::default()
        };
        Self {
            head: old.head,
            body,
        }
    }
}

impl Log {
    /// Declares that an earlier release has stored the transitions before `until`. Call this before they
    /// are applied, and [`Self::keep_figures`] afterwards.
    pub const fn begin_migration(&mut self, until: Ms) {
        self.head.kept_until = Some(until);
    }

    /// Makes the time before `until` keep the figures that an earlier release gave it. `latest` is the
    /// monitor's latest transition.
    ///
    /// In those releases, maintenance lasted as long as its verdict, and so did an outage without results.
    /// Failures of some requests did not lower uptime.
    pub fn keep_figures(&mut self, until: Ms, latest: Option<&Transition>) {
        let entries = &self.body.entries;
        let ends = entries.iter().skip(1).map(|next| next.from).chain([until]);
        let periods = entries.iter().zip(ends);
        let maintenance = periods.filter(|(entry, _)| entry.service == Service::Maintenance);
        let maintenance = maintenance.map(|(entry, end)| entry.from..end.min(until));
        self.body.maintenance = maintenance.collect();

        for entry in &mut self.body.entries {
            if entry.service == Service::Unseen && entry.at < until {
                entry.began = None;
            }
        }

        if let Some(latest) = latest {
            self.follow_fault(latest, &Assessment::of(latest));
        }
        let has_past = self.body.entries.first().is_some_and(|it| it.at < until);
        self.head.kept_until = has_past.then_some(until);
        self.head.unmeasured_since = self.head.fault.as_ref().map(|_| until);
    }
}
