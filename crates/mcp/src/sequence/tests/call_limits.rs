//! Calls that need what the probe cannot do, and the failures that resemble them.

use model::CallLimit;

use super::*;
use crate::limits::MAX_BODY_BYTES;
use crate::{call_limit, unchecked_tools};

/// Runs a probe whose call gets `answer`, and whose other requests go to `server`.
fn calling(server: fn(&Request) -> Action, answer: impl Fn(&Request) -> Action) -> Run {
    run(call_plan(), |request| match name_of(request).as_str() {
        "tools/call" => answer(request),
        "response" => Action::Head(202, &[]),
        _ => server(request),
    })
}

fn tool_error(request: &Request, text: &str) -> Value {
    ok(
        request,
        json!({ "isError": true, "content": [{ "type": "text", "text": text }] }),
    )
}

fn large_result(request: &Request) -> String {
    let content = json!([{ "type": "text", "text": "x".repeat(MAX_BODY_BYTES) }]);
    ok(request, json!({ "content": content })).to_string()
}

fn body(media_type: &str, text: String, ends: bool) -> Action {
    Action::Raw(
        200,
        vec![("content-type", media_type.to_owned())],
        text.into_bytes(),
        ends,
    )
}

/// Returns the finding.
#[track_caller]
fn assert_limit(run: &Run, limit: CallLimit) -> String {
    let detail = run.assert_degraded(CheckId::CallExpected, &[]);
    assert_eq!(call_limit(&run.findings), Some(limit), "{detail}");
    assert_eq!(unchecked_tools(&run.findings), ["echo"]);
    detail
}

#[test]
fn names_the_answer_that_a_modern_tool_needs() {
    let run = calling(modern, |request| {
        if !String::from_utf8_lossy(&request.body).contains("elicitation") {
            let required = json!({ "requiredCapabilities": { "elicitation": { "form": {} } } });
            return Action::Json(400, err(request, -32021, required));
        }
        let form = json!({ "requestedSchema": { "properties": { "ok": { "type": "boolean" } } } });
        let requests = json!({ "confirm": { "method": "elicitation/create", "params": form } });
        let result = json!({ "resultType": "input_required", "inputRequests": requests });
        Action::Json(200, ok(request, result))
    });

    let detail = assert_limit(&run, CallLimit::Input);
    let answer = r#"--answer 'confirm={"action":"accept","content":{"ok":true}}'"#;
    assert!(detail.ends_with(answer), "{detail}");
}

#[test]
#[expect(
    clippy::disallowed_methods,
    reason = "the start of the simulated clock"
)]
fn a_call_that_is_not_idempotent_is_not_repeated_to_learn_its_question() {
    let plan = Plan {
        unrepeatable_tools: vec!["echo".to_owned()],
        ..call_plan()
    };
    let now = Instant::now();
    let sequence = Sequence::new(plan, now);
    let required = json!({ "requiredCapabilities": { "elicitation": { "form": {} } } });
    let server = |request: &Request| match name_of(request).as_str() {
        "tools/call" => Action::Json(400, err(request, -32021, required.clone())),
        _ => modern(request),
    };

    let run = run_sequence(sequence, now, server, |_, _, _| false);
    assert_limit(&run, CallLimit::Input);
    let calls = run.sent().into_iter().filter(|name| name == "tools/call");
    assert_eq!(calls.count(), 1);
}

#[test]
fn recognises_a_missing_extension_in_the_modern_era() {
    let tasks = json!({ "extensions": { "io.modelcontextprotocol/tasks": {} } });
    let required = json!({ "requiredCapabilities": tasks });
    let run = calling(modern, |request| {
        Action::Json(400, err(request, -32021, required.clone()))
    });
    assert!(assert_limit(&run, CallLimit::Extension).contains("tasks"));
    assert_eq!(
        run.sent()
            .iter()
            .filter(|name| *name == "tools/call")
            .count(),
        1
    );
}

#[test]
fn recognises_the_errors_of_legacy_sdks() {
    for (text, limit) in [
        (
            "Client does not support form elicitation.",
            Some(CallLimit::Input),
        ),
        ("Elicitation not supported", Some(CallLimit::Input)),
        (
            "Client does not support sampling",
            Some(CallLimit::Extension),
        ),
        ("Sampling not supported", Some(CallLimit::Extension)),
        ("List roots not supported", Some(CallLimit::Extension)),
        (
            "Cannot send 'elicitation/create': this transport context has no back-channel",
            Some(CallLimit::Input),
        ),
        (
            "Error executing tool roots: this client is a monitor and does not support this method",
            Some(CallLimit::Extension),
        ),
        (
            "Tracing client: the sampling service is not available",
            None,
        ),
        ("Internal error: elicitation store not available", None),
        ("Sampling is not supported for views", None),
        ("The database does not support sampling", None),
        ("The elicitation store is down", None),
    ] {
        let run = calling(legacy, |request| {
            Action::Json(200, tool_error(request, text))
        });
        match limit {
            Some(limit) => assert!(!assert_limit(&run, limit).contains("--answer")),
            None => assert_eq!(
                run.failure(),
                (Step::ToolsCall, Reason::ToolError),
                "{text}"
            ),
        }
    }
}

#[test]
fn only_a_refused_question_explains_a_legacy_tools_error() {
    let asking = |method: &'static str| {
        calling(legacy, move |request| {
            let question = json!({ "jsonrpc": "2.0", "id": "q", "method": method });
            Action::Sse(vec![question, tool_error(request, "Cancelled")], true)
        })
    };
    assert_limit(&asking("elicitation/create"), CallLimit::Input);
    assert_eq!(
        asking("roots/list").failure(),
        (Step::ToolsCall, Reason::ToolError)
    );
}

#[test]
fn an_oversized_result_fails_only_if_it_does_not_end() {
    const JSON: &str = "application/json";
    const SSE: &str = "text/event-stream";
    let event = |request: &Request, end: &str| format!("data: {}{end}", large_result(request));

    for run in [
        calling(legacy, |request| body(JSON, large_result(request), true)),
        calling(modern, |request| {
            body(SSE, event(request, "\r\n\r\n"), false)
        }),
    ] {
        assert_limit(&run, CallLimit::Size);
    }
    for run in [
        calling(legacy, |request| body(JSON, large_result(request), false)),
        calling(legacy, |request| body(SSE, event(request, "\n"), false)),
        calling(legacy, |request| body(SSE, event(request, ""), true)),
        calling(legacy, |request| {
            let error =
                large_result(request).replace(r#""result":{"#, r#""result":{"isError":true,"#);
            body(JSON, error, true)
        }),
        calling(legacy, |_| {
            body("text/html", "x".repeat(MAX_BODY_BYTES + 1), true)
        }),
    ] {
        assert_eq!(run.failure(), (Step::ToolsCall, Reason::HttpBodyTooLarge));
    }
}

#[test]
fn a_later_call_still_counts() {
    let mut plan = call_plan();
    plan.calls.push(plan.calls[0].clone());
    let mut errors = ["Elicitation not supported", "The database is down"].into_iter();
    let run = run(plan, |request| match name_of(request).as_str() {
        "tools/call" => Action::Json(200, tool_error(request, errors.next().unwrap())),
        _ => legacy(request),
    });
    assert_eq!(run.failure(), (Step::ToolsCall, Reason::ToolError));
}
