//! Compares the keywords that list the allowed values: `type`, `enum` and `const`.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::Value;

use super::recorder::{Effect, Recorder, display_value};
use super::schema::Pair;
use crate::canonical;

/// The keywords that this module compares.
pub(super) const KEYWORDS: [&str; 3] = ["type", "enum", "const"];

/// The kinds of JSON value. The type `number` covers `integer` and `fraction` (validation §6.1.1).
const KINDS: [&str; 7] = [
    "null", "boolean", "object", "array", "string", "integer", "fraction",
];

/// The values that `type`, `enum` and `const` allow together.
enum Allowed {
    /// Any value of these kinds.
    Kinds(BTreeSet<&'static str>),
    /// Exactly these values, keyed by their canonical text.
    Values(BTreeMap<String, Value>),
}

pub(super) fn compare(recorder: &mut Recorder, pair: &Pair<'_>) {
    if !KEYWORDS.iter().any(|keyword| pair.differs(keyword)) {
        return;
    }
    let (Some(old), Some(new)) = (allowed(pair.old), allowed(pair.new)) else {
        for keyword in KEYWORDS.into_iter().filter(|keyword| pair.differs(keyword)) {
            pair.add_unclassified(recorder, keyword);
        }
        return;
    };
    let changed_keyword = KEYWORDS
        .into_iter()
        .find(|keyword| pair.new.contains_key(*keyword) && pair.differs(keyword));
    recorder.at(changed_keyword.unwrap_or("type"), |recorder| {
        match (&old, &new) {
            (Allowed::Kinds(old), Allowed::Kinds(new)) => kinds(recorder, pair, old, new),
            (Allowed::Values(old), Allowed::Values(new)) => values(recorder, pair, old, new),
            (Allowed::Kinds(old), Allowed::Values(new)) => {
                let description = format!(
                    "the schema now allows only these values: {}",
                    listed(new.values())
                );
                recorder.add_schema_change(pair.direction, Effect::Narrower, &description);
                let others = new.values().filter(|value| !old.contains(kind(value)));
                record_values(recorder, pair, Effect::Wider, "now allowed", others);
            }
            (Allowed::Values(old), Allowed::Kinds(new)) => {
                recorder.add_schema_change(
                    pair.direction,
                    Effect::Wider,
                    "the schema no longer restricts values to a list",
                );
                let others = old.values().filter(|value| !new.contains(kind(value)));
                record_values(
                    recorder,
                    pair,
                    Effect::Narrower,
                    "no longer allowed",
                    others,
                );
            }
        }
    });
}

fn kinds(
    recorder: &mut Recorder,
    pair: &Pair<'_>,
    old: &BTreeSet<&'static str>,
    new: &BTreeSet<&'static str>,
) {
    let (from, to) = (describe_kinds(old), describe_kinds(new));
    let description = format!("the type changed from {from} to {to}");
    let effect = match (old.is_subset(new), new.is_subset(old)) {
        (true, true) => return,
        (true, false) => Effect::Wider,
        // A change in both directions is listed once, by the half that breaks clients.
        (false, false) if pair.direction == super::recorder::Direction::Output => Effect::Wider,
        (false, _) => Effect::Narrower,
    };
    recorder.add_schema_change(pair.direction, effect, &description);
}

fn values(
    recorder: &mut Recorder,
    pair: &Pair<'_>,
    old: &BTreeMap<String, Value>,
    new: &BTreeMap<String, Value>,
) {
    let removed = old.iter().filter(|(text, _)| !new.contains_key(*text));
    let removed = removed.map(|(_, value)| value);
    record_values(
        recorder,
        pair,
        Effect::Narrower,
        "no longer allowed",
        removed,
    );
    let added = new.iter().filter(|(text, _)| !old.contains_key(*text));
    let added = added.map(|(_, value)| value);
    record_values(recorder, pair, Effect::Wider, "now allowed", added);
}

/// Records one change for all `values`, if there are any.
fn record_values<'v>(
    recorder: &mut Recorder,
    pair: &Pair<'_>,
    effect: Effect,
    status: &str,
    values: impl Iterator<Item = &'v Value>,
) {
    let values: Vec<&Value> = values.collect();
    if !values.is_empty() {
        let verb = if values.len() == 1 { "is" } else { "are" };
        let description = format!("{} {verb} {status}", listed(values.into_iter()));
        recorder.add_schema_change(pair.direction, effect, &description);
    }
}

fn listed<'v>(values: impl Iterator<Item = &'v Value>) -> String {
    const MAX_LISTED: usize = 5;
    let values: Vec<&Value> = values.collect();
    let named: Vec<String> = values
        .iter()
        .take(MAX_LISTED)
        .map(|value| display_value(value))
        .collect();
    match values.len().saturating_sub(MAX_LISTED) {
        0 => named.join(", "),
        more => format!("{} and {more} more", named.join(", ")),
    }
}

/// Returns the values that a schema allows, or `None` if one of the keywords is malformed.
fn allowed(schema: &serde_json::Map<String, Value>) -> Option<Allowed> {
    let kinds = match schema.get("type") {
        None => KINDS.into_iter().collect(),
        Some(Value::String(name)) => kinds_of(name)?,
        Some(Value::Array(names)) => {
            let mut kinds = BTreeSet::new();
            for name in names {
                kinds.extend(kinds_of(name.as_str()?)?);
            }
            kinds
        }
        Some(_) => return None,
    };
    let mut values: Option<Vec<&Value>> = None;
    match schema.get("enum") {
        None => {}
        Some(Value::Array(listed)) => values = Some(listed.iter().collect()),
        Some(_) => return None,
    }
    if let Some(only) = schema.get("const") {
        let is_listed = values.is_none_or(|listed| listed.contains(&only));
        values = Some(is_listed.then_some(only).into_iter().collect());
    }
    Some(match values {
        None => Allowed::Kinds(kinds),
        Some(values) => {
            let matching = values
                .into_iter()
                .filter(|value| kinds.contains(kind(value)));
            let texts = matching.map(|value| (canonical::text(value), value.clone()));
            Allowed::Values(texts.collect())
        }
    })
}

fn kinds_of(name: &str) -> Option<BTreeSet<&'static str>> {
    if name == "number" {
        return Some(BTreeSet::from(["integer", "fraction"]));
    }
    let known = KINDS.into_iter().filter(|kind| *kind != "fraction");
    let found: BTreeSet<_> = known.filter(|kind| *kind == name).collect();
    (!found.is_empty()).then_some(found)
}

/// Returns the kind of a canonical value. A number with no fractional part is an integer
/// (validation §6.1.1).
fn kind(value: &Value) -> &'static str {
    match value {
        Value::Null => "null",
        Value::Bool(_) => "boolean",
        Value::Object(_) => "object",
        Value::Array(_) => "array",
        Value::String(_) => "string",
        Value::Number(number) if number.as_f64().is_some_and(|n| n.fract() != 0.0) => "fraction",
        Value::Number(_) => "integer",
    }
}

fn describe_kinds(kinds: &BTreeSet<&'static str>) -> String {
    if kinds.len() == KINDS.len() {
        return "any".to_owned();
    }
    let is_number = kinds.contains("fraction");
    let names = kinds.iter().filter_map(|kind| match *kind {
        "integer" if is_number => None,
        "fraction" => Some("number"),
        kind => Some(kind),
    });
    let names: Vec<&str> = names.collect();
    if names.is_empty() {
        "none".to_owned()
    } else {
        names.join(" or ")
    }
}
