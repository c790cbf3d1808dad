//! Ends a probe before its tool calls, while the server's limit on calls lasts.

use std::time::Instant;

use model::report::StepReport;
use model::{CheckId, Failure, Phase, Reason, Step};

use super::Sequence;
use crate::limits::MAX_DETAIL_CHARS;

/// The rate-limited call for which a monitor's calls are paused.
#[derive(Debug, Clone)]
pub struct PausedCalls {
    /// The name of the tool, escaped.
    pub tool: Option<String>,
    /// The detail of that call's step.
    pub detail: String,
}

impl Sequence {
    /// Repeats the refusal instead of making the calls, if they are paused. A success would show a
    /// recovery of tools that were not called.
    pub(super) fn skip_paused_calls(&mut self, now: Instant) -> bool {
        let Some(paused) = self.plan.paused_calls.take() else {
            return false;
        };

        let (step, phase, reason) = (Step::ToolsCall, Phase::Wait, Reason::RateLimited);
        let detail = format!("calls are paused after {}", paused.detail);
        self.findings.steps.push(StepReport {
            tool: paused.tool,
            failed_phase: Some(phase),
            reason: Some(reason),
            detail: Some(model::text::line(&detail, MAX_DETAIL_CHARS)),
            ..StepReport::unsent(step)
        });
        self.findings.violate(CheckId::HttpStatus, step, &detail);
        self.findings.failure.get_or_insert(Failure {
            step,
            phase,
            reason,
        });

        self.close(now);
        true
    }
}
