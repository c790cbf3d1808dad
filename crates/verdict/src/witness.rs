//! Counts independent agents, and finds the simultaneous faults that would explain the failures
//! of a set of agents.
//!
//! Each agent is an edge between its region and its provider in a bipartite graph. The size of a
//! maximum matching is the largest number of agents that pairwise differ in both. By König's
//! theorem, it is also the smallest number of regions and providers that cover every agent.
//!
//! A transit network, a DNS resolver operator or an agent version can affect agents at several
//! providers, so an explanation may also include one such *shared domain*. A shared domain is
//! ignored if too few voting agents are outside it, because its failure could not be distinguished
//! from an outage of the target.

use std::cell::Cell;
use std::collections::BTreeMap;
use std::fmt;
use std::sync::Arc;

use serde::Serialize;

mod bit_masks;
mod explain;
pub(crate) mod fault_place;
mod location;
mod matching;

use crate::agent_set::{AgentSet, SetBits, mask_of};
pub use location::Place;
pub(crate) use location::is_same_name;
use matching::{UNMATCHED, augment};

/// A set of agents, as a bit mask of their indices in the [`Panel`].
pub type Set = u64;

/// Maximum number of agents in a panel.
pub(crate) const MAX_WITNESSES: usize = 64;
/// Maximum number of shared domains per panel. Each is one bit of a mask.
const MAX_SHARED: usize = 64;
/// Number of cached results of [`Panel::independent_in`].
const CACHE_SIZE: usize = 8;
/// A shared domain is considered only if this many independent voters are outside it.
const MIN_REMAINING: u32 = 2;
/// Replaces [`MIN_REMAINING`] in panels of at most three witnesses, where the quorum is two.
const MIN_REMAINING_SMALL_PANEL: u32 = 1;

/// An agent, with the attributes that decide whether it is independent of others. The names of
/// regions, providers, transits and networks are compared without case.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Witness {
    /// Name of the agent.
    pub agent: String,
    /// The agent's region.
    pub region: String,
    /// The agent's network provider.
    pub provider: String,
    /// The transit network that carries the provider's traffic, if known.
    pub transit: Option<String>,
    /// The operator of the agent's DNS resolver, if other agents may use it too.
    pub resolver: Option<String>,
    /// The agent's software version.
    pub version: Option<String>,
    /// The /24, /48 or network that contains the agent's address. Agents in one network count as
    /// one provider, whichever provider they declare. `None` if an operator has confirmed the
    /// declared provider.
    pub network: Option<String>,
    /// The agent's location. Regions that are all within 500 km of each other count as one.
    pub place: Option<Place>,
}

/// A failure domain: something whose failure affects all agents in it.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize)]
pub enum Domain {
    /// A region.
    Region(String),
    /// A network provider.
    Provider(String),
    /// A network that carries the traffic of several providers.
    Transit(String),
    /// A DNS resolver operator.
    Resolver(String),
    /// An agent software version.
    Version(String),
}

impl fmt::Display for Domain {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Region(name) => write!(f, "region:{name}"),
            Self::Provider(name) => write!(f, "provider:{name}"),
            Self::Transit(name) => write!(f, "transit:{name}"),
            Self::Resolver(name) => write!(f, "resolver:{name}"),
            Self::Version(name) => write!(f, "version:{name}"),
        }
    }
}

/// The agents that probe one target. A set of agents refers to them by index.
#[derive(Debug, Clone, Default)]
pub struct Panel {
    witnesses: Vec<Arc<Witness>>,
    /// For each agent, its (region, provider) groups. A group is identified by the index of its
    /// first agent.
    groups: Vec<(u8, u8)>,
    /// Transits, resolvers and versions that several agents share.
    shared: Vec<SharedDomain>,
    /// Bit mask of the shared domains that are currently considered.
    selected: u64,
    /// The arguments of the last call to `select_shared_domains`.
    selected_for: (AgentSet, u32),
    /// Number of independent agents when all agents are available.
    usual: u32,
    /// The agents that are no longer expected to report.
    departed: AgentSet,
    cache: [Cell<(AgentSet, u32)>; CACHE_SIZE],
}

