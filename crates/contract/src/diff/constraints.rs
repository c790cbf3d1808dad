//! Compares constraints on size and form: bounds, `multipleOf`, `pattern` and `format`.

use serde_json::Value;

use super::recorder::{Direction, Effect, Recorder, display_value};
use super::schema::Pair;

/// The keywords that this module compares.
pub(super) const KEYWORDS: [&str; 15] = [
    "minimum",
    "exclusiveMinimum",
    "maximum",
    "exclusiveMaximum",
    "minLength",
    "maxLength",
    "minItems",
    "maxItems",
    "minProperties",
    "maxProperties",
    "uniqueItems",
    "multipleOf",
    "pattern",
    "format",
    "propertyNames",
];

/// Whether a keyword is a lower or an upper bound.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Bound {
    Lower,
    Upper,
}

pub(super) fn compare(recorder: &mut Recorder, pair: &Pair<'_>) {
    numeric_bound(recorder, pair, Bound::Lower, "minimum", "exclusiveMinimum");
    numeric_bound(recorder, pair, Bound::Upper, "maximum", "exclusiveMaximum");
    for (keyword, bound) in [
        ("minLength", Bound::Lower),
        ("maxLength", Bound::Upper),
        ("minItems", Bound::Lower),
        ("maxItems", Bound::Upper),
        ("minProperties", Bound::Lower),
        ("maxProperties", Bound::Upper),
    ] {
        count_bound(recorder, pair, keyword, bound);
    }
    unique_items(recorder, pair);
    multiple_of(recorder, pair);
    for keyword in ["pattern", "format"] {
        let (old, new) = pair.of(keyword);
        match (old, new) {
            (old, new) if old == new => {}
            (None, Some(value)) => recorder.at(keyword, |recorder| {
                let description = format!("the {keyword} {} was added", display_value(value));
                recorder.add_schema_change(pair.direction, Effect::Narrower, &description);
            }),
            (Some(value), None) => recorder.at(keyword, |recorder| {
                let description = format!("the {keyword} {} was removed", display_value(value));
                recorder.add_schema_change(pair.direction, Effect::Wider, &description);
            }),
            (Some(Value::String(old)), Some(Value::String(new))) if keyword == "pattern" => {
                recorder.at(keyword, |recorder| {
                    super::pattern::compare(recorder, pair.direction, old, new)
                });
            }
            _ => pair.add_unclassified(recorder, keyword),
        }
    }
    pair.compare_subschema(recorder, "propertyNames");
}

/// Compares a numeric bound. If it has both an inclusive and an exclusive keyword, the tighter one
/// applies.
fn numeric_bound(
    recorder: &mut Recorder,
    pair: &Pair<'_>,
    bound: Bound,
    inclusive: &str,
    exclusive: &str,
) {
    if !pair.differs(inclusive) && !pair.differs(exclusive) {
        return;
    }
    let keyword_name = if pair.differs(inclusive) {
        inclusive
    } else {
        exclusive
    };
    let sign = if bound == Bound::Lower { 1.0 } else { -1.0 };
    // Upper bounds are negated so that larger always means tighter. Of two equal bounds, the
    // exclusive one is tighter.
    let tightest = |schema: &serde_json::Map<String, Value>| {
        let mut found: Option<(f64, bool)> = None;
        for (keyword, is_exclusive) in [(inclusive, false), (exclusive, true)] {
            let Some(value) = schema.get(keyword) else {
                continue;
            };
            let candidate = (value.as_f64()? * sign, is_exclusive);
            if found.is_none_or(|found| candidate > found) {
                found = Some(candidate);
            }
        }
        Some(found)
    };
    let (Some(old), Some(new)) = (tightest(pair.old), tightest(pair.new)) else {
        return pair.add_unclassified(recorder, keyword_name);
    };
    let describe = |limit: Option<(f64, bool)>| match limit {
        None => "none".to_owned(),
        Some((value, is_exclusive)) => {
            let value = value * sign;
            format!("{value}{}", if is_exclusive { " (exclusive)" } else { "" })
        }
    };
    let (from, to) = (describe(old), describe(new));
    let description = format!("the {} changed from {from} to {to}", name(bound));
    // `None` (unbounded) sorts before every bound.
    let effect = match new.partial_cmp(&old) {
        Some(std::cmp::Ordering::Greater) => Effect::Narrower,
        Some(std::cmp::Ordering::Less) => Effect::Wider,
        Some(std::cmp::Ordering::Equal) => return,
        None => return pair.add_unclassified(recorder, keyword_name),
    };
    recorder.at(keyword_name, |recorder| {
        recorder.add_schema_change(pair.direction, effect, &description)
    });
}

