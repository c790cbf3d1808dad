//! Writes a gate's decision, evidence and findings as the API shows them.

use api_types::Time;
use api_types::gate_evidence::Decision;
use assessment::names;

use super::Watch;
use crate::agent::Participant;
use crate::tracking::findings;

impl Watch {
    /// Copies the core's decision and evidence to the gate.
    pub(super) fn update_gate(&mut self) {
        let core = &self.core;
        let latency = core.agents.iter().filter_map(Participant::latency);
        self.gate.findings = self
            .tally
            .findings(self.gate.version.is_some(), latency.collect());

        let gate = &mut self.gate;
        gate.decision = core.decision().into();
        gate.why = core.why();
        gate.decided_at = core.decided_at().map(Time::from_unix_ms);
        gate.evidence = core.evidence();
        gate.armed_until = gate.evidence.armed_until;

        if core.decision() != Decision::Pending {
            for sentence in self.explanation() {
                self.gate.why += &format!(" {sentence}");
            }
        }
        self.explain_deploy();
    }

    /// Returns the sentences that follow the core's reason for a decision.
    fn explanation(&self) -> Vec<String> {
        let (gate, decision) = (&self.gate, self.core.decision());
        let errors = gate.evidence.errors;
        let mut sentences = Vec::new();
        if decision == Decision::Rollback && errors.rollback_progress >= 1.0 {
            sentences.extend(self.harms.describe(errors.bad).map(str::to_owned));
        }
        sentences.extend(findings::describe(gate));

        if !gate.excluded_agents.is_empty() && self.core.regional_reason().is_none() {
            let agents = names(&gate.excluded_agents, "agents");
            sentences.push(format!(
                "The gate ignores {agents}, whose probes already failed before the deploy."
            ));
        }
        if decision == Decision::Promote && !self.core.unheard_agents.is_empty() {
            let agents = names(&self.core.unheard_agents, "agents");
            sentences.push(format!("No result of {agents} has arrived."));
        }
        if decision == Decision::Rollback {
            sentences.extend(self.way_to_accept());
        }
        sentences
    }

    /// Returns a sentence with the command that accepts a release, if its fault can be intended.
    fn way_to_accept(&self) -> Option<String> {
        let gate = &self.gate;
        if self.tally.has_changed_tools() {
            return Some(format!(
                "If the change is intended, run `parallax contract approve {}` and gate the release again.",
                gate.monitor
            ));
        }

        let has_errors = gate.evidence.errors.rollback_progress >= 1.0;
        (self.core.is_too_slow() && !has_errors).then(|| {
            format!(
                "To accept the slower release, run `parallax gate override {} promote --reason TEXT`.",
                gate.id
            )
        })
    }
}
