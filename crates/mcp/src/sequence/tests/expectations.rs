//! User expectations, and flows in which calls use values captured from earlier calls.

use super::*;
use model::monitor::CallSpec;

pub(super) fn plan_with(calls: Value, expect: Value) -> Plan {
    let mut plan = plan();
    let calls: Vec<CallSpec> = serde_json::from_value(calls).unwrap();
    assert_eq!(model::flow::problems(&calls), []);
    plan.calls = calls.iter().map(ToolCall::from).collect();
    plan.expect = serde_json::from_value(expect).unwrap();
    plan
}

pub(super) fn body(request: &Request) -> Value {
    serde_json::from_slice(&request.body).unwrap_or_default()
}

/// A server whose tools `make`, `read` and `drop` create, read and delete an item. A call to the
/// tool named `broken` resets the connection.
pub(super) fn item_server(broken: &'static str) -> impl FnMut(&Request) -> Action {
    move |request: &Request| {
        if name_of(request) != "tools/call" {
            return modern(request);
        }
        let params = body(request)["params"].clone();
        if params["name"] == broken {
            return Action::Reset;
        }
        let content = match params["name"].as_str().unwrap() {
            "make" => json!({ "id": 7, "state": "HEALTHY", "up": 2, "of": 3 }),
            "read" => json!({ "id": params["arguments"]["id"], "text": params["arguments"]["q"] }),
            _ => json!({}),
        };
        let result = json!({ "resultType": "complete", "content": [],
            "structuredContent": content });
        Action::Json(200, ok(request, result))
    }
}

pub(super) fn called(run: &Run) -> Vec<String> {
    let calls = run.requests.iter().map(body);
    let names = calls.filter(|body| body["method"] == "tools/call");
    names
        .map(|body| body["params"]["name"].as_str().unwrap().to_owned())
        .collect()
}

fn flow() -> Value {
    json!([
        { "name": "make", "capture": { "id": "$.structuredContent.id" } },
        { "name": "read", "arguments": { "id": "{{id}}", "q": "no. {{id}}" },
          "expect": { "assert": [
            { "path": "$.structuredContent.id", "equals": 7.0 },
            { "path": "$.structuredContent.text", "equals": "no. 7" } ] } },
        { "name": "drop", "cleanup": true, "arguments": { "id": "{{id}}" } },
    ])
}

#[test]
fn flow_passes_captured_values_to_later_calls() {
    let run = run(plan_with(flow(), json!({})), item_server(""));
    assert_eq!(run.outcome, Outcome::Ok, "{:#?}", run.findings);
    assert_eq!(called(&run), ["make", "read", "drop"]);
    let read = body(&run.requests[4]);
    assert_eq!(
        read["params"]["arguments"],
        json!({ "id": 7, "q": "no. 7" })
    );
}

#[test]
fn cleanup_runs_after_a_failed_call() {
    let run = run(plan_with(flow(), json!({})), item_server("read"));
    assert_eq!(run.failure(), (Step::ToolsCall, Reason::TcpReset));
    assert_eq!(called(&run), ["make", "read", "drop"]);
}

/// Checking `uniqueItems` on a large result exceeds the validator's limits, which is not the tool's
/// fault.
#[test]
fn result_too_large_to_validate_degrades_instead_of_failing() {
    let row = |n| json!({ "a": n, "b": n, "c": n, "d": n, "e": n });
    let rows: Vec<Value> = (0..2000).map(row).collect();
    let content = json!({ "rows": rows, "tags": ["x"], "state": "HEALTHY" });
    let run_expecting = |state: &str| {
        let schema = json!({ "properties": { "tags": { "type": "array", "uniqueItems": true } } });
        let state = json!({ "path": "$.structuredContent.state", "equals": state });
        let expect = json!({ "schema": schema, "assert": [state] });
        let calls = json!([{ "name": "read", "expect": expect }]);
        run(plan_with(calls, json!({})), |request| {
            match name_of(request).as_str() {
                "tools/call" => {
                    let result = json!({ "resultType": "complete", "content": [],
                    "structuredContent": content });
                    Action::Json(200, ok(request, result))
                }
                _ => modern(request),
            }
        })
    };
    let checks = vec![CheckId::CallExpected];
    assert_eq!(
        run_expecting("HEALTHY").outcome,
        Outcome::Degraded { checks }
    );
    // Assertions are still evaluated.
    let sick = run_expecting("SICK").failure();
    assert_eq!(sick, (Step::ToolsCall, Reason::ToolOutputInvalid));
}

#[test]
fn cleanup_is_skipped_when_its_value_was_not_captured() {
    let run = run(plan_with(flow(), json!({})), item_server("make"));
    assert_eq!(run.failure(), (Step::ToolsCall, Reason::TcpReset));
    assert_eq!(called(&run), ["make"]);
}

#[test]
fn failed_cleanup_fails_an_otherwise_healthy_probe() {
    let good = run(plan_with(flow(), json!({})), item_server("drop"));
    assert_eq!(good.failure(), (Step::ToolsCall, Reason::TcpReset));
    let failed = good.findings.steps.last().unwrap();
    assert_eq!(failed.tool.as_deref(), Some("drop"));
}

