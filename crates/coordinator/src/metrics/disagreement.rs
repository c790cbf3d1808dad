//! The metric for how often each agent contradicts the majority.

use super::Result;
use super::agents::labels_of;
use super::control_plane::ControlValues;
use super::sink::{Kind, Sink};

impl ControlValues {
    pub(super) fn disagreements(&self, out: &mut dyn Sink) -> Result {
        let name = "parallax_agent_disagreement_ratio";
        let help = "Fraction of the agent's comparable results in the last 24 hours that most other agents contradicted.";
        out.family(Kind::Gauge, name, help)?;
        for (agent, disagreement) in self.agents.iter().zip(&self.disagreements) {
            if let Some(disagreement) = disagreement {
                let labels = labels_of(agent);
                out.float(&labels, disagreement.ratio)?;
            }
        }
        Ok(())
    }
}
