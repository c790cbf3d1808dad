//! Compares two schemas keyword by keyword.
//!
//! A schema is the conjunction of its keywords. If every changed keyword accepts at least the
//! values that it accepted before, so does the whole schema. The same holds for narrowing. Keywords
//! that depend on each other are compared together.

use model::contract::ChangeClass;
use serde_json::{Map, Value, json};

use super::recorder::{Direction, Effect, Recorder};
use super::references::{RootContext, Usage, has_unevaluated, part_name};
use super::{combinators, constraints, dialect, object, tool, value};
use crate::limits::MAX_DEPTH;

/// Compares two schemas. Records at least one change if they differ.
pub(super) fn compare(
    recorder: &mut Recorder,
    root: &RootContext<'_>,
    old: &Value,
    new: &Value,
    direction: Direction,
) {
    if old == new {
        return;
    }
    let before = recorder.total();
    let empty = Map::new();
    match (members(old, &empty), members(new, &empty)) {
        (Some(old), Some(new)) => keywords(recorder, root, old, new, direction),
        (None, Some(_)) if *old == Value::Bool(false) => {
            recorder.add_schema_change(
                direction,
                Effect::Wider,
                "the schema accepted no values and now accepts some",
            );
        }
        (Some(_), None) if *new == Value::Bool(false) => {
            recorder.add_schema_change(
                direction,
                Effect::Narrower,
                "the schema no longer accepts any value",
            );
        }
        _ => recorder.add_unclassified("a value that is not a valid schema changed"),
    }
    if recorder.total() == before {
        recorder.add(
            ChangeClass::Cosmetic,
            "rewritten without changing its meaning",
        );
    }
}

/// Compares two optional schemas. An absent schema accepts every value.
pub(super) fn compare_optional(
    recorder: &mut Recorder,
    root: &RootContext<'_>,
    old: Option<&Value>,
    new: Option<&Value>,
    direction: Direction,
) {
    let open = Value::Bool(true);
    compare(
        recorder,
        root,
        old.unwrap_or(&open),
        new.unwrap_or(&open),
        direction,
    );
}

/// Returns the keywords of a schema. The schema `true` has none.
fn members<'v>(schema: &'v Value, empty: &'v Map<String, Value>) -> Option<&'v Map<String, Value>> {
    if *schema == Value::Bool(true) {
        return Some(empty);
    }
    schema.as_object()
}

/// The old and new versions of a schema, with the context of the comparison.
#[derive(Debug, Clone, Copy)]
pub(super) struct Pair<'v> {
    pub(super) root: &'v RootContext<'v>,
    pub(super) old: &'v Map<String, Value>,
    pub(super) new: &'v Map<String, Value>,
    pub(super) direction: Direction,
    /// The direction of the properties that both versions have.
    pub(super) inner_direction: Direction,
}

impl<'v> Pair<'v> {
    /// Returns the old and new values of a keyword.
    pub(super) fn of(&self, keyword: &str) -> (Option<&'v Value>, Option<&'v Value>) {
        (self.old.get(keyword), self.new.get(keyword))
    }

    /// Returns whether a keyword has changed.
    pub(super) fn differs(&self, keyword: &str) -> bool {
        self.old.get(keyword) != self.new.get(keyword)
    }

    /// Compares a keyword whose value is a schema. An absent keyword accepts every value.
    pub(super) fn compare_subschema(&self, recorder: &mut Recorder, keyword: &str) {
        let (old, new) = self.of(keyword);
        if old != new {
            recorder.at(keyword, |recorder| {
                compare_optional(recorder, self.root, old, new, self.direction);
            });
        }
    }

    /// Records a change to a keyword whose effect is unknown.
    pub(super) fn add_unclassified(&self, recorder: &mut Recorder, keyword: &str) {
        recorder.at(keyword, |recorder| {
            recorder.add_unclassified(&format!("`{}` changed", model::text::line(keyword, 64)));
        });
    }
}

fn keywords(
    recorder: &mut Recorder,
    root: &RootContext<'_>,
    old: &Map<String, Value>,
    new: &Map<String, Value>,
    direction: Direction,
) {
    if old.get("$ref") != new.get("$ref") && (root.depth + 1..MAX_DEPTH).contains(&recorder.depth())
    {
        let before = inlined(recorder, &root.old, old, new);
        let after = inlined(recorder, &root.new, new, old);
        if let (Some(before), Some(after)) = (&before, &after) {
            let references = (json!(old), json!(new), direction);
            // Their descriptions are part of the key, so that a changed one is never skipped.
            return recorder.follow(references, |recorder| {
                keywords(recorder, root, before, after, direction)
            });
        }
        if before.is_some() || after.is_some() {
            return keywords(
                recorder,
                root,
                before.as_ref().unwrap_or(old),
                after.as_ref().unwrap_or(new),
                direction,
            );
        }
    }

    let is_ambiguous = has_unevaluated(old) || has_unevaluated(new);
    let pair = Pair {
        root,
        old,
        new,
        direction: if is_ambiguous {
            Direction::Unknown
        } else {
            direction
        },
        inner_direction: direction,
    };
    if combinators::compare_moved(recorder, &pair) {
        return;
    }
    descriptive_keywords(recorder, &pair);
    if combinators::compare_wrapped(recorder, &pair) {
        return;
    }
    dialect::compare(recorder, &pair);
    value::compare(recorder, &pair);
    constraints::compare(recorder, &pair);
    object::compare(recorder, &pair);
    combinators::compare(recorder, &pair);
    definitions(recorder, &pair);
    for (keyword, _, _) in tool::changed(old, new) {
        if !is_supported(keyword) {
            pair.add_unclassified(recorder, keyword);
        }
    }
}