#[test]
#[expect(clippy::too_many_lines, reason = "one table")]
fn checks_results_against_assertions() {
    let table = [
        (
            json!({ "path": "$.structuredContent.state", "equals": "HEALTHY" }),
            "",
        ),
        (
            json!({ "path": "$.structuredContent.state", "equals": "SICK" }),
            "is \"HEALTHY\", expected it to equal \"SICK\"",
        ),
        (
            json!({ "path": "$.structuredContent.state", "contains": "EAL" }),
            "",
        ),
        (
            json!({ "path": "$.structuredContent.state", "contains": "x" }),
            "expected it to contain \"x\"",
        ),
        (
            json!({ "path": "$.structuredContent.up", "min": 2, "max": 2 }),
            "",
        ),
        (
            json!({ "path": "$.structuredContent.up", "min": 3 }),
            "at least 3",
        ),
        (
            json!({ "path": "$.structuredContent.up", "max": 1 }),
            "at most 1",
        ),
        (
            json!({ "path": "$.structuredContent.state", "max": 1 }),
            "at most 1",
        ),
        (
            json!({ "path": "$.structuredContent.up", "min_path": "$.structuredContent.of" }),
            "expected it to be at least the value of $.structuredContent.of",
        ),
        (
            json!({ "path": "$.structuredContent.of", "min_path": "$.structuredContent.up" }),
            "",
        ),
        (
            json!({ "path": "$.structuredContent.up", "equals_path": "$.structuredContent.of" }),
            "expected it to equal $.structuredContent.of",
        ),
        (
            json!({ "path": "$.structuredContent.up", "equals_path": "$.nowhere" }),
            "expected it to equal $.nowhere",
        ),
        (json!({ "path": "$.nowhere", "exists": false }), ""),
        (
            json!({ "path": "$.content", "exists": false }),
            ", expected it to be absent",
        ),
        (
            json!({ "path": "$.nowhere", "equals": null }),
            "$.nowhere is missing from",
        ),
    ];
    for (assertion, expected) in table {
        let calls = json!([{ "name": "make", "expect": { "assert": [assertion] } }]);
        let run = run(plan_with(calls, json!({})), item_server(""));
        if expected.is_empty() {
            assert_eq!(run.outcome, Outcome::Ok, "{assertion}: {:#?}", run.findings);
            continue;
        }
        assert_eq!(
            run.failure(),
            (Step::ToolsCall, Reason::ToolOutputInvalid),
            "{assertion}"
        );
        let detail = run.findings.steps.last().unwrap().detail.clone().unwrap();
        assert!(detail.contains(expected), "{assertion}: {detail}");
    }
}

#[test]
fn schema_mismatch_fails_unless_severity_is_lowered() {
    let schema = json!({ "type": "object", "required": ["price"] });
    let calls = json!([{ "name": "make", "expect": { "schema": schema } }]);
    let strict = run(plan_with(calls.clone(), json!({})), item_server(""));
    assert_eq!(
        strict.failure(),
        (Step::ToolsCall, Reason::ToolOutputInvalid)
    );
    let mut plan = plan_with(calls, json!({}));
    plan.severities
        .insert(CheckId::CallExpected, Severity::Degrade);
    let checks = vec![CheckId::CallExpected];
    assert_eq!(
        run(plan, item_server("")).outcome,
        Outcome::Degraded { checks }
    );
}

#[test]
fn checks_target_against_expectations() {
    let good = json!({ "tools": ["echo"], "server_name": "ts", "server_version": "1",
        "era": "modern", "protocol_version": "2026-07-28", "max_total": "5s",
        "max_step": { "tools_list": "5s" }, "max_response_bytes": 4096 });
    let good = run(plan_with(json!([]), good), modern);
    assert_eq!(
        (good.outcome.clone(), good.violated()),
        (Outcome::Ok, vec![])
    );
    let passed = good.findings.examined(&[].into()).len();
    assert!(passed > 6);
    let table = [
        (json!({ "tools": ["echo", "gone"] }), "list.expected", true),
        (json!({ "server_name": "py" }), "server.expected", true),
        (json!({ "server_version": "2" }), "server.expected", true),
        (json!({ "era": "legacy" }), "era.expected", true),
        (
            json!({ "protocol_version": "2025-11-25" }),
            "era.expected",
            true,
        ),
        (json!({ "max_total": "2ms" }), "perf.total", false),
        (
            json!({ "max_step": { "discover": "1ms" } }),
            "perf.step",
            false,
        ),
        (json!({ "max_response_bytes": 10 }), "http.size", false),
    ];
    for (expect, check, fails) in table {
        let run = run(plan_with(json!([]), expect), modern);
        assert_eq!(run.violated(), [check]);
        let failed = matches!(run.outcome, Outcome::Failed(_));
        assert_eq!(failed, fails, "{check}: {:?}", run.outcome);
    }
}

