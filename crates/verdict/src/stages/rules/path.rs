//! Rules 5c and 5d: the target works, but is slow or loses packets for some regions or providers.
//!
//! Such a proposal can last for hours, so every rule that alerts comes first.

use std::collections::BTreeSet;

use model::verdict::Verdict;

use super::recovery::up;
use super::{Memory, Proposal};
use crate::Ms;
use crate::labels::{Cause, RuleId, Scope};
use crate::stages::evidence::Symptom::{
    self, Loss, OverLimit, RoundTrip, ServerTime, SharedRoundTrip,
};
use crate::stages::evidence::{Gauge, Path, Trend};
use crate::stages::view::{Tally, View};
use crate::witness::{Set, told};

/// How long a reported path stays reported without results. Loss also interrupts an agent's uploads.
const SILENCE_TIMEOUT: Ms = 300_000;

pub(super) fn find(view: &View, tally: &Tally, memory: &Memory) -> Option<Proposal> {
    troubled(view).filter(|_| view.current.is_about_paths() || up(view, tally, memory).is_some())
}

/// Returns the proposal for all slow and lossy paths, whatever else is wrong.
pub(crate) fn troubled(view: &View) -> Option<Proposal> {
    let (slow, lossy) = slow_and_lossy(view);
    let agents = Some(slow | lossy).filter(|it| *it != 0)?;
    let is_harmful = view.current.evidence.is_by(RuleId::HarmfulPath)
        || agents & with(view, OverLimit, Trend::Fading) != 0
        || paths(view, lossy).any(|it| it.failures != 0);
    let rule = if is_harmful {
        RuleId::HarmfulPath
    } else {
        RuleId::SlowPath
    };
    let mut proposal = Proposal::new(Verdict::Degraded, rule);
    let scope = told(&view.panel.explanations(agents)).unwrap_or_else(|| places(view, agents));
    (proposal.scope, proposal.failing) = (Some(Scope::Listed(scope)), agents);
    Some(proposal.with_reason(if lossy == 0 {
        Cause::Latency
    } else {
        Cause::Loss
    }))
}

pub(crate) fn slow_and_lossy(view: &View) -> (Set, Set) {
    if !view.paths.iter().any(Path::has_symptom) {
        return (0, 0);
    }
    let slow = [RoundTrip, SharedRoundTrip, ServerTime, OverLimit].into_iter();
    (
        slow.fold(0, |all, it| all | affected(view, it)),
        affected(view, Loss),
    )
}

/// Returns whether the current proposal about slow paths would end without a recovery.
pub(super) fn has_new_baseline(view: &View) -> bool {
    let has_recovered = |(index, _)| {
        view.paths
            .get(index)
            .is_some_and(|it: &Path| it.has_recovered)
    };
    view.current.is_about_paths() && !view.panel.members(reported(view)).any(has_recovered)
}

/// Returns the agents that have a symptom which others do not have.
fn affected(view: &View, symptom: Symptom) -> Set {
    let has_probed = |within| {
        view.set_of(|it| {
            view.ballots
                .began(it)
                .is_some_and(|at| view.now < at + within)
        })
    };
    let live = has_probed(view.policy.ttl()) & !view.faulty() & !view.witnesses.blocked;
    let mut new = live & with(view, symptom, Trend::Established);
    if symptom == SharedRoundTrip {
        new &= neighbours(view, new);
    }
    // A symptom that all agents have is the target's own.
    if normal(view, symptom) & live == 0 {
        new = 0;
    }
    // An edit discards the votes.
    let awaited = !view.faulty() & view.set_of(|it| view.ballots.began(it).is_none());
    let present = has_probed(view.policy.ttl() + SILENCE_TIMEOUT) | awaited;
    let known = new | reported(view) & present & with(view, symptom, Trend::Fading);
    // Agents probe at different times. Without this, each would change the scope.
    known | live & with(view, symptom, Trend::Rising) & neighbours(view, known)
}

fn with(view: &View, symptom: Symptom, least: Trend) -> Set {
    view.set_of(|index| {
        view.paths
            .get(index)
            .is_some_and(|it| it.trend(symptom) >= least)
    })
}

