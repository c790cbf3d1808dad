//! The probe tolerates, and fails on, what the official SDK clients do.

use super::*;

fn except(
    method: &'static str,
    action: impl Fn(&Request) -> Action,
) -> impl Fn(&Request) -> Action {
    move |request| match name_of(request) == method {
        true => action(request),
        false => legacy(request),
    }
}

#[test]
fn every_request_accepts_the_codings_of_node() {
    for (url, codings) in [
        ("https://h.example/mcp", "br, gzip, deflate, zstd"),
        ("http://h.example/mcp", "gzip, deflate"),
    ] {
        let mut plan = call_plan();
        plan.url = url.parse().unwrap();
        for request in run(plan, legacy).requests {
            assert_eq!(request.headers["accept-encoding"], codings);
        }
    }
}

#[test]
fn refusal_to_negotiate_fails_after_one_initialize() {
    let refusing = |request: &Request| {
        Action::Json(
            400,
            err(request, -32602, json!({ "supported": ["2025-06-18"] })),
        )
    };
    let run = run(plan(), except("initialize", refusing));
    assert_eq!(run.failure(), (Step::Initialize, Reason::McpInitRejected));
    assert_eq!(run.sent(), ["initialize", "server/discover"]);
    let detail = run.findings.steps[1].detail.as_deref().unwrap();
    assert!(
        detail.ends_with("a result with 2025-06-18 instead"),
        "{detail}"
    );
}

#[test]
fn initialize_offers_the_newest_revision_whatever_discover_lists() {
    let listing = |request: &Request| {
        Action::Json(
            400,
            err(request, -32022, json!({ "supported": ["2025-03-26"] })),
        )
    };
    let run = run(known_modern(plan()), except("server/discover", listing));
    let offer: Value = serde_json::from_slice(&run.requests[1].body).unwrap();
    assert_eq!(offer["params"]["protocolVersion"], "2025-11-25");
}

#[test]
fn http_sse_offers_its_own_revision_only_if_the_user_expects_it() {
    for (expected, offered) in [
        (None, "2025-11-25"),
        (Some(Revision::V2024_11_05), "2024-11-05"),
    ] {
        let mut plan = plan();
        plan.expect.protocol_version = expected;
        let run = run(plan, |request| match name_of(request).as_str() {
            "GET" => Action::Open("event: endpoint\ndata: /m\n\n"),
            _ => Action::Head(404, &[]),
        });
        let offer: Value = serde_json::from_slice(&run.requests[2].body).unwrap();
        assert_eq!(offer["params"]["protocolVersion"], offered);
    }
}

#[test]
fn unusable_modern_era_falls_back_to_a_working_legacy_era() {
    let actions: [fn(&Request) -> Action; 3] = [
        |request| Action::Json(400, err(request, -32020, Value::Null)),
        |request| {
            Action::Json(
                200,
                ok(request, json!({ "supportedVersions": ["2031-01-01"] })),
            )
        },
        |request| {
            Action::Json(
                200,
                ok(request, json!({ "supportedVersions": ["2026-07-28"] })),
            )
        },
    ];
    for action in actions {
        let run = run(plan(), except("server/discover", action));
        assert_eq!(run.outcome, Outcome::Ok, "{:#?}", run.findings);
        assert!(run.violated().contains(&"era.answered"));
    }
    let disjoint = |request: &Request| {
        Action::Json(
            400,
            err(request, -32022, json!({ "supported": ["2031-01-01"] })),
        )
    };
    for server in [disjoint, |_: &Request| Action::Reset] {
        let run = run(plan(), except("server/discover", server));
        run.assert_degraded(CheckId::EraAnswered, &[Client::Python]);
    }
}

#[test]
fn failed_ping_is_a_note() {
    let actions: [fn(&Request) -> Action; 4] = [
        |_| Action::Hang,
        |_| Action::Reset,
        |_| Action::Head(500, &[]),
        |_| Action::Json(200, json!({ "jsonrpc": "2.0", "id": 999, "result": {} })),
    ];
    for action in actions {
        let run = run(call_plan(), except("ping", action));
        assert_eq!(
            (&run.outcome, run.violated()),
            (&Outcome::Ok, vec!["ping.ok"])
        );
    }
    let lost = run(plan(), except("ping", |_| Action::Head(404, &[])));
    lost.assert_degraded(CheckId::SessStable, &[]);
}

#[test]
fn rejected_notification_breaks_typescript() {
    for status in [400, 405, 500] {
        let rejecting = except("notifications/initialized", |_| Action::Head(status, &[]));
        run(plan(), rejecting).assert_degraded(CheckId::HttpNotif202, &[Client::TypeScript]);
    }
}

