//! The verdict of a paused monitor.
//!
//! Pausing ends the current verdict with a transition to `unknown`, so that readers of the feed see
//! an outage end and a resumed monitor starts without one. Older clients can parse that verdict,
//! because only its reason is new.

use model::verdict::Verdict;

use crate::labels::{RuleId, VerdictCause};
use crate::{Evaluator, Evidence, Ms, Transition};

/// The explanation of a paused monitor's verdict.
pub const PAUSED_EXPLANATION: &str =
    "The monitor is paused, so it is not probed and raises no alerts";

/// Changes the verdict if the monitor was paused or resumed, and returns that transition.
pub fn pause(evaluator: &mut Evaluator, is_paused: bool, at: Ms) -> Option<Transition> {
    let standing = evaluator.standing();
    if is_paused == (standing.cause() == Some(VerdictCause::Paused)) {
        return None;
    }
    let (reason, why) = if is_paused {
        (VerdictCause::Paused, PAUSED_EXPLANATION)
    } else {
        (VerdictCause::NoEvidence, "The monitor was resumed")
    };
    let transition = Transition {
        at,
        since: at,
        previous: standing.verdict,
        verdict: Verdict::Unknown,
        scope: None,
        reason: Some(reason.label().to_owned()),
        flags: Vec::new(),
        why: why.to_owned(),
        page: false,
        evidence: Evidence {
            rule: RuleId::TooFewVotes.label().to_owned(),
            ..Evidence::default()
        },
        place: None,
    };
    evaluator.discard_findings();
    let history = std::slice::from_ref(&transition);
    evaluator.end_replay(history, at);
    Some(transition)
}
