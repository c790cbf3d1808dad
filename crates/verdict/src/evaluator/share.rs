//! The rules that depend on the share of probes that fail. The sequential tests say how much of a
//! target fails, and the independent witnesses say whose fault that is.

use std::collections::BTreeMap;

use model::verdict::Verdict;

use super::Evaluator;
use super::ballot::{Observation, Observations};
use super::samples::Sample;
use super::sequential::Weight;
use super::tally::{LevelTally, Tally};
use crate::Ms;
use crate::transition::Share;
use crate::witness::Set;

/// Label of the rule for a target that challenges some probes and fails the others.
pub const RULE_UNSTEADY_CHALLENGE: &str = "3c";

/// The results are dropped when no probe has failed for this long.
pub(super) const FAILURE_MEMORY: Ms = 300_000;
/// For a call that only scheduled probes make, they are kept for at least this many of those.
const SLOTS_OF_MEMORY: Ms = 10;
/// If failures recur, they are kept for this many probes, so that the verdict lasts between them.
const PROBES_OF_MEMORY: Ms = 30;
/// Unbroken failures that last this long need no test, which covers targets that cannot be probed
/// often. It is also how long failures must last for an outage if some probes succeed.
const LONG_RUN: Ms = 30_000;
/// Each earlier spell of failures makes such a run need this many more failures than two.
const FAILURES_PER_SPELL: u32 = 3;
/// How long failures must recur for a warning. Shorter spells are mostly packet loss.
const MIN_INTERMITTENT_DURATION: Ms = 60_000;
/// Results that are needed for a warning, which states their share.
const MIN_PROBES: u32 = 20;
/// Failures that strike at random come in spells of at most this mean length. Restarts cause longer
/// ones, because every agent confirms them.
const MAX_RANDOM_SPELL: u32 = 6;
/// Successes in a row that one agent does not have by chance while most probes fail.
const STEADY_SUCCESSES: usize = 16;
/// With fewer spells of failures, an outage is a plain one that began or ended unevenly.
const MIN_SPELLS_FOR_SHARE: u32 = 3;
/// A run of failures is not chance if its probability is below this.
const CHANCE: f64 = 2e-5;

impl Evaluator {
    /// Adds the observations of one probe to the samples. Call this before they become votes.
    pub(super) fn record_samples(
        &mut self,
        index: usize,
        observations: &Observations,
        began: Ms,
        status: u16,
    ) {
        for (level, observation) in observations.iter().enumerate() {
            if let Some(observation) = observation {
                self.record_sample(index, level, *observation, began, status);
            }
        }
    }

    pub(super) fn record_sample(
        &mut self,
        index: usize,
        level: usize,
        observation: Observation,
        began: Ms,
        status: u16,
    ) {
        // Restarts during maintenance must not count as intermittent failures afterwards.
        if self.in_maintenance || (self.samples.is_empty() && !observation.is_fail()) {
            return;
        }
        let vote = &self.ballots.votes(index)[level];
        let was_failing = vote.observation.is_fail() && vote.is_persistent();
        let sample = Sample {
            began,
            agent: u8::try_from(index).unwrap_or(0),
            observation,
            status,
            is_new_failure: observation.is_fail() && !was_failing,
        };
        self.samples.record(level, sample, self.ballots.len());
    }

    /// Runs the tests on the results of `voters`. Call this before the votes are tallied.
    pub(super) fn weigh_samples(&mut self, voters: Set, now: Ms) {
        if self.samples.is_empty() {
            return;
        }
        let steady_memory = self.steady_time_for(PROBES_OF_MEMORY);
        let (excused, policy) = (self.excused(), &self.policy);
        let is_outage = self.standing.verdict == Verdict::Outage;
        self.samples
            .weigh(voters, excused, |level, weight, failed_at| {
                let slots = if policy.can_confirm(level) {
                    1
                } else {
                    SLOTS_OF_MEMORY
                };
                let memory = FAILURE_MEMORY.max(slots * policy.ttl());
                let memory = if weight.recurs {
                    memory.max(steady_memory)
                } else {
                    memory
                };
                (weight.is_settled() && !is_outage) || now.saturating_sub(failed_at) > memory
            });
    }

