//! Carries the response to a failed probe in an outcome record.

use model::mask;
use model::response::{self, Captured};

use crate::v1;

/// Maximum size of a response as JSON. The rest of a record fits into the other half of its limit.
const MAX_JSON_BYTES: usize = crate::limits::MAX_RECORD_BYTES / 2;

/// Adds a response to the record of a failed probe.
pub fn attach_response(record: &mut v1::ProbeOutcome, mut captured: Captured) {
    let encode = |captured: &Captured| serde_json::to_string(captured).unwrap_or_default();
    let excess = encode(&captured).len().saturating_sub(MAX_JSON_BYTES);
    let max = captured.body.len().saturating_sub(excess);
    response::shorten(&mut captured.body, &mut captured.body_note, max);
    if let Some(detail) = &mut record.detail {
        detail.response_json = encode(&captured);
    }
}

/// Returns the response in a record, escaped and within its limits.
#[must_use]
pub fn response_of(record: &v1::ProbeOutcome) -> Option<Captured> {
    let captured: Captured = serde_json::from_str(&record.detail.as_ref()?.response_json).ok()?;
    Some(captured.bounded())
}

/// Masks the server's secrets in a record, which agents of 0.10.0 do not. [`response_of`] masks the response.
pub fn mask_secrets(record: &mut v1::ProbeOutcome) {
    let detail = record.detail.iter_mut().flat_map(|detail| {
        let parts = detail.failure.as_deref_mut().into_iter();
        let parts = parts.flat_map(|parts| [&mut parts.finding, &mut parts.quote]);
        parts.chain([&mut detail.text])
    });
    let finding = record.failing_check.iter_mut().map(|it| &mut it.finding);
    let raw_failure = record
        .host
        .iter_mut()
        .flat_map(|host| &mut host.raw_failure);
    let raw_failure = raw_failure.map(|failure| &mut failure.text);
    detail
        .chain(finding)
        .chain(raw_failure)
        .for_each(mask::in_place);
    if let Some(check) = &mut record.result_check {
        crate::result_check::mask_quotes(check);
    }
}

/// Returns a copy of a record without its response and quoted results, or `None` if it has none.
#[must_use]
pub fn without_response(record: &v1::Record) -> Option<v1::Record> {
    let Some(v1::record::Kind::Outcome(outcome)) = &record.kind else {
        return None;
    };
    let has_response = outcome
        .detail
        .as_ref()
        .is_some_and(|detail| !detail.response_json.is_empty());
    let has_quote = outcome
        .result_check
        .as_ref()
        .is_some_and(|check| !check.errors.is_empty());
    if !has_response && !has_quote {
        return None;
    }

    let mut outcome = outcome.clone();
    if let Some(detail) = &mut outcome.detail {
        detail.response_json.clear();
    }
    if let Some(check) = &mut outcome.result_check {
        crate::result_check::omit_quotes(check);
    }
    Some(v1::Record {
        kind: Some(v1::record::Kind::Outcome(outcome)),
        other_boot_id: record.other_boot_id.clone(),
    })
}

/// Returns what a failed probe found, as the agent has sent it.
#[must_use]
pub fn failure_parts(record: &v1::ProbeOutcome) -> Option<&v1::FailureParts> {
    record.detail.as_ref()?.failure.as_deref()
}

/// Returns a number that is equal for probes that fail in the same way. It does not depend on the
/// attached response, which most records omit.
#[must_use]
pub fn failure_key(record: &v1::ProbeOutcome) -> u64 {
    // Agents start with different requests, depending on what they know about the server.
    let is_first = [v1::Step::Discover, v1::Step::Stream].contains(&record.failed_step());
    let step = if is_first {
        v1::Step::Initialize
    } else {
        record.failed_step()
    };
    let status = record.detail.as_ref().map_or(0, |it| it.http_status);
    let (reason, step, tool) = (record.reason, i32::from(step), &record.failed_tool);
    let words = match failure_parts(record) {
        Some(parts) if status != 0 => &parts.finding,
        Some(_) | None => "",
    };
    response::fingerprint(&format!("{reason} {step} {status} {tool}"), words)
}
