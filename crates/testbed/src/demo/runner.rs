//! Runs the steps of the fault-injection demo.
//!
//! A *step* is one failure scenario. Each of its *phases* injects faults and waits for an expected
//! verdict or agent state. The runner then removes the faults, waits for recovery and checks each
//! monitor's log of verdict changes. The result is one [`Row`] of the demo's summary table.

mod inject;

use std::collections::BTreeMap;
use std::time::Duration;

use super::rules::{Log, check_logs, false_pages, is_verdict};
use super::step::{Expected, Phase, Step, Verdict};
use super::table::Row;
use super::{alerts, messages};
use crate::mesh::api::{Api, Region, Status, UP};
use crate::mesh::folder::Folder;
use crate::mesh::progress::{Waiting, line, seconds};
use crate::mesh::wait_for;
use crate::mesh::world::World;
use crate::world::layout::Fleet;

/// The state of an agent that is eligible to vote.
const HEALTHY: &str = "healthy";
/// The verdict of a slow or lossy path. It has a reason even if no region is failing.
const DEGRADED: &str = "degraded";

/// Runs steps against one mesh.
#[derive(Clone)]
pub(crate) struct Runner<'a> {
    pub(crate) api: Api,
    /// The simulated environment into which faults are injected.
    pub(crate) world: World,
    pub(crate) folder: &'a Folder,
    pub(crate) fleet: &'static Fleet,
    /// All monitors. Those that a step does not affect must not change their verdict.
    pub(crate) monitors: Vec<&'static str>,
    /// Whether Alertmanager is running, so that notifications can be checked.
    pub(crate) has_alerts: bool,
    /// Whether the coordinator has a channel to the world, whose messages can be checked.
    pub(crate) has_channel: bool,
}

/// The result of waiting for a state.
pub(crate) struct WaitResult {
    /// The last observed state.
    observed: String,
    pub(crate) took: Duration,
    /// Set if the expected state was not reached.
    pub(crate) problem: Option<String>,
}

