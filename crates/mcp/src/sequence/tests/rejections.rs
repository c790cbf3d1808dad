//! Rejections, error pages, redirects and other responses that are not MCP.

use proptest::prelude::*;

use super::*;

#[test]
fn authentication_and_rate_limit_errors_end_the_probe() {
    const BEARER: &[(&str, &str)] = &[(
        "www-authenticate",
        "Bearer resource_metadata=\"https://h/.well-known/x\"",
    )];
    let denied = run(plan(), |_| Action::Head(401, BEARER));
    assert_eq!(denied.failure(), (Step::Discover, Reason::AuthRequired));
    // The probe tries the other era once and then stops.
    assert_eq!(denied.sent(), ["initialize", "server/discover"]);
    let mut with_credential = plan();
    with_credential.has_credential = true;
    assert_eq!(
        run(with_credential, |_| Action::Head(401, BEARER)).failure(),
        (Step::Discover, Reason::AuthTokenRejected)
    );
    let malformed = run(plan(), |_| Action::Head(401, &[]));
    assert_eq!(malformed.failure(), (Step::Discover, Reason::AuthMalformed));
    assert_eq!(malformed.violated(), ["http.status", "auth.challenge"]);
    let limited = run(plan(), |_| Action::Head(429, &[("retry-after", "17")]));
    assert_eq!(limited.failure(), (Step::Initialize, Reason::RateLimited));
    assert_eq!(limited.findings.retry_after, Some(17));
}

/// AWS WAF sends these responses to frequent clients that have no browser token.
#[test]
fn recognizes_aws_waf_challenges() {
    const CHALLENGE: &[(&str, &str)] = &[("x-amzn-waf-action", "challenge")];
    const CAPTCHA: &[(&str, &str)] = &[("x-amzn-waf-action", "captcha")];
    for (status, headers) in [(202, CHALLENGE), (405, CAPTCHA), (403, CHALLENGE)] {
        let run = run(plan(), |_| Action::Head(status, headers));
        assert_eq!(
            run.failure(),
            (Step::Discover, Reason::WafChallenge),
            "{status}"
        );
    }
}

/// Clients do not need `ping` to connect, and not every server implements it.
#[test]
fn server_without_ping_is_ok() {
    let unknown = json!({ "error": "Unknown method" });
    for action in [Action::Json(400, unknown), Action::Head(202, &[])] {
        let mut action = Some(action);
        let run = run(plan(), |request| match name_of(request).as_str() {
            "ping" => action.take().unwrap(),
            _ => legacy(request),
        });
        assert_eq!(run.outcome, Outcome::Ok, "{:#?}", run.findings);
        assert!(run.violated().contains(&"ping.ok"));
    }
}

/// Varnish sends `Retry-After: 5` with its error page whenever the backend is down.
#[test]
fn proxy_error_page_is_not_a_rate_limit() {
    const PAGE: &[(&str, &str)] = &[("retry-after", "5"), ("content-type", "text/html")];
    let mut stream = plan();
    stream.known = Some(EraRecord {
        revision: Revision::V2024_11_05,
        transport: Transport::HttpSse,
    });
    for plan in [plan(), stream] {
        let run = run(plan, |_| Action::Head(503, PAGE));
        assert_eq!(run.failure().1, Reason::Upstream5xx);
    }
}

#[test]
fn tolerates_denied_discover_or_ping() {
    let denying = |denied: &'static str, status: u16| {
        move |request: &Request| match name_of(request).as_str() {
            name if name == denied => Action::Head(status, &[]),
            _ => legacy(request),
        }
    };
    for status in [401, 403] {
        let discover = run(plan(), denying("server/discover", status));
        assert_eq!(discover.outcome, Outcome::Ok, "{:#?}", discover.findings);
        assert_eq!(discover.findings.era, Some(Era::Legacy));
        let ping = run(plan(), denying("ping", status));
        assert_eq!(ping.outcome, Outcome::Ok, "{:#?}", ping.findings);
        assert!(ping.violated().contains(&"ping.ok"));
        // Clients need `tools/list`, so denying it fails the probe.
        let list = run(plan(), denying("tools/list", status));
        assert_eq!(list.failure().0, Step::ToolsList);
    }
}

#[test]
fn refusal_of_discover_alone_is_a_note_and_does_not_blame_the_credential() {
    let modern = EraRecord {
        revision: Revision::NEWEST_MODERN,
        transport: Transport::StreamableHttp,
    };
    for (status, known) in [(401, None), (403, None), (401, Some(modern))] {
        let mut plan = plan();
        (plan.has_credential, plan.known) = (true, known);
        let run = run(plan, |request| match name_of(request).as_str() {
            "server/discover" => Action::Head(status, &[]),
            _ => legacy(request),
        });
        assert_eq!(run.outcome, Outcome::Ok, "{status}");
        assert_eq!(run.violated(), ["era.answered"]);
    }
}

/// The denial is reported even if the legacy handshake returns 404.
#[test]
fn denied_discover_does_not_fall_back_to_http_sse() {
    let run = run(known_modern(plan()), |request| {
        match name_of(request).as_str() {
            "server/discover" => Action::Head(403, &[]),
            _ => Action::Head(404, &[]),
        }
    });
    assert_eq!(run.failure(), (Step::Discover, Reason::Forbidden));
    assert_eq!(run.sent(), ["server/discover", "initialize"]);
}

