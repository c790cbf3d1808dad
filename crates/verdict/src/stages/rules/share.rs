//! The rules that depend on the share of probes that fail. The sequential tests say how much of a
//! target fails, and the independent agents say whose fault that is.

use std::collections::BTreeMap;

use model::verdict::Verdict;

use super::outage::{outvotes, overwhelms};
use crate::agent_set::AgentSet;
use crate::current::CurrentVerdict;
use crate::labels::RuleId;
use crate::stages::evidence::{Observation, Sample, Samples, Weight};
use crate::stages::view::{LevelTally, Tally, View, intermittent_agents};
use crate::stages::witnesses::Witnesses;
use crate::transition::Share;
use crate::types::PROTOCOL;
use crate::{Ms, Policy};

/// Chance explains the absence of this many failures in fewer than 5% of cases.
const MISSING_FAILURES: u32 = 3;
/// Unbroken failures that last this long need no test, which covers targets that cannot be probed
/// often. It is also how long failures must last for an outage if some probes succeed.
pub(crate) const LONG_RUN: Ms = 30_000;
/// Each earlier spell of failures makes such a run need this many more failures than two.
const FAILURES_PER_SPELL: u32 = 3;
/// Failures that strike at random come in spells of at most this mean length. Restarts cause longer
/// ones, because every agent confirms them.
const MAX_RANDOM_SPELL: u32 = 6;
/// Successes in a row that one agent does not have by chance while most probes fail.
const STEADY_SUCCESSES: usize = 16;
/// With fewer spells of failures, an outage is a plain one that began or ended unevenly.
const MIN_SPELLS_FOR_SHARE: u32 = 3;
/// A run of failures is not chance if its probability is below this.
const CHANCE: f64 = 2e-5;

/// Returns whether enough probes have failed on a level to rule out chance.
pub(crate) fn has_outage_evidence(view: &View, level: usize) -> bool {
    // A declared outage needs new evidence only to widen from a tool to the protocol.
    let current = &view.current;
    if current.verdict == Verdict::Outage
        && (level != PROTOCOL || current.evidence.level == PROTOCOL)
    {
        return true;
    }
    let weight = &view.samples.level(level).affected;
    let (failures, since) = weight.run;
    let is_long_run =
        failures >= long_run_length(view, level) && weight.failed_at >= since + LONG_RUN;
    is_long_run || weight.mostly_fails_since().is_some()
}

/// Returns how many failures in a row a run needs, in addition to lasting for [`LONG_RUN`].
pub(super) fn long_run_length(view: &View, level: usize) -> u32 {
    let earlier = view.samples.level(level).affected.spells.saturating_sub(1);
    // Each further failure of a call that cannot be confirmed costs a whole interval.
    2 + if view.policy.can_confirm(level) {
        FAILURES_PER_SPELL * earlier
    } else {
        earlier.min(2)
    }
}

/// Returns until when a level is known to have hung, or 0 if its latest probe did not time out.
/// Later probes have not timed out yet, but a recovered target would have responded to them.
pub(super) fn hung_until(view: &View, level: usize, agents: AgentSet) -> Ms {
    let latest = view.samples.level(level).of(AgentSet::ANY).next_back();
    let latest =
        latest.filter(|sample| sample.observation.is_timeout() && view.policy.can_confirm(level));
    latest.map_or(0, |latest| {
        let overdue = view.now.saturating_sub(view.expected_time(agents));
        overdue
            .min(view.last_request)
            .min(latest.began + view.policy.timeout)
    })
}

/// Returns the agents for which most probes have failed for a while, although some succeed.
pub(super) fn mostly_failing(view: &View, level: usize) -> AgentSet {
    let log = view.samples.level(level);
    let weight = &log.affected;
    let since = weight.mostly_fails_since().filter(|since| {
        let lasted = weight.failed_at.saturating_sub(*since);
        !weight.relapsed.is_empty() && lasted >= LONG_RUN.max(view.span())
    });
    let Some(since) = since else {
        return AgentSet::NONE;
    };
    view.set_of(|index| {
        let (failures, probes) = count(
            log.of(AgentSet::only(index))
                .filter(|sample| sample.began >= since),
        );
        // Only a failure that a self-test has confirmed becomes a vote.
        let is_attested = view.ballots.votes(index)[level].last_fail() >= Some(since);
        is_attested && failures >= 2 && 2 * failures > probes
    })
}

