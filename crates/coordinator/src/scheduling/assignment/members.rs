//! The enrolled agents, and which of them may probe a monitor.

use std::collections::{BTreeMap, BTreeSet};

use api_types::HostFault;
use model::{MonitorDefinition, required_capabilities};
use schedule::{Candidate, Pool};
use verdict::Witness;

use crate::fleet::capabilities::Capabilities;
use crate::fleet::connections::Fleet;
use crate::fleet::failure_domains::{self, FailureDomains};
use crate::fleet::regions::RegionFilter;
use crate::identity::roster::{Location, Member};

/// The fields of a spec that decide which agents are eligible.
#[derive(Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Selector {
    regions: Vec<String>,
    labels: BTreeMap<String, String>,
    /// The fields that are set, and that older agents cannot apply.
    pub(super) needs: Vec<String>,
    checks_only_login: bool,
}

impl Selector {
    /// Copies the fields from `spec`.
    pub(crate) fn of(spec: &MonitorDefinition) -> Self {
        Self {
            regions: spec.regions.clone(),
            labels: spec.agent_labels.clone(),
            needs: Vec::from_iter(required_capabilities(spec)),
            checks_only_login: spec.checks_only_login(),
        }
    }

    pub(crate) fn needs_any(&self, fields: &[&str]) -> bool {
        self.needs.iter().any(|it| fields.contains(&it.as_str()))
    }

    /// Returns whether an agent lacks some of the settings, and can probe without them. A healthy
    /// server refuses a probe that does not expect to end at the login.
    pub(crate) fn allows_stand_in(&self, unsupported_fields: &[&str]) -> bool {
        let lacks = |field: &str| unsupported_fields.contains(&field) && self.needs_any(&[field]);
        let is_refused = self.checks_only_login && lacks("login_check");
        self.needs_any(unsupported_fields) && !is_refused
    }
}

/// The enrolled agents that can be assigned, and their availability.
#[derive(Debug, Clone, Default, PartialEq)]
pub(crate) struct Members {
    pub(crate) locations: BTreeMap<String, Location>,
    pub(crate) locked: BTreeSet<String>,
    /// Agents whose host has no route to one of their servers.
    pub(super) unrouted: BTreeSet<String>,
    /// Agents that are silent, quarantined or locked.
    pub(super) unavailable: BTreeSet<String>,
    /// The capabilities that are known. An agent that cannot vote on a monitor must not count towards
    /// the size of its majority.
    pub(super) capabilities: BTreeMap<String, Capabilities>,
    /// The known failure domains of each agent, in addition to its region and provider.
    pub(super) domains: BTreeMap<String, FailureDomains>,
}

impl Members {
    /// Returns the agents of the roster that are not revoked. Each counts as alive.
    pub(super) fn of(roster: Vec<Member>, fleet: &Fleet) -> Self {
        let mut members = Self {
            capabilities: fleet.capabilities(),
            domains: fleet.failure_domains(),
            ..Self::default()
        };
        for member in roster.into_iter().filter(|it| it.revoked_at_ms.is_none()) {
            let agent = member.location.agent.clone();
            // Agents that cannot vote are chosen last, even if they are connected.
            if member.quarantined_at_ms.is_some() || member.locked_at_ms.is_some() {
                members.unavailable.insert(agent.clone());
            }
            let host = fleet.reports.settings(&agent);
            if host.has(HostFault::NoIpv4) || host.has(HostFault::NoIpv6) {
                members.unrouted.insert(agent.clone());
            }
            if member.locked_at_ms.is_some() {
                members.locked.insert(agent.clone());
            }
            members.locations.insert(agent, member.location);
        }
        members
            .capabilities
            .retain(|agent, _| members.locations.contains_key(agent));
        failure_domains::fill_unknown(&mut members.domains, members.locations.keys());
        members
    }

    /// Returns the agents that should get a monitor's unauthenticated check only if it has no others.
    pub(super) fn unreliable(&self) -> BTreeSet<String> {
        &self.unavailable | &self.unrouted
    }

    /// Returns the agents that a monitor's `regions` and `agent_labels` select.
    pub(crate) fn selected_by(&self, spec: &MonitorDefinition) -> impl Iterator<Item = &Location> {
        let regions = RegionFilter::new(&spec.regions);
        let all = self.locations.values();
        all.filter(move |location| is_eligible(&regions, &spec.agent_labels, location))
    }

