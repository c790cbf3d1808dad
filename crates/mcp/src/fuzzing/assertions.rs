//! Properties of paths and assertions.

use model::expect::{Assertion, JsonPath};
use model::{Checked, PathBudget, capture, check_body, check_result};
use serde_json::{Value, json};

use crate::call_result::CallResult;

/// Maximum size of a description, which quotes only the start of a value.
const MAX_DETAIL_BYTES: usize = 4096;

/// Reads a path from the first line, and a tool's text from the rest. Checks that every kind of
/// assertion on that path ends with a short description, and that the kinds agree with each other.
pub fn assertions(bytes: &[u8]) {
    let input = String::from_utf8_lossy(bytes);
    let (path, text) = input.split_once('\n').unwrap_or((&input, ""));
    let result = json!({ "content": [{ "type": "text", "text": text }] });
    let offers = CallResult::new("tool", &[], &result).offers();
    assert!(offers.len() <= 2, "{offers:?}");

    let Ok(path) = path.parse::<JsonPath>() else {
        return;
    };
    let mut budget = PathBudget::default();
    let exists = assertion(&path, json!({ "exists": true }));
    let in_text = check_result(&exists, &result, &mut budget);
    let Ok(document) = model::json::parse(text.as_bytes()) else {
        assert_ne!(in_text, Checked::Passed);
        return;
    };

    let mut passes = |conditions| {
        outcome(&check_body(
            &assertion(&path, conditions),
            &document,
            &mut budget,
        ))
    };
    let is_absent = passes(json!({ "exists": false }));
    let has_part = passes(json!({ "contains": "a" }));
    let lacks_part = passes(json!({ "not_contains": "a" }));
    let is_uniform = passes(json!({ "equals_path": path }));
    assert!(has_part != Some(true) || lacks_part != Some(true));
    if let (Some(is_present), Some(is_absent)) = (outcome(&in_text), is_absent) {
        assert_ne!(is_present, is_absent);
    }

    let captured = capture(&path, &document, 1, &mut budget);
    if is_absent == Some(true) {
        assert!(!matches!(captured, Ok(Some(_))) && is_uniform != Some(true));
    }
}

fn assertion(path: &JsonPath, mut conditions: Value) -> [Assertion; 1] {
    conditions["json_path"] = json!(path);
    [serde_json::from_value(conditions).expect("the fields are valid")]
}

/// Returns whether the assertion holds, or `None` if it was not checked.
fn outcome(checked: &Checked) -> Option<bool> {
    match checked {
        Checked::Passed => Some(true),
        Checked::Failed(detail) => {
            assert!(detail.len() <= MAX_DETAIL_BYTES, "{detail}");
            Some(false)
        }
        Checked::NotChecked(_) => None,
    }
}
