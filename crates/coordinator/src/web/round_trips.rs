//! Collects each agent's round trips and losses from single probes.

use std::collections::BTreeMap;

use api_types::Time;
use model::Class;
use pages::{RoundTripHistory, RoundTripPoint};

use crate::history::probes::StoredProbe;

/// The probes of one agent in one step of the chart.
#[derive(Default)]
struct Step {
    round_trips_us: Vec<u32>,
    probes: u64,
    lossy: u64,
}

impl Step {
    fn into_point(mut self) -> RoundTripPoint {
        self.round_trips_us.sort_unstable();
        let ms = |index: usize| f64::from(self.round_trips_us[index]) / 1000.0;
        let last = self.round_trips_us.len().checked_sub(1);
        RoundTripPoint {
            spread_ms: last.map(|last| [0, last / 2, last].map(ms)),
            probes: self.probes,
            lossy: self.lossy,
        }
    }
}

/// The steps of each agent, by their start.
#[derive(Default)]
pub(super) struct RoundTrips(BTreeMap<String, BTreeMap<Time, Step>>);

impl RoundTrips {
    pub(super) fn add(&mut self, step_start: Time, probe: &StoredProbe<'_>) {
        let steps = self.0.entry(probe.from.agent.clone()).or_default();
        let step = steps.entry(step_start).or_default();
        let has_timed_out = probe
            .outcome
            .reason()
            .is_some_and(|reason| reason.is_timeout() && reason.class() == Class::Network);
        let has_resent = probe
            .timing
            .is_some_and(|timing| timing.retransmits > Some(0));
        step.round_trips_us
            .extend(probe.timing.and_then(|timing| timing.round_trip_us));
        step.probes += 1;
        step.lossy += u64::from(has_timed_out || has_resent);
    }

    /// Returns each agent's history. The usual values are omitted if the evaluator is unavailable.
    pub(super) fn finish(self, usual: &BTreeMap<String, u16>) -> Vec<RoundTripHistory> {
        let agents = self.0.into_iter().map(|(agent, steps)| RoundTripHistory {
            usual_ms: usual.get(&agent).copied().map(f64::from),
            agent,
            points: steps
                .into_iter()
                .map(|(at, step)| (at, step.into_point()))
                .collect(),
        });
        agents.collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn point_has_the_lowest_median_and_highest_round_trip() {
        let step = Step {
            round_trips_us: vec![90_000, 500, 20_000],
            ..Step::default()
        };
        assert_eq!(step.into_point().spread_ms, Some([0.5, 20.0, 90.0]));
        assert_eq!(Step::default().into_point().spread_ms, None);
    }
}