    /// Like [`Self::selected_by`], for a selector.
    pub(super) fn eligible<'a>(
        &'a self,
        selector: &Selector,
    ) -> impl Iterator<Item = &'a Location> {
        let regions = RegionFilter::new(&selector.regions);
        let all = self.locations.values();
        all.filter(move |location| is_eligible(&regions, &selector.labels, location))
    }

    /// Returns the pool of a monitor: the eligible agents that support its settings, or the stand-ins.
    pub(super) fn pool(&self, selector: &Selector) -> Pool<'_> {
        let outdated = self.outdated(selector);
        let needs_stand_ins = outdated.is_some_and(|outdated| outdated.are_standing_in);
        let locations = self.eligible(selector).filter(|location| {
            if needs_stand_ins {
                self.can_stand_in(selector, &location.agent)
            } else {
                !selector.needs_any(self.unsupported_fields(&location.agent))
            }
        });
        let candidates = locations.map(|location| Candidate {
            agent: &location.agent,
            region: &location.region,
            provider: &location.provider,
            is_alive: !self.unavailable.contains(&location.agent),
        });
        Pool::new(&candidates.collect::<Vec<_>>())
    }

    pub(super) fn witnesses(&self, agents: &[String]) -> Vec<Witness> {
        agents
            .iter()
            .filter_map(|agent| self.witness(agent))
            .collect()
    }

    /// Returns the agents whose location, failure domains or capabilities differ from those in `before`.
    pub(super) fn changed_since(&self, before: &Self) -> BTreeSet<String> {
        let agents = self.locations.keys();
        let changed = agents.filter(|agent| {
            self.witness(agent) != before.witness(agent)
                || self.unsupported_fields(agent) != before.unsupported_fields(agent)
        });
        changed.cloned().collect()
    }

    pub(super) fn witness(&self, agent: &str) -> Option<Witness> {
        let location = self.locations.get(agent)?;
        let domains = self.domains.get(agent).cloned().unwrap_or_default();
        Some(domains.witness(location))
    }
}

/// Returns whether an agent may probe a monitor: it must be in one of the monitor's regions and have
/// all of its labels. A private agent must also be selected by its region's name or by labels.
fn is_eligible(
    regions: &RegionFilter,
    labels: &BTreeMap<String, String>,
    location: &Location,
) -> bool {
    let has_labels = labels
        .iter()
        .all(|(name, value)| location.labels.get(name) == Some(value));
    let is_selected = regions.named().contains(&location.region) || !labels.is_empty();
    regions.allows(&location.region) && has_labels && (is_selected || !location.private)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn labels(text: &[(&str, &str)]) -> BTreeMap<String, String> {
        let pairs = text
            .iter()
            .map(|&(name, value)| (name.into(), value.into()));
        pairs.collect()
    }

    #[test]
    fn eligibility_depends_on_regions_labels_and_privacy() {
        let location = |region: &str, private, pairs: &[(&str, &str)]| Location {
            agent: "x".into(),
            region: region.into(),
            provider: "p".into(),
            latitude: None,
            longitude: None,
            private,
            labels: labels(pairs),
        };
        let spec = |regions: &[&str], wanted: &[(&str, &str)]| {
            let mut spec = MonitorDefinition::new("https://a/mcp".parse().unwrap());
            spec.regions = regions.iter().map(|&region| region.into()).collect();
            spec.agent_labels = labels(wanted);
            spec
        };
        let (prod, both) = (("env", "prod"), [("env", "prod"), ("net", "v6")]);
        let everywhere = spec(&[], &[]);
        let inside = spec(&["vpc", "lab"], &[]);
        let labelled = spec(&[], &[prod]);
        let narrow = spec(&["vpc"], &both);
        let (upper, all, all_and_vpc) = (
            spec(&["EU"], &[]),
            spec(&["All"], &[]),
            spec(&["all", "vpc"], &[]),
        );
        let table = [
            (&upper, location("eu", false, &[]), true),
            (&upper, location("us", false, &[]), false),
            (&all, location("eu", false, &[]), true),
            (&all, location("vpc", true, &[]), false),
            (&all_and_vpc, location("eu", false, &[]), true),
            (&all_and_vpc, location("vpc", true, &[]), true),
            (&all_and_vpc, location("lab", true, &[]), false),
            (&everywhere, location("eu", false, &[]), true),
            (&everywhere, location("eu", false, &both), true),
            (&everywhere, location("vpc", true, &both), false),
            (&inside, location("eu", false, &both), false),
            (&inside, location("vpc", true, &[]), true),
            (&inside, location("vpc", false, &[]), true),
            (&labelled, location("eu", false, &[]), false),
            (&labelled, location("eu", false, &[("env", "test")]), false),
            (&labelled, location("eu", false, &both), true),
            (&labelled, location("vpc", true, &[prod]), true),
            (&narrow, location("vpc", true, &both), true),
            (&narrow, location("vpc", true, &[prod]), false),
            (&narrow, location("eu", false, &both), false),
        ];
        for (spec, location, expected) in table {
            assert_eq!(
                is_eligible(
                    &RegionFilter::new(&spec.regions),
                    &spec.agent_labels,
                    &location
                ),
                expected,
                "{spec:?} {location:?}"
            );
        }
    }
}
