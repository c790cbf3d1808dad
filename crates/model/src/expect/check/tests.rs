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
