//! Checks random edits of random schemas against an independent validator.

use proptest::sample::{Index, select, subsequence};
use proptest::strategy::ValueTree as _;
use proptest::test_runner::TestRunner;

use super::*;

const NAMES: [&str; 3] = ["a", "b", "kind"];

fn leaf(references: &[&str]) -> impl Strategy<Value = Value> + use<> {
    let plain = json!([
        {}, { "type": "string" }, { "type": "integer" }, { "type": "number" }, { "type": "null" }, { "type": ["string", "null"] },
        { "const": "a" }, { "const": "b" }, { "enum": ["a", "b", 1] }, { "minimum": 1 }, { "maxLength": 1 },
        { "pattern": "^a" }, { "pattern": "^[ab]+$" }, { "pattern": "^a+b?$" }, { "pattern": "b" },
    ]);
    let mut all = plain.as_array().unwrap().clone();
    all.extend(
        references
            .repeat(3)
            .iter()
            .map(|target| json!({ "$ref": target })),
    );
    select(all)
}

fn schema(references: &[&str]) -> impl Strategy<Value = Value> + use<> {
    leaf(references).prop_recursive(2, 8, 2, |inner| {
        let properties = prop::collection::btree_map(select(&NAMES[..]), inner.clone(), 0..3);
        let closing = select(vec!["deprecated", "additionalProperties", "unevaluatedProperties"]);
        let members = prop::collection::vec(inner.clone(), 1..3);
        prop_oneof![
            2 => (properties, subsequence(&NAMES[..], 0..2), closing).prop_map(|(properties, required, closing)| {
                json!({ "type": "object", "properties": properties, "required": required, closing: false })
            }),
            3 => (select(vec!["anyOf", "oneOf", "allOf", "prefixItems"]), members).prop_map(|(keyword, members)| json!({ keyword: members })),
            1 => (select(vec!["not", "items"]), inner).prop_map(|(keyword, inner)| json!({ keyword: inner })),
        ]
    })
}

fn instance() -> impl Strategy<Value = Value> {
    let scalars = json!([null, "", "a", "b", "ab", "ba", "é", 0, 1, 1.5]);
    select(scalars.as_array().unwrap().clone()).prop_recursive(2, 4, 2, |inner| prop_oneof![
        1 => prop::collection::vec(inner.clone(), 0..3).prop_map(Value::from),
        2 => prop::collection::btree_map(select(&NAMES[..]), inner, 0..3).prop_map(|members| json!(members)),
    ])
}

fn children<'v>(keyword: &str, value: &'v mut Value) -> Vec<&'v mut Value> {
    match (keyword, value) {
        ("properties" | "$defs", Value::Object(named)) => named.values_mut().collect(),
        ("anyOf" | "oneOf" | "allOf" | "prefixItems", Value::Array(items)) => {
            items.iter_mut().collect()
        }
        ("not" | "items", value) => vec![value],
        _ => Vec::new(),
    }
}

/// Edits the subschema to which `path` leads.
fn edit(schema: &mut Value, path: &[Index], how: Index, part: Value) {
    let members = schema.as_object_mut().unwrap();
    let mut below = Vec::from_iter(
        members
            .iter_mut()
            .flat_map(|(keyword, value)| children(keyword, value)),
    );
    if let [step, rest @ ..] = path
        && !below.is_empty()
    {
        return edit(below.swap_remove(step.index(below.len())), rest, how, part);
    }

    match (how.index(10), members.values_mut().next()) {
        (0, _) => *schema = json!({ "anyOf": [schema, part] }),
        (1, Some(Value::Array(items))) if items.first().is_some_and(Value::is_object) => {
            items.push(part)
        }
        (2, _) => {
            members.retain(|keyword, _| !keyword.ends_with("Properties") && keyword != "required")
        }
        (3, _) => members.retain(|keyword, _| keyword != "properties"),
        (name @ 4..7, _) => schema["properties"][NAMES[name - 4]] = part,
        _ => *schema = part,
    }
}

/// Makes a schema reject the properties and items that it does not declare.
fn close(schema: &mut Value, is_whole_value: bool) {
    for (keyword, value) in schema
        .as_object_mut()
        .unwrap()
        .iter_mut()
        .filter(|(keyword, _)| *keyword != "not")
    {
        for child in children(keyword, value) {
            close(
                child,
                ["properties", "items", "prefixItems"].contains(&keyword.as_str()),
            );
        }
    }
    if is_whole_value {
        schema["unevaluatedProperties"] = json!(false);
        schema["unevaluatedItems"] = json!({ "not": { "type": ["object", "array"] } });
    }
}

/// Generates a schema and an edited version. References form no cycle.
fn versions() -> impl Strategy<Value = (Value, Value)> {
    let part = |references: &[&str]| {
        let change = (
            prop::collection::vec(any::<Index>(), 0..3),
            any::<Index>(),
            leaf(references),
        );
        (schema(references), prop::option::of(change)).prop_map(|(old, change)| {
            let mut new = old.clone();
            if let Some((path, how, part)) = change {
                edit(&mut new, &path, how, part);
            }
            [old, new]
        })
    };
    (part(&[]), part(&["#/$defs/x"]), part(&["#/$defs/x", "#/$defs/y"])).prop_map(|(x, y, argument)| {
        [0, 1].map(|n| json!({ "$defs": { "x": x[n], "y": y[n] }, "properties": { "a": argument[n] } })).into()
    })
}

fn check_edits(cases: u32) {
    let mut runner = TestRunner::new(ProptestConfig {
        cases,
        failure_persistence: None,
        ..ProptestConfig::default()
    });
    let inputs = Vec::from_iter(
        (0..300).map(|_| json!({ "a": instance().new_tree(&mut runner).unwrap().current() })),
    );
    let checked = std::cell::Cell::new(0);

    let result = runner.run(&versions(), |(old, new)| {
        if old == new || diff(&input(&old), &input(&new)).breaking > 0 {
            return Ok(());
        }
        let mut closed = old.clone();
        close(&mut closed, true);
        let [accepted, declared, accepts] =
            [&old, &closed, &new].map(|schema| jsonschema::draft202012::new(schema).unwrap());
        for input in inputs
            .iter()
            .filter(|input| accepted.is_valid(input) && declared.is_valid(input))
        {
            prop_assert!(
                accepts.is_valid(input),
                "{} is now rejected\nold {}\nnew {}",
                input,
                old,
                new
            );
            checked.set(checked.get() + 1);
        }
        Ok(())
    });
    result.map_err(|error| error.to_string()).unwrap();
    // A diff that calls everything breaking would check nothing.
    assert!(checked.get() > cases * 10, "{checked:?}");
}

#[test]
fn harmless_edits_reject_no_declared_input() {
    check_edits(2_000);
}

#[test]
fn harmless_edits_reject_no_declared_input_at_full_size() {
    check_edits(40_000);
}
