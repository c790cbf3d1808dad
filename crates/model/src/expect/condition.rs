//! The current form of an assertion, which Parallax validates and evaluates.

use std::borrow::Cow;

use serde_json::Value;

use super::JsonPath;
use crate::tool_result::wrapped_text;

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
    NoJson(Value),
    /// The path selects nothing. The value is the nearest one that would enclose it.
    Missing(Value),
    /// A selected value does not meet the condition.
    Unmet(Condition<'a>, Value),
}

impl<'a> Conditions<'a> {
    /// Returns the first violation in a tool's result.
    pub(super) fn violation_in_result(&self, result: &Value) -> Option<Violation<'a>> {
        match self.document {
            Document::Whole => self.violation(result),
            Document::Json => match self.json_of(result) {
                Some(json) => self.violation(&json),
                None => Some(Violation::NoJson(result.clone())),
            },
        }
    }

    fn json_of<'r>(&self, result: &'r Value) -> Option<Cow<'r, Value>> {
        let parse = |text: &str| serde_json::from_str(text).ok().map(Cow::Owned);
        let structured = &result["structuredContent"];
        if structured.is_null() {
            let blocks = result["content"].as_array()?;
            return blocks
                .iter()
                .find_map(|block| parse(block["text"].as_str()?));
        }

        let Some(text) = wrapped_text(result) else {
            return Some(Cow::Borrowed(structured));
        };
        let inner: Option<Cow<'r, Value>> = parse(text);
        let selects = |json: &Value| !self.path.find(json).is_empty();
        if selects(structured) && !inner.as_deref().is_some_and(selects) {
            return Some(Cow::Borrowed(structured));
        }
        inner
    }

    /// Returns the first violation in `document`.
    pub(super) fn violation(&self, document: &Value) -> Option<Violation<'a>> {
        let found = self.path.find(document);
        if self.all.contains(&Condition::Absent) {
            let value = *found.first()?;
            return Some(Violation::Unmet(Condition::Absent, value.clone()));
        }
        if found.is_empty() {
            return Some(Violation::Missing(enclosing(self.path, document).clone()));
        }

        let mut first: Option<(usize, Condition<'_>)> = None;
        for condition in &self.all {
            let before = first.map_or(found.len(), |(index, _)| index);
            if let Some(index) = condition.first_violator(&found[..before], document) {
                first = Some((index, *condition));
            }
        }
        let (index, condition) = first?;
        Some(Violation::Unmet(condition, found[index].clone()))
    }
}

/// Returns the value of the longest start of `path` that selects one. A filter ends the search.
fn enclosing<'v>(path: &JsonPath, document: &'v Value) -> &'v Value {
    if path.as_str().contains('?') || path.as_str().contains("..") {
        return document;
    }

    let mut starts = path.as_str().rmatch_indices(['.', '[']);
    let found = starts.find_map(|(end, _)| {
        let start: JsonPath = path.as_str()[..end].parse().ok()?;
        start.find(document).first().copied()
    });
    found.unwrap_or(document)
}

impl Condition<'_> {
    /// Returns the index of the first of `values` that does not meet the condition.
    fn first_violator(self, values: &[&Value], document: &Value) -> Option<usize> {
        let first_at = |path: &JsonPath| path.find(document).first().copied();
        let unless = |holds: &dyn Fn(&Value) -> bool| values.iter().position(|value| !holds(value));
        match self {
            Self::Exists => None,
            Self::Absent => unless(&|_| false),
            Self::Equals(expected) => unless(&|value| equal(value, expected)),
            Self::Contains(part) => unless(&|value| as_text(value).contains(part)),
            Self::NotContains(part) => unless(&|value| !as_text(value).contains(part)),
            Self::Min(min) => unless(&|value| value.as_f64().is_some_and(|number| number >= min)),
            Self::Max(max) => unless(&|value| value.as_f64().is_some_and(|number| number <= max)),
            Self::EqualsPath(path) => match first_at(path) {
                Some(other) => Condition::Equals(other).first_violator(values, document),
                None => unless(&|_| false),
            },
            Self::MinPath(path) => match first_at(path).and_then(Value::as_f64) {
                Some(min) => Self::Min(min).first_violator(values, document),
                None => unless(&|_| false),
            },
        }
    }
}

/// Returns the contents of a string, or the JSON text of any other value.
fn as_text(value: &Value) -> String {
    value
        .as_str()
        .map_or_else(|| value.to_string(), str::to_owned)
}

/// Compares JSON values, treating numbers such as 1 and 1.0 as equal.
fn equal(a: &Value, b: &Value) -> bool {
    match (a, b) {
        (Value::Number(a), Value::Number(b)) => a == b || a.as_f64() == b.as_f64(),
        (Value::Array(a), Value::Array(b)) => {
            a.len() == b.len() && a.iter().zip(b).all(|(a, b)| equal(a, b))
        }
        (Value::Object(a), Value::Object(b)) => {
            let same = |(name, value): (&String, &Value)| {
                b.get(name).is_some_and(|other| equal(value, other))
            };
            a.len() == b.len() && a.iter().all(same)
        }
        _ => a == b,
    }
}
