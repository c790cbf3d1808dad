//! Holds a gate back while a pipeline's deploy is running, because the former release may still respond.
//!
//! A controller's deploy runs until its gate has decided, so no gate waits for it.

use std::time::Duration;

use api_types::deploys::DeployResult;
use api_types::gate_evidence::Decision;
use assessment::MAX_DEPLOY_DURATION;
use serde::{Deserialize, Serialize};

use super::Watch;
use crate::former_versions::{FormerVersions, without_prefix};
use crate::missing::FORMER_RELEASE;
use crate::tracking::history::controller;
use crate::tracking::queue::QueuedResult;
use crate::tracking::{AgentState, History, Observation, unix_ms};
use crate::{Ms, ms};

/// The time within which a caller that blocks on its new gate first asks for the decision.
const FIRST_WAIT_DELAY: Ms = 5000;
/// More frequent failures may come from the first instances of the new release.
const PROBES_PER_PASSING_FAILURE: u64 = 5;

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

    /// Reports that the caller has finished the rollout, and records its result only after the gate.
    /// The gate then judges the server at once, whatever version it reports.
    pub fn set_rollout_finished(&mut self) {
        self.set_deployer(true);
        self.handle_blocked_caller();
        self.core.former_versions = FormerVersions::default();
    }

    /// Makes the gate inconclusive if it still waits for its deploy this long after its start.
    pub fn set_deploy_timeout(&mut self, timeout: Duration) {
        self.deploy_deadline = Some(unix_ms(self.gate.started_at).saturating_add(ms(timeout)));
        // This also replaces a default limit that has already passed.
        self.awaits_deploy |= self.is_rollout_unconfirmed;
        self.update_gate();
    }

    /// Delays the warm-up until the deploy has a result. Ends the gate if the deploy fails.
    pub(super) fn observe_deploy(&mut self, seen: &Observation, history: &History, now: Ms) {
        if self.core.decision() != Decision::Pending {
            return;
        }

        let started = unix_ms(self.gate.started_at);
        let marker = history
            .deploy(self.gate.deploy)
            .filter(|marker| controller(marker).is_none());
        let follows_deploy =
            self.awaits_deploy || self.deployer.is_some() || !self.core.former_versions.is_empty();
        let has_failed = marker.is_some_and(|marker| marker.result == DeployResult::Failed);
        if follows_deploy && has_failed && now > started {
            let reason = "The deploy failed, so the former release may still run.";
            self.core.interrupt(reason, now);
        }

        let running = marker.filter(|marker| marker.result == DeployResult::Running);
        if running.is_none() {
            self.core.former_versions = FormerVersions::default();
        }
        self.is_rollout_unconfirmed = running.is_some() && !self.is_release_served(seen);

        let is_running = running.is_some_and(|marker| {
            self.deploy_deadline.is_some() || now < unix_ms(marker.at) + MAX_DEPLOY_DURATION
        });
        if is_running && self.has_former_release_recovered(seen) {
            self.core.discard_probes(now);
            self.tally.restart();
            for agent in &seen.agents {
                self.widgets.remove(&agent.name);
            }
            self.awaits_deploy = true;
        }
        if !self.awaits_deploy {
            return;
        }

        let is_released = is_running && self.blocks_deployer(seen);
        self.awaits_deploy = is_running && !is_released;
        // The first request of a blocked caller follows the start, and must not cost it any time.
        let has_waited = !is_released || now > started + FIRST_WAIT_DELAY;
        self.core
            .restart_warmup(if has_waited { now } else { started });

        if self.awaits_deploy && self.deploy_deadline.is_some_and(|deadline| now >= deadline) {
            let reason = format!(
                "The wait for the deploy timed out. {}",
                self.deploy_advice()
            );
            self.core.interrupt(&reason, now);
        }
    }

    /// Returns whether the pipeline has finished its rollout, and records the result only after the gate.
    fn blocks_deployer(&self, seen: &Observation) -> bool {
        self.deployer.is_some_and(|deployer| {
            deployer.is_blocked && (deployer.has_named_deploy || self.is_release_served(seen))
        }) && !self.is_former_release_served(seen)
    }

    /// Returns whether the server reports a former version, and no new probe has seen anything else.
    ///
    /// A failure may be that of the new release, because a dead server reports no version.
    fn is_former_release_served(&self, seen: &Observation) -> bool {
        let former = &self.core.former_versions;
        let sees_former = |agent: &AgentState| former.contains(agent.server_version.as_deref());
        let sees_change = |agent: &AgentState| {
            let latest = self.queue.iter().rfind(|probe| probe.agent == agent.name);
            latest.is_some_and(|probe| {
                !sees_former(agent) || !matches!(probe.result, QueuedResult::Ok(_))
            })
        };

        let mut agents = self.included(seen).into_iter();
        agents.clone().any(sees_former) && !agents.any(|agent| agent.may_vote && sees_change(agent))
    }

    /// Returns whether the failure that ended the wait was a passing one of the former release.
    fn has_former_release_recovered(&self, seen: &Observation) -> bool {
        let failed = self.core.failed();
        !self.core.is_version_seen
            && failed.probes >= PROBES_PER_PASSING_FAILURE * failed.bad.max(1)
            && self.is_former_release_served(seen)
    }

    /// Returns whether the server reports the gate's version to every agent that has seen a version.
    fn is_release_served(&self, seen: &Observation) -> bool {
        let expected = self
            .gate
            .expect_version
            .as_ref()
            .or(self.gate.version.as_ref())
            .map(|version| without_prefix(version));
        let agents = self.included(seen).into_iter();
        let mut versions = agents
            .filter_map(|agent| agent.server_version.as_ref())
            .peekable();
        versions.peek().is_some()
            && versions.all(|version| Some(without_prefix(version)) == expected)
    }

    /// Adds to the gate's reason what a running deploy means for it.
    pub(super) fn explain_deploy(&mut self) {
        if self.gate.decision == Decision::Pending && self.awaits_deploy {
            let end = match self.deploy_deadline {
                Some(_) => "",
                None => ", or 10 minutes after the deploy began",
            };
            self.gate.why = format!(
                "{} The warm-up starts with the result{end}.",
                self.deploy_advice()
            );
            let why = self.gate.why.clone();
            self.gate.evidence.missing.insert(0, why);
        }

        if self.gate.decision == Decision::Promote && self.is_rollout_unconfirmed {
            self.gate.why += " The deploy was still `running`, and the server's version did not \
                              confirm the end of the rollout.";
        }
    }

    /// Returns why the gate does not judge yet, and what a pipeline can do about it.
    fn deploy_advice(&self) -> String {
        if self
            .deployer
            .is_some_and(|deployer| deployer.is_blocked && deployer.has_named_deploy)
        {
            return FORMER_RELEASE.to_owned();
        }
        format!(
            "The deploy is still `running`, so the former release may respond. If the job that waits \
             for this gate is the one to record the result, record it first, or pass `--deploy {}`.",
            self.gate.deploy.unwrap_or_default()
        )
    }
}
