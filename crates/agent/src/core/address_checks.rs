//! Runs the checks that [`crate::address_checks`] schedules, and adds their results to outcomes.

use std::sync::Arc;
use std::time::{Duration, Instant};

use dial::{AddressLog, LocalFailures};
use model::{Class, Outcome, Phase, Reason, Report, Step, login};
use probe::{handshake_at, probe_at};
use rpc::{convert, v1};
use tokio::task::{JoinError, JoinSet};

use super::{Core, now};
use crate::address_checks::{Check, Ending, Kind, Observation, Scheduler};
use crate::config::Http;
use crate::item::Item;
use crate::record;
use crate::self_test::may_be_resolver_fault;

/// No further target's checks start while this many are running.
const MAX_RUNNING: usize = 64;

#[derive(Default)]
pub(super) struct AddressChecks {
    pub(super) scheduler: Scheduler,
    pub(super) running: JoinSet<FinishedCheck>,
}

pub(super) struct FinishedCheck {
    item: Arc<Item>,
    check: Check,
    failure: Option<Reason>,
    /// The report of a request check.
    report: Option<Box<Report>>,
}

impl AddressChecks {
    pub(super) fn poll_timeout(&self) -> Option<Instant> {
        if self.running.len() >= MAX_RUNNING {
            return None;
        }
        self.scheduler.poll_timeout()
    }
}

impl Core {
    /// Passes a probe to the scheduler, and adds the monitor's unsent checks to the probe's record.
    pub(super) fn attach_address_checks(
        &mut self,
        record: &mut v1::Record,
        item: &Item,
        report: &Report,
        log: &AddressLog,
        started: Instant,
    ) {
        let Some(v1::record::Kind::Outcome(outcome)) = &mut record.kind else {
            return;
        };
        if !self.schedule.is_current(item) || matches!(report.outcome, Outcome::Inconclusive { .. })
        {
            return;
        }
        self.traces.record_resolved(item, &log.allowed);
        let has_several = log.allowed.len() > 1;
        let mut usable = log.allowed.clone();
        if has_several {
            usable.retain(|ip| dial::has_route(*ip));
        }
        let handshake_us = outcome.timing.as_ref().map_or(0, |timing| {
            timing.connect_us().saturating_add(timing.tls_us())
        });
        let probe = Observation {
            started,
            interval: item.interval,
            usable,
            has_several,
            is_answer_complete: log.dns_facts.is_some(),
            skipped: log.skipped.clone(),
            handshake_time: Duration::from_micros(handshake_us.into()),
            ending: ending(report, log),
        };
        let settings = item.spec.template.address_check_settings;
        let key = settings.map(|settings| (item.origin.as_str().into(), settings));
        let scheduler = &mut self.address_checks.scheduler;
        for result in scheduler.handle_probe(&item.monitor, key, &probe, now()) {
            outcome.address_checks.push(v1::AddressCheck {
                address: record::octets(result.address),
                reason: result
                    .failure
                    .map_or(v1::Reason::Unspecified, convert::reason)
                    .into(),
                started_at_us: record::micros(self.clock.since_boot(result.started)),
                is_request: result.kind == Kind::Request,
                is_part_of_probe: result.kind == Kind::PartOfProbe,
            });
        }
    }

    pub(super) fn start_address_checks(&mut self, at: Instant) {
        while self.address_checks.running.len() < MAX_RUNNING {
            let is_paused = |monitor: &str| {
                let item = self.schedule.items.get(monitor);
                item.is_none_or(|item| self.origins.held(&item.requester(), at).is_some())
            };
            let Some(checks) = self.address_checks.scheduler.poll_checks(at, is_paused) else {
                return;
            };
            for check in checks {
                self.start_address_check(check, at);
            }
        }
    }

