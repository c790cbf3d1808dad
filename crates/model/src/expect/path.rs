//! JSONPath queries (RFC 9535), without the functions for regular expressions.
//!
//! Users write the paths and servers supply the documents, so both parsing and evaluation must be
//! bounded. `serde_json_path` can do neither: its parser backtracks exponentially, and its evaluation
//! cannot be stopped. The tests use it as a reference.

mod compare;
mod parse;
mod scope;
mod select;
mod syntax;

use std::fmt;
use std::str::FromStr;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::Value;

use super::MAX_TEXT_BYTES;
use super::budget::{Meter, OverLimit, PathBudget};
use crate::flow::MAX_CAPTURE_BYTES;
use crate::instance::MAX_NAME;
pub(super) use compare::equal;
pub(super) use scope::{Json, Scope, Subtree};
use select::Evaluator;
use syntax::Segment;

/// A syntactically valid JSONPath query (RFC 9535).
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct JsonPath {
    query: String,
}

/// The error for an invalid JSONPath query.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error(
    "`{path}` is not a valid JSONPath (RFC 9535): {reason}; use a path such as \
     $.structuredContent.status"
)]
pub struct JsonPathError {
    path: String,
    reason: String,
}

impl JsonPath {
    /// Returns the query text.
    #[must_use]
    pub fn as_str(&self) -> &str {
        &self.query
    }

    /// Returns the values that the query selects from `value`, in document order (RFC 9535 §2.3).
    ///
    /// Unlike a probe, this does not limit the work, so the query must be trusted.
    #[must_use]
    pub fn find<'a>(&self, value: &'a Value) -> Vec<&'a Value> {
        self.all(value, &Meter::unlimited()).unwrap_or_default()
    }

    /// Returns all the selected values.
    pub(super) fn all<'v>(
        &self,
        document: &'v Value,
        meter: &Meter,
    ) -> Result<Vec<&'v Value>, OverLimit> {
        Evaluator::new(Some(document), meter).all(&self.segments(), document)
    }

    /// Returns the first selected value, without looking for others.
    pub(super) fn first<'v>(
        &self,
        document: &'v Value,
        meter: &Meter,
    ) -> Result<Option<&'v Value>, OverLimit> {
        Evaluator::new(Some(document), meter).first(&self.segments(), document)
    }

    /// Parses the query again, because a coordinator stores many paths and evaluates none.
    fn segments(&self) -> Vec<Segment> {
        parse::path(&self.query).expect("the query was validated on construction")
    }
}

/// Like [`crate::instance::name`], within the budget that a probe's paths share.
#[must_use]
pub fn instance_name(path: &JsonPath, document: &Value, budget: &mut PathBudget) -> Option<String> {
    let found = budget.run(|meter| path.first(document, meter));
    let name = match found.ok().flatten()? {
        Value::String(text) => crate::text::line(text.trim(), MAX_NAME),
        scalar @ (Value::Number(_) | Value::Bool(_)) => scalar.to_string(),
        Value::Null | Value::Array(_) | Value::Object(_) => return None,
    };
    (!name.is_empty()).then_some(name)
}

/// Returns the first value that `path` selects, unless it is too large for a later call. `placeholders`
/// is the number of times that later calls use it.
///
/// # Errors
/// Fails if the path or the value exceeds its share of the budget.
pub fn capture(
    path: &JsonPath,
    result: &Value,
    placeholders: usize,
    budget: &mut PathBudget,
) -> Result<Option<Value>, OverLimit> {
    let found = budget.run(|meter| match path.first(result, meter)? {
        Some(value) if meter.serialize(value)?.len() <= MAX_CAPTURE_BYTES => Ok(Some(value)),
        Some(_) | None => Ok(None),
    })?;

    if let Some(value) = found {
        budget.reserve(value, placeholders)?;
    }
    Ok(found.cloned())
}

impl FromStr for JsonPath {
    type Err = JsonPathError;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let invalid = |reason: &str| JsonPathError {
            path: crate::text::line(text, 80),
            reason: crate::text::line(reason, 120),
        };
        if text.len() > MAX_TEXT_BYTES {
            return Err(invalid("it is too long"));
        }
        // An agent of release 0.10.0 rejects a whole monitor that has such a path.
        if text.matches("..").count() > 1 || text.matches('?').count() > 2 {
            return Err(invalid("it may contain at most one `..` and two filters"));
        }

        parse::path(text).map_err(|error| invalid(&error.to_string()))?;
        Ok(Self {
            query: text.to_owned(),
        })
    }
}

impl fmt::Display for JsonPath {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.query)
    }
}

impl Serialize for JsonPath {
    fn serialize<S: serde::Serializer>(&self, out: S) -> Result<S::Ok, S::Error> {
        out.serialize_str(&self.query)
    }
}

impl<'de> Deserialize<'de> for JsonPath {
    fn deserialize<D: serde::Deserializer<'de>>(input: D) -> Result<Self, D::Error> {
        let text = String::deserialize(input)?;
        text.parse().map_err(serde::de::Error::custom)
    }
}

impl JsonSchema for JsonPath {
    fn schema_name() -> std::borrow::Cow<'static, str> {
        "JsonPath".into()
    }

    fn json_schema(_: &mut schemars::SchemaGenerator) -> schemars::Schema {
        schemars::json_schema!({ "type": "string", "pattern": r"^\$" })
    }
}

#[cfg(test)]
mod tests;