const fn name(bound: Bound) -> &'static str {
    match bound {
        Bound::Lower => "lower bound",
        Bound::Upper => "upper bound",
    }
}

/// Compares a bound on a length or count. An absent lower bound is zero.
fn count_bound(recorder: &mut Recorder, pair: &Pair<'_>, keyword: &str, bound: Bound) {
    let (old, new) = pair.of(keyword);
    if old == new {
        return;
    }
    let unbounded = match bound {
        Bound::Lower => 0.0,
        Bound::Upper => f64::INFINITY,
    };
    let read = |value: Option<&Value>| value.map_or(Some(unbounded), Value::as_f64);
    let (Some(before), Some(after)) = (read(old), read(new)) else {
        return pair.add_unclassified(recorder, keyword);
    };
    let describe = |value: Option<&Value>| value.map_or_else(|| "none".to_owned(), display_value);
    let description = format!(
        "`{keyword}` changed from {} to {}",
        describe(old),
        describe(new)
    );
    let effect = match (bound, after > before, after < before) {
        (Bound::Lower, true, _) | (Bound::Upper, _, true) => Effect::Narrower,
        (Bound::Lower, _, true) | (Bound::Upper, true, _) => Effect::Wider,
        _ => return,
    };

    // The limit may only have moved between the keyword and a pattern.
    let (old_pattern, new_pattern) = pair.of("pattern");
    let other_limit = match (pair.direction, effect) {
        (Direction::Input, Effect::Narrower) if old.is_none() => {
            old_pattern.and(Some("the old pattern may have had this limit"))
        }
        (Direction::Output, Effect::Wider) if new.is_none() => {
            new_pattern.and(Some("the new pattern may have this limit"))
        }
        _ => None,
    };
    recorder.at(keyword, |recorder| match other_limit {
        Some(why) if keyword.ends_with("Length") => {
            recorder.add_possibly_breaking(&description, why)
        }
        Some(_) | None => recorder.add_schema_change(pair.direction, effect, &description),
    });
}

fn unique_items(recorder: &mut Recorder, pair: &Pair<'_>) {
    let (old, new) = pair.of("uniqueItems");
    if old == new {
        return;
    }
    let read = |value: Option<&Value>| value.map_or(Some(false), Value::as_bool);
    match (read(old), read(new)) {
        (Some(false), Some(true)) => recorder.at("uniqueItems", |recorder| {
            recorder.add_schema_change(
                pair.direction,
                Effect::Narrower,
                "items must now be unique",
            );
        }),
        (Some(true), Some(false)) => recorder.at("uniqueItems", |recorder| {
            recorder.add_schema_change(
                pair.direction,
                Effect::Wider,
                "items no longer have to be unique",
            );
        }),
        (Some(_), Some(_)) => {}
        _ => pair.add_unclassified(recorder, "uniqueItems"),
    }
}

fn multiple_of(recorder: &mut Recorder, pair: &Pair<'_>) {
    let (old, new) = pair.of("multipleOf");
    let positive_integer = |value: Option<&Value>| value.and_then(Value::as_u64).filter(|n| *n > 0);
    let effect = match (old, new, positive_integer(old), positive_integer(new)) {
        (old, new, ..) if old == new => return,
        (None, ..) => Effect::Narrower,
        (_, None, ..) => Effect::Wider,
        // For example, every multiple of six is also a multiple of three.
        (.., Some(old), Some(new)) if new % old == 0 => Effect::Narrower,
        (.., Some(old), Some(new)) if old % new == 0 => Effect::Wider,
        _ => return pair.add_unclassified(recorder, "multipleOf"),
    };
    let describe = |value: Option<&Value>| value.map_or_else(|| "none".to_owned(), display_value);
    let description = format!(
        "`multipleOf` changed from {} to {}",
        describe(old),
        describe(new)
    );
    recorder.at("multipleOf", |recorder| {
        recorder.add_schema_change(pair.direction, effect, &description)
    });
}
