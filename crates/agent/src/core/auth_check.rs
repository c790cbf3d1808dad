//! Checks how a target that is normally probed with a credential treats an unauthenticated client.
//!
//! These checks say nothing about the target's health. They do not use a slot and do not count
//! towards latency windows or votes. The protocol calls their result a `WallLook`.

use std::sync::Arc;
use std::time::Duration;

use model::credential::WallState;
use model::report::AuthState;
use model::{Outcome, Reason, Report};
use rpc::v1;
use tokio::task::{JoinError, JoinSet};

use super::{Core, now};
use crate::item::Item;
use crate::origins::Requester;

/// Maximum number of concurrent checks. Further checks wait for their monitor's next slot.
const MAX_RUNNING: usize = 4;
/// Upper limit on the timeout of each step of a check.
const STEP_TIMEOUT: Duration = Duration::from_secs(20);
/// Maximum number of findings reported per check.
const MAX_FINDINGS: usize = 8;
const MAX_DETAIL_CHARS: usize = 200;

#[derive(Default)]
pub(super) struct AuthChecks {
    pub(super) running: JoinSet<(Arc<Item>, Report)>,
}

impl Core {
    /// Starts a check if the coordinator assigned it to this agent and it is due. Called after each of the monitor's scheduled probes.
    pub(super) fn check_auth(&mut self, monitor: &str) {
        let (at, item) = (now(), self.schedule.items.get(monitor));
        let Some(item) = item.filter(|item| item.checks_auth && !self.is_draining) else {
            return;
        };
        let requester = Requester::anonymous(&item.url);
        let is_held = self.origins.held(&requester, at).is_some();
        let is_busy = self.auth_checks.running.len() >= MAX_RUNNING;
        if is_held
            || is_busy
            || !self
                .memory
                .unusual
                .take_session_without_credential(item, at)
        {
            return;
        }
        let item = Arc::clone(item);
        let mut plan = item.confirmation(false).for_side_session();
        plan.step_timeout = plan.step_timeout.min(STEP_TIMEOUT);
        plan.lists.clear();
        // Skip the monitor's expectations. They apply to its credential, and an unauthenticated
        // client may be shown less.
        plan.expect = model::expect::Expect::default();
        plan.severities.clear();
        plan.has_credential = false;
        plan.known = self.eras.lookup(plan.url.as_url().as_str());
        let template = &item.spec.template;
        let job = probe::Job {
            headers: item.anonymous_headers(),
            health: None,
            examines_walls: true,
            login: None,
            login_watch: None,
            clients: None,
            browser: None,
            periodic: probe::PeriodicChecks::default().postponed(),
            requires_first_page: false,
            ..template.job(plan, &self.config.contact, telemetry::clock::wall())
        };
        let (dialer, cancel) = (template.anonymous_dialer(&self.dialer), self.cancel.clone());
        self.auth_checks.running.spawn(async move {
            let (report, _) = probe::run(&dialer, job, &cancel).await;
            (item, report)
        });
    }

    pub(super) fn handle_auth_check(&mut self, done: Result<(Arc<Item>, Report), JoinError>) {
        let (item, report) = match done {
            Ok(done) => done,
            Err(error) => {
                tracing::error!(%error, "unauthenticated check task failed");
                return;
            }
        };
        self.handle_rate_limit(&item, &Requester::anonymous(&item.url), &report);
        let Some(state) = state(&report) else {
            // The summary quotes the response, from which this probe cannot redact a credential.
            tracing::debug!(
                monitor = %item.monitor,
                outcome = ?report.outcome,
                "could not determine whether the target requires authentication"
            );
            return;
        };
        let message = v1::WallLook {
            monitor_id: item.monitor.clone(),
            generation: item.generation,
            state: state.to_string(),
            findings: findings(&report),
        };
        // The result is dropped if the link is down. The next check runs in an hour.
        let _ = self
            .watch_sender
            .try_send(v1::watch_request::Message::WallLook(message));
    }
}

/// Classifies how the target treated the client. Returns `None` if the probe failed before that
/// became clear.
fn state(report: &Report) -> Option<WallState> {
    match report.auth.as_ref().map(|auth| auth.state) {
        Some(AuthState::WalledHealthy) => return Some(WallState::Healthy),
        Some(AuthState::WalledMalformed) => return Some(WallState::Malformed),
        Some(AuthState::Authorized | AuthState::Refused) | None => {}
    }
    match &report.outcome {
        Outcome::Ok | Outcome::Degraded { .. } => Some(WallState::Open),
        // The TLS handshake itself tells every client that a certificate is required.
        Outcome::Failed(failure) if failure.reason == Reason::AuthClientCertificate => {
            Some(WallState::Healthy)
        }
        // A 403 does not tell the client how to authenticate.
        Outcome::Failed(failure) if failure.reason == Reason::Forbidden => {
            Some(WallState::Malformed)
        }
        Outcome::Failed(_) | Outcome::Inconclusive { .. } => None,
    }
}

fn findings(report: &Report) -> Vec<v1::WallFinding> {
    let violated = report.violations().into_iter();
    let auth_violations = violated.filter(|check| check.id.as_str().starts_with("auth."));
    let findings = auth_violations
        .take(MAX_FINDINGS)
        .map(|check| v1::WallFinding {
            check: check.id.to_string(),
            detail: model::text::line(
                check.detail.as_deref().unwrap_or_default(),
                MAX_DETAIL_CHARS,
            ),
        });
    findings.collect()
}

#[cfg(test)]
mod tests;
