//! The current verdict of a monitor.

use model::verdict::{Flag, Verdict};

use crate::labels::{Cause, RuleId, Scope};
use crate::stand_ins::Steps;
use crate::transition::share::without_share;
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
            || self.verdict == Verdict::Unknown && self.cause() == Some(Cause::WeaklyAttested)
    }

    pub(crate) fn is_about_paths(&self) -> bool {
        crate::labels::is_path_finding(&self.evidence)
    }

    /// Returns whether the verdict reports no fault of the target itself.
    pub(crate) fn is_faultless(&self) -> bool {
        matches!(self.verdict, Verdict::Up | Verdict::Unknown) || self.is_about_paths()
    }

    pub(crate) fn cause(&self) -> Option<Cause> {
        Cause::of(self.reason.as_deref())
    }

    pub(crate) fn has_cause(&self, cause: Option<Cause>) -> bool {
        self.reason.as_deref() == cause.map(Cause::label)
    }

    pub(crate) fn set_cause(&mut self, cause: Option<Cause>) {
        self.reason = cause.map(|it| it.label().to_owned());
    }

    pub(crate) fn scope(&self) -> Option<Scope> {
        self.scope.as_deref().map(Scope::parse)
    }

    /// Returns the state that a transition led to.
    pub(crate) fn after(change: &Transition) -> Self {
        let evidence = (change.verdict != Verdict::Up).then(|| Evidence {
            explanations: without_share(change.evidence.explanations.clone()),
            ..change.evidence.clone()
        });
        Self {
            verdict: change.verdict,
            scope: change.scope.clone(),
            reason: change.reason.clone(),
            flags: change.flags.clone(),
            since: change.since,
            evidence: evidence.unwrap_or_default(),
        }
    }

    /// Returns whether the current verdict came from rule 1b or 1c, and no quorum has confirmed it.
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
    /// The steps that failed.
    pub(crate) steps: Steps,
}

impl Unrecovered {
    /// Returns the state once `current` is the current verdict.
    pub(crate) fn after(before: Option<Self>, current: &CurrentVerdict) -> Option<Self> {
        if current.verdict == Verdict::Outage {
            return Some(Self {
                level: current.evidence.level,
                since: current.since,
                steps: Steps::failing(&current.evidence),
            });
        }
        before.filter(|_| !implies_success(current.verdict))
    }

    /// Returns the state after the stored transitions, which are newest first.
    pub(crate) fn restore(past: &[Transition], now: Ms) -> Option<Self> {
        let mut recent = past.iter().take_while(|it| !implies_success(it.verdict));
        let outage = recent.find(|it| it.verdict == Verdict::Outage)?;
        Some(Self {
            level: outage.evidence.level,
            since: outage.since.min(now),
            steps: Steps::failing(&outage.evidence),
        })
    }
}

/// Returns whether a verdict tells its reader that the target serves at least some clients.
pub(crate) const fn implies_success(verdict: Verdict) -> bool {
    matches!(verdict, Verdict::Up | Verdict::Degraded) || is_partial(verdict)
}

/// Returns whether the samples from before a transition were discarded when it was made. A replay
/// that kept them would take the next outage for an unsteady one, and delay its end.
pub(crate) fn discards_samples(it: &Transition) -> bool {
    let is_steady = crate::labels::is_path_finding(&it.evidence)
        || matches!(it.verdict, Verdict::Up | Verdict::AuthWalled)
            && !it.evidence.is_by(RuleId::UnsteadyChallenge);
    it.previous == Verdict::Maintenance || it.previous == Verdict::Outage && is_steady
}
