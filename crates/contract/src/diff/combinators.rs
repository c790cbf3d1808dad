//! Compares the schema combinators `allOf`, `anyOf`, `oneOf` and `not`.

use std::cmp::Ordering;

use serde_json::{Map, Value};

use super::disjoint::are_disjoint;
use super::recorder::{Direction, Effect, Recorder};
use super::schema::{self, DESCRIPTIVE_KEYWORDS, Pair};
use crate::canonical;
use crate::limits::MAX_PAIRED;
use crate::schema::weight;

/// The keywords that this module compares.
pub(super) const KEYWORDS: [&str; 4] = ["allOf", "anyOf", "oneOf", "not"];

pub(super) fn compare(recorder: &mut Recorder, pair: &Pair<'_>) {
    for keyword in ["allOf", "anyOf", "oneOf"] {
        match pair.of(keyword) {
            (old, new) if old == new => {}
            (None, Some(Value::Array(_))) => recorder.at(keyword, |recorder| {
                let description = format!("`{keyword}` was added");
                recorder.add_schema_change(pair.direction, Effect::Narrower, &description);
            }),
            (Some(Value::Array(_)), None) => recorder.at(keyword, |recorder| {
                let description = format!("`{keyword}` was removed");
                recorder.add_schema_change(pair.direction, Effect::Wider, &description);
            }),
            (Some(Value::Array(old)), Some(Value::Array(new))) => {
                recorder.at(keyword, |recorder| {
                    compare_members(recorder, pair, keyword, old, new)
                });
            }
            _ => pair.add_unclassified(recorder, keyword),
        }
    }
    match pair.of("not") {
        (old, new) if old == new => {}
        (Some(old), Some(new)) => recorder.at("not", |recorder| {
            schema::compare(recorder, pair.root, old, new, pair.direction.flipped());
        }),
        (None, _) => recorder.at("not", |recorder| {
            recorder.add_schema_change(pair.direction, Effect::Narrower, "`not` was added");
        }),
        (_, None) => recorder.at("not", |recorder| {
            recorder.add_schema_change(pair.direction, Effect::Wider, "`not` was removed");
        }),
    }
}

/// Handles a schema that became a member of an `anyOf` together with its description. Returns `true`
/// if this is the case and the schemas have been compared.
pub(super) fn compare_moved(recorder: &mut Recorder, pair: &Pair<'_>) -> bool {
    let Some(Value::Array(new)) = pair.new.get("anyOf") else {
        return false;
    };
    let Some(moved) = new
        .iter()
        .find(|member| member.as_object() == Some(pair.old))
    else {
        return false;
    };
    if pair.new.len() > 1 || recorder.depth() == pair.root.depth {
        return false;
    }

    recorder.at("anyOf", |recorder| {
        compare_members(recorder, pair, "anyOf", std::slice::from_ref(moved), new)
    });
    true
}

/// Handles a schema that was wrapped in an `anyOf` or unwrapped from one. Returns `true` if this is
/// the case and the schemas have been compared.
///
/// Generators make a field optional by turning `{"type":"string"}` into
/// `{"anyOf":[{"type":"string"},{"type":"null"}]}`. The bare schema is compared as if it were the
/// only member of an `anyOf`.
pub(super) fn compare_wrapped(recorder: &mut Recorder, pair: &Pair<'_>) -> bool {
    let has_only_any_of = |schema: &Map<String, Value>| {
        let others = schema
            .keys()
            .any(|name| name != "anyOf" && is_constraint(name));
        let is_root = recorder.depth() == pair.root.depth;
        !others && !is_root
    };
    match pair.of("anyOf") {
        (None, Some(Value::Array(new)))
            if has_only_any_of(pair.new) && !is_unconstrained(pair.old) =>
        {
            let old = [constraints_of(pair.old)];
            recorder.at("anyOf", |recorder| {
                compare_members(recorder, pair, "anyOf", &old, new)
            });
            true
        }
        (Some(Value::Array(old)), None)
            if has_only_any_of(pair.old) && !is_unconstrained(pair.new) =>
        {
            let new = [constraints_of(pair.new)];
            recorder.at("anyOf", |recorder| {
                compare_members(recorder, pair, "anyOf", old, &new)
            });
            true
        }
        _ => false,
    }
}

/// Returns a schema without its descriptive keywords.
fn constraints_of(schema: &Map<String, Value>) -> Value {
    let rest = schema.iter().filter(|(name, _)| is_constraint(name));
    rest.map(|(name, value)| (name.clone(), value.clone()))
        .collect()
}

fn is_unconstrained(schema: &Map<String, Value>) -> bool {
    !schema.keys().any(|name| is_constraint(name))
}

pub(super) fn is_constraint(keyword: &str) -> bool {
    !DESCRIPTIVE_KEYWORDS.contains(&keyword) && keyword != "deprecated"
}

