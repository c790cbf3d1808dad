//! The decision of a deploy gate and the evidence for it.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::{Lenient, Time};

/// The answer of a deploy gate.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
pub enum Decision {
    /// The gate is still collecting evidence.
    Pending,
    /// The version is healthy.
    Promote,
    /// The version is faulty.
    Rollback,
    /// The gate ended without enough evidence for either answer.
    Inconclusive,
}

impl Decision {
    /// Returns the name of the decision as it appears in the API.
    #[must_use]
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::Pending => "pending",
            Self::Promote => "promote",
            Self::Rollback => "rollback",
            Self::Inconclusive => "inconclusive",
        }
    }
}

/// What a gate has observed since its warm-up.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct GateEvidence {
    /// When the warm-up ends.
    pub warmup_until: Time,
    /// The earliest time at which the gate can promote.
    pub observe_until: Time,
    /// When the gate becomes inconclusive if it has not decided.
    pub timeout_at: Time,
    /// Until when the gate can still roll back after its promotion. Null if it is not armed.
    pub armed_until: Option<Time>,
    /// Whether agents that differ in both region and provider have reported. If not, a promotion or
    /// a rollback rests on weak evidence.
    pub has_independent_witnesses: bool,
    /// The test of failed probes.
    pub errors: ShareTest,
    /// The test of slow probes. Null if latency is not tested, because there is neither a baseline
    /// nor `max_p95`.
    pub latency: Option<ShareTest>,
    /// Number of probes that were not counted, because the target refused them or the agent could
    /// not confirm the result.
    pub uncounted: u64,
    /// Whether a probe has seen `expect_version`. Null if no version is expected.
    pub version_seen: Option<bool>,
    /// The counts of each region.
    pub regions: Vec<GateRegion>,
    /// The state of each threshold, history check and PromQL condition.
    pub conditions: Vec<GateCondition>,
    /// What a promotion still needs, as sentences. Empty after a promotion or a rollback.
    pub missing: Vec<String>,
}

/// A sequential test of whether the share of bad probes is acceptable.
#[derive(Debug, Clone, Copy, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct ShareTest {
    /// Number of probes.
    pub probes: u64,
    /// Number of those that failed, or were slow.
    pub bad: u64,
    /// The share of bad probes that does not cause a rollback, as a fraction of 1.
    pub acceptable: f64,
    /// The share of bad probes that prevents a promotion, as a fraction of 1.
    pub limit: f64,
    /// Strength of the evidence for a promotion, from 0 to 1. At 1, this test allows it.
    pub promote_progress: f64,
    /// Strength of the evidence for a rollback, from 0 to 1. At 1, the gate rolls back.
    pub rollback_progress: f64,
}

/// The probes of one region during a gate.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct GateRegion {
    /// Name of the region.
    pub region: String,
    /// Number of the region's agents that take part.
    pub agents: u32,
    /// Number of counted probes.
    pub probes: u64,
    /// Number of those that failed.
    pub failed: u64,
    /// Number of those that succeeded but were slow.
    pub slow: u64,
}

/// The state of one additional rule of a gate.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct GateCondition {
    /// The rule, such as `error rate at most 5% over 2m`, `history` or `promql memory`.
    pub name: String,
    /// Whether the rule holds.
    pub state: Lenient<ConditionState>,
    /// The measured value, or why there is none.
    pub detail: String,
}

/// Whether a rule of a gate holds.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
pub enum ConditionState {
    /// The rule holds.
    Passing,
    /// The rule is violated.
    Failing,
    /// There is no data. This prevents a promotion.
    NoData,
}

impl ConditionState {
    /// Returns the name of the state as it appears in the API.
    #[must_use]
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::Passing => "passing",
            Self::Failing => "failing",
            Self::NoData => "no_data",
        }
    }
}
