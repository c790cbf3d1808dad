//! Groups the votes into sets of agents, which are the input of the rules.

use std::collections::BTreeMap;

use model::{Reason, Step};

use super::Evaluator;
use super::ballot::{Observation, Vote};
use super::vote::Checks;
use crate::Ms;
use crate::mesh::Mesh;
use crate::witness::Set;

/// The votes on one level.
#[derive(Debug, Clone, Default)]
pub(super) struct LevelTally {
    /// Agents that fail.
    pub(super) fail: Set,
    /// Agents that failed at least twice in a row.
    pub(super) twice: Set,
    /// Agents whose failure is fully attested.
    pub(super) attested: Set,
    /// Agents that are denied access, by authentication or by a firewall.
    pub(super) denied: Set,
    /// Agents that are rate-limited.
    pub(super) limited: Set,
    /// Agents that succeed, even if the probe predates the incident.
    pub(super) ok: Set,
    /// Agents that have succeeded since the incident began.
    pub(super) ok_since: Set,
    /// The agents in `ok_since` that either did not fail in the incident or have succeeded twice
    /// since.
    pub(super) ok_confirmed: Set,
    /// The agents in `ok_since` that did not fail in the incident.
    pub(super) ok_steady: Set,
    /// Whether any agent, including one that fails now, has succeeded since the wave's first
    /// failure.
    pub(super) saw_ok: bool,
    /// Agents that succeed but report failed checks.
    pub(super) degraded: Set,
    /// The agents in `degraded` with a failed check that users can notice.
    pub(super) noticeable: Set,
    /// Agents with a persistent fault.
    pub(super) persistent: Set,
    /// Agents that alternate between success and failure.
    pub(super) intermittent: Set,
    /// Time from the first to the latest failed probe of the wave.
    pub(super) span: Ms,
}

/// The start times of the first and the last failed probe.
#[derive(Debug, Clone, Copy)]
struct FailurePeriod {
    first: Ms,
    last: Ms,
}

impl FailurePeriod {
    const NONE: Self = Self {
        first: Ms::MAX,
        last: 0,
    };

    fn add(&mut self, vote: &Vote) {
        self.first = self.first.min(vote.first_fail());
        self.last = self.last.max(vote.began());
    }
}

impl LevelTally {
    /// Returns whether some agent fails or is denied, and none has succeeded in the incident.
    pub(super) const fn is_unopposed(&self) -> bool {
        self.fail | self.denied != 0 && self.ok_since == 0
    }

    /// Adds the vote of the agent `bit`. `began` is the start of the open incident, if any.
    fn add(&mut self, vote: &Vote, bit: Set, began: Option<Ms>) {
        match vote.observation {
            Observation::Nothing => {}
            Observation::Fail { .. } => {
                self.fail |= bit;
                self.twice |= if vote.fails() >= 2 { bit } else { 0 };
                self.attested |= if vote.is_fully_attested { bit } else { 0 };
            }
            Observation::Refused {
                reason: Reason::RateLimited,
                ..
            } => self.limited |= bit,
            Observation::Refused { .. } => self.denied |= bit,
            Observation::Ok(checks) => {
                self.ok |= bit;
                self.degraded |= if checks == Checks::Passed { 0 } else { bit };
                self.noticeable |= if checks == Checks::Failed { bit } else { 0 };
                self.add_ok(vote, bit, began);
            }
        }
        if vote.is_persistent() && !vote.observation.is_limited() {
            self.persistent |= bit;
        }
    }

    fn add_ok(&mut self, vote: &Vote, bit: Set, began: Option<Ms>) {
        if began.is_some_and(|began| vote.began() < began) {
            return;
        }
        self.ok_since |= bit;
        let failed_in_incident = |began: Ms| vote.last_fail().is_some_and(|time| time >= began);
        let has_not_failed = match began {
            Some(began) => !failed_in_incident(began),
            None => vote.last_fail().is_none(),
        };
        if has_not_failed {
            self.ok_steady |= bit;
        }
        if began.is_none_or(|began| is_confirmed_ok(vote, began)) {
            self.ok_confirmed |= bit;
        }
    }
}

