//! Finds agents that can be upgraded at the same time without any monitor losing its quorum of
//! independent agents.

use std::collections::{BTreeMap, BTreeSet};

use crate::assign::{Candidate, Pool};

/// The agents and quorum of one monitor.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Watched<'a> {
    /// The agents that probe the monitor. Only live ones count as witnesses.
    pub agents: Vec<Candidate<'a>>,
    /// Number of independent agents that the monitor needs.
    pub quorum: usize,
}

/// Which agents can be taken offline now.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Advice<'a> {
    /// The agents that can be upgraded together, in the order in which they were passed in.
    pub now: Vec<&'a str>,
    /// Number of monitors that drop below their quorum during the upgrade. This is 0 unless every
    /// agent is needed, in which case `now` holds only the agent that weakens the fewest monitors.
    pub weakened: usize,
}

/// Returns which of the `outdated` agents can be taken offline now.
///
/// Agents that are already offline count as missing, so the function can be called again during an
/// upgrade to get the next agents.
///
/// The cost is one witness count per agent and monitor that it probes, so pass monitors with the
/// same agents only once.
#[must_use]
pub fn advise<'a>(outdated: &[&'a str], monitors: &[Watched<'_>]) -> Advice<'a> {
    let mut monitors_by_agent: BTreeMap<&str, Vec<&Watched<'_>>> = BTreeMap::new();
    for monitor in monitors {
        for candidate in &monitor.agents {
            monitors_by_agent
                .entry(candidate.agent)
                .or_default()
                .push(monitor);
        }
    }
    let (mut now, mut offline, mut fallbacks) = (Vec::new(), BTreeSet::new(), Vec::new());
    for agent in outdated {
        let mut offline_with_agent = offline.clone();
        offline_with_agent.insert(*agent);
        let watched = monitors_by_agent.get(agent).into_iter().flatten();
        let harmed: Vec<_> = watched
            .filter(|monitor| {
                let remaining = witnesses(monitor, &offline_with_agent);
                remaining < monitor.quorum && remaining < witnesses(monitor, &offline)
            })
            .collect();
        if harmed.is_empty() {
            offline = offline_with_agent;
            now.push(*agent);
            continue;
        }
        // If another agent is offline, perhaps for its own upgrade, wait for it to return.
        let mut others = harmed.iter().flat_map(|monitor| &monitor.agents);
        if others.all(|candidate| candidate.is_alive) {
            fallbacks.push((harmed.len(), *agent));
        }
    }
    if now.is_empty()
        && let Some((weakened, agent)) = fallbacks.into_iter().min_by_key(|(harmed, _)| *harmed)
    {
        now.push(agent);
        return Advice { now, weakened };
    }
    Advice { now, weakened: 0 }
}

/// Returns the number of independent agents that a monitor has without the `offline` agents.
fn witnesses(monitor: &Watched<'_>, offline: &BTreeSet<&str>) -> usize {
    let staying = monitor.agents.iter();
    let staying = staying.filter(|candidate| !offline.contains(candidate.agent));
    Pool::new(&staying.copied().collect::<Vec<_>>()).independent()
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    /// Builds a monitor from agent names. `r1-p2` is in region `r1` at provider `p2`, and a leading
    /// `!` marks an offline agent.
    fn watched<'a>(agents: &[&'a str], quorum: usize) -> Watched<'a> {
        let candidate = |text: &&'a str| {
            let agent = text.trim_start_matches('!');
            let (region, provider) = agent.split_once('-').unwrap();
            Candidate {
                agent,
                region,
                provider,
                is_alive: !text.starts_with('!'),
            }
        };
        Watched {
            agents: agents.iter().map(candidate).collect(),
            quorum,
        }
    }

    #[test]
    fn upgrades_as_many_agents_as_every_monitor_can_spare() {
        let five = ["a-1", "b-2", "c-3", "d-4", "e-5"];
        let one = [watched(&five, 3)];
        assert_eq!(advise(&five, &one).now, ["a-1", "b-2"]);
        // A second monitor needs the first agent.
        let two = [watched(&five, 3), watched(&["a-1", "c-3", "d-4"], 3)];
        assert_eq!(advise(&five, &two).now, ["b-2", "e-5"]);
        // An agent that adds no independent agent can always be upgraded.
        let redundant = [watched(&["a-1", "b-2", "a-2"], 2)];
        assert_eq!(advise(&["a-2"], &redundant).now, ["a-2"]);
        // Two agents are offline, so no further agent can be spared.
        let away = [watched(&["!a-1", "!b-2", "c-3", "d-4", "e-5"], 3)];
        assert_eq!(advise(&five, &away).now, ["a-1", "b-2"]);
    }

    /// Otherwise a fleet without a spare witness could never be upgraded.
    #[test]
    fn upgrades_one_agent_if_none_can_be_spared() {
        let monitors = [watched(&["a-1", "b-2"], 2), watched(&["b-2", "c-3"], 2)];
        let advice = advise(&["b-2", "a-1"], &monitors);
        assert_eq!((advice.now, advice.weakened), (vec!["a-1"], 1));
        assert_eq!(advise(&[], &monitors), Advice::default());
        // The first agent is still offline for its upgrade.
        let monitors = [watched(&["!a-1", "b-2"], 2), watched(&["b-2", "c-3"], 2)];
        assert_eq!(advise(&["b-2"], &monitors), Advice::default());
    }

    proptest! {
        /// No monitor drops below its quorum, unless a single agent is upgraded on its own.
        #[test]
        fn upgrades_preserve_quorums(
            places in prop::collection::vec((0..4_u8, 0..4_u8, any::<bool>()), 1..8),
            teams in prop::collection::vec((any::<u8>(), 1..4_usize), 1..5),
        ) {
            let names: Vec<[String; 3]> = places
                .iter()
                .enumerate()
                .map(|(n, (region, provider, _))| [n, (*region).into(), (*provider).into()].map(|n: usize| n.to_string()))
                .collect();
            let candidates: Vec<Candidate<'_>> = names
                .iter()
                .zip(&places)
                .map(|([agent, region, provider], place)| Candidate { agent, region, provider, is_alive: place.2 })
                .collect();
            let member = |team: u8| candidates.iter().enumerate().filter(move |(n, _)| team >> n & 1 == 1);
            let monitors: Vec<Watched<'_>> = teams
                .iter()
                .map(|(team, quorum)| Watched {
                    agents: member(*team).map(|(_, candidate)| *candidate).collect(),
                    quorum: *quorum,
                })
                .collect();
            let all: Vec<&str> = candidates.iter().map(|candidate| candidate.agent).collect();
            let advice = advise(&all, &monitors);
            let offline: BTreeSet<&str> = advice.now.iter().copied().collect();
            let harmed = monitors.iter().filter(|monitor| {
                let (remaining, had) = (witnesses(monitor, &offline), witnesses(monitor, &BTreeSet::new()));
                remaining < monitor.quorum && remaining < had
            });
            prop_assert_eq!(harmed.count(), advice.weakened);
            prop_assert!(advice.weakened == 0 || advice.now.len() == 1);
            prop_assert!(!advice.now.is_empty());
        }
    }
}
