//! Records when each agent was not eligible to vote, so that stored probes can be judged later.

use std::collections::{BTreeMap, BTreeSet};

use model::verdict::Fault;
use verdict::Ms;

use crate::status::reader::StatusReader;

/// Maximum number of changes that are retained for one agent.
const MAX_CHANGES: usize = 256;

/// The times at which an agent lost (`false`) and regained (`true`) its vote, oldest first. This is
/// a stored format.
pub(super) type Changes = Vec<(Ms, bool)>;

/// The changes of every agent that has ever lost its vote.
#[derive(Debug, Default)]
pub(super) struct VoteHistory {
    pub(super) agents: BTreeMap<String, Changes>,
    /// When each agent began (`false`) and ceased (`true`) to lag. This is not stored.
    punctual: BTreeMap<String, Changes>,
    has_read_log: bool,
}

fn state_at(changes: Option<&Changes>, at: Ms) -> bool {
    let changes = changes.into_iter().flatten();
    let latest = changes.rev().find(|(changed_at, _)| *changed_at <= at);
    latest.is_none_or(|(_, state)| *state)
}

fn push(changes: &mut Changes, at: Ms, state: bool) {
    if changes.len() >= MAX_CHANGES {
        changes.remove(0);
    }
    changes.push((at, state));
}

impl VoteHistory {
    /// Returns whether an agent was eligible to vote at a time.
    pub(super) fn had_vote(&self, agent: &str, at: Ms) -> bool {
        state_at(self.agents.get(agent), at)
    }

    /// Returns whether an agent was so overloaded that its probes may have been slow.
    pub(super) fn was_lagging(&self, agent: &str, at: Ms) -> bool {
        !state_at(self.punctual.get(agent), at)
    }

    /// Applies the latest changes of agent health. Returns the agents whose history changed.
    pub(super) fn update(&mut self, status: &StatusReader, now: Ms) -> BTreeSet<String> {
        let mut log = status.take_health_log();
        if !std::mem::replace(&mut self.has_read_log, true) {
            // The log of a new leader starts with changes that the previous leader has recorded.
            log.retain(|change| self.is_after_last_change(&change.agent, change.at));
        }
        let mut changed = BTreeSet::new();
        for change in log {
            if self.record(&change.agent, change.fault, change.at) {
                changed.insert(change.agent);
            }
        }
        // A fault from before a restart ends without an entry in the log.
        let known = self.agents.keys();
        let faulty =
            known.filter(|agent| !self.had_vote(agent, Ms::MAX) || !self.had_vote(agent, now));
        for agent in faulty.cloned().collect::<Vec<_>>() {
            if self.record(&agent, status.fault(&agent).0, now) {
                changed.insert(agent);
            }
        }
        changed
    }

    fn is_after_last_change(&self, agent: &str, at: Ms) -> bool {
        let last = self.agents.get(agent).and_then(|changes| changes.last());
        last.is_none_or(|(changed_at, _)| *changed_at < at)
    }

    /// Records an agent's fault. Returns `true` if its eligibility changed.
    fn record(&mut self, agent: &str, fault: Option<Fault>, at: Ms) -> bool {
        let is_lagging = fault == Some(Fault::Lag);
        if fault != Some(Fault::Silent) && is_lagging != self.was_lagging(agent, Ms::MAX) {
            push(
                self.punctual.entry(agent.to_owned()).or_default(),
                at,
                !is_lagging,
            );
        }

        let has_vote = match fault {
            // An agent without a connection still probes, and its results count when they arrive.
            Some(Fault::Silent) => return false,
            // Each failure's own self-test shows whether lag excuses it.
            None | Some(Fault::Minority | Fault::Lag) => true,
            Some(Fault::SelfTest | Fault::Quarantined) => false,
        };
        // A change that a wrong clock dated in the future must not stand for this one.
        if [at, Ms::MAX]
            .into_iter()
            .all(|time| has_vote == self.had_vote(agent, time))
        {
            return false;
        }
        push(
            self.agents.entry(agent.to_owned()).or_default(),
            at,
            has_vote,
        );
        true
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn silence_neither_removes_nor_restores_a_vote() {
        let mut history = VoteHistory::default();
        history.record("eu", Some(Fault::Silent), 10);
        history.record("eu", Some(Fault::SelfTest), 20);
        history.record("eu", Some(Fault::Silent), 30);
        history.record("eu", Some(Fault::Minority), 40);
        let votes = [15, 20, 35, 40].map(|at| history.had_vote("eu", at));
        assert_eq!(votes, [true, false, false, true]);
    }

    #[test]
    fn a_vote_that_was_regained_in_the_future_is_regained_now() {
        let mut history = VoteHistory::default();
        history.record("eu", Some(Fault::SelfTest), 10);
        history.record("eu", None, 9000);
        history.record("eu", None, 20);

        assert_eq!([15, 25].map(|at| history.had_vote("eu", at)), [false, true]);
    }

    #[test]
    fn lag_keeps_the_vote_and_is_remembered() {
        let mut history = VoteHistory::default();
        history.record("eu", Some(Fault::Lag), 10);
        history.record("eu", None, 30);
        let lagging = [5, 20, 40].map(|at| history.was_lagging("eu", at));
        assert_eq!(lagging, [false, true, false]);
        assert!(history.had_vote("eu", 20));
    }
}
