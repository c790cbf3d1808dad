//! Compares the DNS, connect, TLS, network and server time of a monitor's regions.

use api_types::Time;
use api_types::internal::{REGION_PHASES, RegionWithPhases};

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
}

/// The phases on a monitor's page.
#[derive(Debug, Clone, Copy)]
pub struct Phases<'a> {
    /// The regions of the status.
    pub current: &'a [RegionWithPhases],
    /// The page's period.
    pub history: &'a PhaseHistory,
    /// The position in [`REGION_PHASES`] of the phase that the user selected.
    pub chosen: Option<usize>,
}

/// A part of a stacked bar. The slowest region's bar has the length 1.
pub(super) struct Segment {
    pub(super) class: &'static str,
    pub(super) start: f64,
    pub(super) width: f64,
}

fn medians(region: &RegionWithPhases) -> impl Iterator<Item = (&'static str, f64)> {
    let phases = REGION_PHASES.into_iter().zip(region.phases.all());
    phases.filter_map(|(class, phase)| Some((class, phase?.p50_ms)))
}

impl<'a> Phases<'a> {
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

    pub(super) fn bar(&self, region: &RegionWithPhases) -> Vec<Segment> {
        let sums = self
            .current
            .iter()
            .map(|it| medians(it).map(|it| it.1).sum());
        let longest = sums.fold(f64::EPSILON, f64::max);
        let segments = medians(region).scan(0.0, |end, (class, ms)| {
            let (start, width) = (*end, ms / longest);
            *end += width;
            Some(Segment {
                class,
                start,
                width,
            })
        });
        segments.collect()
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn bars_share_one_scale_and_skip_missing_phases() {
        let ms = |ms| json!({ "p50_ms": ms, "p95_ms": 999, "p99_ms": 999 });
        let regions = [50, 300].map(|connect| {
            let phases = json!({ "connect": ms(connect), "server": ms(100) });
            let region = json!({ "region": "a", "state": "ok", "agents": [], "phases": phases });
            serde_json::from_value(region).unwrap()
        });
        let phases = Phases {
            current: &regions,
            history: &PhaseHistory::default(),
            chosen: None,
        };
        let bar = |at: usize| {
            Vec::from_iter(
                phases
                    .bar(&regions[at])
                    .iter()
                    .map(|it| (it.class, it.start, it.width)),
            )
        };
        assert_eq!(bar(0), [("connect", 0.0, 0.125), ("server", 0.125, 0.25)]);
        assert_eq!(bar(1), [("connect", 0.0, 0.75), ("server", 0.75, 0.25)]);
    }
}
