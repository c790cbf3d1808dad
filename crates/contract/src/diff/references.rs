//! Finds the parts of a schema whose changes have an unknown effect because of references.
//!
//! A definition is compared once, where it is defined, as if it appeared where it is used. That is
//! wrong if it is used under a keyword that inverts the effect of a change (`not`) or makes it
//! ambiguous (`if`, or a `oneOf` whose members overlap). Only such a part, and the parts that it
//! refers to, have the direction [`Direction::Unknown`].

use std::collections::{BTreeMap, BTreeSet};

use serde_json::{Map, Value};

use super::disjoint;
use super::recorder::Direction;
use super::shared_names::SharedNames;
use crate::schema::{self, KeywordKind};

/// The keywords of the root whose entries are separate parts. The rest of the schema is the part `#`.
const PARTS: [&str; 3] = ["$defs", "definitions", "properties"];
const ROOT: &str = "#";

/// Facts about a pair of root schemas, collected before they are compared.
#[derive(Debug)]
pub(super) struct RootContext<'v> {
    /// The direction of the root schema.
    pub(super) direction: Direction,
    /// The depth of the root schema within its tool. Definitions are only resolved at this depth.
    pub(super) depth: usize,
    pub(super) old: Usage<'v>,
    pub(super) new: Usage<'v>,
    /// Those of the old schema.
    pub(super) shared_names: SharedNames<'v>,
}

/// How one root schema uses its parts.
#[derive(Debug)]
pub(super) struct Usage<'v> {
    pub(super) root: &'v Value,
    /// Each part that can apply to a value, and whether the effect of changing it is unknown.
    parts: BTreeMap<String, bool>,
    /// Whether some references cannot be followed, so that any part may be their target.
    pub(super) is_opaque: bool,
}

/// A reference, and whether the effect of changing its target is unknown.
type Use<'v> = (&'v str, bool);

/// Analyses the references in both root schemas.
pub(super) fn analyse<'v>(
    old: &'v Value,
    new: &'v Value,
    direction: Direction,
    depth: usize,
) -> RootContext<'v> {
    let mut context = RootContext {
        direction,
        depth,
        old: Usage::of(old, new),
        new: Usage::of(new, old),
        shared_names: SharedNames::of(old),
    };
    context.direction = context.direction_of(ROOT);
    context
}

/// Returns the reference to an entry of one of the root's keywords.
pub(super) fn part_name(keyword: &str, name: &str) -> String {
    format!("#/{keyword}/{}", name.replace('~', "~0").replace('/', "~1"))
}

/// Returns whether a schema has a keyword that depends on what its other keywords have evaluated.
pub(super) fn has_unevaluated(schema: &Map<String, Value>) -> bool {
    schema.contains_key("unevaluatedProperties") || schema.contains_key("unevaluatedItems")
}

impl RootContext<'_> {
    pub(super) fn direction_of(&self, part: &str) -> Direction {
        let is_uncertain =
            |usage: &Usage<'_>| usage.is_opaque || usage.parts.get(part) == Some(&true);
        if is_uncertain(&self.old) || is_uncertain(&self.new) {
            return Direction::Unknown;
        }
        self.direction
    }
}

impl<'v> Usage<'v> {
    pub(super) fn uses(&self, part: &str) -> bool {
        self.is_opaque || self.parts.contains_key(part)
    }

    /// Follows the references from `root`. `other` is the version that it is compared with.
    fn of(root: &'v Value, other: &Value) -> Self {
        let mut usage = Self {
            root,
            parts: BTreeMap::new(),
            is_opaque: has_other_scope(root),
        };
        let mut visited = BTreeSet::new();
        let mut rest = vec![(ROOT, false)];
        while let Some((reference, mut is_uncertain)) = rest.pop() {
            if !visited.insert((reference, is_uncertain)) {
                continue;
            }
            let target = schema::resolve(root, reference);
            let is_simple = schema::is_simple_reference(reference);
            usage.is_opaque |= target.is_none() && !is_simple;

            // Any other target is compared in its own place, which may not be how it is used here.
            let is_changed = !is_simple && target != schema::resolve(other, reference);
            is_uncertain |= is_changed;
            *usage.parts.entry(enclosing_part(reference)).or_default() |=
                is_uncertain && (is_simple || is_changed);
            if let Some(target) = target {
                collect_uses(root, target, is_uncertain, &mut rest);
            }
        }
        usage
    }
}

fn enclosing_part(reference: &str) -> String {
    match Vec::from_iter(reference.splitn(4, '/'))[..] {
        [ROOT, keyword, name, ..] if PARTS.contains(&keyword) => format!("#/{keyword}/{name}"),
        _ => ROOT.to_owned(),
    }
}

/// Returns whether a dynamic reference or a nested `$id` changes what references mean.
fn has_other_scope(root: &Value) -> bool {
    let mut references = Vec::new();
    schema::references(root, &mut references);
    !references.is_empty()
        && schema::descendants(root)
            .enumerate()
            .any(|(position, schema)| {
                let has = |keyword: &str| schema.get(keyword).is_some_and(Value::is_string);
                has("$dynamicRef")
                    || has("$recursiveRef")
                    || (position > 0 && (has("$id") || has("id")))
            })
}

fn collect_uses<'v>(
    root: &Value,
    subschema: &'v Value,
    is_uncertain: bool,
    found: &mut Vec<Use<'v>>,
) {
    let Value::Object(members) = subschema else {
        return;
    };
    for (keyword, value) in members {
        let is_ambiguous = match keyword.as_str() {
            "$defs" | "definitions" | "const" | "default" | "examples" | "enum"
            | "discriminator" => continue,
            "not" | "if" | "contains" => true,
            "oneOf" if !disjoint::are_disjoint(root, value) => true,
            "properties" => false,
            _ => has_unevaluated(members),
        };
        let is_uncertain = is_uncertain || is_ambiguous;

        if let ("$ref", Some(reference)) = (keyword.as_str(), value.as_str()) {
            found.push((reference, is_uncertain));
        } else if schema::keyword_kind(keyword, value) == KeywordKind::Data {
            // An unknown keyword may hold a schema.
            let mut references = Vec::new();
            schema::references(value, &mut references);
            found.extend(references.into_iter().map(|reference| (reference, true)));
        }
        for child in schema::subschemas(keyword, value) {
            collect_uses(root, child, is_uncertain, found);
        }
    }
}
