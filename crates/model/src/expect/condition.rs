//! The current form of an assertion, which Parallax validates and evaluates.

use std::borrow::Cow;

use serde_json::Value;

use super::JsonPath;
use super::budget::{Meter, OverLimit};
use super::path::equal;
use super::result_json::ResultJson;

/// The conditions that each value at a path must meet.
pub(super) struct Conditions<'a> {
    pub(super) path: &'a JsonPath,
    pub(super) document: Document,
    pub(super) all: Vec<Condition<'a>>,
}

/// The part of a tool's result that a path reads.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(super) enum Document {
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
    /// A selected value does not meet the condition.
    Unmet(Condition<'a>, &'a Value),
}

impl<'a> Conditions<'a> {
    /// Returns the first violation in a tool's result.
    pub(super) fn violation_in_result(
        &self,
        json: &'a ResultJson<'_>,
        meter: &Meter,
    ) -> Result<Option<Violation<'a>>, OverLimit> {
        match self.document {
            Document::Whole => self.violation(json.result, meter),
            Document::Json => match json.document(self.path, meter)? {
                Some(document) => self.violation(document, meter),
                None => Ok(Some(Violation::NoJson(json.result))),
            },
        }
    }

    /// Returns the first violation in `document`.
    pub(super) fn violation(
        &self,
        document: &'a Value,
        meter: &Meter,
    ) -> Result<Option<Violation<'a>>, OverLimit> {
        let found = self.path.all(document, meter)?;
        if self.all.contains(&Condition::Absent) {
            let present = |value| Violation::Unmet(Condition::Absent, value);
            return Ok(found.first().copied().map(present));
        }
        if found.is_empty() {
            let enclosing = self.path.enclosing(document, meter);
            return Ok(Some(Violation::Missing(enclosing)));
        }

        let mut first: Option<(usize, Condition<'_>)> = None;
        for condition in &self.all {
            let before = first.map_or(found.len(), |(index, _)| index);
            match condition.first_violator(&found[..before], document, meter) {
                Ok(Some(index)) => first = Some((index, *condition)),
                Err(limit) if first.is_none() => return Err(limit),
                // A violation is certain even if the search for an earlier one is too costly.
                Ok(None) | Err(_) => {}
            }
        }
        Ok(first.map(|(index, condition)| Violation::Unmet(condition, found[index])))
    }
}

impl Condition<'_> {
    /// Returns the index of the first of `values` that does not meet the condition.
    fn first_violator(
        self,
        values: &[&Value],
        document: &Value,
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
            Self::EqualsPath(path) => match path.first(document, meter)? {
                Some(other) => Condition::Equals(other).first_violator(values, document, meter),
                None => unless(&|_| Ok(false)),
            },
            Self::MinPath(path) => match path.first(document, meter)?.and_then(Value::as_f64) {
                Some(min) => Self::Min(min).first_violator(values, document, meter),
                None => unless(&|_| Ok(false)),
            },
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
