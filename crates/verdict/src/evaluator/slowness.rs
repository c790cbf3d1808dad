//! Decides what each successful probe and each change of a monitor means for the latency records.

use model::verdict::Verdict;
use serde::{Deserialize, Serialize};

use super::Evaluator;
use super::input::Arrival;
use crate::stages::evidence::{Decisive, Ending, Latency, Measurement, Parts};
use crate::stages::rules::slow::durations;
use crate::{Mesh, Ms};

/// An agent reports that it is short of CPU within this time after its probes have become slow.
const STRAIN_DELAY: Ms = 180_000;

impl Evaluator {
    /// Passes a successful probe to its agent's record.
    pub(super) fn record_latency(&mut self, (index, seen, mesh, now): Arrival) {
        // Confirmations are shorter than scheduled probes, but they are what ends an outage.
        let follows_outage = self.current.verdict == Verdict::Outage;
        let has_calls = seen.confirms != Some(false) || self.policy.calls.is_empty();
        let may_end_slowdown = seen.is_complete && self.results.ballots[index].latency.is_slow();
        if seen.confirms.is_some() && !(follows_outage && has_calls) && !may_end_slowdown {
            return;
        }

        let detour = self
            .results
            .paths
            .get(index)
            .map_or(0, |path| path.detour_ms);
        let probe = Measurement {
            took: seen.took.saturating_sub(detour.into()),
            parts: seen.timing.as_ref().map(Parts::of).unwrap_or_default(),
        };
        let is_regular = seen.confirms.is_none() && !seen.is_extra;
        let joins_slowdown = self.joins_slowdown(index, probe.took);

        let agent = &self.witnesses.panel.witnesses()[index].agent;
        let latency = &mut self.results.ballots[index].latency;
        if latency.is_slow_probe(probe.took) && mesh.may_have_delayed(agent, seen.took) {
            return latency.withdraw_since(now.saturating_sub(STRAIN_DELAY));
        }

        let follows_gap = self.current.verdict == Verdict::Unknown && !self.is_replaying;
        let decisive = Decisive {
            starts: follows_outage,
            ends: follows_outage || follows_gap,
        };
        let mut ending = latency.judge(probe, seen.began, decisive);
        if is_regular && joins_slowdown {
            latency.pass_over();
        } else if is_regular {
            latency.learn(probe, self.policy.interval);
        }
        // Maintenance mutes the warning, which must precede the acceptance.
        if is_regular && !self.in_maintenance {
            ending = ending.or(latency.age(self.policy.interval));
        }

        if let Some(ending) = ending {
            self.end_slowdown(ending);
        }
    }

    fn end_slowdown(&mut self, ending: Ending) {
        self.results.handle_slowdown_ending(ending);
        self.memory.slowdown_ending = Some(ending);

        // The same rise would otherwise return as a finding about single agents.
        if matches!(ending, Ending::Accepted { .. }) && self.current.is_about_slow_target() {
            for path in &mut self.results.paths {
                path.server.accept();
            }
        }
    }

    /// Returns whether a new agent would take the other agents' slowdown for its usual latency.
    fn joins_slowdown(&self, index: usize, took: Ms) -> bool {
        let ballots = &self.results.ballots;
        if ballots[index].latency.is_settled() {
            return false;
        }

        let informed =
            ballots.set_of(|other| other != index && ballots[other].latency.usual_ms().is_some());
        let as_slow = informed
            & ballots.set_of(|other| {
                let slow_probe = ballots[other].latency.latest_slow_probe();
                slow_probe.is_some_and(|probe| 2 * took >= probe.took)
            });
        2 * as_slow.len() > informed.len()
    }

    /// Learns the usual latency again.
    pub(super) fn relearn_latency(&mut self) {
        for ballot in self.results.ballots.iter_mut() {
            ballot.latency = Latency::default();
        }
        self.results.absent.clear();

        // An open finding ends by itself, and says that it was edited.
        if !self.has_findings() && !self.current.is_about_paths() {
            self.discard_findings();
        }
        if self.current.is_about_slow_target() {
            self.memory.episode.handle_other_work();
        }
    }
}

/// Records an edit after which the probes do other work, so that their earlier durations show nothing.
/// Call this after [`handle_probe_edit`](super::changes::handle_probe_edit).
pub fn handle_other_work(evaluator: &mut Evaluator) {
    // The edit may name another server. Each agent's next probe checks the eras again.
    evaluator.memory.eras.has_worked = [false; 2];
    evaluator.relearn_latency();
}

/// Makes the present slowdown usual, because a person has accepted it.
pub fn accept_slowdown(evaluator: &mut Evaluator, now: Ms) {
    let ballots = evaluator.results.ballots.iter_mut();
    let endings = Vec::from_iter(ballots.filter_map(|ballot| ballot.latency.accept()));
    if let Some(ending) = endings.first() {
        evaluator.end_slowdown(*ending);
        evaluator.timer.next_evaluation = now;
    }
}

/// What is usual for one agent's probes, in milliseconds.
#[derive(Debug, Clone, Copy, PartialEq, Serialize, Deserialize)]
pub struct UsualLatency {
    /// The duration of a probe.
    pub total_ms: f32,
    /// The shortest duration that is slow.
    pub slow_from_ms: f32,
    /// The DNS, connect, TLS, network and server time.
    pub phases_ms: [Option<u16>; 5],
}

/// Returns the name and the usual latency of each agent that has learned one.
#[expect(clippy::cast_precision_loss, reason = "precision is not needed")]
pub fn usual_latencies(evaluator: &Evaluator) -> impl Iterator<Item = (String, UsualLatency)> {
    let witnesses = evaluator.panel().witnesses().iter().enumerate();
    witnesses.filter_map(|(index, witness)| {
        let path = evaluator.results.paths.get(index);
        let detour = f32::from(path.map_or(0, |path| path.detour_ms));
        let latency = &evaluator.results.ballots[index].latency;

        let total_ms = latency.usual_ms()? + detour;
        let usual = UsualLatency {
            total_ms,
            slow_from_ms: latency.shortest_slow_probe() as f32 + detour,
            phases_ms: latency.usual_parts(total_ms).ms(),
        };
        Some((witness.agent.clone(), usual))
    })
}

/// Returns the region of each agent whose probes are slow, with their current and usual duration in
/// milliseconds.
#[must_use]
pub fn slow_probes(evaluator: &Evaluator, mesh: &Mesh, now: Ms) -> Vec<(String, Ms, f32)> {
    let view = view!(evaluator, mesh, now);
    let witnesses = view.panel.witnesses().iter().enumerate();
    let slow = witnesses.filter_map(|(index, witness)| {
        if mesh.fault(&witness.agent).is_some() || view.ballots[index].latency.is_easing() {
            return None;
        }
        let (took, usual) = durations(&view, index)?;
        Some((witness.region.clone(), took, usual))
    });
    slow.collect()
}
