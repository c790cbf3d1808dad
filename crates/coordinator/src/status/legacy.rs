//! Parses a probe's summary for the facts that agents and replicas up to release 0.5.0 do not send
//! as fields. The spellings here are those of these releases, and must not change.

use model::Outcome;

use super::probe_facts::{FailingCheck, ProbeFacts};

/// Reads the facts of a probe that an older replica has sent.
pub(super) fn probe_facts(outcome: &Outcome, summary: &str) -> ProbeFacts {
    let failure = model::internal::read_summary(summary);
    ProbeFacts {
        http_status: failure.and_then(|(_, _, status, _)| status),
        failing_check: match outcome {
            Outcome::Degraded { .. } => failing_check(summary),
            Outcome::Ok | Outcome::Failed(_) | Outcome::Inconclusive { .. } => None,
        },
    }
}

/// Reads the cause at the end of a degraded probe's summary.
pub(super) fn failing_check(summary: &str) -> Option<FailingCheck> {
    let (_, cause) = summary.split_once("); ")?;
    let named = cause.strip_prefix("The check ");
    Some(match named.and_then(|rest| rest.split_once(" fails: ")) {
        Some((id, finding)) => FailingCheck::named(id, finding),
        None => FailingCheck::explained(cause),
    })
}
