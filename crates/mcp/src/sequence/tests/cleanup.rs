//! Cleanup calls, and flows that call the same tool more than once.

use super::expectations::{body, called, item_server, plan_with};
use super::*;
use model::monitor::CallSpec;

/// The `item_server`, with a 2 s delay on calls to the named tools.
fn slow(names: &'static [&'static str]) -> impl FnMut(&Request) -> Action {
    let mut item_server = item_server("");
    move |request: &Request| {
        let name = body(request)["params"]["name"].clone();
        let action = item_server(request);
        if let Action::Json(_, answer) = &action
            && names.iter().any(|slow| name == *slow)
        {
            return Action::Late(vec![answer.clone()]);
        }
        action
    }
}

#[test]
fn cleanup_runs_after_an_assertion_fails() {
    let calls = json!([
        { "name": "make", "capture": { "none": "$.nowhere", "id": "$.structuredContent.id" },
          "expect": { "assert": [{ "path": "$.structuredContent.state", "equals": "SICK" }] } },
        { "name": "drop", "cleanup": true, "arguments": { "id": "{{id}}" } },
    ]);
    let run = run(plan_with(calls, json!({})), item_server(""));
    assert_eq!(run.failure(), (Step::ToolsCall, Reason::ToolOutputInvalid));
    assert_eq!(called(&run), ["make", "drop"]);
    let last = body(run.requests.last().unwrap());
    assert_eq!(last["params"]["arguments"], json!({ "id": 7 }));
}

/// Cleanup may run up to 10 s past the total timeout, even if nothing failed
/// (`docs/reference/probe-sequence.md`).
#[test]
fn cleanup_may_exceed_the_total_timeout() {
    let calls = json!([
        { "name": "make", "capture": { "id": "$.structuredContent.id" } },
        { "name": "drop", "cleanup": true, "arguments": { "id": "{{id}}" } },
    ]);
    let mut plan = plan_with(calls, json!({}));
    plan.total_timeout = Duration::from_secs(3);
    plan.subscribe = true;
    let run = run(plan.clone(), slow(&["make", "drop"]));
    assert_eq!(run.outcome, Outcome::Ok, "{:#?}", run.findings);
    assert_eq!(called(&run), ["make", "drop"]);
    assert_eq!(run.violated(), Vec::<&str>::new());
    // The optional `subscribe` step does not get the extra time.
    assert_eq!(run.steps().last(), Some(&"tools_call"));
    plan.calls[1].cleanup = false;
    let late = super::run(plan, slow(&["make", "drop"]));
    assert_eq!(late.failure().0, Step::ToolsCall);
}

/// Flows must also work for servers that have a single tool, such as `execute`.
#[test]
fn distinguishes_repeated_calls_to_one_tool() {
    let calls = |limits: [&str; 2]| {
        json!([
            { "name": "make", "capture": { "id": "$.structuredContent.id" },
              "expect": { "max": limits[0] } },
            { "name": "make", "arguments": { "id": "{{id}}" }, "expect": { "max": limits[1] } },
        ])
    };
    let specs: Vec<CallSpec> = serde_json::from_value(calls(["5s", "5s"])).unwrap();
    assert_eq!(model::monitor::call_problems(&specs), []);
    for (limits, is_slow) in [
        (["5s", "1ms"], true),
        (["5s", "5s"], false),
        (["1ms", "5s"], true),
    ] {
        let run = run(plan_with(calls(limits), json!({})), item_server(""));
        assert_eq!(called(&run), ["make", "make"]);
        assert_eq!(run.violated().contains(&"perf.step"), is_slow, "{limits:?}");
    }
    let mut call_count = 0;
    let mut item_server = item_server("");
    let run = run(plan_with(calls(["5s", "5s"]), json!({})), |request| {
        call_count += u32::from(name_of(request) == "tools/call");
        if call_count == 2 {
            return Action::Reset;
        }
        item_server(request)
    });
    let detail = run.findings.steps.last().unwrap().detail.as_deref();
    assert_eq!(detail, Some("call 2 of 2: connection reset"));
}
