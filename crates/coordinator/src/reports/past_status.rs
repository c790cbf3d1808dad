//! Collects what is stored about a monitor around one time.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

use alerting::internal::{PastFacts, PastProbe};
use api_types::internal::{PastRegion, PastStatus};
use model::{Monitor, MonitorId, Outcome};
use store::{DynStore, PIECE_MS, StoreError};
use verdict::Ms;
use window::{Counted, Rollup};

use super::totals::Cover;
use crate::base::clock::duration_ms;
use crate::control::transitions;
use crate::history::probes::{EvidenceCursor, Stored};
use crate::history::rollups::Rollups;
use crate::incidents::Incidents;
use crate::record::Record;

/// Probes are read this far beyond the window, to find the ends of a failure.
const MARGIN: Ms = 600_000;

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
    /// Explains the failure that is nearest to `at`, and at most `within` away.
    pub(crate) async fn read(
        &self,
        monitor: &Monitor,
        at: Ms,
        within: Ms,
    ) -> Result<PastStatus, StoreError> {
        let window = at.saturating_sub(within)..(at + within).min(self.now);
        let wider = window.start.saturating_sub(MARGIN)..window.end + MARGIN;
        let mut probes = self.probes(&monitor.id, &wider).await?;
        let is_beyond_retention =
            at + Ms::from(self.rollups.retention.evidence_hours) * PIECE_MS < self.now;
        if is_beyond_retention && probes.first().is_some_and(|oldest| oldest.at > at) {
            // The probes that remain would point at a later failure.
            probes.clear();
        }

        let mut totals = BTreeMap::<String, Rollup>::new();
        for probe in probes.iter().filter(|probe| window.contains(&probe.at)) {
            totals
                .entry(probe.region.clone())
                .or_default()
                .count(probe.failure.map_or(Counted::Ok, Counted::Failed));
        }

        let mut counted = window.clone();
        let mut details_expired = false;
        if totals.is_empty() {
            let cover = Cover::of(&window, self.rollups, self.now);
            totals = cover.read(self.store, &monitor.id).await?;
            counted = cover.period().unwrap_or(counted);
            // A disk limit can delete probes early.
            details_expired = is_beyond_retention
                || probes.is_empty() && totals.values().any(|total| total.uptime().is_some());
            if !details_expired {
                totals.clear();
            }
        }

        let gaps = self.record.gaps();
        let (mut transitions, transitions_evicted) =
            transitions::since(self.store, &monitor.id, 0).await?;
        gaps.steps.truncate(&mut transitions, at, self.now);

        let facts = PastFacts {
            monitor: monitor.id.to_string(),
            at,
            window,
            probes,
            details_expired,
            regions: totals.into_iter().filter_map(region).collect(),
            transitions,
            transitions_evicted,
            gaps: gaps.all(self.now).collect(),
            incidents: self
                .incidents
                .routed(monitor.id.as_str(), &wider, self.allowed)
                .await?,
            outage_span: duration_ms(monitor.spec.policy.least_span()),
        };
        let mut status = facts.explain();
        if details_expired {
            status.from = api_types::Time::from_unix_ms(counted.start);
            status.to = api_types::Time::from_unix_ms(counted.end);
        }
        Ok(status)
    }

    async fn probes(
        &self,
        monitor: &MonitorId,
        period: &Range<Ms>,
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
            .read(self.store, monitor, period.end + MARGIN, visit)
            .await?;

        probes.sort_by_key(|probe| probe.at);
        Ok(probes)
    }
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
