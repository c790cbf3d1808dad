//! Tests of single changes to combinators and definitions.

use super::tool::single_change;
use super::*;
use model::contract::ChangeClass::{Additive, Breaking, Cosmetic, SecurityRelevant};

/// Members of a combinator are matched by content, not by position.
#[test]
fn classifies_changes_to_combinators() {
    let any = |members: Value| json!({ "properties": { "a": { "anyOf": members } } });
    let (text, number, nil) = (
        json!({ "type": "string" }),
        json!({ "type": "number" }),
        json!({ "type": "null" }),
    );
    let named = |text: &str| json!({ "type": "string", "description": text });
    let table = [
        (
            any(json!([text, nil])),
            any(json!([nil, text, number])),
            Additive,
            "/anyOf/1",
        ),
        (
            any(json!([text, nil, number])),
            any(json!([nil, text])),
            Breaking,
            "/anyOf/1",
        ),
        (
            any(json!([named("x"), nil, number])),
            any(json!([nil, named("y"), number])),
            SecurityRelevant,
            "/anyOf/0/description",
        ),
        // A field becomes optional, in the form that generators emit.
        (
            json!({ "properties": { "a": text } }),
            any(json!([text, nil])),
            Additive,
            "/anyOf/0",
        ),
        (
            any(json!([text, nil])),
            json!({ "properties": { "a": text } }),
            Breaking,
            "/anyOf/0",
        ),
    ];
    for (old, new, expected, suffix) in table {
        let (class, pointer, what) = single_change(&input(&old), &input(&new));
        assert_eq!(class, expected, "{old} to {new}: {what}");
        assert_eq!(
            pointer,
            format!("/inputSchema/properties/a{suffix}"),
            "{what}"
        );
    }
    let one = |members: Value| input(&json!({ "oneOf": members }));
    let (class, _, what) =
        single_change(&one(json!([text])), &one(json!([text, { "minLength": 1 }])));
    assert_eq!(class, Breaking);
    assert!(
        what.ends_with("possibly breaking, because the effect is unknown"),
        "{what}"
    );
    let not = |schema: Value| input(&json!({ "not": schema }));
    assert_eq!(
        single_change(&not(number.clone()), &not(json!({ "type": "integer" }))).0,
        Additive
    );
    assert_eq!(
        single_change(&not(json!({ "type": "integer" })), &not(number)).0,
        Breaking
    );
}

/// A definition is classified where it is defined, unless it is referenced under `not`.
#[test]
fn classifies_changes_to_definitions() {
    let defined = |definition: Value, usage: Value| {
        let mut schema = json!({ "$defs": { "d": definition } });
        schema
            .as_object_mut()
            .unwrap()
            .extend(usage.as_object().unwrap().clone());
        input(&schema)
    };
    let used = || json!({ "properties": { "a": { "$ref": "#/$defs/d" } } });
    let negated = || json!({ "properties": { "a": { "not": { "$ref": "#/$defs/d" } } } });
    let (wide, narrow) = (json!({ "type": "number" }), json!({ "type": "integer" }));
    let change = |usage: fn() -> Value, old: &Value, new: &Value| {
        single_change(
            &defined(old.clone(), usage()),
            &defined(new.clone(), usage()),
        )
    };
    let (class, pointer, _) = change(used, &wide, &narrow);
    assert_eq!(
        (class, pointer.as_str()),
        (Breaking, "/inputSchema/$defs/d/type")
    );
    assert_eq!(change(used, &narrow, &wide).0, Additive);
    for (old, new) in [(&wide, &narrow), (&narrow, &wide)] {
        let (class, _, what) = change(negated, old, new);
        assert_eq!(class, Breaking);
        assert!(
            what.ends_with("possibly breaking, because the effect is unknown"),
            "{what}"
        );
    }
    let described = |text: &str| json!({ "type": "number", "description": text });
    assert_eq!(
        change(negated, &described("x"), &described("y")).0,
        SecurityRelevant
    );

    let bare = |usage: Value| input(&usage);
    let unreferenced = json!({ "properties": {} });
    assert_eq!(
        single_change(
            &defined(wide.clone(), unreferenced.clone()),
            &bare(unreferenced.clone())
        )
        .0,
        Cosmetic
    );
    assert_eq!(
        single_change(
            &bare(unreferenced.clone()),
            &defined(wide.clone(), unreferenced)
        )
        .0,
        Additive
    );
    assert_eq!(
        single_change(&defined(wide, used()), &bare(used())).0,
        Breaking
    );
}

#[test]
fn making_a_referenced_union_nullable_is_additive() {
    let with = |usage: Value| {
        input(&json!({
            "$defs": { "id": { "anyOf": [{ "type": "string" }, { "type": "number" }] } },
            "properties": { "a": usage },
        }))
    };
    let reference = json!({ "$ref": "#/$defs/id" });
    let nullable = json!({ "anyOf": [reference, { "type": "null" }] });

    assert_eq!(single_change(&with(reference), &with(nullable)).0, Additive);
}

/// In ECMA-262, `\s` also matches U+00A0.
#[test]
fn a_pattern_that_drops_unicode_white_space_is_breaking() {
    let with = |pattern: &str| input(&json!({ "properties": { "a": { "pattern": pattern } } }));
    for (new, class) in [(r"^[\t-~]+$", Breaking), (r"^[\w\s.]+$", Additive)] {
        assert_eq!(single_change(&with(r"^[\w\s]+$"), &with(new)).0, class);
    }
}
