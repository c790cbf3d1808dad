//! Validates the values in a monitor spec after it has been deserialized.

use std::collections::BTreeMap;
use std::time::Duration;

use schemars::JsonSchema;
use serde::Serialize;

use super::secret::HIDDEN;
use super::{CallSpec, MonitorDefinition};
use crate::period::Period;
use crate::placeholder::is_placeholder;

/// Highest configurable request limit per minute for a monitor or origin. It is effectively
/// unlimited.
pub const MAX_REQUESTS_PER_MINUTE: u32 = 1_000_000;
/// Maximum number of tool calls of a monitor.
pub const MAX_CALLS: usize = 16;

/// Returns whether `text` is a valid ID for a region, agent or hosting provider. Valid IDs are safe
/// to use in labels, paths and logs.
#[must_use]
pub fn is_id(text: &str) -> bool {
    let is_allowed = |b: u8| b.is_ascii_alphanumeric() || matches!(b, b'-' | b'_' | b'.');
    (1..=64).contains(&text.len()) && text.bytes().all(is_allowed)
}

/// Validates the labels of a monitor or agent. There may be at most 32, and each name and value
/// must be a single line of at most 128 bytes.
#[must_use]
pub fn label_problems(pointer: &str, labels: &BTreeMap<String, String>) -> Vec<FieldError> {
    const MAX_LABELS: usize = 32;
    let mut problems = Vec::new();
    if labels.len() > MAX_LABELS {
        let detail = format!("has {} entries; the limit is {MAX_LABELS}", labels.len());
        problems.push(FieldError::new(pointer, detail));
    }
    let is_line = |text: &str| text.len() <= 128 && !text.chars().any(char::is_control);
    for (name, value) in labels {
        if name.is_empty() || !is_line(name) || !is_line(value) {
            let shown = crate::text::line(name, 40);
            let detail = "the label name must not be empty, and the name and value must each be a \
                single line of at most 128 bytes";
            problems.push(FieldError::new(format!("{pointer}/{shown}"), detail));
        }
    }
    problems
}

/// A validation error in one field.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, JsonSchema)]
pub struct FieldError {
    /// JSON Pointer (RFC 6901) to the invalid field.
    pub pointer: String,
    /// What is wrong and how to fix it.
    pub detail: String,
}

impl FieldError {
    /// Creates an error for the field at `pointer`.
    #[must_use]
    pub fn new(pointer: impl Into<String>, detail: impl Into<String>) -> Self {
        Self {
            pointer: pointer.into(),
            detail: detail.into(),
        }
    }
}

fn validate_latency_limit(pointer: &str, max: Period, problems: &mut Vec<FieldError>) {
    if max.duration().is_zero() || max.duration() > Duration::from_secs(300) {
        let detail = format!("{max} is out of range; it must be between 1ms and 5m");
        problems.push(FieldError::new(pointer, detail));
    }
}

impl MonitorDefinition {
    /// Validates the field values and returns all errors.
    #[must_use]
    pub fn problems(&self) -> Vec<FieldError> {
        let mut problems = Vec::new();
        self.range_problems(&mut problems);
        problems.extend(call_problems(&self.calls));
        self.expectation_problems(&mut problems);
        for (id, severity) in &self.severities {
            if !id.may_become(*severity) {
                let detail =
                    "cannot be lowered, because a probe cannot continue if this check fails";
                problems.push(FieldError::new(format!("/severities/{id}"), detail));
            }
        }
        for (n, region) in self.regions.iter().enumerate() {
            if !is_id(region) {
                let detail = "must be 1 to 64 letters, digits, `-`, `_` or `.`";
                problems.push(FieldError::new(format!("/regions/{n}"), detail));
            }
        }
        if self.hosting.as_ref().is_some_and(|hosting| !is_id(hosting)) {
            let detail = "must be 1 to 64 letters, digits, `-`, `_` or `.`";
            problems.push(FieldError::new("/hosting", detail));
        }
        self.header_problems(&mut problems);
        self.authorization_problems(&mut problems);
        self.network_problems(&mut problems);
        self.certificate_problems(&mut problems);
        self.policy_problems(&mut problems);
        self.maintenance_problems(&mut problems);
        problems.extend(label_problems("/agent_labels", &self.agent_labels));
        problems.extend(label_problems("/labels", &self.labels));
        self.contact_problems(&mut problems);
        problems.extend(self.gate.iter().flat_map(|gate| gate.problems("/gate")));
        self.option_problems(&mut problems);
        problems
    }

    fn contact_problems(&self, problems: &mut Vec<FieldError>) {
        let is_line = |text: &str, max| {
            !text.trim().is_empty() && text.len() <= max && !text.chars().any(char::is_control)
        };
        if self
            .owner
            .as_ref()
            .is_some_and(|owner| !is_line(owner, 128))
        {
            let detail = "must be a single line of 1 to 128 bytes";
            problems.push(FieldError::new("/owner", detail));
        }
        // Pages and messages link to the runbook, so it must not be a `javascript:` URL or hold a
        // password.
        let is_link = |text: &str| {
            let is_plain = |url: url::Url| {
                matches!(url.scheme(), "https" | "http")
                    && url.username().is_empty()
                    && url.password().is_none()
            };
            is_line(text, 512) && !text.contains(' ') && text.parse().is_ok_and(is_plain)
        };
        if self.runbook.as_ref().is_some_and(|link| !is_link(link)) {
            let detail = "must be an https or http URL of at most 512 bytes, without spaces or a \
                password, such as https://wiki.example.com/docs-mcp";
            problems.push(FieldError::new("/runbook", detail));
        }
    }

