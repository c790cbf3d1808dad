//! Gives the cores what they examine periodically.

use std::sync::Arc;

use alerting::{Findings, Inputs, NetworkState, ToolChange, ToolList};
use assessment::Credential;
use model::contract::Drift;
use notify::{Coverage, Watched, channel_alarms};

use super::facts::credential;
use super::resources::labels;
use super::verdicts::hosting;
use super::{Coordinator, Moment, run};
use crate::destinations::{Monitors, named_monitors};
use crate::truth::{Monitor, Truth};
use crate::{Ms, flaws};

impl Coordinator {
    pub(super) fn scan(&mut self, truth: &Truth, now: Ms) {
        let mut findings = Findings::default();

        let agents = self.verdicts.agents(truth, now);
        let has_live_agent = agents.iter().any(|it| it.is_voting);
        findings.add_agents(agents, Vec::new());
        findings.sights.extend(
            (0..truth.monitors.len()).filter_map(|it| self.verdicts.sight(it, has_live_agent)),
        );
        findings.add_alarms(channel_alarms(&self.pager.outbox, now), now);
        findings.add_slos(self.slo.found.clone(), now);

        let drift = Drift {
            security_relevant: 1,
            ..Drift::default()
        };
        for (index, monitor) in truth.monitors.iter().enumerate() {
            let list = match self.tool_lists.get(&index) {
                None | Some((_, 0)) => ToolList::Pinned,
                Some((_, list)) => {
                    ToolList::Changed(ToolChange::new(list.to_string(), Some(&drift)))
                }
            };
            findings.inputs.contracts.insert(monitor.name.clone(), list);
        }
        self.add_measurements(&mut findings.inputs, truth, now);

        let is_troubled =
            |it: &&Monitor| matches!(credential(it, now), Credential::IssuerDown { .. });
        findings.troubled = truth
            .monitors
            .iter()
            .filter(is_troubled)
            .map(|it| it.name.clone())
            .collect();
        let facts = Moment(truth, &self.verdicts, now);
        run(self.tracker.handle_scan(&facts, findings));
        if let Some(graces) = self.tracker.take_graces() {
            self.store.graces.clone_from(graces);
        }
        self.has_work = true;
    }

    fn add_measurements(&self, inputs: &mut Inputs, truth: &Truth, now: Ms) {
        for (index, monitor) in truth.monitors.iter().enumerate() {
            let verdict = self.verdicts.verdict(index);
            if let Some((findings, verdict)) = self.verdicts.findings(index).zip(verdict) {
                let hosting = hosting(truth, index);
                let network = NetworkState { findings, hosting };
                inputs.network.insert(monitor.name.clone(), network);
                if truth.setup.is_measured {
                    flaws::add_inputs(inputs, monitor, verdict, now);
                }
            }
        }
    }

    pub(crate) fn sends_heartbeat(&mut self, truth: &Truth, now: Ms) -> bool {
        let agents = self.verdicts.agents(truth, now);
        let monitors = truth.monitors.iter().enumerate();
        let blind = self.tracker.blind_monitors();
        let watched = monitors
            .filter(|(_, it)| it.is_probed())
            .map(|(index, monitor)| {
                let (independent, quorum) = self.verdicts.quorum(index);
                Watched {
                    name: monitor.name.as_str().into(),
                    labels: Arc::new(labels(monitor.team)),
                    live_agents: agents
                        .iter()
                        .filter(|it| it.is_voting && !blind.contains(monitor.name.as_str()))
                        .count(),
                    independent,
                    quorum,
                }
            });
        let problem = self.pager.readiness()(watched);
        self.pager.handle_readiness(problem, now).is_none()
    }

    /// Returns the monitors for which `resources::warnings` reports that no route covers them.
    pub(crate) fn uncovered_monitors(&self, truth: &Truth) -> Monitors {
        let coverage = Coverage::new(&self.resources);
        let monitors = truth.monitors.iter();
        let uncovered = monitors.filter(|it| !coverage.covers(&it.name, &labels(it.team)));
        uncovered.fold(0, |all, it| all | named_monitors(&it.name))
    }
}
