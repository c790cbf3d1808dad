//! Builds each monitor's part of an uptime report.

use std::collections::BTreeSet;
use std::ops::Range;
use std::time::Duration;

use api_types::Time;
use api_types::internal::{MonitorReport, RegionLatency, ReportLatency};
use model::MonitorId;
use store::{DynStore, StoreError};
use verdict::Ms;
use window::Rollup;

use super::totals::Cover;
use crate::history::rollups::Rollups;
use crate::record::{Audience, Record};

/// The period of a report, and the one that it is compared with.
pub(crate) struct Periods {
    pub(crate) current: Range<Ms>,
    pub(crate) previous: Range<Ms>,
}

/// Reads the monitors of one report.
pub(crate) struct UptimeReader<'a> {
    store: &'a DynStore,
    record: &'a Record,
    audience: Audience,
    periods: &'a Periods,
    current: Cover,
    previous: Cover,
}

impl<'a> UptimeReader<'a> {
    pub(crate) fn new(
        store: &'a DynStore,
        rollups: &Rollups,
        record: &'a Record,
        audience: Audience,
        periods: &'a Periods,
        now: Ms,
    ) -> Self {
        let current = Cover::of(&periods.current, rollups, now);
        let boundary = current
            .period()
            .map_or(periods.previous.end, |period| period.start);
        let previous = Cover::of(&(periods.previous.start..boundary), rollups, now);
        Self {
            store,
            record,
            audience,
            periods,
            current,
            previous,
        }
    }

    pub(crate) async fn read(&self, monitor: &MonitorId) -> Result<MonitorReport, StoreError> {
        let both = self.periods.previous.start..self.periods.current.end;
        let history = self.record.history(monitor, &both).await?;
        let timeline = self.record.timeline_of(&history, self.audience);
        let oldest = history.truncated_at().filter(|at| *at > both.start);
        let eviction = oldest.map(|at| {
            format!(
                "The states before {:.0} are no longer stored, and count as unobserved.",
                Time::from_unix_ms(at)
            )
        });

        let current = self.current.read(self.store, monitor).await?;
        let previous = self.previous.read(self.store, monitor).await?;
        let names = BTreeSet::from_iter(current.keys().chain(previous.keys()));
        let regions = names.into_iter().map(|region| RegionLatency {
            region: region.clone(),
            current: current.get(region).and_then(latency),
            previous: previous.get(region).and_then(latency),
        });

        Ok(MonitorReport {
            monitor: monitor.to_string(),
            current: timeline.availability(&self.periods.current),
            previous: timeline.availability(&self.periods.previous),
            outages: timeline
                .outages(&self.periods.current)
                .into_iter()
                .map(Into::into)
                .collect(),
            regions: regions.collect(),
            notes: Vec::from_iter(eviction),
        })
    }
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
