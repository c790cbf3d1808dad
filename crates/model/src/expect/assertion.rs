//! The released form of an assertion, and its conversion to [`Conditions`].

use schemars::JsonSchema;
use serde::{Deserialize, Deserializer, Serialize};
use serde_json::Value;

use super::JsonPath;
use super::condition::{Condition, Conditions};

/// An assertion on the values that a JSONPath selects. At least one condition is required. If the
/// path selects several values, each must meet the conditions. If it selects none, the assertion
/// fails unless `exists` is false.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Assertion {
    /// JSONPath (RFC 9535) into the tool call result or health response, for example
    /// `$.structuredContent.status`.
    pub path: JsonPath,
    /// If true, the path must select a value. If false, it must select none.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub exists: Option<bool>,
    /// The value must equal this JSON value, which may be `null`.
    #[serde(
        default,
        deserialize_with = "present",
        skip_serializing_if = "Option::is_none"
    )]
    pub equals: Option<Value>,
    /// The value must contain this string (1 to 512 bytes). A value that is not a string is
    /// searched as JSON text.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub contains: Option<String>,
    /// The value must be a number greater than or equal to this.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub min: Option<f64>,
    /// The value must be a number less than or equal to this.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub max: Option<f64>,
    /// The value must equal the first value that this JSONPath selects.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub equals_path: Option<JsonPath>,
    /// The value must be a number greater than or equal to the first value that this JSONPath
    /// selects.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub min_path: Option<JsonPath>,
}

/// Deserializes a present field as `Some`, so that `null` is distinct from an omitted field.
fn present<'de, D: Deserializer<'de>>(input: D) -> Result<Option<Value>, D::Error> {
    Value::deserialize(input).map(Some)
}

impl Assertion {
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
            self.min.map(Condition::Min),
            self.max.map(Condition::Max),
            self.equals_path.as_ref().map(Condition::EqualsPath),
            self.min_path.as_ref().map(Condition::MinPath),
        ];
        Conditions {
            path: &self.path,
            all: all.into_iter().flatten().collect(),
        }
    }

    /// Evaluates the assertion against `value`. Returns a description of the first violation, or
    /// `None` if the assertion passes. Values in the description are truncated.
    #[must_use]
    pub fn broken(&self, value: &Value) -> Option<String> {
        self.conditions().violation(value)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    #[test]
    fn equals_accepts_null() {
        let source = json!({ "path": "$.error", "equals": null });
        let assertion: Assertion = serde_json::from_value(source.clone()).unwrap();
        assert_eq!(assertion.conditions().all.len(), 1);
        assert_eq!(assertion.broken(&json!({ "error": null })), None);
        let broken = assertion.broken(&json!({ "error": "disk" }));
        assert_eq!(
            broken.as_deref(),
            Some("$.error is \"disk\", expected null")
        );
        // `null` survives serialization, which matters when the spec is stored or sent to agents.
        assert_eq!(serde_json::to_value(&assertion).unwrap(), source);
        let empty: Assertion = serde_json::from_value(json!({ "path": "$.error" })).unwrap();
        assert!(empty.conditions().all.is_empty());
        let serialized = serde_json::to_value(&empty).unwrap();
        assert_eq!(serialized, json!({ "path": "$.error" }));
    }
}
