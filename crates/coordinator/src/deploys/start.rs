//! Validates a gate request and starts the gate.

use std::sync::Arc;

use api_types::Time;
use api_types::deploys::Deploy;
use api_types::gate_evidence::Decision;
use api_types::gates::{Gate, GateRequest};
use model::monitor::GateSpec;
use model::{MonitorId, Period};
use store::Store as _;

use super::gates::other_monitors;
use super::records::Record as _;
use super::request::check_texts;
use super::runner::{Progress, RunningGate};
use super::{DeployError, Deploys, Requester, Written, now_ms};
use crate::base::clock::unix_ms;

/// Maximum number of pending or armed gates. Each reads its monitor's lane twice a second.
const MAX_RUNNING: usize = 256;
/// The same limit for one monitor, so that one pipeline cannot block the others.
const MAX_RUNNING_PER_MONITOR: usize = 8;
/// How long after its decision a gate answers a repeated request, in milliseconds.
const KEY_LIFETIME_MS: u64 = 300_000;
/// Maximum age of a deploy that a gate judges without naming it, in milliseconds.
const MAX_DEPLOY_AGE_MS: u64 = 30 * 60_000;
/// The key of a request that has no key, deploy or version.
const DEFAULT_KEY: &str = "default";

impl Deploys {
    /// Starts a gate, or returns the one with the same monitor and key.
    pub(crate) async fn start_gate(
        &self,
        requester: &Requester,
        request: GateRequest,
    ) -> Result<(Gate, Written), DeployError> {
        let monitor = &request.monitor;
        requester.require(monitor.as_str())?;
        DeployError::unless_empty(check_texts(&[
            ("key", request.key.as_ref()),
            ("version", request.version.as_ref()),
            ("expect_version", request.expect_version.as_ref()),
        ]))?;
        let key = key_of(&request);
        let _writing = self.gate_writes.lock().await;
        let known = self.gate_by_key(requester, monitor.as_str(), &key).await?;
        if let Some(gate) = known.filter(|gate| answers_repeats(gate, now_ms()))
            && !self.is_outdated(&gate).await?
        {
            return Ok((gate, Written::Unchanged));
        }
        let rules = self.rules_for(requester, &request).await?;
        let deploy = self.deploy_for(&request).await?;
        self.require_capacity(monitor)?;
        let mut gate = Gate::new(0, monitor.as_str(), Time::from_unix_ms(now_ms()));
        let deployed = deploy.as_ref().map(|deploy| deploy.version.clone());
        let deployed = deployed.filter(|version| !version.is_empty());
        gate.version = request
            .version
            .or(deployed)
            .or(request.expect_version.clone());
        gate.key = key;
        gate.deploy = deploy.as_ref().map(|deploy| deploy.id);
        gate.expect_version = request.expect_version;
        gate.actor = Some(requester.actor.clone());
        let deployed_ms = deploy.map_or(gate.at_ms(), |deploy| deploy.at_ms());
        let started = self.launch(monitor, gate, rules, deployed_ms).await;
        if started.is_err() {
            // The first error is the one to report. The schedule changes even if this write fails.
            let _ = self.reschedule(monitor, None).await;
        }
        Ok((started?, Written::Created))
    }

    /// Returns whether a deploy was recorded after a gate with the default key. The next request
    /// without a key is then about that deploy, and must not receive the earlier decision.
    async fn is_outdated(&self, gate: &Gate) -> Result<bool, DeployError> {
        if gate.key != DEFAULT_KEY {
            return Ok(false);
        }
        let latest = self.latest(&gate.monitor, u64::MAX).await?;
        Ok(latest.is_some_and(|deploy| {
            deploy.at_ms() > gate.at_ms() || gate.deploy.is_some_and(|id| deploy.id > id)
        }))
    }

    /// Speeds up the schedule, stores the gate and passes it to the runner.
    async fn launch(
        &self,
        monitor: &MonitorId,
        mut gate: Gate,
        mut rules: GateSpec,
        deployed_ms: u64,
    ) -> Result<Gate, DeployError> {
        self.reschedule(monitor, Some(rules.effective_interval()))
            .await?;
        let agents = self
            .assigner
            .assignments
            .watchers(monitor)
            .unwrap_or_default();
        gate.agents = u32::try_from(agents.len()).unwrap_or(u32::MAX);
        let witnesses = self.assigner.assignments.witnesses(monitor);
        gate.excluded_agents = self
            .failing_regionally(monitor, &witnesses, deployed_ms)
            .await?;
        gate.last_promoted_version = self.last_promoted(&gate).await?;
        gate.rules = with_durations(rules.clone()).into();
        let (id, transaction) = self.gates.allocate().await?;
        gate.id = id;
        if let Some(history) = &mut rules.history {
            history.monitor.take_if(|named| named == monitor);
        }
        let mut progress = Progress::new(monitor.clone(), gate, rules, deployed_ms);
        self.observe_schedule(&mut progress, &witnesses);
        progress.update_gate();
        self.commit(progress.store(transaction)?).await?;
        let gate = progress.gate.clone();
        self.running
            .lock()
            .insert(id, Arc::new(RunningGate::new(progress, 0)));
        self.gate_started.notify_one();
        tracing::info!(gate = id, %monitor, interval_ms = gate.interval_ms, "started a gate");
        Ok(gate)
    }