/// Returns the failing agents if a level has an outage that occasional successes hide, such as
/// those of a last working replica or of a cache.
///
/// A quorum and most of the voters must mostly fail. Agents that succeed only now and then are
/// on their side, so only steady successes count against the outage.
pub(super) fn masked_outage(
    view: &View,
    level_index: usize,
    level: &LevelTally,
) -> Option<AgentSet> {
    let observation = |index| view.ballots.votes(index)[level_index].observation;
    let is_challenged = |index| observation(index).is_challenge();
    let voters = level.fail | level.ok | level.denied & view.set_of(is_challenged);
    let down = voters & mostly_failing(view, level_index);
    if down.is_empty() {
        return None;
    }
    let others = voters.without(down);
    let relapsed = view.samples.level(level_index).overall.relapsed;
    let unsteady = others & (relapsed | level.persistent | level.twice);
    let faults = view.panel.independent_in(down);
    let is_edge_fault = |ok| view.edges.explanation(down, ok, faults).is_some();
    let is_outage = down.len() * 5 >= voters.len() * 3
        && faults >= view.quorum()
        && outvotes(view, down | unsteady, others.without(unsteady))
        && (overwhelms(down, others) || !is_edge_fault(level.ok_steady) && !is_edge_fault(others));
    is_outage.then_some(down)
}

/// Returns the weight of an outage in which successes have already proved misleading. A few
/// more do not end it.
pub(crate) fn unsteady_outage<'a>(view: &View<'a>, tally: &Tally) -> Option<&'a Weight> {
    let level = view.current.evidence.level;
    let weight = &view.samples.level(level).affected;
    let is_unsteady = view.current.verdict == Verdict::Outage
        && view.policy.can_confirm(level)
        && !weight.relapsed.is_empty()
        && view.is_quorum(weight.relapsed, tally);
    is_unsteady.then_some(weight)
}

/// Returns whether the successes during an outage are too many for chance, either in all or for
/// one agent. The others may have a fault of their own.
pub(super) fn is_recovery_proven(view: &View, level: usize, tally: &Tally) -> bool {
    let Some(weight) = unsteady_outage(view, tally) else {
        return true;
    };
    // Among the latest probes, those that hang have not been counted yet.
    let agents = || {
        view.panel
            .members_of(tally.eligible)
            .map(|(index, _)| index)
    };
    let wait = view.expected_time(tally.eligible).max(view.hang_time);
    let is_complete = |began: Ms| began + wait < view.now;
    let is_steady = |index: usize| {
        let latest = view.samples.level(level).of(AgentSet::only(index)).rev();
        let successes = latest.take_while(|sample| sample.observation.is_ok());
        successes.filter(|sample| is_complete(sample.began)).count() >= STEADY_SUCCESSES
    };
    weight.recovered_since.is_some_and(is_complete) || agents().any(is_steady)
}

/// Rule `UnsteadyChallenge`. Once it applies, it lasts until the failures are forgotten.
pub(super) fn fails_between_challenges(view: &View, tally: &Tally) -> bool {
    let is_known = view.current.evidence.is_by(RuleId::UnsteadyChallenge);
    is_known && !view.samples.is_empty()
        || !view.policy.holds_credential
            && !intermittent_agents(view, PROTOCOL, tally.eligible).is_empty()
}

/// Returns whether the failures on a level strike at random, rather than all agents at once.
pub(super) fn fails_at_random(view: &View, level: usize) -> bool {
    let weight = &view.samples.level(level).overall;
    weight.recurs && weight.failures <= MAX_RANDOM_SPELL * weight.spells
}