    /// Returns the agents whose failures the verdict blames on their own region or provider. They
    /// do not count towards an outage.
    pub(super) fn excused(&self) -> Set {
        if !matches!(self.standing.verdict, Verdict::Regional | Verdict::Partial) {
            return 0;
        }
        let votes = |index: usize| self.ballots.votes(index).iter();
        let persistent = self.set_of(|index| votes(index).any(super::Vote::is_persistent));
        let others = self.panel.all() & !self.faulty.get().1 & !persistent;
        let is_minority = others != 0 && self.panel.independent(persistent) < self.quorum();
        if is_minority { persistent } else { 0 }
    }

    /// Returns whether enough probes have failed on a level to rule out chance.
    pub(super) fn has_outage_evidence(&self, level: usize) -> bool {
        // A declared outage needs new evidence only to widen from a tool to the protocol.
        let standing = &self.standing;
        if standing.verdict == Verdict::Outage && (level > 0 || standing.evidence.level == 0) {
            return true;
        }
        let weight = &self.samples.level(level).affected;
        let (failures, since) = weight.run;
        let earlier = weight.spells.saturating_sub(1);
        // Each further failure of a call that cannot be confirmed costs a whole interval.
        let needed = 2 + if self.policy.can_confirm(level) {
            FAILURES_PER_SPELL * earlier
        } else {
            earlier.min(2)
        };
        let is_long_run = failures >= needed && weight.failed_at >= since + LONG_RUN;
        is_long_run || weight.mostly_fails_since().is_some()
    }

    /// Returns until when a level is known to have hung, or 0 if its latest probe did not time out.
    /// Later probes have not timed out yet, but a recovered target would have responded to them.
    pub(super) fn hung_until(&self, level: usize, agents: Set, now: Ms) -> Ms {
        let latest = self.samples.level(level).of(Set::MAX).next_back();
        let latest =
            latest.filter(|it| it.observation.is_timeout() && self.policy.can_confirm(level));
        latest.map_or(0, |latest| {
            let overdue = now.saturating_sub(self.expected_time(agents));
            overdue
                .min(self.budget.last_request())
                .min(latest.began + self.policy.timeout)
        })
    }

    /// Returns the agents for which most probes have failed for a while, although some succeed.
    pub(super) fn mostly_failing(&self, level: usize) -> Set {
        let log = self.samples.level(level);
        let weight = &log.affected;
        let since = weight.mostly_fails_since().filter(|since| {
            let lasted = weight.failed_at.saturating_sub(*since);
            weight.relapsed != 0 && lasted >= LONG_RUN.max(self.policy.span)
        });
        let Some(since) = since else {
            return 0;
        };
        self.set_of(|index| {
            let (failures, probes) = count(log.of(1 << index).filter(|it| it.began >= since));
            // Only a failure that a self-test has confirmed becomes a vote.
            let is_attested = self.ballots.votes(index)[level].last_fail() >= Some(since);
            is_attested && failures >= 2 && 2 * failures > probes
        })
    }

    /// Returns the failing agents if a level has an outage that occasional successes hide, such as
    /// those of a last working replica or of a cache.
    ///
    /// A quorum and most of the voters must mostly fail. Agents that succeed only now and then are
    /// on their side, so only steady successes count against the outage.
    pub(super) fn masked_outage(&self, level_index: usize, level: &LevelTally) -> Option<Set> {
        let is_challenged = |index: usize| {
            self.ballots.votes(index)[level_index]
                .observation
                .is_challenge()
        };
        let voters = level.fail | level.ok | level.denied & self.set_of(is_challenged);
        let down = voters & self.mostly_failing(level_index);
        if down == 0 {
            return None;
        }
        let others = voters & !down;
        let relapsed = self.samples.level(level_index).overall.relapsed;
        let unsteady = others & (relapsed | level.persistent | level.twice);
        let faults = self.panel.independent(down);
        let is_edge_fault = |ok| self.edges.explanation(down, ok, faults).is_some();
        let is_outage = down.count_ones() * 5 >= voters.count_ones() * 3
            && faults >= self.quorum()
            && self.outvotes(down | unsteady, others & !unsteady)
            && !is_edge_fault(level.ok_steady)
            && !is_edge_fault(others);
        is_outage.then_some(down)
    }

