//! Queues a gate's probes, and counts them once their self-tests have arrived.

use std::time::Duration;

use model::Outcome;

use super::Watch;
use crate::tracking::queue::{QueuedProbe, QueuedResult, take_ready};
use crate::tracking::{Observation, unix_ms};
use crate::{Agent, Ms, Probe, ProbeResult};

impl Watch {
    /// Queues a scheduled probe that was read at `now`. Pass each agent's probes in order.
    pub fn handle_probe(
        &mut self,
        agent: &str,
        seq: u64,
        started: Ms,
        outcome: &Outcome,
        took: Duration,
        now: Ms,
    ) {
        if started >= unix_ms(self.gate.started_at)
            && let Some(result) = QueuedResult::of(outcome, took)
        {
            // The probe has just succeeded, which proves the agent's network as a self-test would.
            let is_counted = !self.awaits_deploy && started >= self.core.warmup_until;
            let is_broken = is_counted && !self.had_partial_fault && self.harms.add(outcome);
            if let Outcome::Degraded { checks } = outcome
                && is_counted
                && !is_broken
            {
                self.tally.add_degraded(checks);
            }

            self.queue.push(QueuedProbe {
                agent: agent.to_owned(),
                seq,
                started_ms: started,
                read_ms: now,
                result: if is_broken {
                    QueuedResult::ServerError
                } else {
                    result
                },
                is_self_tested: is_broken,
                version: None,
            });
        }
    }

    /// Reports the version that the server gave to an agent's probe `seq`.
    pub fn handle_version(&mut self, agent: &str, seq: u64, version: &str) {
        if let Some(probe) = self.queued(agent, seq) {
            probe.version = Some(version.to_owned());
        }
    }

    /// Reports that an agent has run the self-test for its failed probe `seq`.
    pub fn handle_self_test(&mut self, agent: &str, seq: u64) {
        if let Some(probe) = self.queued(agent, seq) {
            probe.is_self_tested = true;
        }
    }

    fn queued(&mut self, agent: &str, seq: u64) -> Option<&mut QueuedProbe> {
        let mut newest_first = self.queue.iter_mut().rev();
        newest_first.find(|probe| probe.seq == seq && probe.agent == agent)
    }

    /// Adds the agents that report and may vote, and notes the versions that they see.
    pub(super) fn add_agents(&mut self, seen: &Observation) {
        for state in &seen.agents {
            if self.gate.excluded_agents.contains(&state.name) {
                self.core.add_excused_agent(state.agent());
            }
        }
        for state in self.included(seen) {
            let name = &state.name;
            let newest = self.queue.iter().rfind(|probe| probe.agent == *name);
            if state.may_vote
                && (state.is_connected || newest.is_some())
                && !self.core.has_agent(name)
            {
                let baseline = self.baseline.as_ref();
                let baseline_p95 = baseline.and_then(|p95s| p95s.get(name).copied());
                self.core.add_agent(Agent {
                    baseline_p95,
                    ..state.agent()
                });
            }
            // Only the latest probe has a version. Those before it may have seen the old release.
            if let Some((version, probe)) = state.server_version.as_ref().zip(newest)
                && self
                    .versions
                    .get(name)
                    .is_none_or(|(known, _)| known != version)
            {
                self.versions
                    .insert(name.clone(), (version.clone(), probe.started_ms));
            }
        }
    }

    /// Counts the probes that wait for no self-test. A backlog is replayed in the rounds in which
    /// it was probed, so that it decides as it would have without the gap.
    pub(super) fn count_probes(&mut self, seen: &Observation, is_backlog: bool, now: Ms) {
        for (queued, result) in take_ready(&mut self.queue, now) {
            let (agent, started) = (&queued.agent, queued.started_ms);
            if self.core.armed_until.is_some_and(|until| started > until) {
                continue;
            }
            if is_backlog {
                self.update_excuses(started);
                self.core.replay(started.min(now), now);
            }
            if !self
                .repair
                .handle_probe(started, matches!(result, ProbeResult::Ok(_)))
            {
                continue;
            }

            let version = self.version_in(&queued);
            let may_vote = seen
                .agents
                .iter()
                .any(|state| state.name == *agent && state.may_vote);
            let at = if is_backlog { started } else { now };
            if let Some(version) = &version {
                self.observe_arrival(version, at);
            }
            let probe = Probe {
                started,
                result,
                version: version.as_deref(),
            };
            self.core.record(agent, probe, may_vote, at);
            if let Some(version) = &version {
                self.handle_answer(version, started, at);
                if started >= self.core.warmup_until && self.core.has_agent(agent) {
                    let names = self.gate.version.iter().chain(&self.gate.expect_version);
                    self.tally.add_answer(version, names);
                }
            }
        }
    }

    /// Returns the version in a probe. An agent omits an unchanged one from a successful probe.
    fn version_in(&self, probe: &QueuedProbe) -> Option<String> {
        let latest = self.versions.get(&probe.agent).filter(|(_, since)| {
            probe.started_ms >= *since && matches!(probe.result, QueuedResult::Ok(_))
        });
        probe
            .version
            .as_ref()
            .or(latest.map(|(version, _)| version))
            .cloned()
    }
}
