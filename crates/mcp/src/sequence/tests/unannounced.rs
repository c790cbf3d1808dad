//! Tools that a server does not announce.

use super::*;

/// A modern server that announces no capabilities and answers `tools/list` with `list`.
fn without_capabilities(list: impl Fn(&Request) -> Action) -> impl Fn(&Request) -> Action {
    move |request: &Request| match (name_of(request).as_str(), modern(request)) {
        ("server/discover", Action::Json(status, mut answer)) => {
            answer["result"]["capabilities"] = json!({});
            Action::Json(status, answer)
        }
        ("tools/list", _) => list(request),
        (_, action) => action,
    }
}

fn unknown(request: &Request) -> Action {
    Action::Json(404, err(request, -32601, json!(null)))
}

fn plan_expecting(tool: &str) -> Plan {
    let mut plan = plan();
    plan.expect = serde_json::from_value(json!({ "tools": [tool] })).unwrap();
    plan
}

#[test]
fn lists_unannounced_tools_when_some_are_expected() {
    let present = run(plan_expecting("echo"), without_capabilities(modern));
    assert_eq!(present.outcome, Outcome::Ok, "{:#?}", present.findings);
    assert_eq!(present.violated(), ["disc.capability_truth"]);
    assert_eq!(present.findings.tools, Some(1));
    let other = run(plan_expecting("add"), without_capabilities(modern));
    assert_eq!(other.failure(), (Step::ToolsList, Reason::CheckViolated));
    let none = run(plan_expecting("echo"), without_capabilities(unknown));
    assert_eq!(none.failure(), (Step::ToolsList, Reason::CheckViolated));
    assert_eq!(none.violated(), ["list.expected"]);
    // Without expected tools, the list is not requested.
    assert_eq!(
        run(known_modern(plan()), without_capabilities(modern)).sent(),
        ["server/discover"]
    );
}

#[test]
fn strict_profile_detects_unannounced_tools() {
    let strict = |list: fn(&Request) -> Action| {
        let mut plan = plan();
        plan.profile = model::Profile::Strict;
        let run = run(plan, without_capabilities(list));
        assert_eq!(run.outcome, Outcome::Ok, "{:#?}", run.findings);
        run.violated().contains(&"disc.capability_truth")
    };
    assert!(strict(modern));
    assert!(!strict(unknown));
    assert!(!strict(|_| Action::Head(500, &[])));
}
