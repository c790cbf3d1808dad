//! Converts probe results into the records that the agent uploads.

mod cause;
mod detail;
mod latency;
mod timing;

use std::net::SocketAddr;
use std::time::Duration;

use model::report::{Cryptography, Tls};
use model::{Report, Step, TraceId};
use probe::Readings;
use rpc::{
    attach_call_limit, attach_failing_part, attach_lifetime, convert, limits,
    result_check as result_check_message, v1,
};

pub(crate) use cause::{Cause, Extent};
pub(crate) use latency::{latencies, take_records, take_unnumbered_records};

use self::detail::{attach_detail, failing_check};
use crate::item::Item;
use crate::self_test::{Failure, Masks};
pub(crate) use timing::octets;

/// Builds the outcome record of a probe. `started` is the time from process start to the start of
/// the probe, and `trace` is its trace ID if it sent trace context.
pub(crate) fn outcome(
    item: &Item,
    cause: Cause,
    started: Duration,
    trace: Option<TraceId>,
    report: &Report,
    answerer: Option<v1::Answerer>,
    readings: &Readings,
) -> v1::Record {
    let has_all_checks = cause.runs_all_checks();
    let (slot, confirmation_id, confirmed_calls, is_complete) = match cause {
        Cause::Slot(slot) => (slot, String::new(), false, false),
        Cause::Confirmation {
            id,
            with_calls,
            extent,
        } => (0, id, with_calls, extent == Extent::Complete),
    };
    let failed = report.failed_step();
    let mut record = v1::ProbeOutcome {
        monitor_id: item.monitor.clone(),
        generation: item.generation,
        slot,
        confirmation_id,
        confirmed_calls,
        is_complete,
        started_at_us: micros(started),
        depth: depth(report).map_or(0, |step| convert::step(step).into()),
        failed_tool: failed
            .and_then(|step| step.tool.clone())
            .unwrap_or_default(),
        total_us: report.total_us,
        era: report.era.map(|era| era.to_string()).unwrap_or_default(),
        protocol_version: report
            .protocol_version
            .map(|v| v.to_string())
            .unwrap_or_default(),
        answerer,
        timing: timing::with_failing_address(report, readings),
        dns_facts: readings.addresses.dns_facts.map(|facts| v1::DnsFacts {
            has_public_ipv4: facts.has_public_ipv4,
            has_public_ipv6: facts.has_public_ipv6,
            private_address: facts.private_address.map(octets).unwrap_or_default(),
        }),
        quota: readings.quota.latest.map(|it| v1::StatedQuota {
            remaining: it.remaining,
            reset_seconds: it.reset_seconds,
            requests: Some(readings.quota.responses()),
        }),
        failing_check: failing_check(report),
        are_calls_paused: skips_calls(report),
        unchecked_tools: readings.unchecked_tools.clone(),
        has_token_worked: failed.is_some() && item.spec.has_token_worked(),
        trace_id: trace.map_or_else(Vec::new, |trace| trace.bytes().to_vec()),
        ..Default::default()
    };
    if has_all_checks {
        record.result_check = result_check(report, readings);
    }
    convert::outcome_into(&report.outcome, &mut record);
    attach_lifetime(&mut record, report);
    attach_call_limit(&mut record, readings.call_limit);
    let is_limited = report.outcome.reason() == Some(model::Reason::RateLimited);
    record.states_quota = is_limited.then_some(readings.is_own_limit);
    record.is_browser_challenge = readings.is_browser_challenge.then_some(true);
    attach_failing_part(&mut record, report);
    attach_detail(&mut record, report, readings, trace.is_some());
    v1::Record {
        kind: Some(v1::record::Kind::Outcome(record)),
        ..Default::default()
    }
}

/// Returns the step of the tool call at which a rate limit ended a probe.
pub(crate) fn limited_call(report: &Report) -> Option<&model::report::StepReport> {
    let is_limited = report.outcome.reason() == Some(model::Reason::RateLimited);
    let failed = report.failed_step()?;
    (is_limited && failed.step == Step::ToolsCall).then_some(failed)
}

/// Returns whether a probe sent no call, because the calls are paused.
pub(crate) fn skips_calls(report: &Report) -> bool {
    limited_call(report).is_some_and(|call| call.exchanges == 0)
}

/// Adds the facts about the agent's host to an outcome record.
pub(crate) fn attach_host(record: &mut v1::Record, facts: Option<v1::HostFacts>) {
    if let Some(v1::record::Kind::Outcome(outcome)) = &mut record.kind {
        outcome.host = facts.map(Box::new);
    }
}

/// Converts a failure that the record's outcome reports as inconclusive.
pub(crate) fn raw_failure(failure: &model::Failure, summary: &str) -> v1::RawFailure {
    v1::RawFailure {
        step: convert::step(failure.step).into(),
        phase: convert::phase(failure.phase).into(),
        reason: convert::reason(failure.reason).into(),
        text: truncate(summary, limits::MAX_TEXT_BYTES),
    }
}

/// Returns the check of a probe's results. A failed probe can show an error, but not that there is none.
fn result_check(report: &Report, readings: &Readings) -> Option<v1::ResultCheck> {
    let errors = readings.results.errors();
    let is_complete = report.outcome.reason().is_none() && readings.results.count() > 0;
    (is_complete || !errors.is_empty()).then(|| result_check_message(errors))
}

