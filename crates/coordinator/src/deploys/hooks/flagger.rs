//! Follows a Flagger rollout from its `pre-rollout` hook to its `post-rollout` hook.

use std::slice;

use api_types::deploys::{Deploy, DeployRequest, DeployResult};
use api_types::gates::{Gate, GateRequest};
use api_types::hooks::{FlaggerHook, FlaggerMetadata, HookResponse};
use model::MonitorId;
use model::monitor::GateSpec;

use super::{MAX_SEARCHED, ignored, key_part, response, update_of};
use crate::deploys::records::Record as _;
use crate::deploys::{DeployError, Deploys, Requester, Written};

/// One revision of a Canary.
struct Rollout<'a> {
    monitor: &'a MonitorId,
    /// The start of the key of each of the Canary's gates.
    canary: String,
    gate_key: String,
    /// The key of the revision's deploy. An immediate second rollout adds a space and a number.
    deploy_key: String,
}

impl<'a> Rollout<'a> {
    fn of(hook: &'a FlaggerHook) -> Result<Self, DeployError> {
        if hook.checksum.is_empty() {
            let detail = "is empty, so revisions cannot be told apart; upgrade Flagger";
            return Err(DeployError::field("/checksum", detail));
        }
        let canary = key_part(&format!("{}/{}", hook.namespace, hook.name)) + "/";
        let gate_key = format!("{canary}{}", key_part(&hook.checksum));
        Ok(Self {
            monitor: &hook.metadata.monitor,
            deploy_key: format!("flagger:{gate_key}"),
            canary,
            gate_key,
        })
    }

    fn monitors(&self) -> &'a [MonitorId] {
        slice::from_ref(self.monitor)
    }

    fn owns(&self, deploy: &Deploy) -> bool {
        deploy.key.split(' ').next() == Some(&self.deploy_key)
    }

    fn new_deploy(&self, hook: &FlaggerHook) -> DeployRequest {
        let metadata = &hook.metadata;
        let version = [&metadata.version, &metadata.expect_version];
        DeployRequest {
            monitors: self.monitors().to_vec(),
            key: Some(self.deploy_key.clone()),
            version: version.into_iter().flatten().next().cloned(),
            revision: Some(hook.checksum.clone()),
            ..DeployRequest::default()
        }
    }
}

impl Deploys {
    /// Records a rollout's deploy and starts its gate, unless the rollout already has a gate.
    pub(crate) async fn start_rollout(
        &self,
        requester: &Requester,
        hook: &FlaggerHook,
    ) -> Result<HookResponse, DeployError> {
        let _writing = self.hook_writes.lock().await;
        // Flagger can repeat this hook while it waits for a promotion, long after the decision.
        if let Some(gate) = self.rollout_gate(requester, hook).await? {
            let deploy = self.deploy(gate.deploy.unwrap_or_default()).await?;
            let deploy = deploy.filter(|it| it.monitors.iter().all(|name| requester.allows(name)));
            return Ok(with_gate(response(Written::Unchanged, deploy), gate));
        }
        let rollout = Rollout::of(hook)?;
        let mut request = gate_request(&hook.metadata)?;
        // Invalid rules must not leave a marker behind.
        self.rules_for(requester, &request).await?;
        self.end_earlier_rollouts(requester, &rollout).await?;
        let mut marker = rollout.new_deploy(hook);
        marker.result = Some(DeployResult::Running);
        let latest = self.latest(rollout.monitor.as_str(), u64::MAX).await?;
        if let Some(latest) = latest.filter(|latest| rollout.owns(latest)) {
            marker.key = Some(if latest.result == DeployResult::Running {
                latest.key
            } else {
                format!("{} {}", rollout.deploy_key, latest.id)
            });
        }
        let (deploy, _) = self.record(requester, marker).await?;
        (request.key, request.deploy) = (Some(rollout.gate_key), Some(deploy.id));
        let (gate, written) = self.start_gate(requester, request).await?;
        Ok(with_gate(response(written, Some(deploy)), gate))
    }

    /// Returns the gate of a rollout that has started and not finished.
    pub(crate) async fn rollout_gate(
        &self,
        requester: &Requester,
        hook: &FlaggerHook,
    ) -> Result<Option<Gate>, DeployError> {
        let rollout = Rollout::of(hook)?;
        self.require_monitors(requester, rollout.monitors()).await?;
        self.gate_by_key(requester, rollout.monitor.as_str(), &rollout.gate_key)
            .await
    }

    /// Records the result of a rollout, and releases the key of its gate.
    pub(crate) async fn finish_rollout(
        &self,
        requester: &Requester,
        hook: &FlaggerHook,
    ) -> Result<HookResponse, DeployError> {
        let rollout = Rollout::of(hook)?;
        self.require_monitors(requester, rollout.monitors()).await?;
        let result = match hook.phase.as_deref() {
            Some("Succeeded") => DeployResult::Succeeded,
            Some("Failed") => DeployResult::Failed,
            Some(_) | None => return Ok(ignored()),
        };
        let _writing = self.hook_writes.lock().await;
        self.release_key(requester, rollout.monitor.as_str(), &rollout.gate_key)
            .await?;
        // A rollout whose pods never become ready fails before its `pre-rollout` hook.
        let known = self.find_deploy(rollout.monitor, |deploy| rollout.owns(deploy));
        let mut marker = known.await?.map_or_else(
            || rollout.new_deploy(hook),
            |deploy| update_of(&deploy, rollout.monitors()),
        );
        marker.result = Some(result);
        let (deploy, written) = self.record(requester, marker).await?;
        Ok(response(written, Some(deploy)))
    }

    /// Ends the Canary's unfinished rollouts. Flagger calls no hook when a new revision replaces
    /// one, and an old decision must not apply if that revision returns.
    async fn end_earlier_rollouts(
        &self,
        requester: &Requester,
        rollout: &Rollout<'_>,
    ) -> Result<(), DeployError> {
        let monitor = rollout.monitor.as_str();
        for gate in self
            .gates
            .until(Some(monitor), u64::MAX, MAX_SEARCHED)
            .await?
        {
            if gate.key_released
                || !gate.key.starts_with(&rollout.canary)
                || !gate.is_visible_to(requester)
            {
                continue;
            }
            let deploy = self.deploy(gate.deploy.unwrap_or_default()).await?;
            if let Some(deploy) = deploy.filter(|deploy| deploy.result == DeployResult::Running) {
                let mut marker = update_of(&deploy, rollout.monitors());
                marker.result = Some(DeployResult::Failed);
                self.record(requester, marker).await?;
            }
            self.release_key(requester, monitor, &gate.key).await?;
        }
        Ok(())
    }
}

fn gate_request(metadata: &FlaggerMetadata) -> Result<GateRequest, DeployError> {
    let factor = metadata.p95_factor.as_deref().map(str::parse).transpose();
    let detail = "must be a number in quotes, such as \"1.5\"";
    let factor = factor.map_err(|_| DeployError::field("/metadata/p95_factor", detail))?;
    Ok(GateRequest {
        expect_version: metadata.expect_version.clone(),
        warmup: metadata.warmup,
        observe: metadata.observe,
        timeout: metadata.timeout,
        interval: metadata.interval,
        baseline: metadata.baseline.clone(),
        max_p95: metadata.max_p95,
        p95_factor: factor,
        ..GateRequest::new(metadata.monitor.clone(), GateSpec::default())
    })
}

fn with_gate(mut response: HookResponse, gate: Gate) -> HookResponse {
    response.gate = Some(gate);
    response
}
