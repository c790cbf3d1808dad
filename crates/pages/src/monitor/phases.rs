//! Compares the DNS, connect, TLS, network and server time of a monitor's regions.

use std::collections::{BTreeMap, BTreeSet};

use api_types::{ByPhase, REGION_PHASES, Time, ToolHistory, ToolLatency, ToolPercentiles};

use super::UsualProbe;
use super::breakdown::PhaseShare;
use crate::charts::{RegionHistory, RoundTripHistory};

/// The heading of each of the [`REGION_PHASES`].
pub(super) const TITLES: [&str; REGION_PHASES.len()] =
    ["DNS", "Connect", "TLS", "Network", "Server"];

/// The median of each phase over time.
#[derive(Debug, Clone, Default)]
pub struct PhaseHistory {
    /// Earlier probes have expired or were not read.
    pub since: Time,
    /// The regions, for each of the [`REGION_PHASES`].
    pub phases: [Vec<RegionHistory>; REGION_PHASES.len()],
    /// The round trips in the same probes, by agent.
    pub round_trips: Vec<RoundTripHistory>,
    /// The mean of each phase over all regions, in milliseconds.
    pub means: ByPhase<f64>,
    /// The tool calls in the same probes, and in the previous period.
    pub tools: ToolHistory,
    /// What is usual now, by agent.
    pub usual: BTreeMap<String, UsualProbe>,
}

/// The phases on a monitor's page.
#[derive(Debug, Clone, Copy)]
pub struct Phases<'a> {
    /// The tools of the status.
    pub tools: &'a [ToolLatency],
    /// The page's period.
    pub history: &'a PhaseHistory,
    /// The position in [`REGION_PHASES`] of the phase that the user selected.
    pub chosen: Option<usize>,
}

/// One tool in the table of latencies.
pub(super) struct ToolRow<'a> {
    pub(super) name: &'a str,
    pub(super) is_slow: bool,
    pub(super) current_ms: Option<f64>,
    pub(super) usual_ms: Option<f64>,
    pub(super) periods: [(&'static str, Option<ToolPercentiles>); 2],
}

impl<'a> Phases<'a> {
    pub(super) fn tool_rows(&self) -> Vec<ToolRow<'a>> {
        let stored = &self.history.tools.tools;
        let mut names = BTreeSet::from_iter(stored.iter().map(|tool| &tool.tool));
        names.extend(self.tools.iter().map(|tool| &tool.tool));

        let rows = names.into_iter().map(|name| {
            let now = self.tools.iter().find(|tool| tool.tool == *name);
            let past = stored.iter().find(|tool| tool.tool == *name);
            ToolRow {
                name,
                is_slow: now.is_some_and(|tool| tool.slow),
                current_ms: now.map(|tool| tool.current_ms),
                usual_ms: now.and_then(|tool| tool.usual_ms),
                periods: [
                    ("This period", past.and_then(|tool| tool.period)),
                    ("Previous period", past.and_then(|tool| tool.previous)),
                ],
            }
        });
        rows.collect()
    }

    /// Returns the mean time in each phase, or `None` if the server's time was not measured.
    fn shares(&self) -> Option<Vec<PhaseShare>> {
        let [.., Some(_)] = self.history.means else {
            return None;
        };
        let means = self.history.means.map(Option::unwrap_or_default);
        let total = means.iter().sum::<f64>().max(f64::EPSILON);

        let shares = means.iter().enumerate().map(|(index, mean)| PhaseShare {
            name: TITLES[index],
            mean_ms: *mean,
            share: mean / total,
        });
        Some(shares.collect())
    }

    /// Returns the phase of the chart, which by default is the one with the highest peak.
    pub(super) fn shown(&self) -> usize {
        let peak = |phase: &usize| {
            let regions = self.history.phases[*phase].iter();
            regions.map(RegionHistory::highest).fold(0.0, f64::max)
        };
        let longest = || (0..TITLES.len()).max_by(|a, b| peak(a).total_cmp(&peak(b)));
        self.chosen.or_else(longest).unwrap_or_default()
    }

    pub(super) fn charted(&self) -> &'a [RegionHistory] {
        &self.history.phases[self.shown()]
    }
}

impl super::MonitorPage<'_> {
    /// Returns the mean time in each phase, and the start of the data if that is within the period.
    /// Single probes are preferred, because rollups do not separate the network from the server.
    pub(super) fn mean_phases(&self) -> (Vec<PhaseShare>, Option<Time>) {
        if let Some(timed) = self.region_phases
            && let Some(shares) = timed.shares()
        {
            let since = timed.history.since;
            return (shares, (since > self.history.from).then_some(since));
        }
        (self.phases(), None)
    }
}