    /// Returns the valid rules of a request, completed by those of its monitor.
    pub(super) async fn rules_for(
        &self,
        requester: &Requester,
        request: &GateRequest,
    ) -> Result<GateSpec, DeployError> {
        let monitor = self.store.monitor(&request.monitor).await?;
        let monitor = monitor.ok_or_else(|| DeployError::NoMonitor(request.monitor.to_string()))?;
        let defaults = monitor.spec.gate.unwrap_or_default();
        let rules = request.rules().or(&defaults);
        for (_, other) in other_monitors(&rules) {
            requester.require(other.as_str())?;
        }
        DeployError::unless_empty(rules.problems(""))?;
        self.require_queries(requester, &rules, &defaults)?;
        for (pointer, other) in other_monitors(&rules) {
            if self.store.monitor(other).await?.is_none() {
                let detail = format!("there is no monitor named {other}; check the name");
                return Err(DeployError::field(pointer, &detail));
            }
        }
        Ok(rules)
    }

    /// Returns the deploy that a request names, or else the monitor's recent deploy if it fits.
    async fn deploy_for(&self, request: &GateRequest) -> Result<Option<Deploy>, DeployError> {
        let monitor = request.monitor.as_str();
        if let Some(id) = request.deploy {
            let deploy = self.deploy(id).await?;
            let deploy = deploy.filter(|deploy| deploy.monitors.iter().any(|name| name == monitor));
            let detail = "is not a deploy of this monitor; see `parallax deploy list`";
            return deploy
                .map(Some)
                .ok_or_else(|| DeployError::field("/deploy", detail));
        }
        let Some(deploy) = self.latest(monitor, u64::MAX).await? else {
            return Ok(None);
        };
        if deploy.at_ms() + MAX_DEPLOY_AGE_MS < now_ms() {
            return Ok(None);
        }
        if let Some(version) = &request.version {
            return Ok((*version == deploy.version).then_some(deploy));
        }
        // After a rollback, the next gate judges another release, even if that has no marker.
        let rolls_back =
            |gate: &Gate| gate.deploy == Some(deploy.id) && gate.decision == Decision::Rollback;
        let is_rolled_back = self.recent_gates(monitor).await?.iter().any(rolls_back);
        Ok((!is_rolled_back).then_some(deploy))
    }

    fn require_capacity(&self, monitor: &MonitorId) -> Result<(), DeployError> {
        let running = self.running.lock();
        let own = running.values().filter(|gate| gate.monitor == *monitor);
        let limit = if own.count() >= MAX_RUNNING_PER_MONITOR {
            format!("{monitor} already has {MAX_RUNNING_PER_MONITOR} running gates")
        } else if running.len() >= MAX_RUNNING {
            format!("{MAX_RUNNING} gates are already running")
        } else {
            return Ok(());
        };
        let fix = "wait for one to end, or end one with `parallax gate override`";
        Err(DeployError::TooManyGates(format!("{limit}; {fix}")))
    }
}

fn key_of(request: &GateRequest) -> String {
    let deploy = request.deploy.map(|id| format!("deploy:{id}"));
    let version = request.version.as_ref().or(request.expect_version.as_ref());
    let version = version.map(|version| format!("version:{version}"));
    let key = request.key.clone().or(deploy).or(version);
    key.unwrap_or_else(|| DEFAULT_KEY.to_owned())
}

/// Returns whether a gate is running, or was decided recently.
fn answers_repeats(gate: &Gate, now_ms: u64) -> bool {
    let is_recent = |at: Time| now_ms < unix_ms(at.0) + KEY_LIFETIME_MS;
    gate.armed_until.is_some() || gate.decided_at.is_none_or(is_recent)
}

/// Fills in the default durations, for display.
fn with_durations(mut rules: GateSpec) -> GateSpec {
    let (observe, timeout) = (rules.effective_observe(), rules.effective_timeout());
    (rules.observe, rules.timeout) = (period(observe), period(timeout));
    rules.warmup = period(rules.effective_warmup());
    rules.interval = period(rules.effective_interval());
    rules
}

/// Returns `None` for more than 24 hours.
fn period(duration: std::time::Duration) -> Option<Period> {
    format!("{}ms", duration.as_millis()).parse().ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn key_identifies_a_gate_until_five_minutes_after_its_decision() {
        let mut gate = Gate::new(1, "docs", Time::from_unix_ms(0));
        assert!(answers_repeats(&gate, 7_200_000));
        gate.decided_at = Some(Time::from_unix_ms(1000));
        assert!(answers_repeats(&gate, 300_999));
        assert!(!answers_repeats(&gate, 301_000));
        gate.armed_until = Some(Time::from_unix_ms(900_000));
        assert!(answers_repeats(&gate, 301_000));
    }
}
