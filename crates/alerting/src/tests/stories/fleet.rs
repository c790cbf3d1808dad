//! The monitors of a story, as the tracker sees them.

use std::collections::BTreeMap;
use std::ops::{Range, RangeInclusive};

use api_types::incidents::IncidentDeploy;
use api_types::member_facts::MonitorEdit;
use api_types::rollout::Rollout;
use assessment::{Access, Credential, access, rollout_of};
use incident::{Known, MINUTE, MonitorInfo, Ms, Record};
use verdict::{Evaluator, Mesh, Policy, Transition, Witness, rollout};

use crate::Preferences;
use crate::tests::{Answer, START};
use crate::{Diagnosis, Facts, Logins, MonitorState, ToolList};

/// The monitors `m0`, `m1` and so on, each under its own domain.
pub(super) struct Fleet {
    /// Named `REGION-PROVIDER`.
    pub(super) agents: &'static [&'static str],
    pub(super) evaluators: BTreeMap<String, Evaluator>,
    pub(super) preferences: Preferences,
    pub(super) credential: Credential,
    pub(super) logins: Logins,
    pub(super) edit: Option<MonitorEdit>,
    /// The transitions of a single monitor, newest first.
    pub(super) past: Vec<Transition>,
    /// The start of each successful probe.
    pub(super) successes: Vec<Ms>,
    pub(super) stored: BTreeMap<u64, Record>,
    pub(super) tool_list: Option<ToolList>,
    /// The hosting provider of all monitors, if they share one.
    pub(super) hosting: Option<&'static str>,
    pub(super) deploy: Option<IncidentDeploy>,
    pub(super) upgrade_advice: Option<assessment::Upgrade>,
    pub(super) span: Ms,
    pub(super) now: Ms,
}

impl Fleet {
    pub(super) fn new(agents: &'static [&'static str], monitors: usize) -> Self {
        let mut fleet = Self {
            agents,
            evaluators: BTreeMap::new(),
            preferences: Preferences::default(),
            credential: Credential::Absent,
            logins: Logins::default(),
            edit: None,
            past: Vec::new(),
            successes: Vec::new(),
            stored: BTreeMap::new(),
            tool_list: None,
            hosting: None,
            deploy: None,
            upgrade_advice: None,
            span: 0,
            now: START,
        };
        let panel = Vec::from_iter(agents.iter().map(|agent| {
            let (region, provider) = fleet.location(agent).unwrap();
            Witness {
                agent: (*agent).into(),
                region,
                provider,
                ..Witness::default()
            }
        }));
        for number in 0..monitors {
            let mut evaluator = Evaluator::new(Policy::new(MINUTE, 10_000), START);
            evaluator.assign(panel.clone(), START);
            fleet.evaluators.insert(format!("m{number}"), evaluator);
        }
        fleet
    }

    pub(super) fn info(&self, name: &str) -> MonitorInfo {
        MonitorInfo {
            server: format!("{name}.example:443"),
            hosting: self
                .hosting
                .map_or_else(|| format!("{name}.example"), str::to_owned),
            ..MonitorInfo::default()
        }
    }
}

impl Facts<()> for Fleet {
    fn now(&self) -> Ms {
        self.now
    }
    fn upgrade_advice(&self, _: &str) -> Option<assessment::Upgrade> {
        self.upgrade_advice.clone()
    }
    fn state(&self, name: &str) -> Option<MonitorState> {
        Some(MonitorState {
            generation: 0,
            is_paused: false,
            verdict: self.evaluators.get(name)?.standing().verdict,
        })
    }
    fn has_slo(&self, _: &str) -> bool {
        false
    }
    fn location(&self, agent: &str) -> Option<(String, String)> {
        agent
            .split_once('-')
            .map(|(region, provider)| (region.into(), provider.into()))
    }
    fn monitor_count(&self, _: &str) -> Option<usize> {
        Some(self.evaluators.len())
    }
    fn preferences(&self, _: &str) -> Preferences {
        self.preferences.clone()
    }
    async fn monitor_info(&self, name: &str) -> Answer<MonitorInfo> {
        Ok(Some(self.info(name)))
    }
    async fn span(&self, _: &str) -> Result<Ms, ()> {
        Ok(self.span)
    }
    async fn latest_deploy(&self, _: &str, _: Ms) -> Answer<IncidentDeploy> {
        Ok(self.deploy.clone())
    }
    async fn obstacles(&self, _: &str) -> Answer<String> {
        Ok(None)
    }
    async fn latest_transition(&self, _: &str) -> Answer<Transition> {
        Ok(self.past.first().cloned())
    }
    fn latest_edit(&self, _: &str, _: RangeInclusive<Ms>) -> Option<MonitorEdit> {
        self.edit.clone()
    }
    async fn has_succeeded(&self, _: &str, period: Range<Ms>) -> bool {
        self.successes.iter().any(|at| period.contains(at))
    }
    async fn rollout(&self, name: &str) -> Option<Rollout> {
        let found = rollout(&self.evaluators[name], &Mesh::default(), self.now)?;
        Some(rollout_of(found, |at| at))
    }
    async fn latest_outage(&self, name: &str) -> Answer<Record> {
        let mut stored = self.stored.values().rev();
        Ok(stored.find(|record| record.reports_outage(name)).cloned())
    }
    async fn diagnose(&self, name: &str, transition: &Transition, _: Known) -> Answer<Diagnosis> {
        Ok(Some(Diagnosis {
            monitor: self.info(name),
            access: Access {
                pages_on_refusal: self.preferences.page_on_refusal,
                ..access(transition, &self.past, self.credential.clone(), false)
            },
            cause: None,
            issuer: None,
            era: None,
            failed_addresses: Vec::new(),
            address_change: None,
            interval: self.evaluators[name].policy().interval,
        }))
    }
}