/// A failure domain other than a region or a provider.
#[derive(Debug, Clone, Copy)]
struct SharedDomain {
    domain_of: fn(&Witness) -> Option<Domain>,
    /// The agents in the domain.
    agents: AgentSet,
}

impl Panel {
    pub(crate) fn names(&self, set: AgentSet) -> Vec<String> {
        self.members_of(set)
            .map(|(_, witness)| witness.agent.clone())
            .collect()
    }

    /// Creates a panel. Agents beyond [`MAX_WITNESSES`] are ignored.
    #[must_use]
    pub fn new<W: Into<Arc<Witness>>>(witnesses: Vec<W>) -> Self {
        let witnesses = witnesses.into_iter().take(MAX_WITNESSES);
        let witnesses: Vec<Arc<Witness>> = witnesses.map(Into::into).collect();
        let mut panel = Self {
            groups: location::group_indices(&witnesses),
            witnesses,
            ..Self::default()
        };
        panel.shared = panel.find_shared();
        panel.select_shared_domains(panel.agents(), 0);
        panel.usual = panel.independent_in(panel.agents());
        panel
    }

    /// Finds the transits, resolvers and versions that at least two agents share.
    fn find_shared(&self) -> Vec<SharedDomain> {
        const KINDS: [fn(&Witness) -> Option<Domain>; 3] = [
            |witness| {
                witness
                    .transit
                    .as_deref()
                    .map(str::to_lowercase)
                    .map(Domain::Transit)
            },
            |witness| witness.resolver.clone().map(Domain::Resolver),
            |witness| witness.version.clone().map(Domain::Version),
        ];
        let mut found: Vec<SharedDomain> = Vec::new();
        for domain_of in KINDS {
            let mut known: BTreeMap<Domain, usize> = BTreeMap::new();
            for (index, witness) in self.witnesses.iter().enumerate() {
                let Some(domain) = domain_of(witness) else {
                    continue;
                };
                let position = *known.entry(domain).or_insert(found.len());
                if position == found.len() {
                    found.push(SharedDomain {
                        domain_of,
                        agents: AgentSet::NONE,
                    });
                }
                found[position].agents.insert(index);
            }
        }
        found.retain(|shared| shared.agents.len() > 1);
        found.truncate(MAX_SHARED);
        found.shrink_to_fit();
        found
    }

    /// Selects the shared domains to consider: those with enough independent `voters` outside them.
    /// `min_remaining` raises the required number above the default.
    pub(crate) fn select_shared_domains(&mut self, voters: AgentSet, min_remaining: u32) {
        if self.selected_for == (voters, min_remaining) {
            return;
        }
        let is_few = self.matched(self.expected()) <= 3;
        let required = if is_few {
            MIN_REMAINING_SMALL_PANEL
        } else {
            MIN_REMAINING
        }
        .max(min_remaining);
        let shared = self.shared.iter().enumerate();
        let selected =
            shared.filter(|(_, shared)| self.matched(voters.without(shared.agents)) >= required);
        self.selected = mask_of(selected.map(|(index, _)| index));
        self.selected_for = (voters, min_remaining);
        self.cache = Default::default();
    }

    /// Returns the selected shared domains with their indices.
    fn selected(&self) -> impl Iterator<Item = (usize, &SharedDomain)> {
        SetBits(self.selected).map(|index| (index, &self.shared[index]))
    }

    /// Returns the agents in index order.
    #[must_use]
    pub fn witnesses(&self) -> &[Arc<Witness>] {
        &self.witnesses
    }

    /// Returns the index of an agent.
    #[must_use]
    pub fn find(&self, agent: &str) -> Option<usize> {
        self.witnesses.iter().position(|known| known.agent == agent)
    }

    /// Returns the set of all agents.
    pub(crate) const fn agents(&self) -> AgentSet {
        AgentSet::first_n(self.witnesses.len())
    }

    /// Returns the agents in `set` with their indices.
    pub(crate) fn members_of(&self, set: AgentSet) -> impl Iterator<Item = (usize, &Witness)> {
        set.iter().map(|index| (index, &*self.witnesses[index]))
    }

