//! Reads a monitor's probes and state for the core of its gate.

use std::time::Duration;

use api_types::failures::IncidentFailure;
use assessment::is_serving;
use contract::breaking_since;
use deploy_gate::{AgentState, History, Interruption, Observation, Watch};
use model::verdict::{Fault, Verdict};
use model::{Monitor, MonitorId, Outcome};
use store::{Store as _, StoreError};
use verdict::Witness;

use super::Deploys;
use super::gates::{LONG_HISTORY, SHORT_HISTORY};
use super::runner::Progress;
use crate::history::probes::Stored;
use crate::status::detail::MonitorDetail;

impl Deploys {
    /// Passes on the probes that were stored since the last call.
    pub(super) async fn read_probes(
        &self,
        progress: &mut Progress,
        now_ms: u64,
    ) -> Result<(), StoreError> {
        let Progress {
            monitor,
            watch,
            cursor,
            server_versions,
            ..
        } = progress;
        let clients = self
            .assigner
            .assignments
            .preferences
            .get(monitor.as_str())
            .tools
            .required_clients;
        if watch.needs_baseline() {
            let baseline = self.read_baseline(monitor, watch, &clients).await?;
            watch.set_baseline(baseline);
        }
        let budgets = &self.assigner.budgets;
        let handle = |record: Stored<'_>| match record {
            Stored::Probe(probe) => {
                if let Some(quota) = probe.quota {
                    budgets.record_quota(monitor, &probe.from.agent, probe.at_ms, quota);
                }
                let (agent, took) = (&probe.from.agent, Duration::from_micros(probe.total_us));
                let outcome = probe.checked_outcome();
                watch.handle_probe(agent, probe.seq, probe.at_ms, &outcome, took, now_ms);
                if let Some(version) = server_versions.update(&probe) {
                    watch.handle_version(agent, probe.seq, version);
                }

                let has_succeeded = matches!(probe.outcome, Outcome::Ok | Outcome::Degraded { .. });
                if has_succeeded {
                    watch.handle_eras(agent, probe.is_era_difference_undecided);
                }
                if let Some((began, report)) = probe.widgets() {
                    watch.handle_widgets(agent, began, &report.requiring(&clients));
                } else if has_succeeded {
                    watch.discard_widgets(agent);
                }
            }
            Stored::Confirmation(probe) => {
                server_versions.update(&probe);
            }
            Stored::ToolList { .. } => {}
            Stored::SelfTest { agent, of_seq } => watch.handle_self_test(agent, of_seq),
        };
        cursor.read(&self.store, monitor, now_ms, handle).await?;
        budgets.apply_quotas(monitor, now_ms);
        Ok(())
    }

    /// Returns a monitor's agents, probe interval and policy.
    pub(super) fn observe_schedule(
        &self,
        id: &MonitorId,
        monitor: Option<&Monitor>,
        witnesses: &[Witness],
    ) -> Observation {
        let state = |witness: &Witness| AgentState {
            name: witness.agent.clone(),
            region: witness.region.clone(),
            provider: witness.provider.clone(),
            is_connected: self.assigner.fleet.is_connected(&witness.agent),
            // A failed self-test has given the agent a fault by now.
            may_vote: matches!(
                self.status.fault(&witness.agent).0,
                None | Some(Fault::Silent)
            ),
            absent_since: match self.status.fault(&witness.agent) {
                (Some(_), since) => since,
                (None, _) => None,
            },
            server_version: None,
        };
        let budgets = &self.assigner.budgets;
        let assignments = &self.assigner.assignments;
        let outdated = assignments.outdated(id.as_str());
        let stand_ins = outdated.filter(|outdated| outdated.are_standing_in);
        Observation {
            agents: witnesses.iter().map(state).collect(),
            interval: budgets.gate_interval(id).or(budgets.interval(id)),
            is_strict: monitor.is_some_and(|it| it.spec.policy.is_strict()),
            checks_widgets: assignments.preferences.get(id.as_str()).widgets
                && !assignments.checks_only_login(id),
            upgrade_advice: stand_ins.map(|stand_ins| stand_ins.advice().to_string()),
            ..Observation::default()
        }
    }

    /// Returns the state of a gate's monitor. `detail` is `None` if the monitor was deleted.
    pub(super) async fn observe(
        &self,
        progress: &Progress,
        detail: Option<&MonitorDetail>,
    ) -> Result<Observation, StoreError> {
        let monitor = self.store.monitor(&progress.monitor).await?;
        let Some((monitor, detail)) = monitor.zip(detail) else {
            let interruption = Some(Interruption::Deleted);
            return Ok(Observation {
                interruption,
                ..Observation::default()
            });
        };
        let mut seen = self.observe_schedule(&monitor.id, Some(&monitor), &detail.witnesses);
        for agent in &mut seen.agents {
            let latest = detail.last_probes.get(&agent.name);
            agent.server_version = latest.and_then(|it| it.server_version.clone());
        }
        let verdict = detail.verdict.verdict;
        if monitor.spec.is_paused() {
            seen.interruption = Some(Interruption::Paused);
        } else if verdict == Verdict::Maintenance {
            seen.interruption = Some(Interruption::Maintenance);
        } else if !is_serving(verdict) {
            seen.downtime = self.downtime(&monitor, progress.watch.deployed_ms).await?;
        }
        let latest = detail.failures.first();
        seen.failure =
            latest.map(|example| (example.last_seen(), failure_sentence(&example.failure)));
        if let Some(contract) = &detail.contract {
            seen.is_contract_broken = breaking_since(contract).is_some();
            seen.breaking_change = self.breaking_change(&progress.watch, contract).await?;
        }
        Ok(seen)
    }

    /// Returns a gate's own marker, and the markers and gates that were recorded after its start.
    pub(super) async fn later_history(&self, watch: &Watch) -> Result<History, StoreError> {
        let (monitor, newest) = (Some(watch.gate.monitor.as_str()), (u64::MAX, u64::MAX));
        let mut markers = self.deploys.places(monitor, newest, LONG_HISTORY).await?;
        markers.retain(|(at_ms, id)| watch.needs_marker(*id, *at_ms));
        let mut gates = self.gates.places(monitor, newest, SHORT_HISTORY).await?;
        gates.retain(|(_, id)| *id > watch.gate.id);
        Ok(History {
            deploys: self.deploys.read_all(&markers).await?,
            gates: self.gates.read_all(&gates).await?,
        })
    }
}

fn failure_sentence(failure: &IncidentFailure) -> String {
    match failure.words() {
        "" => format!("The latest error was {}.", failure.headline()),
        words => format!("The latest error was {}: \"{words}\".", failure.headline()),
    }
}
