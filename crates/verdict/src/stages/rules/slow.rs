//! Rule `Degraded`: the target is slower than usual for most agents.

use model::verdict::Verdict;

use super::degraded::{contract, mixed_rollout, noticeable_checks, unnoticed_checks};
use super::{Memory, Proposal};
use crate::agent_set::AgentSet;
use crate::labels::{RuleId, VerdictCause};
use crate::stages::evidence::{Ballots, Ending, Measure, Trend};
use crate::stages::findings::{present, with};
use crate::stages::view::{Tally, View};
use crate::stages::witnesses::Witnesses;
use crate::{Ms, Policy};

/// A part of the probe is named only if it explains this share of the rise.
const MIN_EXPLAINED: f32 = 0.25;

pub(super) fn find(view: &View, tally: &Tally, memory: &Memory) -> Option<Proposal> {
    let awaited = awaited(view);
    let (voters, slow) = (tally.eligible | awaited, tally.slow | awaited);
    if !is_widespread(view, voters, slow) {
        return None;
    }

    let lesser_rules = [noticeable_checks, mixed_rollout, unnoticed_checks, contract];
    if view.witnesses.ignores_slowness
        && lesser_rules
            .iter()
            .any(|rule| rule(view, tally, memory).is_some())
    {
        return None;
    }

    // Beside a finding, one agent's passing slowness must not make a quorum.
    let explained = super::path::explained(view);
    let unexplained = slow.without(explained);
    if !explained.is_empty()
        && !unexplained.overlaps(with(view, Measure::ServerTime, Trend::Fading))
        && !is_widespread(view, voters, unexplained)
    {
        return None;
    }
    Some(Proposal::new(Verdict::Degraded, RuleId::Degraded).with_reason(VerdictCause::Latency))
}

/// Returns the slow agents that keep a slowdown going while their next result is late.
fn awaited(view: &View) -> AgentSet {
    if !view.current.is_about_slow_target() {
        return AgentSet::NONE;
    }

    let is_slow =
        |index: usize| view.ballots[index].latency.is_slow() && !view.ballots[index].is_failing;
    view.set_of(is_slow) & present(view).without(view.witnesses.last_faulty())
}

/// Returns whether `slow` is a quorum and at least half of the `voters`.
pub(super) fn is_widespread(view: &View, voters: AgentSet, slow: AgentSet) -> bool {
    if slow.is_empty() {
        return false;
    }

    // An agent that is new or has no vote ends no slowdown. A new one prevents a slowdown only while
    // it may just be fast.
    let is_known = view.current.is_about_slow_target();
    let abstaining = view.set_of(|index| {
        let latency = &view.ballots[index].latency;
        let cannot_tell = latency.usual_ms().is_none() || !voters.overlaps(AgentSet::only(index));
        latency.knows_only_slowdown() || is_known && cannot_tell
    });
    is_most(view.witnesses, view.policy, [voters, slow], abstaining)
}

fn is_most(
    witnesses: &Witnesses,
    policy: &Policy,
    [voters, slow]: [AgentSet; 2],
    abstaining: AgentSet,
) -> bool {
    let panel = &witnesses.panel;
    let quorum = witnesses
        .quorum(policy)
        .min(panel.independent_in(panel.agents().without(abstaining)));
    slow.len() * 2 >= voters.without(abstaining).len() && panel.independent_in(slow) >= quorum
}

/// Returns the first slow probe of a slowdown that `proposal` begins.
pub(crate) fn first_slow_probe(view: &View, proposal: &Proposal, tally: &Tally) -> Option<Ms> {
    if !proposal.is_about_slow_target() || view.current.verdict != Verdict::Up {
        return None;
    }

    // An agent that was slow long before the others had a slowdown of its own.
    let starts = || {
        view.panel
            .members_of(tally.slow)
            .filter_map(|(index, _)| view.ballots[index].latency.slow_since())
    };
    let latest = starts().max()?;
    starts()
        .filter(|since| since + view.policy.ttl() >= latest)
        .min()
}

/// Returns whether the verdict about a slow target would end although no agent has seen a recovery.
pub(super) fn has_new_baseline(view: &View, memory: &Memory) -> bool {
    view.current.is_about_slow_target()
        && !matches!(memory.slowdown_ending, Some(Ending::Recovered))
        && !view.ballots.iter().any(|ballot| ballot.latency.is_easing())
}

/// States both figures of a slowdown that has become usual.
pub(crate) fn describe_acceptance(view: &View, memory: &Memory) -> Option<String> {
    match memory.slowdown_ending {
        Some(Ending::Accepted { before, after }) if view.current.is_about_slow_target() => Some(
            format!("A probe now takes {after:.0} ms, and took {before:.0} ms before"),
        ),
        Some(_) | None => None,
    }
}

/// Returns the current and the usual duration of an agent's probe in milliseconds, if it is slow.
pub(crate) fn durations(view: &View, index: usize) -> Option<(Ms, f32)> {
    let detour = view.paths.get(index).map_or(0, |path| path.detour_ms);
    let latency = &view.ballots[index].latency;
    let current = latency.current()?.took + Ms::from(detour);
    Some((current, latency.usual_ms()? + f32::from(detour)))
}

/// States the current and the usual duration for the median of the slow agents, and the part of the
/// same probe that has risen the most.
pub(crate) fn describe(view: &View, slow: AgentSet) -> Option<String> {
    let members = view.panel.members_of(slow);
    let mut all =
        Vec::from_iter(members.filter_map(|(index, _)| Some((durations(view, index)?, index))));
    all.sort_by_key(|((took, _), _)| *took);
    let ((took, usual), index) = *all.get(all.len() / 2)?;
    let sentence = format!("A probe takes {took} ms, and usually {usual:.0} ms");

    let latency = &view.ballots[index].latency;
    let parts = latency.current()?.parts.within(took as f32);
    let rise = parts.largest_rise(latency.usual_parts(usual));
    let least = MIN_EXPLAINED * (took as f32 - usual);
    match rise {
        Some(rise) if !latency.is_easing() && f32::from(rise.ms()) >= least => Some(format!(
            "{sentence}. {} is {} ms, and usually {} ms",
            rise.name, rise.current, rise.usual
        )),
        Some(_) | None => Some(sentence),
    }
}

/// Returns whether too few agents still get slow probes for the verdict, which waits for more fast ones.
pub(crate) fn has_eased(ballots: &Ballots, witnesses: &Witnesses, policy: &Policy) -> bool {
    let voters = witnesses.panel.agents().without(witnesses.last_faulty());
    let slow = voters & ballots.set_of(|index| ballots[index].latency.is_slow());
    let easing = voters & ballots.set_of(|index| ballots[index].latency.is_easing());
    let new = ballots.set_of(|index| ballots[index].latency.usual_ms().is_none());
    !easing.is_empty()
        && !is_most(
            witnesses,
            policy,
            [voters, slow.without(easing)],
            new | !voters,
        )
}
