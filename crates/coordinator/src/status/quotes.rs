//! Removes the server's words from a probe's result when it arrives, so that no reader of results
//! needs a rule of its own.
//!
//! A description cannot be split into the probe's words and the server's. It is therefore either kept
//! whole, or replaced by one that is written from the result's codes.

use http::StatusCode;
use model::response::Captured;
use model::{CheckId, Class, Outcome, Reason, Report};
use rpc::{attach_response, convert, failure_parts, omit_quotes, v1};

use super::monitor_states::MonitorStates;

/// Takes the place of a check's finding.
const OMITTED: &str = "the finding is omitted, because it can quote the server";

/// Masks the server's secrets in a record. Also removes the server's words, unless the monitor is
/// known to capture responses.
pub(crate) fn screen_record(states: &MonitorStates, record: &mut v1::Record) {
    let Some(v1::record::Kind::Outcome(probe)) = &mut record.kind else {
        return;
    };
    rpc::mask_secrets(probe);

    // Most records have no text, and need no lock.
    let check = probe.result_check.as_ref();
    let has_text = probe.detail.is_some()
        || probe.failing_check.is_some()
        || check.is_some_and(|check| !check.errors.is_empty());
    if has_text && !states.captures_responses(&probe.monitor_id) {
        omit_from_record(probe);
    }
}

fn omit_from_record(record: &mut v1::ProbeOutcome) {
    if let Some(check) = &mut record.result_check {
        omit_quotes(check);
    }
    if let Some(check) = &mut record.failing_check
        && !check.finding.is_empty()
        && !is_about_network(check.id.parse().ok())
    {
        OMITTED.clone_into(&mut check.finding);
        check.names_clients = false;
    }

    let outcome = convert::outcome_from(record).ok();
    let status = record.detail.as_ref().map(|detail| detail.http_status);
    let status = status.and_then(|status| StatusCode::from_u16(status.try_into().ok()?).ok());
    if outcome
        .as_ref()
        .is_some_and(|outcome| is_own(outcome, status.is_some()))
    {
        if let Some(detail) = &mut record.detail {
            detail.response_json.clear();
        }
        return;
    }

    let check = record.failing_check.as_ref();
    let codes = Codes {
        status,
        rpc_code: failure_parts(record).and_then(|parts| parts.rpc_code),
        check: check.and_then(|check| check.id.parse().ok()),
    };
    if let Some(detail) = &mut record.detail {
        detail.text = outcome
            .as_ref()
            .and_then(|outcome| describe(outcome, codes))
            .unwrap_or_default();
        detail.response_json.clear();
        if let Some(parts) = &mut detail.failure {
            let reason = outcome.as_ref().and_then(Outcome::reason);
            parts.finding = reason
                .map(|reason| codes.finding(reason))
                .unwrap_or_default();
            parts.quote.clear();
        }
    }
    if let Some(Outcome::Failed(_)) = outcome {
        replace_response(record, codes.rpc_code);
    }
}

/// Gives a failed probe a response that has only the error code, and no request ID.
fn replace_response(record: &mut v1::ProbeOutcome, rpc_code: Option<i64>) {
    let response = Captured {
        rpc_code,
        body_note: Some("the monitor has `capture_response: false`".to_owned()),
        ..Captured::default()
    };
    attach_response(record, response);
    if let Some(responder) = &mut record.answerer {
        responder.edge_id.clear();
    }
}

