//! Sequences of tool calls in which `{{name}}` placeholders pass values from earlier results to
//! later arguments.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::{Map, Value};

use crate::monitor::{CallSpec, FieldError, is_id};

/// Maximum number of placeholders in one call. This bounds the size of the request.
const MAX_PLACEHOLDERS: usize = 64;
/// Maximum number of values that one call may capture.
const MAX_CAPTURES: usize = 16;
/// Maximum size of a captured value as text, in bytes. The value is sent back to the server.
pub(crate) const MAX_CAPTURE_BYTES: usize = 64 << 10;

/// Validates a sequence of calls and returns all errors, such as placeholders that no earlier call
/// captures and clean-up calls that are not last.
#[must_use]
pub fn problems(calls: &[CallSpec]) -> Vec<FieldError> {
    let mut problems = Vec::new();
    let mut captured = BTreeSet::new();
    for (n, call) in calls.iter().enumerate() {
        for name in names(&call.arguments) {
            if !captured.contains(name.as_str()) {
                let shown = crate::text::line(&name, 64);
                let detail = format!("{{{{{shown}}}}} is not captured by an earlier call");
                problems.push(FieldError::new(format!("/calls/{n}/arguments"), detail));
            }
        }
        let count = placeholders(&call.arguments).len();
        if count > MAX_PLACEHOLDERS {
            let detail = format!("has {count} placeholders; the limit is {MAX_PLACEHOLDERS}");
            problems.push(FieldError::new(format!("/calls/{n}/arguments"), detail));
        }
        if call.capture.len() > MAX_CAPTURES {
            let detail = format!(
                "has {} entries; the limit is {MAX_CAPTURES}",
                call.capture.len()
            );
            problems.push(FieldError::new(format!("/calls/{n}/capture"), detail));
        }
        for name in call.capture.keys() {
            if !is_id(name) {
                let shown = crate::text::line(name, 40);
                let detail = "must be 1 to 64 letters, digits, `-`, `_` or `.`";
                problems.push(FieldError::new(
                    format!("/calls/{n}/capture/{shown}"),
                    detail,
                ));
            }
            captured.insert(name.as_str());
        }
        if !call.cleanup && calls[..n].iter().any(|earlier| earlier.cleanup) {
            let detail = "follows a clean-up call; put calls with `cleanup` last";
            problems.push(FieldError::new(format!("/calls/{n}"), detail));
        }
    }
    problems
}

/// Returns, for each call, whether a confirmation probe may repeat it.
///
/// A call is repeatable if it is idempotent, the calls whose values it uses are repeatable, and its
/// clean-up calls are repeatable. A clean-up call that uses no captured value is assumed to clean
/// up after every earlier call.
#[must_use]
pub fn repeatable(calls: &[CallSpec]) -> Vec<bool> {
    // Each pair is (call, dependency): the call is repeated only if the dependency is too.
    let mut dependencies = Vec::new();
    for (n, call) in calls.iter().enumerate() {
        let source_of = |name: &String| {
            calls[..n]
                .iter()
                .rposition(|c| c.capture.contains_key(name))
        };
        let sources: Vec<usize> = names(&call.arguments)
            .iter()
            .filter_map(source_of)
            .collect();
        dependencies.extend(sources.iter().map(|source| (n, *source)));
        if call.cleanup {
            let is_cleaned = |earlier: &usize| sources.is_empty() || sources.contains(earlier);
            dependencies.extend((0..n).filter(is_cleaned).map(|earlier| (earlier, n)));
        }
    }
    let mut repeated: Vec<bool> = calls.iter().map(|call| call.idempotent).collect();
    while let Some((call, _)) = dependencies
        .iter()
        .find(|(call, dependency)| repeated[*call] && !repeated[*dependency])
    {
        repeated[*call] = false;
    }
    repeated
}

/// Returns the names of the placeholders in `arguments`.
#[must_use]
pub fn names(arguments: &Map<String, Value>) -> BTreeSet<String> {
    let names = placeholders(arguments).into_iter();
    names.map(str::to_owned).collect()
}

/// Returns the name in each placeholder, including repeated ones.
#[must_use]
pub fn placeholders(arguments: &Map<String, Value>) -> Vec<&str> {
    let mut found = Vec::new();
    for value in arguments.values() {
        collect(value, &mut found);
    }
    found
}

fn collect<'a>(value: &'a Value, found: &mut Vec<&'a str>) {
    match value {
        Value::String(text) => {
            for part in parts(text) {
                if let Part::Name(name) = part {
                    found.push(name);
                }
            }
        }
        Value::Array(items) => items.iter().for_each(|item| collect(item, found)),
        Value::Object(members) => members.values().for_each(|item| collect(item, found)),
        Value::Null | Value::Bool(_) | Value::Number(_) => {}
    }
}

/// Returns the arguments with their placeholders replaced by captured values.
///
/// A string that consists of a single `{{name}}` is replaced by the value, keeping its JSON type.
/// Inside a longer string, the value is inserted as text. Unknown names are left unchanged.
#[must_use]
pub fn filled(
    arguments: &Map<String, Value>,
    captured: &BTreeMap<String, Value>,
) -> Map<String, Value> {
    let pairs = arguments.iter();
    pairs
        .map(|(name, value)| (name.clone(), fill(value, captured)))
        .collect()
}

