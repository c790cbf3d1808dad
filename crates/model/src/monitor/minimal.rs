//! Writes a spec for people to read and edit.

use std::collections::BTreeMap;

use serde_json::Value;

use super::MonitorDefinition;

/// The pointers to the parents of fields, by the fields' path without indices, name and value. Each
/// trial reads the whole spec, so a field is tried in all items of a list at once.
type Candidates = BTreeMap<(String, String, String), Vec<String>>;

/// Returns a spec's fields, without the nested ones that only repeat a default.
#[must_use]
pub fn without_defaults(spec: &MonitorDefinition) -> Value {
    let mut fields = Value::Object(spec.written());
    let mut candidates = Candidates::new();
    find_candidates("", &fields, &mut candidates);
    for ((_, name, _), parents) in candidates {
        let mut shorter = fields.clone();
        for parent in parents {
            let map = shorter.pointer_mut(&parent).and_then(Value::as_object_mut);
            map.and_then(|map| map.remove(&name));
        }
        let read: Result<MonitorDefinition, _> = serde::Deserialize::deserialize(&shorter);
        if read.is_ok_and(|read| read == *spec) {
            fields = shorter;
        }
    }
    fields
}

/// Collects the parent pointer and name of each field that is null, empty or a boolean.
fn find_candidates(pointer: &str, value: &Value, found: &mut Candidates) {
    for (n, item) in value.as_array().into_iter().flatten().enumerate() {
        find_candidates(&format!("{pointer}/{n}"), item, found);
    }
    for (name, field) in value.as_object().into_iter().flatten() {
        let is_candidate = match field {
            Value::Null | Value::Bool(_) => true,
            Value::Array(list) => list.is_empty(),
            Value::Object(map) => map.is_empty(),
            Value::Number(_) | Value::String(_) => false,
        };
        if is_candidate {
            let path = pointer.replace(|it: char| it.is_ascii_digit(), "");
            let key = (path, name.clone(), field.to_string());
            found.entry(key).or_default().push(pointer.to_owned());
        } else if !matches!(name.as_str(), "arguments" | "answers" | "schema" | "equals") {
            // Those hold the user's own JSON, which has no defaults and can be large.
            find_candidates(&format!("{pointer}/{name}"), field, found);
        }
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn number_of_trials_does_not_grow_with_the_spec() {
        let trials = |count: usize| {
            let equals = BTreeMap::from_iter((0..count).map(|n| (n.to_string(), true)));
            let assertions =
                vec![json!({ "path": "$.a", "exists": true, "equals": equals }); count];
            let mut calls = vec![json!({ "name": "a", "expect": { "assert": assertions } }); count];
            calls.push(json!({ "name": "b", "idempotent": false }));
            let fields = json!({ "url": "https://mcp.example.com/mcp", "calls": calls });
            let spec: MonitorDefinition = serde_json::from_value(fields.clone()).unwrap();
            assert_eq!(without_defaults(&spec), fields);
            let mut found = Candidates::new();
            find_candidates("", &spec.written().into(), &mut found);
            found.len()
        };
        assert_eq!(trials(12), trials(1));
    }
}
