//! The statistical tests that roll back. Those of the whole fleet must hold without any one region or
//! provider, or with weak evidence without any one agent, region or provider that leaves another agent.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

use crate::agent::{Agent, Participant, Symptom};
use crate::excuse::Symptoms;
use crate::statistics::{Count, EProcess, ROLLBACK_THRESHOLD, Shares};

/// One e-process for each set of agents that omits one region or one provider.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
struct LeaveOneOut {
    /// The process of all agents. A region or provider that joins later starts from it.
    all: EProcess,
    without_region: BTreeMap<String, EProcess>,
    without_provider: BTreeMap<String, EProcess>,
    /// The agents that have reported. It is used only with weak evidence, and within a region.
    #[serde(default)]
    without_agent: BTreeMap<String, EProcess>,
    /// The region and provider of those agents.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    locations: BTreeSet<(String, String)>,
}

impl LeaveOneOut {
    fn add_region(&mut self, region: &str) {
        self.without_region
            .entry(region.to_owned())
            .or_insert(self.all);
    }

    fn add_provider(&mut self, provider: &str) {
        self.without_provider
            .entry(provider.to_owned())
            .or_insert(self.all);
    }

    fn add_agent(&mut self, agent: &Agent) {
        self.without_agent
            .entry(agent.name.clone())
            .or_insert(self.all);
        self.locations
            .insert((agent.region.clone(), agent.provider.clone()));
    }

    fn restart(&mut self) {
        let sets = [
            &mut self.without_region,
            &mut self.without_provider,
            &mut self.without_agent,
        ];
        let sets = sets.into_iter().flat_map(BTreeMap::values_mut);
        for process in sets.chain([&mut self.all]) {
            *process = EProcess::default();
        }
    }

    fn update(&mut self, round: &[(&Agent, Count)], acceptable: f64, stake: f64) {
        let sum = |keep: &dyn Fn(&Agent) -> bool| -> Count {
            let kept = round.iter().filter(|(agent, _)| keep(agent));
            kept.map(|(_, count)| *count).sum()
        };
        self.all.update(sum(&|_| true), acceptable, stake);
        for (name, process) in &mut self.without_agent {
            process.update(sum(&|agent| agent.name != *name), acceptable, stake);
        }
        for (region, process) in &mut self.without_region {
            process.update(sum(&|agent| agent.region != *region), acceptable, stake);
        }
        for (provider, process) in &mut self.without_provider {
            process.update(sum(&|agent| agent.provider != *provider), acceptable, stake);
        }
    }

    /// Returns the progress of the weakest set. A set without agents never reaches 1.
    fn progress(&self, threshold: f64) -> f64 {
        let sets = self
            .without_region
            .values()
            .chain(self.without_provider.values());
        let progress = sets.map(|process| process.progress(threshold));
        progress.reduce(f64::min).unwrap_or(0.0)
    }

    /// Like [`Self::progress`], for agents that are not independent. A single one decides alone.
    fn weak_progress(&self, threshold: f64) -> f64 {
        let sets = self.without_agent.values();
        let sets = sets.filter(|_| self.without_agent.len() > 1);
        // Agents that share a region or a provider also share its network trouble.
        let regions = self.without_region.iter();
        let regions = regions.filter(|(name, _)| self.locations.iter().any(|(it, _)| it != *name));
        let providers = self.without_provider.iter();
        let providers =
            providers.filter(|(name, _)| self.locations.iter().any(|(_, it)| it != *name));
        let sets = sets.chain(regions.chain(providers).map(|(_, process)| process));
        let progress = sets.map(|process| process.progress(threshold));
        progress.fold(self.all.progress(threshold), f64::min)
    }

    fn fleet_progress(&self, is_weak: bool) -> f64 {
        if is_weak {
            self.weak_progress(ROLLBACK_THRESHOLD)
        } else {
            self.progress(ROLLBACK_THRESHOLD)
        }
    }
}

/// The state of all rollback tests.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
pub(crate) struct RollbackTests {
    failed: LeaveOneOut,
    slow: LeaveOneOut,
    /// The test of the server's own errors in each region. It leaves an agent or a provider out only if
    /// another one there gets answers too.
    regions: BTreeMap<String, LeaveOneOut>,
}

impl RollbackTests {
    pub(crate) fn add(&mut self, agent: &Agent) {
        for test in [&mut self.failed, &mut self.slow] {
            test.add_region(&agent.region);
            test.add_provider(&agent.provider);
        }
        self.regions.entry(agent.region.clone()).or_default();
    }

    /// Adds an agent that has got an answer from the server to the test of its region.
    pub(crate) fn add_answered(&mut self, agent: &Agent) {
        let region = self.regions.entry(agent.region.clone()).or_default();
        region.add_provider(&agent.provider);
        region.add_agent(agent);
    }

    /// Adds the sets without an agent that has reported to a gate with weak evidence.
    pub(crate) fn add_weak(&mut self, agent: &Agent) {
        for test in [&mut self.failed, &mut self.slow] {
            test.add_agent(agent);
        }
    }

    /// Deletes the evidence for some symptoms.
    pub(crate) fn restart(&mut self, symptoms: Symptoms) {
        if symptoms.failed {
            self.failed.restart();
            self.restart_regions();
        }
        if symptoms.slow {
            self.slow.restart();
        }
    }

    pub(crate) fn restart_regions(&mut self) {
        self.regions.values_mut().for_each(LeaveOneOut::restart);
    }

    /// Takes one probe from each agent and updates every test. The `excused` agents take part only in
    /// the tests of their regions, which have these `limits`.
    pub(crate) fn run_round(
        &mut self,
        [agents, excused]: [&mut [Participant]; 2],
        (acceptable, limits): (f64, &BTreeMap<String, f64>),
        stake: f64,
    ) {
        let judged = agents.len();
        let rounds = agents.iter_mut().chain(excused);
        let rounds = Vec::from_iter(rounds.map(|it| (it.take_round(), &it.agent)));
        let of = |symptom: Symptom| {
            let counts = rounds[..judged].iter();
            Vec::from_iter(counts.map(|(counts, agent)| (*agent, counts[symptom as usize])))
        };
        self.failed.update(&of(Symptom::Failed), acceptable, stake);
        self.slow
            .update(&of(Symptom::Slow), Shares::SLOW.acceptable, stake);

        for (region, test) in &mut self.regions {
            let own = rounds.iter().filter(|(_, agent)| agent.region == *region);
            let errors = own.map(|(counts, agent)| (*agent, counts[Symptom::ServerError as usize]));
            let limit = limits.get(region).copied().unwrap_or(acceptable);
            test.update(&Vec::from_iter(errors), limit, stake);
        }
    }

    /// Returns the progress of the test of failed probes. At 1, it rolls back.
    pub(crate) fn failed(&self, is_weak: bool) -> f64 {
        self.failed.fleet_progress(is_weak)
    }

    /// Returns the progress of the test of slow probes.
    pub(crate) fn slow(&self, is_weak: bool) -> f64 {
        self.slow.fleet_progress(is_weak)
    }

    /// Returns the region with the most evidence of server errors, and its progress.
    pub(crate) fn worst_region(&self) -> Option<(&str, f64)> {
        let threshold = ROLLBACK_THRESHOLD * self.regions.len() as f64;
        let regions = self.regions.iter();
        regions
            .map(|(region, test)| (region.as_str(), test.weak_progress(threshold)))
            .max_by(|a, b| a.1.total_cmp(&b.1))
    }
}
