//! Ensures that only a successful probe ends an outage as a recovery.
//!
//! An outage can turn into `auth_walled`, `rate_limited`, `unknown` or `maintenance` without a
//! success. The rules that follow those verdicts do not know about the outage, so this module
//! remembers it.

use model::verdict::Verdict;

use super::decide::Finding;
use super::share::RULE_UNSTEADY_CHALLENGE;
use super::state::NO_EVIDENCE;
use super::tally::Tally;
use super::{Evaluator, Standing};
use crate::Ms;
use crate::transition::Transition;

/// An outage that no successful probe has ended yet.
#[derive(Debug, Clone, Copy)]
pub(super) struct Unrecovered {
    /// The level that was down.
    level: usize,
    /// When the outage was declared.
    since: Ms,
}

impl Unrecovered {
    /// Returns the state once `standing` is the current verdict.
    pub(super) fn after(before: Option<Self>, standing: &Standing) -> Option<Self> {
        if standing.verdict == Verdict::Outage {
            let (level, since) = (standing.evidence.level, standing.since);
            return Some(Self { level, since });
        }
        before.filter(|_| !implies_success(standing.verdict))
    }

    /// Returns the state after the stored transitions, which are newest first.
    pub(super) fn restore(past: &[Transition], now: Ms) -> Option<Self> {
        let mut recent = past.iter().take_while(|it| !implies_success(it.verdict));
        let outage = recent.find(|it| it.verdict == Verdict::Outage)?;
        Some(Self {
            level: outage.evidence.level,
            since: outage.since.min(now),
        })
    }
}

/// Returns whether a verdict tells its reader that the target serves at least some clients.
const fn implies_success(verdict: Verdict) -> bool {
    match verdict {
        Verdict::Up | Verdict::Degraded | Verdict::Regional | Verdict::Partial => true,
        Verdict::Outage
        | Verdict::AuthWalled
        | Verdict::RateLimited
        | Verdict::Unknown
        | Verdict::Maintenance => false,
    }
}

/// Returns whether the samples from before a transition were discarded when it was made. A replay
/// that kept them would take the next outage for an unsteady one, and delay its end.
pub(super) fn discards_samples(it: &Transition) -> bool {
    let is_steady = matches!(it.verdict, Verdict::Up | Verdict::AuthWalled)
        && it.evidence.rule != RULE_UNSTEADY_CHALLENGE;
    it.previous == Verdict::Maintenance || it.previous == Verdict::Outage && is_steady
}

impl Evaluator {
    /// Returns `finding`, unless it implies a success that no agent has had since the last outage.
    /// Returns `None` to keep the current verdict.
    pub(super) fn require_recovery(&self, finding: Finding, tally: &Tally) -> Option<Finding> {
        let outage = self.unrecovered;
        let outage = outage.filter(|_| implies_success(finding.verdict));
        if outage.is_none_or(|outage| self.has_succeeded(outage, tally)) {
            return Some(finding);
        }
        // The verdict `maintenance` must not outlast the maintenance.
        let unknown = || {
            let is_stale = self.standing.verdict == Verdict::Maintenance;
            is_stale.then(|| Finding::new(Verdict::Unknown, "2").with_reason(NO_EVIDENCE))
        };
        let limited = self.limited(tally).filter(|_| self.policy.rule.is_none());
        limited.or_else(unknown)
    }

    /// Returns whether some agent has succeeded since the outage began, and fails on no level.
    fn has_succeeded(&self, outage: Unrecovered, tally: &Tally) -> bool {
        if let Some(rule) = &self.alternative_rule {
            let (_, ok) = rule.failing_and_ok();
            return ok != 0;
        }
        // An edit may have removed the tool.
        let level = outage.level.min(tally.levels.len() - 1);
        let is_new = |index: usize| self.ballots.votes(index)[level].began() >= outage.since;
        let failing = tally.levels.iter().fold(0, |all, level| all | level.fail);
        tally.levels[level].ok & !failing & self.set_of(is_new) != 0
    }
}
