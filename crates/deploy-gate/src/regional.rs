//! The rollback for errors that the server returns in one region. Users there get them too, so a
//! region's only agent is enough.

use std::collections::BTreeMap;

use crate::agent::{Agent, Participant};
use crate::gate::Gate;
use crate::statistics::Count;
use crate::text;

impl Gate {
    /// Adds an agent whose probes already failed before the deploy. Only the server's own errors count
    /// for it, and only as far as its baseline lacks them.
    pub(crate) fn add_excused_agent(&mut self, agent: Agent) {
        let is_known = self.excused_agents.iter().any(|it| it.agent == agent);
        if self.is_running() && !is_known {
            self.excused_agents
                .push(Participant::new(agent, &self.spec));
        }
    }

    /// Returns the share of the server's own errors that each region may have.
    pub(crate) fn regional_limits(&self) -> BTreeMap<String, f64> {
        let acceptable = self.error_shares().acceptable;
        // No error is known to be new if the baseline's were not counted.
        let acceptable = self.usual_errors.as_ref().map_or(1.0, |_| acceptable);
        let limit = |region: &String| self.usual_errors_in(region).upper_share().max(acceptable);
        let regions = self.all_agents().map(|it| &it.agent.region);
        regions.map(|it| (it.clone(), limit(it))).collect()
    }

    /// Returns the reason for a rollback if one region has too many of the server's own errors.
    pub(crate) fn regional_reason(&self) -> Option<String> {
        let (region, 1.0..) = self.rollback.worst_region()? else {
            return None;
        };
        let agents = self.all_agents().filter(|it| it.agent.region == region);
        let count = agents.map(|it| it.seen.failed).sum();
        let symptom = format!("failed in {region}");
        let share = text::share(count, &symptom, self.error_shares().acceptable);
        let before = match self.usual_errors_in(region) {
            Count { probes: 0, .. } => format!("There is no baseline for {region}."),
            Count { probes, bad } => {
                format!("In the baseline, {bad} of {probes} probes there failed.")
            }
        };
        Some(format!(
            "{share}. The errors came from the server or its CDN. {before}"
        ))
    }

    /// Starts the tests of the regions again if their baseline changes.
    pub(crate) fn replace_usual_errors(&mut self, errors: BTreeMap<String, Count>) {
        if self.usual_errors.as_ref() != Some(&errors) {
            self.usual_errors = Some(errors);
            self.rollback.restart_regions();
        }
    }

    fn usual_errors_in(&self, region: &str) -> Count {
        let agents = self.all_agents().filter(|it| it.agent.region == region);
        let usual = agents.filter_map(|it| self.usual_errors.as_ref()?.get(&it.agent.name));
        usual.copied().sum()
    }

    fn all_agents(&self) -> impl Iterator<Item = &Participant> {
        self.agents.iter().chain(&self.excused_agents)
    }
}