    fn start_address_check(&mut self, check: Check, at: Instant) {
        let Some(item) = self.schedule.items.get(&check.monitor).cloned() else {
            return;
        };
        let is_request = check.kind == Kind::Request;
        let http = self.config.http.as_ref();
        let cap = http.map_or(Http::MAX_REQUESTS_PER_MINUTE, |http| {
            http.max_requests_per_minute
        });
        // This only tests for room in the budget. The actual requests are charged afterwards.
        if is_request && self.origins.reserve(&item.requester(), 1, cap, at).is_err() {
            return;
        }
        let mut plan = item.confirmation(false).for_side_session();
        plan.calls.clear();
        plan.known = self.eras.lookup(plan.url.as_url().as_str());
        let template = &item.spec.template;
        let mut job = Box::new(template.job(plan, &self.config.contact, telemetry::clock::wall()));
        job.health = None;
        let mut dialer = template.dialer(&self.dialer);
        // A local firewall may reject one address, which must not count against the server.
        LocalFailures::watch(&mut dialer);
        let cancel = self.cancel.clone();
        self.address_checks.running.spawn(async move {
            let (failure, report) = if is_request {
                let report = Box::new(probe_at(&dialer, &job, check.address, &cancel).await);
                (request_failure(&item, &report), Some(report))
            } else {
                let handshake = handshake_at(&dialer, &job, check.address, check.handshake_timeout);
                let result = cancel.run_until_cancelled(Box::pin(handshake)).await;
                (result.map_or(Some(Reason::Cancelled), Result::err), None)
            };
            FinishedCheck {
                item,
                check,
                failure,
                report,
            }
        });
    }

    pub(super) fn handle_address_check(&mut self, done: Result<FinishedCheck, JoinError>) {
        let done = match done {
            Ok(done) => done,
            Err(error) => {
                tracing::error!(%error, "address check task failed");
                return;
            }
        };
        tracing::debug!(check = ?done.check, failure = ?done.failure, "checked an address");
        if let Some(report) = &done.report {
            self.handle_rate_limit(&done.item, &done.item.requester(), report);
        }
        let may_be_unsent = matches!(
            done.failure,
            Some(Reason::TcpUnreachable | Reason::ProberInternal)
        );
        let is_local = may_be_unsent && !dial::has_route(done.check.address);
        if self.schedule.is_current(&done.item) && !is_local {
            self.address_checks
                .scheduler
                .handle_check(&done.check, done.failure, now());
        }
    }
}

/// Returns why a request check failed. A login check without a credential expects a challenge.
fn request_failure(item: &Item, report: &Report) -> Option<Reason> {
    let template = &item.spec.template;
    let expects_challenge = template.login.is_some() && !template.plan.has_credential;
    if expects_challenge && login::is_challenge(&report.outcome) {
        return None;
    }
    report.outcome.reason()
}

fn ending(report: &Report, log: &AddressLog) -> Ending {
    let unknown = Ending::NotConnected(Vec::new());
    let Outcome::Failed(failure) = &report.outcome else {
        return log.connected.map_or(unknown, Ending::Succeeded);
    };
    if may_be_resolver_fault(report) {
        return unknown;
    }
    if failure.phase == Phase::Connect && failure.step != Step::Authorize {
        let mut attempts = log.failed.clone();
        attempts.retain(|(ip, reason)| reason.class() != Class::Ours && dial::has_route(*ip));
        return Ending::NotConnected(attempts);
    }
    let Some(address) = log.connected else {
        return unknown;
    };
    let is_repeated = !matches!(
        failure.step,
        Step::ToolsCall | Step::Subscribe | Step::Strict
    ) && report.failed_step().is_none_or(|step| step.tool.is_none());
    match failure.class() {
        Class::Refused | Class::Ours => Ending::Refused(address),
        _ if failure.step == Step::Authorize => Ending::OtherFailure(address),
        Class::Network if failure.phase == Phase::Tls => {
            Ending::HandshakeFailed(address, failure.reason)
        }
        Class::Network | Class::Http | Class::Protocol if is_repeated => {
            Ending::RequestFailed(address)
        }
        Class::Network | Class::Http | Class::Protocol | Class::Tool | Class::Contract => {
            Ending::OtherFailure(address)
        }
    }
}

#[cfg(test)]
mod tests;