/// Returns the agents without a symptom. One that measures no phases is judged by its total time.
fn normal(view: &View, symptom: Symptom) -> Set {
    view.set_of(|index| {
        view.paths.get(index).is_some_and(|it| match symptom {
            RoundTrip | SharedRoundTrip | ServerTime if it.round_trip.latest == 0 => {
                !view.ballots[index].latency.is_slow()
            }
            Loss | RoundTrip | SharedRoundTrip | ServerTime | OverLimit => {
                it.trend(symptom) == Trend::Normal
            }
        })
    })
}

/// Returns the agents that share a region or a provider with another agent in `set`.
fn neighbours(view: &View, set: Set) -> Set {
    view.set_of(|index| {
        view.panel
            .members(set & !(1 << index))
            .any(|(other, _)| view.panel.matched(1 << index | 1 << other) == 1)
    })
}

/// Returns the agents that the verdict names. A lossy path can fail altogether now and then.
fn reported(view: &View) -> Set {
    let is_relevant = view.current.is_about_paths() || view.current.verdict == Verdict::Regional;
    let named = view.current.evidence.failing.iter().filter(|_| is_relevant);
    named
        .filter_map(|it| view.panel.find(&it.agent))
        .fold(0, |set, index| set | 1 << index)
}

fn paths<'a>(view: &View<'a>, set: Set) -> impl Iterator<Item = &'a Path> {
    let paths = view.paths;
    view.panel
        .members(set)
        .filter_map(|(index, _)| paths.get(index))
}

/// States the present and the usual figures of the troubled `agents`.
pub(crate) fn describe(view: &View, agents: Set) -> String {
    let mut sentences = Vec::new();
    let lossy = affected(view, Loss);
    if lossy != 0 {
        let sum = |count: fn(&Path) -> u32| paths(view, lossy).map(count).sum::<u32>();
        sentences.push(format!(
            "{} of the last {} probes from {} lost packets, and {} failed",
            sum(|it| (it.marks | it.failures).count_ones()),
            sum(|it| it.probes.into()),
            places(view, lossy),
            sum(|it| it.failures.count_ones())
        ));
    }
    let mut rise = |what: &str, set: Set, gauge: fn(&Path) -> Gauge| {
        let worst = paths(view, set)
            .map(gauge)
            .max_by_key(|it| it.latest.saturating_sub(it.usual));
        sentences.extend(worst.map(|it| {
            format!(
                "{what} {} is {} ms, and is usually {} ms",
                places(view, set),
                it.latest,
                it.usual
            )
        }));
    };
    let far = affected(view, RoundTrip) | affected(view, SharedRoundTrip);
    rise("The round trip from", far, |it| it.round_trip);
    rise(
        "The server's own time for",
        affected(view, ServerTime),
        |it| it.server,
    );
    if far & !with(view, ServerTime, Trend::Unclear) == far
        && let Some(ms) = paths(view, far).map(|it| it.server.latest).max()
    {
        sentences.push(format!("The server's own time is normal, at {ms} ms"));
    }
    let over = agents & with(view, OverLimit, Trend::Rising);
    if over != 0 {
        sentences.push(format!(
            "Probes from {} take longer than the monitor's max_total",
            places(view, over)
        ));
    }
    let is_served = |it| {
        view.ballots
            .vote(it, 0, view.policy.ttl(), view.now)
            .is_some_and(|it| it.observation.is_ok())
    };
    let symptoms = [Loss, RoundTrip, ServerTime, OverLimit].into_iter();
    let others = symptoms.fold(view.set_of(is_served) & !agents, |set, it| {
        set & !with(view, it, Trend::Rising)
    });
    if others != 0 {
        sentences.push(format!("Probes from {} are normal", places(view, others)));
    }
    sentences.join(". ")
}

/// Lists the regions of `set`. Where it has only a part of a region, it names the agents.
fn places(view: &View, set: Set) -> String {
    let rest = view.panel.all() & !set;
    let names = view.panel.members(set).map(|(_, it)| {
        let is_split = view
            .panel
            .members(rest)
            .any(|(_, other)| other.region == it.region);
        if is_split {
            it.agent.as_str()
        } else {
            it.region.as_str()
        }
    });
    Vec::from_iter(BTreeSet::from_iter(names)).join(", ")
}
