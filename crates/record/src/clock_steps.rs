//! The steps of the wall clock that put stored times out of order.
//!
//! When a clock steps, nothing shows which of its two times is right. The history therefore judges
//! neither: a step back sets the later history aside, and a step over that history restores it. A
//! wrong clock then affects only the time that it showed. The time between two steps is a *run*.

use serde::{Deserialize, Serialize};
use verdict::{Ms, Transition};

/// A transition can be this far outside its run, because a step is noticed and stored late.
const TOLERANCE: Ms = 60_000;
/// The oldest steps are dropped beyond this number.
const MAX_STEPS: usize = 200;

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Step {
    pub(crate) from: Ms,
    pub(crate) to: Ms,
    /// For a step forward, where the history begins that it restores.
    pub(crate) restored_from: Option<Ms>,
}

/// The steps in the order in which they happened. This is a stored format.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ClockSteps {
    dropped: usize,
    steps: Vec<Step>,
}

impl ClockSteps {
    /// Returns `true` if all stored times are in order.
    #[must_use]
    pub const fn is_empty(&self) -> bool {
        self.steps.is_empty()
    }

    pub(crate) fn push(&mut self, step: Step) {
        self.steps.push(step);
        if self.steps.len() > MAX_STEPS {
            self.steps.remove(0);
            self.dropped += 1;
        }
    }

    /// Returns the number of the present run.
    pub(crate) const fn present(&self) -> usize {
        self.dropped + self.steps.len()
    }

    /// Returns the step that ended a run.
    pub(crate) fn after(&self, run: usize) -> Option<Step> {
        self.steps.get(run.checked_sub(self.dropped)?).copied()
    }

    /// Returns the latest run up to `run` that contains `at`. That one is taken to end at `end`.
    fn find(&self, at: Ms, run: usize, end: Ms) -> usize {
        let contains = |candidate: &usize| {
            let start = candidate
                .checked_sub(1)
                .and_then(|previous| self.after(previous))
                .map_or(0, |step| step.to);
            let end = if *candidate == run {
                end
            } else {
                self.after(*candidate).map_or(end, |step| step.from)
            };
            start <= at + TOLERANCE && at <= end + TOLERANCE
        };
        (self.dropped..=run).rfind(contains).unwrap_or(run)
    }

    /// Returns the run of each transition. They are in their stored order, and end with the latest.
    pub(crate) fn runs(&self, transitions: &[Transition], now: Ms) -> Vec<usize> {
        let newest_first =
            transitions
                .iter()
                .rev()
                .scan((self.present(), now), |(run, end), transition| {
                    *run = self.find(transition.at, *run, *end);
                    *end = transition.at;
                    Some(*run)
                });
        let mut runs = Vec::from_iter(newest_first);
        runs.reverse();
        runs
    }

    /// Drops the transitions that happened after the run that contains `at`.
    pub fn truncate(&self, transitions: &mut Vec<Transition>, at: Ms, now: Ms) {
        let wanted = self.find(at, self.present(), now);
        transitions.truncate(
            self.runs(transitions, now)
                .partition_point(|run| *run <= wanted),
        );
    }
}