    /// Records whether the current outage is masked. The agents that failed first are then the
    /// evidence for the outage, and not an earlier fault.
    pub(super) fn update_masked(&mut self, tally: &Tally) {
        let is_masked = |(index, level)| self.masked_outage(index, level).is_some();
        self.is_masked = self.standing.verdict == Verdict::Outage
            && (self.is_masked || tally.levels.iter().enumerate().any(is_masked));
    }

    /// Returns the weight of an outage in which successes have already proved misleading. A few
    /// more do not end it.
    pub(super) fn unsteady_outage(&self, tally: &Tally) -> Option<&Weight> {
        let level = self.standing.evidence.level;
        let weight = &self.samples.level(level).affected;
        let is_unsteady = self.standing.verdict == Verdict::Outage
            && self.policy.can_confirm(level)
            && weight.relapsed != 0
            && self.is_quorum(weight.relapsed, tally);
        is_unsteady.then_some(weight)
    }

    /// Returns whether the successes during an outage are too many for chance, either in all or for
    /// one agent. The others may have a fault of their own.
    pub(super) fn is_recovery_proven(&self, level: usize, tally: &Tally, now: Ms) -> bool {
        let Some(weight) = self.unsteady_outage(tally) else {
            return true;
        };
        // Among the latest probes, those that hang have not been counted yet.
        let agents = || self.panel.members(tally.eligible).map(|(index, _)| index);
        let wait = self.expected_time(tally.eligible).max(self.hang_time);
        let is_complete = |began: Ms| began + wait < now;
        let is_steady = |index: usize| {
            let latest = self.samples.level(level).of(1 << index).rev();
            let successes = latest.take_while(|it| it.observation.is_ok());
            successes.filter(|it| is_complete(it.began)).count() >= STEADY_SUCCESSES
        };
        weight.recovered_since.is_some_and(is_complete) || agents().any(is_steady)
    }

    /// Returns the agents that have failed and recovered, if failures keep recurring on a level, and
    /// not just on the path of one witness among several.
    pub(super) fn intermittent_agents(&self, level: usize, eligible: Set) -> Set {
        let log = self.samples.level(level);
        let weight = &log.overall;
        let since = weight.scattered_since().filter(|_| weight.recurs);
        let is_established = since.is_some_and(|since| {
            let mut probes = log.of(Set::MAX).filter(|it| it.began >= since);
            // Packet loss does not single out an instance.
            let has_lasted = weight.failed_at >= since + MIN_INTERMITTENT_DURATION
                || self.edges.broken_instances().is_some();
            has_lasted && probes.nth(MIN_PROBES as usize - 1).is_some()
        });
        let independent = |set: Set| self.panel.independent(set & eligible);
        if is_established && independent(weight.relapsed) >= independent(eligible).min(2) {
            weight.recovered & eligible
        } else {
            0
        }
    }

    /// Rule 3c. Once it applies, it lasts until the failures are forgotten.
    pub(super) fn fails_between_challenges(&self, tally: &Tally) -> bool {
        let is_known = self.standing.evidence.rule == RULE_UNSTEADY_CHALLENGE;
        is_known && !self.samples.is_empty()
            || !self.policy.holds_credential && self.intermittent_agents(0, tally.eligible) != 0
    }

    /// Returns whether the failures on a level strike at random, rather than all agents at once.
    pub(super) fn fails_at_random(&self, level: usize) -> bool {
        let weight = &self.samples.level(level).overall;
        weight.recurs && weight.failures <= MAX_RANDOM_SPELL * weight.spells
    }

