//! Starts scheduled probes and confirmations, and turns their results into records.
//!
//! A confirmation is an extra probe that the coordinator requests after an agent saw a failure. It
//! does not affect the monitor's slots.

mod eras;
mod host;
mod optional_checks;

use std::sync::Arc;
use std::time::{Duration, Instant};

use mcp::{EraRecord, Plan};
use model::response::Captured;
use model::{Outcome, Report, TraceId};
use probe::{OtherEra, Readings, require_first_page};
use rpc::v1;

use super::successes::WatchedCalls;
use super::{Core, now};
use crate::item::Item;
use crate::lag::LATE_THRESHOLD;
use crate::probe_pool::{EndedProbe, RunningProbe};
use crate::record::{self, Cause, Extent};
use crate::self_test::Failure;
use crate::tool_lists::ListChange;
use host::HostReadings;

/// Maximum length of a confirmation ID.
const MAX_CONFIRMATION_ID_BYTES: usize = 64;

/// The result of a scheduled probe or a confirmation.
pub(super) struct FinishedProbe {
    item: Arc<Item>,
    cause: Cause,
    started: Instant,
    ended: Instant,
    host: HostReadings,
    trace: Option<TraceId>,
    report: Box<Report>,
    response: Option<Box<Captured>>,
    readings: Readings,
    calls: WatchedCalls,
    era: Option<EraRecord>,
    /// The state of the other era and the requests of its check, if there was one.
    other_era: Option<(OtherEra, u32)>,
    /// How the tool list compares with the previous one, if the monitor tracks its contract.
    change: Option<ListChange>,
}

impl Core {
    pub(super) fn start_due(&mut self, at: Instant) {
        while let Some(due) = self.schedule.timetable.poll_due(at) {
            self.health.lag.handle_slot(due.lag, at);
            if due.lag >= LATE_THRESHOLD {
                self.metrics.record_late_probe();
            }
            self.start(&due.monitor, due.slot);
        }
    }

    /// Starts the probe for a slot. Records a missed slot if the monitor is paused or no permit is
    /// free.
    pub(super) fn start(&mut self, monitor: &str, slot: u64) {
        let Some(item) = self.schedule.items.get(monitor).cloned() else {
            self.schedule.timetable.finished(monitor);
            return;
        };
        if self.is_held(&item, slot) {
            self.schedule.timetable.finished(monitor);
            return;
        }
        if !self.probes.has_permit(&item.origin, &self.schedule.items) {
            self.schedule.timetable.finished(monitor);
            self.record_missed(monitor, slot, v1::MissedReason::Busy);
            return;
        }
        let plan = item.plan();
        self.probe(item, plan, Cause::Slot(slot));
    }

    /// Starts a confirmation. A refusal is not reported: the coordinator asks another agent when it
    /// gets no result.
    pub(super) fn confirm(&mut self, request: v1::ConfirmationRequest) {
        self.address_checks
            .scheduler
            .handle_confirmation(&request.monitor_id, now());
        let item = match self.may_confirm(&request) {
            Ok(item) => Arc::clone(item),
            Err(why) => {
                let monitor = model::text::line(&request.monitor_id, 64);
                tracing::debug!(%monitor, why, "confirmation request ignored");
                return;
            }
        };
        if !self
            .confirmation_limit
            .admit(self.health.lag.worst(now()), now())
        {
            tracing::debug!(monitor = %item.monitor, "confirmation request ignored: probes are late");
            return;
        }
        // Some servers ask for a login only when a tool is called.
        let with_calls = request.with_calls || self.successes.has_login_worked(&item);
        let (plan, extent) = if request.is_complete {
            self.memory.era_checks.recheck_fault(&item.monitor);
            self.widget_checks.recheck_fault(&item.monitor, now());
            item.complete_confirmation(with_calls)
        } else {
            (item.confirmation(with_calls), Extent::Brief)
        };
        let cause = Cause::Confirmation {
            id: request.confirmation_id,
            with_calls: request.with_calls,
            extent,
        };
        self.probe(item, plan, cause);
    }

