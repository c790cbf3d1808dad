//! Finds the agents that may have evidence which they could not upload yet.

use std::collections::BTreeSet;

use api_types::gates::Gate;
use assessment::DEPARTURE_TIMEOUT;

use super::Watch;
use crate::missing::{MAX_UPLOAD_WAIT, waiting_for};
use crate::tracking::{AgentState, History, Observation, unix_ms};
use crate::{Ms, ms};

/// The time within which the coordinator notices that an agent is silent.
const SILENCE_LAG: Ms = 60_000;

/// Returns the agents that have been disconnected since an earlier gate was running.
pub(super) fn stranded_agents(seen: &Observation, history: &History, now: Ms) -> Vec<String> {
    let was_running = |gate: &Gate, at: Ms| {
        let armed_for = gate.rules.known().and_then(|rules| rules.armed_for);
        let armed_for = armed_for.map_or(0, |period| ms(period.duration()));
        let end = gate.decided_at.map_or(now, unix_ms) + armed_for;
        (unix_ms(gate.started_at)..=end + SILENCE_LAG).contains(&at)
    };
    let is_stranded = |agent: &&AgentState| {
        let left_at = agent.absent_since.unwrap_or(now);
        !agent.is_connected && history.gates.iter().any(|gate| was_running(gate, left_at))
    };

    let stranded = seen.agents.iter().filter(is_stranded);
    stranded.map(|agent| agent.name.clone()).collect()
}

impl Watch {
    /// Makes the gate wait for agents that were disconnected before its start, as it does for its
    /// own. An agent that has left the quorum is awaited only if it probes at a gate's rate.
    pub(super) fn observe_unheard_agents(&mut self, seen: &Observation, now: Ms) {
        let is_awaited = |agent: &&AgentState| {
            let is_live = agent
                .absent_since
                .is_none_or(|since| now < since + DEPARTURE_TIMEOUT);
            agent.may_vote
                && !self.core.has_agent(&agent.name)
                && (is_live || self.stranded_agents.contains(&agent.name))
        };

        let awaited = self.included(seen).into_iter().filter(is_awaited);
        self.core.unheard_agents = awaited.map(|agent| agent.name.clone()).collect();
    }

    /// Returns a sentence while agents have not uploaded the evidence of a gap.
    pub(super) fn awaited_agents(&self, seen: &Observation, now: Ms) -> Option<String> {
        let gap_end = self.gap_end?;
        if now >= gap_end + MAX_UPLOAD_WAIT + self.core.schedule.interval {
            return None;
        }
        let assigned = self.included(seen).into_iter().map(|it| it.name.as_str());
        let participants = self.core.agents.iter().map(|p| p.agent.name.as_str());
        let mut awaited: BTreeSet<&str> = assigned.chain(participants).collect();
        let has_agents = !awaited.is_empty();
        for probe in self
            .queue
            .iter()
            .filter(|it| it.started_ms >= gap_end && it.result(now).is_some())
        {
            // A fault that passes, such as lag after a stall, would discard the whole backlog.
            let is_faulty = |it: &AgentState| it.name == probe.agent && !it.may_vote;
            if !self.core.has_agent(&probe.agent) || !seen.agents.iter().any(is_faulty) {
                awaited.remove(probe.agent.as_str());
            }
        }
        let awaited: Vec<&str> = awaited.into_iter().collect();
        (!has_agents || !awaited.is_empty()).then(|| waiting_for(&awaited))
    }
}
