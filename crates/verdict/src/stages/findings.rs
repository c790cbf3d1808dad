//! Decides which agents have each network symptom, whatever the verdict is.

mod addresses;
pub(crate) mod describe;
mod progress;

use model::verdict::{Fault, Verdict};

use super::evidence::{MIN_DURATION, MIN_LOSS_WINDOW, Measure, Path, Trend};
use super::view::View;
use crate::Ms;
use crate::agent_set::AgentSet;
use crate::finding::{Finding, FindingList, Symptom};
use describe::describe;

/// How long an agent stays in a finding without results. Loss also interrupts an agent's uploads.
const SILENCE_TIMEOUT: Ms = 300_000;
/// How long a finding keeps agents that have recovered. They recover one by one, and each would change the place.
const SHRINK_DELAY: Ms = 300_000;

/// The symptoms of paths, each with its most sensitive measure.
const PATH_SYMPTOMS: [(Symptom, Measure); 4] = [
    (Symptom::Loss, Measure::Loss),
    (Symptom::SlowNetwork, Measure::SharedRoundTrip),
    (Symptom::SlowServer, Measure::ServerTime),
    (Symptom::OverLimit, Measure::OverLimit),
];

/// The state of a monitor that has had a finding.
#[derive(Debug, Clone, Default)]
pub(crate) struct Findings {
    pub(crate) list: FindingList,
    /// When an edit last changed the probes.
    pub(crate) edited_at: Option<Ms>,
    /// Since when each symptom's finding has listed an agent that no longer has it.
    shrinking_since: [Option<Ms>; PATH_SYMPTOMS.len()],
}

impl Findings {
    pub(crate) fn new(list: FindingList) -> Self {
        Self {
            list,
            ..Self::default()
        }
    }

    /// Returns whether [`Self::update`] could start a finding.
    pub(crate) fn has_candidates(view: &View) -> bool {
        view.dns.matter()
            || view.addresses.has_trouble()
            || view
                .paths
                .iter()
                .any(|path| path.has_symptom() || path.is_poor())
    }

    /// Starts, changes and ends findings.
    pub(crate) fn update(&mut self, view: &View) {
        let (mut open, mut explained) = (Vec::new(), AgentSet::NONE);
        for (symptom, _) in PATH_SYMPTOMS {
            let finding = self.next(view, symptom, explained);
            explained |= finding
                .as_ref()
                .map_or(AgentSet::NONE, |finding| agents_of(view, finding));
            open.extend(finding);
        }
        open.extend(addresses::next(view, &self.list));
        // An address cannot become usual, so its finding ends only if it works or has left DNS.
        let former = self
            .list
            .open
            .iter()
            .map(|finding| finding.symptom)
            .filter(|symptom| symptom.is_about_addresses());
        self.list.recovered.extend(former);
        self.list
            .recovered
            .retain(|symptom| open.iter().all(|finding| finding.symptom != *symptom));
        let proof =
            (2 * MIN_DURATION).max(MIN_LOSS_WINDOW * view.policy.interval) + view.policy.ttl();
        let before = self.list.open.iter().filter(|finding| {
            self.edited_at
                .is_some_and(|at| finding.since < at && view.now < at + proof)
        });
        self.list
            .edited
            .extend(before.map(|finding| finding.symptom));
        self.list
            .edited
            .retain(|symptom| open.iter().all(|finding| finding.symptom != *symptom));

        self.date_recoveries(view);
        self.list.open = open
            .into_iter()
            .map(|finding| progress::refresh(view, finding))
            .collect();
        self.list.suspect = progress::suspect(view);
    }

    /// Records when the symptoms ended whose findings have just recovered.
    fn date_recoveries(&mut self, view: &View) {
        let FindingList {
            open,
            recovered,
            ended_at,
            ..
        } = &mut self.list;
        let ends = open.iter().filter_map(|finding| {
            Some((
                finding.symptom,
                finding.eased_at.or_else(|| progress::end(view, finding))?,
            ))
        });

        ended_at.extend(ends);
        ended_at.retain(|symptom, _| recovered.contains(symptom));
    }

    /// Returns the finding for a symptom. The agents in `explained` have an earlier symptom.
    fn next(&mut self, view: &View, symptom: Symptom, explained: AgentSet) -> Option<Finding> {
        let known = match self.list.get(symptom) {
            Some(finding) => agents_of(view, finding),
            None => inherited(view, symptom),
        };
        let Some(agents) = self.next_agents(view, symptom, known, explained) else {
            self.record_recovery(view, symptom, known);
            return None;
        };

        let continued = self.list.get(symptom).filter(|_| agents.overlaps(known));
        let mut finding = match continued {
            Some(same) if agents == known && same.agents.len() == known.len() as usize => {
                same.clone()
            }
            _ => {
                let since =
                    continued.map_or_else(|| onset(view, symptom, agents), |finding| finding.since);
                if symptom == Symptom::Loss
                    && known.is_empty()
                    && awaits_place_of_loss(view, agents, since)
                {
                    return None;
                }
                describe(
                    view,
                    symptom,
                    agents,
                    is_everywhere(view, symptom, agents),
                    since,
                )
            }
        };
        finding.is_harmful = continued.is_some_and(|finding| finding.is_harmful)
            || is_harmful(view, symptom, agents);
        Some(finding)
    }

