//! The current form of an assertion, which Parallax validates and evaluates.

use std::borrow::Cow;

use serde_json::Value;

use super::budget::{Meter, OverLimit};
use super::large_text::{MIN_PART_BUDGET, compact};
use super::path::{Json, Scope, Subtree, equal};
use super::result_json::ResultJson;
use super::{JsonPath, words};
use crate::json;

/// The conditions that each value at a path must meet.
pub(super) struct Conditions<'a> {
    pub(super) path: &'a JsonPath,
    pub(super) document: Document,
    pub(super) all: Vec<Condition<'a>>,
}

/// The part of a tool's result that a path reads.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub enum Document {
    /// The whole result.
    #[default]
    Whole,
    /// The structured content, or else the first text that is JSON.
    Json,
}

/// A requirement on one selected value.
#[derive(Clone, Copy, PartialEq)]
pub(super) enum Condition<'a> {
    Exists,
    Absent,
    Equals(&'a Value),
    Contains(&'a str),
    NotContains(&'a str),
    Min(f64),
    Max(f64),
    EqualsPath(&'a JsonPath),
    MinPath(&'a JsonPath),
}

/// How an assertion failed, with the value that shows it.
pub(super) enum Violation<'a> {
    /// The result has no JSON.
    NoJson(&'a Value),
    /// The path selects nothing. The value is the nearest one that would enclose it.
    Missing(&'a Value),
    /// The path selects nothing, and the value that would enclose it is too large to describe.
    MissingFromLarge,
    /// A selected value does not meet the condition.
    Unmet(Condition<'a>, &'a Value),
}

impl Conditions<'_> {
    /// Describes the first violation in a tool's result.
    pub(super) fn violation_in_result(
        &self,
        json: &ResultJson<'_>,
        meter: &Meter,
    ) -> Result<Option<String>, OverLimit> {
        match self.document {
            Document::Whole => self.violation(Json::Tree(json.result), meter),
            Document::Json => match json.document(self.path, meter)? {
                Some(document) => self.violation(document, meter),
                None => Ok(Some(self.describe(&Violation::NoJson(json.result)))),
            },
        }
    }

    /// Describes the first violation in `document`.
    pub(super) fn violation(
        &self,
        document: Json<'_, '_>,
        meter: &Meter,
    ) -> Result<Option<String>, OverLimit> {
        match document.scope(self.path, 0, meter)? {
            Scope::Tree(tree) => self.violation_in_tree(&tree, document, meter),
            Scope::Large(text) => self.violation_in_large(text, meter),
            Scope::Missing(_) if self.all.contains(&Condition::Absent) => Ok(None),
            Scope::Missing(enclosing) => {
                let enclosing = json::parse_within(enclosing.as_bytes(), MIN_PART_BUDGET);
                let violation = enclosing.as_ref().map(Violation::Missing);
                let violation = violation.unwrap_or(Violation::MissingFromLarge);
                Ok(Some(self.describe(&violation)))
            }
        }
    }

    fn violation_in_tree(
        &self,
        tree: &Subtree<'_>,
        document: Json<'_, '_>,
        meter: &Meter,
    ) -> Result<Option<String>, OverLimit> {
        let found = tree.all(meter)?;
        let unmet =
            |condition, index: usize| self.describe(&Violation::Unmet(condition, found[index]));
        if self.all.contains(&Condition::Absent) {
            return Ok((!found.is_empty()).then(|| unmet(Condition::Absent, 0)));
        }
        if found.is_empty() {
            return Ok(Some(
                self.describe(&Violation::Missing(tree.enclosing(meter))),
            ));
        }

        let mut first: Option<(usize, Condition<'_>)> = None;
        for condition in &self.all {
            let before = first.map_or(found.len(), |(index, _)| index);
            match condition.first_violator(&found[..before], document, tree.size(), meter) {
                Ok(Some(index)) => first = Some((index, *condition)),
                Err(limit) if first.is_none() => return Err(limit),
                // A violation is certain even if the search for an earlier one is too costly.
                Ok(None) | Err(_) => {}
            }
        }
        Ok(first.map(|(index, condition)| unmet(condition, index)))
    }

    fn violation_in_large(&self, text: &str, meter: &Meter) -> Result<Option<String>, OverLimit> {
        for condition in &self.all {
            if !condition.holds_for_large(text, meter)? {
                let quoted = Value::from(text);
                return Ok(Some(self.describe(&Violation::Unmet(*condition, &quoted))));
            }
        }
        Ok(None)
    }

    fn describe(&self, violation: &Violation<'_>) -> String {
        words::violation(self, violation)
    }
}

impl Condition<'_> {
    /// Returns whether an array or an object that is too large for a tree meets the condition.
    fn holds_for_large(self, text: &str, meter: &Meter) -> Result<bool, OverLimit> {
        // A tree sorts its members, so only a tree can show whether a text that spans them occurs.
        let contains = |part: &str| {
            if part.contains(['{', ',', '}']) {
                return Err(OverLimit::JsonValues);
            }
            Ok(compact(text, meter)?.contains(part))
        };

        match self {
            Self::Exists => Ok(true),
            Self::Absent | Self::Min(_) | Self::Max(_) | Self::MinPath(_) => Ok(false),
            Self::Equals(expected) if json::weight(expected).0 < MIN_PART_BUDGET => Ok(false),
            Self::Equals(_) | Self::EqualsPath(_) => Err(OverLimit::JsonValues),
            Self::Contains(part) => contains(part),
            Self::NotContains(part) => Ok(!contains(part)?),
        }
    }

    /// Returns the index of the first of `values` that does not meet the condition. `held` is the size
    /// of their scope.
    fn first_violator(
        self,
        values: &[&Value],
        document: Json<'_, '_>,
        held: u32,
        meter: &Meter,
    ) -> Result<Option<usize>, OverLimit> {
        let unless = |holds: &dyn Fn(&Value) -> Result<bool, OverLimit>| {
            for (index, value) in values.iter().enumerate() {
                meter.charge_step()?;
                if !holds(value)? {
                    return Ok(Some(index));
                }
            }
            Ok(None)
        };

        match self {
            Self::Exists => Ok(None),
            Self::Absent => unless(&|_| Ok(false)),
            Self::Equals(expected) => unless(&|value| equal(value, expected, meter)),
            Self::Contains(part) => unless(&|value| contains(value, part, meter)),
            Self::NotContains(part) => unless(&|value| Ok(!contains(value, part, meter)?)),
            Self::Min(min) => unless(&|value| Ok(value.as_f64().is_some_and(|found| found >= min))),
            Self::Max(max) => unless(&|value| Ok(value.as_f64().is_some_and(|found| found <= max))),
            Self::EqualsPath(path) | Self::MinPath(path) => {
                let scope = document.scope(path, held, meter)?;
                let other = match &scope {
                    Scope::Tree(tree) => tree.first(meter)?,
                    Scope::Missing(_) => None,
                    Scope::Large(_) => return Err(OverLimit::JsonValues),
                };

                let condition = if matches!(self, Self::MinPath(_)) {
                    other.and_then(Value::as_f64).map(Condition::Min)
                } else {
                    other.map(Condition::Equals)
                };
                match condition {
                    Some(condition) => condition.first_violator(values, document, held, meter),
                    None => unless(&|_| Ok(false)),
                }
            }
        }
    }
}

/// Searches the contents of a string, or the JSON text of any other value.
fn contains(value: &Value, part: &str, meter: &Meter) -> Result<bool, OverLimit> {
    let text = match value.as_str() {
        Some(text) => Cow::Borrowed(text),
        None => Cow::Owned(meter.serialize(value)?),
    };

    meter.charge_text(&text)?;
    meter.charge_text(part)?;
    Ok(text.contains(part))
}
