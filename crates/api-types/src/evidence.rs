//! The stored results of individual probes.

use model::{Outcome, Phase, Step};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::{Lenient, Time};

/// One page of probe results.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct EvidencePage {
    /// Name of the monitor.
    pub monitor: String,
    /// About 1,000 results at most, in the order in which the coordinator received them. A page can
    /// be empty even if more pages follow.
    pub records: Vec<EvidenceRecord>,
    /// Cursor to pass as `after` to get the next page. Null on the last page.
    pub next: Option<String>,
}

/// The result of one slot, which is a time at which an agent is scheduled to probe.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct EvidenceRecord {
    /// Start of the probe, or of the slot if no probe ran.
    pub at: Time,
    /// When the coordinator received the result.
    pub received_at: Time,
    /// Name of the agent.
    pub agent: String,
    /// Region of the agent.
    pub region: String,
    /// Network provider of the agent.
    pub provider: String,
    /// Number of the slot.
    pub slot: u64,
    /// Whether this was an extra probe to confirm a failure. The history excludes such probes.
    pub confirmation: bool,
    /// Result of the probe. Null if no probe ran.
    pub outcome: Option<Lenient<Outcome>>,
    /// Why no probe ran. `overrun`: the previous probe was still running. `busy`: the agent had no
    /// capacity. `absent`: the agent was not running. `held`: the target had asked for a pause.
    pub missed: Option<String>,
    /// Duration of the probe, in milliseconds. Null if no probe ran.
    pub total_ms: Option<f64>,
    /// Duration of each phase. Recorded only for failed, degraded and traced probes.
    pub phases: Vec<PhaseTiming>,
    /// Description of the problem. This is untrusted text and is escaped.
    pub detail: Option<String>,
    /// The parts of `detail`. Present for a failed probe.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub failure: Option<crate::failures::FailureParts>,
    /// W3C trace ID of the probe, if the monitor sets `trace_context`.
    pub trace_id: Option<String>,
}

/// The duration of one phase of a probe step.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct PhaseTiming {
    /// The step.
    pub step: Lenient<Step>,
    /// The phase within the step.
    pub phase: Lenient<Phase>,
    /// Duration in milliseconds.
    pub ms: f64,
}
