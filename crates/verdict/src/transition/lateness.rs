//! Recognises results that come from a backlog, and the transitions that report them.

use std::ops::Range;

use model::verdict::Verdict;

use super::{Evidence, Said, Transition};
use crate::labels::{RuleId, VerdictCause};
use crate::types::SPAN;
use crate::{Ms, ProbeResult};

/// A result is late if it arrives this long after its probe ended. Only then can a backlog hold
/// enough failures for a verdict.
const MAX_DELAY: Ms = SPAN;

/// Returns whether a transition reports an outage that had ended before its results arrived. Its
/// `since` is then the end of that outage.
#[must_use]
pub fn is_past_outage(transition: &Transition) -> bool {
    transition.verdict == Verdict::Up
        && VerdictCause::of(transition.reason.as_deref()) == Some(VerdictCause::PastOutage)
}

/// Returns the transition that reports such an outage, without the numbers of agents. `failing` has each
/// agent's last failure. Returns `None` if it is empty.
#[must_use]
pub fn past_outage(failing: Vec<Said>, period: Range<Ms>, now: Ms) -> Option<Transition> {
    let (step, reason) = failing
        .first()
        .and_then(|said| said.step.zip(said.reason))?;
    let last = failing.iter().map(|said| said.began).max()?;
    let lasted = match period.end.saturating_sub(period.start) / 1000 {
        seconds @ ..120 => format!("{seconds} s"),
        seconds => format!("{} minutes", seconds / 60),
    };
    Some(Transition {
        at: now,
        since: period.end,
        previous: Verdict::Up,
        verdict: Verdict::Up,
        scope: None,
        reason: Some(VerdictCause::PastOutage.label().to_owned()),
        flags: Vec::new(),
        why: format!(
            "The target failed for about {lasted} ({reason} during {step}) and has recovered. \
             The coordinator received these results only afterwards"
        ),
        page: false,
        evidence: Evidence {
            rule: RuleId::Up.label().to_owned(),
            failing,
            span_ms: last.saturating_sub(period.start),
            ..Evidence::default()
        },
        place: None,
    })
}

/// Returns whether a result comes from a backlog.
pub(crate) const fn is_late(seen: &ProbeResult, now: Ms) -> bool {
    now > seen.began.saturating_add(seen.took) + MAX_DELAY
}
