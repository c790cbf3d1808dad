//! Compares the keywords that describe object properties and array items.

use std::collections::BTreeSet;

use model::contract::ChangeClass;
use serde_json::{Map, Value};

use super::recorder::{Direction, Effect, Recorder};
use super::references::part_name;
use super::schema::{self, Pair};
use super::tool::changed;

/// The keywords that this module compares.
pub(super) const KEYWORDS: [&str; 7] = [
    "properties",
    "patternProperties",
    "additionalProperties",
    "required",
    "dependentRequired",
    "items",
    "prefixItems",
];

/// Many servers fill in a default before they validate a call.
const HAS_DEFAULT: &str = "the server may apply its default";

/// How a schema treats properties that are not listed in `properties`.
enum ExtraProperties<'v> {
    /// Any value is accepted.
    Open,
    /// They are rejected.
    Closed,
    /// They must match this schema.
    Constrained(&'v Value),
    /// It depends on `patternProperties`, which the diff does not evaluate.
    Patterned,
}

pub(super) fn compare(recorder: &mut Recorder, pair: &Pair<'_>) {
    let reported = properties(recorder, pair);
    required(recorder, pair, &reported);
    additional(recorder, pair);
    patterns(recorder, pair);
    dependent(recorder, pair);
    items(recorder, pair);
}

fn additional(recorder: &mut Recorder, pair: &Pair<'_>) {
    const KEYWORD: &str = "additionalProperties";
    let (old, new) = pair.of(KEYWORD);
    let (effect, verb) = match [old, new].map(|schema| schema == Some(&Value::Bool(false))) {
        [false, true] => (Effect::Narrower, "rejected"),
        [true, false] => (Effect::Wider, "accepted"),
        _ => return pair.compare_subschema(recorder, KEYWORD),
    };

    let is_arguments = pair.direction == Direction::Input && recorder.depth() == pair.root.depth;
    let noun = if is_arguments {
        "arguments"
    } else {
        "properties"
    };
    let description = format!("unknown {noun} are now {verb}");
    recorder.at(KEYWORD, |recorder| {
        recorder.add_schema_change(pair.direction, effect, &description)
    });
}

/// The properties already reported as added or removed, so that `required` does not report them
/// again.
#[derive(Default)]
struct ReportedProperties<'v> {
    added: BTreeSet<&'v str>,
    removed: BTreeSet<&'v str>,
}

fn properties<'v>(recorder: &mut Recorder, pair: &Pair<'v>) -> ReportedProperties<'v> {
    let mut reported = ReportedProperties::default();
    let (Some(old), Some(new)) = (
        named(pair.old.get("properties")),
        named(pair.new.get("properties")),
    ) else {
        pair.add_unclassified(recorder, "properties");
        return reported;
    };
    let is_required = names(pair.new.get("required"));
    let was_required = names(pair.old.get("required")).unwrap_or_default();
    let is_root = recorder.depth() == pair.root.depth;
    recorder.at("properties", |recorder| {
        let empty = Map::new();
        let (old, new) = (old.unwrap_or(&empty), new.unwrap_or(&empty));
        for (name, before, after) in changed(old, new) {
            let mut pair = *pair;
            if is_root
                && pair.root.direction_of(&part_name("properties", name)) == Direction::Unknown
            {
                pair.direction = Direction::Unknown;
                pair.inner_direction = Direction::Unknown;
            }

            recorder.at(name, |recorder| match (before, after) {
                (Some(before), Some(after)) => {
                    schema::compare(recorder, pair.root, before, after, pair.inner_direction);
                }
                (None, Some(after)) => {
                    let required = is_required.as_ref().is_some_and(|all| all.contains(name));
                    let is_known = was_required.contains(name)
                        || pair.root.shared_names.may_be_sent(name, pair.old);
                    added(recorder, &pair, after, required, is_known);
                }
                (Some(before), None) => removed(recorder, &pair, before),
                (None, None) => {}
            });
        }
    });
    let keys = |value: Option<&'v Map<String, Value>>| value.into_iter().flat_map(Map::keys);
    for name in keys(new) {
        if old.is_none_or(|old| !old.contains_key(name)) {
            reported.added.insert(name);
        }
    }
    for name in keys(old) {
        if new.is_none_or(|new| !new.contains_key(name)) {
            reported.removed.insert(name);
        }
    }
    reported
}

