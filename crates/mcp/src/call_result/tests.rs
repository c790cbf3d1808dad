use super::*;

fn text(text: &str) -> Value {
    json!({ "content": [{ "type": "text", "text": text }] })
}

fn read(result: &Value) -> CallResult {
    CallResult::new("tool", false, result)
}

#[test]
fn notices_errors_and_names_an_assertion_that_rejects_only_them() {
    let texts = [
        "Error looking up notes: TypeError: fetch failed",
        "Error 111 connecting to localhost:6379. Connection refused.",
        "❌ **Error:** the pool is closed",
        "MCP error -32603: Internal error",
        "psycopg2.OperationalError: connection refused\n\tIs the server running?",
        "Query failed: connect ECONNREFUSED",
        "Failed to retrieve alerts data",
        "Error: 503",
        "Error: (psycopg2.OperationalError) closed\n[SQL: SELECT 1]",
        "An error occurred (AccessDenied) when calling ListBuckets",
        "Traceback (most recent call last):\n  File \"a.py\", line 1\nOSError: closed",
        "{\n  \"success\": false,\n  \"error\": \"timeout\"\n}",
        r#"{"status":"degraded","request_id":"7"}"#,
        r#"{"error": {"code": 503, "message": "unavailable"}}"#,
    ];
    let structures = [
        json!({ "ok": false }),
        json!({ "status": "DOWN" }),
        json!({ "error": "timeout" }),
    ];
    let structures = structures.map(|value| json!({ "content": [], "structuredContent": value }));
    let mut working = text(r#"{"error": null, "rows": 3}"#);
    working["structuredContent"] = json!({ "error": null, "rows": 3 });

    for result in texts.map(text).into_iter().chain(structures) {
        let call = read(&result);
        let error = call.plain_error().unwrap_or_else(|| panic!("{result}"));
        let assertion = error.assertion.unwrap();
        assert!(assertion.broken(&result).is_some(), "{result}");
        assert_eq!(assertion.broken(&working), None, "{result}");
        assert_eq!(call.offers(), []);
        assert!(
            CallResult::new("tool", true, &result)
                .plain_error()
                .is_none()
        );
    }
}

#[test]
fn accepts_results_that_only_mention_errors() {
    let texts = [
        "",
        "[]",
        "Error handling in Rust: a guide",
        "Error rate: 0.2%",
        "Error 404 means that the page is missing",
        "Errors: 0",
        "Failed: 2 jobs\nPassed: 40 jobs",
        "Cannot log in on Safari (#12)",
        r#"{"id": 7, "success": false}"#,
        "Error: none",
        "Failed: 0, passed: 12",
        "Last error: timeout, 3 days ago",
        "Results for error: see below",
        "Could not find any notes that match",
        "ERROR connecting to the cache",
        "ERROR: disk full\nINFO: disk cleaned",
        "12:00:01 ERROR: disk full",
        "src/main.rs:3: error: expected a type",
        r#"{"id": 7, "status": "failed", "error": "out of memory"}"#,
        r#"{"errors": [{"message": "TypeError"}], "error": 3}"#,
        r#"{"success": true, "error": "retried once"}"#,
        r#"[{"success": false}]"#,
    ];
    for sound in texts {
        assert!(read(&text(sound)).plain_error().is_none(), "{sound}");
    }
}

#[test]
fn the_offers_accept_the_working_result_and_reject_the_dead_one() {
    let structured = |value| json!({ "content": [], "structuredContent": value });
    let wrapped =
        |body| json!({ "content": text(body)["content"], "structuredContent": { "result": body } });
    let pairs = [
        (text(r#"[{"key": "OPS"}]"#), text("[]")),
        (text(r#"[{"key": "OPS"}]"#), text("Failed to list projects")),
        (text("Found 3 notes"), text("Error looking up notes")),
        (text("42"), text("")),
        (text("42"), text("Error: no database")),
        (text(r#"{"status":"green"}"#), text(r#"{"status":"red"}"#)),
        (
            text(r#"{"status":"ok","api":{"status":"ok"}}"#),
            text(r#"{"status":"down","api":{"status":"ok"}}"#),
        ),
        (
            wrapped(r#"{"total": 0, "variables": []}"#),
            wrapped("All connection attempts failed"),
        ),
        (
            wrapped(r#"{"api": {"version": "3.1"}, "overall_status": "healthy"}"#),
            wrapped(r#"{"api": {"error": "refused"}, "overall_status": "healthy"}"#),
        ),
        (
            text(r#"{"status": "ok"}"#),
            text(r#"{"status": "degraded"}"#),
        ),
        (
            structured(json!({ "status": "healthy" })),
            structured(json!({ "status": "degraded" })),
        ),
        (
            structured(json!({ "metrics": ["up"] })),
            structured(json!({ "metrics": [] })),
        ),
    ];
    for (working, dead) in pairs {
        let offers = read(&working).offers();
        let rejects = |result| {
            offers
                .iter()
                .any(|offer| offer.assertion.broken(result).is_some())
        };
        assert!(!rejects(&working) && rejects(&dead), "{offers:?} {dead}");
    }
}

#[test]
fn no_offer_rejects_an_ordinary_change() {
    for (first, later) in [
        (json!({ "jobs": [{ "id": 1 }] }), json!({ "jobs": [] })),
        (json!({ "status": "idle" }), json!({ "status": "busy" })),
        (
            json!({ "users": { "ann": {} } }),
            json!({ "users": { "bo": {} } }),
        ),
    ] {
        let offers = read(&text(&first.to_string())).offers();
        assert_eq!(offers.len(), 1);
        assert_eq!(offers[0].assertion.broken(&text(&later.to_string())), None);
    }
}

#[test]
fn keeps_only_the_start_of_a_large_result() {
    let mut result = text(&"é".repeat(MAX_BYTES));
    result["structuredContent"] = json!({ "rows": "é".repeat(MAX_BYTES) });
    let call = read(&result);
    assert!(call.text().len() + call.structured.len() < 2 * MAX_BYTES + 8);
}

#[test]
fn judges_the_recorded_results_of_real_servers() {
    let recorded = include_str!("../../../../tests/fixtures/tool-results/results.jsonl");
    let cases = Vec::from_iter(recorded.lines().map(parse));
    assert!(cases.iter().filter(|case| case["is_sound"] == true).count() >= 30);

    let mut misjudged = Vec::new();
    for case in &cases {
        let call = CallResult::new(case["tool"].as_str().unwrap(), false, &case["result"]);
        if case["is_sound"] != call.plain_error().is_none() {
            misjudged.push((case["case"].as_str(), call.text()));
        }
        assert_eq!(case["is_sound"], !call.offers().is_empty(), "{case}");
        for offer in call.offers() {
            assert_eq!(offer.assertion.broken(&case["result"]), None);
        }
    }
    assert_eq!(misjudged, []);
}

#[test]
fn quotes_only_the_members_about_the_error() {
    let call = read(&text(r#"{"error": "timeout", "owner": "private"}"#));
    assert_eq!(call.plain_error().unwrap().text, r#"{"error":"timeout"}"#);
}

#[test]
fn every_sound_result_gets_an_offer_that_it_meets() {
    let rows = Vec::from_iter((0..2000).map(|id| json!({ "id": id, "note": "a \"}, b" })));
    let large = json!({ "count": 2000, "rows": rows });
    for result in [
        text(""),
        text("[]"),
        text("{}"),
        text("{'a': 1}"),
        text(r#"{"message": "pong", "error": null}"#),
        text("12:00 Error: full\n12:01 cleaned"),
        text(&"word ".repeat(MAX_BYTES)),
        text(&large.to_string()),
        text(&format!("{large}\nShowing 2000 of 9000")),
        json!({ "content": [], "structuredContent": large }),
        json!({ "content": [] }),
        json!({ "content": [{ "type": "image", "data": "" }] }),
    ] {
        let offers = read(&result).offers();
        assert!(!offers.is_empty(), "{result}");
        for offer in offers {
            assert_eq!(offer.assertion.broken(&result), None);
        }
    }

    let offers = read(&text(&large.to_string())).offers();
    assert_eq!(offers[0].label, "is not empty: rows has an item");
}