    /// Returns whether the target has been reached since the failures began, and a success is
    /// withheld because its agent's latest probe awaits a self-test. One lost probe must not tip
    /// the balance towards an outage.
    pub(super) fn has_withheld_success(&self, level: &LevelTally, tally: &Tally) -> bool {
        let voted = level.fail | level.ok | level.denied | level.limited;
        let is_waiting = |index: usize| self.ballots[index].is_waiting();
        (level.ok_since != 0 || level.saw_ok)
            && tally.eligible & !voted & self.set_of(is_waiting) != 0
    }

    /// Returns whether the persistent failures on a level may be bad luck with a target that fails
    /// now and then for everyone, given how often it fails for unrelated agents.
    pub(super) fn may_be_chance(&self, level: usize, tally: &Tally) -> bool {
        let is_fault = matches!(self.standing.verdict, Verdict::Regional | Verdict::Partial);
        if is_fault && self.standing.evidence.rule == "4" {
            return false;
        }
        let persistent = tally.levels[level].persistent;
        let faults = self.panel.independent(persistent);
        let is_unrelated = |index: usize| self.panel.independent(persistent | 1 << index) > faults;
        let unrelated = tally.eligible & self.set_of(is_unrelated);
        let (failures, probes) = count(self.samples.level(level).of(unrelated));
        let runs = self.panel.members(persistent);
        let runs = runs.map(|(index, _)| self.ballots.votes(index)[level].fails());
        // Laplace's rule, because there may be few results.
        let share = f64::from(failures + 1) / f64::from(probes + 2);
        failures > 0 && share.powf(f64::from(runs.max().unwrap_or(0))) > CHANCE
    }

    /// Returns the share of probes that fail, while the verdict is about a target that fails some
    /// of its probes for every agent.
    #[must_use]
    pub fn failing_share(&self) -> Option<Share> {
        let (standing, level) = (&self.standing, self.standing.evidence.level);
        let weight = &self.samples.level(level).overall;
        let since = match standing.verdict {
            Verdict::Outage
                if weight.spells >= MIN_SPELLS_FOR_SHARE && self.policy.can_confirm(level) =>
            {
                let weight = &self.samples.level(level).affected;
                weight.mostly_fails_since().or(weight.scattered_since())
            }
            Verdict::Degraded | Verdict::Partial
                if standing.evidence.rule == "3" && standing.evidence.rhythm_ms.is_none() =>
            {
                weight.scattered_since()
            }
            Verdict::AuthWalled if standing.evidence.rule == RULE_UNSTEADY_CHALLENGE => {
                weight.scattered_since()
            }
            Verdict::Up
            | Verdict::Outage
            | Verdict::Degraded
            | Verdict::Partial
            | Verdict::Regional
            | Verdict::AuthWalled
            | Verdict::RateLimited
            | Verdict::Unknown
            | Verdict::Maintenance => None,
        };
        let share = self.share_since(level, since?)?;
        (share.failures < share.probes).then_some(share)
    }

    /// Counts the failures on a level, and finds their most common error.
    pub(super) fn share_since(&self, level: usize, since: Ms) -> Option<Share> {
        let samples = self.samples.level(level).of(!self.faulty.get().1);
        let samples = samples.filter(|it| it.began >= since);
        let mut errors = BTreeMap::new();
        for sample in samples.clone() {
            if let Observation::Fail { step, reason } = sample.observation {
                *errors.entry((reason, step, sample.status)).or_insert(0) += 1;
            }
        }
        let ((reason, step, status), _) = errors.into_iter().max_by_key(|(_, count)| *count)?;
        let (failures, probes) = count(samples);
        Some(Share {
            failures,
            probes,
            step,
            reason,
            // A JSON-RPC error usually comes with status 200, which would only confuse.
            http_status: (status >= 300).then_some(status),
        })
    }
}

/// Returns the number of failures and the number of results.
fn count<'a>(samples: impl Iterator<Item = &'a Sample>) -> (u32, u32) {
    samples.fold((0, 0), |(failures, probes), sample| {
        (
            failures + u32::from(sample.observation.is_fail()),
            probes + 1,
        )
    })
}
