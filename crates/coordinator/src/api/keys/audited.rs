//! Runs a request that may change something, and records it in the audit log.

use std::collections::BTreeSet;
use std::net::IpAddr;
use std::sync::Arc;

use axum::extract::Request;
use axum::middleware::Next;
use axum::response::{IntoResponse as _, Response};
use http::StatusCode;

use crate::access::audit::{AuditLog, Calls, Entry, Outcome, Target, Unchanged, journal};
use crate::access::callers::RequestPermit;
use crate::api::problem::Problem;
use crate::state::AppState;

/// An authorized request that may change something.
pub(super) struct AuditedChange {
    /// ID of the API key.
    pub(super) id: String,
    /// Display name of the API key.
    pub(super) name: String,
    pub(super) address: IpAddr,
    pub(super) action: &'static str,
    pub(super) target: Option<String>,
}

impl AuditedChange {
    fn entry(&self, action: &str, target: Option<&String>, status: u16) -> Entry {
        Entry {
            key: Some(self.id.clone()),
            actor: Some(self.name.clone()),
            target: target.cloned(),
            outcome: if (200..300).contains(&status) {
                Outcome::Ok
            } else {
                Outcome::Failed
            },
            ..Entry::new(self.address, action, status)
        }
    }

    /// Counts the calls that were rejected, and returns entries for the others. Each call of a batch
    /// counts as a request of its own.
    fn entries(&self, audit: &AuditLog, response: &Response) -> Vec<Entry> {
        let mut entries = Vec::new();
        let mut add = |action: &'static str, target: Option<&String>, status: u16| {
            if (400..500).contains(&status) {
                audit.record_rejection(self.address, Some(&self.id), action, status);
            } else {
                entries.push(self.entry(action, target, status));
            }
        };
        let extensions = response.extensions();
        if let Some(Calls(calls)) = extensions.get() {
            for call in calls {
                add(call.action, Some(&call.target), call.status);
            }
        } else if extensions.get::<Unchanged>().is_none() {
            let target = extensions.get().map(|Target(target)| target);
            add(
                self.action,
                target.or(self.target.as_ref()),
                response.status().as_u16(),
            );
        }
        entries
    }
}

/// Runs a change and records it in the audit log before responding.
///
/// The change runs in its own task, so a client that disconnects cannot leave it incomplete or
/// unrecorded.
pub(super) async fn run_audited(
    state: Arc<AppState>,
    change: AuditedChange,
    request: Request,
    next: Next,
) -> Response {
    let permit = request.extensions().get::<RequestPermit>().cloned();
    let task = tokio::spawn(async move {
        let author = change.entry(change.action, None, StatusCode::OK.as_u16());
        let (response, mut journal_rows) = journal::scope(author, next.run(request)).await;
        let audit = &state.clients.audit;
        let mut entries = change.entries(audit, &response);
        let kept_probes = BTreeSet::from_iter(journal_rows.iter().flat_map(|row| &row.kept_probes));
        for entry in &mut entries {
            entry.keeps_probe = entry
                .target
                .as_ref()
                .is_some_and(|target| kept_probes.contains(target));
        }

        // After a failure, only the journal shows whether a change was stored, so its row stays for the next start.
        let is_complete = entries.iter().all(|entry| entry.outcome == Outcome::Ok);
        journal_rows.retain(|row| {
            is_complete
                || entries.iter().any(|entry| {
                    entry.outcome == Outcome::Ok && entry.target.as_ref() == Some(&row.target)
                })
        });
        let journal_rows = journal_rows.into_iter().map(|row| row.id).collect();
        audit.record_all(&state.store, entries, journal_rows).await;
        drop(permit);
        response
    });
    task.await.unwrap_or_else(|error| {
        tracing::error!(%error, "an API request failed while making a change");
        let detail = "the change failed and may be incomplete; see the coordinator's log";
        Problem::internal(detail).into_response()
    })
}
