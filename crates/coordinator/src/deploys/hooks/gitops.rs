//! Records the revisions that Argo CD and Flux apply, with their sync and health state.

use api_types::Time;
use api_types::deploys::{Deploy, DeployKind, DeployRequest, DeployResult};
use api_types::hooks::{ArgoCdHook, FluxHook, HookResponse};
use model::MonitorId;

use super::{ignored, is_from_hook, key_part, response, update_of};
use crate::base::clock::unix_ms;
use crate::deploys::markers::is_link;
use crate::deploys::request::MAX_TEXT_BYTES;
use crate::deploys::{DeployError, Deploys, RETENTION_MS, Requester, now_ms};

/// The Flux objects that fetch artifacts. Their events have revisions, but change no server.
const FLUX_SOURCES: [&str; 6] = [
    "Bucket",
    "ExternalArtifact",
    "GitRepository",
    "HelmChart",
    "HelmRepository",
    "OCIRepository",
];

/// The state of one object, as its controller reports it.
#[derive(Debug, Default)]
struct Report {
    /// The controller and the object, with which the keys of the object's markers start.
    object: String,
    revision: String,
    kind: DeployKind,
    result: Option<DeployResult>,
    at: Option<Time>,
    version: Option<String>,
    url: Option<String>,
    sync: Option<String>,
    health: Option<String>,
}

impl Report {
    /// Returns whether a marker can be the object's current deploy. Besides the object's own
    /// markers, these are a pipeline's markers with this revision or with a reported state.
    fn concerns(&self, deploy: &Deploy) -> bool {
        if is_from_hook(deploy) {
            return deploy.key.starts_with(&self.object);
        }
        deploy.sync.is_some() || self.has_revision_of(deploy)
    }

    /// Flux writes a Git revision as `main@sha1:COMMIT`, and a pipeline knows only the commit.
    fn has_revision_of(&self, deploy: &Deploy) -> bool {
        let known = deploy.revision.as_ref().unwrap_or(&deploy.version);
        let commit = self.revision.rsplit_once(':').map(|(_, commit)| commit);
        short_line(&self.revision).as_ref() == Some(known) || commit == Some(known)
    }

    /// Returns whether the report is about `deploy`, and not about a new change. A successful
    /// reconciliation of the revision that a rollback restored is no new change.
    fn repeats(&self, deploy: &Deploy) -> bool {
        let was_rollback = deploy.kind == DeployKind::Rollback;
        let is_same_action = if self.kind == DeployKind::Rollback {
            was_rollback
        } else {
            !was_rollback || self.result != Some(DeployResult::Failed) || self.is_argocd()
        };
        is_same_action && self.has_revision_of(deploy)
    }

    fn is_argocd(&self) -> bool {
        self.object.starts_with("argocd:")
    }

    fn into_request(self, monitors: &[MonitorId], known: Option<&Deploy>) -> DeployRequest {
        let (kind, revision) = (self.kind.as_str(), key_part(&self.revision));
        let new = || DeployRequest {
            monitors: monitors.to_vec(),
            key: Some(format!("{}{kind}:{revision}", self.object)),
            kind: Some(self.kind),
            at: self.at,
            revision: short_line(&self.revision),
            ..DeployRequest::default()
        };
        let identity = known.map_or_else(new, |deploy| update_of(deploy, monitors));
        DeployRequest {
            result: self.result,
            version: self.version,
            url: self.url,
            sync: self.sync,
            health: self.health,
            ..identity
        }
    }
}

impl Deploys {
    /// Records or updates the deploy of an Argo CD application's revision.
    pub(crate) async fn report_argocd(
        &self,
        requester: &Requester,
        monitors: &[MonitorId],
        hook: ArgoCdHook,
    ) -> Result<HookResponse, DeployError> {
        self.report(requester, monitors, argocd(hook, now_ms()))
            .await
    }

    /// Records or updates the deploy that a Flux event describes.
    pub(crate) async fn report_flux(
        &self,
        requester: &Requester,
        monitors: &[MonitorId],
        hook: &FluxHook,
    ) -> Result<HookResponse, DeployError> {
        self.report(requester, monitors, flux(hook)).await
    }

