//! Metrics for the lost records and late probes of each agent.

use super::Result;
use super::agents::labels_of;
use super::control_plane::ControlValues;
use super::sink::{Kind, Sink};
use crate::fleet::connections::AgentView;

type AgentCounter = (&'static str, &'static str, fn(&AgentView) -> Option<u64>);

/// Each is omitted until its value is known. See [`crate::fleet::connections::AgentCounters`].
const AGENT_COUNTERS: [AgentCounter; 3] = [
    (
        "parallax_agent_reports_lost",
        "Number of records that the agent dropped, as reported by the agent.",
        |agent| agent.counters.map(|counters| counters.dropped_records),
    ),
    (
        "parallax_agent_probes_late",
        "Number of scheduled probes that started at least one second late, since the agent started.",
        |agent| agent.counters.map(|counters| counters.late_probes),
    ),
    (
        "parallax_agent_gap_records",
        "Number of the agent's records that are permanently lost, as counted by the coordinator.",
        |agent| agent.gap_records,
    ),
];

impl ControlValues {
    pub(super) fn evidence(&self, out: &mut dyn Sink) -> Result {
        for (name, help, count) in AGENT_COUNTERS {
            out.family(Kind::Counter, name, help)?;
            for agent in &self.agents {
                if let Some(count) = count(agent) {
                    let labels = labels_of(agent);
                    out.count(&labels, count)?;
                }
            }
        }
        Ok(())
    }
}