/// Extracts the responder (server, instance and CDN edge) from a report.
pub(crate) fn answerer(report: &Report) -> v1::Answerer {
    let edge = report.edge.as_ref();
    let pop = edge.and_then(|edge| edge.pop.as_deref());
    let id = edge.and_then(|edge| edge.id.as_deref());
    let server = report.server.as_ref();
    let provider = edge.map_or("", |edge| edge.provider.as_str());
    let tls = report.connection.as_ref().and_then(|c| c.tls.as_ref());
    // Omit the address if the edge location is known. DNS often rotates addresses, so it would
    // change without adding information.
    let address = report.connection.as_ref().filter(|_| pop.is_none());
    let address = address.and_then(|connection| connection.address.parse::<SocketAddr>().ok());
    let cryptography = tls.and_then(Cryptography::of);
    let key_exchange = cryptography.and_then(|it| it.key_exchange);
    v1::Answerer {
        edge_provider: provider.to_owned(),
        edge_pop: truncate(pop.unwrap_or_default(), limits::MAX_NAME_BYTES),
        edge_id: truncate(id.unwrap_or_default(), limits::MAX_NAME_BYTES),
        instance: truncate(
            report.instance.as_deref().unwrap_or_default(),
            limits::MAX_NAME_BYTES,
        ),
        server_name: truncate(server.map_or("", |s| &s.name), limits::MAX_NAME_BYTES),
        server_version: truncate(server.map_or("", |s| &s.version), limits::MAX_NAME_BYTES),
        address: address.map_or_else(String::new, |address| address.ip().to_string()),
        transport: report
            .transport
            .map(|transport| transport.to_string())
            .unwrap_or_default(),
        certificate_ends_at: tls.and_then(Tls::not_after).unwrap_or_default(),
        key_exchange: key_exchange.map_or_else(String::new, |group| group.to_string()),
        certificate_key: cryptography.map_or_else(String::new, |it| it.key.to_string()),
        certificate_signature: cryptography.map_or_else(String::new, |it| it.signature.to_string()),
    }
}

/// Truncates `text` to at most `bytes` bytes at a character boundary.
fn truncate(text: &str, bytes: usize) -> String {
    text[..text.floor_char_boundary(bytes)].to_owned()
}

/// Returns the last step that the probe reached, not counting the session close.
fn depth(report: &Report) -> Option<Step> {
    let mut steps = report.steps.iter().rev().map(|step| step.step);
    steps.find(|step| *step != Step::Close)
}

/// Builds the attestation for a failure: the state of the canaries, peers, other hosting providers
/// and scheduler lag.
pub(crate) fn attestation(
    failure: Failure,
    canaries: Masks,
    peers: Masks,
    (others_asked, others_ok): (u32, u32),
    lag: Duration,
) -> v1::Record {
    let attestation = v1::Attestation {
        of_seq: failure.seq,
        canaries_asked: canaries.asked,
        canaries_ok: canaries.answered,
        peers_asked: peers.asked,
        peers_ok: peers.answered,
        others_asked,
        others_ok,
        scheduler_lag_us: micros(lag),
        monitor_id: failure.monitor,
    };
    v1::Record {
        kind: Some(v1::record::Kind::Attestation(attestation)),
        ..Default::default()
    }
}

/// Builds the record of a slot in which no probe ran. `noticed` is measured from process start. For
/// a paused slot, `limited` is `true` if the target rate-limited this agent itself.
pub(crate) fn missed(
    monitor: &str,
    slot: u64,
    reason: v1::MissedReason,
    noticed: Duration,
    limited: bool,
) -> v1::Record {
    let missed = v1::Missed {
        monitor_id: monitor.to_owned(),
        slot,
        reason: reason.into(),
        missed_at_us: micros(noticed),
        limited,
    };
    v1::Record {
        kind: Some(v1::record::Kind::Missed(missed)),
        ..Default::default()
    }
}

/// Builds the gap record that replaces lost records. Returns it with its sequence number, which is
/// the last one of the lost span.
pub(crate) fn gap(lost: delivery::Span, reason: v1::GapReason) -> (u64, v1::Record) {
    let last = lost.end.saturating_sub(1);
    let gap = v1::Gap {
        first_seq: lost.first,
        end_seq: last,
        reason: reason.into(),
        in_place: true,
    };
    let record = v1::Record {
        kind: Some(v1::record::Kind::Gap(gap)),
        ..Default::default()
    };
    (last, record)
}

/// Returns `true` if the record is a gap record.
pub(crate) fn is_gap(record: &v1::Record) -> bool {
    matches!(record.kind, Some(v1::record::Kind::Gap(_)))
}

/// Returns `true` for a failed outcome, a raw failure or an attestation. A full spool evicts these
/// last.
pub(crate) fn is_failure(record: &v1::Record) -> bool {
    use v1::record::Kind;
    match &record.kind {
        Some(Kind::Outcome(outcome)) => {
            let host = outcome.host.as_ref();
            outcome.kind() == v1::OutcomeKind::Failed
                || host.is_some_and(|host| host.raw_failure.is_some())
        }
        Some(Kind::Attestation(_)) => true,
        Some(
            Kind::Window(_)
            | Kind::Gap(_)
            | Kind::Missed(_)
            | Kind::SurfaceSeen(_)
            | Kind::SurfacePart(_),
        )
        | None => false,
    }
}

pub(crate) fn micros(duration: Duration) -> u64 {
    u64::try_from(duration.as_micros()).unwrap_or(u64::MAX)
}