    async fn report(
        &self,
        requester: &Requester,
        monitors: &[MonitorId],
        report: Option<Report>,
    ) -> Result<HookResponse, DeployError> {
        self.require_monitors(requester, monitors).await?;
        let Some((report, first)) = report.zip(monitors.first()) else {
            return Ok(ignored());
        };
        let _writing = self.hook_writes.lock().await;
        let is_current = |deploy: &Deploy| {
            let covers = |monitor: &MonitorId| deploy.monitors.contains(&monitor.to_string());
            report.concerns(deploy)
                && monitors.iter().all(covers)
                && deploy.monitors.iter().all(|name| requester.allows(name))
        };
        let current = self.find_deploy(first, is_current).await?;
        let known = current.filter(|deploy| report.repeats(deploy));
        let request = report.into_request(monitors, known.as_ref());
        let (deploy, written) = self.record(requester, request).await?;
        Ok(response(written, Some(deploy)))
    }
}

/// Returns `None` if the application has not synced a revision within the retention period.
fn argocd(hook: ArgoCdHook, now_ms: u64) -> Option<Report> {
    let revision = hook.revision.filter(|revision| !revision.trim().is_empty());
    let revision = revision.unwrap_or_else(|| hook.revisions.unwrap_or_default().join(","));
    short_line(&revision)?;
    let started_ms = hook.started_at.map(|at| unix_ms(at.0).min(now_ms));
    if started_ms.is_some_and(|at_ms| at_ms + RETENTION_MS <= now_ms) {
        return None;
    }
    let result = match hook.phase.as_deref() {
        Some("Succeeded") => Some(DeployResult::Succeeded),
        Some("Failed" | "Error") => Some(DeployResult::Failed),
        Some("Running" | "Terminating") => Some(DeployResult::Running),
        Some(_) | None => None,
    };
    Some(Report {
        object: format!("argocd:{}:", key_part(&hook.app)),
        revision,
        kind: DeployKind::Deploy,
        result,
        at: started_ms.map(Time::from_unix_ms),
        version: hook.version.as_deref().and_then(short_line),
        url: hook.url.filter(|url| is_link(url)),
        sync: hook.sync.as_deref().and_then(short_line),
        health: hook.health.as_deref().and_then(short_line),
    })
}

/// Returns `None` unless the event reports the result of applying a revision.
fn flux(hook: &FluxHook) -> Option<Report> {
    use DeployKind::{Deploy, Rollback};
    use DeployResult::{Failed, Succeeded};

    let (object, metadata) = (&hook.involved_object, hook.metadata.as_ref()?);
    if FLUX_SOURCES.contains(&object.kind.as_str()) {
        return None;
    }
    let is_prefixed = |name: &str| name.ends_with(".toolkit.fluxcd.io/revision");
    let prefixed = metadata.iter().find(|(name, _)| is_prefixed(name));
    let revision = metadata.get("revision").or(prefixed.map(|entry| entry.1));
    let revision = revision?.as_str()?;
    short_line(revision)?;
    let (kind, result, sync, health) = match (hook.severity.as_str(), hook.reason.as_str()) {
        ("error", "HealthCheckFailed" | "TestFailed") => (Deploy, Failed, "Synced", "Degraded"),
        ("error", "RollbackFailed") => (Rollback, Failed, "OutOfSync", "Failed"),
        ("error", _) => (Deploy, Failed, "OutOfSync", "Failed"),
        (_, "ReconciliationSucceeded" | "InstallSucceeded" | "UpgradeSucceeded") => {
            (Deploy, Succeeded, "Synced", "Ready")
        }
        (_, "RollbackSucceeded") => (Rollback, Succeeded, "OutOfSync", "Ready"),
        _ => return None,
    };
    let name = format!("{}/{}/{}", object.kind, object.namespace, object.name);
    Some(Report {
        object: format!("flux:{}:", key_part(&name)),
        revision: revision.to_owned(),
        kind,
        result: Some(result),
        sync: Some(sync.to_owned()),
        health: Some(health.to_owned()),
        ..Report::default()
    })
}

/// Shortens a text to what a marker can hold, because a controller cannot correct a rejected
/// request. Returns `None` if nothing remains.
fn short_line(text: &str) -> Option<String> {
    let line = model::text::line(text.trim(), MAX_TEXT_BYTES);
    let line = &line[..line.floor_char_boundary(MAX_TEXT_BYTES)];
    (!line.is_empty()).then(|| line.to_owned())
}
