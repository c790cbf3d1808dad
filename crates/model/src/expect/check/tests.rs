use serde_json::json;

use super::*;

fn checked(assertions: Value, result: &Value) -> Checked {
    let assertions: Vec<Assertion> = serde_json::from_value(assertions).unwrap();
    check_result(&assertions, result, &mut PathBudget::default())
}

#[test]
fn ordinary_assertions_fit_together_on_a_large_result() {
    let row = |id| json!({ "id": id, "status": "ok", "tags": ["a"] });
    let rows = json!({ "rows": Vec::from_iter((0..10_000).map(row)) });
    let result = json!({ "content": [{ "type": "text", "text": rows.to_string() }] });
    let assertions = [
        json!({ "json_path": "$.rows[*].status", "equals": "ok" }),
        json!({ "json_path": "$..id", "min": 0 }),
        json!({ "json_path": "$.rows[?@.status != 'ok' || length(@.tags) == 0]", "exists": false }),
        json!({ "json_path": "$..[?@.error]", "exists": false }),
        json!({ "json_path": "$.rows[?@.id < $.rows[0].id]", "exists": false }),
        json!({ "json_path": "$.rows[-1].id", "min_path": "$.rows[0].id" }),
        json!({ "json_path": "$", "not_contains": "Error" }),
        json!({ "path": "$.content[0].text", "contains": "9999" }),
    ];

    let all = Vec::from_iter(assertions.iter().cycle().take(32));
    assert_eq!(checked(json!(all), &result), Checked::Passed);
}

#[test]
fn reading_a_value_costs_steps_in_proportion_to_its_size() {
    let long = "x".repeat(1 << 20);
    let result = json!({ "rows": vec![0; 2_000], "texts": [long, long], "lists": [[[[long]]]] });
    let many = "[0,0,0,0,0,0,0,0,0,0]".repeat(2);
    for assertion in [
        json!({ "path": "$.rows[?length($.texts[0]) > 0]", "exists": true }),
        json!({ "path": "$.rows[?$.texts[0] == $.texts[1]]", "exists": true }),
        json!({ "path": "$.rows[?$.texts[0] < $.texts[1]]", "exists": false }),
        json!({ "path": "$.rows[?$.rows == $.rows]", "exists": true }),
        json!({ "path": "$.rows[?$.rows[?@ > 0]]", "exists": false }),
        json!({ "path": format!("$.lists{many}"), "contains": "x" }),
        json!({ "path": format!("$.lists{many}[0][0]"), "contains": "x" }),
        json!({ "path": format!("$.lists{many}[0][0]"), "equals_path": "$.texts[0]" }),
    ] {
        let checked = checked(json!([assertion]), &result);
        assert!(matches!(checked, Checked::NotChecked(_)), "{assertion}");
    }
}

fn text_result(text: &str) -> Value {
    json!({ "content": [{ "type": "text", "text": text }] })
}

/// Returns a text that is too large for a tree, with a repeated member and an escaped name.
fn large_text() -> String {
    let rows = (0..35_000).map(|id| format!(r#"{{"id": {id}, "name": "r\u00e9{id}"}}"#));
    let rows = Vec::from_iter(rows).join(", ");
    format!(
        r#" {{"status": "stale", "data": {{"rows": [{rows}], "last": 34999}},
        "st\u0061tus": "ok", "a b": null, "tags": ["x", "y"]}} "#
    )
}

/// The reference is the tree of `serde_json`, which release 0.8.0 evaluated.
#[test]
fn names_and_indices_read_a_large_text_as_they_read_its_tree() {
    let text = large_text();
    let tree: Value = serde_json::from_str(&text).unwrap();
    let plain = text_result(&text);
    let mut wrapped = plain.clone();
    wrapped["structuredContent"] = json!({ "result": text });

    let table = [
        ("$.status", "equals", json!("ok"), true),
        ("$.status", "equals", json!("stale"), false),
        ("$['a b']", "equals", json!(null), true),
        ("$.data.rows[7].name", "equals", json!("ré7"), true),
        (
            "$.data.rows[-1].id",
            "equals_path",
            json!("$.data.last"),
            true,
        ),
        (
            "$.data.rows[-2].id",
            "min_path",
            json!("$.data.last"),
            false,
        ),
        ("$.data.rows[-35000].id", "max", json!(0), true),
        ("$.data.rows[-35001]", "exists", json!(true), false),
        ("$.data.rows[35000]", "exists", json!(false), true),
        ("$.data.rows.id", "exists", json!(false), true),
        ("$.status[0]", "exists", json!(true), false),
        ("$.error", "exists", json!(false), true),
        ("$.data.rows", "exists", json!(true), true),
        ("$.data.rows", "exists", json!(false), false),
        ("$.data.rows", "equals", json!([]), false),
        ("$.data.rows", "contains", json!(r#""name":"ré9""#), true),
        ("$", "not_contains", json!("Error"), true),
        ("$.tags[?@ == 'y']", "exists", json!(true), true),
        ("$.tags[*]", "equals", json!("x"), false),
    ];
    for (index, (path, condition, value, holds)) in table.into_iter().enumerate() {
        let assertion = json!({ "json_path": path, condition: value });
        let assertions = [serde_json::from_value(assertion.clone()).unwrap()];
        let reference = check_body(&assertions, &tree, &mut PathBudget::default());
        assert_eq!(reference == Checked::Passed, holds, "{assertion}");

        let result = if index % 3 == 1 { &wrapped } else { &plain };
        match check_result(&assertions, result, &mut PathBudget::default()) {
            Checked::Passed => assert!(holds, "{assertion}"),
            Checked::Failed(detail) => assert!(!holds, "{assertion}: {detail}"),
            Checked::NotChecked(detail) => panic!("{assertion}: {detail}"),
        }
    }
}

#[test]
fn the_most_assertions_fit_on_the_largest_text() {
    let items = format!("\"{}\",", "x".repeat(8)).repeat((4 << 20) / 11);
    let result = text_result(&format!(r#"{{"a":{{"b":{{"c":[{items}""]}}}}}}"#));
    let item = |back| json!({ "json_path": format!("$.a.b.c[-{back}]"), "contains": "x" });

    let assertions = Vec::from_iter((2..34).map(item));
    assert_eq!(checked(json!(assertions), &result), Checked::Passed);
}

#[test]
fn a_path_that_needs_a_large_tree_is_not_checked_and_hides_no_failure() {
    let result = text_result(&large_text());
    let wrong = json!({ "json_path": "$.status", "equals": "stale" });
    for costly in [
        json!({ "json_path": "$..id", "min": 0 }),
        json!({ "json_path": "$.tags[?@ == $.status]", "exists": false }),
        json!({ "json_path": "$.data", "not_contains": r#"{"last""# }),
    ] {
        let alone = checked(json!([costly]), &result);
        assert!(matches!(alone, Checked::NotChecked(_)), "{costly}");

        let both = checked(json!([costly, wrong]), &result);
        assert!(matches!(both, Checked::Failed(_)), "{costly}");
    }
}