/// Records an added property.
///
/// An optional input property is additive even if any value was previously accepted under its name,
/// because clients that did not know the property did not send it. `is_known` means that another
/// part of the old schema declared it.
fn added(
    recorder: &mut Recorder,
    pair: &Pair<'_>,
    schema: &Value,
    is_required: bool,
    is_known: bool,
) {
    match (pair.direction, extra_properties(pair.old)) {
        (Direction::Unknown, _) | (_, ExtraProperties::Patterned) => {
            recorder.add_unclassified("the property was added")
        }
        (Direction::Input, _) if is_required && schema.get("default").is_some() => {
            recorder.add_possibly_breaking("a required property was added", HAS_DEFAULT);
        }
        (Direction::Input, _) if is_required => {
            recorder.add(ChangeClass::Breaking, "a required property was added");
        }
        (_, ExtraProperties::Constrained(extra)) => {
            let before = recorder.total();
            schema::compare(recorder, pair.root, extra, schema, pair.direction);
            if recorder.total() == before {
                recorder.add(ChangeClass::Additive, "the property was added");
            }
        }
        (Direction::Input, ExtraProperties::Open) if is_known => {
            schema::compare_optional(recorder, pair.root, None, Some(schema), pair.direction)
        }
        (Direction::Input, _) => {
            recorder.add(ChangeClass::Additive, "an optional property was added")
        }
        // Clients validate results against the schema that they listed, which forbade this
        // property.
        (Direction::Output, ExtraProperties::Closed) => recorder.add(
            ChangeClass::Breaking,
            "the property was added, but the old schema forbade additional properties",
        ),
        (Direction::Output, ExtraProperties::Open) => {
            recorder.add(ChangeClass::Additive, "the property was added")
        }
    }
}

/// Records a removed property.
fn removed(recorder: &mut Recorder, pair: &Pair<'_>, schema: &Value) {
    match (pair.direction, extra_properties(pair.new)) {
        (Direction::Unknown, _) | (_, ExtraProperties::Patterned) => {
            recorder.add_unclassified("the property was removed")
        }
        (Direction::Output, _) => recorder.add(ChangeClass::Breaking, "the property was removed"),
        (Direction::Input, ExtraProperties::Open) => recorder.add(
            ChangeClass::Additive,
            "the property was removed from the schema but is still accepted",
        ),
        (Direction::Input, ExtraProperties::Closed) => {
            recorder.add(
                ChangeClass::Breaking,
                "the property was removed and is now rejected",
            );
        }
        (Direction::Input, ExtraProperties::Constrained(extra)) => {
            let before = recorder.total();
            schema::compare(recorder, pair.root, schema, extra, pair.direction);
            if recorder.total() == before {
                recorder.add(
                    ChangeClass::Additive,
                    "the property is now covered by `additionalProperties`",
                );
            }
        }
    }
}

fn extra_properties(schema: &Map<String, Value>) -> ExtraProperties<'_> {
    let patterns = schema.get("patternProperties");
    if patterns.is_some_and(|patterns| patterns != &Value::Object(Map::new())) {
        return ExtraProperties::Patterned;
    }
    match schema.get("additionalProperties") {
        None | Some(Value::Bool(true)) => ExtraProperties::Open,
        Some(Value::Object(members)) if members.is_empty() => ExtraProperties::Open,
        Some(Value::Bool(false)) => ExtraProperties::Closed,
        Some(other) => ExtraProperties::Constrained(other),
    }
}

