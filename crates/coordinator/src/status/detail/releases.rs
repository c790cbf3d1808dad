//! Compares the tool lists that a monitor's regions see.

use std::collections::BTreeSet;

use api_types::Time;
use api_types::rollout::Rollout;
use contract::{Group, Sighting, behind_since};
use model::{Outcome, RegionState};
use verdict::Ms;

use super::MonitorDetail;

/// A release does not reach all regions at the same moment.
const MIN_OVERLAP: Ms = 5000;

fn regions<'a>(agents: impl Iterator<Item = &'a (&'a str, &'a Sighting)>) -> BTreeSet<String> {
    agents
        .map(|(_, sighting)| sighting.region.clone())
        .collect()
}

impl MonitorDetail {
    /// Returns the regions that a release has missed, by their versions or else by their tool lists.
    pub(crate) fn rollout(&self) -> Option<Rollout> {
        let Some(mut by_version) = self.version_rollout.clone() else {
            return self.tool_list_rollout();
        };

        // The versions have confirmed the rollout, so its lists need not wait for another probe.
        let groups = self.contract.iter().flat_map(contract::Standing::groups);
        let behind = groups.filter(|group| self.behind_since(group).is_some());
        by_version.earlier_lists = behind
            .filter_map(|group| group.fingerprint.map(str::to_owned))
            .collect();
        Some(by_version)
    }

    /// Returns when the rollout of the pinned list began, if `group` is behind it. An agent that has
    /// stopped reporting does not show that the pinned list is still served.
    pub(crate) fn behind_since(&self, group: &Group<'_>) -> Option<Ms> {
        behind_since(self.contract.as_ref()?, group).filter(|_| !self.pinned_regions().is_empty())
    }

    /// Returns the regions that report, and in which every agent sees the pinned list.
    fn pinned_regions(&self) -> Vec<String> {
        let groups = self.contract.iter().flat_map(contract::Standing::groups);
        let (pinned, others): (Vec<_>, Vec<_>) = groups.partition(|group| group.is_pinned);
        let [pinned, others] =
            [pinned, others].map(|groups| regions(groups.iter().flat_map(|group| &group.agents)));

        let reporting = self
            .regions
            .iter()
            .filter(|status| status.state != RegionState::Unknown);
        let names = reporting.map(|status| &status.region);
        names
            .filter(|name| pinned.contains(*name) && !others.contains(*name))
            .cloned()
            .collect()
    }

    /// Returns the regions whose probes confirm that they still see a list from before the pinned one.
    pub(crate) fn tool_list_rollout(&self) -> Option<Rollout> {
        let groups = self.contract.as_ref()?.groups();
        let (mut rollout, mut behind) = (Rollout::default(), BTreeSet::new());
        for group in &groups {
            let Some(since) = self.behind_since(group) else {
                continue;
            };
            let agents = group.agents.iter();
            behind.extend(regions(
                agents.filter(|(agent, _)| self.has_listed_since(agent, since)),
            ));
            rollout
                .earlier_lists
                .extend(group.fingerprint.map(str::to_owned));
            rollout.since = rollout.since.max(Some(Time::from_unix_ms(since)));
        }

        rollout.behind = Vec::from_iter(behind);
        rollout.ahead = self.pinned_regions();
        (!rollout.behind.is_empty()).then_some(rollout)
    }

    /// Returns the regions of a changed list, if another region has seen the pinned list since the change.
    pub(crate) fn only_regions_of(&self, changed: &Group<'_>) -> Vec<String> {
        let own = regions(changed.agents.iter());
        let starts = changed.agents.iter().map(|(_, sighting)| sighting.since_ms);
        let since = starts.min().unwrap_or_default();

        let groups = self.contract.iter().flat_map(contract::Standing::groups);
        let mut unchanged = groups
            .filter(|group| group.is_pinned)
            .flat_map(|group| group.agents);
        let is_regional = unchanged.any(|(agent, sighting)| {
            !own.contains(&sighting.region) && self.has_listed_since(agent, since)
        });
        if is_regional {
            Vec::from_iter(own)
        } else {
            Vec::new()
        }
    }

    /// Returns whether an agent has had a successful probe after `since`. Agents report a tool list only
    /// when it changes, so such a probe confirms the last one.
    fn has_listed_since(&self, agent: &str, since: Ms) -> bool {
        let mut probes = self.regions.iter().flat_map(|region| &region.agents);
        probes.any(|probe| {
            probe.agent == agent
                && probe.probe_at > Time::from_unix_ms(since + MIN_OVERLAP)
                && matches!(
                    probe.outcome.known(),
                    Some(Outcome::Ok | Outcome::Degraded { .. })
                )
        })
    }
}
