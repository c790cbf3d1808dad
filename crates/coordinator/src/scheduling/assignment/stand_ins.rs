//! Decides when older agents stand in for a monitor, and which faults they cannot end.
//!
//! A *stand-in* probes a monitor without the settings that its release lacks. Stand-ins are assigned
//! only while no live agent supports every setting, so a monitor never has agents of both kinds.

use std::collections::{BTreeMap, BTreeSet};

use assessment::Upgrade;
use model::Step;

use super::{Members, Selector};
use crate::fleet::capabilities::Capabilities;

/// The agents that are too old for a monitor that has no better one.
#[derive(Debug)]
pub(crate) struct Outdated {
    agents: Vec<String>,
    /// The monitor's settings that some of them lack. There is at least one.
    pub(crate) fields: BTreeSet<&'static str>,
    /// Whether one of them is live, so that an upgrade is all that the monitor needs.
    pub(crate) has_live_agent: bool,
    /// Whether they probe the monitor without those settings.
    pub(crate) are_standing_in: bool,
}

impl Outdated {
    /// Returns the agents to upgrade, and the settings that they lack.
    pub(crate) fn advice(&self) -> Upgrade {
        Upgrade {
            agents: self.agents.clone(),
            fields: self.fields.iter().copied().collect(),
        }
    }

    /// Returns whether stand-ins omit a check of the tools' results.
    pub(crate) fn omits_result_checks(&self) -> bool {
        let mut steps = self.fields.iter().map(|field| checked_step(field));
        self.are_standing_in && steps.any(|step| step == Some(Step::ToolsCall))
    }
}

/// Returns the step that a setting can make fail.
fn checked_step(field: &str) -> Option<Step> {
    match field {
        "fail_on_error_result" | "json_path" | "not_contains" => Some(Step::ToolsCall),
        "login_check" => Some(Step::Authorize),
        "read_resources" => Some(Step::ResourcesList),
        "get_prompts" => Some(Step::PromptsList),
        _ => None,
    }
}

impl Members {
    /// Returns the agents to upgrade, or `None` if a live agent supports all of the monitor's settings.
    pub(crate) fn outdated(&self, selector: &Selector) -> Option<Outdated> {
        if selector.needs.is_empty() {
            return None;
        }

        let eligible = self.eligible(selector).map(|location| &location.agent);
        let (older, others): (Vec<_>, Vec<_>) =
            eligible.partition(|agent| selector.needs_any(self.unsupported_fields(agent)));
        // If every agent is away, the monitor waits for one that supports its settings.
        let is_preferred = |agent: &&String| self.is_live(agent) || others.is_empty();
        if others.iter().any(|agent| self.is_live(agent)) || !older.iter().any(is_preferred) {
            return None;
        }

        let mut stand_ins = older
            .iter()
            .filter(|agent| self.can_stand_in(selector, agent));
        Some(Outdated {
            fields: older
                .iter()
                .flat_map(|agent| self.lacking(selector, agent))
                .collect(),
            has_live_agent: older.iter().any(|agent| self.is_live(agent)),
            are_standing_in: stand_ins.any(is_preferred),
            agents: older.into_iter().cloned().collect(),
        })
    }

    /// Returns the steps whose faults a monitor's assigned `agents` cannot end. The list is empty
    /// unless they are stand-ins.
    pub(super) fn unjudged_steps(&self, selector: &Selector, agents: &[String]) -> Vec<Step> {
        let mut steps = BTreeSet::new();
        for agent in agents
            .iter()
            .filter(|agent| self.can_stand_in(selector, agent))
        {
            steps.insert(Step::ToolsCall);
            steps.extend(self.lacking(selector, agent).filter_map(checked_step));
        }
        steps.into_iter().collect()
    }

    pub(super) fn can_stand_in(&self, selector: &Selector, agent: &str) -> bool {
        selector.allows_stand_in(self.unsupported_fields(agent))
    }

    pub(super) fn unsupported_fields(&self, agent: &str) -> &[&'static str] {
        let capabilities = self.capabilities.get(agent);
        capabilities.map_or(&[], |known| &known.unsupported_fields)
    }

    /// Returns the capabilities for the store, in which each unavailable agent is absent.
    pub(super) fn capabilities_to_store(&self) -> BTreeMap<String, Capabilities> {
        let mut agents = self.capabilities.clone();
        for (agent, capabilities) in &mut agents {
            capabilities.is_absent = !self.is_live(agent);
        }
        agents
    }

    fn lacking(&self, selector: &Selector, agent: &str) -> impl Iterator<Item = &'static str> {
        let unsupported = self.unsupported_fields(agent).iter().copied();
        unsupported.filter(move |field| selector.needs_any(&[*field]))
    }

    /// Returns whether an agent is available and its release is known. Every agent is available just
    /// after a start, so one that was already absent must first connect.
    fn is_live(&self, agent: &str) -> bool {
        let capabilities = self.capabilities.get(agent);
        capabilities.is_some_and(|known| !known.is_absent) && !self.unavailable.contains(agent)
    }
}
