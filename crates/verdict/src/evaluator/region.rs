//! Summarises the votes by region. Region states are informational and do not affect the verdict.

use std::collections::BTreeMap;

use model::verdict::Fault;
use model::{Reason, RegionState};

use super::Evaluator;
use super::vote::Checks;
use crate::Ms;
use crate::mesh::Mesh;
use crate::witness::{Panel, Set, is_same_name};

/// The state of the target as seen from one region.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RegionView {
    /// Name of the region.
    pub region: String,
    /// State derived from the votes of the region's agents.
    pub state: RegionState,
    /// The failure reason or, if the state is unknown, `agent_fault`, `stale` or `no_agent`.
    pub reason: Option<&'static str>,
    /// When the region entered this state, if known.
    pub since: Option<Ms>,
}

/// The last recorded state of one region.
#[derive(Debug)]
pub(super) struct Region {
    /// The region's agents. The region's name is read from the first of them.
    members: Set,
    /// The state and when it began. `None` before the first evaluation.
    seen: Option<(RegionState, Ms)>,
}

impl Evaluator {
    /// Returns the state of each region in the panel.
    #[must_use]
    pub fn regions(&self, mesh: &Mesh, now: Ms) -> Vec<RegionView> {
        let faulty = self.faulty(mesh);
        let views = self.regions.iter().map(|region| {
            let (state, reason) = self.region_state(region.members, faulty, now);
            let why = || self.unknown_reason(region.members, mesh);
            let known = region.seen.filter(|(known, _)| *known == state);
            RegionView {
                region: self.region_name(region.members).to_owned(),
                state,
                reason: if state == RegionState::Unknown {
                    Some(why())
                } else {
                    reason
                },
                since: known.map(|(_, time)| time),
            }
        });
        views.collect()
    }

    fn region_name(&self, members: Set) -> &str {
        let first = self.panel.members(members).next();
        first.map_or("", |(_, witness)| &witness.region)
    }

    /// Rebuilds the regions after the panel changed from `before`. Regions that remain keep their
    /// state.
    pub(super) fn regroup_regions(&mut self, before: &Panel) {
        let known = std::mem::take(&mut self.regions);
        let mut regions: BTreeMap<String, Set> = BTreeMap::new();
        for (index, witness) in self.panel.members(self.panel.all()) {
            *regions.entry(witness.region.to_lowercase()).or_default() |= 1 << index;
        }
        let region = |(name, members): (String, Set)| {
            let is_old = |old: &&Region| {
                let mut members = before.members(old.members);
                members
                    .next()
                    .is_some_and(|(_, w)| is_same_name(&w.region, &name))
            };
            Region {
                members,
                seen: known.iter().find(is_old).and_then(|old| old.seen),
            }
        };
        self.regions = regions.into_iter().map(region).collect();
    }

    /// Clears the recorded state of every region.
    pub(super) fn reset_regions(&mut self) {
        for region in &mut self.regions {
            region.seen = None;
        }
    }

    /// Records the time at which each region's state changes.
    pub(super) fn update_regions(&mut self, faulty: Set, now: Ms) {
        for index in 0..self.regions.len() {
            let (state, _) = self.region_state(self.regions[index].members, faulty, now);
            let seen = &mut self.regions[index].seen;
            if seen.is_none_or(|(known, _)| known != state) {
                *seen = Some((state, now));
            }
        }
    }

    fn region_state(
        &self,
        members: Set,
        faulty: Set,
        now: Ms,
    ) -> (RegionState, Option<&'static str>) {
        let ttl = self.policy.ttl();
        let (mut oks, mut degraded, mut fails, mut refused) = (0, 0, 0, 0);
        let mut is_twice = true;
        let mut reason: Option<Reason> = None;
        for (index, _) in self.panel.members(members & !faulty) {
            if self.ballots[index].is_abstaining {
                continue;
            }
            // Use the agent's worst vote, because a server whose tool calls fail is not usable.
            let levels = 0..self.ballots.votes(index).len();
            let votes = levels.filter_map(|level| self.ballots.vote(index, level, ttl, now));
            let Some(vote) = votes.max_by_key(|vote| severity(vote.observation)) else {
                continue;
            };
            match vote.observation {
                super::Observation::Nothing => {}
                super::Observation::Ok(Checks::Passed) => oks += 1,
                super::Observation::Ok(_) => degraded += 1,
                super::Observation::Refused { reason: why, .. } => {
                    refused += 1;
                    reason.get_or_insert(why);
                }
                super::Observation::Fail { reason: why, .. } => {
                    fails += 1;
                    is_twice &= vote.fails() >= 2;
                    reason.get_or_insert(why);
                }
            }
        }
        let why = reason.map(Reason::as_str);
        if fails + refused + oks + degraded == 0 {
            return (RegionState::Unknown, None);
        }
        if oks + degraded == 0 && fails == 0 {
            (RegionState::Blocked, why)
        } else if oks + degraded == 0 && is_twice {
            (RegionState::Failing, why)
        } else if fails + refused > 0 {
            (RegionState::Degraded, why)
        } else if degraded > 0 {
            (RegionState::Degraded, None)
        } else {
            (RegionState::Ok, None)
        }
    }

    fn unknown_reason(&self, members: Set, mesh: &Mesh) -> &'static str {
        let mut is_faulty = false;
        for (index, witness) in self.panel.members(members) {
            let ballot = &self.ballots[index];
            let fault = mesh.fault(&witness.agent);
            is_faulty |= matches!(
                fault,
                Some(Fault::SelfTest | Fault::Lag | Fault::Quarantined)
            );
            is_faulty |= ballot.is_abstaining || ballot.pending().is_some();
        }
        let mut members = self.panel.members(members);
        if is_faulty {
            "agent_fault"
        } else if members.any(|(index, _)| self.ballots[index].has_reported) {
            "stale"
        } else {
            "no_agent"
        }
    }
}

const fn severity(observation: super::Observation) -> u8 {
    match observation {
        super::Observation::Nothing => 0,
        super::Observation::Ok(Checks::Passed) => 1,
        super::Observation::Ok(_) => 2,
        super::Observation::Refused { .. } => 3,
        super::Observation::Fail { .. } => 4,
    }
}