/// Otherwise authentication on `server/discover` alone would hide every outage of the server.
#[test]
fn reports_server_failure_after_denied_discover() {
    let failure_with = |action: fn() -> Action| {
        let run = run(plan(), |request| match name_of(request).as_str() {
            "server/discover" => Action::Head(401, &[]),
            _ => action(),
        });
        run.failure()
    };
    let table: [(fn() -> Action, Reason); 3] = [
        (|| Action::Head(502, &[]), Reason::Upstream5xx),
        (|| Action::Hang, Reason::HttpTimeoutHeaders),
        (|| Action::Head(429, &[]), Reason::RateLimited),
    ];
    for (action, reason) in table {
        assert_eq!(failure_with(action), (Step::Initialize, reason));
    }
    let login = || Action::Text(200, "text/html", "<!doctype html><title>Login");
    assert_eq!(failure_with(login), (Step::Discover, Reason::AuthMalformed));
    assert_eq!(
        failure_with(|| Action::Reset),
        (Step::Discover, Reason::AuthMalformed)
    );
}

/// A result confirms the legacy era, so the failure of `server/discover` is irrelevant.
#[test]
fn reports_invalid_initialize_result_instead_of_discover_failure() {
    let run = run(plan(), |request| match name_of(request).as_str() {
        "server/discover" => Action::Head(500, &[]),
        "initialize" => Action::Json(
            200,
            ok(
                request,
                json!({ "protocolVersion": "2025-06-18", "capabilities": { "tools": [] },
                    "serverInfo": { "name": "x", "version": "1" } }),
            ),
        ),
        _ => legacy(request),
    });
    assert_eq!(
        run.failure(),
        (Step::Initialize, Reason::McpSchemaViolation)
    );
}

#[test]
fn error_status_with_endless_body_is_classified_by_its_head() {
    let run = run(plan(), |_| Action::OpenWith(401));
    assert_eq!(run.failure(), (Step::Discover, Reason::AuthMalformed));
    let took = run.findings.steps[0].total_us;
    assert!(
        took < 2_000_000,
        "should wait for the body grace period, not the step timeout: {took}"
    );
}

#[test]
fn classifies_responses_that_are_not_mcp() {
    let html = run(plan(), |_| {
        Action::Text(200, "text/html", "<!doctype html><title>Login")
    });
    assert_eq!(html.failure(), (Step::Discover, Reason::NotMcp));
    let json = run(plan(), |_| Action::Json(200, json!({ "status": "ok" })));
    assert_eq!(json.failure(), (Step::Discover, Reason::NotMcp));
    let text = run(plan(), |_| Action::Text(200, "text/plain", "hello"));
    assert_eq!(
        text.failure(),
        (Step::Discover, Reason::McpWrongContentType)
    );
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(256))]

    /// For any status and body, the probe finishes after a bounded number of requests and never
    /// contacts another host.
    #[test]
    fn probe_finishes_for_any_response(
        statuses in proptest::collection::vec(100u16..600, 1..8),
        media in proptest::sample::select(vec![
            "application/json", "text/event-stream", "text/html", "",
        ]),
        body in proptest::collection::vec(any::<u8>(), 0..200),
        legal in any::<bool>(),
    ) {
        let mut n = 0;
        let run = run(call_plan(), |request| {
            n += 1;
            if legal && n % 2 == 0 {
                return modern(request);
            }
            let leaked: &'static str =
                Box::leak(String::from_utf8_lossy(&body).into_owned().into_boxed_str());
            Action::Text(statuses[n % statuses.len()], media, leaked)
        });
        prop_assert!(run.requests.len() < 20);
        let same_host = run.requests.iter().all(|r| r.url.host_str() == Some("h.example"));
        prop_assert!(same_host);
    }
}

/// Starlette, which the Python SDK uses, sends these redirects, and its clients follow them.
#[test]
fn trailing_slash_redirect_only_degrades() {
    const TO: &[(&str, &str)] = &[("location", "https://h.example/mcp/")];
    const BACK: &[(&str, &str)] = &[("location", "/mcp")];
    for server in [modern, legacy] {
        let moved = run(known_modern(plan()), |request| match request.url.path() {
            "/mcp" => Action::Head(307, TO),
            _ => server(request),
        });
        assert!(
            matches!(moved.outcome, Outcome::Degraded { .. }),
            "{:#?}",
            moved.findings
        );
        assert_eq!(moved.violated(), ["http.redirect"]);
        let first: Vec<&str> = moved.requests.iter().map(|r| r.url.path()).collect();
        assert_eq!(first[..3], ["/mcp", "/mcp/", "/mcp/"]);
    }
    // Redirect loops fail. So does a 301, which makes clients switch from `POST` to `GET`.
    for (status, requests) in [(308, 6), (301, 1)] {
        let lost = run(known_modern(plan()), |request| match request.url.path() {
            "/mcp" => Action::Head(status, TO),
            _ => Action::Head(status, BACK),
        });
        assert_eq!(lost.failure(), (Step::Discover, Reason::HttpRedirect));
        assert_eq!(lost.requests.len(), requests);
    }
}
