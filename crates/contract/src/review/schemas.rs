//! The rules about input schemas. Each visits only the subschemas that its application does.

use serde_json::{Map, Value};

use super::{Found, descend};
use crate::schema::{KeywordKind, keyword_kind};

pub(super) const COMBINATORS: [&str; 3] = ["oneOf", "anyOf", "allOf"];
/// The keywords that draft 7 does not have.
const NEWER: [&str; 6] = [
    "$defs",
    "prefixItems",
    "dependentSchemas",
    "unevaluatedItems",
    "unevaluatedProperties",
    "contentSchema",
];
const TYPES: [&str; 7] = [
    "null", "boolean", "object", "array", "number", "integer", "string",
];

type Schema = Map<String, Value>;

/// Returns `false` for a tool that only an app's own interface may call.
pub(super) fn is_for_models(tool: &Value) -> bool {
    let visibility = tool["_meta"]["ui"]["visibility"].as_array();
    visibility.is_none_or(|it| it.iter().any(|it| it == "model"))
}

pub(super) fn arrays_without_items(tool: &Value, found: Found<'_>) {
    let skips = |it: &str| {
        NEWER.contains(&it) || matches!(it, "definitions" | "additionalItems" | "propertyNames")
    };
    let test = |schema: &Schema| {
        let has_none = matches!(
            schema.get("items"),
            None | Some(Value::Null | Value::Bool(false))
        );
        (schema.get("type")? == "array" && has_none)
            .then_some("is an array without `items` (add it)")
    };
    if is_for_models(tool) {
        Search { skips, test, found }.run(tool);
    }
}

pub(super) fn invalid_for_vscode(tool: &Value, found: Found<'_>) {
    let test = |schema: &Schema| {
        let values = schema.get("enum").and_then(Value::as_array);
        let is_invalid = values.is_some_and(|it| it.is_empty() || has_duplicates(it));
        mistake(schema).or(is_invalid.then_some("has an `enum` that is empty or repeats a value"))
    };
    Search {
        skips: |it| NEWER.contains(&it),
        test,
        found,
    }
    .run(tool);
}

pub(super) fn invalid_for_claude(tool: &Value, found: Found<'_>) {
    let test = |schema: &Schema| {
        let is_tuple = schema.get("items").is_some_and(Value::is_array);
        mistake(schema).or(is_tuple.then_some("has a list in `items` (use `prefixItems`)"))
    };
    let dialect = tool["inputSchema"]["$schema"].as_str();
    if dialect.is_none_or(|it| it.contains("2020-12")) {
        Search {
            skips: |it| it == "additionalItems",
            test,
            found,
        }
        .run(tool);
    }
}

/// Finds the common mistakes that neither draft allows. Most come from OpenAPI 3.0 or older drafts.
fn mistake(schema: &Schema) -> Option<&'static str> {
    let is_type = |it: &Value| TYPES.iter().any(|name| it == name);
    let is_set = |it: &Vec<Value>| it.iter().all(Value::is_string) && !has_duplicates(it);
    schema
        .iter()
        .find_map(|(keyword, value)| match keyword.as_str() {
            "type"
                if !is_type(value)
                    && !value.as_array().is_some_and(|it| it.iter().all(is_type)) =>
            {
                Some("has an unknown `type`")
            }
            "required" if !value.as_array().is_some_and(is_set) => {
                Some("has a `required` that is not a list of unique names")
            }
            "exclusiveMinimum" | "exclusiveMaximum" if !value.is_number() => {
                Some("has an exclusive bound that is not a number")
            }
            "description" if !value.is_string() => Some("has a `description` that is not a string"),
            _ => None,
        })
}

/// The canonical form has sorted the values.
fn has_duplicates(values: &[Value]) -> bool {
    values.windows(2).any(|it| it[0] == it[1])
}

struct Search<'a> {
    /// Returns whether the application ignores the subschemas of a keyword.
    skips: fn(&str) -> bool,
    test: fn(&Schema) -> Option<&'static str>,
    found: Found<'a>,
}

impl Search<'_> {
    fn run(mut self, tool: &Value) {
        self.visit(&tool["inputSchema"], &mut "/inputSchema".to_owned());
    }

    fn visit(&mut self, schema: &Value, pointer: &mut String) {
        let Some(schema) = schema.as_object() else {
            return;
        };
        if let Some(problem) = (self.test)(schema) {
            (self.found)(pointer, problem.to_owned());
        }
        for (keyword, value) in schema {
            if (value.is_object() || value.is_array()) && !(self.skips)(keyword) {
                descend(pointer, keyword, |it| {
                    self.visit_keyword(keyword, value, it)
                });
            }
        }
    }

    fn visit_keyword(&mut self, keyword: &str, value: &Value, pointer: &mut String) {
        match keyword_kind(keyword, value) {
            KeywordKind::Schema => self.visit(value, pointer),
            KeywordKind::SchemaMap | KeywordKind::NameSetMap => {
                for (name, schema) in value.as_object().into_iter().flatten() {
                    descend(pointer, name, |it| self.visit(schema, it));
                }
            }
            KeywordKind::OrderedSchemas | KeywordKind::UnorderedSchemas => {
                for (n, schema) in value.as_array().into_iter().flatten().enumerate() {
                    descend(pointer, &n.to_string(), |it| self.visit(schema, it));
                }
            }
            KeywordKind::NameSet | KeywordKind::ValueSet | KeywordKind::Data => {}
        }
    }
}
