//! How a monitor's probes fail or are slow, or why it has none.

use model::{Reason, Step};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::Lenient;

/// How many of the latest probes failed, counted over all agents and including confirmations.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct FailingShare {
    /// Number of probes that failed.
    pub failures: u32,
    /// Number of probes since the failures began. Only the latest 128 or so count.
    pub probes: u32,
    /// The step at which most of them failed.
    pub step: Lenient<Step>,
    /// The most common reason.
    pub reason: Lenient<Reason>,
    /// The HTTP status of those failures, if it was a redirect or an error.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub http_status: Option<u16>,
}

/// Why no agent can watch a monitor.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Unwatched {
    /// The cause, with its fix.
    pub cause: String,
    /// Whether an address policy blocks the server. Such a policy changes only with a restart.
    pub is_address_blocked: bool,
}

/// The duration of a probe in a slow region, for its slowest agent.
#[derive(Debug, Clone, Copy, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct SlowRegion {
    /// That of the latest probe, in milliseconds.
    pub current_ms: f64,
    /// That before the slowdown, in milliseconds.
    pub usual_ms: f64,
}

/// How a probe failed.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct FailedProbe {
    /// The step that failed.
    pub step: Step,
    /// Why it failed.
    pub reason: Reason,
    /// The HTTP status, if it was a redirect or an error.
    pub http_status: Option<u16>,
    /// What the probe found.
    #[serde(flatten)]
    pub parts: crate::failures::FailureParts,
}
