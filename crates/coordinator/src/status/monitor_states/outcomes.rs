//! Applies probe outcomes. This runs for every result, so it looks the monitor up once, and does no
//! more than count and vote for one more success of a healthy target.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::Ordering;

use model::{Outcome, response};
use rpc::convert::{self, ConvertError};
use rpc::{NOT_CHECKED, call_limit_of, v1};
use verdict::{
    Ms, ProbeResult, StatedQuota, Timing, handle_result, has_era_fault, tool_with_wrong_results,
};

use super::probes::{Report, Shared};
use super::responder::Responder;
use super::tool_latency::ToolBaselines;
use super::{MonitorEntry, MonitorStates, RecordContext, address_report, monitor_name};
use crate::base::clock::unix_ms;
use crate::base::eras::with_era_fault;
use crate::base::gate_slots;
use crate::base::latencies::{has_latency, phase_times};
use crate::status::excuses::host_facts;
use crate::status::failures::Example;
use crate::status::summaries::Signals;

/// The assumed requests of a probe whose agent does not count them: those of a legacy session.
const USUAL_REQUESTS: u32 = 7;

impl MonitorStates {
    /// Counts a probe outcome and, if it is current, passes it to the evaluator.
    pub(crate) fn apply_outcome(
        &self,
        context: &RecordContext<'_>,
        record: &v1::ProbeOutcome,
    ) -> Result<(), ConvertError> {
        let monitor = monitor_name(&record.monitor_id)?;
        let outcome = convert::outcome_from(record)?;
        check_limits(record)?;
        let now = self.clock.ms(context.received);
        self.last_evidence.fetch_max(now, Ordering::Relaxed);
        let responder = Responder::in_record(record);
        let began = self.clock.ms(context.observed);
        let mut seen = seen(context, record, outcome, began);
        seen.server = responder.as_ref().and_then(|it| it.server.clone());
        let example = Example::of(context, record, &seen);

        let mut guard = self.lock();
        let state = &mut *guard;
        let Some(entry) = state.monitors.get_mut(monitor) else {
            return Ok(());
        };
        if context.is_live && record.confirmation_id.is_empty() {
            state
                .disagreements
                .track(entry, context, &seen.outcome, now);
        }
        let report = Report {
            record,
            outcome: &seen.outcome,
            responder: responder.map(|responder| entry.share_responder(responder)),
        };
        let Some(names) = entry.record(context, report, &mut state.shared, now) else {
            return Ok(());
        };
        entry.note_failure(example, now);
        // An error that fails the probe needs no warning of its own.
        if !entry.regressions.apply(record, &mut seen) {
            entry.record_results(context, record, seen.began);
        }
        entry.record_calls(&mut state.tool_baselines, context, record, &seen);
        (seen.edge, seen.instance) = names;
        let agent = &context.identity.agent;
        let has_new_drift = entry.add_known_faults(agent, record, &mut seen.outcome);
        seen.addresses = address_report::of(record, &seen);
        seen.eras = super::era_report::of(record, &seen);
        let evaluator = &mut entry.evaluator;
        let evaluations = evaluator.evaluations();
        handle_result(evaluator, &mut state.mesh, agent, seen, now);

        let published = entry.published.as_ref();
        let is_unchanged = evaluator.evaluations() == evaluations
            && !has_new_drift
            && record.answerer.is_none()
            && record.widgets.is_none()
            && published.is_none_or(|summary| summary.signals == Signals::of(evaluator))
            && published.is_none_or(|summary| summary.widgets.is_none())
            && published.is_none_or(|summary| summary.results == *entry.results.state())
            && !evaluator.has_output()
            && evaluator.poll_timeout() == entry.due;
        state.record_lag(context, record.total_us, &self.clock);
        if !is_unchanged {
            state.latest = state.latest.max(now);
            state.collect_output(monitor);
            self.unlock_and_wake(guard);
        }
        Ok(())
    }

    /// Adds an outcome from before the replay to the percentiles, and takes the details of its server
    /// if no later ones are known. The evaluator never gets it, because it has had later ones.
    pub(crate) fn backfill_outcome(&self, context: &RecordContext<'_>, record: &v1::ProbeOutcome) {
        let Ok(outcome) = convert::outcome_from(record) else {
            return;
        };
        let responder = Responder::in_record(record);
        let state = &mut *self.lock();
        let Some(entry) = state.monitors.get_mut(&record.monitor_id) else {
            return;
        };
        let has_responder = responder.is_some();
        let report = Report {
            record,
            outcome: &outcome,
            responder: responder.map(|responder| entry.share_responder(responder)),
        };
        entry.record(
            context,
            report,
            &mut state.shared,
            self.clock.ms(context.received),
        );
        if has_responder {
            state.publish(&record.monitor_id);
        }
    }