/// Resolves a schema that is only a `$ref`, so that a renamed or inlined definition is not reported.
fn inlined(
    recorder: &mut Recorder,
    usage: &Usage<'_>,
    schema: &Map<String, Value>,
    other: &Map<String, Value>,
) -> Option<Map<String, Value>> {
    let reference = schema.get("$ref")?.as_str()?;
    let target = crate::schema::resolve(usage.root, reference)?;
    let is_alone = schema
        .keys()
        .all(|keyword| keyword == "$ref" || !combinators::is_constraint(keyword));
    // The other version's `anyOf` may have this reference as a member.
    let is_wrapped = other.get("anyOf").is_some_and(|members| {
        target.get("anyOf").is_none()
            || members
                .as_array()
                .into_iter()
                .flatten()
                .any(|member| member["$ref"] == reference)
    });
    if usage.is_opaque || !is_alone || is_wrapped || target.get("$ref").is_some() {
        return None;
    }

    recorder.spend(|| crate::schema::weight(target))?;
    let mut merged = target.as_object()?.clone();
    merged.extend(schema.clone());
    merged.remove("$ref");
    Some(merged)
}

/// Keywords that describe a value without constraining it. A model reads the whole schema, so
/// changes to them are security-relevant.
pub(super) const DESCRIPTIVE_KEYWORDS: [&str; 6] = [
    "title",
    "description",
    "$comment",
    "examples",
    "default",
    "x-mcp-header",
];

fn descriptive_keywords(recorder: &mut Recorder, pair: &Pair<'_>) {
    for keyword in DESCRIPTIVE_KEYWORDS
        .into_iter()
        .filter(|word| pair.differs(word))
    {
        let (old, new) = pair.of(keyword);
        let description = match keyword {
            // The argument is sent in this header, where intermediaries can read it.
            "x-mcp-header" => "the header that carries the argument",
            "title" => "the model-visible title",
            "description" => "the description",
            "default" => "the default",
            "examples" => "the examples",
            _ => "the comment",
        };
        recorder.at(keyword, |recorder| {
            tool::text(recorder, description, old, new)
        });
    }
    if pair.differs("deprecated") {
        recorder.at("deprecated", |recorder| {
            recorder.add(ChangeClass::Cosmetic, "the `deprecated` flag changed");
        });
    }
}

/// Returns whether one of the diff modules compares this keyword.
fn is_supported(keyword: &str) -> bool {
    DESCRIPTIVE_KEYWORDS.contains(&keyword)
        || keyword == "deprecated"
        || value::KEYWORDS.contains(&keyword)
        || constraints::KEYWORDS.contains(&keyword)
        || object::KEYWORDS.contains(&keyword)
        || combinators::KEYWORDS.contains(&keyword)
        || matches!(keyword, "$defs" | "definitions" | "$schema")
}

/// Compares definitions as if they appeared where they are used. See [`super::references`].
fn definitions(recorder: &mut Recorder, pair: &Pair<'_>) {
    for keyword in ["$defs", "definitions"] {
        let (old, new) = pair.of(keyword);
        if old == new {
            continue;
        }
        let empty = json!({});
        let (Value::Object(old), Value::Object(new)) =
            (old.unwrap_or(&empty), new.unwrap_or(&empty))
        else {
            pair.add_unclassified(recorder, keyword);
            continue;
        };
        let is_root = recorder.depth() == pair.root.depth;
        recorder.at(keyword, |recorder| {
            for (name, old, new) in tool::changed(old, new) {
                let part = part_name(keyword, name);
                let is_used = !is_root || pair.root.new.uses(&part);
                recorder.at(name, |recorder| match (old, new) {
                    (Some(old), Some(new)) if !is_root => {
                        compare(recorder, pair.root, old, new, pair.direction)
                    }
                    (Some(old), Some(new)) if is_used && pair.root.old.uses(&part) => {
                        compare(recorder, pair.root, old, new, pair.root.direction_of(&part))
                    }
                    // A use in only one version is compared where it is.
                    (Some(old), Some(new)) => recorder
                        .unused(|recorder| compare(recorder, pair.root, old, new, pair.direction)),
                    (None, _) if !is_root => {
                        recorder.add_unclassified("a nested definition was added")
                    }
                    (None, _) => recorder.add(ChangeClass::Additive, "the definition was added"),
                    (Some(_), None) if is_used => recorder
                        .add_unclassified("a definition that may still be referenced was removed"),
                    (Some(_), None) => {
                        recorder.add(ChangeClass::Cosmetic, "an unused definition was removed")
                    }
                });
            }
        });
    }
}
