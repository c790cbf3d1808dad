//! An assertion, its JSON, and its conversion to [`Conditions`].

use schemars::JsonSchema;
use serde::{Deserialize, Deserializer, Serialize};
use serde_json::Value;

use super::JsonPath;
use super::budget::PathBudget;
use super::check::{Checked, check_result};
use super::condition::{Condition, Conditions, Document};

/// The `path` beside a `json_path`. The API requires one in every assertion that it returns.
const WHOLE: &str = "$";

/// An assertion on the values that a JSONPath selects. At least one condition is required. If the
/// path selects several values, each must meet the conditions. If it selects none, the assertion
/// fails unless `exists` is false.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(try_from = "AssertionFields", into = "AssertionFields")]
#[schemars(with = "AssertionFields")]
pub struct Assertion {
    /// JSONPath (RFC 9535) into the tool call result or health response.
    pub path: JsonPath,
    /// What the path starts at.
    pub document: Document,
    /// If true, the path must select a value. If false, it must select none.
    pub exists: Option<bool>,
    /// The value must equal this JSON value, which may be `null`.
    pub equals: Option<Value>,
    /// The value must contain this string.
    pub contains: Option<String>,
    /// The value must not contain this string.
    pub not_contains: Option<String>,
    /// The value must be a number greater than or equal to this.
    pub min: Option<f64>,
    /// The value must be a number less than or equal to this.
    pub max: Option<f64>,
    /// The value must equal the first value that this JSONPath selects.
    pub equals_path: Option<JsonPath>,
    /// The value must be a number greater than or equal to the first value that this JSONPath
    /// selects.
    pub min_path: Option<JsonPath>,
}

/// An assertion on the values that a JSONPath selects. It needs `path` or `json_path`, and at least
/// one condition. If the path selects several values, each must meet the conditions. If it selects
/// none, the assertion fails unless `exists` is false.
#[derive(Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
#[schemars(rename = "Assertion")]
struct AssertionFields {
    /// JSONPath (RFC 9535) into the tool call result or health response, for example
    /// `$.structuredContent.status`. Beside `json_path`, it is `$` and may be omitted.
    #[serde(default)]
    #[schemars(with = "JsonPath")]
    path: Option<JsonPath>,
    /// JSONPath into the result's `structuredContent`, or else into its first text that is JSON, for
    /// example `$.status`. The assertion fails if the result has neither.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    json_path: Option<JsonPath>,
    /// If true, the path must select a value. If false, it must select none.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    exists: Option<bool>,
    /// The value must equal this JSON value, which may be `null`.
    #[serde(
        default,
        deserialize_with = "present",
        skip_serializing_if = "Option::is_none"
    )]
    equals: Option<Value>,
    /// The value must contain this string (1 to 512 bytes). A value that is not a string is
    /// searched as JSON text.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    contains: Option<String>,
    /// The value must not contain this string (1 to 512 bytes).
    #[serde(default, skip_serializing_if = "Option::is_none")]
    not_contains: Option<String>,
    /// The value must be a number greater than or equal to this.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    min: Option<f64>,
    /// The value must be a number less than or equal to this.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    max: Option<f64>,
    /// The value must equal the first value that this JSONPath selects.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    equals_path: Option<JsonPath>,
    /// The value must be a number greater than or equal to the first value that this JSONPath
    /// selects.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    min_path: Option<JsonPath>,
}

/// Deserializes a present field as `Some`, so that `null` is distinct from an omitted field.
fn present<'de, D: Deserializer<'de>>(input: D) -> Result<Option<Value>, D::Error> {
    Value::deserialize(input).map(Some)
}

impl TryFrom<AssertionFields> for Assertion {
    type Error = &'static str;

    fn try_from(fields: AssertionFields) -> Result<Self, Self::Error> {
        let (path, document) = match (fields.path, fields.json_path) {
            (Some(path), None) => (path, Document::Whole),
            (None, Some(path)) => (path, Document::Json),
            (None, None) => return Err("has no path; add `json_path` or `path`"),
            (Some(whole), Some(path)) if whole.as_str() == WHOLE => (path, Document::Json),
            (Some(_), Some(_)) => return Err("has both `path` and `json_path`; remove one"),
        };

        Ok(Self {
            path,
            document,
            exists: fields.exists,
            equals: fields.equals,
            contains: fields.contains,
            not_contains: fields.not_contains,
            min: fields.min,
            max: fields.max,
            equals_path: fields.equals_path,
            min_path: fields.min_path,
        })
    }
}

impl From<Assertion> for AssertionFields {
    fn from(assertion: Assertion) -> Self {
        let (path, json_path) = match assertion.document {
            Document::Whole => (Some(assertion.path), None),
            Document::Json => (WHOLE.parse().ok(), Some(assertion.path)),
        };

        Self {
            path,
            json_path,
            exists: assertion.exists,
            equals: assertion.equals,
            contains: assertion.contains,
            not_contains: assertion.not_contains,
            min: assertion.min,
            max: assertion.max,
            equals_path: assertion.equals_path,
            min_path: assertion.min_path,
        }
    }
}

impl Assertion {
    /// The fields that an agent names in its hello if it can evaluate them.
    pub(crate) const ANNOUNCED_FIELDS: [&str; 2] = ["json_path", "not_contains"];

    /// Returns those of [`Self::ANNOUNCED_FIELDS`] that are set.
    pub(crate) fn announced_fields(&self) -> impl Iterator<Item = &'static str> {
        let [json_path, not_contains] = Self::ANNOUNCED_FIELDS;
        let json_path = (self.document == Document::Json).then_some(json_path);
        json_path
            .into_iter()
            .chain(self.not_contains.is_some().then_some(not_contains))
    }

    pub(super) fn conditions(&self) -> Conditions<'_> {
        let presence = |exists| {
            if exists {
                Condition::Exists
            } else {
                Condition::Absent
            }
        };
        let all = [
            self.exists.map(presence),
            self.equals.as_ref().map(Condition::Equals),
            self.contains.as_deref().map(Condition::Contains),
            self.not_contains.as_deref().map(Condition::NotContains),
            self.min.map(Condition::Min),
            self.max.map(Condition::Max),
            self.equals_path.as_ref().map(Condition::EqualsPath),
            self.min_path.as_ref().map(Condition::MinPath),
        ];
        Conditions {
            path: &self.path,
            document: self.document,
            all: all.into_iter().flatten().collect(),
        }
    }

    /// Evaluates the assertion against a tool's result. Returns a description of the first violation,
    /// or `None` if the assertion passes. Values in the description are truncated.
    ///
    /// An assertion that exceeds a probe's limits does not pass. Its description names the limit.
    #[must_use]
    pub fn broken(&self, value: &Value) -> Option<String> {
        let assertions = std::slice::from_ref(self);
        match check_result(assertions, value, &mut PathBudget::default()) {
            Checked::Passed => None,
            Checked::Failed(detail) | Checked::NotChecked(detail) => Some(detail),
        }
    }
}

/// Returns the JSON that a person would write, without the `path` beside a `json_path`.
#[must_use]
pub fn written_assertion(assertion: &Assertion) -> String {
    let mut fields = serde_json::json!(assertion);
    if let Value::Object(fields) = &mut fields
        && fields.contains_key("json_path")
    {
        fields.retain(|name, _| name != "path");
    }
    fields.to_string()
}

/// Returns an assertion in words that follow "Expect", such as `field status to equal "ok"`.
#[must_use]
pub fn describe_assertion(assertion: &Assertion) -> String {
    super::words::requirement(&assertion.conditions())
}

#[cfg(test)]
mod tests;