    /// Returns whether a monitor exists and keeps what its server sent.
    pub(in crate::status) fn captures_responses(&self, monitor: &str) -> bool {
        let state = self.lock();
        let entry = state.monitors.get(monitor);
        entry.is_some_and(|entry| response::is_captured(&entry.labels))
    }

    /// Returns examples of the ways in which a monitor has recently failed.
    pub(crate) fn failures(&self, monitor: &str) -> Vec<Example> {
        let state = self.lock();
        let examples = state
            .monitors
            .get(monitor)
            .and_then(|it| it.failures.as_ref());
        let mut examples = examples.map(|it| it.to_vec()).unwrap_or_default();
        for it in &mut examples {
            let times = it.seen.values_mut().chain([&mut it.began]);
            times.for_each(|at| *at = self.clock.wall(*at));
        }
        examples
    }
}

impl MonitorEntry {
    /// Corrects an outcome by what earlier results have shown. Returns `true` if the monitor's drift has changed.
    fn add_known_faults(
        &mut self,
        agent: &str,
        record: &v1::ProbeOutcome,
        outcome: &mut Outcome,
    ) -> bool {
        self.keep_era_fault(record, outcome);
        let has_new_drift = self.apply_contract(agent, outcome);
        if outcome.reason().is_none() && self.has_unchecked_fault(record) {
            *outcome = NOT_CHECKED;
        }
        has_new_drift
    }

    /// Returns whether a probe did not check the tool whose results are wrong. It then shows that the
    /// server answers, but not that the result was corrected.
    fn has_unchecked_fault(&self, record: &v1::ProbeOutcome) -> bool {
        let mut unchecked = record.unchecked_tools.iter();
        tool_with_wrong_results(&self.evaluator)
            .is_some_and(|tool| unchecked.any(|name| name == tool))
    }

    /// Keeps a known fault of one era while an agent checks it again, as after the agent's restart.
    fn keep_era_fault(&self, record: &v1::ProbeOutcome, outcome: &mut Outcome) {
        if !record.is_era_difference_undecided || !has_era_fault(&self.evaluator) {
            return;
        }
        *outcome = with_era_fault(outcome);
    }

    /// Adds the calls of a successful scheduled probe to the monitor's baselines.
    fn record_calls(
        &self,
        all: &mut BTreeMap<Arc<str>, ToolBaselines>,
        context: &RecordContext<'_>,
        record: &v1::ProbeOutcome,
        seen: &ProbeResult,
    ) {
        if let Some(timing) = &record.timing
            && !timing.calls.is_empty()
            && has_latency(&seen.outcome)
            && seen.confirms.is_none()
            && !gate_slots::is_extra(record.slot)
        {
            all.entry(Arc::clone(&self.name)).or_default().record(
                &context.identity.agent,
                timing,
                record.total_us,
                unix_ms(context.started_at),
                self.evaluator.policy().interval,
            );
        }
    }

    /// Degrades an outcome if the agent's tool list violates the contract. Returns `true` if the
    /// monitor's drift has changed.
    fn apply_contract(&mut self, agent: &str, outcome: &mut Outcome) -> bool {
        if outcome.reason().is_some() {
            return false;
        }

        let has_new_drift = self.contract.handle_success(agent, self.generation);
        *outcome = self.contract.degrade_on_drift(agent, outcome.clone());
        has_new_drift
    }

    /// Remembers the example of a failed probe. Any other probe frees the expired ones.
    fn note_failure(&mut self, example: Option<Box<Example>>, now: Ms) {
        let Some(example) = example else {
            self.failures.take_if(|it| it.is_expired(now));
            return;
        };
        self.failures.get_or_insert_default().add(*example, now);
    }

    /// Returns another agent's copy of a responder if there is one. Usually all agents reach the
    /// same server.
    fn share_responder(&self, responder: Responder) -> Arc<Responder> {
        let probes = self
            .regions
            .values()
            .flat_map(|region| region.probes.iter());
        let mut known = probes.filter_map(|probe| probe.responder.as_ref());
        let same = known.find(|known| ***known == responder).cloned();
        same.unwrap_or_else(|| Arc::new(responder))
    }

