use serde_json::json;

use super::*;
use crate::expect::check::check_body;

const ERROR: &str = "Error: could not connect to database";

fn read(fields: Value) -> Assertion {
    crate::fields::read(fields).unwrap()
}

fn text(text: &str) -> Value {
    json!({ "content": [{ "type": "text", "text": text }] })
}

fn structured(value: Value) -> Value {
    json!({ "content": [], "structuredContent": value })
}

#[test]
fn json_survives_unchanged() {
    for fields in [
        json!({ "path": "$.error" }),
        json!({ "path": "$.error", "equals": null }),
        json!({ "path": "$", "json_path": "$.error", "contains": "a", "not_contains": "\u{200b}b" }),
    ] {
        assert_eq!(json!(read(fields.clone())), fields);
    }
}

#[test]
fn needs_exactly_one_path() {
    for (fields, fix) in [
        (json!({ "exists": true }), "add `json_path` or `path`"),
        (json!({ "path": "$.a", "json_path": "$" }), "remove one"),
    ] {
        let error = crate::fields::read::<Assertion>(fields).unwrap_err();
        assert!(error.detail().contains(fix), "{error}");
    }
}

#[test]
fn json_path_reads_structured_content_or_else_the_first_json_text() {
    let is_ok = read(json!({ "json_path": "$.status", "equals": "ok" }));
    let [good, bad] = [r#"{"status":"ok"}"#, r#"{"status":"down"}"#];
    let blocks = |texts: [&str; 3]| json!({ "content": texts.map(|text| json!({ "text": text })) });
    let both =
        |body, value| json!({ "content": text(body)["content"], "structuredContent": value });

    for (result, passes) in [
        (blocks(["Status:", good, bad]), true),
        (blocks(["Status:", bad, good]), false),
        (both(bad, json!({ "status": "ok" })), true),
        (both(good, json!({ "other": 1 })), false),
        (both(good, json!({ "result": good })), true),
        (both(bad, json!({ "result": bad })), false),
    ] {
        assert_eq!(is_ok.broken(&result).is_none(), passes, "{result}");
    }
    let body = json!({ "status": "ok" });
    let checked = check_body(&[is_ok], &body, &mut PathBudget::default());
    assert_eq!(checked, Checked::Passed);
}

#[test]
fn a_failure_is_stated_in_words_and_quotes_the_value() {
    for (fields, result, words) in [
        (
            json!({ "path": "$.content[0].text", "not_contains": "Error" }),
            text("Error:\n  no \"db\""),
            r#"the text is "Error: no "db"", expected it not to contain "Error""#,
        ),
        (
            json!({ "json_path": "$.error", "exists": false }),
            text("Error: no db"),
            r#"the result is "Error: no db", expected it to be JSON"#,
        ),
        (
            json!({ "json_path": "$.db.version", "exists": true }),
            text(r#"{"api": 1, "db": {"error": "refused"}}"#),
            r#"field db.version is missing from {"error":"refused"}"#,
        ),
        (
            json!({ "path": "$.structuredContent.status", "equals": "ok" }),
            text("Error: no db"),
            r#"field status is missing from "Error: no db""#,
        ),
        (
            json!({ "json_path": "$.user.plan", "exists": true }),
            structured(json!({ "user": { "email": "private", "name": "private" } })),
            "field user.plan is missing from an object with the fields email, name",
        ),
        (
            json!({ "json_path": "$.count", "min": 1 }),
            structured(json!({ "count": 0 })),
            "field count is 0, expected it to be at least 1",
        ),
    ] {
        assert_eq!(read(fields).broken(&result).unwrap(), words);
    }
}

#[test]
fn the_suggestions_of_release_0_7_read_well() {
    let cases = [
        (
            r#"$.content[?@.text >= "Error" && @.text < "Error~"]"#,
            false,
            text(ERROR),
            r#"expected it not to begin with "Error""#,
        ),
        (
            r#"$.content[?length(@.text) > 0 && !(@.text >= "Error" && @.text < "Error~")]"#,
            true,
            text(ERROR),
            r#"expected it not to be empty or begin with "Error""#,
        ),
        (
            r#"$.content[?length(@.text) > 2 && @.text >= "[" && @.text < "[~"]"#,
            true,
            text(ERROR),
            "expected it to be a list that is not empty",
        ),
        (
            "$[?@.ok == false]",
            false,
            structured(json!({ "ok": false, "why": ERROR })),
            "expected it not to have ok equal to false",
        ),
        (
            "$[?length(@.error) > 0]",
            false,
            structured(json!({ "error": ERROR })),
            "expected it to have no error",
        ),
        (
            r#"$.structuredContent["orders"][0]"#,
            true,
            text(ERROR),
            "the first item of orders is missing",
        ),
    ];
    for (path, exists, result, words) in cases {
        let assertion = read(json!({ "path": path, "exists": exists }));
        let failure = assertion.broken(&result).unwrap();
        assert!(
            failure.contains(words) && failure.contains(ERROR),
            "{failure}"
        );
        assert!(!(failure + &describe_assertion(&assertion)).contains('$'));
    }
}

#[test]
fn a_forbidden_text_is_quoted_where_it_occurs() {
    let rows = format!("{}\nErrorLog has 3 rows", "orders has 7 rows\n".repeat(40));
    let block = |text: &str| json!({ "type": "text", "text": text });
    let result = json!({ "content": [block(&rows)] });
    let blocks = json!({ "content": [block("orders"), block(r#"{"query":"item <> 'Error'"}"#)] });

    for (path, result, quoted) in [
        ("$.content[0].text", result, "ErrorLog has 3 rows"),
        ("$", blocks, "item <> 'Error'"),
    ] {
        let assertion: Assertion =
            serde_json::from_value(json!({ "path": path, "not_contains": "Error" })).unwrap();
        let violation = assertion.broken(&result).unwrap();
        assert!(violation.contains(quoted), "{violation}");
    }
}
