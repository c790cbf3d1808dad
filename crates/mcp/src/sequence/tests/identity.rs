//! Identification of server versions and instances.

use super::*;
use model::report::ServerInfo;

/// A server that distributes requests round-robin over replicas with these versions.
fn replicas(versions: &'static [&'static str]) -> impl FnMut(&Request) -> Action {
    let mut requests = 0;
    move |request| {
        let version = versions[requests % versions.len()];
        let pod = format!("pod-{}", requests % versions.len());
        requests += 1;
        let Action::Json(status, mut body) = modern(request) else {
            panic!("a modern server answers with JSON");
        };
        let result = &mut body["result"];
        result["_meta"]["io.modelcontextprotocol/serverInfo"] =
            json!({ "name": "docs", "version": version, "pod": pod });
        result["structuredContent"] = json!({ "replica": pod });
        Action::Json(status, body)
    }
}

#[test]
fn detects_mixed_rollout_within_one_probe() {
    let mixed = run(known_modern(call_plan()), replicas(&["1.4", "1.5"]));
    assert_eq!(mixed.outcome, Outcome::Ok, "a mixed rollout is only a note");
    assert_eq!(mixed.violated(), ["server.uniform"]);
    let other = ServerInfo {
        name: "docs".into(),
        version: "1.5".into(),
    };
    assert_eq!(mixed.findings.more_servers, [other]);
    assert_eq!(mixed.findings.server.unwrap().version, "1.4");
    let uniform = run(known_modern(call_plan()), replicas(&["1.4"]));
    assert_eq!(
        (uniform.violated(), uniform.findings.more_servers),
        (vec![], vec![])
    );
    // The Python SDK leaves the version empty, which does not count as a different version.
    let empty = run(known_modern(call_plan()), replicas(&["1.4", ""]));
    assert_eq!(empty.violated(), Vec::<&str>::new());
}

/// A user who waits for a version needs to know that the rollout has finished.
#[test]
fn expected_version_must_match_every_response() {
    let expecting_version = |version: &str| {
        let mut plan = call_plan();
        plan.expect = serde_json::from_value(json!({ "server_version": version })).unwrap();
        plan
    };
    let violated = |plan, versions| run(known_modern(plan), replicas(versions)).violated();
    assert_eq!(
        violated(expecting_version("1.5"), &["1.5"]),
        Vec::<&str>::new()
    );
    for version in ["1.4", "1.5"] {
        let found = violated(expecting_version(version), &["1.5", "1.4"]);
        assert_eq!(found, ["server.expected", "server.uniform"]);
    }
}

#[test]
fn extracts_instance_names_from_configured_paths() {
    let table = [
        (
            json!({ "server": "$.pod" }),
            vec!["pod-0", "pod-1", "pod-2"],
        ),
        (
            json!({ "result": "$.structuredContent.replica" }),
            vec!["pod-2"],
        ),
        (json!({ "result": "$.structuredContent" }), vec![]),
        (json!({}), vec![]),
    ];
    for (spec, expected) in table {
        let mut plan = call_plan();
        plan.instance = serde_json::from_value(spec.clone()).unwrap();
        let run = run(known_modern(plan), replicas(&["1", "1", "1"]));
        assert_eq!(run.findings.instances, expected, "{spec}");
    }
}

/// The user needs to know which replica failed.
#[test]
fn failed_call_reports_its_instance() {
    let mut plan = call_plan();
    plan.instance = serde_json::from_value(json!({ "result": "$.structuredContent.pod" })).unwrap();
    let run = run(plan, |request| match name_of(request).as_str() {
        "tools/call" => {
            let result = json!({ "resultType": "complete", "isError": true, "content": [],
                "structuredContent": { "pod": "b-2" } });
            Action::Json(200, ok(request, result))
        }
        _ => modern(request),
    });
    assert_eq!(run.failure(), (Step::ToolsCall, Reason::ToolError));
    assert_eq!(run.findings.instances, ["b-2"]);
}
