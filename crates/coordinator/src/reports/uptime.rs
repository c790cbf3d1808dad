//! Builds each monitor's part of an uptime report.

use std::collections::BTreeSet;
use std::ops::Range;
use std::time::Duration;

use api_types::{
    MonitorReport, RegionLatency, ReportCorrection, ReportCorrectionKind, ReportLatency, Time,
};
use model::MonitorId;
use record::{Correction, Service, Timeline};
use store::{DynStore, StoreError};
use verdict::Ms;
use window::Rollup;

use super::probe_success::ProbeSuccess;
use super::totals::{Bucket, Cover, by_region};
use crate::history::grades::Grading;
use crate::history::rollups::Rollups;
use crate::record::annotations::StoredCorrection;
use crate::record::{Audience, History, Record};

/// The period of a report, and the one that it is compared with.
pub(crate) struct Periods {
    pub(crate) current: Range<Ms>,
    pub(crate) previous: Range<Ms>,
}

/// Reads the monitors of one report.
pub(crate) struct UptimeReader<'a> {
    pub(crate) store: &'a DynStore,
    pub(crate) rollups: &'a Rollups,
    pub(crate) record: &'a Record,
    pub(crate) corrections: Vec<StoredCorrection>,
    pub(crate) audience: Audience,
    pub(crate) periods: &'a Periods,
    pub(crate) now: Ms,
}

/// What the record and the rollups have about one name.
pub(crate) struct Reading {
    /// Without the SLOs.
    pub(crate) report: MonitorReport,
    /// Whether the name had a monitor during the period.
    pub(crate) existed: bool,
}

impl UptimeReader<'_> {
    pub(crate) async fn read(
        &self,
        monitor: &MonitorId,
        grading: &Grading,
    ) -> Result<Reading, StoreError> {
        let period = &self.periods.current;
        let both = self.periods.previous.start..period.end;
        let history = self.record.history(monitor, &both).await?;
        let timeline = self.record.timeline_of(&history, self.audience);

        let [buckets, previous] = self.buckets(monitor, &timeline).await?;
        let success = ProbeSuccess::count(&buckets, grading, &timeline, period, self.now);
        let (current, previous) = (by_region(&buckets), by_region(&previous));
        let names = BTreeSet::from_iter(current.keys().chain(previous.keys()));
        let regions = names.into_iter().map(|region| RegionLatency {
            region: region.clone(),
            current: current.get(region).and_then(latency),
            previous: previous.get(region).and_then(latency),
            availability_percent: current
                .get(region)
                .and_then(|_| timeline.region_totals(region, period).uptime_percent()),
            probe_success_percent: success.region_percent(region),
        });

        let report = MonitorReport {
            monitor: monitor.to_string(),
            current: timeline.availability(period),
            previous: timeline.availability(&self.periods.previous),
            outages: timeline
                .outages(period)
                .into_iter()
                .map(Into::into)
                .collect(),
            regions: regions.collect(),
            notes: notes(&history, both.start),
            probe_success_percent: success.percent(),
            slos: Vec::new(),
            corrections: self.corrections(monitor, timeline.visible_from()),
        };
        let existed = timeline
            .within(period)
            .any(|(_, span)| span.service != Service::Unmonitored);
        Ok(Reading { report, existed })
    }

    /// Returns the rollups of the period, and then of the previous period.
    async fn buckets(
        &self,
        monitor: &MonitorId,
        timeline: &Timeline,
    ) -> Result<[Vec<Bucket>; 2], StoreError> {
        let Periods { current, previous } = self.periods;
        let visible_from = timeline.visible_from();
        let exclusions = timeline.exclusions(current).into_iter();
        let ends = exclusions.flat_map(|(part, _)| [part.start, part.end]);
        let cuts = Vec::from_iter(std::iter::once(visible_from).chain(ends));

        let current = Cover::of(current, &cuts, self.rollups, self.now);
        let boundary = current.period().map_or(previous.end, |period| period.start);
        let previous = Cover::of(&(previous.start..boundary), &cuts, self.rollups, self.now);
        Ok([
            current.read(self.store, monitor, visible_from).await?,
            previous.read(self.store, monitor, visible_from).await?,
        ])
    }

    fn corrections(&self, monitor: &MonitorId, visible_from: Ms) -> Vec<ReportCorrection> {
        let start = self.periods.current.start.max(visible_from);
        let overlapping = self.corrections.iter().filter(|correction| {
            correction.period.start.max(start) < correction.period.end.min(self.periods.current.end)
                && correction.monitors.contains(monitor.as_str())
        });
        let mut listed = Vec::from_iter(overlapping.map(|correction| ReportCorrection {
            id: correction.id.clone(),
            kind: match correction.kind {
                Correction::Maintenance => ReportCorrectionKind::Maintenance,
                Correction::Outage => ReportCorrectionKind::Outage,
            },
            from: Time::from_unix_ms(correction.period.start.max(visible_from)),
            to: Time::from_unix_ms(correction.period.end),
            author: correction.author.clone(),
            reason: correction.reason.clone(),
            declared_at: Time::from_unix_ms(correction.at),
        }));
        listed.sort_by_key(|correction| correction.from);
        listed
    }
}

/// Returns what limits the figures from `start` on.
fn notes(history: &History, start: Ms) -> Vec<String> {
    let oldest = history.truncated_at().filter(|at| *at > start);
    let eviction = oldest.map(Time::from_unix_ms).map(|at| {
        format!("The states before {at:.0} are no longer stored, and count as unobserved.")
    });
    let deleted_at = history.deleted_at().map(Time::from_unix_ms);
    let deletion = deleted_at.map(|at| format!("The monitor was deleted at {at:.0}."));
    eviction.into_iter().chain(deletion).collect()
}

fn latency(rollup: &Rollup) -> Option<ReportLatency> {
    let ms = |quantile| {
        let duration = Duration::from_micros(rollup.duration.quantile(quantile)?);
        Some((duration.as_secs_f64() * 10_000.0).round() / 10.0)
    };
    Some(ReportLatency {
        p50_ms: ms(0.5)?,
        p95_ms: ms(0.95)?,
        samples: rollup.duration.count(),
    })
}
