//! Result types that `commands::probe` produces and `output` renders.
//!
//! Doc comments on these types become descriptions in `parallax schema`. The `schemars(rename)`
//! attributes keep the published names of the schema's definitions.

mod load;
mod observation;
mod repeat;
mod tools;
mod wait;

use model::{Outcome, Report};

pub(crate) use load::{Latency, LoadSummary, Threshold, ThresholdName};
pub(crate) use observation::{Observation, quota_pause};
pub(crate) use repeat::{RepeatSummary, StepTimes, ValueCount};
pub(crate) use tools::{ListedTool, Shown, ShownResult, ToolDetails};
pub(crate) use wait::{Change, End, WaitSummary};

/// Returns the outcome of a probe, or its failure reason and step. The text never comes from the
/// server.
pub(crate) fn outcome_label(report: &Report) -> String {
    match &report.outcome {
        Outcome::Ok | Outcome::Degraded { .. } => report.outcome.as_str().to_owned(),
        Outcome::Failed(failure) => format!("{} at {}", failure.reason, failure.step),
        Outcome::Inconclusive { reason } => reason.to_string(),
    }
}
