//! The traceroutes of agents that disagree about a target.

use std::collections::BTreeSet;
use std::net::IpAddr;

use model::trace::{Trace, TraceEnd};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::Lenient;

/// A comparison of traceroutes from agents that disagree about a target.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct TraceComparison {
    /// Explanation of the traceroutes, for display.
    pub summary: String,
    /// The last hop on the failing agent's path that is also on the other agent's path.
    pub last_common_hop: Option<IpAddr>,
    /// The traceroutes: one from a failing agent and usually one from an agent that reaches the
    /// target.
    pub agents: Vec<AgentTrace>,
}

impl TraceComparison {
    /// Returns whether the traces differ or stop. Those that all reach one address with the same MTU
    /// have no finding.
    #[must_use]
    pub fn has_finding(&self) -> bool {
        let known = || self.agents.iter().filter_map(|agent| agent.trace.known());
        let target = known().next().map(|trace| trace.target);
        let all_arrive =
            known().all(|trace| trace.end == TraceEnd::Reached && Some(trace.target) == target);
        let mtus = BTreeSet::from_iter(known().filter_map(|trace| trace.mtu));

        target.is_none() || !all_arrive || mtus.len() > 1
    }
}

/// A traceroute from one agent to the target.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct AgentTrace {
    /// Name of the agent.
    pub agent: String,
    /// Region of the agent.
    pub region: String,
    /// Network provider of the agent.
    pub provider: String,
    /// Whether the agent's probes of the target fail.
    pub failing: bool,
    /// The traceroute.
    pub trace: Lenient<Trace>,
}
