mod combinators;
mod generated;
mod oracle;
mod precision;
mod schema;
mod tool;

use super::*;
use crate::arbitrary::json;
use crate::limits::{MAX_CHANGES, MAX_POINTER_CHARS, MAX_WHAT_CHARS};
use proptest::prelude::*;
use serde_json::json;

pub(super) fn surface(tools: &[Value]) -> Surface {
    Surface::new(tools, None).unwrap()
}

pub(super) fn input(schema: &Value) -> Surface {
    surface(&[json!({ "name": "t", "inputSchema": schema })])
}

pub(super) fn output(schema: &Value) -> Surface {
    surface(&[json!({ "name": "t", "outputSchema": schema })])
}

/// Generates a tool with one of two names and arbitrary contents.
fn any_tool() -> impl Strategy<Value = Value> {
    (prop::sample::select(vec!["t", "u"]), json(), json(), json()).prop_map(
        |(name, input, output, rest)| {
            let mut tool = if rest.is_object() { rest } else { json!({}) };
            tool["name"] = json!(name);
            tool["inputSchema"] = input;
            tool["outputSchema"] = output;
            tool
        },
    )
}

/// Reverses every unordered array in a schema that has no references.
fn reverse_unordered(schema: &Value) -> Value {
    let Value::Object(members) = schema else {
        return schema.clone();
    };
    let members = members.iter().rev().map(|(keyword, value)| {
        let value = match (keyword.as_str(), value) {
            ("required" | "enum" | "type", Value::Array(items)) => {
                items.iter().rev().cloned().collect()
            }
            ("anyOf" | "allOf" | "oneOf", Value::Array(items)) => {
                items.iter().rev().map(reverse_unordered).collect()
            }
            ("properties", Value::Object(named)) => named
                .iter()
                .map(|(name, value)| (name.clone(), reverse_unordered(value)))
                .collect(),
            ("not" | "additionalProperties", value) => reverse_unordered(value),
            (_, value) => value.clone(),
        };
        (keyword.clone(), value)
    });
    members.collect()
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(1_000))]

    /// For any input, the diff terminates and is empty exactly if the fingerprints are equal. Its
    /// text is escaped and truncated.
    #[test]
    fn diff_is_empty_exactly_if_fingerprints_match(
        old in prop::collection::vec(any_tool(), 0..3),
        new in prop::collection::vec(any_tool(), 0..3),
        instructions in prop::option::of("[a-c]{0,2}"),
    ) {
        let old = Surface::new(&old, None).unwrap();
        let new = Surface::new(&new, instructions.as_deref()).unwrap();
        let drift = diff(&old, &new);
        prop_assert_eq!(drift.total() == 0, old.fingerprint() == new.fingerprint());
        prop_assert_eq!(diff(&old, &old), Drift::default());
        prop_assert_eq!(diff(&new, &new), Drift::default());
        prop_assert!(drift.changes.is_sorted_by_key(|change| change.class));
        for change in &drift.changes {
            let shown = format!("{:?}{}{}", change.tool, change.pointer, change.what);
            prop_assert!(!shown.contains(['\u{1b}', '\u{202e}']), "{}", shown);
            prop_assert!(change.pointer.chars().count() <= MAX_POINTER_CHARS + 11);
            prop_assert!(change.what.chars().count() <= MAX_WHAT_CHARS + 11);
        }
        // A change in one direction implies a change in the other.
        prop_assert_eq!(diff(&new, &old).total() == 0, drift.total() == 0);
    }

    /// The order of tools, object members and sets does not matter.
    #[test]
    fn reordering_is_not_a_change(
        tools in prop::collection::vec(any_tool(), 0..4),
        schema in json(),
    ) {
        let reversed: Vec<Value> = tools.iter().rev().cloned().collect();
        prop_assert_eq!(surface(&tools), surface(&reversed));
        let mut references = Vec::new();
        crate::schema::references(&schema, &mut references);
        if references.iter().all(|reference| crate::schema::is_simple_reference(reference)) {
            let (one, other) = (input(&schema), input(&reverse_unordered(&schema)));
            prop_assert_eq!(diff(&one, &other), Drift::default());
        }
    }
}

/// A breaking change among thousands of cosmetic ones is still listed, and the counts are complete.
#[test]
fn many_cosmetic_changes_do_not_hide_a_breaking_one() {
    let tools = |title: &str, ty: &str| {
        let flood = (0..3_000).map(|n| json!({ "name": format!("n{n:04}"), "title": title }));
        let last = json!({ "name": "z", "inputSchema": { "properties": { "a": { "type": ty } } } });
        surface(&flood.chain([last]).collect::<Vec<_>>())
    };
    let drift = diff(&tools("a", "number"), &tools("b", "integer"));
    assert_eq!(
        (drift.breaking, drift.cosmetic, drift.total()),
        (1, 3_000, 3_001)
    );
    assert_eq!(drift.changes.len(), 1 + MAX_CHANGES);
    assert_eq!(drift.changes[0].pointer, "/inputSchema/properties/a/type");
}

/// Very deep and very wide schemas with many similar members are compared in reasonable time.
#[test]
fn compares_very_deep_and_very_wide_schemas() {
    let deep = |leaf: &str| {
        let levels = (0..28).fold(
            json!({ "const": leaf }),
            |inner, n| json!({ "anyOf": [inner, { "const": n, "title": "x".repeat(20_000) }] }),
        );
        input(&levels)
    };
    let drift = diff(&deep("a"), &deep("b"));
    assert!(drift.breaking > 0);
    let wide = |from: usize| {
        let values: Vec<Value> = (from..from + 60_000)
            .map(|n| json!({ "const": n }))
            .collect();
        input(&json!({ "anyOf": values }))
    };
    let drift = diff(&wide(0), &wide(1_000));
    assert_eq!((drift.breaking, drift.additive), (1_000, 1_000));
}
