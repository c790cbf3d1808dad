//! Compares `$schema`, which selects the draft of JSON Schema.

use model::contract::ChangeClass;
use serde_json::{Map, Value};

use super::combinators::is_constraint;
use super::recorder::{Recorder, display_value};
use super::schema::Pair;
use crate::schema::descendants;

const DRAFTS: [&str; 3] = ["draft-07", "draft/2019-09", "draft/2020-12"];
/// The keywords that only some of those drafts define.
const SPECIFIC_KEYWORDS: [&str; 12] = [
    "$anchor",
    "$dynamicRef",
    "$recursiveRef",
    "additionalItems",
    "dependencies",
    "dependentRequired",
    "dependentSchemas",
    "maxContains",
    "minContains",
    "prefixItems",
    "unevaluatedItems",
    "unevaluatedProperties",
];

pub(super) fn compare(recorder: &mut Recorder, pair: &Pair<'_>) {
    let (old, new) = pair.of("$schema");
    if old == new {
        return;
    }

    let mut schemas = descendants(pair.root.old.root).chain(descendants(pair.root.new.root));
    let is_harmless = recorder.depth() == pair.root.depth
        && draft(old)
            .zip(draft(new))
            .is_some_and(|(old, new)| old == new || !schemas.any(depends_on_draft));

    let name = |value: Option<&Value>| value.map_or_else(|| "(none)".to_owned(), display_value);
    let description = format!("`$schema` changed from {} to {}", name(old), name(new));
    recorder.at("$schema", |recorder| {
        if is_harmless {
            recorder.add(ChangeClass::Cosmetic, &description);
        } else {
            recorder.add_unclassified(&description);
        }
    });
}

/// MCP's default is 2020-12 (2025-11-25 basic, "JSON Schema Usage").
fn draft(uri: Option<&Value>) -> Option<&str> {
    let Some(uri) = uri else {
        return Some("draft/2020-12");
    };
    let (_, path) = uri.as_str()?.split_once("://json-schema.org/")?;
    path.trim_end_matches('#')
        .strip_suffix("/schema")
        .filter(|name| DRAFTS.contains(name))
}

fn depends_on_draft(schema: &Map<String, Value>) -> bool {
    // Up to draft 7, the keywords beside a reference are ignored.
    let is_ignorable = |keyword: &String| {
        is_constraint(keyword) && !keyword.starts_with('$') && keyword != "definitions"
    };
    SPECIFIC_KEYWORDS
        .iter()
        .any(|keyword| schema.contains_key(*keyword))
        || schema.get("items").is_some_and(Value::is_array)
        || (schema.contains_key("$ref") && schema.keys().any(is_ignorable))
}