    /// Counts a probe and stores it as the agent's latest. Returns the CDN edge and the server
    /// instance that it reached, or `None` if the probe does not affect the verdict.
    fn record(
        &mut self,
        context: &RecordContext<'_>,
        report: Report<'_>,
        shared: &mut Shared,
        now: Ms,
    ) -> Option<(Option<String>, Option<String>)> {
        let (record, outcome, generation) = (report.record, report.outcome, self.generation);
        let region = self.region(&context.identity.region, &mut shared.names, now)?;
        let began = unix_ms(context.started_at);
        let is_confirmation = !record.confirmation_id.is_empty();
        // The extra probes of a gate affect the verdict, but would skew the statistics.
        let is_extra = !is_confirmation && gate_slots::is_extra(record.slot);
        if !context.is_replayed && !is_extra {
            let began = context.is_live.then_some(began);
            region.count(outcome, is_confirmation, now, began);
        }
        // Like an agent's latency windows, the histograms include a gate's extra probes.
        if !context.is_replayed && !is_confirmation {
            region.add_connection_times(record, outcome);
        }
        if context.is_live && !is_confirmation && !is_extra {
            let phases = phase_times(record);
            region.sample(outcome, record.total_us, phases, context.observed, began);
        }
        // Evidence from an earlier monitor generation or agent process is counted, but does not
        // affect the current state.
        if record.generation != generation || !context.is_live {
            return None;
        }
        let is_overtaken = region.probes.is_overtaken(context);
        let Some(probe) = region.probes.record(context, report, shared) else {
            // A hanging probe ends after later ones, and must still count.
            return is_overtaken.then_some((None, None));
        };
        let responder = probe.responder.as_deref();
        Some((
            responder.and_then(|responder| responder.edge_name(outcome)),
            responder.and_then(Responder::instance_name),
        ))
    }
}

fn check_limits(record: &v1::ProbeOutcome) -> Result<(), ConvertError> {
    if record.total_us > 600_000_000 {
        return Err(ConvertError::new("total_us", "exceeds 10 minutes"));
    }
    if record.confirmation_id.len() > 64 {
        return Err(ConvertError::new("confirmation_id", "is too long"));
    }
    Ok(())
}

/// Converts an outcome record to the evaluator's input, without the responder, the addresses and the eras.
fn seen(
    context: &RecordContext<'_>,
    record: &v1::ProbeOutcome,
    outcome: Outcome,
    began: Ms,
) -> ProbeResult {
    let retry_after = record
        .detail
        .as_ref()
        .map(|detail| detail.retry_after_seconds);
    let retry_after = retry_after.filter(|seconds| *seconds > 0);
    ProbeResult {
        began,
        seq: context.seq,
        took: record.total_us / 1000,
        outcome,
        tool: (!record.failed_tool.is_empty()).then(|| record.failed_tool.clone()),
        confirms: (!record.confirmation_id.is_empty()).then_some(record.confirmed_calls),
        retry_after: retry_after.map(|seconds| u64::from(seconds) * 1000),
        is_browser_challenge: record.is_browser_challenge()
            && record.reason() == v1::Reason::WafChallenge,
        call_limit: call_limit_of(record),
        http_status: http_status(record),
        host: host_facts(record, began),
        timing: Some(timing(record)),
        is_extra: gate_slots::is_extra(record.slot),
        is_complete: record.is_complete,
        are_calls_paused: record.are_calls_paused,
        quota: record.quota.map(stated_quota),
        is_replayed: context.is_replayed,
        ..ProbeResult::default()
    }
}

fn stated_quota(quota: v1::StatedQuota) -> StatedQuota {
    StatedQuota {
        remaining: quota.remaining,
        reset: u64::from(quota.reset_seconds) * 1000,
        requests: quota.requests.unwrap_or(USUAL_REQUESTS),
    }
}

fn timing(record: &v1::ProbeOutcome) -> Timing {
    record
        .timing
        .as_ref()
        .map_or_else(Timing::default, |it| Timing {
            round_trip_us: it.round_trip_us,
            server_us: it.server_us,
            method: it.method.try_into().unwrap_or(u8::MAX),
            retransmits: it.retransmits,
            out_of_order: it.out_of_order,
            network_us: it.network_us,
            address: address_report::ip(&it.address),
            dns_us: it.dns_us,
            tls_us: it.tls_us,
            handshake_us: it
                .connect_us
                .map(|us| us.saturating_add(it.tls_us.unwrap_or(0))),
        })
}

/// Returns the HTTP status for the evaluator, which takes a 429 as possibly meant for all clients.
fn http_status(record: &v1::ProbeOutcome) -> Option<u16> {
    if record.states_quota() {
        return None;
    }
    let status = record.detail.as_ref()?.http_status.try_into().ok();
    status.filter(|status| *status != 0)
}
