//! The current verdict of a monitor.

use model::Reason;
use model::verdict::{Flag, Verdict};

use crate::labels::{RuleId, Scope, VerdictCause};
use crate::stand_ins::Steps;
use crate::types::PROTOCOL;
use crate::{Evidence, Ms, Transition};

/// The current verdict of a monitor, with its details.
#[derive(Debug, Clone, PartialEq)]
pub struct CurrentVerdict {
    /// The verdict.
    pub verdict: Verdict,
    /// What is affected: the likely cause of a regional or partial fault, or `protocol` or `tool
    /// NAME` for an outage.
    pub scope: Option<String>,
    /// The most common failure reason, or why the verdict is `degraded` or `unknown`.
    pub reason: Option<String>,
    /// Additional facts that qualify the verdict.
    pub flags: Vec<Flag>,
    /// When the verdict began.
    pub since: Ms,
    /// The evidence for the verdict. The evaluator stores none while the target is up;
    /// [`Evaluator::view`](crate::Evaluator::view) computes it on demand.
    pub evidence: Evidence,
}

impl CurrentVerdict {
    /// Returns whether the verdict affects all clients. Such a verdict holds until the target is
    /// reached again.
    pub(crate) fn is_global(&self) -> bool {
        matches!(self.verdict, Verdict::Outage | Verdict::AuthWalled)
            || self.verdict == Verdict::Unknown
                && self.cause() == Some(VerdictCause::WeaklyAttested)
    }

    /// Returns whether the verdict is that the target is slower than usual for most agents.
    pub(crate) fn is_about_slow_target(&self) -> bool {
        self.has_cause(Some(VerdictCause::Latency)) && !self.is_about_paths()
    }

    pub(crate) fn is_about_paths(&self) -> bool {
        crate::labels::is_path_finding(&self.evidence)
    }

    /// Returns whether the verdict reports no fault of the target itself.
    pub(crate) fn is_faultless(&self) -> bool {
        matches!(self.verdict, Verdict::Up | Verdict::Unknown) || self.is_about_paths()
    }

    pub(crate) fn cause(&self) -> Option<VerdictCause> {
        VerdictCause::of(self.reason.as_deref())
    }

    pub(crate) fn has_cause(&self, cause: Option<VerdictCause>) -> bool {
        self.reason.as_deref() == cause.map(VerdictCause::label)
    }

    pub(crate) fn set_cause(&mut self, cause: Option<VerdictCause>) {
        self.reason = cause.map(|cause| cause.label().to_owned());
    }

    pub(crate) fn scope(&self) -> Option<Scope> {
        self.scope.as_deref().map(Scope::parse)
    }

    /// Returns the state that a transition led to.
    pub(crate) fn after(change: &Transition) -> Self {
        let mut evidence = if change.verdict == Verdict::Up {
            Evidence::default()
        } else {
            change.evidence.clone()
        };
        evidence.explanations.remove_private();

        Self {
            verdict: change.verdict,
            scope: change.scope.clone(),
            reason: change.reason.clone(),
            flags: change.flags.clone(),
            since: change.since,
            evidence,
        }
    }

    /// Returns whether the current verdict came from rule `WeakOutage` or `Unserved`, and no quorum has confirmed it.
    pub(crate) fn is_weak_outage(&self) -> bool {
        crate::labels::lacks_quorum(&self.evidence)
    }

    /// Returns whether the current verdict already explains the failures.
    pub(crate) fn is_explained(&self) -> bool {
        matches!(self.verdict, Verdict::Outage | Verdict::AuthWalled) || is_partial(self.verdict)
    }
}

pub(crate) const fn is_partial(verdict: Verdict) -> bool {
    matches!(verdict, Verdict::Regional | Verdict::Partial)
}

/// An outage that no successful probe has ended yet. Its verdict may have turned into `auth_walled`,
/// `rate_limited`, `unknown` or `maintenance` meanwhile.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Unrecovered {
    /// The level that was down.
    pub(crate) level: usize,
    /// When the outage was declared.
    pub(crate) since: Ms,
    /// The steps that have failed since the last success.
    pub(crate) steps: Steps,
    /// The level of the last tool whose results have failed their expectations since then.
    pub(crate) wrong_result: Option<usize>,
}

impl Unrecovered {
    /// Returns the state once `current` is the current verdict.
    pub(crate) fn after(before: Option<Self>, current: &CurrentVerdict) -> Option<Self> {
        if current.verdict == Verdict::Outage {
            return Some(Self::extend(before, &current.evidence, current.since));
        }
        before.filter(|_| !implies_success(current.verdict))
    }

    /// Returns the state after the stored transitions, which are newest first.
    pub(crate) fn restore(past: &[Transition], now: Ms) -> Option<Self> {
        let last_success = past
            .iter()
            .position(|transition| implies_success(transition.verdict));
        let recent = past[..last_success.unwrap_or(past.len())].iter().rev();
        let outages = recent.filter(|transition| transition.verdict == Verdict::Outage);
        outages.fold(None, |before, outage| {
            Some(Self::extend(
                before,
                &outage.evidence,
                outage.since.min(now),
            ))
        })
    }

    /// A wider outage does not end a narrower one, so the earlier faults are kept.
    fn extend(before: Option<Self>, evidence: &Evidence, since: Ms) -> Self {
        let earlier_steps = before.map(|outage| outage.steps).unwrap_or_default();
        Self {
            level: evidence.level,
            since,
            steps: Steps::failing(evidence).union(earlier_steps),
            wrong_result: wrong_result(evidence).or_else(|| before?.wrong_result),
        }
    }
}

/// Returns the level of a fault if it is a tool whose results fail their expectations.
pub(crate) fn wrong_result(evidence: &Evidence) -> Option<usize> {
    let mut reasons = evidence.failing.iter().map(|said| said.reason);
    let is_wrong = reasons.any(|reason| reason == Some(Reason::ToolOutputInvalid));
    (is_wrong && evidence.level != PROTOCOL).then_some(evidence.level)
}

/// Returns whether a verdict tells its reader that the target serves at least some clients.
pub(crate) const fn implies_success(verdict: Verdict) -> bool {
    matches!(verdict, Verdict::Up | Verdict::Degraded) || is_partial(verdict)
}

/// Returns whether the samples from before a transition were discarded when it was made. A replay
/// that kept them would take the next outage for an unsteady one, and delay its end.
pub(crate) fn discards_samples(transition: &Transition) -> bool {
    let is_steady = crate::labels::is_path_finding(&transition.evidence)
        || matches!(transition.verdict, Verdict::Up | Verdict::AuthWalled)
            && !transition.evidence.is_by(RuleId::UnsteadyChallenge);
    transition.previous == Verdict::Maintenance
        || transition.previous == Verdict::Outage && is_steady
}
