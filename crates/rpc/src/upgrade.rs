//! Brings a result that an earlier release wrote into today's form.
//!
//! The store keeps results for up to a year, and an agent's spool survives its upgrade. Both can
//! therefore hold results of any release. The spellings here are theirs, and must not change.

use model::report::StepReport;
use model::response;
use prost::{DecodeError, Message as _};

use crate::v1;

/// Decodes a stored record, and upgrades it.
///
/// # Errors
/// Fails if the bytes are corrupt.
pub fn decode_stored(bytes: &[u8]) -> Result<v1::Record, DecodeError> {
    let mut record = v1::Record::decode(bytes)?;
    upgrade(&mut record);
    Ok(record)
}

/// Fills in the fields that an earlier release stated only in a text. A field that is set stays.
pub fn upgrade(record: &mut v1::Record) {
    let Some(v1::record::Kind::Outcome(probe)) = &mut record.kind else {
        return;
    };

    // Up to 0.4.0.
    if probe.certificate_lifetime_seconds.is_none() {
        let seconds = probe.credential.strip_prefix("certificate_lifetime=");
        probe.certificate_lifetime_seconds = seconds.and_then(|seconds| seconds.parse().ok());
    }

    let Some(detail) = &probe.detail else {
        return;
    };
    // Up to 0.4.0.
    if probe.states_quota.is_none() && detail.text.contains("(this client's quota)") {
        probe.states_quota = Some(true);
    }
    // Up to 0.10.0.
    if probe.is_browser_challenge.is_none()
        && probe.reason() == v1::Reason::WafChallenge
        && detail.text.contains("sent a browser challenge")
    {
        probe.is_browser_challenge = Some(true);
    }
    // Up to 0.5.0.
    if probe.failing_check.is_none() && probe.kind() == v1::OutcomeKind::Degraded {
        probe.failing_check = failing_check(&detail.text, &probe.degraded_checks);
    }
    // Release 0.1.0 reported a 503 with `Retry-After` as a rate limit.
    if probe.reason() == v1::Reason::RateLimited && detail.http_status == 503 {
        probe.set_reason(v1::Reason::Upstream5xx);
        probe.set_reason_class(v1::ReasonClass::Http);
    }
    // Up to 0.10.0.
    let (kind, reason) = (probe.kind(), probe.reason());
    if let Some(detail) = &mut probe.detail
        && detail.failure.is_none()
        && kind == v1::OutcomeKind::Failed
    {
        detail.failure = Some(Box::new(failure_parts(detail, reason)));
    }
}

/// Fills in a tool's words, which the report of an agent of 0.10.0 has only in a step's detail.
pub fn upgrade_steps(steps: &mut [StepReport]) {
    for step in steps {
        if step.reason == Some(model::Reason::ToolError) && step.quote.is_none() {
            let parts = step
                .detail
                .as_ref()
                .and_then(|it| it.split_once("isError: "));
            step.quote = parts.map(|(_, words)| words.to_owned());
        }
    }
}

/// Splits a text of the form `STEP failed in PHASE: REASON: [call N of M: ]PROBLEM[: QUOTE]`.
fn failure_parts(detail: &v1::OutcomeDetail, reason: v1::Reason) -> v1::FailureParts {
    // A part could otherwise start or end within a secret, which would then not be recognised.
    let mut text = detail.text.clone();
    model::mask::in_place(&mut text);
    let finding = text.splitn(3, ": ").nth(2).unwrap_or_default();
    let finding = without_result(finding, detail.http_status, reason);
    let call = finding.strip_prefix("call ").and_then(|rest| {
        let (number, count) = rest.split_once(": ")?.0.split_once(" of ")?;
        number.parse().ok().zip(count.parse().ok())
    });
    let (call_number, call_count) = call.unwrap_or_default();

    let parts: Vec<&str> = finding.split(": ").collect();
    let code_of = |part: &&str| {
        part.rsplit(", ")
            .next()?
            .strip_prefix("JSON-RPC error ")?
            .parse()
            .ok()
    };
    let rpc_code = parts.iter().take(3).find_map(code_of);
    let is_status = |part: &str| {
        part.split_once(' ')
            .is_some_and(|(code, _)| code.parse::<u16>().is_ok())
    };
    let introduces_quote = |part: &&str| match rpc_code {
        Some(_) => part.contains("JSON-RPC error "),
        None => *part == "isError" || is_status(part),
    };
    let start = parts.iter().take(3).position(introduces_quote);
    let quote = start.map_or_else(String::new, |at| match parts[at + 1..].join(": ") {
        words if parts[at] == "isError" => words,
        body => response::excerpt(&body),
    });
    v1::FailureParts {
        finding: finding.to_owned(),
        quote,
        rpc_code,
        call_number,
        call_count,
    }
}

