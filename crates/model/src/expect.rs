//! User-defined expectations of a target, in addition to protocol conformance.
//!
//! Each expectation is evaluated as a check, so its severity can be overridden like that of any
//! other check.

pub(crate) mod assertion;
pub(crate) mod budget;
pub(crate) mod check;
mod condition;
pub(crate) mod demands;
mod large_text;
mod origin;
pub(crate) mod path;
mod result_json;
mod words;

use std::collections::BTreeMap;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::Value;

use crate::monitor::FieldError;
use crate::period::Period;
use crate::{Era, Revision, Step, TargetUrl, json_schema};

pub use assertion::Assertion;
pub use condition::Document;
pub use origin::{MAX_ORIGINS, OriginExpect, WebOrigin, WebOriginError};
pub use path::{JsonPath, JsonPathError};

/// Maximum number of assertions on one tool call or health response.
const MAX_ASSERTIONS: usize = 32;
/// Maximum length of a path, substring, name or version, in bytes.
const MAX_TEXT_BYTES: usize = 512;
/// Maximum number of expected tools.
const MAX_TOOLS: usize = 256;

/// Expectations of the target as a whole. Omitted fields are not checked.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, default)]
pub struct Expect {
    /// Names of tools that the server must list, at most 256 (check `list.expected`).
    pub tools: Vec<String>,
    /// Name that the server must report, 1 to 512 bytes (check `server.expected`).
    #[serde(skip_serializing_if = "Option::is_none")]
    pub server_name: Option<String>,
    /// Version that the server must report, 1 to 512 bytes (check `server.expected`). Use it to
    /// verify that a new build is live.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub server_version: Option<String>,
    /// Protocol era that the server must use (check `era.expected`).
    #[serde(skip_serializing_if = "Option::is_none")]
    pub era: Option<Era>,
    /// Protocol revision that must be negotiated (check `era.expected`).
    #[serde(skip_serializing_if = "Option::is_none")]
    pub protocol_version: Option<Revision>,
    /// Web origins that the server must accept or reject (check `origin.expected`).
    #[serde(skip_serializing_if = "OriginExpect::is_empty")]
    pub origin: OriginExpect,
    /// Minimum remaining validity of every certificate, in days (check `net.cert_expiry`). Default:
    /// 14 days, or a third of the certificate's lifetime if that is shorter.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub certificate_days: Option<u32>,
    /// Maximum duration of the whole probe, 1 ms to 5 min (check `perf.total`).
    #[serde(skip_serializing_if = "Option::is_none")]
    pub max_total: Option<Period>,
    /// Maximum duration of individual steps, by step name, each 1 ms to 5 min (check `perf.step`).
    /// The steps are `authorize`, `stream`, `discover`, `initialize`, `initialized`, `ping`, `tools_list`,
    /// `resources_list`, `resource_templates_list`, `prompts_list`, `tools_call`, `subscribe`, `origin`,
    /// `strict` and `close`.
    pub max_step: BTreeMap<Step, Period>,
    /// Maximum time to the first byte of any response, 1 ms to 5 min (check `perf.ttfb`).
    #[serde(skip_serializing_if = "Option::is_none")]
    pub max_ttfb: Option<Period>,
    /// Maximum size of any response, in bytes (check `http.size`).
    #[serde(skip_serializing_if = "Option::is_none")]
    pub max_response_bytes: Option<u64>,
}

/// Expectations of the result of a tool call (check `call.expected`).
#[derive(Debug, Clone, PartialEq, Default, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, default)]
pub struct CallExpect {
    /// JSON Schema that the result's `structuredContent` must conform to. It must not reference
    /// external documents.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub schema: Option<Value>,
    /// Assertions on the result, at most 32. All of them must pass.
    #[serde(rename = "assert")]
    pub assertions: Vec<Assertion>,
    /// Maximum duration of the call, 1 ms to 5 min (check `perf.step`).
    #[serde(skip_serializing_if = "Option::is_none")]
    pub max: Option<Period>,
}

/// A plain HTTP health endpoint to request with each probe, and its expected response (check
/// `health.expected`). The result is reported in addition to the MCP results and never replaces
/// them.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct HealthSpec {
    /// URL to request with GET. The monitor's headers are sent only if it has the same origin as
    /// the target.
    pub url: TargetUrl,
    /// Expected HTTP status, 100 to 599. Default: any 2xx status.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub status: Option<u16>,
    /// Assertions on the JSON response body, at most 32. All of them must pass.
    #[serde(default, rename = "assert", skip_serializing_if = "Vec::is_empty")]
    pub assertions: Vec<Assertion>,
}

impl HealthSpec {
    /// Validates the field values and returns all errors, with pointers below `pointer`.
    #[must_use]
    pub fn problems(&self, pointer: &str) -> Vec<FieldError> {
        let mut problems = assertion_problems(&self.assertions, pointer);
        if self
            .status
            .is_some_and(|status| !(100..=599).contains(&status))
        {
            let detail = "must be an HTTP status code between 100 and 599";
            problems.push(FieldError::new(format!("{pointer}/status"), detail));
        }
        problems
    }
}

