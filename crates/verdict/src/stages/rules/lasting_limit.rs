//! Tells a rate limit that has replaced an outage from a gateway that alternates between 429 and 502.

use model::verdict::Verdict;
use model::{Outcome, Reason};

use crate::current::implies_success;
use crate::stages::view::View;
use crate::types::MAX_PAUSE;
use crate::{Ms, ProbeResult, Transition};

/// How long a limit must outlast its stated wait. Agents probe again in that time.
const MARGIN: Ms = 60_000;

#[derive(Debug, Default)]
pub(crate) struct LastingLimit {
    /// The rate-limited probes since a witness last failed.
    run: Option<Box<Run>>,
    history: History,
}

/// What the verdicts say about the server since its last success.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
enum History {
    /// It has never worked, or has rate-limited the monitor before any outage.
    #[default]
    Limited,
    Working,
    /// It worked until an outage, which no limit can end.
    Down,
}

impl History {
    fn after(self, change: &Transition) -> Self {
        match (self, change.verdict) {
            (_, verdict) if implies_success(verdict) => Self::Working,
            (Self::Working, Verdict::RateLimited) => Self::Limited,
            (Self::Working, Verdict::Outage) => Self::Down,
            (history, _) => history,
        }
    }
}

#[derive(Debug)]
struct Run {
    /// The starts of the first and the latest probe.
    first: Ms,
    latest: Ms,
    /// The longest wait that the server has stated.
    wait: Ms,
}

impl LastingLimit {
    /// Applies the stored transitions, which are newest first.
    pub(crate) fn restore(&mut self, past: &[Transition]) {
        self.history = past.iter().rfold(History::default(), History::after);
    }

    pub(crate) fn handle_transition(&mut self, change: &Transition) {
        self.history = self.history.after(change);
        if implies_success(change.verdict) {
            self.run = None;
        }
    }

    pub(crate) fn track(&mut self, view: &View, index: usize, seen: &ProbeResult) {
        let is_limited = seen.outcome.reason() == Some(Reason::RateLimited);
        let is_witness = || !(view.faulty() | view.witnesses.blocked).contains(index);
        if !is_limited && self.run.is_none() || !is_witness() {
            return;
        }

        let began = seen.began;
        if is_limited {
            let run = self.run.get_or_insert_with(|| {
                Box::new(Run {
                    first: began,
                    latest: began,
                    wait: 0,
                })
            });
            run.latest = run.latest.max(began);
            run.wait = run.wait.max(seen.retry_after.unwrap_or(0));
        } else if matches!(seen.outcome, Outcome::Failed(_)) {
            self.run = None;
        }
    }

    pub(crate) fn has_lasted(&self, view: &View, verdict: Verdict) -> bool {
        let may_end_outage = verdict == Verdict::RateLimited
            && view.unrecovered.is_some()
            && self.history == History::Limited;
        if !may_end_outage {
            return false;
        }

        self.run.as_ref().is_some_and(|run| {
            let needed = run.wait.min(MAX_PAUSE) + MARGIN;
            // With a long interval, the time can pass without a further probe.
            let is_repeated = run.latest >= run.first + needed.min(view.policy.interval / 2);
            view.now >= run.first + needed && is_repeated
        })
    }

    /// Returns whether a verdict needs a transition, because its limit has now lasted.
    pub(crate) fn is_due(&self, view: &View, verdict: Verdict) -> bool {
        self.has_lasted(view, verdict) && !view.current.evidence.explanations.is_lasting_limit
    }
}
