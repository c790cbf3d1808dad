//! When an episode starts, and whether its end is a recovery.

use model::ERROR_RESULT;
use model::verdict::Verdict;
use verdict::{Ms, RuleId, Transition, VerdictCause, recorded_first_failure};

use crate::access::{Access, Answer};
use crate::state::Assessment;

/// Why an episode has ended without a recovery.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Closure {
    /// Slower timing has become usual.
    NewBaseline,
    /// The monitor no longer makes the probe that failed.
    Edited,
    /// The agents no longer read the previous URI of a widget.
    Expired,
}

impl Closure {
    pub(crate) fn of(transition: &Transition) -> Option<Self> {
        let is_new_baseline =
            VerdictCause::of(transition.reason.as_deref()) == Some(VerdictCause::NewBaseline);
        transition
            .evidence
            .explanations
            .follows_edit
            .then_some(Self::Edited)
            .or(is_new_baseline.then_some(Self::NewBaseline))
    }

    /// Returns the `reason` of an incident's member that has ended in this way.
    #[must_use]
    pub const fn code(self) -> &'static str {
        match self {
            Self::NewBaseline => "new_baseline",
            Self::Edited => "edited",
            Self::Expired => "check_expired",
        }
    }

    /// Reads a member's `reason`.
    #[must_use]
    pub fn from_code(code: Option<&str>) -> Option<Self> {
        [Self::NewBaseline, Self::Edited, Self::Expired]
            .into_iter()
            .find(|closure| Some(closure.code()) == code)
    }

    /// Like [`Self::text`], for a problem with this reason. An edit ends the warning about errors in results
    /// before any new probe has run.
    #[must_use]
    pub fn text_for(self, reason: Option<&str>) -> &'static str {
        if self == Self::Edited && reason == Some(ERROR_RESULT) {
            return "the monitor was edited, and a page replaces this warning if its new probes fail";
        }
        self.text()
    }

    /// Returns the explanation for users.
    #[must_use]
    pub const fn text(self) -> &'static str {
        match self {
            Self::NewBaseline => {
                "the slower timing has become the usual one, or is no longer measured"
            }
            Self::Edited => "the monitor was edited, and its new probes succeed",
            Self::Expired => "the previous widget is no longer checked",
        }
    }
}

/// Returns until when the state before `transition` had evidence.
pub(crate) fn start(transition: &Transition) -> Ms {
    let (evidence, cause) = (
        &transition.evidence,
        VerdictCause::of(transition.reason.as_deref()),
    );
    // Restarts can delay the verdict, which then states the age of the last usable result.
    let age = if evidence.failing.is_empty() {
        evidence.span_ms
    } else {
        0
    };
    // The failures of blocked agents can be much older than the last success of the others.
    if RuleId::NoVotes.decided(evidence) || cause == Some(VerdictCause::AgentsBlocked) {
        transition.at.saturating_sub(age.max(evidence.ttl_ms))
    } else if matches!(
        cause,
        Some(VerdictCause::WitnessesSilent | VerdictCause::TooFewWitnesses)
    ) {
        // The last votes expire, and the verdict then waits as long again.
        transition.at.saturating_sub(age.max(2 * evidence.ttl_ms))
    } else {
        first_failure(transition)
    }
}

/// Returns the start of the first failed probe, or of the verdict if that is earlier.
#[must_use]
pub fn first_failure(transition: &Transition) -> Ms {
    let evidence = &transition.evidence;
    let latest = evidence.failing.iter().map(|vote| vote.began).max();
    let first = latest.map(|latest| latest.saturating_sub(evidence.span_ms));
    // A verdict keeps its start when its scope changes, but that is another failure.
    let start = if transition.previous == transition.verdict {
        transition.at
    } else {
        transition.since
    };
    let without_failures = if transition.verdict == Verdict::Degraded {
        start
    } else {
        transition.since
    };
    let by_votes = first.map_or(without_failures, |first| first.min(start));
    recorded_first_failure(transition).map_or(by_votes, |recorded| recorded.min(by_votes))
}

impl Assessment {
    /// Returns when the previous episode ended, if that was before its transition.
    #[must_use]
    pub fn ended_at(&self, transition: &Transition, access: &Access) -> Option<Ms> {
        // A rate limit shows only in a later transition that it has ended the outage.
        let returned_at = (access.answer == Answer::Usual).then_some(transition.since);
        self.recovery.map(|recovery| recovery.at).or(returned_at)
    }
}
