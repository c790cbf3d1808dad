//! The consecutive errors of one agent, and the probes that have followed them.

use model::Reason;

use crate::Ms;
use crate::excuse::HostFacts;
use crate::types::MAX_PAUSE;

/// Successes that continue for this long have ended an episode.
pub(super) const LASTING_SUCCESS: Ms = 60_000;

/// What continues a streak.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Kind {
    /// A failure, or an address that the agent may not reach. A refusal ends the streak, because it can
    /// be the server's usual answer.
    Failures,
    /// Any of those, or a refusal.
    Errors,
}

/// The error of one probe.
#[derive(Debug, Clone, Copy)]
pub(super) struct Error {
    pub(super) level: usize,
    pub(super) reason: Reason,
    pub(super) is_failure: bool,
}

/// Consecutive errors of one agent. Each time but `ended` is the start of a probe.
#[derive(Debug)]
pub(super) struct Streak {
    pub(super) agent: String,
    pub(super) kind: Kind,
    pub(super) first: Ms,
    pub(super) last: Ms,
    /// When the latest of the probes ended.
    pub(super) ended: Ms,
    /// The latest error that did not come from a backlog, or 0.
    pub(super) last_prompt: Ms,
    /// Whether some errors are in no vote, because they came late or preceded a pause.
    pub(super) lacks_votes: bool,
    /// Whether a transition has reported a failure since the streak began.
    pub(super) is_reported: bool,
    /// The latest error and its facts, which the next self-test is about.
    pub(super) latest: (Error, HostFacts),
    /// The sequence numbers of the first and the latest probe.
    pub(super) seqs: (u64, u64),
    pub(super) answers: Option<Answers>,
    /// The first and the number of the late errors since the latest answer.
    pub(super) strays: Option<(Ms, u8)>,
}

/// The probes that have followed a streak.
#[derive(Debug, Clone, Copy)]
pub(super) struct Answers {
    pub(super) first: Ms,
    /// The first after the latest pause of the agent.
    pub(super) resumed: Ms,
    pub(super) last: Ms,
    /// Whether a rate limit stopped each of them before it could repeat the error.
    are_limited: bool,
}

impl Streak {
    pub(super) fn add_answer(&mut self, began: Ms, error: Option<Error>, max_gap: Ms) {
        if began <= self.last {
            return;
        }

        self.strays = None;
        let answers = self.answers.get_or_insert(Answers {
            first: began,
            resumed: began,
            last: began,
            are_limited: true,
        });
        answers.are_limited &= error.is_some_and(|error| {
            error.reason == Reason::RateLimited && error.level <= self.latest.0.level
        });
        if began > answers.last + max_gap {
            answers.resumed = began;
        }
        answers.first = answers.first.min(began);
        answers.last = answers.last.max(began);
    }

    /// Returns whether an error continues the streak. A hanging probe ends after later ones that succeed.
    pub(super) fn is_continued_by(&self, error: Error, began: Ms, max_gap: Ms) -> bool {
        self.answers.is_none_or(|answers| began < answers.first)
            && error.level == self.latest.0.level
            && began <= self.last + max_gap
    }

    /// Returns whether an error follows the streak after one pause for a rate limit. The streak's own
    /// confirmations may have caused that limit.
    pub(super) fn is_resumed_by(&self, error: Error, began: Ms, max_gap: Ms) -> bool {
        self.answers.is_some_and(|answers| answers.are_limited)
            && !self.is_reported
            && error.level == self.latest.0.level
            && (self.last..=self.last + MAX_PAUSE + max_gap).contains(&began)
    }

    pub(super) fn has_ended_for_good(&self) -> bool {
        self.answers
            .is_some_and(|answers| answers.last >= answers.first + LASTING_SUCCESS)
    }
}
