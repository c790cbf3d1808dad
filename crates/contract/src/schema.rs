//! Classifies JSON Schema keywords by what they contain, to distinguish subschemas from data.
//!
//! MCP tools use JSON Schema 2020-12. Keywords from older drafts that are still common
//! (`definitions`, `dependencies` and the array form of `items`) are also recognised.

use serde_json::{Map, Value};

/// The kind of value that a keyword contains.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum KeywordKind {
    /// A schema.
    Schema,
    /// A map from names to schemas.
    SchemaMap,
    /// An array of schemas whose order matters.
    OrderedSchemas,
    /// An array of schemas that are applied independently, in any order (core §10.2.1).
    UnorderedSchemas,
    /// An unordered array of strings.
    NameSet,
    /// An unordered array of values (validation §6.1.2).
    ValueSet,
    /// A map from names to unordered arrays of strings.
    NameSetMap,
    /// Literal data, or the value of an unknown keyword.
    Data,
}

/// Returns the kind of value that `keyword` contains. For `items`, this depends on the value.
pub(crate) fn keyword_kind(keyword: &str, value: &Value) -> KeywordKind {
    match keyword {
        "properties" | "patternProperties" | "$defs" | "definitions" | "dependentSchemas" => {
            KeywordKind::SchemaMap
        }
        "additionalProperties"
        | "unevaluatedProperties"
        | "unevaluatedItems"
        | "additionalItems"
        | "propertyNames"
        | "contains"
        | "contentSchema"
        | "not"
        | "if"
        | "then"
        | "else" => KeywordKind::Schema,
        "items" if value.is_array() => KeywordKind::OrderedSchemas,
        "items" => KeywordKind::Schema,
        "prefixItems" => KeywordKind::OrderedSchemas,
        "allOf" | "anyOf" | "oneOf" => KeywordKind::UnorderedSchemas,
        // These are sets of unique strings (validation §6.1.1 and §6.5.3).
        "type" | "required" => KeywordKind::NameSet,
        "enum" => KeywordKind::ValueSet,
        "dependentRequired" => KeywordKind::NameSetMap,
        // In draft 7, each entry is an array of names or a schema.
        "dependencies" => KeywordKind::NameSetMap,
        _ => KeywordKind::Data,
    }
}

/// Returns whether a reference points to the root (`#`) or to a whole definition (`#/$defs/NAME`).
/// Any other reference may depend on an array index.
pub(crate) fn is_simple_reference(reference: &str) -> bool {
    if reference == "#" {
        return true;
    }
    let name = reference
        .strip_prefix("#/$defs/")
        .or_else(|| reference.strip_prefix("#/definitions/"));
    name.is_some_and(|name| !name.is_empty() && !name.contains(['/', '%']))
}

/// Collects every reference in `value`, including those that may be literal data.
pub(crate) fn references<'v>(value: &'v Value, found: &mut Vec<&'v str>) {
    match value {
        Value::Null | Value::Bool(_) | Value::Number(_) | Value::String(_) => {}
        Value::Array(items) => items.iter().for_each(|item| references(item, found)),
        Value::Object(members) => {
            for (name, value) in members {
                let refers = matches!(name.as_str(), "$ref" | "$dynamicRef" | "$recursiveRef");
                match value.as_str().filter(|_| refers) {
                    Some(reference) => found.push(reference),
                    None => references(value, found),
                }
            }
        }
    }
}

/// Returns the schemas directly below a keyword.
pub(crate) fn subschemas<'v>(keyword: &str, value: &'v Value) -> Vec<&'v Value> {
    match (keyword_kind(keyword, value), value) {
        (KeywordKind::Schema, value) => vec![value],
        (KeywordKind::SchemaMap | KeywordKind::NameSetMap, Value::Object(named)) => {
            named.values().collect()
        }
        (KeywordKind::OrderedSchemas | KeywordKind::UnorderedSchemas, Value::Array(items)) => {
            items.iter().collect()
        }
        _ => Vec::new(),
    }
}

/// Returns `root` and every schema within it, except for `true` and `false`.
pub(crate) fn descendants(root: &Value) -> impl Iterator<Item = &Map<String, Value>> {
    let mut rest = Vec::from_iter(root.as_object());
    std::iter::from_fn(move || {
        let schema = rest.pop()?;
        let children = schema
            .iter()
            .flat_map(|(keyword, value)| subschemas(keyword, value));
        rest.extend(children.filter_map(Value::as_object));
        Some(schema)
    })
}

/// Returns the part of `root` that a JSON Pointer in a reference names.
pub(crate) fn resolve<'v>(root: &'v Value, reference: &str) -> Option<&'v Value> {
    if reference.contains('%') {
        return None;
    }
    root.pointer(reference.strip_prefix('#')?)
}

/// Returns the cost of copying or comparing a value.
pub(crate) fn weight(value: &Value) -> usize {
    1 + match value {
        Value::Null | Value::Bool(_) | Value::Number(_) => 0,
        Value::String(text) => text.len() / 32,
        Value::Array(items) => items.iter().map(weight).sum(),
        Value::Object(members) => members
            .iter()
            .map(|(name, value)| name.len() / 32 + weight(value))
            .sum(),
    }
}