/// Removes the server's words from the report of an on-demand probe.
pub(crate) fn omit_from_report(report: &mut Report) {
    let failed = report.failed_step();
    let status = failed.and_then(|step| StatusCode::from_u16(step.http_status?).ok());
    let codes = Codes {
        status,
        rpc_code: failed.and_then(|step| step.rpc_code),
        check: report.violations().first().map(|check| check.id),
    };
    replace_summary(&mut report.summary, &report.outcome, codes);
    for address in &mut report.addresses {
        replace_summary(&mut address.summary, &address.outcome, Codes::default());
    }
    if let Some(http3) = &mut report.http3 {
        replace_summary(&mut http3.summary, &http3.outcome, Codes::default());
    }

    for check in &mut report.checks {
        if check.detail.is_some() && !is_about_network(Some(check.id)) {
            check.detail = Some(OMITTED.to_owned());
        }
    }

    let screen = |detail: &mut Option<String>, reason: Option<Reason>, status: Option<u16>| {
        if !reason.is_some_and(|reason| precedes_response(reason, status.is_some())) {
            *detail = None;
        }
    };
    for step in &mut report.steps {
        screen(&mut step.detail, step.reason, step.http_status);
        step.quote = None;
    }
    if let Some(health) = &mut report.health {
        screen(&mut health.detail, health.reason, health.http_status);
    }
    if let Some(auth) = &mut report.auth {
        auth.detail = None;
        for exchange in &mut auth.exchanges {
            screen(&mut exchange.detail, exchange.reason, exchange.http_status);
        }
    }
}

fn replace_summary(summary: &mut String, outcome: &Outcome, codes: Codes) {
    if !is_own(outcome, codes.status.is_some())
        && let Some(description) = describe(outcome, codes)
    {
        *summary = description;
    }
}

/// Returns whether the description of an outcome has only the probe's own words.
fn is_own(outcome: &Outcome, has_response: bool) -> bool {
    match outcome {
        Outcome::Ok => false,
        Outcome::Degraded { checks } => checks.iter().all(|id| is_about_network(Some(*id))),
        Outcome::Failed(failure) => precedes_response(failure.reason, has_response),
        Outcome::Inconclusive { .. } => true,
    }
}

/// Returns whether a request failed in the network or in the agent, so that there is nothing to quote.
fn precedes_response(reason: Reason, has_response: bool) -> bool {
    !has_response && matches!(reason.class(), Class::Network | Class::Ours)
}

/// Returns whether a check's findings name only addresses, certificates and network errors.
fn is_about_network(check: Option<CheckId>) -> bool {
    matches!(check, Some(CheckId::NetAddresses | CheckId::NetCertExpiry))
}

/// What a failure's description retains, besides its step, phase and reason.
#[derive(Debug, Clone, Copy, Default)]
struct Codes {
    status: Option<StatusCode>,
    rpc_code: Option<i64>,
    check: Option<CheckId>,
}

impl Codes {
    fn finding(self, reason: Reason) -> String {
        let mut parts = Vec::new();
        if let Some(status) = self.status.filter(|status| !status.is_success()) {
            let phrase = status.canonical_reason().unwrap_or_default();
            parts.push(
                format!("{} {phrase}", status.as_u16())
                    .trim_end()
                    .to_owned(),
            );
        }
        parts.extend(self.rpc_code.map(|code| format!("JSON-RPC error {code}")));
        if reason == Reason::CheckViolated {
            parts.extend(self.check.map(|id| id.to_string()));
        }
        parts.join(", ")
    }
}

/// Describes a failed or degraded probe in the form of the probe's own summary.
fn describe(outcome: &Outcome, codes: Codes) -> Option<String> {
    match outcome {
        Outcome::Ok | Outcome::Inconclusive { .. } => None,
        Outcome::Degraded { checks } => {
            let ids = Vec::from_iter(checks.iter().map(|id| id.as_str()));
            Some(format!("degraded: {}", ids.join(", ")))
        }
        Outcome::Failed(failure) => {
            let start = format!(
                "{} failed in {}: {}",
                failure.step, failure.phase, failure.reason
            );
            let finding = codes.finding(failure.reason);
            if finding.is_empty() {
                return Some(start);
            }
            Some(format!("{start}: {finding}"))
        }
    }
}

#[cfg(test)]
mod tests {
    use model::{Failure, Phase, Step};

    use super::*;

    /// Returns a record as the oldest agents send it, without a response or a failing check.
    fn record(outcome: &Outcome, http_status: u32, text: &str) -> v1::ProbeOutcome {
        let mut record = v1::ProbeOutcome {
            detail: Some(v1::OutcomeDetail {
                text: text.to_owned(),
                http_status,
                ..Default::default()
            }),
            ..Default::default()
        };
        convert::outcome_into(outcome, &mut record);
        record
    }

