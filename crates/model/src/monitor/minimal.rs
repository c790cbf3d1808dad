//! Writes a spec for people to read and edit.

use serde_json::Value;

use super::MonitorDefinition;

/// Returns a spec's fields, without the nested ones that only repeat a default.
#[must_use]
pub fn without_defaults(spec: &MonitorDefinition) -> Value {
    let mut fields = Value::Object(spec.written());
    let mut candidates = Vec::new();
    find_candidates("", &fields, &mut candidates);
    for (parent, name) in candidates {
        let mut shorter = fields.clone();
        let map = shorter.pointer_mut(&parent).and_then(Value::as_object_mut);
        map.and_then(|map| map.remove(&name));
        let read: Result<MonitorDefinition, _> = serde::Deserialize::deserialize(&shorter);
        if read.is_ok_and(|read| read == *spec) {
            fields = shorter;
        }
    }
    fields
}

/// Collects the parent pointer and name of each field that is null, empty or a boolean.
fn find_candidates(pointer: &str, value: &Value, found: &mut Vec<(String, String)>) {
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
            found.push((pointer.to_owned(), name.clone()));
        } else if !matches!(name.as_str(), "arguments" | "answers" | "schema") {
            // Those three hold the user's own JSON, which has no defaults and can be large.
            find_candidates(&format!("{pointer}/{name}"), field, found);
        }
    }
}