#[test]
fn event_larger_than_a_mebibyte_breaks_python() {
    let large = |request: &Request| {
        let result = json!({ "tools": [], "_meta": { "x": " ".repeat(1 << 20) } });
        Action::Sse(vec![ok(request, result)], true)
    };
    run(plan(), except("tools/list", large)).assert_degraded(CheckId::SseParse, &[Client::Python]);
}

#[test]
fn stalled_stream_names_its_likely_cause() {
    let unterminated: fn(&Request) -> Action = |request| {
        let event = format!("data: {}\n", ok(request, json!({ "tools": [] })));
        let headers = vec![("content-type", "text/event-stream".to_owned())];
        Action::Raw(200, headers, event.into_bytes(), false)
    };
    let buffered: fn(&Request) -> Action = |_| {
        let headers = [
            ("content-type", "text/event-stream"),
            ("content-encoding", "gzip"),
        ];
        let headers = headers.map(|(name, value)| (name, value.to_owned()));
        Action::Raw(200, headers.into(), vec![0x1f, 0x8b, 8], false)
    };
    for (action, hint) in [(unterminated, "blank line"), (buffered, "compressor")] {
        let run = run(plan(), except("tools/list", action));
        assert_eq!(run.failure(), (Step::ToolsList, Reason::McpSseStalled));
        assert!(format!("{:?}", run.findings.steps).contains(hint), "{hint}");
    }
}

#[test]
fn a_hung_back_end_is_not_blamed_on_brotli_or_asked_twice() {
    for (method, step) in [
        ("tools/list", Step::ToolsList),
        ("tools/call", Step::ToolsCall),
    ] {
        let stalled = |_: &Request| {
            let headers = [
                ("content-type", "text/event-stream"),
                ("content-encoding", "br"),
            ];
            let headers = headers.map(|(name, value)| (name, value.to_owned()));
            Action::Raw(200, headers.into(), Vec::new(), false)
        };
        let run = run(call_plan(), except(method, stalled));
        assert_eq!(run.failure(), (step, Reason::McpSseStalled));
        assert_eq!(
            run.requests
                .iter()
                .filter(|it| name_of(it) == method)
                .count(),
            1
        );
    }
}

#[test]
fn a_hung_handshake_is_repeated_briefly_and_only_if_brotli_is_suspect() {
    for (trusts_new_codings, requests, waited) in [(false, 2, "12.0 s"), (true, 1, "10.0 s")] {
        let stalled = |request: &Request| {
            let accepted = request.headers["accept-encoding"].to_str().unwrap();
            let coding = accepted.split(',').next().unwrap();
            let headers = [
                ("content-type", "text/event-stream"),
                ("content-encoding", coding),
            ];
            let headers = headers.map(|(name, value)| (name, value.to_owned()));
            Action::Raw(200, headers.into(), Vec::new(), false)
        };
        let mut plan = plan();
        (plan.era, plan.trusts_new_codings) = (EraPolicy::Legacy, trusts_new_codings);
        let run = run(plan, except("initialize", stalled));

        assert_eq!(run.failure(), (Step::Initialize, Reason::McpSseStalled));
        assert_eq!(run.requests.len(), requests);
        let detail = run.findings.steps[0].detail.as_deref().unwrap();
        assert!(detail.contains(waited), "{detail}");
    }
}

/// The messages are those of the TypeScript, Python and Rust SDKs.
#[test]
fn dns_rebinding_refusal_is_a_failure_with_a_hint() {
    let refusals = [
        (
            403,
            r#"{"jsonrpc":"2.0","error":{"code":-32000,"message":"Invalid Host: h.example"}}"#,
        ),
        (
            403,
            r#"{"jsonrpc":"2.0","error":{"code":-32000,"message":"Invalid Origin: null"}}"#,
        ),
        (421, "Invalid Host header"),
        (403, "Invalid Origin header"),
        (403, "Forbidden: Host header is not allowed"),
    ];
    for (status, body) in refusals {
        // An HTTP+SSE server may check only the requests that it has a route for.
        for (is_http_sse, step) in [(false, Step::Discover), (true, Step::Stream)] {
            let run = run(plan(), |request| match request.method {
                Method::POST if is_http_sse => Action::Head(405, &[]),
                _ => Action::Text(status, "text/plain", body),
            });
            assert_eq!(run.failure(), (step, Reason::Client4xx), "{body}");
            let detail = run.findings.steps.last().unwrap().detail.as_deref();
            assert!(detail.unwrap().contains("allowed hosts"), "{detail:?}");
        }
    }
    for body in ["Forbidden", "Invalid hostname in API key", "Invalid token"] {
        let run = run(plan(), |_| Action::Text(403, "text/plain", body));
        assert_eq!(run.failure(), (Step::Discover, Reason::Forbidden));
    }
}
