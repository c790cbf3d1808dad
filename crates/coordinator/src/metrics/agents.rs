//! Metrics for the connection, fault, clock and spool of each agent. The spool is an agent's buffer
//! of records that the coordinator has not acknowledged yet.

use model::verdict::Fault;

use super::Result;
use super::control_plane::ControlValues;
use super::sink::{Kind, Sink};
use crate::fleet::connections::AgentView;

type AgentGauge = (&'static str, &'static str, fn(&AgentView) -> Option<f64>);

const AGENT_GAUGES: [AgentGauge; 7] = [
    (
        "parallax_agent_connected",
        "1 while the agent is connected to the coordinator, 0 otherwise.",
        |agent| Some(f64::from(u8::from(agent.connected))),
    ),
    (
        "parallax_agent_last_report_timestamp_seconds",
        "Time of the last message from the agent, on the coordinator's clock.",
        |agent| Some(agent.heard_at),
    ),
    (
        "parallax_agent_clock_offset_seconds",
        "How far the agent's clock is ahead of the coordinator's. Negative if it is behind.",
        |agent| agent.clock_offset_seconds,
    ),
    #[expect(clippy::cast_precision_loss, reason = "a metric")]
    (
        "parallax_agent_spool_records",
        "Number of records in the agent's upload buffer (spool).",
        |agent| Some(agent.spool_records as f64),
    ),
    #[expect(clippy::cast_precision_loss, reason = "a metric")]
    (
        "parallax_agent_spool_bytes",
        "Size of the records in the agent's upload buffer (spool).",
        |agent| Some(agent.spool_bytes as f64),
    ),
    (
        "parallax_agent_spool_in_memory",
        "1 while the agent's upload buffer (spool) is only in memory and would be lost in a restart, 0 otherwise.",
        |agent| Some(f64::from(u8::from(agent.spool_in_memory))),
    ),
    (
        "parallax_agent_scheduler_lag_seconds",
        "Delay between the scheduled and the actual start of the agent's probes.",
        |agent| Some(agent.scheduler_lag_seconds),
    ),
];

pub(super) fn labels_of(agent: &AgentView) -> [(&'static str, &str); 3] {
    [
        ("agent", agent.id.as_str()),
        ("region", agent.region.as_str()),
        ("provider", agent.provider.as_str()),
    ]
}

impl ControlValues {
    pub(super) fn agents(&self, out: &mut dyn Sink) -> Result {
        let help = "Region, provider and version of the agent.";
        out.family(Kind::Info, "parallax_agent", help)?;
        for agent in self.agents.iter().filter(|agent| agent.has_reported) {
            let version = ("version", agent.version.as_str());
            let [id, region, provider] = labels_of(agent);
            out.integer(&[id, region, provider, version], 1)?;
        }
        for (name, help, value) in AGENT_GAUGES {
            out.family(Kind::Gauge, name, help)?;
            // An agent that has not reported yet only has the `connected` gauge.
            let has_value = |agent: &&AgentView| agent.has_reported || name == AGENT_GAUGES[0].0;
            for agent in self.agents.iter().filter(has_value) {
                if let Some(value) = value(agent) {
                    let labels = labels_of(agent);
                    out.float(&labels, value)?;
                }
            }
        }
        Ok(())
    }

    pub(super) fn faults(&self, out: &mut dyn Sink) -> Result {
        let name = "parallax_agent_fault";
        let help = "1 for the agent's current fault, 0 for the other faults. The faults silent and quarantined remove its vote, and self_test and lag limit it.";
        out.family(Kind::Gauge, name, help)?;
        for (agent, fault) in self.agents.iter().zip(&self.faults) {
            let [id, region, provider] = labels_of(agent);
            for known in Fault::ALL {
                let labels = [id, region, provider, ("fault", known.as_str())];
                let value = i64::from(*fault == Some(*known));
                out.count(&labels, value)?;
            }
        }
        Ok(())
    }
}