    /// Returns the item to probe, or the reason for ignoring the request.
    fn may_confirm(&self, request: &v1::ConfirmationRequest) -> Result<&Arc<Item>, &'static str> {
        let item = self.schedule.items.get(&request.monitor_id);
        let item = item.filter(|item| item.generation == request.generation);
        let item = item.ok_or("this agent does not have this version of the monitor")?;
        if self.is_draining {
            return Err("this agent is shutting down");
        }
        // A result without an ID would be mistaken for a scheduled probe.
        if !(1..=MAX_CONFIRMATION_ID_BYTES).contains(&request.confirmation_id.len()) {
            return Err("the confirmation ID is empty or too long");
        }
        if self.origins.held(&item.requester(), now()).is_some() {
            return Err("requests to the target are paused because of a rate limit");
        }
        self.probes.may_confirm(item, request.with_calls, now())?;
        Ok(item)
    }

    fn probe(&mut self, item: Arc<Item>, mut plan: Plan, cause: Cause) {
        let is_confirmation = matches!(cause, Cause::Confirmation { .. });
        let is_brief = !cause.runs_all_checks();
        plan.known = self
            .eras
            .start_probe(plan.url.as_url().as_str(), plan.era, now());
        let template = &item.spec.template;
        let trace = template.is_traced.then(|| TraceId::new(fastrand::u128(..)));
        plan.trace = trace;
        // Tokio copies a task and its result several times, so their large parts are boxed.
        let mut job = Box::new(template.job(plan, &self.config.contact, telemetry::clock::wall()));
        job.is_renewed = item.spec.is_renewed;
        // A brief confirmation skips these two, because a verdict is waiting for it.
        job.network.alt_svc &= !is_brief;
        job.health = self.health_page(&item).filter(|_| !is_brief);
        let began = now();
        let slow_at = self
            .memory
            .slow_detector
            .slow_at(&item.monitor, item.generation, began)
            .map(|at| at + self.memory.tool_lists.usual_wait(&item.monitor));
        let running = RunningProbe {
            item: Arc::clone(&item),
            began,
            is_confirmation,
            calls_tools: !job.plan.calls.is_empty(),
            slow_at: slow_at.filter(|_| !is_confirmation),
        };
        let (mut dialer, cancel) = (template.dialer(&self.dialer), self.cancel.clone());
        let host = self.watch_host(&mut dialer);
        let comparer = self.memory.tool_lists.comparer(&item.monitor);
        let check = self.memory.era_checks.plan(&item, is_brief);
        let (contact, tracks_list) = (self.config.contact.clone(), job.plan.keep_listing);
        job.plan.keep_listing |= check.due.is_some();
        self.choose_checks(&mut job, &item, &cause);
        let calls = self.successes.prepare(&item, &mut job);
        if tracks_list {
            job.plan.list_wait = self.memory.tool_lists.next_list_wait(&item.monitor);
        }
        self.metrics.started(running.cause());
        self.probes.spawn(running, async move {
            let started = now();
            let mut survey = Box::pin(probe::survey(&dialer, &job, &cancel)).await;
            let took = now().saturating_duration_since(started);
            let template = &item.spec.template;
            let job = || template.job(item.plan(), &contact, telemetry::clock::wall());
            let other_era = check.run(&dialer, job, &mut survey, took, &cancel).await;
            let host = host.finish(&survey.report, &cancel).await;
            let listing = survey.listing.filter(|_| tracks_list);
            FinishedProbe {
                item,
                cause,
                started,
                ended: started + took,
                host,
                trace,
                report: Box::new(survey.report),
                response: survey.response.map(Box::new),
                readings: survey.readings,
                calls,
                era: survey.era,
                other_era,
                change: comparer.compare(listing).await,
            }
        });
    }

    pub(super) fn handle_done(&mut self, ended: EndedProbe<FinishedProbe>) {
        let EndedProbe { probe, result } = ended;
        let outcome = result.as_ref().ok().map(|done| &done.report.outcome);
        self.metrics.ended(probe.cause(), outcome);
        if !probe.is_confirmation {
            self.schedule.timetable.finished(&probe.item.monitor);
        }
        match result {
            Ok(done) => {
                let item = Arc::clone(&done.item);
                let has_all_checks = done.cause.runs_all_checks();
                if let Some(disk) = self.persistence.disk() {
                    self.logins.save(disk);
                }
                self.record_result(done);
                if has_all_checks {
                    self.check_auth(&item.monitor);
                }
            }
            // The task panicked. This slot is lost, but the monitor continues.
            Err(error) => tracing::error!(%error, "probe task failed"),
        }
    }

    /// Updates what decides the next probes, and adds the faults that earlier checks found to the report.
    fn learn_from(&mut self, done: &mut FinishedProbe) {
        self.remember_era(done);
        self.apply_other_era(done);

        let (item, report) = (&done.item, &mut done.report);
        if self.schedule.is_current(item) {
            let clients = done.readings.clients.take();
            self.memory
                .unusual
                .handle_probe(item, report, clients, now());
            let browser = done.readings.browser.take();
            let unusual = &mut self.memory.unusual;
            unusual.handle_browser_check(item, report, browser, now());
            unusual.handle_periodic_checks(&item.monitor, &mut done.readings, now());

            // Whether a modern server has the legacy era is known only after the probe.
            let template = &item.spec.template;
            if template.requires_first_page
                && template.plan.era == model::EraPolicy::Auto
                && !self.memory.era_checks.is_absent(&item.monitor)
            {
                require_first_page(report);
            }

            let (tool_lists, lists) = (&mut self.memory.tool_lists, &done.readings.read_lists);
            if done.change.is_some() && !tool_lists.handle_session(&item.monitor, lists) {
                done.change = None;
            }
        }

        self.track_failure(&item.monitor, report);
        self.handle_rate_limit(item, &item.requester(), report);
        self.pause_calls(item, report);
        self.handle_health_rate_limit(item, report);
        self.spare_quota(item, report, done.readings.quota.latest);
    }

    /// Spools the records for a finished probe and updates the state that depends on it.
    fn record_result(&mut self, mut done: FinishedProbe) {
        crate::probe_proxy::add_hint(&mut done.report);
        let facts = self.host_facts(&mut done);
        self.learn_from(&mut done);
        let FinishedProbe {
            item,
            cause,
            started,
            host,
            trace,
            report,
            response,
            readings,
            calls,
            mut change,
            ..
        } = done;
        tracing::debug!(monitor = %item.monitor, ?cause, summary = %report.summary, "probed");
        if self.schedule.items.contains(&item.monitor) {
            let other_monitors = &mut self.memory.other_monitors;
            other_monitors.handle_probe(&item.monitor, &item.hosting, &report, started);
        }
        let is_slot = matches!(cause, Cause::Slot(_));
        let has_all_checks = cause.runs_all_checks();
        let has_failed = matches!(report.outcome, Outcome::Failed(_));
        let age = self.clock.since_boot(started);
        let answerer = self.answerer(&item, &report);
        let mut outcome = record::outcome(&item, cause, age, trace, &report, answerer, &readings);
        self.attach_address_checks(&mut outcome, &item, &report, &readings.addresses, started);
        let response =
            response.filter(|_| has_failed && self.schedule.items.contains(&item.monitor));
        self.memory
            .responses
            .attach(&mut outcome, response.map(|boxed| *boxed), now());
        if item.spec.template.checks_widgets {
            self.widget_checks.attach(&mut outcome, started);
            self.check_widgets(&item, &report, has_all_checks, change.as_ref());
        }
        record::attach_host(&mut outcome, facts);
        let disk = self.persistence.disk();
        self.successes
            .handle_probe(&item, &calls, &readings, &mut outcome, disk);
        self.attach_era_checks(&mut outcome, &report);

        // An outcome is judged by the list before it, and no later probe may follow a confirmation.
        if !is_slot && change.is_some() {
            self.report_tool_list(&item, age, &report, change.take());
        }

        // Failures and confirmations are urgent. A verdict waits for a confirmation, whatever its
        // outcome.
        let is_failure = record::is_failure(&outcome) || calls.have_erred(&readings);
        let seq = self.spool(item.lane, outcome, is_failure || !is_slot);
        if is_failure {
            let failure = Failure {
                monitor: item.monitor.clone(),
                lane: item.lane,
                seq,
                began: started,
                may_be_resolver_fault: host.may_be_resolver_fault,
            };
            self.health.attest_failure(failure, now());
        }
        if is_slot {
            // Use the total time, including the health page and other protocols, so that a slow
            // extra check is not mistaken for a hanging target.
            let took = now().saturating_duration_since(started);
            let took = took.saturating_sub(readings.untimed + host.waited);
            self.record_latencies(&item, &report, took, seq);
        }
        self.report_tool_list(&item, age, &report, change);
    }

    /// Records the times of a scheduled probe. Confirmations enter no latency window, so that
    /// window counts match slot outcomes.
    fn record_latencies(&mut self, item: &Item, report: &Report, took: Duration, seq: u64) {
        if matches!(report.outcome, Outcome::Ok | Outcome::Degraded { .. }) {
            item.spec.record_success();
            self.memory
                .slow_detector
                .handle_success(&item.monitor, item.generation, took);
        }

        // One timestamp gives the monitor's new windows the same deadline.
        let at = now();
        for (series, us) in record::latencies(&item.monitor, report) {
            self.windows.record(&series, us, seq, at);
        }
        self.spool_windows();
    }

    /// Returns the responder if the record should include it, which is always the case when the
    /// outcome is not `ok`.
    fn answerer(&mut self, item: &Item, report: &Report) -> Option<v1::Answerer> {
        let answerer = record::answerer(report);
        let is_ok = report.outcome == Outcome::Ok;
        let should_report = self.memory.responders.should_report(
            &item.monitor,
            item.generation,
            &answerer,
            !is_ok,
            now(),
        );
        if !self.schedule.items.contains(&item.monitor) {
            self.memory.responders.remove(&item.monitor);
        }
        should_report.then_some(answerer)
    }
}

#[cfg(test)]
mod tests;
