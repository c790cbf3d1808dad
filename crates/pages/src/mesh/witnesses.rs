//! Counts independent agents, and finds where another agent would add one.
//!
//! Agents are the edges of a bipartite graph of regions and providers. The independent agents
//! are a maximum matching of that graph.

use std::collections::{BTreeMap, BTreeSet};

use crate::format::Number as _;
use crate::state::{State, Stateful, Tone};

type Graph = BTreeMap<String, BTreeSet<String>>;

/// The independent agents of a set of agents.
pub(super) struct Witnesses {
    pub(super) independent: usize,
    /// The number of witnesses if regions and providers with different names share nothing.
    pub(super) declared: usize,
    pub(super) regions: usize,
    pub(super) providers: usize,
    /// Existing regions in which an agent at a new provider would be another witness.
    pub(super) spare_regions: Vec<String>,
    /// Existing providers at which an agent in a new region would be another witness.
    pub(super) spare_providers: Vec<String>,
}

impl Witnesses {
    /// Analyses the region and provider of each agent.
    pub(super) fn new<'a>(agents: impl Iterator<Item = (&'a str, &'a str)>) -> Self {
        let (mut by_region, mut by_provider) = (Graph::new(), Graph::new());
        for (region, provider) in agents {
            let (region, provider) = (region.to_ascii_lowercase(), provider.to_ascii_lowercase());
            by_region
                .entry(region.clone())
                .or_default()
                .insert(provider.clone());
            by_provider.entry(provider).or_default().insert(region);
        }
        let (independent, spare_regions) = analyse(&by_region);
        Self {
            independent,
            declared: independent,
            regions: by_region.len(),
            providers: by_provider.len(),
            spare_regions,
            spare_providers: analyse(&by_provider).1,
        }
    }

    /// Describes what the witnesses can establish with the default policy.
    pub(super) const fn meaning(&self) -> &'static str {
        match self.independent {
            0 => "No shared agent can vote, so most monitors have no verdict.",
            1 => "One agent cannot distinguish an outage from a fault in its own network.",
            2 => {
                "An outage needs both independent agents. If one is lost, verdicts rest on the other alone."
            }
            3 => {
                "An outage needs 2 of the 3 independent agents. If the third still reaches the server, the result is normally a warning. If it has no result, two broken routes look like an outage."
            }
            _ => {
                "An outage needs 3 independent agents, so no two regions or providers can cause a false page."
            }
        }
    }

    /// Describes what one more witness would change.
    pub(super) fn gain(&self) -> String {
        match self.independent {
            0 => "Monitors would get verdicts.".to_owned(),
            1 => "Regional faults could then be distinguished from outages.".to_owned(),
            2 => "Outages could then be confirmed while one agent is unavailable.".to_owned(),
            3 => {
                "The quorum would rise from 2 to 3, and verdicts would no longer be marked as weak."
                    .to_owned()
            }
            count => format!(
                "A quorum would then remain while {} independent agents are unavailable.",
                count - 2
            ),
        }
    }
}

impl Stateful for Witnesses {
    fn shown(&self) -> State {
        let (tone, plural) = match self.independent {
            0 => (Tone::Down, "s"),
            1 => (Tone::Warn, ""),
            2 | 3 => (Tone::Degraded, "s"),
            _ => (Tone::Up, "s"),
        };
        tone.named(format!(
            "{} independent agent{plural}",
            self.independent.grouped()
        ))
    }
}

/// Returns the size of a maximum matching, and the keys that some maximum matching leaves unused.
fn analyse(graph: &Graph) -> (usize, Vec<String>) {
    let (mut partners, mut spare) = (BTreeMap::new(), BTreeSet::new());
    for key in graph.keys() {
        // After a failed search, every key that it visited could be exchanged for `key`.
        let mut visited = BTreeSet::new();
        if !augment(graph, key, &mut partners, &mut visited) {
            spare.extend(visited);
        }
    }
    (
        partners.len(),
        spare.into_iter().map(str::to_owned).collect(),
    )
}

/// Searches for an augmenting path from `key` (Kuhn's algorithm), and applies it if there is one.
fn augment<'a>(
    graph: &'a Graph,
    key: &'a str,
    partners: &mut BTreeMap<&'a str, &'a str>,
    visited: &mut BTreeSet<&'a str>,
) -> bool {
    visited.insert(key)
        && graph[key].iter().any(|value| {
            let partner = partners.get(value.as_str()).copied();
            let is_free = partner.is_none_or(|other| augment(graph, other, partners, visited));
            if is_free {
                partners.insert(value, key);
            }
            is_free
        })
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Tries every subset of the agents.
    fn by_definition(agents: &[(&str, &str)]) -> usize {
        let Some((first, rest)) = agents.split_first() else {
            return 0;
        };
        let others: Vec<_> = rest
            .iter()
            .copied()
            .filter(|a| a.0 != first.0 && a.1 != first.1)
            .collect();
        by_definition(rest).max(1 + by_definition(&others))
    }

    #[test]
    fn agrees_with_the_definition_for_all_small_fleets() {
        let (regions, providers) = (["ap", "eu", "us"], ["a", "b", "c"]);
        for fleet in 0..1 << 9 {
            let present = (0..9).filter(|bit| fleet >> bit & 1 == 1);
            let agents: Vec<_> = present
                .map(|bit| (regions[bit / 3], providers[bit % 3]))
                .collect();
            let found = Witnesses::new(agents.iter().copied());
            assert_eq!(found.independent, by_definition(&agents), "{agents:?}");
            let adds = |agent| by_definition(&[&agents[..], &[agent]].concat()) > found.independent;
            for (region, provider) in &agents {
                assert_eq!(
                    found.spare_regions.iter().any(|r| r == region),
                    adds((region, "new"))
                );
                assert_eq!(
                    found.spare_providers.iter().any(|p| p == provider),
                    adds(("new", provider))
                );
            }
        }
    }
}
