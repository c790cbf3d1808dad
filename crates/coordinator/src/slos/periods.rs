//! Finds the verdict that a monitor had when a probe started.

use std::collections::HashMap;
use std::ops::Range;

use alerting::internal::{MAX_LEAD_IN, Origin, period};
use model::MonitorId;
use model::verdict::Verdict;
use slo::Period;
use store::{DynStore, MAX_TRANSITIONS, StoreError};
use verdict::{Ms, Transition};

use super::Sources;
use crate::control::transitions;
use crate::status::summaries::Summary;

/// Number of transitions that are read first. They nearly always reach back far enough.
const FIRST_READ: usize = 4;

/// Reads and caches the transitions of monitors during one scan.
#[derive(Debug, Default)]
pub(super) struct Periods {
    /// The limit of the last read and the transitions that it returned, newest first.
    monitors: HashMap<String, (usize, Vec<Transition>)>,
}

impl Periods {
    /// Reads the transitions of the monitors whose verdict has changed since their oldest failure.
    pub(super) async fn after_failures(
        sources: &Sources,
        oldest_failures: Vec<(String, Ms)>,
    ) -> Result<Self, StoreError> {
        let mut periods = Self::default();
        for (monitor, oldest) in oldest_failures {
            let row = sources.status.summaries().get(&monitor);
            let has_changed = row.is_some_and(|row| {
                row.summary.verdict != Verdict::Up || row.summary.since > oldest
            });
            if has_changed {
                periods.read(&sources.store, &monitor, oldest).await?;
            }
        }
        Ok(periods)
    }

    /// Returns whether [`Self::of`] gives an agent the same period throughout `time`.
    pub(super) async fn is_steady(
        &mut self,
        store: &DynStore,
        monitor: &str,
        time: &Range<Ms>,
    ) -> Result<bool, StoreError> {
        let affecting = time.start..time.end + MAX_LEAD_IN;
        let known = self.read(store, monitor, time.start).await?;
        Ok(!known
            .iter()
            .any(|transition| affecting.contains(&transition.at)))
    }

    /// Returns what the monitor's verdict meant for a probe.
    pub(super) async fn of(
        &mut self,
        store: &DynStore,
        monitor: &str,
        current: &Summary,
        origin: Origin<'_>,
    ) -> Result<Period, StoreError> {
        // These verdicts need no details, so a mass outage does not cause a read for each monitor.
        if current.since <= origin.at {
            if current.verdict == Verdict::Up {
                return Ok(Period::Normal);
            } else if current.verdict == Verdict::Outage {
                return Ok(Period::PagedOutage);
            }
        }
        let known = self.read(store, monitor, origin.at).await?;
        Ok(period(known, current.since, origin))
    }

    /// Returns a monitor's transitions, newest first, back to at least the one that applied `at`.
    pub(super) async fn read(
        &mut self,
        store: &DynStore,
        monitor: &str,
        at: Ms,
    ) -> Result<&[Transition], StoreError> {
        let id: MonitorId = monitor.parse().map_err(StoreError::permanent)?;
        let (limit, known) = self.monitors.entry(monitor.to_owned()).or_default();
        while known.len() == *limit
            && *limit < MAX_TRANSITIONS
            && known.last().is_none_or(|oldest| oldest.at > at)
        {
            *limit = (*limit * 8).clamp(FIRST_READ, MAX_TRANSITIONS);
            let rows = transitions::recent(store, &id, *limit).await?.into_iter();
            *known = rows.map(|(_, transition)| transition).collect();
        }
        Ok(known)
    }

    /// Returns the transitions that have been read, or `None` if none were needed.
    pub(super) fn transitions(&self, monitor: &str) -> Option<&[Transition]> {
        self.monitors.get(monitor).map(|(_, known)| &known[..])
    }

    /// Returns whether a probe that [`Self::of`] has seen started shortly before the first verdict.
    pub(super) fn precedes_first_verdict(&self, monitor: &str, at: Ms) -> bool {
        let first = self.transitions(monitor).and_then(<[_]>::last);
        first.is_some_and(|first| (1..=MAX_LEAD_IN).contains(&first.at.saturating_sub(at)))
    }
}
