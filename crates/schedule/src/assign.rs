//! Chooses the agents that probe a monitor.
//!
//! The rules, in order of priority:
//!
//! 1. Live agents come first. Other agents fill the remaining positions, so that they already have
//!    a schedule when they return.
//! 2. The chosen agents include as many independent agents (agents that pairwise differ in
//!    region and provider) as possible.
//! 3. As few currently assigned agents as possible are replaced. A new agent displaces another only
//!    if that adds a witness. This usually replaces one agent, but can replace more.
//! 4. The remaining agents are spread over regions and providers. Ties are broken by a hash of
//!    monitor and agent, which spreads monitors over the fleet.

mod matching;
mod panel;

use std::collections::BTreeMap;

use xxhash_rust::xxh3::{xxh3_64, xxh3_64_with_seed};

use matching::{Location, Matching};
use panel::Panel;

/// An agent that can be assigned to a monitor.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Candidate<'a> {
    /// Name of the agent.
    pub agent: &'a str,
    /// The agent's region.
    pub region: &'a str,
    /// The agent's network provider.
    pub provider: &'a str,
    /// Whether the agent is available for work.
    pub is_alive: bool,
}

/// Chooses up to `limit` of the candidates for a monitor. Returns the retained agents of `current`
/// in their order, followed by the new ones.
///
/// The module documentation lists the rules. Use a [`Pool`] for many monitors with the same
/// candidates.
#[must_use]
pub fn assign(
    monitor: &str,
    candidates: &[Candidate<'_>],
    current: &[String],
    limit: usize,
) -> Vec<String> {
    Pool::new(candidates).assign(monitor, current, limit)
}

/// A set of candidates, preprocessed for assigning many monitors.
///
/// If several candidates have the same name, the first is used. Otherwise their order is
/// irrelevant.
///
/// Building a pool of n candidates takes O(n log n). Confirming that an assignment is already
/// optimal takes O(`limit` log n) plus one pass over n flags. Changing one takes O(n log n +
/// `limit` · n), plus a few passes over the candidates for each new witness that displaces others.
/// Large numbers of monitors should therefore share a pool.
#[derive(Debug)]
pub struct Pool<'a> {
    /// Sorted by name.
    agents: Vec<Candidate<'a>>,
    locations: Vec<Location>,
    regions: usize,
    providers: usize,
    /// Number of independent agents among the live agents.
    independent: usize,
}

impl<'a> Pool<'a> {
    /// Builds a pool from the candidates.
    #[must_use]
    pub fn new(candidates: &[Candidate<'a>]) -> Self {
        let mut agents = candidates.to_vec();
        agents.sort_by_key(|candidate| candidate.agent);
        agents.dedup_by_key(|candidate| candidate.agent);
        let (mut regions, mut providers) = (BTreeMap::new(), BTreeMap::new());
        let mut pairs = BTreeMap::new();
        let locations = agents.iter().map(|candidate| {
            let region = intern(&mut regions, candidate.region);
            let provider = intern(&mut providers, candidate.provider);
            Location {
                region,
                provider,
                pair: intern(&mut pairs, (region, provider)),
            }
        });
        let mut pool = Self {
            locations: locations.collect(),
            regions: regions.len(),
            providers: providers.len(),
            independent: 0,
            agents,
        };
        let (alive, _) = pool.partition_by_liveness(0..pool.agents.len());
        let mut matching = pool.matching();
        matching.grow(&alive, &vec![true; pool.agents.len()], alive.len());
        pool.independent = matching.len();
        pool
    }

    /// Chooses the agents for a monitor, like [`assign`].
    #[must_use]
    pub fn assign(&self, monitor: &str, current: &[String], limit: usize) -> Vec<String> {
        let mut is_current = vec![false; self.agents.len()];
        let current: Vec<usize> = current
            .iter()
            .filter_map(|name| self.find(name))
            .filter(|agent| !std::mem::replace(&mut is_current[*agent], true))
            .collect();
        let (staying, gone) = self.partition_by_liveness(current.iter().copied());
        let wanted = self.independent.min(limit);
        let mut matching = self.matching();
        matching.grow(&staying, &is_current, wanted);
        if matching.len() == wanted && staying.len() == limit {
            return self.names(&staying);
        }
        let (alive, dead) = self.partition_by_liveness(self.shuffled(monitor));
        matching.grow(&alive, &is_current, wanted);
        let mut panel = Panel::new(&self.locations);
        for agent in alive.iter().filter(|agent| matching.contains(**agent)) {
            panel.add(*agent);
        }
        for group in [staying, alive, gone, dead] {
            panel.fill(&group, limit);
        }
        let staying = current.into_iter().filter(|agent| panel.contains(*agent));
        let new = panel.chosen().iter().filter(|agent| !is_current[**agent]);
        let all: Vec<usize> = staying.chain(new.copied()).collect();
        self.names(&all)
    }

    /// Returns the number of live agents that pairwise differ in region and provider.
    #[must_use]
    pub const fn independent(&self) -> usize {
        self.independent
    }

    fn matching(&self) -> Matching<'_> {
        Matching::new(&self.locations, self.regions, self.providers)
    }

    fn find(&self, name: &str) -> Option<usize> {
        let found = self.agents.binary_search_by_key(&name, |known| known.agent);
        found.ok()
    }

    /// Splits `agents` into the live ones and the others.
    fn partition_by_liveness(
        &self,
        agents: impl IntoIterator<Item = usize>,
    ) -> (Vec<usize>, Vec<usize>) {
        let agents = agents.into_iter();
        agents.partition(|agent| self.agents[*agent].is_alive)
    }

    /// Returns all agents in a pseudo-random order that is fixed for each monitor.
    fn shuffled(&self, monitor: &str) -> Vec<usize> {
        let seed = xxh3_64(monitor.as_bytes());
        let hash = |name: &str| xxh3_64_with_seed(name.as_bytes(), seed);
        let hashed = self.agents.iter().enumerate();
        let mut hashed: Vec<(u64, usize)> = hashed
            .map(|(agent, known)| (hash(known.agent), agent))
            .collect();
        hashed.sort_unstable();
        hashed.into_iter().map(|(_, agent)| agent).collect()
    }

    fn names(&self, agents: &[usize]) -> Vec<String> {
        let names = agents.iter().map(|agent| self.agents[*agent].agent);
        names.map(str::to_owned).collect()
    }
}

/// Returns the index of `key`, assigning the next free one if the key is new.
fn intern<K: Ord>(known: &mut BTreeMap<K, usize>, key: K) -> usize {
    let next = known.len();
    *known.entry(key).or_insert(next)
}

#[cfg(test)]
mod tests;
