//! What the coordinator sees of a monitor at each tick of a gate.

use std::time::Duration;

use assessment::Downtime;

use crate::{Agent, Ms};

/// An agent that is assigned to the monitor.
#[derive(Debug, Clone)]
pub struct AgentState {
    /// Name of the agent.
    pub name: String,
    /// Region of the agent.
    pub region: String,
    /// Network provider of the agent.
    pub provider: String,
    /// Whether the agent is connected.
    pub is_connected: bool,
    /// False if the agent has a fault other than silence.
    pub may_vote: bool,
    /// Since when the agent has been silent or has had another fault.
    pub absent_since: Option<Ms>,
    /// The server's version in the agent's latest probe.
    pub server_version: Option<String>,
}

impl AgentState {
    pub(super) fn agent(&self) -> Agent {
        Agent {
            name: self.name.clone(),
            region: self.region.clone(),
            provider: self.provider.clone(),
            baseline_p95: None,
        }
    }
}

/// Why a monitor cannot be observed.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Interruption {
    /// The monitor was deleted.
    Deleted,
    /// The monitor is paused.
    Paused,
    /// The monitor is in maintenance.
    Maintenance,
}

/// A breaking difference between the server's tools and the monitor's contract.
#[derive(Debug, Clone, Default)]
pub struct BreakingChange {
    /// Since when agents have seen it.
    pub since: Ms,
    /// Whether it is known to go beyond [the replaced lists](super::Watch::replaced_tool_lists).
    pub is_new: bool,
    /// The names of the tools that it affects, as far as they are known.
    pub tools: Vec<String>,
}

/// The state of a monitor at one time.
#[derive(Debug, Clone, Default)]
pub struct Observation {
    /// The assigned agents.
    pub agents: Vec<AgentState>,
    /// The probe interval after the request caps, if the monitor is scheduled.
    pub interval: Option<Duration>,
    /// Whether the monitor's policy rules out weak evidence.
    pub is_strict: bool,
    /// What keeps the monitor from being observed.
    pub interruption: Option<Interruption>,
    /// The outage or the lockout that the monitor's assessment shows.
    pub downtime: Option<Downtime>,
    /// The breaking change of the tool list, unless the monitor ignores it or
    /// [the accepted list](super::Watch::accepted_tool_list) has it too.
    pub breaking_change: Option<BreakingChange>,
    /// Whether the tool list has any breaking change, even an ignored or accepted one.
    pub is_contract_broken: bool,
    /// The latest failure of a probe, with its start.
    pub failure: Option<(Ms, String)>,
    /// Whether the agents check the monitor's widgets.
    pub checks_widgets: bool,
    /// Which agents to upgrade, as a clause, if they are stand-ins that omit some of the monitor's settings.
    pub upgrade_advice: Option<String>,
}
