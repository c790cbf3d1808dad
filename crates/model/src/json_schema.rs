//! Validates JSON Schemas from servers and users, and validates values against them.
//!
//! An untrusted schema can exhaust CPU or memory through backtracking patterns, references that
//! double the work at each level, references to other hosts, or arrays whose items all have the
//! same hash. Patterns therefore use a linear-time engine, and references are never fetched (MCP
//! 2026-07-28 basic, "$ref Resolution"). The `jsonschema` crate only receives work that it can do
//! in linear time: input that exceeds the limits in the `strings` and `cost` modules is not
//! evaluated.

mod clients;
mod content;
mod cost;
pub(crate) mod meta;
mod pattern;
mod references;
mod size;
mod strings;
mod syntax;

use jsonschema::ValidationOptions;
use serde_json::Value;

pub use clients::compile_error;
pub use content::nonconformance;
use cost::{Cost, MAX_EXPANDED_VALUES, MAX_PATTERNS};
use meta::Draft;
use pattern::ScanBudget;
use size::Size;
use strings::{MAX_PATTERN_BYTES, StringSizes};

/// Maximum work for one validation (schema size × value size). This takes a few milliseconds.
const MAX_WORK: u64 = 2_000_000;
/// Maximum memory for locating a validation error, estimated as values × path length in bytes. The
/// library stores the value and path of every error, including those that are never reported.
const MAX_ERROR_BYTES: u64 = 64 << 20;

/// Returns why a schema is invalid: it violates the meta-schema of its dialect or references an
/// external document.
///
/// Returns `None` if the schema is valid, uses an unknown dialect or is too expensive to check.
#[must_use]
pub fn problem(schema: &Value) -> Option<String> {
    if let Some(reference) = external_reference(schema) {
        let shown = crate::text::line(reference, 80);
        return Some(format!("references an external document: {shown}"));
    }
    meta_schema_problem(schema)
}

/// Returns how a schema violates the meta-schema of its dialect.
fn meta_schema_problem(schema: &Value) -> Option<String> {
    let dialect = schema.get("$schema").and_then(Value::as_str).unwrap_or("");
    let draft = match dialect.trim_end_matches('#') {
        "" | "https://json-schema.org/draft/2020-12/schema" => Draft::V2020,
        "https://json-schema.org/draft/2019-09/schema" => Draft::V2019,
        "http://json-schema.org/draft-07/schema" | "https://json-schema.org/draft-07/schema" => {
            Draft::V7
        }
        _ => return None,
    };
    let Some((pointer, message)) = draft.validate(schema).err()? else {
        return Some("is not a valid JSON Schema".to_owned());
    };
    let (at, message) = (
        crate::text::line(&pointer, 60),
        crate::text::line(&message, 100),
    );
    Some(format!("is not a valid JSON Schema at `{at}`: {message}"))
}

/// Validates `value` against `schema`. Returns `None` if the schema is unusable or validation would
/// be too expensive.
#[must_use]
pub fn conforms(schema: &Value, value: &Value) -> Option<Result<(), String>> {
    validate(schema, value, |options| options)
}

/// Implements [`conforms`] with the validator options that `configure` returns.
fn validate(
    schema: &Value,
    value: &Value,
    configure: impl FnOnce(ValidationOptions<'static>) -> ValidationOptions<'static>,
) -> Option<Result<(), String>> {
    let cost = Cost::of(schema)?;
    let size = Size::of(value);
    if !cost.can_validate(&size) {
        return None;
    }
    let scan_budget = ScanBudget::default();
    let options = configure(options(&scan_budget, cost.name_bytes(&size)));
    let validator = options.build(schema).ok()?;
    let is_valid = validator.is_valid(value);
    if scan_budget.is_exhausted() {
        return None;
    }
    if is_valid {
        return Some(Ok(()));
    }
    let located = cost
        .can_locate_errors(&size)
        .then(|| validator.validate(value).err());
    let Some(error) = located.flatten() else {
        let message = "does not conform to the schema, and is too large to locate the error";
        return Some(Err(message.to_owned()));
    };
    let at = crate::text::line(&error.instance_path().to_string(), 60);
    let message = crate::mask::line(&error.to_string(), 120);
    Some(Err(if at.is_empty() {
        message
    } else {
        format!("`{at}`: {message}")
    }))
}

/// Returns why a schema cannot be used to validate any value: it is invalid, references an external
/// document or exceeds the complexity limits. Returns `None` if it is usable.
#[must_use]
pub fn refusal(schema: &Value) -> Option<String> {
    if let Some(problem) = problem(schema) {
        return Some(problem);
    }
    if Cost::of(schema).is_none() {
        return Some(format!(
            "is too complex: with references expanded, a schema may have at most \
             {MAX_EXPANDED_VALUES} values and {MAX_PATTERNS} patterns of up to {MAX_PATTERN_BYTES} \
             bytes each; references must be local (`#/…`) and not recursive; $dynamicRef, \
             $anchor and nested $id are not supported"
        ));
    }
    let error = options(&ScanBudget::default(), 0).build(schema).err()?;
    let message = crate::text::line(&error.to_string(), 120);
    Some(format!("cannot be compiled: {message}"))
}

/// Returns the validator options. `names` is the number of bytes of property names that patterns
/// will scan.
fn options(scan_budget: &ScanBudget, name_bytes: u64) -> ValidationOptions<'static> {
    // Drafts before 2019-09 validate strings as regular expressions or as embedded JSON. A string
    // can be as long as a whole response, so both are disabled: the first takes too long, and the
    // second needs a hundred times the string's size in memory.
    let options = scan_budget
        .validation_options(name_bytes)
        .with_format("regex", |_: &str| true);
    options.without_content_media_type_support("application/json")
}

