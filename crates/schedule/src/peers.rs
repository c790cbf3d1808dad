//! Chooses each agent's peers: the other agents that it pings to test its own network.
//!
//! Peers in different regions and at different providers show best whether a fault is in the
//! agent's own network. Each agent therefore prefers peers that add a new region and provider.

use std::collections::{BTreeMap, BTreeSet};

use xxhash_rust::xxh3::xxh3_64;

/// Maximum number of peers per agent.
pub(crate) const PEERS: usize = 8;
/// Maximum number of agents that ping the same peer.
pub(crate) const WATCHERS: usize = 32;
/// Number of candidates that an agent considers. They are its neighbours on a hash ring, so few
/// choices change when an agent joins.
const NEIGHBOURS: usize = 64;

/// An agent that can ping others or be pinged.
#[derive(Debug, Clone, Copy)]
pub struct Place<'a> {
    /// Name of the agent.
    pub agent: &'a str,
    /// The agent's region.
    pub region: &'a str,
    /// The agent's network provider.
    pub provider: &'a str,
    /// Whether other agents can reach it, as tested by the coordinator.
    pub is_reachable: bool,
}

/// Returns each agent's peers, best first. The result does not depend on the order of `fleet`.
#[must_use]
pub fn choose<'a>(fleet: &[Place<'a>]) -> BTreeMap<&'a str, Vec<&'a str>> {
    let fleet: BTreeMap<&str, &Place<'a>> =
        fleet.iter().map(|place| (place.agent, place)).collect();
    let servers = fleet.values().filter(|place| place.is_reachable);
    let mut ring: Vec<(u64, &Place<'a>)> = servers
        .map(|place| (xxh3_64(place.agent.as_bytes()), *place))
        .collect();
    ring.sort_unstable_by_key(|(hash, place)| (*hash, place.agent));
    let mut watchers: BTreeMap<&str, usize> = BTreeMap::new();
    let mut chosen = BTreeMap::new();
    for place in fleet.values() {
        let peers = choose_for(place, &ring, &watchers);
        for peer in &peers {
            *watchers.entry(peer).or_default() += 1;
        }
        chosen.insert(place.agent, peers);
    }
    chosen
}

fn choose_for<'a>(
    own: &Place<'a>,
    ring: &[(u64, &Place<'a>)],
    watchers: &BTreeMap<&str, usize>,
) -> Vec<&'a str> {
    let hash = xxh3_64(own.agent.as_bytes());
    let begin = ring.partition_point(|(other, _)| *other <= hash);
    let around = ring[begin..].iter().chain(&ring[..begin]);
    let has_room = |agent: &str| watchers.get(agent).is_none_or(|count| *count < WATCHERS);
    let others = around.map(|(_, place)| *place);
    let others = others.filter(|place| place.agent != own.agent && has_room(place.agent));
    let mut candidates: Vec<&Place<'a>> = others.take(NEIGHBOURS).collect();
    let (mut regions, mut providers) = (BTreeMap::new(), BTreeMap::new());
    // Count the agent's own region and provider as used, because peers there fail together with it.
    regions.insert(own.region, 1);
    providers.insert(own.provider, 1);
    let mut chosen = Vec::new();
    while chosen.len() < PEERS {
        let seen = |count: Option<&usize>| count.copied().unwrap_or_default();
        let cost = |place: &&Place<'a>| {
            let (region, provider) = (
                seen(regions.get(place.region)),
                seen(providers.get(place.provider)),
            );
            (region.max(provider), region + provider)
        };
        // Ties go to the nearest agent on the ring.
        let Some(best) = (0..candidates.len()).min_by_key(|n| (cost(&candidates[*n]), *n)) else {
            break;
        };
        let place = candidates.remove(best);
        *regions.entry(place.region).or_default() += 1;
        *providers.entry(place.provider).or_default() += 1;
        chosen.push(place.agent);
    }
    chosen
}

/// Inverts the result of [`choose`]: returns, for each agent, the agents that ping it.
#[must_use]
pub fn watchers<'a>(
    chosen: &BTreeMap<&'a str, Vec<&'a str>>,
) -> BTreeMap<&'a str, BTreeSet<&'a str>> {
    let mut watchers: BTreeMap<&str, BTreeSet<&str>> = BTreeMap::new();
    for (agent, peers) in chosen {
        for peer in peers {
            watchers.entry(peer).or_default().insert(agent);
        }
    }
    watchers
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    fn place<'a>(agent: &'a str, region: &'a str, provider: &'a str) -> Place<'a> {
        Place {
            agent,
            region,
            provider,
            is_reachable: true,
        }
    }

    #[test]
    fn prefers_peers_in_other_regions_and_providers() {
        let fleet = [
            place("eu-a", "eu", "alpha"),
            place("eu-b", "eu", "beta"),
            place("us-a", "us", "alpha"),
            place("us-c", "us", "gamma"),
            place("ap-d", "ap", "delta"),
        ];
        let chosen = choose(&fleet);
        let mut first = chosen["eu-a"][..2].to_vec();
        first.sort_unstable();
        assert_eq!(first, ["ap-d", "us-c"], "{chosen:?}");
        assert_eq!(
            chosen["eu-a"].len(),
            4,
            "the remaining agents are peers too"
        );
    }

    #[test]
    fn unreachable_agent_has_peers_but_is_not_a_peer() {
        let mut fleet = [place("a", "eu", "x"), place("b", "us", "y")];
        fleet[0].is_reachable = false;
        let chosen = choose(&fleet);
        assert_eq!(chosen["a"], ["b"]);
        assert_eq!(chosen["b"], [""; 0]);
    }

    proptest! {
        /// Peers are distinct, reachable and never the agent itself. The limits hold, and the order
        /// of the fleet is irrelevant.
        #[test]
        fn bounds_hold_for_any_fleet(
            places in proptest::collection::vec((0u8..6, 0u8..6, any::<bool>()), 0..90),
        ) {
            let names: Vec<(String, String, String, bool)> = places
                .iter()
                .enumerate()
                .map(|(n, (r, p, up))| (format!("a{n}"), format!("r{r}"), format!("p{p}"), *up))
                .collect();
            let mut fleet: Vec<Place<'_>> = names
                .iter()
                .map(|(agent, region, provider, is_reachable)| Place {
                    agent,
                    region,
                    provider,
                    is_reachable: *is_reachable,
                })
                .collect();
            let chosen = choose(&fleet);
            let reachable: BTreeSet<&str> =
                fleet.iter().filter(|p| p.is_reachable).map(|p| p.agent).collect();
            for (agent, peers) in &chosen {
                let distinct: BTreeSet<&&str> = peers.iter().collect();
                prop_assert_eq!(distinct.len(), peers.len());
                prop_assert!(!peers.contains(agent));
                prop_assert!(peers.iter().all(|peer| reachable.contains(peer)));
                prop_assert!(peers.len() <= PEERS);
            }
            prop_assert!(watchers(&chosen).values().all(|w| w.len() <= WATCHERS));
            let again: BTreeMap<String, Vec<String>> = chosen
                .iter()
                .map(|(a, p)| ((*a).to_owned(), p.iter().map(|p| (*p).to_owned()).collect()))
                .collect();
            fleet.reverse();
            for (agent, peers) in choose(&fleet) {
                prop_assert_eq!(&again[agent], &peers);
            }
        }
    }
}
