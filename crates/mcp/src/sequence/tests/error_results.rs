//! Results that are plainly errors, without `isError`.

use super::expectations::{body, called, plan_with};
use super::*;
use crate::{ErrorRule, judged_calls};

const DEAD: &str = "Error: could not connect to database";

/// Probes a server whose tools return their argument `text`.
#[expect(
    clippy::disallowed_methods,
    reason = "the start of the simulated clock"
)]
fn probe(error_rule: ErrorRule, calls: Value) -> Run {
    let server = |request: &Request| {
        if name_of(request) != "tools/call" {
            return modern(request);
        }
        let text = &body(request)["params"]["arguments"]["text"];
        let content = json!([{ "type": "text", "text": text }]);
        let result = json!({ "resultType": "complete", "content": content });
        Action::Json(200, ok(request, result))
    };
    let plan = Plan {
        error_rule,
        ..plan_with(calls, json!({}))
    };

    let now = Instant::now();
    let sequence = Sequence::new(plan, now);
    run_sequence(sequence, now, server, |_, _, _| false)
}

fn call(text: &str, assertions: &Value) -> Value {
    json!({ "name": "read", "arguments": { "text": text }, "expect": { "assert": assertions } })
}

fn on_text(condition: &str, value: impl Into<Value>) -> Value {
    json!({ "path": "$.content[0].text", condition: value.into() })
}

#[test]
fn an_error_fails_unless_it_is_only_degraded_or_has_the_asserted_content() {
    let error = Some(Reason::ToolError);
    let wrong = Some(Reason::ToolOutputInvalid);
    let (none, exists) = (json!([]), json!([on_text("exists", true)]));
    let counted = r#"{"success":false,"rows":3}"#;
    for (text, assertions, expected) in [
        ("3 notes", none.clone(), None),
        (DEAD, none.clone(), error),
        (r#"{"status":"down"}"#, none.clone(), error),
        (
            r#"{"status":"Degraded","message":"slow cache"}"#,
            none.clone(),
            None,
        ),
        (r#"{"status":"degraded","success":false}"#, none, error),
        (DEAD, exists, error),
        (DEAD, json!([on_text("not_contains", "denied")]), error),
        (DEAD, json!([on_text("contains", "could not")]), None),
        (DEAD, json!([on_text("contains", "database")]), None),
        (DEAD, json!([on_text("equals", DEAD)]), None),
        (counted, json!([{ "json_path": "$.rows", "min": 1 }]), None),
        (counted, json!([{ "json_path": "$.rows", "max": 2 }]), wrong),
        (
            DEAD,
            json!([
                on_text("contains", "database"),
                on_text("contains", "notes")
            ]),
            wrong,
        ),
    ] {
        let run = probe(ErrorRule::Unexcused, json!([call(text, &assertions)]));
        assert_eq!(run.outcome.reason(), expected, "{text} {assertions}");
    }
}

#[test]
fn true_fails_for_every_error_and_false_for_none() {
    let expecting = json!([on_text("contains", "could not")]);
    for call in [
        call(DEAD, &expecting),
        call(r#"{"status":"degraded"}"#, &json!([])),
    ] {
        let run = probe(ErrorRule::Always, json!([call]));
        assert_eq!(run.failure(), (Step::ToolsCall, Reason::ToolError));
    }

    let run = probe(ErrorRule::Never, json!([call(DEAD, &json!([]))]));
    assert_eq!(run.outcome.reason(), None);
}

#[test]
fn only_a_call_that_has_worked_ends_the_probe() {
    let calls = json!([DEAD, "3 notes", DEAD, "4 notes"].map(|text| call(text, &json!([]))));

    let run = probe(ErrorRule::UnexcusedIn([1].into()), calls.clone());
    assert_eq!(run.outcome.reason(), None);
    let judged = judged_calls(&run.findings);
    assert_eq!((judged.sound, judged.erring), (vec![1, 3], vec![0, 2]));

    let run = probe(ErrorRule::UnexcusedIn([1, 2].into()), calls);
    assert_eq!(run.failure(), (Step::ToolsCall, Reason::ToolError));
    assert_eq!(called(&run).len(), 3);
}

#[test]
fn an_excused_error_does_not_show_that_its_call_works() {
    let expecting = json!([on_text("contains", "could not")]);
    let run = probe(ErrorRule::Unexcused, json!([call(DEAD, &expecting)]));
    assert_eq!(judged_calls(&run.findings).sound, [0_usize; 0]);
}
