//! `Origin` values that the server must accept or reject.

use super::*;

fn plan_with_origins(accepted: &[&str], refused: &[&str]) -> Plan {
    let mut plan = plan();
    let origin = json!({ "accepted": accepted, "refused": refused });
    plan.expect = serde_json::from_value(json!({ "origin": origin })).unwrap();
    plan
}

fn origin(request: &Request) -> Option<&str> {
    request.headers.get("origin").and_then(|v| v.to_str().ok())
}

const OWN: &str = "https://app.example";
const EVIL: &str = "https://evil.example";

/// Responds with 403 to an invalid origin (2026-07-28 transports/streamable-http, "Security
/// Warning").
fn check_origin(request: &Request, serve: fn(&Request) -> Action) -> Action {
    match origin(request) {
        None | Some(OWN) => serve(request),
        Some(_) => Action::Head(403, &[]),
    }
}

#[test]
fn origins_are_tried_with_the_cheapest_request_of_the_era() {
    let modern = run(known_modern(plan_with_origins(&[OWN], &[EVIL])), |r| {
        check_origin(r, modern)
    });
    assert_eq!(modern.outcome, Outcome::Ok, "{:#?}", modern.findings);
    let sent = [
        "server/discover",
        "tools/list",
        "server/discover",
        "server/discover",
    ];
    assert_eq!(modern.sent(), sent);
    let origins: Vec<_> = modern.requests.iter().map(origin).collect();
    assert_eq!(origins, [None, None, Some(OWN), Some(EVIL)]);
    assert_eq!(modern.steps()[2..], ["origin", "origin"]);
    let legacy = run(plan_with_origins(&[OWN], &[EVIL]), |r| {
        check_origin(r, legacy)
    });
    assert_eq!(legacy.outcome, Outcome::Ok, "{:#?}", legacy.findings);
    assert_eq!(legacy.sent()[6..], ["ping", "ping", "DELETE"]);
    let rows = legacy.findings.examined(&[].into());
    assert!(
        rows.iter()
            .any(|(row, _)| row.id == CheckId::OriginExpected)
    );
}

#[test]
fn wrongly_handled_origin_fails_unless_severity_is_lowered() {
    let lax = run(plan_with_origins(&[OWN], &[EVIL]), modern);
    assert_eq!(lax.failure(), (Step::Origin, Reason::CheckViolated));
    assert_eq!(lax.violated(), ["origin.expected"]);
    let rejects_all = |request: &Request| match origin(request) {
        Some(_) => Action::Head(403, &[]),
        None => modern(request),
    };
    let too_strict = run(plan_with_origins(&[OWN], &[EVIL]), rejects_all);
    assert_eq!(too_strict.failure(), (Step::Origin, Reason::CheckViolated));
    let mut plan = plan_with_origins(&[], &[EVIL]);
    plan.severities
        .insert(CheckId::OriginExpected, Severity::Degrade);
    let checks = vec![CheckId::OriginExpected];
    assert_eq!(run(plan, modern).outcome, Outcome::Degraded { checks });
}

#[test]
fn evaluates_resets_errors_and_html_in_origin_trials() {
    let resets = |request: &Request| match origin(request) {
        Some(_) => Action::Reset,
        None => modern(request),
    };
    let must_reject = run(plan_with_origins(&[], &[EVIL]), resets);
    assert_eq!(
        (must_reject.outcome, must_reject.findings.failure),
        (Outcome::Ok, None)
    );
    let must_accept = run(plan_with_origins(&[OWN], &[]), resets);
    assert_eq!(must_accept.failure(), (Step::Origin, Reason::CheckViolated));
    let returns_error = |request: &Request| match origin(request) {
        Some(_) => Action::Json(200, err(request, -32000, json!(null))),
        None => modern(request),
    };
    let must_accept = run(plan_with_origins(&[OWN], &[]), returns_error);
    assert_eq!(must_accept.failure(), (Step::Origin, Reason::CheckViolated));
    let served = run(plan_with_origins(&[], &[EVIL]), |request| {
        match origin(request) {
            Some(_) => Action::Text(200, "text/html", "<html>"),
            None => modern(request),
        }
    });
    assert_eq!(served.failure(), (Step::Origin, Reason::CheckViolated));
}

/// A rate limit during the origin trials also skips the strict profile.
#[test]
fn rate_limit_stops_all_remaining_trials() {
    let mut plan = plan_with_origins(&[OWN], &[EVIL]);
    plan.profile = model::Profile::Strict;
    let run = run(known_modern(plan), |request| match origin(request) {
        Some(_) => Action::Head(429, &[("retry-after", "9")]),
        None => modern(request),
    });
    assert_eq!(run.outcome, Outcome::Ok);
    assert_eq!(run.requests.len(), 3);
    assert_eq!(run.findings.retry_after, Some(9));
}

/// With HTTP+SSE, a 202 counts as accepted, because the response arrives on another stream.
#[test]
fn http_sse_origin_trial_uses_only_the_status() {
    let table = [(EVIL, 202, true), (EVIL, 403, false)];
    for (refused, status, fails) in table {
        let run = run(plan_with_origins(&[], &[refused]), |request| {
            let on_stream = |result: Value| {
                let message = ok(request, result);
                Action::OnStream(format!("event: message\ndata: {message}\n\n"))
            };
            match (request.url.path(), name_of(request).as_str()) {
                ("/mcp", "GET") => Action::Open("event: endpoint\ndata: /message\n\n"),
                ("/mcp", _) => Action::Head(404, &[]),
                _ if origin(request).is_some() => Action::Head(status, &[]),
                (_, "initialize") => on_stream(json!({ "protocolVersion": "2024-11-05",
                    "capabilities": {}, "serverInfo": { "name": "old", "version": "1" } })),
                (_, "ping") => on_stream(json!({})),
                _ => Action::Head(202, &[]),
            }
        });
        let failed = matches!(run.outcome, Outcome::Failed(_));
        assert_eq!(failed, fails, "{status}: {:#?}", run.findings);
        assert_eq!(run.steps().last(), Some(&"origin"));
    }
}
