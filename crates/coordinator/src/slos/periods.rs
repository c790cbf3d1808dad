//! Finds what a monitor's record and verdict mean for a probe.

use std::collections::HashMap;
use std::ops::Range;

use alerting::{MAX_LEAD_IN, Origin, period};
use model::MonitorId;
use model::verdict::Verdict;
use record::{DAY, Exclusion, Source, Span, Timeline};
use slo::Period;
use store::{DynStore, MAX_TRANSITIONS, StoreError};
use verdict::{Ms, Transition};

use super::Sources;
use crate::control::transitions;
use crate::record::Audience;
use crate::status::summaries::Summary;

/// Number of transitions that are read first. They nearly always reach back far enough.
const FIRST_READ: usize = 4;
/// The record and the stored evidence can date the same probe differently by up to this much.
const DATING_ERROR: Ms = 1000;

/// Reads and caches the transitions of monitors during one scan.
#[derive(Debug, Default)]
pub(super) struct Periods {
    /// The limit of the last read and the transitions that it returned, newest first.
    monitors: HashMap<String, (usize, Vec<Transition>)>,
    /// The timelines, each with the time from which it is valid.
    timelines: HashMap<String, (Ms, Timeline)>,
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
        sources: &Sources,
        monitor: &str,
        time: &Range<Ms>,
    ) -> Result<bool, StoreError> {
        let timeline = self.timeline(sources, monitor, time.start).await?;
        if timeline.within(time).nth(1).is_some() {
            return Ok(false);
        }
        let affecting = time.start..time.end + MAX_LEAD_IN;
        let known = self.read(&sources.store, monitor, time.start).await?;
        Ok(!known
            .iter()
            .any(|transition| affecting.contains(&transition.at)))
    }

    /// Returns what the state of the monitor, which is in `shard`, meant for a probe.
    /// `is_late` is set if its result came in a backlog.
    pub(super) async fn of(
        &mut self,
        sources: &Sources,
        monitor: &str,
        shard: u16,
        current: &Summary,
        origin: Origin<'_>,
        is_late: bool,
    ) -> Result<Period, StoreError> {
        // These verdicts need no details, so a mass outage does not cause a read for each monitor.
        let at = origin.at;
        if current.since <= at && !sources.record.may_differ_from_verdict(monitor, shard, at) {
            if current.verdict == Verdict::Up {
                return Ok(Period::Normal);
            } else if current.verdict == Verdict::Outage {
                return Ok(Period::PagedOutage);
            }
        }

        let known = self.read(&sources.store, monitor, at).await?;
        let by_verdict = period(known, current.since, origin);
        let timeline = self.timeline(sources, monitor, at).await?;
        let exclusion = |at: Ms| timeline.at(at).and_then(Span::exclusion);
        let is_filled = timeline
            .at(at)
            .is_some_and(|span| span.source == Source::LateResults);
        // A timely failure before its verdict stays revisable, because it can still lead to an outage.
        let is_regional =
            (is_filled || is_late) && timeline.is_regional(&origin.witness.region, at);
        Ok(match (exclusion(at), by_verdict) {
            (Some(Exclusion::Maintenance), _) => Period::Maintenance,
            (Some(Exclusion::FalseAlarm), _) => Period::FalseAlarm,
            _ if exclusion(at + DATING_ERROR) == Some(Exclusion::FalseAlarm) => Period::FalseAlarm,
            (None, Period::Normal | Period::Maintenance) if is_regional => Period::Regional,
            (None, _) if is_filled && is_regional => Period::Regional,
            (None, Period::Maintenance) => Period::Normal,
            (None, Period::Regional) if is_filled => Period::Normal,
            (None, period) => period,
        })
    }

    /// Returns a timeline that is valid from `at` on.
    async fn timeline(
        &mut self,
        sources: &Sources,
        monitor: &str,
        at: Ms,
    ) -> Result<&Timeline, StoreError> {
        let (valid_from, timeline) = self
            .timelines
            .entry(monitor.to_owned())
            .or_insert_with(|| (Ms::MAX, Timeline::default()));
        if at < *valid_from {
            let (id, from) = (
                monitor.parse().map_err(StoreError::permanent)?,
                at - at % DAY,
            );
            *timeline = sources
                .record
                .timeline(&id, &(from..Ms::MAX), Audience::Unrestricted)
                .await?;
            *valid_from = from;
        }
        Ok(timeline)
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
