//! Reads the notifications of Argo CD. Each repeats an application's latest sync and its state.

use api_types::deploys::DeployResult;
use api_types::hooks::ArgoCdReport;

use super::report::{Event, Report};
use super::{key_part, short_line};
use crate::base::clock::unix_ms;
use crate::deploys::RETENTION_MS;
use crate::deploys::markers::is_link;

/// Returns `None` if the application has never synced.
pub(super) fn report(body: ArgoCdReport, now_ms: u64) -> Option<Report> {
    let hook = body.hook;
    let revision = hook.revision.filter(|revision| !revision.trim().is_empty());
    let revision = revision.unwrap_or_else(|| hook.revisions.unwrap_or_default().join(","));
    short_line(&revision)?;
    let started_ms = hook.started_at.map(|at| unix_ms(at.0));
    let is_partial = body.resources.is_some_and(|list| !list.is_empty());
    let event = match started_ms {
        Some(at_ms) if at_ms.saturating_add(RETENTION_MS) <= now_ms => Event::State,
        Some(_) | None => Event::Sync {
            started_ms,
            is_self_heal: body.automated == Some(true) && is_partial,
        },
    };
    let result = match hook.phase.as_deref() {
        Some("Succeeded") => Some(DeployResult::Succeeded),
        Some("Failed" | "Error") => Some(DeployResult::Failed),
        Some("Running" | "Terminating") => Some(DeployResult::Running),
        Some(_) | None => None,
    };
    Some(Report {
        object: format!("argocd:{}:", key_part(&hook.app)),
        name: format!("Application {}", hook.app),
        event,
        revision,
        release: started_ms.map(|at_ms| at_ms.to_string()),
        result,
        sent_ms: None,
        version: hook.version.as_deref().and_then(short_line),
        url: hook.url.filter(|url| is_link(url)),
        sync: hook.sync.as_deref().and_then(short_line),
        health: hook.health.as_deref().and_then(short_line),
    })
}
