//! The options of a monitor: the fields that are stored and sent apart from the others.

use std::collections::BTreeMap;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value, json};

use super::{FieldError, MonitorDefinition, WarningKind};
use crate::Application;

/// The names of the options. Release 0.10.0 rejects any of them among a monitor's other fields, and
/// an agent reports which of them it knows. List every new field here.
///
/// None is a secret, and none is serialized while it has its default.
pub const OPTIONS: &[&str] = &[
    "display_name",
    "login_check",
    "page_on_refusal",
    "fail_on_error_result",
    "required_clients",
    "max_tool_tokens",
    "read_resources",
    "get_prompts",
    "address_checks",
    "widgets",
    "ignore_warnings",
    "ignore_tools",
    "ignore_instructions",
    "trace_header",
];

/// Maximum number of resources, and of prompts, that a probe fetches.
const MAX_READS: usize = 8;
const MAX_NAME_BYTES: usize = 2048;

/// A prompt to get.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
#[schemars(inline)]
#[non_exhaustive]
pub struct PromptSpec {
    /// Name of the prompt.
    pub name: String,
    /// Its arguments.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub arguments: BTreeMap<String, String>,
}

impl MonitorDefinition {
    /// Returns whether probes end at the server's login, because the monitor has no token or key.
    #[must_use]
    pub fn checks_only_login(&self) -> bool {
        self.always_checks_login() && self.authorization.is_none() && !self.has_key()
    }

    /// Returns whether a probe fails if a login that has worked fails, and otherwise ignores the login.
    #[must_use]
    pub fn watches_login(&self) -> bool {
        self.login_check.is_none() && !self.has_credential()
    }

    /// Returns whether every probe checks the login, whether or not it has worked.
    #[must_use]
    pub fn always_checks_login(&self) -> bool {
        self.login_check == Some(true)
    }

    /// Returns whether every error in a result fails the probe, whether or not its call has worked.
    #[must_use]
    pub fn always_fails_on_error_result(&self) -> bool {
        self.fail_on_error_result == Some(true)
    }

    /// Returns whether an error in a result fails the probe only once its call has worked.
    #[must_use]
    pub fn watches_results(&self) -> bool {
        self.fail_on_error_result.is_none()
            && !self.ignore_warnings.contains(&WarningKind::ErrorResults)
    }

    /// Returns whether a required client connects only to public IPv4 addresses.
    #[must_use]
    pub fn requires_public_ipv4(&self) -> bool {
        self.required_clients.contains(&Application::Claude)
    }

    pub(super) fn option_problems(&self, problems: &mut Vec<FieldError>) {
        if self.tool_rules().has_requirements() && !self.contract.watch {
            let detail =
                "must be true, because `required_clients` and `max_tool_tokens` need the tool list";
            problems.push(FieldError::new("/contract/watch", detail));
        }
        if self
            .display_name
            .as_deref()
            .is_some_and(|it| !is_display_name(it))
        {
            problems.push(FieldError::new(
                "/display_name",
                "must be one line of 1 to 100 characters, without control characters",
            ));
        }
        if self.trace_header && !self.trace_context {
            problems.push(FieldError::new(
                "/trace_header",
                "requires `trace_context`; set both fields or neither",
            ));
        }
        if self.max_tool_tokens == Some(0) {
            problems.push(FieldError::new(
                "/max_tool_tokens",
                "must be at least 1; remove it for no limit",
            ));
        }
        let prompts = Vec::from_iter(self.get_prompts.iter().map(|it| it.name.clone()));
        for (field, names) in [
            ("/read_resources", &self.read_resources),
            ("/get_prompts", &prompts),
        ] {
            if names.len() > MAX_READS {
                problems.push(FieldError::new(
                    field,
                    format!("has {} items; keep at most {MAX_READS}", names.len()),
                ));
            } else if let Some(n) = names
                .iter()
                .position(|it| !(1..=MAX_NAME_BYTES).contains(&it.len()))
            {
                problems.push(FieldError::new(
                    format!("{field}/{n}"),
                    format!("must have a URI or name of 1 to {MAX_NAME_BYTES} bytes"),
                ));
            }
        }
        problems.extend(super::ignored::pattern_problem(&self.ignore_tools));
    }

    /// Returns the options that an agent must apply. An agent need not know a check that is turned off.
    #[must_use]
    pub fn probe_options(&self) -> Map<String, Value> {
        let options = [
            ("login_check", json!(self.login_check)),
            ("fail_on_error_result", json!(self.fail_on_error_result)),
            ("read_resources", json!(self.read_resources)),
            ("get_prompts", json!(self.get_prompts)),
            ("widgets", json!(self.widgets)),
            ("trace_header", json!(self.trace_header)),
        ];
        let is_on = |value: &Value| *value == true || value.get(0).is_some();
        let active = options.into_iter().filter(|(_, value)| is_on(value));
        active
            .map(|(name, value)| (name.to_owned(), value))
            .collect()
    }
}

fn is_display_name(text: &str) -> bool {
    // Persian and emoji need the joiners.
    let plain = text.replace(['\u{200c}', '\u{200d}'], " ");
    !plain.trim().is_empty()
        && plain.chars().count() <= 100
        && crate::text::line(&plain, 100) == plain
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::affects_result;

    #[test]
    fn agents_get_each_option_that_affects_a_result() {
        let options = json!({
            "display_name": "Docs", "login_check": true, "page_on_refusal": true,
            "fail_on_error_result": true, "required_clients": ["claude"], "max_tool_tokens": 9,
            "read_resources": ["a:b"], "get_prompts": [{ "name": "a" }], "address_checks": false,
            "widgets": true, "ignore_warnings": ["ipv6"], "ignore_tools": ["a"],
            "ignore_instructions": true, "trace_header": true,
        });
        let mut fields = options.clone();
        fields["url"] = json!("https://x/mcp");
        let definition: MonitorDefinition = serde_json::from_value(fields).unwrap();

        let sent = definition.probe_options();
        for name in OPTIONS {
            let value = options.get(name).expect(name);
            assert_eq!(sent.get(*name), affects_result(name).then_some(value));
        }
        assert!(
            MonitorDefinition::new(definition.url)
                .probe_options()
                .is_empty()
        );
    }
}
