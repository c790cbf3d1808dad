//! Judges the server's tool list: a breaking change, and a difference between the protocol eras.

use std::collections::BTreeSet;

use api_types::gate_evidence::Decision;
use model::CheckId;
use serde::{Deserialize, Serialize};

use super::Watch;
use crate::Ms;
use crate::tracking::baseline::AcceptedTools;
use crate::tracking::{BreakingChange, Observation};

/// What a gate knows about the tools.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
#[serde(default)]
pub(super) struct Tools {
    /// `None` in a gate that a release up to 0.9.0 started. It accepts every change before its deploy.
    pub(super) accepted: Option<AcceptedTools>,
    /// The lists that agents saw between the baseline and the deploy.
    pub(super) replaced_lists: BTreeSet<String>,
    /// Whether the breaking change is older than the deploy, which may be its fix.
    is_inherited: bool,
    /// Whether the gate has seen the tools without a change that counts, so that any such change is new.
    were_acceptable: bool,
    /// When the gate last saw the breaking change.
    seen_at: Option<Ms>,
    /// The agents whose latest success had an undecided difference between the eras.
    undecided_agents: BTreeSet<String>,
}

impl Watch {
    /// Returns the fingerprint of the baseline's tool list, whose changes are accepted.
    #[must_use]
    pub fn accepted_tool_list(&self) -> Option<&str> {
        self.tools.accepted.as_ref()?.list.as_deref()
    }

    /// Returns the fingerprints of the lists that the deploy replaces, whose changes are not new.
    pub fn replaced_tool_lists(&self) -> impl Iterator<Item = &str> {
        self.tools.replaced_lists.iter().map(String::as_str)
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

        self.was_compatible |= !seen.is_contract_broken && change.is_none();
        self.tools.were_acceptable |= self.was_compatible || change.is_none();
        match change {
            None => {}
            Some(change) if !self.tools.were_acceptable && change.since < accepted_until => {}
            Some(change) => {
                self.tools.is_inherited |= change.since < self.deployed_ms;
                self.tools.seen_at = Some(now);
                let may_be_repaired = self.tools.is_inherited && now < self.core.observe_until();
                if change.is_new || !may_be_repaired && self.predecessor_excuse(now).is_none() {
                    self.roll_back_for(change, now);
                }
            }
        }

        if self.has_recent_breaking_change(now) && self.core.decision() == Decision::Pending {
            self.core.doubts.push(
                "The tool list has a breaking change from before this deploy. The gate waits for \
                 it to end."
                    .to_owned(),
            );
        }
    }

    /// In mixed traffic, all agents can get the sound list for a moment.
    pub(super) fn has_recent_breaking_change(&self, now: Ms) -> bool {
        let is_recent = |at: Ms| at >= self.core.warmup_until && now < at + self.quiet_time();
        self.tools.seen_at.is_some_and(is_recent)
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