/// Returns whether the target has been reached since the failures began, and a success is
/// withheld because its agent's latest probe awaits a self-test. One lost probe must not tip
/// the balance towards an outage.
pub(super) fn has_withheld_success(view: &View, level: &LevelTally, tally: &Tally) -> bool {
    let voted = level.fail | level.ok | level.denied | level.limited;
    let is_waiting = |index: usize| view.ballots[index].is_waiting();
    (!level.ok_since.is_empty() || level.saw_ok)
        && !(tally.eligible.without(voted) & view.set_of(is_waiting)).is_empty()
}

/// Returns whether the persistent failures on a level may be bad luck with a target that fails
/// now and then for everyone, given how often it fails for unrelated agents.
pub(super) fn may_be_chance(view: &View, level: usize, tally: &Tally) -> bool {
    let is_fault = matches!(view.current.verdict, Verdict::Regional | Verdict::Partial);
    if is_fault && view.current.evidence.is_by(RuleId::Persistent) {
        return false;
    }
    let persistent = tally.levels[level].persistent;
    let faults = view.panel.independent_in(persistent);
    let is_unrelated = |index: usize| {
        view.panel
            .independent_in(persistent | AgentSet::only(index))
            > faults
    };
    let unrelated = tally.eligible & view.set_of(is_unrelated);
    let (failures, probes) = count(view.samples.level(level).of(unrelated));
    let runs = view.panel.members_of(persistent);
    let runs = runs.map(|(index, _)| view.ballots.votes(index)[level].fails());
    // Laplace's rule, because there may be few results.
    let share = f64::from(failures + 1) / f64::from(probes + 2);
    failures > 0 && share.powf(f64::from(runs.max().unwrap_or(0))) > CHANCE
}

/// Returns the share of probes that fail, while the verdict is about a target that fails some
/// of its probes for every agent.
pub(crate) fn failing_share(
    current: &CurrentVerdict,
    policy: &Policy,
    samples: &Samples,
    witnesses: &Witnesses,
) -> Option<Share> {
    let level = current.evidence.level;
    let (log, evidence) = (samples.level(level), &current.evidence);
    let is_intermittent = evidence.is_by(RuleId::Intermittent) && evidence.rhythm_ms.is_none();
    let since = if current.verdict == Verdict::Outage {
        let (weight, is_unsteady) = (&log.affected, log.overall.spells >= MIN_SPELLS_FOR_SHARE);
        let since = weight.mostly_fails_since().or(weight.scattered_since());
        since.filter(|_| is_unsteady && policy.can_confirm(level))
    } else if is_intermittent || evidence.is_by(RuleId::UnsteadyChallenge) {
        log.overall.scattered_since()
    } else {
        None
    };
    let share = share_since(samples, witnesses, level, since?)?;
    (share.failures < share.probes).then_some(share)
}

/// Returns whether scattered failures have stopped: at their share, the successes since the last one
/// would have had [`MISSING_FAILURES`]. The verdict waits for many more.
pub(crate) fn has_stopped_failing(
    current: &CurrentVerdict,
    policy: &Policy,
    samples: &Samples,
    witnesses: &Witnesses,
) -> bool {
    let Some(share) = failing_share(current, policy, samples, witnesses) else {
        return false;
    };

    let voters = !witnesses.last_faulty() & !witnesses.blocked;
    let latest = samples.level(current.evidence.level).of(voters).rev();
    let (_, successes) = count(latest.take_while(|sample| sample.observation.is_ok()));
    current.evidence.is_by(RuleId::Intermittent)
        && successes * share.failures >= MISSING_FAILURES * share.probes.saturating_sub(successes)
}

/// Counts the failures on a level, and finds their most common error.
pub(super) fn share_since(
    samples: &Samples,
    witnesses: &Witnesses,
    level: usize,
    since: Ms,
) -> Option<Share> {
    let samples = samples
        .level(level)
        .of(!witnesses.last_faulty() & !witnesses.blocked);
    let samples = samples.filter(|sample| sample.began >= since);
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

/// Returns the number of failures and the number of results.
fn count<'a>(samples: impl Iterator<Item = &'a Sample>) -> (u32, u32) {
    let failures = samples.map(|sample| u32::from(sample.observation.is_fail()));
    failures.fold((0, 0), |(sum, probes), failed| (sum + failed, probes + 1))
}
