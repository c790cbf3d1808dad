//! The routes from the agents to a monitor's target.

use std::collections::BTreeMap;
use std::net::IpAddr;

use model::trace::Trace;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::{Lenient, Time};

/// The latest and the usual route from each agent to a monitor's target.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[non_exhaustive]
pub struct Routes {
    /// ID of the monitor.
    pub monitor: String,
    /// One entry for each agent that has a trace or a usual trace, ordered by name.
    pub routes: Vec<AgentRoute>,
    /// Reverse DNS names of the hops, by address. The owner of an address chooses its name, so
    /// treat the names as untrusted text.
    #[schemars(with = "BTreeMap<String, String>")]
    pub names: BTreeMap<IpAddr, String>,
    /// Whether traces of this monitor are queued or running.
    pub pending: bool,
}

/// The routes from one agent to the target.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[non_exhaustive]
pub struct AgentRoute {
    /// Name of the agent.
    pub agent: String,
    /// Region of the agent.
    pub region: String,
    /// Network provider of the agent.
    pub provider: String,
    /// The agent's latest trace for a fault or on request. The fault may have ended since.
    pub trace: Option<TimedTrace>,
    /// A trace to the same network (/24 or /48) from a time when the target was healthy.
    pub usual_trace: Option<TimedTrace>,
    /// Number of the first hop of `trace` that is in another network than in `usual_trace`.
    pub first_changed_hop: Option<u8>,
}

/// A traceroute and its time.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, JsonSchema)]
#[non_exhaustive]
pub struct TimedTrace {
    /// When the trace finished.
    pub at: Time,
    /// The traceroute.
    pub trace: Lenient<Trace>,
}

impl TimedTrace {
    /// Creates a trace that finished at `at`.
    #[must_use]
    pub fn new(at: Time, trace: Trace) -> Self {
        Self {
            at,
            trace: trace.into(),
        }
    }
}
