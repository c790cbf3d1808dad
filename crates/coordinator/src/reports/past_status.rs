//! Collects what is stored about a monitor around one time.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

use alerting::{PastFacts, PastProbe};
use api_types::{PastRegion, PastStatus, PastVerdict};
use model::verdict::Verdict;
use model::{MonitorId, Outcome};
use record::{Service, Source, Timeline};
use store::{DynStore, PIECE_MS, StoreError};
use verdict::{Ms, Transition};
use window::{Counted, Rollup};

use super::totals::{Cover, by_region};
use crate::control::transitions;
use crate::history::probes::{EvidenceCursor, Stored};
use crate::history::rollups::Rollups;
use crate::incidents::Incidents;
use crate::record::{Audience, Record};

/// Probes are read this far beyond the window, to find the ends of a failure.
const MARGIN: Ms = 600_000;
/// An agent stops probing after this long without a coordinator.
const MAX_BACKLOG_AGE: Ms = 8 * record::DAY;

/// The results by region.
type Totals = BTreeMap<String, Rollup>;

/// The sources of an answer.
pub(crate) struct PastReader<'a> {
    pub(crate) store: &'a DynStore,
    pub(crate) rollups: &'a Rollups,
    pub(crate) incidents: &'a Incidents,
    pub(crate) record: &'a Record,
    /// The monitors to which the reader's key is restricted.
    pub(crate) allowed: Option<&'a BTreeSet<String>>,
    pub(crate) now: Ms,
}

impl PastReader<'_> {
    /// Explains the failure that is nearest to `at`, and at most `within` away. Returns `None` if the
    /// name then belonged to a server that the reader may not see.
    pub(crate) async fn read(
        &self,
        monitor: &MonitorId,
        outage_span: Ms,
        at: Ms,
        within: Ms,
    ) -> Result<Option<PastStatus>, StoreError> {
        let around = at.saturating_sub(within + MARGIN)..at + within + MARGIN;
        let timeline = self
            .record
            .timeline(monitor, &around, Audience::of_key(self.allowed))
            .await?;
        let first = timeline.visible_from();
        if at < first {
            return Ok(None);
        }
        let window = at.saturating_sub(within).max(first)..(at + within).min(self.now);
        let wider = around.start.max(first)..window.end + MARGIN;

        // A backlog can have arrived at any later time.
        let mut spans = timeline.within(&wider);
        let has_backlog = spans
            .any(|(_, span)| span.source != Source::Verdict || span.service == Service::Unseen);
        let arrived_by = if has_backlog {
            self.now
        } else {
            wider.end + MARGIN
        };
        let mut probes = self.probes(monitor, &wider, arrived_by).await?;
        let is_beyond_retention =
            at + Ms::from(self.rollups.retention.evidence_hours) * PIECE_MS < self.now;
        if is_beyond_retention && probes.first().is_some_and(|oldest| oldest.at > at) {
            // The probes that remain would point at a later failure.
            probes.clear();
        }

        let expired = self
            .expired_totals(monitor, &window, first, &probes, is_beyond_retention)
            .await?;
        let details_expired = expired.is_some();
        let (counted, totals) =
            expired.unwrap_or_else(|| (window.clone(), count(&probes, &window)));

        let (mut transitions, transitions_evicted) =
            transitions::since(self.store, monitor, 0).await?;
        let steps = self.record.gaps().steps;
        steps.truncate(&mut transitions, at, self.now);

        let facts = PastFacts {
            monitor: monitor.to_string(),
            at,
            window,
            probes,
            details_expired,
            regions: totals.into_iter().filter_map(region).collect(),
            recorded: recorded(&timeline, at, transitions.first()),
            is_false_alarm: timeline
                .at(at)
                .is_some_and(|span| span.source == Source::FalseAlarm),
            transitions,
            transitions_evicted,
            gaps: timeline.gaps(&around).collect(),
            incidents: self
                .incidents
                .routed(monitor.as_str(), &wider, self.allowed)
                .await?,
            outage_span,
        };
        let mut status = facts.explain();
        if details_expired {
            status.from = api_types::Time::from_unix_ms(counted.start);
            status.to = api_types::Time::from_unix_ms(counted.end);
        }
        Ok(Some(status))
    }

    /// Returns the rollups around a window and the time that they cover, if its single probes have expired.
    async fn expired_totals(
        &self,
        monitor: &MonitorId,
        window: &Range<Ms>,
        visible_from: Ms,
        probes: &[PastProbe],
        is_beyond_retention: bool,
    ) -> Result<Option<(Range<Ms>, Totals)>, StoreError> {
        if probes.iter().any(|probe| window.contains(&probe.at)) {
            return Ok(None);
        }
        let cover = Cover::of(window, &[], self.rollups, self.now);
        let totals = by_region(&cover.read(self.store, monitor, visible_from).await?);
        // A disk limit can delete probes early.
        let has_expired = is_beyond_retention
            || probes.is_empty() && totals.values().any(|total| total.uptime().is_some());
        Ok(has_expired.then(|| (cover.period().unwrap_or_else(|| window.clone()), totals)))
    }

    async fn probes(
        &self,
        monitor: &MonitorId,
        period: &Range<Ms>,
        arrived_by: Ms,
    ) -> Result<Vec<PastProbe>, StoreError> {
        let mut probes = Vec::new();
        let visit = |record: Stored<'_>| {
            let (Stored::Probe(probe) | Stored::Confirmation(probe)) = record else {
                return;
            };
            let is_failure = matches!(probe.outcome, Outcome::Failed(_));
            if period.contains(&probe.at_ms)
                && (is_failure || matches!(probe.outcome, Outcome::Ok | Outcome::Degraded { .. }))
            {
                probes.push(PastProbe {
                    at: probe.at_ms,
                    agent: probe.from.agent.clone(),
                    region: probe.from.region.to_ascii_lowercase(),
                    failure: if is_failure {
                        probe.outcome.reason()
                    } else {
                        None
                    },
                });
            }
        };
        EvidenceCursor::new(period.start)
            .read(
                self.store,
                monitor,
                arrived_by.min(period.end + MAX_BACKLOG_AGE),
                visit,
            )
            .await?;

        probes.sort_by_key(|probe| probe.at);
        Ok(probes)
    }
}

