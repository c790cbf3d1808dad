//! Validates an agent's response as untrusted input. It is shown to users and affects no verdict.

use model::regional::{Absence, NoReport};
use model::{Report, TargetUrl};
use rpc::v1::OnDemandRefusalReason as RefusalReason;
use rpc::v1::on_demand_result::Result as AgentResult;
use rpc::{limits, v1};
use serde_json::Value;

/// Length of the longest string that a genuine agent puts in a report, such as a certificate
/// subject or an error detail.
const MAX_TEXT_CHARS: usize = 4096;

/// Returns the report about `url` in an agent's response, or the reason why there is none.
pub(super) fn read(answer: v1::OnDemandResult, url: &TargetUrl) -> Result<Report, NoReport> {
    match answer.result {
        Some(AgentResult::ReportJson(json)) => report(&json, url),
        Some(AgentResult::Refusal(refusal)) => Err(refused(&refusal)),
        None => Err(bad_report("the agent's response is empty")),
    }
}

fn bad_report(detail: impl Into<String>) -> NoReport {
    NoReport::new(Absence::BadReport, detail)
}

fn report(json: &[u8], url: &TargetUrl) -> Result<Report, NoReport> {
    if json.len() > limits::MAX_REPORT_BYTES {
        return Err(bad_report(format!(
            "the agent's report is too large ({} bytes)",
            json.len()
        )));
    }
    let mut report: Report = serde_json::from_slice(json).map_err(|error| {
        let what = model::text::line(&error.to_string(), 200);
        bad_report(format!(
            "failed to parse the agent's report: {what}; run the same release on the agent and \
             the coordinator"
        ))
    })?;
    if report.url != *url {
        return Err(bad_report("the agent's report is for a different target"));
    }
    rpc::upgrade_steps(&mut report.steps);
    // Agents of 0.10.0 do not mask them.
    report.quotes_mut().for_each(model::mask::in_place);
    escaped(&report).ok_or_else(|| bad_report("failed to escape the text in the agent's report"))
}

/// Returns the report with every string escaped for display. The probe already escapes text from
/// targets, but the coordinator cannot verify that an agent runs the genuine probe.
fn escaped(report: &Report) -> Option<Report> {
    let mut value = serde_json::to_value(report).ok()?;
    escape(&mut value);
    serde_json::from_value(value).ok()
}

fn escape(value: &mut Value) {
    match value {
        Value::String(text) => *text = model::text::line(text, MAX_TEXT_CHARS),
        Value::Array(items) => items.iter_mut().for_each(escape),
        // The keys in a report come from fixed sets, so they need no escaping.
        Value::Object(fields) => fields.values_mut().for_each(escape),
        Value::Null | Value::Bool(_) | Value::Number(_) => {}
    }
}

fn refused(refusal: &v1::OnDemandRefusal) -> NoReport {
    let reason = match refusal.reason() {
        RefusalReason::Busy => Absence::Busy,
        RefusalReason::Held => Absence::Held,
        RefusalReason::Rejected => Absence::Rejected,
        RefusalReason::Draining => Absence::Draining,
        RefusalReason::NoReport | RefusalReason::Unspecified => Absence::BadReport,
    };
    let mut no_report = NoReport::new(
        reason,
        model::text::line(&refusal.detail, limits::MAX_TEXT_BYTES),
    );
    if reason == Absence::Held {
        // Round up, because a retry that comes slightly too early would be refused again.
        no_report.retry_after_seconds = Some(u64::from(refusal.retry_after_ms).div_ceil(1000));
    }
    no_report
}

#[cfg(test)]
mod tests;