    /// Returns the agents that a symptom's finding lists after `known`, or `None` if it needs no finding.
    fn next_agents(
        &mut self,
        view: &View,
        symptom: Symptom,
        known: AgentSet,
        explained: AgentSet,
    ) -> Option<AgentSet> {
        let measure = measure(symptom);
        let shrinking_since = self.shrinking_since[symptom as usize].take();
        let staying = known & present(view) & still_abnormal(view, symptom);
        let new = newly_affected(view, symptom, explained).without(known);
        if !new.is_empty() {
            // A fault that has moved leaves its former place at once.
            let affected = new | staying.without(view.paths_where(|path| path.is_easing(measure)));
            return Some(affected | likely(view, symptom, affected));
        }
        if !staying.overlaps(with(view, measure, Trend::Fading)) {
            return None;
        }
        if staying == known {
            return Some(known);
        }

        let since = shrinking_since.unwrap_or(view.now);
        self.shrinking_since[symptom as usize] = Some(since);
        // Keep the known set while the remaining agents may still recover, so that a recovery is one change.
        let continues = staying.overlaps(with(view, measure, Trend::Established));
        let is_due = view.now >= since + SHRINK_DELAY;
        Some(if continues && is_due { staying } else { known })
    }

    /// Records that a symptom has recovered, if one of the `known` agents measures what it did before.
    fn record_recovery(&mut self, view: &View, symptom: Symptom, known: AgentSet) {
        let restored = view.paths_where(|path| path.is_as_before(measure(symptom)));
        if restored.overlaps(known & present(view)) && !self.list.recovered.contains(&symptom) {
            self.list.recovered.push(symptom);
        }
    }
}

/// Returns the agents that may stay in a symptom's finding.
fn still_abnormal(view: &View, symptom: Symptom) -> AgentSet {
    // Loss spares many probes, so an agent leaves only when it is clearly normal.
    if symptom == Symptom::Loss {
        with(view, Measure::Loss, Trend::Fading) | !normal(view, Measure::Loss)
    } else {
        with(view, measure(symptom), Trend::Rising)
    }
}

/// Returns whether further agents may yet join a new loss. Its place takes more probes to show than the loss itself.
fn awaits_place_of_loss(view: &View, agents: AgentSet, since: Ms) -> bool {
    let others = live(view, Symptom::Loss).without(agents);
    let wait = MIN_DURATION.min(MIN_LOSS_WINDOW * 3 / 4 * view.policy.interval);
    others.overlaps(with(view, Measure::Loss, Trend::Unclear)) && view.now < since + wait
}

/// Returns the affected agents of a finding that are still in the panel.
pub(crate) fn agents_of(view: &View, finding: &Finding) -> AgentSet {
    view.named(finding.agents.iter())
}

/// Returns the agents of a verdict that was restored without its finding.
fn inherited(view: &View, symptom: Symptom) -> AgentSet {
    if !view.findings.is_empty()
        || !view.current.is_about_paths()
        || view.current.cause() != Some(symptom.cause())
    {
        return AgentSet::NONE;
    }
    let named = view.named(view.current.evidence.failing.iter().map(|said| &said.agent));
    named & with(view, measure(symptom), Trend::Fading)
}

const fn measure(symptom: Symptom) -> Measure {
    PATH_SYMPTOMS[symptom as usize].1
}

fn may_start(view: &View) -> bool {
    !view.in_maintenance && view.current.verdict != Verdict::Outage
}

pub(crate) fn with(view: &View, measure: Measure, least: Trend) -> AgentSet {
    view.paths_where(|path| path.trend(measure) >= least)
}

/// Returns the agents whose own measurements establish a symptom.
fn newly_affected(view: &View, symptom: Symptom, explained: AgentSet) -> AgentSet {
    if !may_start(view) {
        return AgentSet::NONE;
    }
    let live = live(view, symptom);
    let established = live & with(view, measure(symptom), Trend::Established);
    // Some evidence counts only against an agent without the symptom, because the server can cause it too.
    // That agent's probe must be the earlier one, or it may just be the first to see the server recover.
    let others = view.panel.members_of(live & normal(view, measure(symptom)));
    let normal_at = others
        .filter_map(|(index, _)| view.ballots.began(index))
        .min();
    let contrasted = established
        & view.set_of(|index| normal_at.is_some() && view.ballots.began(index) >= normal_at);
    let lossy = with(view, Measure::Loss, Trend::Rising);
    match measure(symptom) {
        Measure::Loss => {
            let by_timeouts = if view.current.is_faultless()
                && !view.addresses.all.iter().any(|entry| entry.is_blamed())
            {
                contrasted
            } else {
                AgentSet::NONE
            };
            by_timeouts | established & view.paths_where(Path::loses_packets_in_successes)
        }
        Measure::RoundTrip | Measure::SharedRoundTrip => {
            live & with(view, Measure::RoundTrip, Trend::Established)
                | contrasted & neighbours(view, contrasted)
        }
        // The wait for a lost packet looks like the server's own time.
        Measure::ServerTime => contrasted.without(lossy),
        Measure::OverLimit => {
            let rising = live & with(view, Measure::SharedRoundTrip, Trend::Rising);
            contrasted
                .without(explained)
                .without(lossy)
                .without(rising & neighbours(view, rising))
        }
    }
}