fn count(probes: &[PastProbe], window: &Range<Ms>) -> Totals {
    let mut totals = Totals::new();
    for probe in probes.iter().filter(|probe| window.contains(&probe.at)) {
        let total = totals.entry(probe.region.clone()).or_default();
        total.count(probe.failure.map_or(Counted::Ok, Counted::Failed));
    }
    totals
}

/// Returns the state at a time, unless the monitor's transitions have it. `oldest` is the first of those.
fn recorded(timeline: &Timeline, at: Ms, oldest: Option<&Transition>) -> Option<PastVerdict> {
    let span = timeline.at(at)?;
    let why = match span.source {
        Source::LateResults => "Results that arrived late show this state",
        Source::Plan => "Maintenance was planned for this time",
        Source::Correction => "A person has corrected this time",
        Source::Verdict if oldest.is_none_or(|oldest| oldest.at > at) => {
            "The details of this verdict are no longer stored"
        }
        Source::Verdict if span.at > at => "The probes had this state before the verdict followed",
        Source::Verdict | Source::FalseAlarm => return None,
    };
    let verdict = match span.service {
        Service::Up => Verdict::Up,
        Service::Degraded => Verdict::Degraded,
        Service::Partial => Verdict::Regional,
        Service::Down => Verdict::Outage,
        Service::Maintenance => Verdict::Maintenance,
        Service::Unseen if span.at > at => Verdict::Unknown,
        Service::Unseen | Service::Unmonitored => return None,
    };
    Some(PastVerdict {
        verdict: verdict.into(),
        since: api_types::Time::from_unix_ms(timeline.state_since(at)?),
        why: why.to_owned(),
    })
}

fn region((region, total): (String, Rollup)) -> Option<PastRegion> {
    let mut seen = PastRegion {
        region,
        succeeded: 0,
        failed: 0,
        reasons: Vec::new(),
    };
    for (result, count) in total.results {
        if let Counted::Failed(reason) = result {
            seen.failed += count;
            seen.reasons.push(reason.to_string());
        } else if result.is_up() == Some(true) {
            seen.succeeded += count;
        }
    }
    (seen.succeeded + seen.failed > 0).then_some(seen)
}
