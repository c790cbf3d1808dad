//! What a gate saw: the versions that answered, its baseline and the latency.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::Time;

/// Which releases a gate has seen and compared, and what it has measured since its warm-up.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
pub struct GateFindings {
    /// The versions that the server reported, most frequent first. At most 8.
    pub versions: Vec<GateVersion>,
    /// Whether one of those is the gate's version. Null if the gate or the server names none.
    pub version_answered: Option<bool>,
    /// What the release is compared with. Null if there are no such probes.
    pub baseline: Option<GateBaseline>,
    /// The latency of each agent that has a limit and a successful probe.
    pub latency: Vec<GateLatency>,
    /// Number of probes that were `degraded`, and did not count as failed.
    pub degraded: u64,
    /// The checks that those probes failed.
    pub degraded_checks: Vec<String>,
    /// The tools whose breaking change caused a rollback. At most 16.
    pub changed_tools: Vec<String>,
}

impl GateFindings {
    /// Returns whether nothing is known.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        *self == Self::default()
    }

    /// Returns whether several releases shared the traffic.
    #[must_use]
    pub const fn has_several_versions(&self) -> bool {
        self.versions.len() > 1
    }
}

/// A version that the server reported during a gate.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct GateVersion {
    /// The version in `serverInfo`, escaped and shortened.
    pub version: String,
    /// Number of probes that received it.
    pub probes: u64,
    /// Their share of the probes that received any version, as a fraction of 1.
    pub share: f64,
}

/// The probes with which a gate compares its release.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct GateBaseline {
    /// The accepted release, as its marker or gate names it, or else as the server reported it.
    pub release: Option<String>,
    /// The other monitor that supplied the probes, if the rule `baseline` names one.
    pub monitor: Option<String>,
    /// When the release's first probe in the baseline started.
    pub from: Time,
    /// When its last probe started.
    pub until: Time,
    /// The time before the deploy that was left out, in milliseconds, because its slow or failed probes
    /// may be those of the gated release. Absent if there is none.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub left_out_ms: Option<u64>,
}

/// One agent's latency during a gate.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct GateLatency {
    /// Name of the agent.
    pub agent: String,
    /// Region of the agent.
    pub region: String,
    /// The p95 of its latest 256 successful probes, in milliseconds.
    pub p95_ms: u64,
    /// The duration above which its probes are slow, in milliseconds.
    pub limit_ms: u64,
    /// Its p95 in the baseline, in milliseconds. Null if it has too few probes there.
    pub baseline_p95_ms: Option<u64>,
}
