//! The transport of 2024-11-05: a stream that names where messages go.

use super::*;

/// 2024-11-05: POST to the stream's URL is 404 with a page; GET names the endpoint.
#[test]
fn the_oldest_transport_is_found_and_its_stream_dropped_at_the_end() {
    let on_stream = |message: Value| Act::OnStream(format!("event: message\ndata: {message}\n\n"));
    let run = run(plan(), |request| {
        match (request.url.path(), name_of(request).as_str()) {
            ("/mcp", "GET") => Act::Open("event: endpoint\ndata: /message?sessionId=1\n\n"),
            ("/mcp", _) => Act::Text(404, "text/html", "<!DOCTYPE html>Cannot POST /mcp"),
            ("/message", "initialize") => on_stream(ok(
                request,
                json!({
                    "protocolVersion": "2024-11-05", "capabilities": { "tools": {} },
                    "serverInfo": { "name": "old", "version": "1" },
                }),
            )),
            ("/message", "notifications/initialized") => Act::Text(202, "text/plain", "Accepted"),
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
            "discover",
            "initialize",
            "stream",
            "initialize",
            "initialized",
            "ping",
            "tools_list",
        ]
    );
    assert_eq!(run.violated(), Vec::<&str>::new());
    assert!(!run.requests[6].headers.contains_key("mcp-protocol-version"));
}

/// All answers come over one stream, and each has its own size.
#[test]
fn an_answer_is_as_large_as_it_is() {
    let on_stream = |message: Value| Act::OnStream(format!("event: message\ndata: {message}\n\n"));
    let large = "x".repeat(10_000);
    let run = run(plan(), |request| {
        match (request.url.path(), name_of(request).as_str()) {
            ("/mcp", "GET") => Act::Open("event: endpoint\ndata: /message\n\n"),
            ("/mcp", _) => Act::Text(404, "text/html", "Cannot POST /mcp"),
            (_, "initialize") => on_stream(ok(
                request,
                json!({
                    "protocolVersion": "2024-11-05", "capabilities": { "tools": {} },
                    "serverInfo": { "name": "old", "version": "1" }, "instructions": large,
                }),
            )),
            (_, "notifications/initialized") => Act::Text(202, "text/plain", "Accepted"),
            (_, "ping") => on_stream(ok(request, json!({}))),
            _ => on_stream(ok(request, json!({ "tools": [], "_meta": { "x": large } }))),
        }
    });
    assert_eq!(run.outcome, Outcome::Ok, "{:#?}", run.findings);
    let size = run.findings.largest_response;
    assert!((10_000..12_000).contains(&size), "{size}");
}

#[test]
fn an_endpoint_of_another_origin_is_refused() {
    let run = run(plan(), |request| match name_of(request).as_str() {
        "GET" => Act::Open("event: endpoint\ndata: https://evil.example/m\n\n"),
        _ => Act::Head(405, &[]),
    });
    // Only the 2024-11-05 transport names an endpoint: what is wrong with it is what is wrong.
    assert_eq!(run.failure(), (Step::Stream, Reason::McpSseMalformed));
    assert_eq!(run.violated(), ["sse.endpoint_first"]);
    assert!(
        run.requests
            .iter()
            .all(|r| r.url.host_str() == Some("h.example"))
    );
}

/// Seen on hostile servers: the message is taken, and its answer never comes.
#[test]
fn an_answer_that_never_comes_on_the_stream_is_a_stall() {
    let run = run(plan(), |request| {
        match (request.url.path(), name_of(request).as_str()) {
            ("/mcp", "GET") => Act::Open("event: endpoint\ndata: /m\n\n"),
            ("/mcp", _) => Act::Head(404, &[]),
            _ => Act::Head(202, &[]),
        }
    });
    assert_eq!(run.failure(), (Step::Initialize, Reason::McpSseStalled));
}

#[test]
fn a_stream_that_begins_wrongly_ends_the_probe_at_once() {
    let run = run(plan(), |request| match name_of(request).as_str() {
        "GET" => Act::Open("event: message\ndata: {}\n\nevent: endpoint\ndata: /m\n\n"),
        _ => Act::Head(404, &[]),
    });
    assert_eq!(run.sent(), ["server/discover", "initialize", "GET"]);
    assert_eq!(run.failure(), (Step::Initialize, Reason::NotFound));
}

#[test]
fn once_the_oldest_transport_is_found_its_failures_are_its_own() {
    let run = run(plan(), |request| {
        match (request.url.path(), name_of(request).as_str()) {
            ("/mcp", "GET") => Act::Open("event: endpoint\ndata: /m\n\n"),
            ("/mcp", _) => Act::Head(404, &[]),
            _ => Act::Head(500, &[]),
        }
    });
    assert_eq!(run.failure(), (Step::Initialize, Reason::Server5xx));
}

/// An agent that knows the transport begins with `GET`: every other probe failed.
#[test]
fn a_stream_is_followed_to_its_url_with_a_slash() {
    let on_stream = |message: Value| Act::OnStream(format!("event: message\ndata: {message}\n\n"));
    let known = EraRecord {
        revision: Revision::V2024_11_05,
        transport: Transport::HttpSse,
    };
    for known in [None, Some(known)] {
        let mut plan = plan();
        plan.known = known;
        let run = run(plan, |request| {
            match (request.url.path(), name_of(request).as_str()) {
                ("/mcp", _) => Act::Head(307, &[("location", "/mcp/")]),
                ("/mcp/", "GET") => Act::Open("event: endpoint\ndata: m?s=1\n\n"),
                ("/mcp/m", "initialize") => {
                    let result = json!({ "protocolVersion": "2024-11-05", "capabilities": {},
                        "serverInfo": { "name": "old", "version": "1" } });
                    on_stream(ok(request, result))
                }
                ("/mcp/m", "notifications/initialized") => Act::Head(202, &[]),
                ("/mcp/m", "ping") => on_stream(ok(request, json!({}))),
                _ => Act::Head(405, &[]),
            }
        });
        let checks = vec![CheckId::HttpRedirect];
        assert_eq!(run.outcome, Outcome::Degraded { checks }, "{known:?}");
    }
}
