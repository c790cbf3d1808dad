//! Judges the server's tool list: a breaking change, and a difference between the protocol eras.

use std::collections::BTreeSet;

use api_types::gate_evidence::Decision;
use model::CheckId;
use serde::{Deserialize, Serialize};

use super::Watch;
use crate::Ms;
use crate::tracking::baseline::AcceptedTools;
use crate::tracking::handover::Fault;
use crate::tracking::{BreakingChange, Observation};

/// What a gate knows about the tools.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
#[serde(default)]
pub(super) struct Tools {
    /// `None` in a gate that a release up to 0.9.0 started. It accepts every change before its deploy.
    pub(super) accepted: Option<AcceptedTools>,
    /// Whether the breaking change is older than the deploy, which may be its fix.
    is_inherited: bool,
    /// When the gate last saw the breaking change.
    seen_at: Option<Ms>,
    /// The agents whose latest success had an undecided difference between the eras.
    undecided_agents: BTreeSet<String>,
}

impl Watch {
    /// Returns the fingerprints of the baseline's tool lists, whose changes are accepted.
    pub fn accepted_tool_lists(&self) -> impl Iterator<Item = &str> {
        let lists = self
            .tools
            .accepted
            .iter()
            .flat_map(|accepted| &accepted.lists);
        lists.map(String::as_str)
    }

    /// Reports whether an agent's successful probe left a difference between the eras undecided.
    pub fn handle_eras(&mut self, agent: &str, is_undecided: bool) {
        if is_undecided {
            self.tools.undecided_agents.insert(agent.to_owned());
        } else {
            self.tools.undecided_agents.remove(agent);
        }
    }

    /// Rolls back for a breaking change that the baseline does not have.
    pub(super) fn observe_tools(&mut self, seen: &Observation, now: Ms) {
        // After a gap, a change may have begun when the gate was no longer armed.
        let armed_until = self.core.armed_until;
        let change = seen.breaking_change.as_ref();
        let change = change.filter(|change| armed_until.is_none_or(|until| change.since <= until));
        let accepted = self.tools.accepted.as_ref();
        let accepted_until = accepted.map_or(self.deployed_ms, |accepted| accepted.until);

        match change {
            None => self.was_compatible = true,
            Some(change) if !self.was_compatible && change.since < accepted_until => {}
            Some(change) => {
                self.tools.is_inherited |= change.since < self.deployed_ms;
                self.tools.seen_at = Some(now);
                let may_be_repaired = self.tools.is_inherited && now < self.core.observe_until();
                if !may_be_repaired && !self.excuses(Fault::Tools, now) {
                    self.roll_back_for(change, now);
                }
            }
        }

        // In mixed traffic, all agents can get the sound list for a moment.
        let is_recent = |at: Ms| at >= self.core.warmup_until && now < at + self.quiet_time();
        if self.tools.seen_at.is_some_and(is_recent) && self.core.decision() == Decision::Pending {
            self.core.doubts.push(
                "The tool list has a breaking change from before this deploy. The gate waits for \
                 it to end."
                    .to_owned(),
            );
        }
    }

    fn roll_back_for(&mut self, change: &BreakingChange, now: Ms) {
        let was_running = self.core.is_running();
        self.core.handle_breaking_drift(now);
        if was_running && !self.core.is_running() {
            self.tally.set_changed_tools(&change.tools);
        }
    }

    /// Delays a promotion while the agents cannot tell mixed traffic from eras that really differ.
    pub(super) fn observe_eras(&mut self, seen: &Observation) {
        let is_undecided = self.included(seen).into_iter().any(|agent| {
            agent.may_vote
                && agent.absent_since.is_none()
                && self.tools.undecided_agents.contains(&agent.name)
        });
        if is_undecided && !self.harms.usual.contains(&CheckId::EraAnswered) {
            self.core.doubts.push(
                "The protocol eras list different tools. More probes are needed to tell whether two \
                 releases share the traffic."
                    .to_owned(),
            );
        }
    }
}
