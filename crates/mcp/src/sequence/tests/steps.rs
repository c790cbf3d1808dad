//! The steps of a probe against working servers.

use super::*;

#[test]
fn modern_probe_sends_one_request_per_step() {
    let run = run(known_modern(call_plan()), modern);
    assert_eq!(run.outcome, Outcome::Ok);
    assert_eq!(run.sent(), ["server/discover", "tools/list", "tools/call"]);
    assert_eq!(run.findings.era, Some(Era::Modern));
    assert_eq!(run.findings.tools, Some(1));
    assert_eq!(run.violated(), Vec::<&str>::new());
    // The phases add up to the total. The test clock advances by 1 ms per event.
    let step = &run.findings.steps[1];
    assert_eq!(step.total_us, step.phases_us.values().sum::<u64>());
    assert_eq!(step.phases_us[&Phase::Wait], 1000);
}

#[test]
fn legacy_probe_opens_uses_and_closes_a_session() {
    let run = run(call_plan(), legacy);
    assert_eq!(run.outcome, Outcome::Ok, "{:#?}", run.findings);
    assert_eq!(
        run.sent(),
        [
            "initialize",
            "server/discover",
            "notifications/initialized",
            "GET",
            "ping",
            "tools/list",
            "tools/call",
            "DELETE",
        ]
    );
    assert_eq!(run.findings.revision, Some(Revision::V2025_11_25));
    assert_eq!(run.violated(), Vec::<&str>::new());
    for request in &run.requests[2..] {
        assert_eq!(request.headers["mcp-session-id"], "s-1");
        assert_eq!(request.headers["mcp-protocol-version"], "2025-11-25");
    }
}

#[test]
fn answers_server_ping_and_declines_other_requests() {
    let run = run(plan(), |request| match name_of(request).as_str() {
        "tools/list" => Action::Sse(
            vec![
                json!({ "jsonrpc": "2.0", "id": "srv-1", "method": "ping" }),
                json!({ "jsonrpc": "2.0", "id": "srv-2", "method": "roots/list" }),
                ok(request, json!({ "tools": [] })),
            ],
            true,
        ),
        "response" => Action::Head(202, &[]),
        _ => legacy(request),
    });
    assert_eq!(run.outcome, Outcome::Ok);
    let answers: Vec<Value> = run
        .requests
        .iter()
        .filter(|r| name_of(r) == "response")
        .map(|r| serde_json::from_slice(&r.body).unwrap())
        .collect();
    assert_eq!(
        answers[0],
        json!({ "jsonrpc": "2.0", "id": "srv-1", "result": {} })
    );
    assert_eq!(answers[1]["error"]["code"], -32601);
}

#[test]
fn severities_can_be_overridden() {
    let sloppy = |request: &Request| match name_of(request).as_str() {
        "notifications/initialized" => Action::Head(200, &[]),
        _ => legacy(request),
    };
    assert_eq!(run(plan(), sloppy).outcome, Outcome::Ok);
    let mut strict = plan();
    strict
        .severities
        .insert(CheckId::HttpNotif202, Severity::Degrade);
    let degraded = Outcome::Degraded {
        checks: vec![CheckId::HttpNotif202],
    };
    assert_eq!(run(strict.clone(), sloppy).outcome, degraded);
    strict
        .severities
        .insert(CheckId::HttpNotif202, Severity::Fail);
    assert_eq!(
        run(strict, sloppy).failure(),
        (Step::Initialized, Reason::CheckViolated)
    );
}

/// JavaScript clients treat `1.0` and `1` as the same number, but the Python client does not.
#[test]
fn accepts_id_returned_as_an_equal_float() {
    let offset_ids = |offset: f64| {
        move |request: &Request| {
            let Action::Json(status, mut answer) = modern(request) else {
                panic!("modern servers answer with JSON");
            };
            if let Some(id) = answer["id"].as_f64() {
                answer["id"] = json!(id + offset);
            }
            Action::Json(status, answer)
        }
    };
    let same = run(plan(), offset_ids(0.0));
    let checks = vec![CheckId::RpcId];
    assert_eq!(same.outcome, Outcome::Degraded { checks });
    assert_eq!(same.violated(), ["rpc.id"]);
    let other = run(plan(), offset_ids(0.5));
    assert_eq!(other.failure(), (Step::Discover, Reason::McpIdMismatch));
}
