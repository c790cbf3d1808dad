//! Holds a gate back while a pipeline's deploy is running, because the former release may still respond.
//!
//! A controller's deploy runs until its gate has decided, so no gate waits for it.

use api_types::deploys::DeployResult;
use api_types::gate_evidence::Decision;
use assessment::internal::MAX_DEPLOY_DURATION;
use serde::{Deserialize, Serialize};

use super::Watch;
use crate::tracking::history::controller;
use crate::tracking::{History, Observation, unix_ms};
use crate::{Ms, ms};

/// The time within which a caller that blocks on its new gate first asks for the decision.
const FIRST_WAIT_DELAY: Ms = 5000;

/// The caller that started a gate, if its API key also recorded the gate's deploy as running.
#[derive(Debug, Clone, Copy, Serialize, Deserialize)]
pub(super) struct Deployer {
    /// Whether the request had the deploy's ID. Another job with the same key would not know it.
    has_named_deploy: bool,
    /// Whether the caller waits for the decision, and therefore cannot record the result.
    is_blocked: bool,
}

impl Watch {
    /// Reports that the API key which started the gate also recorded its deploy as running.
    pub fn set_deployer(&mut self, has_named_deploy: bool) {
        if self.awaits_deploy {
            self.deployer = Some(Deployer {
                has_named_deploy,
                is_blocked: false,
            });
        }
    }

    /// Reports that the caller which started the gate waits for its decision.
    pub fn handle_blocked_caller(&mut self) {
        if let Some(deployer) = &mut self.deployer {
            deployer.is_blocked = true;
        }
    }

    /// Delays the warm-up until the deploy has a result. Ends the gate if the deploy fails.
    pub(super) fn observe_deploy(&mut self, seen: &Observation, history: &History, now: Ms) {
        let follows_deploy = self.awaits_deploy || self.deployer.is_some();
        if !follows_deploy || self.core.decision() != Decision::Pending {
            return;
        }
        let started = unix_ms(self.gate.started_at);
        let marker = history
            .deploy(self.gate.deploy)
            .filter(|it| controller(it).is_none());
        if now > started && marker.is_some_and(|it| it.result == DeployResult::Failed) {
            self.core.interrupt(
                "The deploy failed, so the former release may still run.",
                now,
            );
        }
        if !self.awaits_deploy {
            return;
        }
        let is_running = marker.is_some_and(|it| {
            it.result == DeployResult::Running && now < unix_ms(it.at) + MAX_DEPLOY_DURATION
        });
        let is_released = is_running && self.blocks_deployer(seen);
        self.awaits_deploy = is_running && !is_released;
        // The first request of a blocked caller follows the start, and must not cost it any time.
        let has_waited = !is_released || now > started + FIRST_WAIT_DELAY;
        self.core
            .restart_warmup(if has_waited { now } else { started });
    }

    /// Returns when the `timeout` in the rules passes, if the deploy has delayed the core's own.
    pub(super) fn deadline(&self) -> Option<Ms> {
        let rules = self.core.spec();
        let limit = rules.effective_warmup() + rules.timeout?.duration();
        let deadline = unix_ms(self.gate.started_at) + ms(limit);
        (deadline < self.core.timeout_at()).then_some(deadline)
    }

    /// Ends a pending gate at its [deadline](Self::deadline).
    pub(super) fn enforce_deadline(&mut self, now: Ms) {
        if self.core.decision() == Decision::Pending && self.deadline().is_some_and(|at| now >= at)
        {
            let cause = if self.awaits_deploy {
                self.deploy_advice()
            } else {
                "It spent a part of its `timeout` waiting for the deploy, so raise that.".to_owned()
            };
            self.core
                .interrupt(&format!("The gate timed out. {cause}"), now);
        }
    }

    /// Returns whether the pipeline has finished its rollout, and records the result only after the gate.
    fn blocks_deployer(&self, seen: &Observation) -> bool {
        self.deployer.is_some_and(|deployer| {
            deployer.is_blocked && (deployer.has_named_deploy || self.is_release_served(seen))
        })
    }

    /// Returns whether the server reports the gate's version to every agent that has seen a version.
    fn is_release_served(&self, seen: &Observation) -> bool {
        let expected = self
            .gate
            .expect_version
            .as_ref()
            .or(self.gate.version.as_ref());
        let agents = self.included(seen).into_iter();
        let mut versions = agents
            .filter_map(|agent| agent.server_version.as_ref())
            .peekable();
        versions.peek().is_some() && versions.all(|version| Some(version) == expected)
    }

    /// Returns why the gate does not judge yet, and what a pipeline can do about it.
    pub(super) fn deploy_advice(&self) -> String {
        format!(
            "The deploy is still `running`, so the former release may respond. If the job that waits \
             for this gate is the one to record the result, record it first, or pass `--deploy {}`.",
            self.gate.deploy.unwrap_or_default()
        )
    }
}
