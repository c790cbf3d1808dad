//! Every session is closed, however the probe ends.

use super::*;

#[test]
fn closes_session_after_every_kind_of_failure() {
    let actions: [fn(&Request) -> Action; 6] = [
        |_| Action::Hang,
        |_| Action::Reset,
        |_| Action::Text(502, "text/html", "<html>bad gateway"),
        |request| Action::Json(200, err(request, -32603, json!(null))),
        |_| Action::Sse(vec![], false),
        |_| Action::Json(200, json!({ "jsonrpc": "2.0", "id": 999, "result": {} })),
    ];
    let reasons = [
        Reason::HttpTimeoutHeaders,
        Reason::TcpReset,
        Reason::Upstream5xx,
        Reason::McpRpcError,
        Reason::McpSseStalled,
        Reason::McpIdMismatch,
    ];
    for (action, reason) in actions.into_iter().zip(reasons) {
        let run = run(plan(), |request| match name_of(request).as_str() {
            "tools/list" => action(request),
            _ => legacy(request),
        });
        assert_eq!(run.failure(), (Step::ToolsList, reason));
        assert_eq!(
            run.sent().last().map(String::as_str),
            Some("DELETE"),
            "{reason}"
        );
    }
}

#[test]
fn closes_session_after_invalid_initialize_result() {
    let run = run(plan(), |request| match name_of(request).as_str() {
        "initialize" => Action::Session(
            "s-1",
            ok(request, json!({ "protocolVersion": "1999-01-01" })),
        ),
        _ => legacy(request),
    });
    assert_eq!(
        run.failure(),
        (Step::Initialize, Reason::McpVersionUnsupported)
    );
    assert_eq!(run.sent(), ["initialize", "server/discover", "DELETE"]);
}

/// The Python SDK creates a session when it rejects `server/discover`.
#[test]
fn closes_stray_session_from_rejected_discover() {
    let run = run(plan(), |request| match name_of(request).as_str() {
        "server/discover" => Action::Head(400, &[("mcp-session-id", "stray")]),
        "DELETE" if request.headers["mcp-session-id"] == "stray" => Action::Head(404, &[]),
        _ => legacy(request),
    });
    assert_eq!(run.outcome, Outcome::Ok, "{:#?}", run.findings);
    let closed = run
        .requests
        .iter()
        .filter(|request| request.method == Method::DELETE);
    let closed: Vec<_> = closed
        .map(|request| &request.headers["mcp-session-id"])
        .collect();
    assert_eq!(closed, ["s-1", "stray"]);
    assert_eq!(
        run.violated(),
        Vec::<&str>::new(),
        "a stray session may not exist"
    );
}

/// Returns the ids of the sessions that the probe closed.
fn closed(run: &Run) -> Vec<&str> {
    let deletes = run.requests.iter().filter(|r| r.method == Method::DELETE);
    let sessions = deletes.map(|r| r.headers["mcp-session-id"].to_str().unwrap());
    sessions.collect()
}

/// The C# SDKs create a session for every request without a session id, and respond with 200.
#[test]
fn closes_stray_session_from_discover_with_status_200() {
    let legacy = run(plan(), |request| match name_of(request).as_str() {
        "server/discover" => Action::Session("stray", err(request, -32601, json!(null))),
        _ => legacy(request),
    });
    assert_eq!(legacy.outcome, Outcome::Ok, "{:#?}", legacy.findings);
    assert_eq!(closed(&legacy), ["s-1", "stray"]);
    // A modern server has no session to close, even if it sends an id.
    let modern = run(known_modern(plan()), |request| {
        let action = modern(request);
        if let Action::Json(_, answer) = action {
            Action::Session("none", answer)
        } else {
            action
        }
    });
    assert_eq!(modern.violated(), ["http.no_session"]);
    assert_eq!(closed(&modern), Vec::<&str>::new());
}

#[test]
fn closes_sessions_created_by_trials() {
    let mut plan = plan();
    plan.profile = model::Profile::Strict;
    let run = run(plan, |request| {
        let has_no_session = !request.headers.contains_key("mcp-session-id");
        match name_of(request).as_str() {
            "ping" if has_no_session => Action::Session("s-3", ok(request, json!({}))),
            _ => optional::strict_legacy(request),
        }
    });
    assert_eq!(run.violated(), ["sess.required_400"]);
    assert_eq!(closed(&run), ["s-2", "s-1", "s-3"]);
}

