//! The addresses from which agents probe, for firewall rules.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::{Lenient, Time};

/// The egress addresses of all agents that are not revoked, including disconnected ones.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct Egress {
    /// The networks of all agents in CIDR notation, sorted and without duplicates.
    pub cidrs: Vec<String>,
    /// The IPv4 networks in `cidrs`.
    pub ipv4: Vec<String>,
    /// The IPv6 networks in `cidrs`.
    pub ipv6: Vec<String>,
    /// Whether every agent contributes a network. If not, a firewall that allows only `cidrs` blocks
    /// some agents.
    pub complete: bool,
    /// The agents, sorted by name.
    pub agents: Vec<AgentEgress>,
}

/// The egress addresses of one agent.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct AgentEgress {
    /// Name of the agent.
    pub id: String,
    /// Region that was assigned at enrolment.
    pub region: String,
    /// The networks that the agent contributes to the list.
    pub cidrs: Vec<String>,
    /// Where `cidrs` comes from.
    pub source: Lenient<EgressSource>,
    /// The address from which the agent last connected to the coordinator. If there is a proxy or
    /// NAT between them, this is its address.
    pub observed: Option<String>,
    /// When the agent first connected from `observed`.
    pub observed_since: Option<Time>,
    /// Why `cidrs` is empty or may be wrong, and the fix.
    pub warning: Option<String>,
}

/// How the coordinator knows an agent's egress addresses.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
pub enum EgressSource {
    /// An operator declared them in the agent's `egress` label.
    Declared,
    /// The agent connected to the coordinator from this address.
    Observed,
    /// The coordinator knows no usable address.
    Unknown,
}
