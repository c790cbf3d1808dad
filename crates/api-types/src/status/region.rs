//! What the agents in one region see of a target.

use model::report::{Edge, ServerInfo};
use model::{Outcome, RegionState};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::RegionCryptography;
use crate::{Lenient, RegionPhases, Time};

/// The state of a target as seen by the agents in one region.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct RegionStatus {
    /// Name of the region.
    pub region: String,
    /// State of the target in this region.
    pub state: Lenient<RegionState>,
    /// Reason for the state, such as `tls_timeout`.
    pub reason: Option<String>,
    /// When the state began.
    pub since: Option<Time>,
    /// Time of the latest probe from this region.
    pub last_probe_at: Option<Time>,
    /// Recent probe latency. Null if there are no recent measurements.
    pub latency: Option<Latency>,
    /// Earliest expiry among the server certificates that a client in this region depends on. Null
    /// if no certificate was seen.
    pub certificate_ends_at: Option<Time>,
    /// The algorithms of the latest TLS handshakes. There are several if the region's agents differ.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub cryptography: Vec<RegionCryptography>,
    /// Whether `cryptography` differs from that of most regions. If no group of regions is the largest,
    /// this is true for all. It has no effect on the verdict.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub cryptography_differs: bool,
    /// The latest probe of each agent in the region.
    pub agents: Vec<LastProbe>,
    /// Where the probes of `latency` spent their time.
    #[serde(default)]
    pub phases: RegionPhases,
}

/// Time spent in the target and the network per probe, for probes whose outcome was `ok` or
/// `degraded`.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct Latency {
    /// Median, in milliseconds.
    pub p50_ms: f64,
    /// 90th percentile, in milliseconds.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(with = "f64")]
    pub p90_ms: Option<f64>,
    /// 95th percentile, in milliseconds.
    pub p95_ms: f64,
    /// 99th percentile, in milliseconds.
    pub p99_ms: f64,
    /// Number of probes measured.
    pub samples: u64,
    /// Length of the period that the measurements cover, in seconds.
    pub window_seconds: u64,
}

/// The latest probe of one agent.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct LastProbe {
    /// Name of the agent.
    pub agent: String,
    /// Result of the probe.
    pub outcome: Lenient<Outcome>,
    /// Start of the probe.
    pub probe_at: Time,
    /// Duration of the agent's latest scheduled probe that succeeded, in milliseconds.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub latency_ms: Option<f64>,
    /// MCP protocol era that the server used: `modern` or `legacy`.
    pub era: String,
    /// MCP protocol version that the server used.
    pub protocol_version: String,
    /// The protocol that the server used before the current one. Null if it has not changed since
    /// the coordinator started.
    pub spoke_before: Option<PreviousProtocol>,
    /// Description of the problem. This is untrusted text and is escaped.
    pub detail: Option<String>,
    /// Name and version that the server reported. This is untrusted text and is escaped.
    pub server: Option<ServerInfo>,
    /// The replica that responded, if the monitor's `instance` setting identifies it. This is
    /// untrusted text and is escaped.
    pub instance: Option<String>,
    /// The CDN edge that responded, according to the response headers.
    pub edge: Option<Lenient<Edge>>,
}

/// The protocol that a server used before it switched to another.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "SpokeBefore")]
pub struct PreviousProtocol {
    /// The previous MCP protocol era.
    pub era: String,
    /// The previous MCP protocol version.
    pub protocol_version: String,
    /// When the server switched.
    pub until: Time,
}
