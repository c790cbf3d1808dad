//! Reads the events of Flux, which has no sync and health fields.
//!
//! kustomize-controller lists the resources that it has changed, runs its health checks, and ends
//! every run with a result, even a run that changed nothing. helm-controller reports each Helm
//! action once, when it has ended.

use api_types::deploys::DeployKind::{Deploy, Rollback};
use api_types::deploys::DeployResult::{self, Failed, Running, Succeeded};
use api_types::hooks::{FluxEvent, FluxHook};

use super::report::{Event, Report};
use super::{key_part, short_line};
use crate::base::clock::unix_ms;
use crate::base::token_hash;

/// The objects that fetch artifacts. Their events have revisions, but change no server.
const SOURCES: [&str; 6] = [
    "Bucket",
    "ExternalArtifact",
    "GitRepository",
    "HelmChart",
    "HelmRepository",
    "OCIRepository",
];
/// A timestamp that is further ahead is ignored, because it would make all later events look late.
const MAX_SKEW_MS: u64 = 300_000;

/// An event's role and result, and the sync and health status. An empty status stays as it was.
type Meaning = (Event, Option<DeployResult>, &'static str, &'static str);

/// Returns `None` if the event says nothing about the deployed resources.
pub(super) fn report(event: &FluxEvent, now_ms: u64) -> Option<Report> {
    let (hook, message) = (&event.hook, event.message.as_deref().unwrap_or_default());
    let (object, revision) = (&hook.involved_object, revision(hook).unwrap_or_default());
    let (role, result, sync, health) = match object.kind.as_str() {
        "HelmRelease" => helm_release(&hook.reason)?,
        kind if SOURCES.contains(&kind) || revision.is_empty() => return None,
        _ => kustomization(hook, message)?,
    };
    if revision.is_empty() && role != Event::State {
        return None;
    }
    let (kind, name) = (
        &object.kind,
        format!("{}/{}", object.namespace, object.name),
    );
    let sent_ms = (event.timestamp.as_ref()).and_then(|text| text.parse().ok().map(unix_ms));
    // The message of a successful Helm action has the number of the release.
    let release = token_hash::hash(&format!("{} {message}", hook.reason));
    Some(Report {
        object: format!("flux:{}:", key_part(&format!("{kind}/{name}"))),
        name: format!("{kind} {name}"),
        event: role,
        revision: revision.to_owned(),
        release: matches!(role, Event::Helm(_)).then_some(release),
        result,
        sent_ms: sent_ms.filter(|at_ms| *at_ms <= now_ms + MAX_SKEW_MS),
        version: None,
        url: None,
        sync: short_line(sync),
        health: short_line(health),
    })
}

fn revision(hook: &FluxHook) -> Option<&str> {
    let metadata = hook.metadata.as_ref()?;
    let is_prefixed = |name: &str| name.ends_with(".toolkit.fluxcd.io/revision");
    let prefixed = metadata.iter().find(|(name, _)| is_prefixed(name));
    let revision = metadata.get("revision").or(prefixed.map(|entry| entry.1));
    revision?.as_str().filter(|text| short_line(text).is_some())
}

fn kustomization(hook: &FluxHook, message: &str) -> Option<Meaning> {
    let has_changes = message.lines().any(is_change);
    Some(match (hook.severity.as_str(), hook.reason.as_str()) {
        ("error", "HealthCheckFailed") => (Event::Run, Some(Failed), "Synced", "Degraded"),
        // The error of a partial apply is followed by the changes that were made.
        ("error", _) if has_changes => (Event::Changes, Some(Failed), "OutOfSync", "Failed"),
        ("error", _) => (Event::Run, Some(Failed), "OutOfSync", "Failed"),
        _ if has_changes => (Event::Changes, Some(Running), "Synced", "Progressing"),
        (_, reason)
            if reason == "ReconciliationSucceeded"
                || message.starts_with("Health check passed") =>
        {
            (Event::Run, Some(Succeeded), "Synced", "Ready")
        }
        _ => return None,
    })
}

/// Returns whether a line has the form `Deployment/docs/server configured`.
fn is_change(line: &str) -> bool {
    let Some((resource, action)) = line.trim_end().rsplit_once(' ') else {
        return false;
    };
    let is_kind = |kind: &str| !kind.is_empty() && kind.chars().all(char::is_alphanumeric);
    ["created", "configured", "deleted"].contains(&action)
        && resource.split_once('/').is_some_and(|it| is_kind(it.0))
}

/// Other errors, such as a missing values file, change no release, and no event reports their end.
fn helm_release(reason: &str) -> Option<Meaning> {
    let (deploy, rollback) = (Event::Helm(Deploy), Event::Helm(Rollback));
    Some(match reason {
        "InstallSucceeded" | "UpgradeSucceeded" => (deploy, Some(Succeeded), "Synced", "Ready"),
        "InstallFailed" | "UpgradeFailed" => (deploy, Some(Failed), "OutOfSync", "Failed"),
        "RollbackSucceeded" => (rollback, Some(Succeeded), "OutOfSync", "Ready"),
        "RollbackFailed" => (rollback, Some(Failed), "OutOfSync", "Failed"),
        "TestSucceeded" => (Event::Test, Some(Succeeded), "Synced", "Ready"),
        "TestFailed" => (Event::Test, Some(Failed), "Synced", "Degraded"),
        "DriftDetected" | "DriftCorrectionFailed" => (Event::State, None, "OutOfSync", ""),
        "DriftCorrected" => (Event::State, None, "Synced", ""),
        "UninstallSucceeded" => (Event::State, None, "OutOfSync", "Missing"),
        "UninstallFailed" => (Event::State, None, "OutOfSync", "Failed"),
        _ => return None,
    })
}