    /// Returns the agents that have not departed.
    pub(crate) fn expected(&self) -> AgentSet {
        self.agents().without(self.departed)
    }

    pub(crate) fn set_departed(&mut self, departed: AgentSet) {
        if std::mem::replace(&mut self.departed, departed) != departed {
            self.selected_for = (AgentSet::NONE, 0);
            self.select_shared_domains(self.expected(), 0);
            self.usual = self.independent_in(self.expected());
        }
    }

    /// Returns the number of independent agents when all agents are available, apart from those
    /// that have been silent for 5 minutes.
    #[must_use]
    pub const fn usual(&self) -> u32 {
        self.usual
    }

    /// Returns the number of independent agents in `set`, which is the smallest number of
    /// simultaneous faults that would explain all of them failing.
    pub(crate) fn independent_in(&self, set: AgentSet) -> u32 {
        if set.len() <= 1 {
            return set.len();
        }
        let known = self.cache.iter().find(|known| known.get().0 == set);
        if let Some(known) = known {
            return known.get().1;
        }
        let matched = self.matched(set);
        let shared = self
            .selected()
            .filter(|(_, shared)| set.overlaps(shared.agents));
        let shared = shared.map(|(_, shared)| 1 + self.matched(set.without(shared.agents)));
        let count = shared.min().map_or(matched, |shared| shared.min(matched));
        // Insert at the front of the cache and evict the oldest entry.
        let mut newest = (set, count);
        for known in &self.cache {
            newest = known.replace(newest);
        }
        count
    }

    /// Returns the largest number of agents in `set` that pairwise differ in region and provider.
    /// Shared domains are ignored.
    pub(crate) fn matched(&self, set: AgentSet) -> u32 {
        let mut providers_of = [0_u64; MAX_WITNESSES];
        let mut regions = 0_u64;
        for index in set.iter() {
            let (region, provider) = self.groups[index];
            providers_of[usize::from(region)] |= mask_of([provider.into()]);
            regions |= mask_of([region.into()]);
        }
        let mut taken_by = [UNMATCHED; MAX_WITNESSES];
        let matched = SetBits(regions)
            .filter(|region| augment(*region, &providers_of, &mut taken_by, &mut 0));
        u32::try_from(matched.count()).unwrap_or(u32::MAX)
    }

    /// Chooses up to `limit` of the `candidates` to confirm a failure of the agent at `from`.
    /// Prefers agents that add an independent agent, then those at another provider than `from`,
    /// then those at the least used provider.
    pub(crate) fn choose_among(&self, from: usize, candidates: AgentSet, limit: usize) -> AgentSet {
        let mut chosen: AgentSet = AgentSet::NONE;
        let mut remaining = candidates;
        let own = self.groups.get(from).map(|place| place.1);
        while !remaining.is_empty() && (chosen.len() as usize) < limit {
            let value = |index: usize| {
                let provider = self.groups[index].1;
                let is_asked = |other: &usize| self.groups[*other].1 == provider;
                let asked = chosen.iter().filter(is_asked).count();
                let adds = self.independent_in(chosen | AgentSet::only(index));
                let ordinal = MAX_WITNESSES - index;
                (adds, Some(provider) != own, MAX_WITNESSES - asked, ordinal)
            };
            let Some(best) = remaining.iter().max_by_key(|index| value(*index)) else {
                break;
            };
            chosen.insert(best);
            remaining.remove(best);
        }
        chosen
    }
}

/// Formats explanations as text, such as `region:eu`, `region:eu + provider:a` or `region:eu or
/// provider:a`.
#[must_use]
pub fn told(explanations: &[Vec<Domain>]) -> Option<String> {
    let texts = explanations.iter().map(|cover| {
        let domains: Vec<String> = cover.iter().map(ToString::to_string).collect();
        domains.join(" + ")
    });
    let texts: Vec<String> = texts.collect();
    (!texts.is_empty()).then(|| texts.join(" or "))
}

#[cfg(test)]
mod tests;
