use serde_json::json;

use super::*;
use crate::MonitorDefinition;

fn body(fields: &str) -> Result<MonitorDefinition, String> {
    let body = format!("{{\"url\": \"https://a/mcp\", {fields}}}");
    read_body(body.as_bytes()).map_err(|error| error.to_string())
}

#[test]
fn accepted_spellings_equal_the_canonical_one() {
    let table = [
        (
            r#""labels": {"a": 99.90, "b": true}"#,
            json!({"labels": {"a": "99.90", "b": "true"}}),
        ),
        (
            r#""headers": {"x-version": 2.10}"#,
            json!({"headers": {"x-version": "2.10"}}),
        ),
        (
            r#""expect": {"server_version": 1.10}"#,
            json!({"expect": {"server_version": "1.10"}}),
        ),
        (
            r#""http": 1.1, "era": " Modern""#,
            json!({"http": "1.1", "era": "modern"}),
        ),
        (
            r#""max_agents": "5", "subscribe": "True""#,
            json!({"max_agents": 5, "subscribe": true}),
        ),
        (
            r#""policy": "cautious""#,
            json!({"policy": {"preset": "cautious"}}),
        ),
        (
            r#""regions\u00a0": ["EU ", "\u200bus"]"#,
            json!({"regions": ["eu", "us"]}),
        ),
        (
            r#""headers": {"a": "b\u00a0"}"#,
            json!({"headers": {"a": "b"}}),
        ),
        (
            r#""expect": {"max_response_bytes": "1MiB", "certificate_days": "2w"}"#,
            json!({"expect": {"max_response_bytes": 1_048_576, "certificate_days": 14}}),
        ),
        (
            r#""maintenance": [{"from": "2030-03-01 10:00:00z"}]"#,
            json!({"maintenance": [{"from": "2030-03-01T10:00:00Z"}]}),
        ),
        (
            r#""credential_expires_at": "2030-03-01""#,
            json!({"credential_expires_at": "2030-03-01T00:00:00Z"}),
        ),
    ];
    for (written, mut canonical) in table {
        canonical["url"] = "https://a/mcp".into();
        assert_eq!(
            body(written),
            Ok(serde_json::from_value(canonical).unwrap()),
            "{written}"
        );
    }
}

/// Plain serde is how release 0.1.0 read a body.
#[test]
fn values_that_plain_serde_accepts_keep_their_meaning() {
    let spec = json!({
        "url": "https://a/mcp", "expect": [], "labels": {"a": " b "}, "sni": null,
        "credential_expires_at": "2030-03-01T10:00:00+01:00",
        "calls": [{
            "name": "echo",
            "arguments": {"text": "\u{a0}x\u{a0}", "n": 1.5, "max_response_bytes": "1MiB"},
            "expect": {"assert": [{"path": "$.a", "contains": "\u{a0}"}, {"path": "$.b", "equals": null}]},
        }],
    });
    let expected: MonitorDefinition = serde_json::from_value(spec.clone()).unwrap();
    assert_eq!(
        read_body(spec.to_string().as_bytes()).as_ref(),
        Ok(&expected)
    );
    assert_eq!(read(spec), Ok(expected));
}

#[test]
fn errors_give_the_path_and_the_fix() {
    let table = [
        (
            r#""calls": [{"name": "a"}, {"name": "b", "idempotent": "no"}]"#,
            "/calls/1/idempotent: invalid type: expected `true` or `false`, found text",
        ),
        (
            r#""calls": ["a"]"#,
            "/calls/0: invalid type: expected a map of fields, such as {name: …}, found text",
        ),
        (r#""calls": [{}]"#, "/calls/0: missing field `name`"),
        (
            r#""max_agents": -1"#,
            "/max_agents: must be a whole number from 0 to 4294967295",
        ),
        (
            r#""regions": "eu""#,
            "/regions: invalid type: expected a list, such as [a, b] or [], found text",
        ),
        (
            r#""expect": {"maxTotal": "1s"}"#,
            "/expect/maxTotal: unknown field `maxTotal`; did you mean `max_total`?",
        ),
        (
            r#""interval": 60"#,
            "/interval: `60` is not a valid duration; add a unit, such as 60s for seconds",
        ),
        (
            r#""interval": "2d""#,
            "/interval: the duration is too large; it must be at most 24h",
        ),
        (
            r#""labels": {"a": "1", "a": "2"}"#,
            "/labels/a: duplicate key `a`; remove one of them",
        ),
        (
            r#""labels": {"a": null}"#,
            "/labels/a: invalid type: expected text, found no value",
        ),
    ];
    for (fields, expected) in table {
        assert_eq!(body(fields).unwrap_err(), expected);
    }
}

/// Puts each kind of value into each field that the schema lists.
#[test]
fn no_error_names_a_rust_type() {
    let schema = schemars::schema_for!(MonitorDefinition);
    for field in schema
        .get("properties")
        .unwrap()
        .as_object()
        .unwrap()
        .keys()
    {
        for value in [
            "-1",
            "1.5",
            "true",
            "null",
            "\"?\"",
            "[[]]",
            "[1]",
            "{\"a\": []}",
        ] {
            let error = body(&format!("\"{field}\": {value}"))
                .err()
                .unwrap_or_default();
            // A field's own name can contain one of these words, as `instructions` does.
            let error = error.replace(field, "");
            for word in [
                "struct", "Spec", "u32", "u64", "enum", "sequence", "variant",
            ] {
                assert!(!error.contains(word), "{field}: {value}: {error}");
            }
        }
    }
}

#[test]
fn excessive_nesting_is_a_syntax_error_only_where_nesting_is_allowed() {
    let deep = "[".repeat(200);
    let is_syntax = |body: String| {
        read_body::<MonitorDefinition>(body.as_bytes())
            .unwrap_err()
            .is_syntax()
    };
    assert!(!is_syntax(format!(r#"{{"labels": {{"a": {deep}"#)));
    assert!(is_syntax(format!(
        r#"{{"calls": [{{"arguments": {{"a": {deep}"#
    )));
}

#[test]
fn a_fraction_whose_spelling_is_lost_is_not_guessed() {
    let spec = json!({"url": "https://a/", "labels": {"version": 1.10}});
    let error = read::<MonitorDefinition>(spec).unwrap_err().to_string();
    assert_eq!(
        error,
        "/labels/version: must be text; put the number in quotes"
    );
}
