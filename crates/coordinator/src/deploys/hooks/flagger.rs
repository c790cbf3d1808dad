//! Follows a Flagger rollout from its `pre-rollout` hook to its `post-rollout` hook.

use std::slice;

use api_types::deploys::{Deploy, DeployRequest, DeployResult};
use api_types::gate_evidence::Decision;
use api_types::gates::{Gate, GateRequest};
use api_types::hooks::{FlaggerHook, FlaggerMetadata, HookResponse};
use model::MonitorId;
use model::monitor::GateSpec;

use super::{MAX_SEARCHED, ignored, key_part, response, update_of};
use crate::base::clock::unix_ms;
use crate::deploys::records::Record as _;
use crate::deploys::{DeployError, Deploys, Requester, RolloutWait, Written, now_ms};

/// How long after its decision a rollback is confirmed again, in case the response was lost. Flagger
/// acts on the first confirmation, so a later request belongs to a new rollout of the revision.
const ROLLBACK_REPEAT_MS: u64 = 300_000;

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
        let rollout = Rollout::of(hook)?;
        if let (Some(gate), _) = self.enter_rollout(requester, &rollout).await? {
            let gate = self.reconsidered(requester, rollout.monitor, gate).await?;
            let deploy = self.deploy_of(requester, &gate).await?;
            return Ok(with_gate(response(Written::Unchanged, deploy), gate));
        }
        let mut request = gate_request(&hook.metadata)?;
        // Invalid rules must not leave a marker behind.
        self.rules_for(requester, &request).await?;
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
        let (gate, written) = self
            .start_gate(requester, request, RolloutWait::default())
            .await?;
        Ok(with_gate(response(written, Some(deploy)), gate))
    }

    /// Returns the gate of a rollout that has started and not finished, for a hook that asks whether
    /// its decision is `wanted`.
    pub(crate) async fn confirm_rollout(
        &self,
        requester: &Requester,
        hook: &FlaggerHook,
        wanted: Decision,
    ) -> Result<HookResponse, DeployError> {
        let rollout = Rollout::of(hook)?;
        let _writing = self.hook_writes.lock().await;
        let (gate, mut written) = self.enter_rollout(requester, &rollout).await?;
        let Some(gate) = gate else {
            return Ok(response(written, None));
        };
        let gate = self.reconsidered(requester, rollout.monitor, gate).await?;
        // Flagger sends `post-rollout` only once, so the result must not depend on it.
        if wanted == Decision::Rollback && gate.decision == wanted {
            written = self.fail_deploy(requester, &rollout, &gate).await?;
        }
        Ok(with_gate(response(written, None), gate))
    }

    /// Learns the Canary's revision from an event. Flagger calls no other hook for a revision whose
    /// Pods are not ready.
    pub(crate) async fn note_rollout(
        &self,
        requester: &Requester,
        hook: &FlaggerHook,
    ) -> Result<HookResponse, DeployError> {
        let rollout = Rollout::of(hook)?;
        let _writing = self.hook_writes.lock().await;
        let (_, written) = self.enter_rollout(requester, &rollout).await?;
        Ok(response(written, None))
    }

    /// Records the result of a rollout, and releases the key of its gate.
    pub(crate) async fn finish_rollout(
        &self,
        requester: &Requester,
        hook: &FlaggerHook,
    ) -> Result<HookResponse, DeployError> {
        let rollout = Rollout::of(hook)?;
        let _writing = self.hook_writes.lock().await;
        let (_, written) = self.enter_rollout(requester, &rollout).await?;
        let result = match hook.phase.as_deref() {
            Some("Succeeded") => DeployResult::Succeeded,
            Some("Failed") => DeployResult::Failed,
            Some(_) | None if written == Written::Unchanged => return Ok(ignored()),
            Some(_) | None => return Ok(response(written, None)),
        };
        self.release_key(requester, rollout.monitor.as_str(), &rollout.gate_key)
            .await?;
        // A rollout whose pods never become ready fails before its `pre-rollout` hook. It is a new
        // deploy even if the revision had an earlier one.
        let start = format!("flagger:{}", rollout.canary);
        let latest = self.find_deploy(rollout.monitor, |deploy| deploy.key.starts_with(&start));
        let known = latest.await?.filter(|deploy| rollout.owns(deploy));
        let mut marker = known.map_or_else(
            || rollout.new_deploy(hook),
            |deploy| update_of(&deploy, rollout.monitors()),
        );
        marker.result = Some(result);
        let (deploy, written) = self.record(requester, marker).await?;
        Ok(response(written, Some(deploy)))
    }

    /// Returns the gate of the rollout that a hook names. If it has none, the Canary's unfinished
    /// rollouts are over, and are ended so that their decisions do not apply if a revision returns.
    async fn enter_rollout(
        &self,
        requester: &Requester,
        rollout: &Rollout<'_>,
    ) -> Result<(Option<Gate>, Written), DeployError> {
        self.require_monitors(requester, rollout.monitors()).await?;
        let (monitor, mut written) = (rollout.monitor.as_str(), Written::Unchanged);
        let own = self.gate_by_key(requester, monitor, &rollout.gate_key);
        if let Some(gate) = own.await? {
            let deploy = self.deploy_of(requester, &gate).await?;
            if !is_spent(&gate, deploy.as_ref(), now_ms()) {
                return Ok((Some(gate), written));
            }
        }
        let recent = self.gates.until(Some(monitor), u64::MAX, MAX_SEARCHED);
        for gate in recent.await? {
            if !gate.key_released
                && gate.key.starts_with(&rollout.canary)
                && gate.is_visible_to(requester)
            {
                self.fail_deploy(requester, rollout, &gate).await?;
                self.release_key(requester, monitor, &gate.key).await?;
                written = Written::Updated;
            }
        }
        Ok((None, written))
    }

    /// Marks a gate's deploy as failed, if it is running.
    async fn fail_deploy(
        &self,
        requester: &Requester,
        rollout: &Rollout<'_>,
        gate: &Gate,
    ) -> Result<Written, DeployError> {
        match self.deploy_of(requester, gate).await? {
            Some(deploy) => self.abandon(requester, &deploy, rollout.monitors()).await,
            None => Ok(Written::Unchanged),
        }
    }

    async fn deploy_of(
        &self,
        requester: &Requester,
        gate: &Gate,
    ) -> Result<Option<Deploy>, DeployError> {
        let deploy = self.deploy(gate.deploy.unwrap_or_default()).await?;
        Ok(deploy.filter(|it| it.monitors.iter().all(|name| requester.allows(name))))
    }
}