/// The votes on all levels.
#[derive(Debug, Clone, Default)]
pub(super) struct Tally {
    /// Agents that may vote and have an unexpired vote.
    pub(super) eligible: Set,
    pub(super) levels: Vec<LevelTally>,
    /// Eligible agents for which the target is slower than usual.
    pub(super) slow: Set,
}

impl Evaluator {
    pub(super) fn tally(&self, mesh: &Mesh, now: Ms) -> Tally {
        self.tally_without(self.faulty(mesh), now)
    }

    /// Tallies the votes of all agents except those in `faulty`.
    pub(super) fn tally_without(&self, faulty: Set, now: Ms) -> Tally {
        let ttl = self.policy.ttl();
        let eligible = !faulty & self.set_of(|index| self.ballots.has_fresh_vote(index, ttl, now));
        let levels = 0..=self.policy.calls.len();
        Tally {
            eligible,
            levels: levels
                .map(|level| self.level(level, eligible, now))
                .collect(),
            slow: eligible & self.set_of(|index| self.ballots[index].latency.is_slow()),
        }
    }

    fn level(&self, level: usize, eligible: Set, now: Ms) -> LevelTally {
        let ttl = self.policy.ttl();
        let began = self.incident.as_ref().map(|incident| incident.began);
        let newest = self.incident.as_ref().map_or(0, |incident| incident.wave);
        let mut tally = LevelTally {
            intermittent: self.intermittent_agents(level, eligible),
            ..LevelTally::default()
        };
        // Measure a new wave on its own, because older persistent faults are already explained.
        let (mut all, mut new) = (FailurePeriod::NONE, FailurePeriod::NONE);
        for (index, _) in self.panel.members(eligible) {
            let Some(vote) = self.ballots.vote(index, level, ttl, now) else {
                continue;
            };
            tally.add(vote, 1 << index, began);
            if vote.observation.is_fail() {
                all.add(vote);
                // A persistent fault belongs to the wave if it started with it.
                if !vote.is_persistent() || vote.first_fail() + self.policy.timeout >= newest {
                    new.add(vote);
                }
            }
        }
        let wave = if new.first == Ms::MAX { all } else { new };
        tally.span = wave.last.saturating_sub(wave.first);
        // Confirmations can use up a rate limit, which must not erase the success before it.
        let has_reached = |index: usize| {
            let last_ok = self.ballots.votes(index)[level].last_ok();
            last_ok.is_some_and(|time| time > wave.first && now.saturating_sub(time) <= ttl)
        };
        if tally.limited != 0 {
            let reached = tally.limited & self.set_of(has_reached);
            let is_steady = |index: usize| self.ballots.votes(index)[level].last_fail() < began;
            tally.ok_since |= reached;
            tally.ok_steady |= reached & self.set_of(is_steady);
        }
        let mut eligible = self.panel.members(eligible);
        tally.saw_ok = eligible.any(|(index, _)| {
            let vote = self.ballots.votes(index).get(level);
            let last_ok = vote.and_then(Vote::last_ok);
            last_ok.is_some_and(|time| time > wave.first)
        });
        tally
    }

    /// Returns the most common error in `set`. Ties go to the reason that is declared first.
    pub(super) fn cause(&self, level: usize, set: Set) -> Option<(Step, Reason)> {
        let mut counts: BTreeMap<(Reason, Step), u32> = BTreeMap::new();
        for (index, _) in self.panel.members(set) {
            let vote = self.ballots.votes(index).get(level);
            if let Some((step, reason)) = vote.and_then(|vote| vote.observation.error()) {
                *counts.entry((reason, step)).or_default() += 1;
            }
        }
        let highest = counts.values().copied().max()?;
        let first = counts.into_iter().find(|(_, count)| *count == highest)?;
        let ((reason, step), _) = first;
        Some((step, reason))
    }
}

/// Returns whether a success counts as contrary evidence. An agent that failed in the incident
/// needs two successes in a row.
fn is_confirmed_ok(vote: &Vote, began: Ms) -> bool {
    match vote.last_fail() {
        Some(last) if last >= began => vote.oks >= 2,
        Some(_) | None => true,
    }
}