    #[test]
    fn secrets_from_an_agent_that_does_not_mask_them_are_masked() {
        const ERROR: &str = "no postgres://app:hunter2@db, nor redis://:hunt…";
        let mut record = record(&Outcome::Ok, 500, ERROR);
        let response = Captured {
            headers: [("via".to_owned(), ERROR.to_owned())].into(),
            excerpt: ERROR.to_owned(),
            body: "no postgres://app:hunt".to_owned(),
            body_note: Some("shortened".to_owned()),
            ..Captured::default()
        };
        attach_response(&mut record, response);
        let parts = record
            .detail
            .as_mut()
            .unwrap()
            .failure
            .get_or_insert_default();
        parts.finding = ERROR.to_owned();
        parts.quote = ERROR.to_owned();
        record.failing_check.get_or_insert_default().finding = ERROR.to_owned();
        let host = record.host.get_or_insert_default();
        host.raw_failure.get_or_insert_default().text = ERROR.to_owned();
        record.result_check.get_or_insert_default().errors = vec![v1::ErrorResult {
            tool: "search".to_owned(),
            quote: ERROR.to_owned(),
            assertion_json: format!(r#"{{"not_contains":"{ERROR}"}}"#),
        }];

        rpc::mask_secrets(&mut record);
        let response = rpc::response_of(&record).unwrap();
        assert_eq!(response.body, "no postgres://app:[redacted]");
        record.detail.as_mut().unwrap().response_json.clear();
        let kept = format!("{record:?} {response:?}");
        assert!(!kept.contains("hunt") && kept.contains("@db"), "{kept}");
    }

    #[test]
    fn failure_keeps_its_codes_and_a_network_error() {
        for (reason, status, finding, kept) in [
            (Reason::TcpRefused, 0, ": refused", ": refused"),
            (Reason::ToolOutputInvalid, 200, ": $.a is \"salary\"", ""),
            (Reason::CheckViolated, 0, ": health.expected: salary", ""),
            (
                Reason::Server5xx,
                500,
                ": 500 Internal Server Error, JSON-RPC error -32603: salary",
                ": 500 Internal Server Error, JSON-RPC error -32603",
            ),
        ] {
            let outcome = Outcome::Failed(Failure {
                step: Step::Ping,
                phase: Phase::Wait,
                reason,
            });
            let start = format!("ping failed in wait: {reason}");
            let sent = record(&outcome, status, &format!("{start}{finding}"));
            let mut sent = v1::Record {
                kind: Some(v1::record::Kind::Outcome(sent)),
                ..Default::default()
            };
            rpc::upgrade(&mut sent);
            let Some(v1::record::Kind::Outcome(mut record)) = sent.kind else {
                unreachable!()
            };

            // A replay screens a stored record again.
            for _ in 0..2 {
                omit_from_record(&mut record);
                assert_eq!(
                    record.detail.as_ref().unwrap().text,
                    format!("{start}{kept}")
                );
                let finding = &failure_parts(&record).unwrap().finding;
                assert_eq!(finding, kept.trim_start_matches(": "));
                assert!(!format!("{record:?}").contains("salary"));
            }
        }
    }

    #[test]
    fn note_and_finding_of_an_older_agent_are_omitted() {
        let checks = vec![CheckId::CallExpected];
        for (outcome, check) in [
            (Outcome::Ok, None),
            (Outcome::Degraded { checks }, Some("call.expected")),
        ] {
            let summary = "degraded (8 of 9 checks); The check call.expected fails: salary";
            let mut stored = v1::Record {
                kind: Some(v1::record::Kind::Outcome(record(&outcome, 0, summary))),
                ..Default::default()
            };
            rpc::upgrade(&mut stored);
            let Some(v1::record::Kind::Outcome(mut record)) = stored.kind else {
                unreachable!("an upgrade keeps the kind");
            };

            omit_from_record(&mut record);
            assert!(!format!("{record:?}").contains("salary"));
            assert_eq!(record.failing_check.map(|check| check.id).as_deref(), check);
        }
    }
}