/// Cuts the quoted body off a probe's description if it is a mislabelled or broken result.
fn without_result(finding: &str, status: u32, reason: v1::Reason) -> &str {
    let number = finding
        .split_once(": ")
        .filter(|it| it.0.starts_with("call "));
    let rest = number.map_or(finding, |it| it.1);
    // A problem can name a member, as in "(missing `jsonrpc: "2.0"`)".
    let mut is_in_code = false;
    let end = rest.char_indices().find(|&(at, character)| {
        is_in_code ^= character == '`';
        !is_in_code && rest[at..].starts_with(": ")
    });
    let Some((problem, quote)) = end.map(|(at, _)| rest.split_at(at)) else {
        return finding;
    };
    // These quote an error or an expectation instead of the body.
    let is_explained = matches!(
        reason,
        v1::Reason::ToolError | v1::Reason::ToolOutputInvalid
    ) || problem.contains("JSON-RPC error ");
    if matches!(status, 200..=299) && response::has_result(quote) && !is_explained {
        &finding[..finding.len() - rest.len() + problem.len()]
    } else {
        finding
    }
}

/// Reads the cause at the end of a degraded probe's summary.
fn failing_check(summary: &str, degraded_checks: &[String]) -> Option<v1::FailingCheck> {
    let (_, cause) = summary.split_once("); ")?;
    let named = cause.strip_prefix("The check ");
    let named = named.and_then(|rest| rest.split_once(" fails: "));
    let first_id = degraded_checks.first().map_or("", String::as_str);
    let (id, finding) = named.unwrap_or((first_id, cause));
    Some(v1::FailingCheck {
        id: id.to_owned(),
        finding: finding.to_owned(),
        names_clients: named.is_none(),
    })
}

#[cfg(test)]
mod tests {
    use model::{Failure, Outcome, Phase, Reason, Step};

    use super::*;
    use crate::convert::{outcome_from, outcome_into};

    fn probe(text: &str, http_status: u32) -> v1::ProbeOutcome {
        v1::ProbeOutcome {
            detail: Some(v1::OutcomeDetail {
                text: text.to_owned(),
                http_status,
                ..Default::default()
            }),
            ..Default::default()
        }
    }

    fn stored(probe: v1::ProbeOutcome) -> v1::ProbeOutcome {
        let record = v1::Record {
            kind: Some(v1::record::Kind::Outcome(probe)),
            ..Default::default()
        };
        match decode_stored(&record.encode_to_vec()).unwrap().kind {
            Some(v1::record::Kind::Outcome(probe)) => probe,
            other => panic!("{other:?}"),
        }
    }

    #[test]
    fn the_quota_is_read_from_the_text_only_without_the_field() {
        for (field, text, expected) in [
            (None, "429", false),
            (None, "429 (this client's quota)", true),
            (Some(true), "429", true),
            (Some(false), "429 (this client's quota)", false),
        ] {
            let mut probe = probe(text, 429);
            probe.states_quota = field;
            assert_eq!(stored(probe).states_quota(), expected, "{field:?} {text}");
        }
    }

    #[test]
    fn a_browser_challenge_is_read_from_the_text_only_without_the_field() {
        use v1::Reason::{Forbidden, WafChallenge};
        let challenge =
            "429 Too Many Requests, Vercel sent a browser challenge; exempt this client";
        for (reason, field, text, expected) in [
            (WafChallenge, None, "403 Forbidden: blocked", false),
            (WafChallenge, None, challenge, true),
            (WafChallenge, Some(true), "403 Forbidden", true),
            (WafChallenge, Some(false), challenge, false),
            (Forbidden, None, challenge, false),
        ] {
            let mut probe = probe(text, 403);
            probe.set_reason(reason);
            probe.is_browser_challenge = field;
            assert_eq!(
                stored(probe).is_browser_challenge(),
                expected,
                "{field:?} {text}"
            );
        }
    }

    #[test]
    fn the_lifetime_is_read_from_the_text_only_without_the_field() {
        for (field, text, expected) in [
            (None, "", None),
            (None, "certificate_lifetime=60", Some(60)),
            (Some(90), "certificate_lifetime=60", Some(90)),
        ] {
            let probe = v1::ProbeOutcome {
                certificate_lifetime_seconds: field,
                credential: text.to_owned(),
                ..Default::default()
            };
            assert_eq!(stored(probe).certificate_lifetime_seconds, expected);
        }
    }

