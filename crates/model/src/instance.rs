//! Identifies which replica of a server responded to a request.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::Value;

use crate::expect::JsonPath;
use crate::expect::budget::PathBudget;
use crate::expect::path::instance_name;
use crate::monitor::FieldError;

/// Maximum length of an instance name, in characters. Longer names are truncated.
pub const MAX_NAME: usize = 96;
/// Maximum number of additional instances or servers that one probe reports.
pub const MAX_OTHERS: usize = 8;

/// Where to find the name of the server instance (replica) that responded. Omitted sources are not
/// used.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, default)]
pub struct InstanceSpec {
    /// Name of a response header that contains the instance name.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub header: Option<String>,
    /// JSONPath to the instance name in `serverInfo`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub server: Option<JsonPath>,
    /// JSONPath to the instance name in the result of each tool call.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub result: Option<JsonPath>,
    /// JSONPath to the instance name in the JSON response of the health endpoint.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub health: Option<JsonPath>,
}

impl InstanceSpec {
    /// Returns whether no source is configured.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        *self == Self::default()
    }

    /// Validates the field values and returns all errors, with pointers below `pointer`.
    #[must_use]
    pub fn problems(&self, pointer: &str) -> Vec<FieldError> {
        let header = self.header.as_ref();
        let bad = header.filter(|name| !crate::header::is_name(name));
        bad.map(|_| {
            FieldError::new(
                format!("{pointer}/header"),
                "is not a valid HTTP header name",
            )
        })
        .into_iter()
        .collect()
    }
}

/// Returns the first value that `path` selects as an escaped, truncated instance name. Returns
/// `None` unless that value is a non-empty string, a number or a boolean, or if the path exceeds a
/// probe's limit.
#[must_use]
pub fn name(path: &JsonPath, value: &Value) -> Option<String> {
    instance_name(path, value, &mut PathBudget::default())
}

/// Adds `name` to `names`, unless it is already present or the list is full.
pub fn add(names: &mut Vec<String>, name: String) {
    if !names.contains(&name) && names.len() <= MAX_OTHERS {
        names.push(name);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    #[test]
    fn only_scalar_values_become_names() {
        let value =
            json!({ "pod": " a-1\u{1b}[31m ", "n": 7, "list": ["x"], "none": null, "": "" });
        let found = |path: &str| name(&path.parse().unwrap(), &value);
        assert_eq!(found("$.n").as_deref(), Some("7"));
        assert_eq!(found("$.list[0]").as_deref(), Some("x"));
        for nothing in ["$.list", "$.none", "$.gone", "$['']"] {
            assert_eq!(found(nothing), None, "{nothing}");
        }
        let pod = found("$.pod").unwrap();
        assert!(pod.starts_with("a-1") && !pod.contains('\u{1b}'), "{pod}");
    }

    #[test]
    fn names_are_deduplicated_and_limited() {
        let mut names = Vec::new();
        for n in 0..100 {
            add(&mut names, (n % 50).to_string());
        }
        assert_eq!(names.len(), MAX_OTHERS + 1);
    }
}