/// Compares the members of a combinator, ignoring their order.
///
/// Identical members are matched first, then members that differ only in descriptive keywords, and
/// then those without a breaking change. If one member remains on each side, those two are matched as well.
fn compare_members(
    recorder: &mut Recorder,
    pair: &Pair<'_>,
    keyword: &str,
    old: &[Value],
    new: &[Value],
) {
    let (mut removed, mut added) = unmatched(old, new);
    if removed.is_empty() && added.is_empty() {
        if old != new {
            // The order differs despite canonicalization, so references may use member indexes.
            recorder
                .add_unclassified("the order of members changed, and references may depend on it");
        }
        return;
    }
    // Widening one member of `oneOf` can make two members match, which rejects the value.
    let direction = match keyword {
        "oneOf"
            if !are_disjoint(pair.root.old.root, &pair.old[keyword])
                || !are_disjoint(pair.root.new.root, &pair.new[keyword]) =>
        {
            Direction::Unknown
        }
        _ => pair.direction,
    };
    let mut pairs = pair_by(&mut removed, &mut added, |before, after| {
        is_similar(&old[before], &new[after])
    });
    if removed.len() + added.len() > 2 {
        pairs.extend(pair_by(&mut removed, &mut added, |before, after| {
            let (before, after) = (&old[before], &new[after]);
            recorder.spend(|| weight(before) + weight(after)).is_some()
                && recorder.is_compatible(|trial| {
                    schema::compare(trial, pair.root, before, after, direction)
                })
        }));
    }
    if let ([only_old], [only_new]) = (&removed[..], &added[..]) {
        pairs.push((*only_old, *only_new));
        removed.clear();
        added.clear();
    }
    for (before, after) in pairs {
        recorder.at(&after.to_string(), |recorder| {
            schema::compare(recorder, pair.root, &old[before], &new[after], direction);
        });
    }
    let (removal_effect, addition_effect) = match keyword {
        "allOf" => (Effect::Wider, Effect::Narrower),
        _ => (Effect::Narrower, Effect::Wider),
    };
    for index in removed {
        recorder.at(&index.to_string(), |recorder| {
            let description = format!(
                "a member of `{keyword}` was removed: {}",
                super::recorder::display_value(&old[index])
            );
            recorder.add_schema_change(direction, removal_effect, &description);
        });
    }
    for index in added {
        recorder.at(&index.to_string(), |recorder| {
            let description = format!(
                "a member of `{keyword}` was added: {}",
                super::recorder::display_value(&new[index])
            );
            recorder.add_schema_change(direction, addition_effect, &description);
        });
    }
}

/// Returns the indexes of the old and of the new members that have no identical counterpart.
fn unmatched(old: &[Value], new: &[Value]) -> (Vec<usize>, Vec<usize>) {
    let ordered = |values: &[Value]| {
        let mut indexes: Vec<usize> = (0..values.len()).collect();
        indexes.sort_by(|one, other| canonical::order(&values[*one], &values[*other]));
        indexes
    };
    let (old_order, new_order) = (ordered(old), ordered(new));
    let (mut removed, mut added) = (Vec::new(), Vec::new());
    let (mut a, mut b) = (old_order.iter().peekable(), new_order.iter().peekable());
    loop {
        let next = match (a.peek(), b.peek()) {
            (None, None) => break,
            (Some(_), None) => Ordering::Less,
            (None, Some(_)) => Ordering::Greater,
            (Some(before), Some(after)) => canonical::order(&old[**before], &new[**after]),
        };
        if next.is_le() {
            let before = a.next();
            if next.is_lt() {
                removed.extend(before);
            }
        }
        if next.is_ge() {
            let after = b.next();
            if next.is_gt() {
                added.extend(after);
            }
        }
    }
    removed.sort_unstable();
    added.sort_unstable();
    (removed, added)
}

/// Returns whether two schemas differ only in descriptive keywords.
fn is_similar(old: &Value, new: &Value) -> bool {
    let (Value::Object(old), Value::Object(new)) = (old, new) else {
        return false;
    };
    let [old, new] = [old, new].map(|schema| schema.iter().filter(|(name, _)| is_constraint(name)));
    old.eq(new)
}

/// Pairs the members that `is_match` accepts, and removes them from both lists.
fn pair_by(
    removed: &mut Vec<usize>,
    added: &mut Vec<usize>,
    mut is_match: impl FnMut(usize, usize) -> bool,
) -> Vec<(usize, usize)> {
    let mut pairs = Vec::new();
    if removed.len() <= MAX_PAIRED && added.len() <= MAX_PAIRED {
        removed.retain(|before| {
            let found = added.iter().position(|after| is_match(*before, *after));
            pairs.extend(found.map(|position| (*before, added.remove(position))));
            found.is_none()
        });
    }
    pairs
}