/// The second of two creating calls fails, so only the first item is deleted.
#[test]
fn after_a_failure_only_runnable_cleanup_calls_run() {
    let calls = json!([
        { "name": "make", "capture": { "a": "$.structuredContent.id" } },
        { "name": "read", "capture": { "b": "$.structuredContent.id" } },
        { "name": "drop", "cleanup": true, "arguments": { "id": "{{a}}" } },
        { "name": "drop_b", "cleanup": true, "arguments": { "id": "{{b}}" } },
    ]);
    let mut plan = plan_with(calls, json!({}));
    plan.profile = model::Profile::Strict;
    plan.subscribe = true;
    let run = run(plan, item_server("read"));
    assert_eq!(run.failure(), (Step::ToolsCall, Reason::TcpReset));
    assert_eq!(called(&run), ["make", "read", "drop"]);
    assert_eq!(run.steps().last(), Some(&"tools_call"), "{:?}", run.steps());
}

#[test]
fn failed_cleanup_call_is_not_repeated() {
    let run = run(plan_with(flow(), json!({})), item_server("drop"));
    assert_eq!(called(&run), ["make", "read", "drop"]);
}

#[test]
fn expected_tools_are_missing_when_none_are_announced() {
    let plan = plan_with(json!([]), json!({ "tools": ["echo"], "server_name": "ts" }));
    let run = run(plan, |request| match name_of(request).as_str() {
        "server/discover" => {
            let result = json!({ "resultType": "complete", "ttlMs": 0, "cacheScope": "public",
                "supportedVersions": ["2026-07-28"], "capabilities": {} });
            Action::Json(200, ok(request, result))
        }
        "tools/list" => Action::Json(404, err(request, -32601, json!(null))),
        _ => modern(request),
    });
    assert!(matches!(run.outcome, Outcome::Failed(_)));
    let violated = run.violated();
    for check in ["list.expected", "server.expected"] {
        assert!(violated.contains(&check), "{violated:?}");
    }
}

fn three_to_clean_up() -> Plan {
    let arguments = json!({ "id": "{{id}}" });
    let mut plan = plan_with(
        json!([
            { "name": "make", "capture": { "id": "$.structuredContent.id" } },
            { "name": "read" },
            { "name": "a", "cleanup": true, "arguments": arguments },
            { "name": "b", "cleanup": true, "arguments": arguments },
            { "name": "c", "cleanup": true, "arguments": arguments },
        ]),
        json!({}),
    );
    plan.call_timeout = Duration::from_secs(8);
    plan
}

/// All cleanup calls together get 10 s, however many of them hang.
#[test]
fn cleanup_calls_share_one_timeout() {
    let run = run(
        three_to_clean_up(),
        |request| match body(request)["params"]["name"].as_str() {
            Some("read") => Action::Reset,
            Some("a" | "b" | "c") => Action::Hang,
            _ => item_server("")(request),
        },
    );
    assert_eq!(run.failure(), (Step::ToolsCall, Reason::TcpReset));
    assert_eq!(called(&run), ["make", "read", "a", "b"]);
    let waits = run.findings.steps.iter().rev().take(2);
    let waited: u64 = waits.map(|step| step.total_us).sum();
    assert!((9_900_000..=10_000_000).contains(&waited), "{waited}");
}

/// An agent waits 5 s for its probes during shutdown.
#[test]
#[expect(
    clippy::disallowed_methods,
    reason = "any instant works as the start time"
)]
fn cancelled_probe_cleans_up_within_the_shutdown_timeout() {
    let start = Instant::now();
    let mut now = start;
    let mut plan = three_to_clean_up();
    plan.era = EraPolicy::Legacy;
    let mut sequence = Sequence::new(plan, now);
    let mut cancelled = None;
    while !sequence.is_done() {
        let Some(command) = sequence.poll_command() else {
            now = now.max(sequence.poll_timeout().unwrap());
            sequence.handle_timeout(now);
            continue;
        };
        let Command::Send { exchange, request } = command else {
            continue;
        };
        let action = match (
            name_of(&request).as_str(),
            &body(&request)["params"]["name"],
        ) {
            ("DELETE", _) => Action::Hang,
            ("tools/call", name) if name == "make" => {
                let content = json!({ "id": 7 });
                Action::Json(
                    200,
                    ok(
                        &request,
                        json!({ "content": [], "structuredContent": content }),
                    ),
                )
            }
            ("tools/call", name) => {
                if name == "read" {
                    cancelled = Some(now);
                    sequence.handle_cancel(now);
                }
                Action::Hang
            }
            _ => legacy(&request),
        };
        play(&mut sequence, exchange, None, action, &mut now);
    }
    let took = now.duration_since(cancelled.unwrap());
    assert!(took < Duration::from_millis(4_500), "{took:?}");
    let steps: Vec<_> = sequence
        .findings_mut()
        .steps
        .iter()
        .map(|s| s.step)
        .collect();
    assert_eq!(steps[steps.len() - 2..], [Step::ToolsCall, Step::Close]);
}
