//! The fields of a monitor that its spec cannot hold.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Not;

use schemars::generate::SchemaSettings;
use schemars::{JsonSchema, Schema};
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value};

use super::{FieldError, MonitorSpec, WarningKind};
use crate::Application;

/// Maximum number of resources, and of prompts, that a probe fetches.
const MAX_READS: usize = 8;
const MAX_NAME_BYTES: usize = 2048;

/// The fields of a [`MonitorDefinition`](super::MonitorDefinition) beside its spec.
///
/// None is a secret. A field with its default is not serialized, so older releases can read every
/// monitor that does not use it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
#[non_exhaustive]
pub struct MonitorOptions {
    /// The name that people see in the web UI and in messages: one line of at most 100 characters.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub display_name: Option<String>,
    /// Whether probes check that a new user can begin a login. With true and no credential, a 401 is
    /// the expected answer. Default: a monitor without a credential fails if a login that has worked fails.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(with = "bool")]
    pub login_check: Option<bool>,
    /// Whether every refusal of a monitor that has worked is critical, including a rejected
    /// credential, a bot challenge and a rate limit. Default: false.
    #[serde(skip_serializing_if = "Not::not")]
    pub page_on_refusal: bool,
    /// Whether a tool's result that is plainly an error fails the probe, although it does not set
    /// `isError`. With false, it only warns. Default: it fails the probe once the call has worked.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(with = "bool")]
    pub fail_on_error_result: Option<bool>,
    /// Applications that must accept the tool list. A known problem in one of them, or hidden text,
    /// degrades the monitor. `claude` also applies the network rules of Claude's connectors.
    #[serde(skip_serializing_if = "BTreeSet::is_empty")]
    pub required_clients: BTreeSet<Application>,
    /// The monitor is degraded if its tools are estimated to take more tokens than this.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub max_tool_tokens: Option<u32>,
    /// URIs of resources that every probe reads, at most 8.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub read_resources: Vec<String>,
    /// Prompts that every probe gets, at most 8.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub get_prompts: Vec<PromptSpec>,
    /// Whether agents also check the target's addresses that probes do not use. Default: true.
    #[serde(skip_serializing_if = "bool::clone")]
    pub address_checks: bool,
    /// Whether agents check the widgets (MCP Apps) that the tools name. A broken widget causes a
    /// warning. Default: false.
    #[serde(skip_serializing_if = "Not::not")]
    pub widgets: bool,
    /// Kinds of warning that open no incident. The status still shows their findings, and a critical
    /// problem is never ignored. `error_results` also keeps such results from failing the probe.
    #[serde(skip_serializing_if = "BTreeSet::is_empty")]
    pub ignore_warnings: BTreeSet<WarningKind>,
    /// Names of tools whose changes do not warn, at most 64. `*` matches any text, as in `beta_*`.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub ignore_tools: Vec<String>,
    /// Whether a change to the server's instructions counts as cosmetic, so that it does not warn.
    /// New hidden text in them still warns. Default: false.
    #[serde(skip_serializing_if = "Not::not")]
    pub ignore_instructions: bool,
    /// Whether requests also carry `traceparent` as an HTTP header, so that a proxy's spans become
    /// part of the probe's trace. It requires `trace_context`. Default: false.
    #[serde(skip_serializing_if = "Not::not")]
    pub trace_header: bool,
}

impl Default for MonitorOptions {
    fn default() -> Self {
        Self {
            display_name: None,
            login_check: None,
            page_on_refusal: false,
            fail_on_error_result: None,
            required_clients: BTreeSet::new(),
            max_tool_tokens: None,
            read_resources: Vec::new(),
            get_prompts: Vec::new(),
            address_checks: true,
            widgets: false,
            ignore_warnings: BTreeSet::new(),
            ignore_tools: Vec::new(),
            ignore_instructions: false,
            trace_header: false,
        }
    }
}

/// A prompt to get.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
#[non_exhaustive]
pub struct PromptSpec {
    /// Name of the prompt.
    pub name: String,
    /// Its arguments.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub arguments: BTreeMap<String, String>,
}

impl MonitorOptions {
    /// The names of all fields.
    pub const NAMES: &[&str] = &[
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

    /// Returns whether agents check the target's addresses that probes do not use.
    #[must_use]
    pub const fn checks_addresses(&self) -> bool {
        self.address_checks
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

    /// Returns whether a finding about the tool list can degrade the monitor.
    #[must_use]
    pub fn has_tool_requirements(&self) -> bool {
        !self.required_clients.is_empty() || self.max_tool_tokens.is_some()
    }

    /// Validates the options of a monitor with this spec.
    #[must_use]
    pub fn problems(&self, spec: &MonitorSpec) -> Vec<FieldError> {
        let mut problems = Vec::new();
        if self.has_tool_requirements() && !spec.contract.watch {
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
        if self.trace_header && !spec.trace_context {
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
        problems
    }

    /// Returns whether every field has its default.
    #[must_use]
    pub fn is_default(&self) -> bool {
        *self == Self::default()
    }

    /// Returns the fields that differ from their defaults.
    #[must_use]
    pub fn written(&self) -> Map<String, Value> {
        let Ok(Value::Object(fields)) = serde_json::to_value(self) else {
            unreachable!("the options serialize to an object")
        };
        fields
    }

    /// Returns whether probes do and accept the same with both options.
    #[must_use]
    pub fn probes_like(&self, other: &Self) -> bool {
        self.for_probe() == other.for_probe()
            && self.login_check == other.login_check
            && self.watches_results() == other.watches_results()
    }

    /// Like [`Self::written`], with only the fields that an agent must apply. An agent need not know
    /// a check that is turned off.
    #[must_use]
    pub fn for_probe(&self) -> Map<String, Value> {
        let mut fields = self.written();
        fields.retain(|name, value| super::usage::affects_result(name) && *value != false);
        fields
    }
}

fn is_display_name(text: &str) -> bool {
    // Persian and emoji need the joiners.
    let plain = text.replace(['\u{200c}', '\u{200d}'], " ");
    !plain.trim().is_empty()
        && plain.chars().count() <= 100
        && crate::text::line(&plain, 100) == plain
}

/// Adds the options to the schema of a spec, whose name the API's clients know.
pub(super) fn describe(schema: &mut Schema) {
    let settings = SchemaSettings::default().with(|it| it.inline_subschemas = true);
    let own = settings
        .into_generator()
        .into_root_schema_for::<MonitorOptions>();
    if let (Some(Value::Object(fields)), Some(Value::Object(own))) =
        (schema.get_mut("properties"), own.get("properties"))
    {
        fields.extend(own.clone());
    }
}