    fn range_problems(&self, problems: &mut Vec<FieldError>) {
        let mut check_range = |pointer: &str, period: Period, min: u64, max: u64| {
            let (min, max) = (Duration::from_secs(min), Duration::from_secs(max));
            if period.duration() < min || period.duration() > max {
                let detail =
                    format!("{period} is out of range; it must be between {min:?} and {max:?}");
                problems.push(FieldError::new(pointer, detail));
            }
        };
        check_range("/interval", self.interval, 10, 86_400);
        check_range("/step_timeout", self.step_timeout, 1, 60);
        check_range("/call_timeout", self.timeout(super::Timeout::Call), 1, 120);
        check_range(
            "/total_timeout",
            self.timeout(super::Timeout::Total),
            1,
            300,
        );
        if let Some(idle) = self.idle_stream {
            check_range("/idle_stream", idle, 1, 600);
        }
        if !(1..=64).contains(&self.max_agents) {
            let detail = format!(
                "{} is out of range; it must be between 1 and 64",
                self.max_agents
            );
            problems.push(FieldError::new("/max_agents", detail));
        }
        if let Some(max) = self.max_requests_per_minute
            && !(1..=MAX_REQUESTS_PER_MINUTE).contains(&max)
        {
            let detail = format!(
                "{max} is out of range; it must be between 1 and {MAX_REQUESTS_PER_MINUTE}"
            );
            problems.push(FieldError::new("/max_requests_per_minute", detail));
        }
        let bounds = [
            ("/regions", self.regions.len(), 64),
            ("/calls", self.calls.len(), MAX_CALLS),
            ("/headers", self.headers.len(), 32),
        ];
        for (pointer, count, max) in bounds {
            if count > max {
                problems.push(FieldError::new(
                    pointer,
                    format!("has {count} entries; the limit is {max}"),
                ));
            }
        }
    }

    fn expectation_problems(&self, problems: &mut Vec<FieldError>) {
        let idle = self.idle_stream.map(|idle| idle.duration());
        if idle.is_some_and(|idle| idle >= self.interval.duration()) {
            let detail = "must be shorter than `interval`, because each probe waits for this long";
            problems.push(FieldError::new("/idle_stream", detail));
        }
        problems.extend(self.expect.problems("/expect"));
        problems.extend(self.instance.problems("/instance"));
        self.contract.problems(problems);
        if let Some(health) = &self.health {
            problems.extend(health.problems("/health"));
        }
        for (step, max) in &self.expect.max_step {
            validate_latency_limit(&format!("/expect/max_step/{step}"), *max, problems);
        }
        if let Some(max) = self.expect.max_ttfb {
            validate_latency_limit("/expect/max_ttfb", max, problems);
        }
        if let Some(max) = self.expect.max_total {
            validate_latency_limit("/expect/max_total", max, problems);
        }
    }

    fn header_problems(&self, problems: &mut Vec<FieldError>) {
        for (name, value) in &self.headers {
            let mut problem = |detail: &str| {
                let shown = crate::file::without_value(name);
                let pointer = format!("/headers/{}", crate::text::line(&shown, 40));
                problems.push(FieldError::new(pointer, detail));
            };
            if !crate::header::is_name(name) {
                problem("is not a valid HTTP header name");
            }
            if !crate::header::is_value(value.expose()) {
                problem("the value contains characters that are not allowed in an HTTP header");
            }
            if name.eq_ignore_ascii_case("origin") && !self.expect.origin.is_empty() {
                problem(
                    "conflicts with `expect.origin`, which sends its own Origin headers; \
                     remove one of them",
                );
            }
            if value.expose() == HIDDEN {
                problem("is the redaction marker `(hidden)`; send the real value");
            }
            if crate::header::is_credential(name) && is_placeholder(value.expose()) {
                problem(
                    "looks like a placeholder; replace it with the real credential, or \
                     remove the header",
                );
            }
        }
    }
}

/// Validates the tool calls of a monitor or flow and returns all errors.
#[must_use]
pub fn call_problems(calls: &[CallSpec]) -> Vec<FieldError> {
    let mut problems = Vec::new();
    for (n, call) in calls.iter().enumerate() {
        if call.name.is_empty() || call.name.len() > 128 {
            let detail = "must be 1 to 128 characters long";
            problems.push(FieldError::new(format!("/calls/{n}/name"), detail));
        }
        problems.extend(call.expect.problems(&format!("/calls/{n}/expect")));
        if let Some(max) = call.expect.max {
            validate_latency_limit(&format!("/calls/{n}/expect/max"), max, &mut problems);
        }
    }
    problems.extend(crate::flow::problems(calls));
    problems
}
