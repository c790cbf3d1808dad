//! The current form of an assertion, which Parallax validates and evaluates.

use serde_json::Value;

use super::JsonPath;
use crate::text::line;

/// Maximum length of a quoted value, in characters.
const MAX_QUOTE: usize = 60;

/// The conditions that each value at a path must meet.
pub(super) struct Conditions<'a> {
    pub(super) path: &'a JsonPath,
    pub(super) all: Vec<Condition<'a>>,
}

/// A requirement on one selected value.
#[derive(Clone, Copy, PartialEq)]
pub(super) enum Condition<'a> {
    Exists,
    Absent,
    Equals(&'a Value),
    Contains(&'a str),
    Min(f64),
    Max(f64),
    EqualsPath(&'a JsonPath),
    MinPath(&'a JsonPath),
}

impl Conditions<'_> {
    /// Describes the first violation in `document`, if there is one.
    pub(super) fn violation(&self, document: &Value) -> Option<String> {
        let path = self.path;
        let found = path.find(document);
        if self.all.contains(&Condition::Absent) {
            return (!found.is_empty()).then(|| format!("{path} exists, expected it to be absent"));
        }
        if found.is_empty() {
            return Some(format!("{path} does not match any value"));
        }

        let mut first: Option<(usize, Condition<'_>)> = None;
        for condition in &self.all {
            let before = first.map_or(found.len(), |(index, _)| index);
            if let Some(index) = condition.first_violator(&found[..before], document) {
                first = Some((index, *condition));
            }
        }
        let (index, condition) = first?;
        let value = line(&found[index].to_string(), MAX_QUOTE);
        Some(format!(
            "{path} is {value}, expected {}",
            condition.expected()
        ))
    }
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

    /// Returns the words that follow "expected".
    fn expected(self) -> String {
        match self {
            Self::Exists => "it to exist".to_owned(),
            Self::Absent => "it to be absent".to_owned(),
            Self::Equals(value) => line(&value.to_string(), MAX_QUOTE),
            Self::Contains(part) => format!("it to contain `{}`", line(part, MAX_QUOTE)),
            Self::Min(min) => format!("at least {min}"),
            Self::Max(max) => format!("at most {max}"),
            Self::EqualsPath(path) => format!("it to equal {path}"),
            Self::MinPath(path) => format!("at least the value of {path}"),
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
