//! Paths that exceed a probe's limits neither pass nor fail, and hide no other failure.

use std::collections::BTreeMap;

use super::expectations::{called, plan_with};
use super::*;

/// Selects the innermost value of [`nested_lists`] ten million times.
fn costly_path() -> String {
    format!(
        "$.structuredContent.lists{}",
        "[0,0,0,0,0,0,0,0,0,0]".repeat(7)
    )
}

fn nested_lists() -> Value {
    json!({ "content": [], "structuredContent": { "lists": [[[[[[[1]]]]]]], "status": "down" } })
}

fn text(text: String) -> Value {
    json!({ "content": [{ "type": "text", "text": text }] })
}

fn rows(count: usize) -> String {
    format!(
        r#"{{"status":"ok","rows":[{}{{}}]}}"#,
        r#"{"a":1},"#.repeat(count)
    )
}

/// Makes calls that all get `result`. The user has asked that their expectations fail the probe.
fn run_calls(calls: Value, mut result: Value) -> Run {
    let mut plan = plan_with(calls, json!({}));
    plan.severities
        .insert(CheckId::CallExpected, Severity::Fail);
    result["resultType"] = "complete".into();
    run(plan, move |request: &Request| {
        if name_of(request) != "tools/call" {
            return modern(request);
        }
        Action::Json(200, ok(request, result.clone()))
    })
}

fn asserting(assertions: Value) -> Value {
    json!({ "name": "read", "expect": { "assert": assertions } })
}

#[track_caller]
fn assert_not_checked(run: &Run, words: &str) {
    assert!(
        matches!(run.outcome, Outcome::Degraded { .. }),
        "{:?}",
        run.outcome
    );
    let checks = run.findings.examined(&BTreeMap::new());
    let (check, _) = checks
        .iter()
        .find(|(check, _)| check.id == CheckId::CallExpected)
        .unwrap();
    let detail = check.detail.as_deref().unwrap();
    assert!(detail.contains(words), "{detail}");
}

#[test]
fn a_costly_assertion_is_not_checked() {
    let search = format!("{}.absent", costly_path());
    let status = "$.structuredContent.status";
    for assertion in [
        json!({ "path": costly_path(), "equals": 1 }),
        json!({ "path": costly_path(), "equals": 2 }),
        json!({ "path": search, "exists": false }),
        json!({ "path": status, "equals_path": search }),
        json!({ "path": status, "min_path": search }),
        json!({ "path": format!("$[?count({}) > 0]", costly_path()), "exists": true }),
    ] {
        let run = run_calls(json!([asserting(json!([assertion]))]), nested_lists());
        assert_not_checked(
            &run,
            "assertion 1 was not checked: it exceeds the limit of 2000000 steps",
        );
    }
}

#[test]
fn costly_assertions_hide_no_failure_of_another() {
    let costly = json!({ "path": costly_path(), "exists": true });
    let failing = json!({ "json_path": "$.status", "equals": "ok" });
    for calls in [
        json!([asserting(json!([costly, failing]))]),
        json!([
            asserting(json!(vec![costly; 32])),
            asserting(json!([failing]))
        ]),
    ] {
        let run = run_calls(calls, nested_lists());
        assert_eq!(run.failure(), (Step::ToolsCall, Reason::ToolOutputInvalid));
        let checks = format!("{:?}", run.findings.examined(&BTreeMap::new()));
        assert!(checks.contains("field status is"), "{checks}");
    }
}

#[test]
fn json_text_is_parsed_within_the_budget() {
    let calls = json!([asserting(
        json!([{ "json_path": "$.status", "equals": "ok" }])
    )]);
    assert_eq!(
        run_calls(calls.clone(), text(rows(35_000))).outcome,
        Outcome::Ok
    );

    let searches = json!([asserting(json!([{ "json_path": "$..a", "equals": 1 }]))]);
    assert_eq!(
        run_calls(searches.clone(), text(rows(25_000))).outcome,
        Outcome::Ok
    );
    let too_large = run_calls(searches, text(rows(35_000)));
    assert_not_checked(&too_large, "the JSON exceeds the limit of 300000 values");

    let broken = run_calls(calls, text(rows(35_000).replace("{}]}", "")));
    assert_eq!(
        broken.failure(),
        (Step::ToolsCall, Reason::ToolOutputInvalid)
    );
}

#[test]
fn a_costly_capture_skips_only_the_calls_that_need_it() {
    let calls = json!([
        { "name": "make", "capture": { "a": format!("{}.absent", costly_path()), "b": costly_path() } },
        { "name": "needs_a", "arguments": { "a": "{{a}}" }, "capture": { "c": "$.content" } },
        { "name": "needs_c", "arguments": { "c": "{{c}}" } },
        { "name": "drop", "cleanup": true, "arguments": { "b": "{{b}}" } },
    ]);
    let run = run_calls(calls, nested_lists());
    assert_not_checked(&run, "`a` was not captured: it exceeds the limit");
    assert_eq!(called(&run), ["make", "drop"]);
    let unchecked = crate::findings::unchecked_tools(&run.findings);
    assert_eq!(unchecked, ["make", "needs_a", "needs_c"]);
}

#[test]
fn placeholders_cannot_multiply_a_large_value() {
    let result =
        json!({ "content": [], "structuredContent": { "rows": vec![json!({ "": 0 }); 5_000] } });
    let calls = |copies: usize| {
        json!([
            { "name": "make", "capture": { "rows": "$.structuredContent.rows" } },
            { "name": "read", "arguments": { "all": vec!["{{rows}}"; copies] } },
        ])
    };
    assert_eq!(run_calls(calls(1), result.clone()).outcome, Outcome::Ok);

    let run = run_calls(calls(64), result);
    assert_not_checked(&run, "limit of 150000 captured values");
    assert_eq!(called(&run), ["make"]);
}
