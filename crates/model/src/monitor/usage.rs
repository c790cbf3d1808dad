//! Declares where each field of a monitor applies.

use Role::{Bookkeeping, Probing};
use Usage::{Exporter, Local, OnDemand};

use super::MonitorDefinition;

/// A way in which a [`MonitorDefinition`] is used to probe a target.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Usage {
    /// A registered monitor, which agents probe on a schedule. Every field applies.
    Schedule,
    /// One probe from selected agents, through `POST /api/v1/probes`.
    OnDemand,
    /// A module of an agent's `/probe` endpoint.
    Exporter,
    /// One probe from the host of the command line.
    Local,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Role {
    /// The field can change a probe's requests or its result.
    Probing,
    /// The field decides when and from where a target is probed, or what follows from the results.
    Bookkeeping,
}

const EVERYWHERE: &[Usage] = &[OnDemand, Exporter, Local];

/// Each field, with its role and where it applies in addition to the schedule.
const FIELDS: &[(&str, Role, &[Usage])] = &[
    // Each request to the exporter names its own target.
    ("url", Probing, &[OnDemand, Local]),
    ("era", Probing, EVERYWHERE),
    ("calls", Probing, EVERYWHERE),
    ("lists", Probing, EVERYWHERE),
    ("subscribe", Probing, EVERYWHERE),
    // A scrape cannot take minutes.
    ("idle_stream", Probing, &[OnDemand, Local]),
    ("profile", Probing, EVERYWHERE),
    // A module serves many targets, which do not share a health endpoint.
    ("health", Probing, &[OnDemand, Local]),
    ("expect", Probing, EVERYWHERE),
    ("instance", Probing, &[Local]),
    ("contract", Probing, &[]),
    ("step_timeout", Probing, EVERYWHERE),
    ("call_timeout", Probing, EVERYWHERE),
    ("total_timeout", Probing, EVERYWHERE),
    ("headers", Probing, EVERYWHERE),
    // The coordinator obtains the tokens, and may be the only one that can use a refresh token.
    ("authorization", Probing, &[]),
    ("severities", Probing, EVERYWHERE),
    ("connect_to", Probing, EVERYWHERE),
    ("sni", Probing, EVERYWHERE),
    ("host_header", Probing, EVERYWHERE),
    ("ca", Probing, EVERYWHERE),
    ("client_cert", Probing, &[Local]),
    ("client_key", Probing, &[Local]),
    ("family", Probing, EVERYWHERE),
    ("http", Probing, &[Exporter, Local]),
    ("alt_svc", Probing, &[Exporter, Local]),
    ("trace_context", Probing, &[]),
    ("trace_header", Probing, &[]),
    ("login_check", Probing, &[OnDemand, Local]),
    ("read_resources", Probing, &[OnDemand, Local]),
    ("get_prompts", Probing, &[OnDemand, Local]),
    ("fail_on_error_result", Probing, &[OnDemand, Local]),
    ("widgets", Probing, &[Local]),
    // Agents do not review tool lists.
    ("required_clients", Bookkeeping, &[Local]),
    ("max_tool_tokens", Bookkeeping, &[Local]),
    ("regions", Bookkeeping, &[OnDemand]),
    ("agent_labels", Bookkeeping, &[OnDemand]),
    ("max_requests_per_minute", Bookkeeping, &[Exporter]),
    // Address checks do not change a probe, so an agent that cannot run them is still assigned.
    ("address_checks", Bookkeeping, &[]),
    ("interval", Bookkeeping, &[]),
    ("max_agents", Bookkeeping, &[]),
    ("credential_expires_at", Bookkeeping, &[]),
    ("confirm_calls", Bookkeeping, &[]),
    ("accept_weak", Bookkeeping, &[]),
    ("policy", Bookkeeping, &[]),
    ("maintenance", Bookkeeping, &[]),
    ("twin", Bookkeeping, &[]),
    ("hosting", Bookkeeping, &[]),
    ("labels", Bookkeeping, &[]),
    ("paused", Bookkeeping, &[]),
    ("display_name", Bookkeeping, &[]),
    ("owner", Bookkeeping, &[]),
    ("runbook", Bookkeeping, &[]),
    ("gate", Bookkeeping, &[]),
    ("page_on_refusal", Bookkeeping, &[]),
    ("ignore_warnings", Bookkeeping, &[]),
    ("ignore_tools", Bookkeeping, &[]),
    ("ignore_instructions", Bookkeeping, &[]),
    ("capture_response", Bookkeeping, &[]),
];

impl Usage {
    /// Returns the names of the fields that apply here.
    pub fn fields(self) -> impl Iterator<Item = &'static str> {
        let applies = move |usages: &[Self]| self == Self::Schedule || usages.contains(&self);
        let rows = FIELDS.iter().filter(move |(.., usages)| applies(usages));
        rows.map(|(name, ..)| *name)
    }

    /// Returns the fields of `definition` that are set and can change a probe's result, but that do
    /// not apply here. A caller that leaves them out must report them to the user.
    #[must_use]
    pub fn omitted(self, definition: &MonitorDefinition) -> Vec<String> {
        let set = definition.written().into_iter().map(|(name, _)| name);
        set.filter(|name| affects_result(name) && !self.accepts(name))
            .collect()
    }

    /// Returns whether `field` applies here.
    #[must_use]
    pub fn accepts(self, field: &str) -> bool {
        self.fields().any(|name| name == field)
    }
}

/// Returns whether `field` can change a probe's requests or its result.
#[must_use]
pub fn affects_result(field: &str) -> bool {
    let mut rows = FIELDS.iter();
    rows.any(|(name, role, _)| *name == field && *role == Probing)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::MonitorDefinition;

    #[test]
    fn every_field_of_the_schema_has_one_row() {
        let mut settings = schemars::generate::SchemaSettings::default();
        settings.inline_subschemas = true;
        let schema = settings
            .into_generator()
            .into_root_schema_for::<MonitorDefinition>();
        let schema = schema.to_value();
        let properties = schema["properties"].as_object().unwrap();
        let mut in_schema: Vec<&str> = properties.keys().map(String::as_str).collect();
        let mut rows: Vec<&str> = Usage::Schedule.fields().collect();
        in_schema.sort_unstable();
        rows.sort_unstable();
        assert_eq!(rows, in_schema, "give each field one row in `FIELDS`");
    }
}
