//! What a transition must say about its episode, although maintenance or an edit has discarded the votes.

use model::Outcome;
use model::login::is_challenge;
use model::verdict::Verdict;

use crate::current::implies_success;
use crate::labels::VerdictCause;
use crate::stages::evidence::Observations;
use crate::stages::view::View;
use crate::{Evidence, Ms, ProbeResult, Transition};

#[derive(Debug, Default)]
pub(crate) struct Episode {
    /// The errors since some time in maintenance, if no other result has come between them.
    hidden: Option<Box<Run>>,
    /// Whether the verdict, or the one before the maintenance, is a fault that has not recovered.
    has_fault: bool,
    /// Whether the probe was edited during the present fault, and has not failed since.
    is_edited: bool,
}

#[derive(Debug)]
struct Run {
    since: Ms,
    level: usize,
    is_refusal: bool,
}

impl Episode {
    pub(crate) fn handle_edit(&mut self) {
        self.is_edited =
            self.hidden.take().is_some_and(|hidden| !hidden.is_refusal) || self.has_fault;
    }

    /// Records that an edit has ended a slowdown, by making the probe do other work.
    pub(crate) const fn handle_other_work(&mut self) {
        self.is_edited = true;
    }

    /// Applies the stored transitions, which are newest first.
    pub(crate) fn restore(&mut self, past: &[Transition]) {
        self.has_fault = past.iter().rfold(false, has_fault_after);
    }

    pub(crate) fn track(
        &mut self,
        view: &View,
        index: usize,
        seen: &ProbeResult,
        found: &Observations,
    ) {
        let verdict = view.current.verdict;
        if view.witnesses.blocked.contains(index) && !implies_success(verdict) {
            return;
        }
        let error = found.iter().enumerate().find_map(|(level, observed)| {
            observed
                .filter(|observation| !observation.is_ok())
                .map(|observation| (level, !observation.is_fail()))
        });
        // A challenge is the best answer that a monitor without a credential can get.
        self.is_edited &= seen.outcome == Outcome::Ok
            || is_challenge(&seen.outcome)
            || error.is_none() && verdict != Verdict::Degraded;
        self.hidden.take_if(|run| match error {
            Some(kind) => kind != (run.level, run.is_refusal),
            None => found.get(run.level).is_none_or(Option::is_some),
        });
        if let Some((level, is_refusal)) = error.filter(|_| view.in_maintenance) {
            self.hidden.get_or_insert_with(|| {
                Box::new(Run {
                    since: seen.began,
                    level,
                    is_refusal,
                })
            });
        }
    }

    /// Extends the evidence's span by the failures that maintenance has hidden.
    pub(crate) fn extend_span(&self, evidence: &mut Evidence) {
        let latest = evidence.failing.iter().map(|said| said.began).max();
        if let Some((run, latest)) = self.hidden.as_ref().zip(latest)
            && run.level == evidence.level
        {
            evidence.span_ms = evidence.span_ms.max(latest.saturating_sub(run.since));
        }
    }

    /// Returns whether the fault before a transition ended with an edit of the monitor.
    pub(crate) fn follows_edit(&self, change: &Transition) -> bool {
        let is_repaired =
            VerdictCause::of(change.reason.as_deref()) == Some(VerdictCause::Recovered);
        self.is_edited && (may_end_fault(change.verdict) || is_repaired)
    }

    pub(crate) fn handle_transition(&mut self, change: &Transition) {
        self.is_edited &= !may_end_fault(change.verdict);
        self.has_fault = has_fault_after(self.has_fault, change);
    }
}

/// Whether a refusal ends a fault depends on the monitor's usual answer, which its assessment knows.
const fn may_end_fault(verdict: Verdict) -> bool {
    implies_success(verdict) || matches!(verdict, Verdict::AuthWalled)
}

/// A refusal is not such a fault, because an edit is how a monitor's access recovers.
fn has_fault_after(had_fault: bool, change: &Transition) -> bool {
    let cause = VerdictCause::of(change.reason.as_deref());
    match change.verdict {
        Verdict::Outage | Verdict::Regional | Verdict::Partial => true,
        Verdict::Degraded => matches!(cause, Some(VerdictCause::Checks | VerdictCause::Reason(_))),
        Verdict::Maintenance => had_fault && cause != Some(VerdictCause::Recovered),
        Verdict::Up | Verdict::Unknown | Verdict::AuthWalled | Verdict::RateLimited => false,
    }
}