impl Expect {
    /// Validates the field values and returns all errors, with pointers below `pointer`.
    #[must_use]
    pub fn problems(&self, pointer: &str) -> Vec<FieldError> {
        let mut problems = Vec::new();
        if self.tools.len() > MAX_TOOLS {
            let detail = format!("has {} tools; the limit is {MAX_TOOLS}", self.tools.len());
            problems.push(FieldError::new(format!("{pointer}/tools"), detail));
        }
        for (n, tool) in self.tools.iter().enumerate() {
            validate_length(&format!("{pointer}/tools/{n}"), tool, &mut problems);
        }
        for (field, text) in [
            ("server_name", &self.server_name),
            ("server_version", &self.server_version),
        ] {
            if let Some(text) = text {
                validate_length(&format!("{pointer}/{field}"), text, &mut problems);
            }
        }
        problems.extend(self.origin.problems(&format!("{pointer}/origin")));
        if let (Some(era), Some(revision)) = (self.era, self.protocol_version)
            && revision.era() != era
        {
            let detail = format!(
                "{revision} belongs to the {} era, but `era` is {era}",
                revision.era()
            );
            problems.push(FieldError::new(
                format!("{pointer}/protocol_version"),
                detail,
            ));
        }
        problems
    }
}

impl CallExpect {
    /// Validates the field values and returns all errors, with pointers below `pointer`.
    #[must_use]
    pub fn problems(&self, pointer: &str) -> Vec<FieldError> {
        let mut problems = Vec::new();
        if self
            .schema
            .as_ref()
            .is_some_and(|schema| !schema.is_object() && !schema.is_boolean())
        {
            let detail = "must be a JSON Schema object";
            problems.push(FieldError::new(format!("{pointer}/schema"), detail));
        }
        let schema = self.schema.as_ref().filter(|_| problems.is_empty());
        if let Some(detail) = schema.and_then(json_schema::refusal) {
            problems.push(FieldError::new(format!("{pointer}/schema"), detail));
        }
        problems.extend(assertion_problems(&self.assertions, pointer));
        problems
    }
}

fn assertion_problems(assertions: &[Assertion], pointer: &str) -> Vec<FieldError> {
    let mut problems = Vec::new();
    if assertions.len() > MAX_ASSERTIONS {
        let detail = format!(
            "has {} assertions; the limit is {MAX_ASSERTIONS}",
            assertions.len()
        );
        problems.push(FieldError::new(format!("{pointer}/assert"), detail));
    }
    for (n, assertion) in assertions.iter().enumerate() {
        if assertion.conditions().all.is_empty() {
            let detail = "has no condition; add exists, equals, contains, not_contains, min, max, equals_path or min_path";
            problems.push(FieldError::new(format!("{pointer}/assert/{n}"), detail));
        }
        for (field, text) in [
            ("contains", &assertion.contains),
            ("not_contains", &assertion.not_contains),
        ] {
            if let Some(text) = text {
                validate_length(
                    &format!("{pointer}/assert/{n}/{field}"),
                    text,
                    &mut problems,
                );
            }
        }
    }
    problems
}

fn validate_length(pointer: &str, text: &str, problems: &mut Vec<FieldError>) {
    if text.is_empty() || text.len() > MAX_TEXT_BYTES {
        let detail = format!("must be 1 to {MAX_TEXT_BYTES} bytes long");
        problems.push(FieldError::new(pointer, detail));
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    #[test]
    fn invalid_expectations_are_reported_by_field() {
        let expect: Expect = serde_json::from_value(json!({
            "tools": [""], "server_version": "", "era": "modern",
            "protocol_version": "2025-11-25",
        }))
        .unwrap();
        let pointers: Vec<_> = expect
            .problems("/expect")
            .into_iter()
            .map(|p| p.pointer)
            .collect();
        let expected = [
            "/expect/tools/0",
            "/expect/server_version",
            "/expect/protocol_version",
        ];
        assert_eq!(pointers, expected);
        let call: CallExpect =
            serde_json::from_value(json!({ "assert": [{ "path": "$.a" }], "schema": 7 })).unwrap();
        let pointers: Vec<_> = call.problems("/e").into_iter().map(|p| p.pointer).collect();
        assert_eq!(pointers, ["/e/schema", "/e/assert/0"]);
        let schema = json!({ "properties": { "a": { "$ref": "https://example.com/s.json" } } });
        let call: CallExpect = serde_json::from_value(json!({ "schema": schema })).unwrap();
        let problems = call.problems("/e");
        assert_eq!(problems[0].pointer, "/e/schema");
        assert_eq!(
            problems[0].detail,
            "references an external document: https://example.com/s.json"
        );
        let unknown = serde_json::from_value::<Expect>(json!({ "tool": [] }));
        assert!(
            unknown
                .unwrap_err()
                .to_string()
                .contains("unknown field `tool`")
        );
    }
}