fn fill(value: &Value, captured: &BTreeMap<String, Value>) -> Value {
    match value {
        Value::String(text) => fill_text(text, captured),
        Value::Array(items) => items.iter().map(|item| fill(item, captured)).collect(),
        Value::Object(members) => Value::Object(filled(members, captured)),
        Value::Null | Value::Bool(_) | Value::Number(_) => value.clone(),
    }
}

fn fill_text(text: &str, captured: &BTreeMap<String, Value>) -> Value {
    let parts = parts(text);
    if let [Part::Name(name)] = parts[..]
        && let Some(value) = captured.get(name)
    {
        return value.clone();
    }
    let pieces = parts.into_iter().map(|part| match part {
        Part::Text(text) => text.to_owned(),
        Part::Name(name) => match captured.get(name) {
            Some(Value::String(value)) => value.clone(),
            Some(value) => value.to_string(),
            None => format!("{{{{{name}}}}}"),
        },
    });
    Value::String(pieces.collect())
}

/// Returns whether `text` inserts a captured value.
pub(crate) fn has_placeholder(text: &str) -> bool {
    parts(text).iter().any(|part| matches!(part, Part::Name(_)))
}

enum Part<'a> {
    Text(&'a str),
    Name(&'a str),
}

fn parts(text: &str) -> Vec<Part<'_>> {
    let mut parts = Vec::new();
    let mut rest = text;
    while let Some((before, after)) = rest.split_once("{{") {
        // A name has no braces, so the search for its end does not pass the next placeholder.
        let (name, closing) = after.split_at(after.find(['{', '}']).unwrap_or(after.len()));
        let (Some(remainder), true) = (closing.strip_prefix("}}"), is_id(name)) else {
            // Not a valid name. Leave the braces alone, as they may belong to another template
            // syntax.
            let end = before.len() + 2;
            parts.push(Part::Text(&rest[..end]));
            rest = &rest[end..];
            continue;
        };
        if !before.is_empty() {
            parts.push(Part::Text(before));
        }
        parts.push(Part::Name(name));
        rest = remainder;
    }
    if !rest.is_empty() || parts.is_empty() {
        parts.push(Part::Text(rest));
    }
    parts
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;
    use serde_json::json;

    fn map(value: Value) -> Map<String, Value> {
        value.as_object().cloned().unwrap()
    }

    #[test]
    fn whole_placeholders_keep_their_type_and_embedded_ones_become_text() {
        let captured = BTreeMap::from([
            ("id".to_owned(), json!(7)),
            ("who".to_owned(), json!("Ada")),
        ]);
        let arguments = map(json!({
            "id": "{{id}}", "text": "{{who}} has {{id}}", "deep": [{ "x": "{{who}}" }],
            "other": "{{nobody}} {{ spaced }} {{", "plain": true,
        }));
        let expected = json!({
            "id": 7, "text": "Ada has 7", "deep": [{ "x": "Ada" }],
            "other": "{{nobody}} {{ spaced }} {{", "plain": true,
        });
        assert_eq!(Value::Object(filled(&arguments, &captured)), expected);
        let names: Vec<_> = names(&arguments).into_iter().collect();
        assert_eq!(names, ["id", "nobody", "who"]);
    }

    #[test]
    fn reports_invalid_call_sequences() {
        let call = |text: Value| serde_json::from_value::<CallSpec>(text).unwrap();
        let calls = [
            call(json!({ "name": "a", "capture": { "id": "$.structuredContent.id" } })),
            call(json!({ "name": "b", "arguments": { "id": "{{id}}", "x": "{{later}}" } })),
            call(json!({ "name": "c", "cleanup": true, "arguments": { "id": "{{id}}" } })),
            call(json!({ "name": "d", "capture": { "a b": "$.x" } })),
        ];
        let found = problems(&calls);
        let pointers: Vec<_> = found.iter().map(|p| p.pointer.as_str()).collect();
        assert_eq!(
            pointers,
            ["/calls/1/arguments", "/calls/3/capture/a b", "/calls/3"]
        );
        assert!(found[0].detail.contains("{{later}}"), "{}", found[0].detail);
    }

    #[test]
    fn call_is_repeatable_only_if_its_dependencies_are() {
        let plain = json!({ "name": "plain" });
        let make = |idempotent| json!({ "name": "make", "capture": { "id": "$.id" }, "idempotent": idempotent });
        let read = json!({ "name": "read", "arguments": { "id": "{{id}}" } });
        let clean = |id, idempotent| json!({ "name": "clean", "arguments": { "id": id }, "cleanup": true, "idempotent": idempotent });
        let table = [
            (json!([make(true), read, clean("{{id}}", true)]), "yyy"),
            (json!([plain, make(false), read]), "ynn"),
            (
                json!([plain, make(true), read, clean("{{id}}", false)]),
                "ynnn",
            ),
            (json!([plain, make(true), clean("fixed", false)]), "nnn"),
            (json!([plain, make(false), clean("fixed", true)]), "yny"),
            // A name refers to the most recent call that captured it.
            (json!([make(true), read, make(false), read]), "yynn"),
        ];
        for (calls, expected) in table {
            let specs: Vec<CallSpec> = serde_json::from_value(calls.clone()).unwrap();
            let expected: Vec<bool> = expected.chars().map(|letter| letter == 'y').collect();
            assert_eq!(repeatable(&specs), expected, "{calls}");
        }
    }

    proptest! {
        #[test]
        fn arguments_are_unchanged_without_captured_values(text in "[{}a-z ]{0,24}") {
            let arguments = map(json!({ "a": text }));
            prop_assert_eq!(filled(&arguments, &BTreeMap::new()), arguments);
        }
    }
}