/// Returns the agents that will probably establish a symptom soon after `affected`. Agents probe at
/// different times, and each would otherwise change the place.
fn likely(view: &View, symptom: Symptom, affected: AgentSet) -> AgentSet {
    let rising = |measure| {
        with(view, measure, Trend::Rising).without(view.paths_where(|path| path.is_easing(measure)))
    };
    let (anywhere, nearby) = match measure(symptom) {
        Measure::Loss => (rising(Measure::Loss), !normal(view, Measure::Loss)),
        Measure::RoundTrip | Measure::SharedRoundTrip => {
            (rising(Measure::RoundTrip), rising(Measure::SharedRoundTrip))
        }
        Measure::ServerTime | Measure::OverLimit => (AgentSet::NONE, rising(measure(symptom))),
    };
    live(view, symptom) & (anywhere | nearby & neighbours(view, affected | anywhere))
}

/// Returns whether no agent that measures its path is outside `agents`.
fn is_everywhere(view: &View, symptom: Symptom, agents: AgentSet) -> bool {
    let measuring = view.paths_where(|path| path.round_trip.latest > 0);
    let others = present(view) & measuring | live(view, symptom) & normal(view, measure(symptom));
    symptom.is_in_transit() && others.is_subset(agents)
}

fn is_harmful(view: &View, symptom: Symptom, agents: AgentSet) -> bool {
    let has_failed =
        symptom == Symptom::Loss && view.paths_of(agents).any(|path| path.failures != 0);
    has_failed || agents.overlaps(with(view, Measure::OverLimit, Trend::Fading))
}

/// Returns when the first affected probe of the agents began.
fn onset(view: &View, symptom: Symptom, agents: AgentSet) -> Ms {
    let starts = view.panel.members_of(agents).filter_map(|(index, _)| {
        let age = view
            .paths
            .get(index)?
            .age(measure(symptom), view.policy.interval);
        Some(view.ballots.began(index)?.saturating_sub(age))
    });
    starts.min().unwrap_or(view.now)
}

/// Returns the agents whose latest measurements of a symptom are recent and can be trusted.
fn live(view: &View, symptom: Symptom) -> AgentSet {
    let is_live = |index: usize| {
        let fault = view.mesh.fault(&view.panel.witnesses()[index].agent);
        let is_trusted = fault.is_none() || fault == Some(Fault::Lag) && symptom.is_in_transit();
        is_trusted
            && view
                .ballots
                .began(index)
                .is_some_and(|at| view.now < at + view.policy.ttl())
    };
    view.set_of(is_live).without(view.witnesses.blocked)
}

/// Returns the agents that report, or may be about to after a restart or an edit. One that a firewall blocks measures nothing.
pub(crate) fn present(view: &View) -> AgentSet {
    view.set_of(|index| {
        let due = view
            .ballots
            .began(index)
            .map_or(view.witnesses.backlog_until, |at| {
                view.witnesses.backlog_until.max(at + view.policy.ttl())
            });
        view.now < due + SILENCE_TIMEOUT
    })
    .without(view.set_of(|index| {
        view.witnesses.blocked.contains(index)
            && view.ballots.protocol_vote(index).observation.is_denied()
    }))
}

/// Returns the agents without a symptom. One that measures no phases is judged by its total time.
fn normal(view: &View, measure: Measure) -> AgentSet {
    view.set_of(|index| {
        view.paths.get(index).is_some_and(|path| match measure {
            Measure::Loss => path.marks.count_ones() <= 1,
            Measure::OverLimit => path.trend(measure) == Trend::Normal,
            Measure::ServerTime if view.ballots[index].latency.has_joined_slowdown() => false,
            _ if path.round_trip.latest == 0 => !view.ballots[index].latency.is_slow(),
            Measure::RoundTrip | Measure::SharedRoundTrip | Measure::ServerTime => {
                path.trend(measure) == Trend::Normal
            }
        })
    })
}

/// Returns the agents that share a region or a provider with another agent in `set`.
fn neighbours(view: &View, set: AgentSet) -> AgentSet {
    view.set_of(|index| {
        view.panel
            .members_of(set.without(AgentSet::only(index)))
            .any(|(other, _)| {
                view.panel
                    .matched(AgentSet::only(index) | AgentSet::only(other))
                    == 1
            })
    })
}
