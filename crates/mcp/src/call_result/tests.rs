mod offers;

use super::*;

fn text(text: &str) -> Value {
    json!({ "content": [{ "type": "text", "text": text }] })
}

fn read(result: &Value) -> CallResult {
    CallResult::new("tool", &[], result)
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
    }
}

#[test]
fn only_an_assertion_that_demands_the_error_turns_the_check_off() {
    let message = text("Error: order 0 not found");
    let json = text(r#"{"success": false, "cached": false, "error": "timeout"}"#);
    for (result, fields, is_demanded) in [
        (
            &message,
            json!({ "path": "$.content[?length(@.text) > 0]", "exists": true }),
            false,
        ),
        (
            &message,
            json!({ "path": "$.content[0].text", "contains": "order" }),
            false,
        ),
        (
            &message,
            json!({ "path": "$.content[0].text", "not_contains": "Exception" }),
            false,
        ),
        (
            &message,
            json!({ "path": "$.content[0].text", "contains": "Error" }),
            true,
        ),
        (
            &message,
            json!({ "path": "$.content[0].text", "contains": "not found" }),
            true,
        ),
        (
            &json,
            json!({ "json_path": "$.success", "exists": true }),
            false,
        ),
        (
            &json,
            json!({ "json_path": "$.cached", "equals": false }),
            false,
        ),
        (
            &json,
            json!({ "json_path": "$.success", "equals": false }),
            true,
        ),
        (
            &json,
            json!({ "json_path": "$.error", "equals": "timeout" }),
            true,
        ),
    ] {
        let assertion = assertion(fields.clone()).unwrap();
        assert_eq!(assertion.broken(result), None, "{fields}");

        let call = CallResult::new("tool", &[assertion], result);
        assert_eq!(call.plain_error().is_none(), is_demanded, "{fields}");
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
fn a_status_field_is_offered_and_rejects_another_status() {
    let structured = |value| json!({ "content": [], "structuredContent": value });
    for (working, dead) in [
        (text(r#"{"status":"green"}"#), text(r#"{"status":"red"}"#)),
        (
            text(r#"{"status":"ok","api":{"status":"ok"}}"#),
            text(r#"{"status":"down","api":{"status":"ok"}}"#),
        ),
        (
            structured(json!({ "status": "healthy" })),
            structured(json!({ "status": "degraded" })),
        ),
    ] {
        let [offer] = &read(&working).offers()[..] else {
            panic!("{working}");
        };
        assert_eq!(offer.assertion.broken(&working), None);
        assert!(offer.assertion.broken(&dead).is_some(), "{dead}");
    }
}

#[test]
fn plain_text_and_an_empty_result_get_no_offer() {
    for result in [
        text("3 orders are open"),
        text("Found 3 notes"),
        text("42"),
        json!({ "content": [] }),
    ] {
        assert_eq!(read(&result).offers(), [], "{result}");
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
        let call = CallResult::new(case["tool"].as_str().unwrap(), &[], &case["result"]);
        if case["is_sound"] != call.plain_error().is_none() {
            misjudged.push((case["case"].as_str(), call.text()));
        }
        assert!(
            case["is_sound"] == true || call.offers().is_empty(),
            "{case}"
        );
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
fn json_that_is_larger_than_the_kept_start_gets_an_offer() {
    let rows = Vec::from_iter((0..2000).map(|id| json!({ "id": id, "note": "a \"}, b" })));
    let large = json!({ "count": 2000, "rows": rows });
    for result in [
        text(&large.to_string()),
        json!({ "content": [], "structuredContent": large }),
    ] {
        let [offer] = &read(&result).offers()[..] else {
            panic!("no offer");
        };
        assert_eq!(offer.assertion.broken(&result), None);
    }
}
