//! The metric for how often each agent contradicts the majority.

use prometheus_client::encoding::{DescriptorEncoder, EncodeMetric as _};
use prometheus_client::metrics::MetricType;
use prometheus_client::metrics::gauge::ConstGauge;

use super::Result;
use super::agents::labels_of;
use super::control_plane::ControlValues;

impl ControlValues {
    pub(super) fn disagreements(&self, out: &mut DescriptorEncoder<'_>) -> Result {
        let name = "parallax_agent_disagreement_ratio";
        let help = "Fraction of the agent's comparable results in the last 24 hours that most other agents contradicted.";
        let mut family = out.encode_descriptor(name, help, None, MetricType::Gauge)?;
        for (agent, disagreement) in self.agents.iter().zip(&self.disagreements) {
            if let Some(disagreement) = disagreement {
                let labels = labels_of(agent);
                ConstGauge::new(disagreement.ratio).encode(family.encode_family(&labels)?)?;
            }
        }
        Ok(())
    }
}
