//! The 2024-11-05 HTTP+SSE transport.

use super::*;

/// A `POST` to the stream's URL returns a 404 page, and a `GET` reveals the message endpoint.
#[test]
fn falls_back_to_http_sse() {
    let on_stream =
        |message: Value| Action::OnStream(format!("event: message\ndata: {message}\n\n"));
    let run = run(plan(), |request| {
        match (request.url.path(), name_of(request).as_str()) {
            ("/mcp", "GET") => Action::Open("event: endpoint\ndata: /message?sessionId=1\n\n"),
            ("/mcp", _) => Action::Text(404, "text/html", "<!DOCTYPE html>Cannot POST /mcp"),
            ("/message", "initialize") => on_stream(ok(
                request,
                json!({
                    "protocolVersion": "2024-11-05", "capabilities": { "tools": {} },
                    "serverInfo": { "name": "old", "version": "1" },
                }),
            )),
            ("/message", "notifications/initialized") => {
                Action::Text(202, "text/plain", "Accepted")
            }
            ("/message", "ping") => on_stream(ok(request, json!({}))),
            ("/message", "tools/list") => on_stream(ok(request, json!({ "tools": [] }))),
            other => panic!("unexpected {other:?}"),
        }
    });
    assert_eq!(run.outcome, Outcome::Ok, "{:#?}", run.findings);
    assert_eq!(run.findings.transport, Some(Transport::HttpSse));
    assert_eq!(
        run.steps(),
        [
            "initialize",
            "stream",
            "initialize",
            "initialized",
            "ping",
            "tools_list",
        ]
    );
    assert_eq!(run.violated(), Vec::<&str>::new());
    assert!(!run.requests[5].headers.contains_key("mcp-protocol-version"));
}

/// All responses share one stream, but their sizes must not be added up.
#[test]
fn measures_each_response_separately() {
    let on_stream =
        |message: Value| Action::OnStream(format!("event: message\ndata: {message}\n\n"));
    let large = "x".repeat(10_000);
    let run = run(plan(), |request| {
        match (request.url.path(), name_of(request).as_str()) {
            ("/mcp", "GET") => Action::Open("event: endpoint\ndata: /message\n\n"),
            ("/mcp", _) => Action::Text(404, "text/html", "Cannot POST /mcp"),
            (_, "initialize") => on_stream(ok(
                request,
                json!({
                    "protocolVersion": "2024-11-05", "capabilities": { "tools": {} },
                    "serverInfo": { "name": "old", "version": "1" }, "instructions": large,
                }),
            )),
            (_, "notifications/initialized") => Action::Text(202, "text/plain", "Accepted"),
            (_, "ping") => on_stream(ok(request, json!({}))),
            _ => on_stream(ok(request, json!({ "tools": [], "_meta": { "x": large } }))),
        }
    });
    assert_eq!(run.outcome, Outcome::Ok, "{:#?}", run.findings);
    let size = run.findings.largest_response;
    assert!((10_000..12_000).contains(&size), "{size}");
}

#[test]
fn rejects_endpoint_on_another_origin() {
    let run = run(plan(), |request| match name_of(request).as_str() {
        "GET" => Action::Open("event: endpoint\ndata: https://evil.example/m\n\n"),
        _ => Action::Head(405, &[]),
    });
    // An `endpoint` event confirms the transport, so this failure is reported instead of the 405.
    assert_eq!(run.failure(), (Step::Stream, Reason::McpSseMalformed));
    assert_eq!(run.violated(), ["sse.endpoint_first"]);
    assert!(
        run.requests
            .iter()
            .all(|r| r.url.host_str() == Some("h.example"))
    );
}

/// Some misbehaving servers accept a request and never respond to it.
#[test]
fn missing_response_on_the_stream_is_a_stall() {
    let run = run(plan(), |request| {
        match (request.url.path(), name_of(request).as_str()) {
            ("/mcp", "GET") => Action::Open("event: endpoint\ndata: /m\n\n"),
            ("/mcp", _) => Action::Head(404, &[]),
            _ => Action::Head(202, &[]),
        }
    });
    assert_eq!(run.failure(), (Step::Initialize, Reason::McpSseStalled));
}

#[test]
fn events_before_the_endpoint_are_skipped() {
    let starting_with = |text: &'static str| {
        run(plan(), move |request| {
            let result = json!({ "protocolVersion": "2024-11-05", "capabilities": {},
                "serverInfo": { "name": "old", "version": "1" } });
            match (request.url.path(), name_of(request).as_str()) {
                ("/mcp", "GET") => Action::Open(text),
                (_, "notifications/initialized") => Action::Head(202, &[]),
                ("/m", "initialize") => {
                    Action::OnStream(format!("data: {}\n\n", ok(request, result)))
                }
                _ => Action::Head(404, &[]),
            }
        })
    };
    let other = starting_with("event: hello\ndata: 1\n\nevent: endpoint\ndata: /m\n\n");
    assert_eq!(other.outcome, Outcome::Ok);
    assert!(other.violated().contains(&"sse.endpoint_first"));
    let message = starting_with("event: message\ndata: {}\n\nevent: endpoint\ndata: /m\n\n");
    message.assert_degraded(CheckId::SseEndpointFirst, &[Client::Python]);
    let never = starting_with("event: hello\ndata: 1\n\n");
    assert_eq!(never.failure(), (Step::Stream, Reason::McpSseStalled));
}

#[test]
fn failure_after_endpoint_event_is_reported_as_itself() {
    let run = run(plan(), |request| {
        match (request.url.path(), name_of(request).as_str()) {
            ("/mcp", "GET") => Action::Open("event: endpoint\ndata: /m\n\n"),
            ("/mcp", _) => Action::Head(404, &[]),
            _ => Action::Head(500, &[]),
        }
    });
    assert_eq!(run.failure(), (Step::Initialize, Reason::Server5xx));
}

/// With a cached transport the probe starts with `GET`, so that request must follow redirects too.
/// Clients resolve a relative endpoint against the URL from before the redirect.
#[test]
fn stream_request_follows_trailing_slash_redirect() {
    let on_stream =
        |message: Value| Action::OnStream(format!("event: message\ndata: {message}\n\n"));
    let known = EraRecord {
        revision: Revision::V2024_11_05,
        transport: Transport::HttpSse,
    };
    for known in [None, Some(known)] {
        let mut plan = plan();
        plan.known = known;
        let run = run(plan, |request| {
            match (request.url.path(), name_of(request).as_str()) {
                ("/mcp", _) => Action::Head(307, &[("location", "/mcp/")]),
                ("/mcp/", "GET") => Action::Open("event: endpoint\ndata: m?s=1\n\n"),
                ("/m", "initialize") => {
                    let result = json!({ "protocolVersion": "2024-11-05", "capabilities": {},
                        "serverInfo": { "name": "old", "version": "1" } });
                    on_stream(ok(request, result))
                }
                ("/m", "notifications/initialized") => Action::Head(202, &[]),
                ("/m", "ping") => on_stream(ok(request, json!({}))),
                _ => Action::Head(405, &[]),
            }
        });
        let checks = vec![CheckId::HttpRedirect];
        assert_eq!(run.outcome, Outcome::Degraded { checks }, "{known:?}");
    }
}