/// Returns whether Flagger has carried out a gate's rollback, although `finish` never arrived.
fn is_spent(gate: &Gate, deploy: Option<&Deploy>, now_ms: u64) -> bool {
    gate.decision == Decision::Rollback
        && deploy.is_some_and(|deploy| deploy.result == DeployResult::Failed)
        && (gate.decided_at).is_some_and(|at| unix_ms(at.0) + ROLLBACK_REPEAT_MS <= now_ms)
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
    response.gate = Some(gate.without_findings());
    response
}

#[cfg(test)]
mod tests {
    use api_types::Time;

    use super::*;

    #[test]
    fn confirmed_rollback_expires_and_an_unconfirmed_one_does_not() {
        let mut gate = Gate::new(1, "docs", Time::from_unix_ms(0));
        let mut deploy = Deploy::new(1, Vec::new(), "a", Time::from_unix_ms(0));
        gate.decided_at = Some(Time::from_unix_ms(0));
        for (decision, result, now_ms, expected) in [
            (Decision::Rollback, DeployResult::Failed, 299_999, false),
            (Decision::Rollback, DeployResult::Failed, 300_000, true),
            (Decision::Rollback, DeployResult::Running, 900_000, false),
            (Decision::Promote, DeployResult::Failed, 900_000, false),
        ] {
            (gate.decision, deploy.result) = (decision.into(), result.into());
            assert_eq!(is_spent(&gate, Some(&deploy), now_ms), expected, "{now_ms}");
        }
    }
}
