//! The chart of one agent's round trip, in the style of Smokeping.

use std::collections::BTreeMap;

use api_types::Time;
use api_types::history::History;

use super::{Chart, Series, TimeAxis, rectangle};
use crate::format::Number as _;

/// Maximum number of agents that get a chart.
const MAX_CHARTS: usize = 12;

/// The probes of one agent in one interval.
#[derive(Debug, Clone, Copy)]
pub struct RoundTripPoint {
    /// The lowest, median and highest round trip, if any probe measured one.
    pub spread_ms: Option<[f64; 3]>,
    /// Number of probes.
    pub probes: u64,
    /// Number of probes that sent a packet again or timed out in the network.
    pub lossy: u64,
}

/// The round trips of one agent.
#[derive(Debug, Clone)]
pub struct RoundTripHistory {
    /// Name of the agent.
    pub agent: String,
    /// The value that network findings now compare with.
    pub usual_ms: Option<f64>,
    /// By the start of each interval.
    pub points: BTreeMap<Time, RoundTripPoint>,
}

impl RoundTripHistory {
    /// Returns the agents that have a round trip or a loss to draw. Affected agents come first.
    pub(crate) fn drawn(all: &[Self], is_affected: impl Fn(&String) -> bool) -> Vec<&Self> {
        let mut agents = Vec::from_iter(
            all.iter()
                .filter(|agent| agent.highest() > 0.0 || agent.lossy() > 0),
        );
        agents.sort_by_key(|history| !is_affected(&history.agent));
        agents.truncate(MAX_CHARTS);
        agents
    }

    fn highest(&self) -> f64 {
        let spreads = self.points.values().filter_map(|point| point.spread_ms);
        spreads.flatten().fold(0.0, f64::max)
    }

    fn lossy(&self) -> u64 {
        self.points.values().map(|point| point.lossy).sum()
    }

    /// Returns the last interval's median, the usual value and the losses in words.
    pub(crate) fn caption(&self) -> String {
        let last = self
            .points
            .values()
            .next_back()
            .and_then(|point| point.spread_ms);
        let probes: u64 = self.points.values().map(|point| point.probes).sum();
        let mut parts = Vec::from_iter(last.map(|[_, median, _]| format!("last {}", median.ms())));
        parts.extend(self.usual_ms.map(|usual| format!("usually {}", usual.ms())));
        if self.lossy() > 0 {
            parts.push(format!(
                "loss in {} of {}",
                self.lossy().grouped(),
                probes.of("probe")
            ));
        }
        parts.join(" · ")
    }

    /// Draws the round trips over the period of `history`. A loss without a round trip is at the top.
    pub(crate) fn chart(&self, history: &History) -> Chart {
        let axis = TimeAxis::new(history.from, history.to);
        let width = history.step_seconds as f64 / axis.seconds as f64;
        let mut chart = Chart {
            title: format!("Round trip from {} over time", self.agent).into(),
            axis,
            columns: ["Median", "Range", "Probes with loss"]
                .map(str::to_owned)
                .into(),
            ..Chart::default()
        };
        let highest = self.highest().max(self.usual_ms.unwrap_or(1.0));
        let y = chart.scale(0.0, highest * 1.1, |ms| ms.ms());
        let mut smoke = String::new();
        let mut medians = Vec::new();
        for (at, point) in self.points.range(history.from..) {
            let left = axis.position(*at);
            let x = (left + width / 2.0).min(1.0);
            let median = point.spread_ms.map(|[_, median, _]| median);
            let mut range = String::new();
            if let Some([low, _, high]) = point.spread_ms {
                smoke += &rectangle(left, y(high), width, y(low) - y(high));
                range = format!("{} to {}", low.ms(), high.ms());
            }
            medians.push((x, median.map(&y)));
            if point.lossy > 0 {
                chart.losses.push((x, median.map_or(0.0, &y)));
            }
            let lossy = format!("{} of {}", point.lossy, point.probes);
            chart.add_row(x, *at, vec![median.ms(), range, lossy]);
        }
        chart.series.push(Series {
            class: "smoke",
            line: String::new(),
            area: smoke,
        });
        chart.add_line("r0", &medians, false);
        if let Some(usual) = self.usual_ms.map(&y) {
            chart.add_series("usual", &[vec![(0.0, usual), (1.0, usual)]], false);
        }
        chart
    }
}