impl Runner<'_> {
    /// Runs steps that affect different monitors at the same time. Each step ignores the monitors
    /// that the other steps affect.
    pub(crate) async fn run_steps(&self, steps: &[&Step]) -> anyhow::Result<Vec<(Row, bool)>> {
        let runs = steps.iter().map(|step| async move {
            let mut runner = self.clone();
            let others = steps.iter().filter(|other| other.name != step.name);
            for verdict in others.flat_map(|other| other.verdicts()) {
                runner.monitors.retain(|name| *name != verdict.monitor);
            }
            runner.run_step(step).await
        });
        futures_util::future::try_join_all(runs).await
    }

    /// Runs one step. Returns its result and whether the mesh recovered.
    pub(crate) async fn run_step(&self, step: &Step) -> anyhow::Result<(Row, bool)> {
        line(&format!("\n {} · {}", step.name, step.title));
        let start_seqs = self.last_seqs().await?;
        let last_notification = alerts::last_seq(&self.world).await?;
        let last_message = messages::last_seq(&self.world).await?;
        let mut row = Row::new(step);
        for phase in &step.phases {
            let wait_result = self.run_phase(phase).await?;
            row.took = Some(wait_result.took);
            row.problems.extend(wait_result.problem);
            row.observed = wait_result.observed;
            if !row.problems.is_empty() {
                break;
            }
        }
        for verdict in step.verdicts() {
            self.check_details(step, verdict, &mut row).await?;
        }
        if self.has_alerts && row.problems.is_empty() {
            alerts::wait_until_firing(&self.world, step, last_notification, &mut row).await?;
        }
        if self.has_channel && row.problems.is_empty() {
            messages::wait_for_incidents(&self.world, step, last_message, &mut row).await?;
        }
        let repaired_after = self.last_seqs().await?;
        for phase in &step.phases {
            for injection in phase.injections.iter().rev() {
                self.repair(injection).await?;
            }
        }
        line("     repair    removing the fault");
        let recovered = self.recover(step.recovery_timeout).await?;
        let is_healthy = recovered.problem.is_none();
        if is_healthy {
            row.recovery_time = Some(recovered.took);
            let took = seconds(recovered.took);
            line(&format!(
                "     recovered {} after {took}",
                recovered.observed
            ));
        }
        row.problems.extend(recovered.problem);
        let logs = self.logs(&start_seqs, &repaired_after).await?;
        row.problems.extend(check_logs(&logs, step.verdicts()));
        row.false_pages = false_pages(&logs, step.verdicts());
        let received = self.world.messages().await?;
        let pages = messages::unexpected_pages(&received, last_message, step.verdicts());
        row.problems.extend(pages);
        row.print_result("Result as expected, and no other verdict changed");
        Ok((row, is_healthy))
    }

    /// Injects the faults of a phase and waits for its expected result.
    async fn run_phase(&self, phase: &Phase) -> anyhow::Result<WaitResult> {
        for description in phase.describe() {
            line(&format!("     inject    {description}"));
        }
        for injection in &phase.injections {
            self.inject(injection).await?;
        }
        let expected = &phase.expected;
        let mut wait_result =
            wait(phase.timeout, async || self.is_in_state(expected).await).await?;
        if wait_result.problem.is_some() {
            return Ok(wait_result);
        }
        let took = seconds(wait_result.took);
        line(&format!(
            "     observed  {} after {took}",
            wait_result.observed
        ));
        if !phase.hold_time.is_zero() {
            let held = seconds(phase.hold_time);
            line(&format!(
                "     wait      {held}, to check that no wrong verdict follows"
            ));
            tokio::time::sleep(phase.hold_time).await;
            let (is_still_met, observed) = self.is_in_state(expected).await?;
            wait_result.problem =
                (!is_still_met).then(|| format!("the state did not last: {observed}"));
        }
        Ok(wait_result)
    }

    /// Returns whether the mesh is in the expected state, and a description of its state.
    async fn is_in_state(&self, expected: &Expected) -> anyhow::Result<(bool, String)> {
        match expected {
            Expected::Verdicts(verdicts) if verdicts.is_empty() => self.check_health().await,
            Expected::Verdicts(verdicts) => {
                let mut texts = Vec::new();
                let mut is_met = true;
                for expected in verdicts {
                    let status = self.api.status(expected.monitor).await?;
                    is_met &= is_verdict(expected, &status.verdict, status.scope.as_deref());
                    if expected.verdict == DEGRADED && expected.reason.is_some() {
                        is_met &= status.reason.as_deref() == expected.reason;
                    }
                    texts.push(format!("{} {}", expected.monitor, status.short()));
                }
                Ok((is_met, texts.join(", ")))
            }
            Expected::Fault { agents, fault } => {
                let members = self.api.members().await?;
                let mut texts = Vec::new();
                let mut is_met = true;
                for name in agents {
                    let member = members.iter().find(|member| member.id == *name);
                    let observed = member.and_then(|member| member.fault.as_deref());
                    is_met &= observed == Some(*fault);
                    texts.push(format!("{name} {}", observed.unwrap_or(HEALTHY)));
                }
                Ok((is_met, texts.join(", ")))
            }
        }
    }

    /// Waits until all monitors are up and all agents are healthy.
    pub(crate) async fn recover(&self, timeout: Duration) -> anyhow::Result<WaitResult> {
        wait(timeout, async || self.check_health().await).await
    }

    /// Returns whether all monitors are up and all agents are healthy, and a description of the
    /// state.
    async fn check_health(&self) -> anyhow::Result<(bool, String)> {
        let mut unhealthy = Vec::new();
        for &monitor in &self.monitors {
            let status = self.api.status(monitor).await?;
            if status.verdict != UP {
                unhealthy.push(format!("{monitor} {}", status.short()));
            }
        }
        let members = self.api.members().await?;
        for agent in self.fleet.agents {
            let member = members.iter().find(|member| member.id == agent.name);
            let state = member.and_then(|member| member.state.as_deref());
            if state != Some(HEALTHY) {
                unhealthy.push(format!(
                    "{} {}",
                    agent.name,
                    state.unwrap_or("disconnected")
                ));
            }
        }
        let is_healthy = unhealthy.is_empty();
        if is_healthy {
            unhealthy.push("all monitors up, all agents healthy".to_owned());
        }
        Ok((is_healthy, unhealthy.join(", ")))
    }

    /// Checks the failure reason of each region, and prints the explanation if the step asks for
    /// it.
    async fn check_details(
        &self,
        step: &Step,
        verdict: &Verdict,
        row: &mut Row,
    ) -> anyhow::Result<()> {
        let status: Status = self.api.status(verdict.monitor).await?;
        if let Some(reason) = verdict.reason.filter(|_| verdict.verdict != DEGRADED) {
            let failing = status
                .regions
                .iter()
                .filter(|region| region.state == "failing");
            let failing: Vec<_> = failing.collect();
            let has_reason = |region: &&Region| region.reason.as_deref() == Some(reason);
            for region in failing.iter().filter(|region| !has_reason(region)) {
                let found = region.reason.as_deref().unwrap_or("none");
                let region = &region.region;
                row.problems
                    .push(format!("{region}: the reason is {found}, not {reason}"));
            }
            if failing.is_empty() {
                row.problems
                    .push(format!("no region is failing with {reason}"));
            } else {
                let count = failing.len();
                line(&format!(
                    "     reason    {reason} in {count} regions; the steps before the tool call succeed"
                ));
            }
        }
        if step.prints_explanation {
            let header = self.folder.display("read.header");
            let path = format!("{}/api/v1/monitors/{}", self.api.address(), verdict.monitor);
            line(&format!(
                "     why       {}",
                status.why.unwrap_or_default()
            ));
            line(&format!(
                "     status    curl -s -H @{header} {path}/status"
            ));
            line(&format!(
                "     history   curl -s -H @{header} {path}/transitions"
            ));
        }
        Ok(())
    }

    /// Returns the sequence number of the latest transition of each monitor.
    async fn last_seqs(&self) -> anyhow::Result<BTreeMap<&'static str, u64>> {
        let mut seqs = BTreeMap::new();
        for &monitor in &self.monitors {
            let log = self.api.transitions(monitor).await?;
            seqs.insert(monitor, log.last().map_or(0, |entry| entry.seq));
        }
        Ok(seqs)
    }

    /// Returns the transitions of each monitor after `start_seqs`. `repaired_after` holds each
    /// monitor's last sequence number before the faults were removed.
    async fn logs(
        &self,
        start_seqs: &BTreeMap<&'static str, u64>,
        repaired_after: &BTreeMap<&'static str, u64>,
    ) -> anyhow::Result<BTreeMap<String, Log>> {
        let seq_of = |seqs: &BTreeMap<&str, u64>, name| seqs.get(name).copied().unwrap_or(0);
        let mut logs = BTreeMap::new();
        for &monitor in &self.monitors {
            let mut entries = self.api.transitions(monitor).await?;
            entries.retain(|entry| entry.seq > seq_of(start_seqs, monitor));
            let repaired_after = seq_of(repaired_after, monitor);
            let log = Log {
                entries,
                repaired_after,
            };
            logs.insert(monitor.to_owned(), log);
        }
        Ok(logs)
    }
}

/// Polls `check` until it succeeds or `timeout` passes, and shows the observed state meanwhile.
async fn wait(
    timeout: Duration,
    check: impl AsyncFn() -> anyhow::Result<(bool, String)>,
) -> anyhow::Result<WaitResult> {
    let mut waiting = Waiting::new();
    let mut last = String::new();
    let met = wait_for(timeout, async || {
        let (is_met, observed) = check().await?;
        if !is_met {
            waiting.update(&observed);
        }
        last.clone_from(&observed);
        Ok(is_met.then_some(()))
    })
    .await;
    let took = waiting.elapsed();
    waiting.clear();
    let timed_out = met?.is_none();
    let problem = timed_out.then(|| {
        format!(
            "timed out after {} s; last observed: {last}",
            timeout.as_secs()
        )
    });
    Ok(WaitResult {
        observed: last,
        took,
        problem,
    })
}
