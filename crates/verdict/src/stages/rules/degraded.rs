//! Rules 5 and 5b: the target works, but not as it should.

use model::verdict::Verdict;

use super::{Memory, Proposal};
use crate::Ms;
use crate::labels::{CERTIFICATE_SCOPE, CONTRACT_SCOPE, Cause, Harm, RuleId, Scope};
use crate::stages::evidence::{Gauge, Measure, Path, Trend};
use crate::stages::findings::with;
use crate::stages::view::{Tally, View};
use crate::witness::Set;

pub(super) fn slow(view: &View, tally: &Tally, memory: &Memory) -> Option<Proposal> {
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
    let unexplained = tally.slow & !explained;
    if explained != 0
        && unexplained & with(view, Measure::ServerTime, Trend::Fading) == 0
        && !is_widespread(view, tally, unexplained)
    {
        return None;
    }
    widespread(view, tally, tally.slow, RuleId::Degraded, Cause::Latency)
}

/// Checks that show a known harm. They lead the others, because their warning is prompt.
pub(super) fn harmful_checks(view: &View, tally: &Tally, memory: &Memory) -> Option<Proposal> {
    let rule = noticeable_checks(view, tally, memory)
        .or_else(|| unnoticed_checks(view, tally, memory))?
        .rule;
    Harm::ALL.into_iter().find_map(|harm| {
        let agents =
            view.set_of(|index| view.ballots.votes(index)[0].observation.harm() == Some(harm));
        let mut proposal = widespread(
            view,
            tally,
            agents & tally.levels[0].degraded,
            rule,
            Cause::Checks,
        )?;
        proposal.scope = Some(Scope::parse(harm.label()));
        Some(proposal)
    })
}

pub(super) fn noticeable_checks(view: &View, tally: &Tally, _: &Memory) -> Option<Proposal> {
    let agents = tally.levels[0].noticeable;
    widespread(view, tally, agents, RuleId::Degraded, Cause::Checks)
}

pub(super) fn unnoticed_checks(view: &View, tally: &Tally, _: &Memory) -> Option<Proposal> {
    let contract = view.set_of(|index| {
        view.ballots.votes(index)[0]
            .observation
            .fails_only_contract()
    });
    let agents = tally.levels[0].degraded & !contract;
    let mut proposal = widespread(view, tally, agents, RuleId::Unnoticed, Cause::Checks)?;
    let certificate = view.set_of(|index| {
        view.ballots.votes(index)[0]
            .observation
            .fails_only_certificate()
    });
    // The certificate has its own incident, which must not hide checks that would warn without it.
    if is_widespread(view, tally, agents & certificate)
        && !is_widespread(view, tally, tally.levels[0].degraded & !certificate)
    {
        proposal.scope = Some(Scope::parse(CERTIFICATE_SCOPE));
    }
    Some(proposal)
}

/// The tool list degrades the target. A change has its own incident, so every other problem leads.
pub(super) fn contract(view: &View, tally: &Tally, _: &Memory) -> Option<Proposal> {
    let agents = tally.levels[0].degraded;
    let mut proposal = widespread(view, tally, agents, RuleId::Unnoticed, Cause::Checks)?;
    proposal.scope = Some(Scope::parse(CONTRACT_SCOPE));
    Some(proposal)
}

fn widespread(view: &View, tally: &Tally, set: Set, rule: RuleId, why: Cause) -> Option<Proposal> {
    is_widespread(view, tally, set).then(|| Proposal::new(Verdict::Degraded, rule).with_reason(why))
}

/// Returns whether `set` is a quorum and at least half of the voting agents.
pub(super) fn is_widespread(view: &View, tally: &Tally, set: Set) -> bool {
    let is_half = set.count_ones() * 2 >= tally.eligible.count_ones();
    set != 0 && is_half && view.is_quorum(set, tally)
}

/// Several versions have been responding for longer than a rollout takes.
pub(super) fn mixed_rollout(view: &View, _: &Tally, _: &Memory) -> Option<Proposal> {
    let is_known = view.current.has_cause(Some(Cause::MixedRollout));
    let versions = view
        .server_versions
        .stuck_versions(view.ballots, is_known, view.now);
    // After a restart, the agent that gets the other version may not have reported yet.
    let is_awaited = is_known
        && view.awaits_results()
        && view.ballots.iter().any(|ballot| ballot.server_version == 0);
    let versions = versions.or_else(|| is_awaited.then(|| view.current.scope.clone())?)?;
    let mut proposal =
        Proposal::new(Verdict::Degraded, RuleId::Unnoticed).with_reason(Cause::MixedRollout);
    proposal.scope = Some(Scope::Listed(versions));
    Some(proposal)
}

/// Returns the latest and the usual duration of an agent's probe in milliseconds, if it is slow.
pub(crate) fn slow_durations(view: &View, index: usize) -> Option<(Ms, f32)> {
    let detour = view.paths.get(index).map_or(0, |path| path.detour_ms);
    let usual = view.ballots[index].latency.before_slowdown()? + f32::from(detour);
    Some((view.ballots[index].took()?, usual))
}

/// States the present and the usual duration for the median of the slow agents.
pub(crate) fn describe_latency(view: &View, tally: &Tally) -> Option<String> {
    let figures = |(index, _): (usize, _)| slow_durations(view, index);
    let mut all: Vec<_> = view.panel.members(tally.slow).filter_map(figures).collect();
    all.sort_by_key(|it| it.0);
    let (took, usual) = all.get(all.len() / 2)?;
    let gauges = |of: fn(&Path) -> Gauge| {
        view.panel
            .members(tally.slow)
            .filter_map(move |(index, _)| view.paths.get(index).map(of))
    };
    let part = |name: &str, of| {
        let worst = gauges(of)
            .filter(|it| it.latest > 0)
            .max_by_key(|it| it.latest.saturating_sub(it.normal()))?;
        Some(format!(
            ". {name} is {} ms, and usually {} ms",
            worst.latest,
            worst.normal()
        ))
    };
    let parts = [
        part("The server's own time", |it| it.server),
        part("The network's round trip", |it| it.round_trip),
    ];
    Some(format!(
        "A probe takes {took} ms, and usually {usual:.0} ms{}",
        String::from_iter(parts.into_iter().flatten())
    ))
}