    #[test]
    fn the_failing_check_is_read_from_the_text_only_without_the_field() {
        for (id, names_clients, sentence) in [
            ("tools.schema", false, "The check tools.schema fails: a: b"),
            ("era.answered", true, "a: b"),
        ] {
            let mut probe = probe(
                &format!("degraded in 3 ms: {id} (8 of 9 checks); {sentence}"),
                0,
            );
            probe.set_kind(v1::OutcomeKind::Degraded);
            probe.degraded_checks = vec![id.to_owned()];
            let expected = v1::FailingCheck {
                id: id.to_owned(),
                finding: "a: b".to_owned(),
                names_clients,
            };
            assert_eq!(stored(probe.clone()).failing_check, Some(expected));

            probe.failing_check = Some(v1::FailingCheck::default());
            assert_eq!(stored(probe.clone()), probe);
        }
    }

    #[test]
    fn a_503_that_was_reported_as_a_rate_limit_is_a_failure() {
        use Reason::{RateLimited, Upstream5xx};
        let failed = |reason| {
            Outcome::Failed(Failure {
                step: Step::Initialize,
                phase: Phase::Wait,
                reason,
            })
        };
        for (http_status, expected) in [(503, Upstream5xx), (429, RateLimited), (0, RateLimited)] {
            let [mut reported, mut today] = [probe("", http_status), probe("", http_status)];
            outcome_into(&failed(RateLimited), &mut reported);
            outcome_into(&failed(expected), &mut today);
            today.detail.as_mut().unwrap().failure = Some(Box::default());
            assert_eq!(stored(reported), today, "{http_status}");
            assert_eq!(outcome_from(&today).unwrap().reason(), Some(expected));
        }
    }

    fn parts_of(finding: &str, http_status: u32, reason: v1::Reason) -> v1::FailureParts {
        let text = format!("tools_call failed in wait: a_reason: {finding}");
        failure_parts(
            &v1::OutcomeDetail {
                text,
                http_status,
                ..Default::default()
            },
            reason,
        )
    }

    #[test]
    fn finds_the_servers_words_in_the_description_of_an_older_agent() {
        for (finding, code, words) in [
            (
                "500 Internal Server Error, text/plain: db: no slots",
                None,
                "db: no slots",
            ),
            (
                "502 Bad Gateway, text/html: <html> <head><title>502 Bad Gateway</title></he…",
                None,
                "502 Bad Gateway",
            ),
            ("JSON-RPC error -32603: no slots", Some(-32603), "no slots"),
            (
                "400 Bad Request, JSON-RPC error -32600: no",
                Some(-32600),
                "no",
            ),
            ("call 2 of 3: isError: no quota", None, "no quota"),
            (
                r#"isError: {"error":"down","id":7}"#,
                None,
                r#"{"error":"down","id":7}"#,
            ),
            ("503 Service Unavailable", None, ""),
            ("127.0.0.1:9: Connection refused", None, ""),
        ] {
            let quoted = parts_of(finding, 500, v1::Reason::ToolError);
            assert_eq!(
                (quoted.rpc_code, &*quoted.quote),
                (code, words),
                "{finding}"
            );
        }
    }

    #[test]
    fn finds_a_tools_words_in_the_report_of_an_older_agent() {
        let mut steps = [Reason::ToolError, Reason::McpRpcError].map(|reason| StepReport {
            reason: Some(reason),
            detail: Some("call 2 of 3: isError: db: no slots".to_owned()),
            ..StepReport::unsent(Step::ToolsCall)
        });
        upgrade_steps(&mut steps);
        let quotes = steps.each_ref().map(|step| step.quote.as_deref());
        assert_eq!(quotes, [Some("db: no slots"), None]);
    }

    #[test]
    fn a_quoted_result_is_dropped_and_an_error_is_not() {
        let (mislabelled, invalid) = (v1::Reason::McpWrongContentType, v1::Reason::McpJsonInvalid);
        for (status, reason, problem, is_dropped) in [
            (200, mislabelled, "200 OK, text/plain", true),
            (200, mislabelled, "call 2 of 3: 200 OK, text/plain", true),
            (200, invalid, "the body is not valid JSON (20 bytes)", true),
            (200, invalid, "not JSON-RPC (missing `jsonrpc: 2.0`)", true),
            (
                500,
                v1::Reason::Server5xx,
                "500 Internal Server Error",
                false,
            ),
            (200, v1::Reason::ToolError, "isError", false),
        ] {
            let finding = format!(r#"{problem}: {{"id": 1, "result": {{"pay": 7"#);
            let kept = parts_of(&finding, status, reason);
            assert_eq!(kept.finding, if is_dropped { problem } else { &finding });
            assert_eq!(kept.quote.is_empty(), is_dropped, "{kept:?}");
            let call = if problem.starts_with("call ") {
                (2, 3)
            } else {
                (0, 0)
            };
            assert_eq!((kept.call_number, kept.call_count), call);
        }
    }
}
