//! Starts a recheck of an open problem, and decides which results confirm that problem.

use model::Outcome;

use super::Evaluator;
use super::probe_result::ProbeResult;
use crate::labels::VerdictCause;
use crate::stages::evidence::{Measure, Path, Trend};
use crate::{Ask, Ms};

/// Makes the agents probe until the monitor's problem ends or is confirmed. Each makes at least
/// `min_complete_probes`, for the warnings that are neither a verdict nor a finding.
pub fn begin_recheck(evaluator: &mut Evaluator, min_complete_probes: u8, now: Ms) {
    let agents = evaluator.results.ballots.len();
    evaluator
        .confirmations
        .begin_recheck(agents, min_complete_probes, now);
    evaluator.timer.next_evaluation = evaluator.timer.next_evaluation.min(now);
}

/// Ends an agent's part in a recheck, because its probe from `began` still shows such a warning.
pub fn confirm_warning(evaluator: &mut Evaluator, agent: &str, began: Ms) {
    if let Some(index) = evaluator.witnesses.panel.find(agent)
        && !evaluator.current.is_explained()
    {
        evaluator.confirmations.record_recheck(index, began, true);
    }
}

/// Returns the next confirmation that must do everything that a scheduled probe does.
pub fn poll_complete_probe(evaluator: &mut Evaluator) -> Option<Ask> {
    evaluator.confirmations.complete_queue.pop()
}

impl Evaluator {
    /// Passes a result to a running recheck. Call this after its timing was recorded.
    pub(super) fn record_recheck(&mut self, index: usize, result: &ProbeResult) {
        let shows_problem = match result.outcome {
            Outcome::Failed(_) => true,
            Outcome::Inconclusive { .. } => false,
            Outcome::Ok | Outcome::Degraded { .. } => self.shows_warning(index, result),
        };

        if self
            .confirmations
            .record_recheck(index, result.began, shows_problem)
        {
            self.timer.healthy_until = 0;
        }
    }

    fn shows_warning(&self, index: usize, result: &ProbeResult) -> bool {
        // After an outage, a lesser problem must not stop the probes that show the recovery.
        if self.current.is_explained() {
            return false;
        }

        let latency = &self.results.ballots[index].latency;
        let fails_checks =
            self.current.has_cause(Some(VerdictCause::Checks)) && result.outcome != Outcome::Ok;
        let latest_attempt = result.addresses.attempts.last();
        fails_checks
            || latest_attempt.is_some_and(|attempt| attempt.error.is_some())
            || latency.is_slow() && latency.is_slow_probe(result.took)
            || result.is_timed() && self.results.paths.get(index).is_some_and(is_still_poor)
    }
}

/// Returns whether the latest probe over a path had that path's symptom.
fn is_still_poor(path: &Path) -> bool {
    let measures = [
        Measure::SharedRoundTrip,
        Measure::ServerTime,
        Measure::OverLimit,
    ];
    let is_established = |measure| path.trend(measure) == Trend::Established;
    is_established(Measure::Loss) && path.marks & 1 == 1 || measures.into_iter().any(is_established)
}
