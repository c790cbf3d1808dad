//! Contracts: the contract of a monitor, and the tool lists that agents see.
//!
//! The API calls a tool list a *surface*.

use model::contract::{ChangeClass, Drift, PinnedBy};
use model::report::ServerInfo;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value};

use crate::{Lenient, Time};

/// A comparison of the tool lists that agents see with the monitor's contract.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct Contract {
    /// Name of the monitor.
    pub monitor: String,
    /// Time of the response.
    pub as_of: Time,
    /// Whether agents report the tool list (the monitor's `contract.watch` setting).
    pub watched: bool,
    /// The contract. Null until an agent has reported one.
    pub pin: Option<Pin>,
    /// Summary of the differences from the pinned list. Null if all agents see the pinned list.
    pub drift: Option<ContractDrift>,
    /// The agents, grouped by the tool list that they see. The pinned list comes first.
    pub seen: Vec<AgentGroup>,
    /// All known tool lists, oldest first.
    pub surfaces: Vec<ToolList>,
    /// The last 100 pins, oldest first.
    pub history: Vec<Pin>,
}

/// A record of a tool list being pinned.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "ContractPinned")]
pub struct Pin {
    /// Fingerprint of the tool list: `sha256:` followed by 64 hexadecimal digits.
    pub fingerprint: String,
    /// How the list was pinned: it was the first one seen, the monitor specifies it, or a user
    /// approved it.
    pub by: Lenient<PinnedBy>,
    /// Name of the API key that approved the list.
    pub actor: Option<String>,
    /// Comment that was given with the approval.
    pub comment: Option<String>,
    /// When the list was pinned.
    pub at: Time,
}

/// A summary of how the tool lists that agents see differ from the contract.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct ContractDrift {
    /// The most severe class of change that any agent sees. Null if no list could be compared.
    pub worst: Option<Lenient<ChangeClass>>,
    /// When the drift began.
    pub since: Time,
    /// Whether agents see more than one tool list.
    pub mixed: bool,
    /// Each tool list that is currently seen, with its regions.
    pub surfaces: Vec<ToolListRegions>,
}

/// A tool list and the regions that see it.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "ContractWhere")]
pub struct ToolListRegions {
    /// Fingerprint of the tool list. Null if the list is too large, is nested too deeply or has a
    /// tool without a name.
    pub fingerprint: Option<String>,
    /// Whether this is the pinned list.
    pub pinned: bool,
    /// The most severe class of change from the pinned list. Null if the list is the contract or
    /// could not be compared.
    pub class: Option<Lenient<ChangeClass>>,
    /// Regions in which agents see this list.
    pub regions: Vec<String>,
}

/// Agents that see the same tool list.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "ContractSeen")]
pub struct AgentGroup {
    /// The tool list that these agents see.
    #[serde(flatten)]
    pub tool_list: ToolListRegions,
    /// The agents.
    pub agents: Vec<ContractAgent>,
    /// Changes from the pinned list. Null for the pinned list itself, and if the content of either
    /// list is not stored.
    pub changes: Option<Lenient<Drift>>,
}

/// An agent's most recent report of a tool list.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct ContractAgent {
    /// Name of the agent.
    pub agent: String,
    /// Region of the agent.
    pub region: String,
    /// Since when the agent has seen this list.
    pub since: Time,
    /// When the agent last reported this list.
    pub at: Time,
    /// Names of the request headers that carried the monitor's credential. Empty if no credential
    /// was sent.
    pub credential: Vec<String>,
    /// Generation of the monitor at the time of the report, which identifies the credential used.
    pub generation: u64,
    /// Why the list has no fingerprint: `too_large`, `too_deep` or `nameless`.
    pub unfit: Option<String>,
}

/// A tool list that an agent has reported.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "ContractSurface")]
pub struct ToolList {
    /// Fingerprint of the tool list.
    pub fingerprint: String,
    /// Number of tools.
    pub tools: u32,
    /// When the list was first reported.
    pub first_seen_at: Time,
    /// Whether the content of the list is stored, so that `GET
    /// /api/v1/monitors/{id}/contract/surfaces/{fingerprint}` can return it.
    pub held: bool,
    /// Name and version that the server reported with this list.
    pub server: Option<ServerInfo>,
}

/// A request to pin a tool list.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
#[schemars(rename = "Approval")]
pub struct ApprovalRequest {
    /// Fingerprint of a tool list that an agent has reported.
    #[schemars(regex(pattern = "^sha256:[0-9a-f]{64}$"))]
    pub fingerprint: String,
    /// Comment to record in the contract's history, at most 500 characters.
    #[serde(default)]
    pub comment: Option<String>,
}

/// A tool list in the format that `parallax probe --write-baseline` writes.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct LockFile {
    /// Version of the file format.
    pub schema_version: u64,
    /// Fingerprint of the tool list.
    pub fingerprint: String,
    /// Details of the server that first returned this list. They are ignored in comparisons.
    pub seen: Map<String, Value>,
    /// The server's instructions for language models, if it has any.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub instructions: Option<String>,
    /// The complete tool definitions, in canonical order.
    pub tools: Vec<Value>,
}
