//! Changes that cannot break a caller, each beside a similar one that can.

use super::*;

fn breaks(old: &Value, new: &Value) -> bool {
    diff(&input(old), &input(new)).breaking > 0
}

#[test]
fn uncertainty_covers_only_the_parts_that_an_ambiguous_keyword_uses() {
    let integer = json!({ "type": "integer" });
    let old = json!({
        "$defs": {
            "either": { "oneOf": [{ "$ref": "#/$defs/inner" }, { "minimum": 1 }] },
            "inner": { "$ref": "#/$defs/leaf" }, "leaf": integer, "plain": integer, "unused": { "type": "string" },
        },
        "properties": {
            "a": { "$ref": "#/$defs/either" }, "b": { "$ref": "#/$defs/plain" }, "c": integer, "d": integer,
            "e": { "not": { "$ref": "#/properties/d" } },
            "f": { "properties": { "g": integer }, "unevaluatedProperties": false },
        },
    });
    for (part, is_breaking) in [
        ("/$defs/leaf", true),
        ("/properties/d", true),
        ("/$defs/plain", false),
        ("/$defs/unused", false),
        ("/properties/c", false),
        ("/properties/f/properties/g", false),
    ] {
        let mut new = old.clone();
        new.pointer_mut(part).unwrap()["type"] = json!("number");
        assert_eq!(breaks(&old, &new), is_breaking, "{part}");
    }
}

#[test]
fn another_draft_matters_only_with_a_keyword_that_it_reads_differently() {
    for (list, is_breaking) in [
        (json!({ "items": {} }), false),
        (json!({ "prefixItems": [false] }), true),
    ] {
        let [old, new] = [
            "http://json-schema.org/draft-07/schema#",
            "https://json-schema.org/draft/2020-12/schema",
        ]
        .map(|draft| json!({ "$schema": draft, "properties": { "dependencies": list } }));
        let drift = diff(&input(&old), &input(&new));
        assert_eq!(
            (drift.breaking == 1, drift.cosmetic == 1),
            (is_breaking, !is_breaking)
        );
    }
}

#[test]
fn a_wider_pattern_breaks_nothing() {
    for (narrow, wide) in [
        (r"^[A-Z]+-\d+$", r"^[A-Z]+-\d+(?:-\d+)*$"),
        ("^a", "a"),
        ("^[a-z]{1,8}$", "^[^/]+$"),
    ] {
        let [narrow, wide] = [narrow, wide].map(|pattern| json!({ "pattern": pattern }));
        assert!(!breaks(&narrow, &wide) && breaks(&wide, &narrow), "{wide}");
    }
    for undecided in ["(?=a)a", "a.{40}$"] {
        assert!(breaks(
            &json!({ "pattern": undecided }),
            &json!({ "pattern": "a" })
        ));
    }
}

#[test]
fn a_tagged_union_can_gain_a_member() {
    let union = |tags: &[&str]| {
        let member = |tag| json!({ "type": "object", "required": ["kind"], "properties": { "kind": { "const": tag } } });
        json!({ "oneOf": Vec::from_iter(tags.iter().map(member)) })
    };
    assert!(!breaks(&union(&["a", "b"]), &union(&["a", "b", "c"])));
    assert!(breaks(&union(&["a", "b"]), &union(&["a", "b", "b"])));
}

#[test]
fn a_definition_can_be_renamed_or_inlined() {
    let named = |name: &str, kind| json!({ "$defs": { name: { "type": kind } }, "items": { "$ref": format!("#/$defs/{name}") } });
    assert!(!breaks(&named("a", "number"), &named("b", "number")));
    assert!(!breaks(
        &named("a", "number"),
        &json!({ "items": { "type": "number" } })
    ));
    assert!(breaks(&named("a", "number"), &named("b", "integer")));
}

#[test]
fn following_recursive_definitions_ends() {
    let tree = |name: &str| {
        let node = json!({ "$ref": format!("#/$defs/{name}") });
        json!({ "$defs": { name: { "properties": { "left": node, "right": node } } }, "items": node })
    };
    assert_eq!(diff(&input(&tree("a")), &input(&tree("b"))).breaking, 0);
}

#[test]
fn a_new_property_can_narrow_one_that_another_member_declared() {
    let with =
        |second| json!({ "allOf": [{ "properties": { "a": {} } }, { "properties": second }] });
    assert!(breaks(
        &with(json!({})),
        &with(json!({ "a": { "type": "string" } }))
    ));
    assert!(!breaks(
        &with(json!({})),
        &with(json!({ "b": { "type": "string" } }))
    ));
}

#[test]
fn a_change_that_may_be_harmless_says_so_and_keeps_its_class() {
    let required = |property: Value| json!({ "properties": { "a": property }, "required": ["a"] });
    let limited = json!({ "pattern": "^[a-z]+$", "maxLength": 64 });
    let optional = json!({ "properties": { "a": { "default": 1 } } });
    for (old, new, may_be_harmless) in [
        (json!({ "pattern": "^[a-z]{1,64}$" }), limited, true),
        (json!({}), json!({ "maxLength": 64 }), false),
        (json!({}), required(json!({ "default": 1 })), true),
        (optional, required(json!({ "default": 1 })), true),
        (json!({}), required(json!({})), false),
    ] {
        let drift = diff(&input(&old), &input(&new));
        let says_so = drift.changes[0].what.contains("possibly breaking");
        assert_eq!((drift.breaking, says_so), (1, may_be_harmless), "{drift:?}");
    }
}
