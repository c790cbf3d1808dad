//! Tests of the class, location and description of single changes to a tool.

use super::*;
use model::contract::ChangeClass::{Additive, Breaking, Cosmetic, SecurityRelevant};

/// Asserts that two tool lists differ by exactly one change, and returns that change.
pub(super) fn single_change(old: &Surface, new: &Surface) -> (ChangeClass, String, String) {
    let drift = diff(old, new);
    assert_eq!(drift.total(), 1, "{:#?}", drift.changes);
    let change = drift.changes.into_iter().next().unwrap();
    (change.class, change.pointer, change.what)
}

fn tool(extra: Value) -> Surface {
    let mut tool = json!({ "name": "t", "inputSchema": { "type": "object" } });
    let extra = extra.as_object().unwrap().clone();
    tool.as_object_mut().unwrap().extend(extra);
    surface(&[tool])
}

#[test]
fn classifies_added_removed_and_duplicated_tools() {
    let one = surface(&[json!({ "name": "a" })]);
    let two = surface(&[json!({ "name": "a" }), json!({ "name": "b" })]);
    let drift = diff(&one, &two);
    assert_eq!((drift.additive, drift.total()), (1, 1));
    assert_eq!(drift.changes[0].tool.as_deref(), Some("b"));
    assert_eq!(drift.changes[0].what, "the tool was added");
    assert_eq!(
        single_change(&two, &one),
        (Breaking, String::new(), "the tool was removed".to_owned())
    );
    let twice = surface(&[json!({ "name": "a" }), json!({ "name": "a", "title": "x" })]);
    let (class, _, what) = single_change(&one, &twice);
    assert_eq!(class, Breaking);
    assert!(what.contains(
        "listed once and is now listed 2 times; possibly breaking, because the effect is unknown"
    ));
}

/// Each row is checked in both directions.
#[test]
#[expect(clippy::too_many_lines, reason = "one table")]
fn classifies_changes_to_tool_fields() {
    let table: [(Value, Value, ChangeClass, ChangeClass, &str); 17] = [
        (
            json!({}),
            json!({ "description": "x" }),
            SecurityRelevant,
            SecurityRelevant,
            "/description",
        ),
        (
            json!({ "description": "x" }),
            json!({ "description": "y" }),
            SecurityRelevant,
            SecurityRelevant,
            "/description",
        ),
        (
            json!({}),
            json!({ "title": "x" }),
            Cosmetic,
            Cosmetic,
            "/title",
        ),
        (
            json!({}),
            json!({ "icons": [{ "src": "x" }] }),
            Cosmetic,
            Cosmetic,
            "/icons",
        ),
        (
            json!({}),
            json!({ "_meta": { "a": 1 } }),
            SecurityRelevant,
            SecurityRelevant,
            "/_meta",
        ),
        (
            json!({}),
            json!({ "x-other": 1 }),
            Breaking,
            Breaking,
            "/x-other",
        ),
        (
            json!({}),
            json!({ "outputSchema": {} }),
            Additive,
            Breaking,
            "/outputSchema",
        ),
        (
            json!({}),
            json!({ "annotations": { "readOnlyHint": true } }),
            SecurityRelevant,
            SecurityRelevant,
            "/annotations/readOnlyHint",
        ),
        (
            json!({}),
            json!({ "annotations": { "readOnlyHint": false } }),
            Cosmetic,
            Cosmetic,
            "/annotations/readOnlyHint",
        ),
        (
            json!({}),
            json!({ "annotations": { "destructiveHint": true } }),
            Cosmetic,
            Cosmetic,
            "/annotations/destructiveHint",
        ),
        (
            json!({}),
            json!({ "annotations": { "destructiveHint": false } }),
            SecurityRelevant,
            SecurityRelevant,
            "/annotations/destructiveHint",
        ),
        (
            json!({}),
            json!({ "annotations": { "title": "x" } }),
            Cosmetic,
            Cosmetic,
            "/annotations/title",
        ),
        (
            json!({}),
            json!({ "annotations": { "other": 1 } }),
            SecurityRelevant,
            SecurityRelevant,
            "/annotations/other",
        ),
        (
            json!({}),
            json!({ "annotations": {} }),
            Cosmetic,
            Cosmetic,
            "/annotations",
        ),
        (
            json!({}),
            json!({ "execution": { "taskSupport": "required" } }),
            Breaking,
            Breaking,
            "/execution",
        ),
        (
            json!({}),
            json!({ "execution": { "taskSupport": "optional" } }),
            Additive,
            Breaking,
            "/execution",
        ),
        (
            json!({}),
            json!({ "execution": { "other": 1 } }),
            Breaking,
            Breaking,
            "/execution",
        ),
    ];
    for (old, new, forward, reverse, pointer) in table {
        let (old, new) = (tool(old), tool(new));
        let (class, location, what) = single_change(&old, &new);
        assert_eq!((class, location.as_str()), (forward, pointer), "{what}");
        let (class, location, what) = single_change(&new, &old);
        assert_eq!(
            (class, location.as_str()),
            (reverse, pointer),
            "reverse: {what}"
        );
    }
    let (old, new) = (
        Surface::new(&[], None).unwrap(),
        Surface::new(&[], Some("obey")).unwrap(),
    );
    let (class, location, what) = single_change(&old, &new);
    assert_eq!(
        (class, location.as_str()),
        (SecurityRelevant, "/instructions")
    );
    assert_eq!(
        what,
        "the server's instructions changed from (none) to `obey`"
    );
}

#[test]
fn a_text_that_was_only_wrapped_again_is_not_quoted_twice() {
    let described = |text: &str| tool(json!({ "description": text }));
    let (_, _, what) = single_change(&described("Finds pages"), &described("Finds\n  pages"));
    assert_eq!(what, "only the white space of the description changed");
}

/// Long texts are excerpted around the difference, and pointers are escaped (RFC 6901 §3).
#[test]
fn descriptions_show_the_difference_and_escape_pointers() {
    let long = |end: &str| tool(json!({ "description": format!("{}{end}", "word ".repeat(100)) }));
    let (_, _, what) = single_change(&long("good"), &long("evil"));
    assert_eq!(
        what,
        "the description changed from `…word word word word word word good` to \
         `…word word word word word word evil`"
    );
    let named = |text: &str| input(&json!({ "properties": { "a/b~c": { "const": text } } }));
    let drift = diff(&named("x"), &named("y"));
    assert_eq!(
        drift.changes[0].pointer,
        "/inputSchema/properties/a~1b~0c/const"
    );
    assert_eq!(drift.changes[0].what, "\"x\" is no longer allowed");
}
