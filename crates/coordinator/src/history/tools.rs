//! Compares each tool's latency in two periods. Only the raw evidence has the timings of calls.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

use api_types::{Time, ToolHistory, ToolPercentiles, ToolPeriods};
use model::MonitorId;
use store::{DynStore, PIECE_MS, StoreError};
use window::Fold;

use super::probes::{StoredProbe, read_newest};
use crate::base::clock::unix_ms;
use crate::base::latencies::{MAX_TIMED_TOOLS, has_latency, tool_times};

/// Number of records after which the read of a period stops.
const BUDGET: usize = 25_000;

/// The durations of each tool's calls in one period.
#[derive(Default)]
pub(crate) struct ToolDurations {
    tools: BTreeMap<String, Fold>,
    /// Earlier probes have expired or were not read.
    pub(crate) since: u64,
}

impl ToolDurations {
    pub(crate) fn add(&mut self, probe: &StoredProbe<'_>) {
        if !has_latency(&probe.outcome) {
            return;
        }
        for (tool, us) in probe.timing.into_iter().flat_map(tool_times) {
            if self.tools.len() < MAX_TIMED_TOOLS || self.tools.contains_key(&tool) {
                self.tools
                    .entry(tool)
                    .or_default()
                    .add_value(us.max(1).into(), 1);
            }
        }
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.tools.is_empty()
    }

    fn percentiles(&self, tool: &str) -> Option<ToolPercentiles> {
        let durations = self.tools.get(tool)?;
        let ms = |share| Some(f64::from(u32::try_from(durations.quantile(share)?).ok()?) / 1000.0);
        Some(ToolPercentiles {
            p50_ms: ms(0.5)?,
            p95_ms: ms(0.95)?,
            samples: durations.count(),
        })
    }

    /// Describes what is missing from the period that begins at `start`.
    fn gap(&self, name: &str, start: u64) -> Option<String> {
        if self.is_empty() {
            return Some(format!("{name} has no stored timings of calls."));
        }
        let since = Time::from_unix_ms(self.since)
            .0
            .strftime("%b %-d, %H:%M UTC");
        (self.since > start).then(|| format!("{name} is covered only from {since}."))
    }
}

/// Reads one monitor's calls. Periods are in milliseconds since the Unix epoch.
pub(crate) struct ToolReader<'a> {
    pub(crate) store: &'a DynStore,
    pub(crate) monitor: &'a MonitorId,
    /// Earlier probes belong to a server that the reader may not see.
    pub(crate) visible_from: u64,
    pub(crate) retention_hours: u32,
}

impl ToolReader<'_> {
    pub(crate) async fn read(&self, period: Range<u64>) -> Result<ToolDurations, StoreError> {
        let retention = u64::from(self.retention_hours) * PIECE_MS;
        let oldest = unix_ms(telemetry::clock::wall()).saturating_sub(retention);
        let stored = period.start.max(oldest).max(self.visible_from)..period.end;

        let mut durations = ToolDurations::default();
        let add = |probe: StoredProbe<'_>| durations.add(&probe);
        durations.since = read_newest(self.store, self.monitor, stored, BUDGET, add).await?;
        Ok(durations)
    }

    /// Compares the durations of `period` with those of the period before it.
    pub(crate) async fn compare(
        &self,
        period: Range<u64>,
        current: &ToolDurations,
    ) -> Result<ToolHistory, StoreError> {
        let start = period
            .start
            .saturating_sub(period.end.saturating_sub(period.start));
        let previous = self.read(start..period.start).await?;

        let mut notes = Vec::from_iter(current.gap("This period", period.start));
        notes.extend(previous.gap("The previous period", start));
        if current.since > period.start || previous.since > start {
            notes.push(format!(
                "Timings are stored for {} hours (retention-hours), and about {BUDGET} results are read for each period.",
                self.retention_hours
            ));
        }

        let names = BTreeSet::from_iter(current.tools.keys().chain(previous.tools.keys()));
        let tools = names.into_iter().map(|tool| ToolPeriods {
            tool: tool.clone(),
            period: current.percentiles(tool),
            previous: previous.percentiles(tool),
        });
        Ok(ToolHistory {
            from: Time::from_unix_ms(period.start),
            to: Time::from_unix_ms(period.end),
            tools: tools.collect(),
            notes,
        })
    }
}
