//! Reports how far a recovery has come, which the verdict does not show.

use super::Evaluator;
use crate::stages::rules::share::has_stopped_failing;
use crate::stages::rules::slow::has_eased;

/// Returns whether the scattered failures, the slow probes or the poor paths behind the verdict have stopped.
#[must_use]
pub fn is_recovering(evaluator: &Evaluator) -> bool {
    let current = &evaluator.current;
    if current.is_about_slow_target() {
        return has_eased(
            &evaluator.results.ballots,
            &evaluator.witnesses,
            &evaluator.policy,
        );
    } else if current.is_about_paths() {
        let mut findings = super::findings::finding_list(evaluator)
            .into_iter()
            .flat_map(|list| &list.open)
            .peekable();
        return findings.peek().is_some() && findings.all(|finding| finding.eased_at.is_some());
    }

    let samples = &evaluator.results.samples;
    has_stopped_failing(current, &evaluator.policy, samples, &evaluator.witnesses)
}

/// Returns whether a fault that has just ended may be back. Its alert must then stay open.
#[must_use]
pub fn may_have_relapsed(evaluator: &Evaluator) -> bool {
    let streaks = &evaluator.memory.streaks;
    streaks.may_have_relapsed(
        &evaluator.policy,
        evaluator.current.verdict,
        evaluator.timer.evaluated_at,
    )
}
