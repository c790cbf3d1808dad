//! Starts scheduled probes and confirmations, and turns their results into records.
//!
//! A confirmation is an extra probe that the coordinator requests after an agent saw a failure. It
//! does not affect the monitor's slots.

mod eras;

use std::sync::Arc;
use std::time::{Duration, Instant};

use mcp::{EraRecord, Plan};
use model::internal::response::Captured;
use model::{Outcome, Report, TraceId};
use probe::internal::{OtherEra, Readings, survey_with_extras};
use rpc::internal::v1;
use tokio::task::{Id, JoinError};

use super::{Core, now};
use crate::item::Item;
use crate::lag::LATE_THRESHOLD;
use crate::metrics::ProbeCause;
use crate::record::{self, Cause};
use crate::self_test::Failure;
use crate::tool_lists::ListChange;

/// Extra concurrency reserved for confirmations, so that an outage that uses up all other permits
/// can still be confirmed.
const CONFIRMATION_RESERVE: usize = 16;
/// A probe that started less than this long ago serves as the confirmation. An older one may be
/// hanging, and the verdict needs several results sooner than its timeout would allow.
const FRESH_PROBE: Duration = Duration::from_millis(500);
/// Probes of one monitor that may run at once.
const MAX_OVERLAPPING: usize = 12;
/// Maximum length of a confirmation ID.
const MAX_CONFIRMATION_ID_BYTES: usize = 64;

/// The result of a scheduled probe or a confirmation.
pub(super) struct FinishedProbe {
    item: Arc<Item>,
    cause: Cause,
    started: Instant,
    trace: Option<TraceId>,
    report: Box<Report>,
    response: Option<Box<Captured>>,
    readings: Readings,
    era: Option<EraRecord>,
    /// The state of the other era and the requests of its check, if there was one.
    other_era: Option<(OtherEra, u32)>,
    /// How the tool list compares with the previous one, if the monitor tracks its contract.
    change: Option<ListChange>,
}

/// A scheduled probe or a confirmation that is in progress.
pub(super) struct RunningProbe {
    pub(super) item: Arc<Item>,
    pub(super) began: Instant,
    is_confirmation: bool,
    /// When to report the probe as unusually slow. `None` for confirmations, for monitors that are
    /// not known to be fast, and once reported.
    pub(super) slow_at: Option<Instant>,
}

