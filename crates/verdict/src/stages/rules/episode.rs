//! What a transition must say about its episode, although maintenance or an edit has discarded the votes.

use model::Outcome;
use model::verdict::Verdict;

use crate::current::{CurrentVerdict, implies_success};
use crate::labels::Cause;
use crate::stages::evidence::Observations;
use crate::stages::view::View;
use crate::{Evidence, Ms, Seen, Transition};

const EDITED: &str = "monitor:edited";

/// Returns whether the fault before a transition ended with an edit of the monitor.
#[must_use]
pub fn follows_edit(evidence: &Evidence) -> bool {
    evidence.explanations.iter().any(|it| it == EDITED)
}

#[derive(Debug, Default)]
pub(crate) struct Episode {
    /// The errors since some time in maintenance, if no other result has come between them.
    hidden: Option<Box<Run>>,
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
    /// The end of a refusal is not covered, because an edit is how a monitor's access recovers.
    pub(crate) fn handle_edit(&mut self, current: &CurrentVerdict) {
        self.is_edited = self.hidden.take().is_some_and(|it| !it.is_refusal)
            || matches!(
                current.verdict,
                Verdict::Outage | Verdict::Regional | Verdict::Partial
            )
            || current.verdict == Verdict::Degraded
                && matches!(current.cause(), Some(Cause::Checks | Cause::Reason(_)));
    }

    pub(crate) fn track(&mut self, view: &View, index: usize, seen: &Seen, found: &Observations) {
        let verdict = view.current.verdict;
        if view.witnesses.blocked >> index & 1 == 1 && !implies_success(verdict) {
            return;
        }
        let error = found
            .iter()
            .enumerate()
            .find_map(|(level, it)| it.filter(|it| !it.is_ok()).map(|it| (level, !it.is_fail())));
        self.is_edited &=
            seen.outcome == Outcome::Ok || error.is_none() && verdict != Verdict::Degraded;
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

    pub(crate) fn annotate(&self, change: &mut Transition) {
        let evidence = &mut change.evidence;
        let latest = evidence.failing.iter().map(|it| it.began).max();
        if let Some((run, latest)) = self.hidden.as_ref().zip(latest)
            && run.level == evidence.level
        {
            evidence.span_ms = evidence.span_ms.max(latest.saturating_sub(run.since));
        }
        let is_repaired = Cause::of(change.reason.as_deref()) == Some(Cause::Recovered);
        if self.is_edited && (implies_success(change.verdict) || is_repaired) {
            evidence.explanations.insert(0, EDITED.to_owned());
        }
    }

    pub(crate) fn handle_transition(&mut self, change: &Transition) {
        self.is_edited &= !implies_success(change.verdict);
    }
}
