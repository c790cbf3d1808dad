//! Validates a gate request and starts the gate.

use std::sync::Arc;
use std::time::Duration;

use api_types::gates::{Gate, GateRequest};
use assessment::excluded_agents;
use deploy_gate::{History, NotRunning, Watch};
use model::monitor::GateSpec;
use model::{MonitorId, Period};
use store::Store as _;

use super::gates::{LONG_HISTORY, other_monitors};
use super::request::check_texts;
use super::runner::{Progress, RunningGate};
use super::{DeployError, Deploys, Requester, Written, now_ms};

/// Maximum number of pending or armed gates. Each reads its monitor's shard twice a second.
const MAX_RUNNING: usize = 256;
/// The same limit for one monitor, so that one pipeline cannot block the others.
const MAX_RUNNING_PER_MONITOR: usize = 8;

/// What a request states about the rollout of a deploy that is still `running`.
#[derive(Debug, Clone, Copy, Default)]
pub(crate) struct RolloutWait {
    /// Whether the caller has finished it.
    pub(crate) is_finished: bool,
    /// How long a new gate waits for it.
    pub(crate) timeout: Option<Duration>,
}

impl Deploys {
    /// Starts a gate, or returns the one that the request repeats.
    pub(crate) async fn start_gate(
        &self,
        requester: &Requester,
        request: GateRequest,
        rollout: RolloutWait,
    ) -> Result<(Gate, Written), DeployError> {
        let monitor = &request.monitor;
        requester.require(monitor.as_str())?;
        DeployError::unless_empty(check_texts(&[
            ("key", request.key.as_ref()),
            ("version", request.version.as_ref()),
            ("expect_version", request.expect_version.as_ref()),
        ]))?;
        let name = monitor.as_str();
        let _writing = self.gate_writes.lock().await;
        if let Some(gate) = self.repeated_gate(requester, &request).await? {
            return Ok((gate, Written::Unchanged));
        }
        let rules = self.rules_for(requester, &request).await?;
        let history = self.history(name, LONG_HISTORY, &[request.deploy]).await?;
        let (mut gate, deployed_ms) = history.new_gate(&request, now_ms()).map_err(not_running)?;
        self.require_capacity(monitor)?;
        gate.actor = Some(requester.actor.clone());
        let started = self
            .launch(&request, gate, rules, deployed_ms, &history, rollout)
            .await;
        if started.is_err() {
            // The first error is the one to report. The schedule changes even if this write fails.
            let _ = self.reschedule(monitor, None).await;
        }
        Ok((started?, Written::Created))
    }

    /// Speeds up the schedule, stores the gate and passes it to the runner.
    async fn launch(
        &self,
        request: &GateRequest,
        mut gate: Gate,
        rules: GateSpec,
        deployed_ms: u64,
        history: &History,
        rollout: RolloutWait,
    ) -> Result<Gate, DeployError> {
        let monitor = &request.monitor;
        self.reschedule(monitor, Some(rules.effective_interval()))
            .await?;
        let agents = self
            .assigner
            .assignments
            .watchers(monitor)
            .unwrap_or_default();
        gate.agents = u32::try_from(agents.len()).unwrap_or(u32::MAX);
        let witnesses = self.assigner.assignments.witnesses(monitor);
        gate.excluded_agents = excluded_agents(&self.transitions(monitor).await?, deployed_ms);
        gate.excluded_agents
            .retain(|name| witnesses.iter().any(|it| it.agent == *name));
        gate.rules = with_durations(rules.clone()).into();
        let (id, transaction) = self.gates.allocate().await?;
        gate.id = id;
        let stored = self.store.monitor(monitor).await?;
        let seen = self.observe_schedule(monitor, stored.as_ref(), &witnesses);
        let mut watch = Watch::start(gate, deployed_ms, rules, history, &seen);
        if let Some(timeout) = rollout.timeout {
            watch.set_deploy_timeout(timeout);
        }
        let deploy = history
            .deploys
            .iter()
            .find(|it| Some(it.id) == watch.gate.deploy);
        if let (Some(actor), Some(deploy)) = (&watch.gate.actor, deploy)
            && self.is_deployer(actor, deploy)
        {
            watch.set_deployer(request.deploy.is_some());
        }
        if rollout.is_finished {
            watch.set_rollout_finished();
        }
        let progress = Progress::new(monitor.clone(), watch);
        self.commit(progress.store(transaction)?).await?;
        let gate = progress.watch.gate.clone();
        self.running
            .lock()
            .insert(id, Arc::new(RunningGate::new(progress)));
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

fn not_running(cause: NotRunning) -> DeployError {
    let fix = "so a gate would probe another release; record it again if it was deployed again";
    let detail = match cause {
        NotRunning::Unknown => {
            "is not a deploy of this monitor; see `parallax deploy list`".to_owned()
        }
        NotRunning::ReplacedByDeploy(id) => format!("was replaced by deploy {id}, {fix}"),
        NotRunning::ReplacedByGate(id) => {
            format!("was replaced by the version of gate {id}, {fix}")
        }
    };
    DeployError::field("/deploy", &detail)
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
fn period(duration: Duration) -> Option<Period> {
    format!("{}ms", duration.as_millis()).parse().ok()
}
