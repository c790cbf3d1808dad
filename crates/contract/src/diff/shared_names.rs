//! Finds the properties of objects that several subschemas describe at once.

use std::collections::BTreeSet;

use serde_json::{Map, Value};

use crate::schema;

/// The keywords whose subschemas apply to the same value as their parent (core §10.2).
const IN_PLACE: [&str; 8] = [
    "allOf",
    "anyOf",
    "oneOf",
    "$ref",
    "if",
    "then",
    "else",
    "dependentSchemas",
];

/// The properties that a root schema declares.
#[derive(Debug)]
pub(super) struct SharedNames<'v> {
    anywhere: BTreeSet<&'v str>,
    in_conjunctions: BTreeSet<&'v str>,
}

impl<'v> SharedNames<'v> {
    pub(super) fn of(root: &'v Value) -> Self {
        Self {
            anywhere: schema::descendants(root).flat_map(declared).collect(),
            in_conjunctions: in_conjunctions(root),
        }
    }

    /// Returns whether clients may already send a property that `subschema` itself does not declare.
    pub(super) fn may_be_sent(&self, name: &str, subschema: &Map<String, Value>) -> bool {
        let has_parts = IN_PLACE
            .iter()
            .any(|keyword| subschema.contains_key(*keyword));
        self.in_conjunctions.contains(name) || (has_parts && self.anywhere.contains(name))
    }
}

fn declared(members: &Map<String, Value>) -> impl Iterator<Item = &str> {
    let properties = members.get("properties").and_then(Value::as_object);
    properties
        .into_iter()
        .flat_map(Map::keys)
        .map(String::as_str)
}

fn in_conjunctions(root: &Value) -> BTreeSet<&str> {
    let mut rest =
        Vec::from_iter(schema::descendants(root).filter(|schema| is_conjunction(schema)));
    let mut followed = BTreeSet::new();
    let mut names = BTreeSet::new();
    while let Some(members) = rest.pop() {
        names.extend(declared(members));
        for (keyword, value) in members {
            if let ("$ref", Some(reference)) = (keyword.as_str(), value.as_str())
                && followed.insert(reference)
            {
                rest.extend(schema::resolve(root, reference).and_then(Value::as_object));
            } else if !matches!(keyword.as_str(), "$defs" | "definitions") {
                rest.extend(
                    schema::subschemas(keyword, value)
                        .into_iter()
                        .filter_map(Value::as_object),
                );
            }
        }
    }
    names
}

fn is_conjunction(members: &Map<String, Value>) -> bool {
    let parts = IN_PLACE
        .iter()
        .chain(&["properties", "items"])
        .filter(|keyword| members.contains_key(**keyword));
    parts.count() > 1 || members.get("allOf").is_some_and(|all| all.get(1).is_some())
}
