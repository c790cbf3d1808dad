//! One monitor on the overview.

use std::collections::BTreeMap;

use api_types::Time;
use api_types::history::History;
use api_types::status::RegionStatus;
use api_types::status::Status;
use api_types::statuses::OnlyChecks;

use super::Query;
use crate::charts::Days;
use crate::format::{Moment as _, Number as _, Text as _};
use crate::state::{State, Tone};

/// One monitor on the overview.
#[derive(Debug, Clone)]
pub struct OverviewRow {
    /// Its status.
    pub status: Status,
    /// Its labels.
    pub labels: BTreeMap<String, String>,
    /// The name that people see.
    pub display_name: Option<String>,
    /// The mark of a monitor that only lists tools or checks the login.
    pub only_checks: Option<OnlyChecks>,
    /// Its last 30 days with a step of one day. Only `uptime` is read from the points and the total.
    /// For a new monitor, the points can be its last 30 minutes with a step of one minute.
    pub days: Option<History>,
}

impl OverviewRow {
    pub(super) fn name(&self) -> &str {
        self.display_name.as_ref().unwrap_or(&self.status.monitor)
    }

    /// Returns the state in a region. The word is the latency if the region is healthy or only slow.
    pub(super) fn cell(&self, region: &str) -> Option<State> {
        let found = self.region(region)?;
        let state = crate::state::of_region(found, &self.status);
        let slow = self.status.slow_regions.get(region);
        let timed = found
            .agents
            .iter()
            .filter(|probe| probe.latency_ms.is_some());
        let latest = timed.max_by_key(|probe| probe.probe_at);

        Some(
            match (state.tone, slow, latest.and_then(|probe| probe.latency_ms)) {
                (Tone::Up | Tone::Degraded, Some(slow), _) => {
                    let tone = if self.status.is_ignored {
                        Tone::Up
                    } else {
                        Tone::Degraded
                    };
                    tone.named(slow.current_ms.ms())
                }
                (Tone::Up, None, Some(latest_ms)) => Tone::Up.named(latest_ms.ms()),
                _ => state,
            },
        )
    }

    /// Returns the usual latency of a region that is slow.
    pub(super) fn cell_note(&self, region: &str) -> Option<String> {
        let slow = self.status.slow_regions.get(region)?;
        Some(format!("usually {}", slow.usual_ms.ms()))
    }

    fn region(&self, name: &str) -> Option<&RegionStatus> {
        let mut regions = self.status.regions.iter();
        regions.find(|region| region.region == name)
    }

    /// Returns the first labels that are short enough to show and not yet in the filter, as `NAME=VALUE`.
    pub(super) fn chips(&self, query: &Query) -> impl Iterator<Item = String> {
        let labels = self
            .labels
            .iter()
            .map(|(name, value)| format!("{name}={value}"));
        labels
            .filter(|label| {
                label.len() <= 32 && query.label.split(',').all(|it| it.trim() != label)
            })
            .take(2)
    }

    pub(super) fn place(&self) -> Option<String> {
        crate::paths::place(&self.status)
    }

    /// Returns how long the verdict has lasted, and its reason, a missed rollout or a change to the tool list.
    pub(super) fn note(&self, now: &Time) -> String {
        let (status, age) = (&self.status, self.status.since.until(now));
        if let Some(rollout) = &status.rollout
            && matches!(status.reason.as_deref(), None | Some("mixed_rollout"))
        {
            return format!("{age} · behind in {}", rollout.behind.join(", "));
        }
        match status.reason.as_ref().filter(|_| !status.paused) {
            Some(reason) => format!("{age} · {}", reason.phrase()),
            None if status.contract_drift.is_some() => format!("{age} · tools changed"),
            None => age,
        }
    }

    /// Returns the host and port in parts, between which a line can break.
    pub(super) fn host_parts(&self) -> Vec<String> {
        let url = &self.status.url;
        let host = url.split('/').nth(2).unwrap_or(url).cut(48);
        let (name, port) = host.split_at(host.rfind(':').unwrap_or(host.len()));
        let parts = name.split_inclusive('.').chain([port]);
        parts
            .filter(|part| !part.is_empty())
            .map(str::to_owned)
            .collect()
    }

    pub(super) fn is_new(&self) -> bool {
        Days::is_by_minute(self.days.as_ref())
    }

    pub(super) fn bars(&self, now: &Time) -> Days {
        Days::new(self.days.as_ref(), *now)
    }

    /// Returns on how many days the probe success rests, if that is not all 30.
    pub(super) fn days_with_data(&self) -> Option<usize> {
        let points = self.days.as_ref()?.points.iter();
        let count = points
            .filter(|point| point.summary.uptime.is_some())
            .count();
        (1..30).contains(&count).then_some(count)
    }

    pub(super) fn probe_success(&self) -> String {
        let share = self.days.as_ref().and_then(|days| days.total.uptime);
        share.probe_success()
    }
}
