//! The statistical test that allows a promotion. It tolerates one faulty provider.

use std::collections::{BTreeMap, BTreeSet};

use crate::agent::{Participant, Tally};
use crate::statistics::{Count, Shares};

/// How strongly the probes show that the share of bad probes is acceptable. 1 is enough.
#[derive(Debug)]
pub(crate) struct Support<'a> {
    /// The support from all agents except those of the worst provider.
    pub(crate) fleet: f64,
    /// The support from the best agent of each region.
    pub(crate) regions: BTreeMap<&'a str, f64>,
}

impl<'a> Support<'a> {
    /// `count` selects the bad probes. With weak evidence, no provider can be spared.
    pub(crate) fn of(
        agents: &[&'a Participant],
        count: fn(&Tally) -> Count,
        shares: Shares,
        is_weak: bool,
    ) -> Self {
        let providers: BTreeSet<&str> = agents.iter().map(|p| &*p.agent.provider).collect();
        let without = |provider: &str| {
            let others = agents.iter().filter(|p| p.agent.provider != provider);
            shares.support(others.map(|p| count(&p.candidate.all)).sum())
        };
        let fleet = if is_weak {
            Some(shares.support(agents.iter().map(|p| count(&p.candidate.all)).sum()))
        } else {
            providers.into_iter().map(without).reduce(f64::max)
        };
        let mut regions = BTreeMap::new();
        for Participant {
            agent, candidate, ..
        } in agents
        {
            let support = shares.for_one_agent().support(count(&candidate.spaced));
            let best = regions.entry(agent.region.as_str()).or_insert(support);
            *best = support.max(*best);
        }
        Self {
            fleet: fleet.unwrap_or(0.0),
            regions,
        }
    }

    /// Returns the weakest support.
    pub(crate) fn weakest(&self) -> f64 {
        self.regions.values().copied().fold(self.fleet, f64::min)
    }

    /// Returns the regions that do not support a promotion yet.
    pub(crate) fn weak_regions(&self) -> Vec<&'a str> {
        let weak = self.regions.iter().filter(|(_, support)| **support < 1.0);
        weak.map(|(region, _)| *region).collect()
    }
}