/// The session would otherwise leak, because only the response reveals its id.
#[test]
#[expect(
    clippy::disallowed_methods,
    reason = "any instant works as the start time"
)]
fn cancellation_waits_for_pending_initialize() {
    for answers in [true, false] {
        let start = Instant::now();
        let mut plan = plan();
        plan.era = EraPolicy::Legacy;
        let mut sequence = Sequence::new(plan, start);
        let Some(Command::Send { exchange, request }) = sequence.poll_command() else {
            panic!("expected an initialize request")
        };
        sequence.handle_phase(exchange, Phase::Send, start);
        sequence.handle_phase(exchange, Phase::Wait, start);
        sequence.handle_cancel(start);
        let until = sequence.poll_timeout().unwrap();
        assert!(until <= start + Duration::from_secs(2));
        if answers {
            let mut now = start;
            play(&mut sequence, exchange, None, legacy(&request), &mut now);
            assert!(matches!(sequence.poll_command(), Some(Command::Abort(_))));
            let Some(Command::Send { request, .. }) = sequence.poll_command() else {
                panic!("expected a DELETE request")
            };
            assert_eq!(request.headers["mcp-session-id"], "s-1");
            sequence.handle_timeout(sequence.poll_timeout().unwrap());
        } else {
            sequence.handle_timeout(until);
        }
        assert!(sequence.is_done());
        let reason = Reason::Cancelled;
        assert_eq!(sequence.finish().1, Outcome::Inconclusive { reason });
    }
}

/// Behind a load balancer without session affinity, another replica may still hold the session.
#[test]
fn closes_lost_session() {
    let run = run(plan(), |request| match name_of(request).as_str() {
        "ping" | "tools/list" => Action::Json(404, err(request, -32600, json!(null))),
        "DELETE" => Action::Head(404, &[]),
        _ => legacy(request),
    });
    assert_eq!(run.failure(), (Step::ToolsList, Reason::McpSessionLost));
    assert_eq!(run.violated(), ["sess.stable", "ping.ok"]);
    assert_eq!(run.sent().last().map(String::as_str), Some("DELETE"));
}

#[test]
fn session_from_rejected_handshake_is_closed_but_not_used() {
    let run = run(plan(), |request| match name_of(request).as_str() {
        "initialize" => {
            let data = json!({ "supported": ["2025-06-18"] });
            Action::Session("s-0", err(request, -32602, data))
        }
        _ => legacy(request),
    });
    assert_eq!(run.failure(), (Step::Initialize, Reason::McpInitRejected));
    assert_eq!(run.sent(), ["initialize", "server/discover", "DELETE"]);
    assert_eq!(closed(&run), ["s-0"]);
}

#[test]
fn failed_delete_is_a_note_and_405_is_accepted() {
    for (status, violated) in [(405, vec![]), (500, vec!["sess.delete"])] {
        let run = run(plan(), |request| match name_of(request).as_str() {
            "DELETE" => Action::Head(status, &[]),
            _ => legacy(request),
        });
        assert_eq!(run.outcome, Outcome::Ok);
        assert_eq!(run.violated(), violated);
    }
}

#[test]
#[expect(
    clippy::disallowed_methods,
    reason = "any instant works as the start time"
)]
fn cancellation_closes_session_and_is_inconclusive() {
    let mut now = Instant::now();
    let mut sequence = Sequence::new(plan(), now);
    let mut sent = Vec::new();
    while let Some(command) = sequence.poll_command() {
        let Command::Send { exchange, request } = command else {
            continue;
        };
        sent.push(name_of(&request));
        if name_of(&request) == "tools/list" {
            sequence.handle_cancel(now);
        } else {
            play(&mut sequence, exchange, None, legacy(&request), &mut now);
        }
    }
    assert_eq!(sent.last().map(String::as_str), Some("DELETE"));
    let (_, outcome) = sequence.finish();
    assert_eq!(
        outcome,
        Outcome::Inconclusive {
            reason: Reason::Cancelled
        }
    );
}