/// Returns the first reference to an external document.
fn external_reference(schema: &Value) -> Option<&str> {
    match schema {
        Value::Object(members) => members.iter().find_map(|(key, inner)| {
            let reference = matches!(key.as_str(), "$ref" | "$dynamicRef" | "$recursiveRef");
            match inner.as_str() {
                Some(to) if reference && !to.starts_with('#') => Some(to),
                _ if is_data(key) => None,
                _ => external_reference(inner),
            }
        }),
        Value::Array(items) => items.iter().find_map(external_reference),
        Value::Null | Value::Bool(_) | Value::Number(_) | Value::String(_) => None,
    }
}

fn is_data(keyword: &str) -> bool {
    matches!(keyword, "default" | "const" | "enum" | "examples")
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;
    use serde_json::{Map, json};

    #[test]
    fn validates_schemas_against_their_dialect() {
        let good = [
            json!({ "type": "object", "properties": { "a": { "type": "string" } } }),
            json!({ "$schema": "http://json-schema.org/draft-07/schema#", "type": "object" }),
            json!({ "$schema": "https://example.com/mine", "type": 7 }),
            json!({ "$ref": "#/$defs/a", "$defs": { "a": {} } }),
            json!({ "default": { "$ref": "https://example.com/" } }),
        ];
        for schema in good {
            assert_eq!(problem(&schema), None, "{schema}");
        }
        let bad = [
            (
                json!({ "type": "objekt" }),
                "not a valid JSON Schema at `/type`",
            ),
            (
                json!({ "required": "a" }),
                "not a valid JSON Schema at `/required`",
            ),
            (
                json!({ "properties": { "a": { "$ref": "https://example.com/s.json" } } }),
                "external document: https://example.com/s.json",
            ),
        ];
        for (schema, expected) in bad {
            let message = problem(&schema).unwrap();
            assert!(message.contains(expected), "{schema}: {message}");
        }
    }

    #[test]
    fn validation_errors_include_the_location() {
        let schema = json!({
            "type": "object", "required": ["city"],
            "properties": { "city": { "$ref": "#/$defs/name" }, "code": { "pattern": "^[0-9]+$" } },
            "$defs": { "name": { "type": "string" } },
        });
        assert_eq!(conforms(&schema, &json!({ "city": "Bern" })), Some(Ok(())));
        let wrong = conforms(&schema, &json!({ "city": 7 })).unwrap();
        assert!(wrong.unwrap_err().contains("`/city`"));
        let wrong = conforms(&schema, &json!({ "city": "x", "code": "12a" })).unwrap();
        assert!(wrong.unwrap_err().contains("`/code`"));
    }

    /// Each schema would take unbounded time or fetch an external document.
    #[test]
    fn malicious_schemas_are_not_applied() {
        let level = |n: u32| {
            let next = json!({ "$ref": format!("#/$defs/d{}", n + 1) });
            json!({ "allOf": [next, next] })
        };
        let mut doubling: Map<String, Value> =
            (0..40).map(|n| (format!("d{n}"), level(n))).collect();
        doubling.insert("d40".into(), json!({}));
        let tree = json!({ "properties": { "x": { "$ref": "#" } }, "allOf": [{ "$ref": "#" }] });
        let patterns = (0..40).map(|n| json!({ "pattern": format!("^[a-z]{{{n},99}}$") }));
        let patterns: Value = patterns.collect();
        let link = |n: u32| (format!("c{n}"), json!({ "$ref": format!("#/c{}", n + 1) }));
        let mut chain: Map<String, Value> = (0..100).map(link).collect();
        chain.insert("$ref".into(), "#/c0".into());
        chain.insert("c100".into(), json!({}));
        let malicious = [
            json!({ "$ref": "#" }),
            json!({ "$ref": "#/$defs/d0", "$defs": doubling }),
            tree,
            json!({ "$ref": "https://example.com/s.json" }),
            json!({ "$ref": "file:///etc/passwd" }),
            json!({ "$ref": "#/nowhere" }),
            json!({ "$dynamicRef": "#a", "$dynamicAnchor": "a" }),
            json!({ "pattern": "(a+)+(?=b)$" }),
            Value::Object([("allOf".to_owned(), patterns)].into_iter().collect()),
            Value::Object(chain),
        ];
        for schema in malicious {
            assert_eq!(conforms(&schema, &json!("aaaa")), None, "{schema}");
            assert!(refusal(&schema).is_some(), "{schema}");
        }
        let slow = json!({ "pattern": "^(a+)+$" });
        let text = format!("{}b", "a".repeat(100_000));
        assert!(conforms(&slow, &json!(text)).unwrap().is_err());
    }

    /// Each schema is invalid, which is normally reported. Larger versions of them would take
    /// minutes or gigabytes to check, so they are not passed to the library.
    #[test]
    fn schemas_over_the_limits_are_not_checked() {
        let groups: String = (0..600).map(|n| format!("(?<a{n}>)")).collect();
        let numbers: Value = (0..2000).collect();
        let draft = "http://json-schema.org/draft-07/schema#";
        let over_limits = [
            json!({ "$schema": draft, "type": 7, "pattern": groups }),
            json!({ "$schema": draft, "type": 7, "patternProperties": { groups: {} } }),
            json!({ "type": 7, "required": numbers }),
        ];
        for schema in over_limits {
            assert_eq!(problem(&schema), None, "{schema}");
            assert_eq!(conforms(&schema, &json!("a")), None, "{schema}");
            assert!(refusal(&schema).is_some(), "{schema}");
        }
        let name = "a".repeat(1 << 20);
        let below: Value = (0..100).map(|_| json!({ "type": 7 })).collect();
        let long = json!({ "properties": { name: { "allOf": below } } });
        assert_eq!(problem(&long).unwrap(), "is not a valid JSON Schema");
    }

    /// Resembles generator output: 300 properties with constraints and descriptions.
    #[test]
    fn large_realistic_schema_is_checked() {
        let property = |n: u32| {
            let kind = match n % 10 {
                0 => json!({ "type": "string", "pattern": r"^\d{4}-\d{2}-\d{2}$" }),
                1 => json!({ "enum": ["open", "closed", "waiting"] }),
                2 => json!({ "$ref": "#/$defs/tags" }),
                _ => json!({ "anyOf": [{ "type": "integer" }, { "type": "null" }],
                    "description": "The number of items, or null if the items were not counted." }),
            };
            (format!("field_{n}"), kind)
        };
        let properties: Map<String, Value> = (0..300).map(property).collect();
        let schema = json!({ "type": "object", "additionalProperties": false,
            "properties": properties,
            "$defs": { "tags": { "type": "array", "uniqueItems": true, "items": { "type": "string" } } },
        });
        assert_eq!((problem(&schema), refusal(&schema)), (None, None));
        let tags: Value = (0..200).map(|n| format!("tag-{n}")).collect();
        let text = "2026-12-22";
        let mut value =
            json!({ "field_0": text, "field_1": "open", "field_2": tags, "field_3": 7 });
        assert_eq!(conforms(&schema, &value), Some(Ok(())));
        value["field_3"] = json!("seven");
        let wrong = conforms(&schema, &value).unwrap().unwrap_err();
        assert!(wrong.starts_with("`/field_3`: "), "{wrong}");
    }

    #[test]
    fn only_unusable_schemas_are_rejected() {
        let good = [
            json!(true),
            json!({}),
            json!({ "$id": "https://a/s", "type": "object", "required": ["a"],
                "properties": { "a": { "$ref": "#/$defs/a" } }, "$defs": { "a": { "pattern": "^x" } } }),
        ];
        for schema in good {
            assert_eq!(refusal(&schema), None, "{schema}");
            assert!(conforms(&schema, &json!("a")).is_some());
        }
        for bad in [json!({ "type": "objekt" }), json!({ "pattern": "(" })] {
            assert!(refusal(&bad).is_some(), "{bad}");
        }
    }

    fn any_json() -> impl Strategy<Value = Value> {
        let leaf = prop_oneof![
            Just(Value::Null),
            any::<i32>().prop_map(Value::from),
            "[a-z#/$]{0,8}".prop_map(Value::from),
        ];
        let key = prop_oneof![
            Just("$ref".to_owned()),
            Just("type".to_owned()),
            Just("allOf".to_owned()),
            Just("properties".to_owned()),
            Just("$defs".to_owned()),
            Just("$schema".to_owned()),
            Just("$id".to_owned()),
            Just("pattern".to_owned()),
            "[a-z]{0,3}",
        ];
        leaf.prop_recursive(5, 40, 5, move |inner| {
            prop_oneof![
                prop::collection::vec(inner.clone(), 0..5).prop_map(Value::from),
                prop::collection::btree_map(key.clone(), inner, 0..5)
                    .prop_map(|members| Value::Object(members.into_iter().collect())),
            ]
        })
    }

    proptest! {
        #[test]
        fn arbitrary_schemas_do_not_panic(schema in any_json(), value in any_json()) {
            let _ = problem(&schema);
            let _ = conforms(&schema, &value);
            // Every probe must be able to apply a schema that was accepted at registration.
            if refusal(&schema).is_none() {
                prop_assert!(conforms(&schema, &Value::Null).is_some(), "{schema}");
            }
        }
    }
}
