//! Recognises a `oneOf` whose members exclude each other. It then behaves like `anyOf`.

use std::collections::BTreeSet;

use serde_json::Value;

use crate::schema;

/// Maximum number of required properties that are tried as the tag of a union.
const MAX_TAGS: usize = 8;
/// Longer names and values are not compared, because many references can share one.
const MAX_TAG_BYTES: usize = 128;

/// Returns whether the members differ in their type, their constant or the constant of a required property.
pub(super) fn are_disjoint(root: &Value, members: &Value) -> bool {
    let Some(members) = members.as_array() else {
        return false;
    };
    let members = Vec::from_iter(members.iter().map(|member| followed(root, member)));
    let (objects, others): (Vec<&Value>, Vec<&Value>) = members
        .iter()
        .partition(|member| member["type"] == "object");

    let are_others_distinct = are_distinct(others.iter().map(|member| kind(member)))
        || are_distinct(others.iter().map(|member| constant(member)));
    let is_tag = |name| {
        are_distinct(objects.iter().map(|member| {
            required(member).find(|known| *known == name)?;
            constant(followed(root, &member["properties"][name]))
        }))
    };
    are_others_distinct && (objects.len() <= 1 || required(objects[0]).any(is_tag))
}

/// Returns the target of a reference. The keywords beside it can only narrow that.
fn followed<'v>(root: &'v Value, member: &'v Value) -> &'v Value {
    match member["$ref"].as_str() {
        Some(reference) if reference.len() <= 2 * MAX_TAG_BYTES => {
            schema::resolve(root, reference).unwrap_or(&Value::Null)
        }
        Some(_) => &Value::Null,
        None => member,
    }
}

fn required(member: &Value) -> impl Iterator<Item = &str> {
    member["required"]
        .as_array()
        .into_iter()
        .flatten()
        .take(MAX_TAGS)
        .filter_map(short_text)
}

fn kind(member: &Value) -> Option<&str> {
    short_text(&member["type"]).map(|name| if name == "integer" { "number" } else { name })
}

fn constant(member: &Value) -> Option<&str> {
    match member["enum"].as_array().map(Vec::as_slice) {
        Some([only]) => short_text(only),
        Some(_) | None => short_text(&member["const"]),
    }
}

fn short_text(value: &Value) -> Option<&str> {
    value.as_str().filter(|text| text.len() <= MAX_TAG_BYTES)
}

fn are_distinct<'v>(mut tags: impl Iterator<Item = Option<&'v str>>) -> bool {
    let mut seen = BTreeSet::new();
    tags.all(|tag| tag.is_some_and(|tag| seen.insert(tag)))
}