fn required(recorder: &mut Recorder, pair: &Pair<'_>, reported: &ReportedProperties<'_>) {
    let (old, new) = pair.of("required");
    if old == new {
        return;
    }
    let (Some(old), Some(new)) = (names(old), names(new)) else {
        return pair.add_unclassified(recorder, "required");
    };
    recorder.at("required", |recorder| {
        for name in new.difference(&old) {
            if pair.direction == Direction::Input && reported.added.contains(name) {
                continue;
            }
            let description = format!("`{}` is now required", model::text::line(name, 64));
            let property = pair.new.get("properties").and_then(|all| all.get(name));
            if pair.direction == Direction::Input
                && property.is_some_and(|schema| schema.get("default").is_some())
            {
                recorder.add_possibly_breaking(&description, HAS_DEFAULT);
            } else {
                recorder.add_schema_change(pair.direction, Effect::Narrower, &description);
            }
        }
        for name in old.difference(&new) {
            if reported.removed.contains(name) {
                continue;
            }
            let description = format!("`{}` is no longer required", model::text::line(name, 64));
            recorder.add_schema_change(pair.direction, Effect::Wider, &description);
        }
    });
}

fn patterns(recorder: &mut Recorder, pair: &Pair<'_>) {
    let (old, new) = pair.of("patternProperties");
    if old == new {
        return;
    }
    let (Some(Some(old)), Some(Some(new))) = (named(old), named(new)) else {
        return pair.add_unclassified(recorder, "patternProperties");
    };
    recorder.at("patternProperties", |recorder| {
        for (pattern, old, new) in changed(old, new) {
            recorder.at(pattern, |recorder| match (old, new) {
                (Some(old), Some(new)) => {
                    schema::compare(recorder, pair.root, old, new, pair.direction);
                }
                _ => recorder.add_unclassified("a property name pattern was added or removed"),
            });
        }
    });
}

fn dependent(recorder: &mut Recorder, pair: &Pair<'_>) {
    let (old, new) = pair.of("dependentRequired");
    if old == new {
        return;
    }
    let pairs = |value: Option<&'_ Value>| {
        let mut found = BTreeSet::new();
        for (name, needed) in named(value)?.into_iter().flatten() {
            for other in names(Some(needed))? {
                found.insert((name.clone(), other.to_owned()));
            }
        }
        Some(found)
    };
    let (Some(old), Some(new)) = (pairs(old), pairs(new)) else {
        return pair.add_unclassified(recorder, "dependentRequired");
    };
    let escape = |name: &str| model::text::line(name, 64);
    recorder.at("dependentRequired", |recorder| {
        for (name, other) in new.difference(&old) {
            let description = format!("`{}` now requires `{}`", escape(name), escape(other));
            recorder.add_schema_change(pair.direction, Effect::Narrower, &description);
        }
        for (name, other) in old.difference(&new) {
            let description = format!("`{}` no longer requires `{}`", escape(name), escape(other));
            recorder.add_schema_change(pair.direction, Effect::Wider, &description);
        }
    });
}

/// Compares `items` and `prefixItems`. Changes to the array form of `items` from older drafts are
/// not classified.
fn items(recorder: &mut Recorder, pair: &Pair<'_>) {
    let (old, new) = pair.of("items");
    if old.is_some_and(Value::is_array) || new.is_some_and(Value::is_array) {
        if old != new {
            pair.add_unclassified(recorder, "items");
        }
    } else {
        pair.compare_subschema(recorder, "items");
    }
    match pair.of("prefixItems") {
        (old, new) if old == new => {}
        (Some(Value::Array(old)), Some(Value::Array(new))) if old.len() == new.len() => {
            recorder.at("prefixItems", |recorder| {
                for (n, (old, new)) in old.iter().zip(new).enumerate() {
                    recorder.at(&n.to_string(), |recorder| {
                        schema::compare(recorder, pair.root, old, new, pair.direction);
                    });
                }
            });
        }
        _ => pair.add_unclassified(recorder, "prefixItems"),
    }
}

/// Reads a map of schemas. Returns `Some(None)` if it is absent and `None` if it is not an object.
#[expect(
    clippy::option_option,
    reason = "an absent keyword differs from a malformed one"
)]
fn named(value: Option<&Value>) -> Option<Option<&Map<String, Value>>> {
    match value {
        None => Some(None),
        Some(Value::Object(members)) => Some(Some(members)),
        Some(_) => None,
    }
}

/// Reads a set of names. Returns `None` if the value is not an array of strings.
fn names(value: Option<&Value>) -> Option<BTreeSet<&str>> {
    match value {
        None => Some(BTreeSet::new()),
        Some(Value::Array(items)) => items.iter().map(Value::as_str).collect(),
        Some(_) => None,
    }
}