impl RunningProbe {
    const fn cause(&self) -> ProbeCause {
        if self.is_confirmation {
            ProbeCause::Confirmation
        } else {
            ProbeCause::Slot
        }
    }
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
        let (free, _) = self.free_permits();
        if free == 0 || self.exceeds_fair_share(&item.origin, free) {
            self.schedule.timetable.finished(monitor);
            self.record_missed(monitor, slot, v1::MissedReason::Busy);
            return;
        }
        let plan = item.plan();
        self.probe(item, plan, Cause::Slot(slot));
    }

    /// Returns the free shared permits, and those in the reserve, which confirmations use first.
    fn free_permits(&self) -> (usize, usize) {
        let confirming = self.running.values().filter(|run| run.is_confirmation);
        let reserved = confirming.take(CONFIRMATION_RESERVE).count();
        let in_use = self.probes.len() - reserved;
        let shared = self.config.max_probes.saturating_sub(in_use);
        (shared, CONFIRMATION_RESERVE - reserved)
    }

    /// Returns `true` if the origin already uses at least as many permits as remain free, and the
    /// agent also monitors other origins.
    ///
    /// Otherwise an origin whose probes hang could take every permit and starve the rest. With this
    /// rule some permits stay free even if several origins hang at once.
    fn exceeds_fair_share(&self, origin: &str, free: usize) -> bool {
        let running = self.running.values().filter(|run| !run.is_confirmation);
        let of_origin = running.filter(|run| run.item.origin == origin).count();
        of_origin >= free && self.schedule.items.has_other_origin(origin)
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
        let plan = item.confirmation(request.with_calls);
        let cause = Cause::Confirmation {
            id: request.confirmation_id,
            with_calls: request.with_calls,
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
        // A running probe can serve as the confirmation, unless it is an idle-stream probe. Those
        // wait for minutes and would not notice a new failure.
        let covers_request = |run: &RunningProbe| {
            run.item.monitor == item.monitor
                && (run.is_confirmation || item.spec.template.plan.idle.is_none())
        };
        let running = self.running.values().filter(|run| covers_request(run));
        let (count, latest) = (running.clone().count(), running.map(|run| run.began).max());
        // When many targets hang at once, the permits go to those that have no probe running.
        let is_busy = self.probes.len() * 2 >= self.config.max_probes;
        let is_fresh = |began| now().saturating_duration_since(began) < FRESH_PROBE;
        if latest.is_some_and(|began| is_fresh(began) || is_busy || count >= MAX_OVERLAPPING) {
            return Err("a probe of the monitor is running and its result will be used");
        }
        // The last quarter of the shared permits is for scheduled probes.
        let (shared, reserve) = self.free_permits();
        if reserve == 0 && shared <= self.config.max_probes / 4 {
            return Err("the limit on concurrent probes has been reached");
        }
        Ok(item)
    }

    fn probe(&mut self, item: Arc<Item>, mut plan: Plan, cause: Cause) {
        let is_confirmation = matches!(cause, Cause::Confirmation { .. });
        plan.known = self.eras.lookup(plan.url.as_url().as_str(), now());
        let template = &item.spec.template;
        let trace = template.is_traced.then(|| TraceId::new(fastrand::u128(..)));
        plan.trace = trace;
        // Tokio copies a task and its result several times, so their large parts are boxed.
        let mut job = Box::new(template.job(plan, &self.config.contact, telemetry::clock::wall()));
        job.is_renewed = item.spec.is_renewed;
        // A confirmation skips these two, because a verdict is waiting for it.
        job.network.alt_svc &= !is_confirmation;
        job.health = self.health_page(&item).filter(|_| !is_confirmation);
        let began = now();
        let slow_at = self
            .memory
            .slow_detector
            .slow_at(&item.monitor, item.generation, began);
        let running = RunningProbe {
            item: Arc::clone(&item),
            began,
            is_confirmation,
            slow_at: slow_at.filter(|_| !is_confirmation),
        };
        let (dialer, cancel) = (template.dialer(&self.dialer), self.cancel.clone());
        let comparer = self.memory.tool_lists.comparer(&item.monitor);
        let check = self.memory.era_checks.plan(&item, is_confirmation);
        let (contact, tracks_list) = (self.config.contact.clone(), job.plan.keep_listing);
        job.plan.keep_listing |= check.due.is_some();
        let uses_cache = !is_confirmation && !item.is_gated;
        let extras = self.logins.share(&template.extras, uses_cache);
        let task = self.probes.spawn(async move {
            let started = now();
            let survey = Box::pin(survey_with_extras(&dialer, *job, &extras, &cancel));
            let (mut survey, response, readings) = survey.await;
            let took = now().saturating_duration_since(started);
            let template = &item.spec.template;
            let job = || template.job(item.plan(), &contact, telemetry::clock::wall());
            let other_era = check.run(&dialer, job, &mut survey, took, &cancel).await;
            let listing = survey.listing.filter(|_| tracks_list);
            FinishedProbe {
                item,
                cause,
                started,
                trace,
                report: Box::new(survey.report),
                response: response.map(Box::new),
                readings,
                era: survey.era,
                other_era,
                change: comparer.compare(listing).await,
            }
        });
        self.metrics.started(running.cause());
        self.running.insert(task.id(), running);
    }

    pub(super) fn handle_done(&mut self, done: Result<(Id, FinishedProbe), JoinError>) {
        let id = match &done {
            Ok((id, _)) => *id,
            Err(error) => error.id(),
        };
        if let Some(ended) = self.running.remove(&id) {
            let outcome = done.as_ref().ok().map(|(_, done)| &done.report.outcome);
            self.metrics.ended(ended.cause(), outcome);
            if !ended.is_confirmation {
                self.schedule.timetable.finished(&ended.item.monitor);
            }
        }
        match done {
            Ok((_, done)) => {
                let item = Arc::clone(&done.item);
                let is_slot = matches!(done.cause, Cause::Slot(_));
                if let Some(disk) = self.persistence.disk() {
                    self.logins.save(disk);
                }
                self.record_result(done);
                if is_slot {
                    self.check_auth(&item.monitor);
                }
            }
            // The task panicked. This slot is lost, but the monitor continues.
            Err(error) => tracing::error!(%error, "probe task failed"),
        }
    }

    /// Spools the records for a finished probe and updates the state that depends on it.
    fn record_result(&mut self, mut done: FinishedProbe) {
        crate::probe_proxy::add_hint(&mut done.report);
        self.update_era_cache(&done);
        self.apply_other_era(&mut done);
        self.track_failure(&done.item.monitor, &done.report);
        self.handle_rate_limit(&done.item, &done.item.requester(), &done.report);
        self.handle_health_rate_limit(&done.item, &done.report);
        let FinishedProbe {
            item,
            cause,
            started,
            trace,
            report,
            response,
            readings,
            change,
            ..
        } = done;
        tracing::debug!(monitor = %item.monitor, ?cause, summary = %report.summary, "probed");
        if self.schedule.items.contains(&item.monitor) {
            let other_monitors = &mut self.memory.other_monitors;
            other_monitors.handle_probe(&item.monitor, &item.hosting, &report, started);
        }
        let is_slot = matches!(cause, Cause::Slot(_));
        let is_failure = matches!(report.outcome, Outcome::Failed(_));
        let age = self.clock.since_boot(started);
        let answerer = self.answerer(&item, &report);
        let mut outcome = record::outcome(&item, cause, age, trace, &report, answerer, &readings);
        self.attach_address_checks(&mut outcome, &item, &report, &readings.addresses, started);
        let response =
            response.filter(|_| is_failure && self.schedule.items.contains(&item.monitor));
        self.memory
            .responses
            .attach(&mut outcome, response.map(|it| *it), now());
        if item.spec.template.checks_widgets {
            self.widget_checks.attach(&mut outcome, started);
            self.check_widgets(&item, &report, is_slot, change.as_ref());
        }
        // Failures and confirmations are urgent. A verdict waits for a confirmation, whatever its
        // outcome.
        let seq = self.spool(item.lane, outcome, is_failure || !is_slot);
        if is_failure {
            let failure = Failure {
                monitor: item.monitor.clone(),
                lane: item.lane,
                seq,
                began: started,
            };
            self.health.attest_failure(failure, &report, now());
        }
        if is_slot {
            if matches!(report.outcome, Outcome::Ok | Outcome::Degraded { .. }) {
                item.spec.record_success();
                // Use the total time, including the health page and other protocols, so that a slow
                // extra check is not mistaken for a hanging target.
                let took = now().saturating_duration_since(started);
                self.memory
                    .slow_detector
                    .handle_success(&item.monitor, item.generation, took);
            }
            // Only scheduled probes enter latency windows, so that window counts match slot
            // outcomes.
            // One timestamp gives the monitor's new windows the same deadline.
            let at = now();
            for (series, us) in record::latencies(&item.monitor, &report) {
                self.windows.recorder.record(&series, us, seq, at);
            }
            self.spool_windows();
        }
        self.report_tool_list(&item, age, &report, change);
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
