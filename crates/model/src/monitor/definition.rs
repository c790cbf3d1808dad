//! The fields of a monitor, and their defaults.

use std::collections::{BTreeMap, BTreeSet};

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::load::default_interval;
use super::{
    AddressFamily, Authorization, CallSpec, ContractSpec, GateSpec, HttpVersions, MonitorId,
    PolicySpec, PromptSpec, Secret, WarningKind, WindowSpec, default_true, is_default,
};
use crate::expect::{Expect, HealthSpec};
use crate::instance::InstanceSpec;
use crate::period::Period;
use crate::{Application, CheckId, ConnectTo, EraPolicy, ListKind, Profile, Severity, TargetUrl};

/// The configuration of a monitor. Only `url` is required.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, expecting = "a map of a monitor's fields")]
#[schemars(rename = "MonitorSpec", transform = crate::response::describe_capture_field)]
pub struct MonitorDefinition {
    /// URL of the MCP endpoint, using `https` or `http`.
    pub url: TargetUrl,
    /// Protocol era to use: `modern` (2026-07-28 and later), `legacy`, or `auto` to detect it.
    /// Default: `auto`.
    #[serde(default = "default_era")]
    pub era: EraPolicy,
    /// Time between probes from each agent, 10 s to 24 h. Default: 1 min.
    #[serde(default = "default_interval")]
    pub interval: Period,
    /// Regions to probe from, at most 64. Default: all regions.
    #[serde(default)]
    pub regions: Vec<String>,
    /// Only agents that have all of these labels probe the target. Default: all agents.
    #[serde(default)]
    pub agent_labels: BTreeMap<String, String>,
    /// Tool calls that every probe makes once each, after listing the tools, at most 16.
    #[serde(default)]
    pub calls: Vec<CallSpec>,
    /// Lists to fetch in addition to the tool list, if the server advertises them.
    #[serde(default)]
    pub lists: BTreeSet<ListKind>,
    /// Whether each probe subscribes to change notifications and waits for the acknowledgement.
    /// Modern era only. Default: false.
    #[serde(default)]
    pub subscribe: bool,
    /// How long each probe keeps an idle stream open, to detect intermediaries that close it (check
    /// `sse.idle`). 1 s to 10 min, and shorter than `interval`. Default: disabled.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub idle_stream: Option<Period>,
    /// Set of checks to run. `strict` also sends about ten deliberately invalid requests. Default:
    /// `standard`.
    #[serde(default = "default_profile")]
    pub profile: Profile,
    /// Plain HTTP health endpoint to request with each probe, and its expected response.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub health: Option<HealthSpec>,
    /// Expectations of the target in addition to protocol conformance.
    #[serde(default)]
    pub expect: Expect,
    /// Where to find the name of the server instance that responded.
    #[serde(default, skip_serializing_if = "InstanceSpec::is_empty")]
    pub instance: InstanceSpec,
    /// Settings for detecting changes to the server's tool list.
    #[serde(default)]
    pub contract: ContractSpec,
    /// Timeout for each step, 1 s to 60 s. Default: 10 s.
    #[serde(default = "default_step_timeout")]
    pub step_timeout: Period,
    /// Timeout for each tool call, 1 s to 120 s. Default: 60 s, as long as MCP clients wait.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(with = "Period")]
    pub call_timeout: Option<Period>,
    /// Timeout for the whole probe, including its calls, 1 s to 5 min. Default: 90 s with `calls`,
    /// otherwise 30 s.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(with = "Period")]
    pub total_timeout: Option<Period>,
    /// Headers to send with every request, at most 32. The values are write-only.
    #[serde(default)]
    pub headers: BTreeMap<String, Secret>,
    /// OAuth settings for obtaining access tokens. Agents receive only the access tokens, never
    /// these secrets.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub authorization: Option<Authorization>,
    /// Expiry time of the monitor's credential (RFC 3339). Set it if Parallax cannot read the
    /// expiry from the credential itself.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub credential_expires_at: Option<String>,
    /// Severity overrides by check ID. Checks that default to `fail` cannot be lowered, except for
    /// those of the monitor's own expectations.
    #[serde(default)]
    pub severities: BTreeMap<CheckId, Severity>,
    /// Maximum number of agents that probe the target, 1 to 64. Default: 10.
    #[serde(default = "default_max_agents")]
    pub max_agents: u32,
    /// Maximum number of scheduled requests per minute from all agents together, 1 to 1,000,000. If
    /// probing at `interval` would exceed it, the monitor is probed less often. The coordinator
    /// also has a limit per origin, and the lower limit applies.
    #[serde(default)]
    pub max_requests_per_minute: Option<u32>,
    /// Whether the extra probes that confirm a failure repeat idempotent tool calls. Default: true.
    #[serde(default = "default_true")]
    pub confirm_calls: bool,
    /// Whether an outage can be declared when the agents' self-tests reached too few canaries to
    /// confirm that their own networks work. Default: false.
    #[serde(default)]
    pub accept_weak: bool,
    /// Settings that control when an outage is declared.
    #[serde(default, skip_serializing_if = "is_default")]
    pub policy: PolicySpec,
    /// Planned maintenance windows, at most 16. During a window, the verdict is `maintenance` and
    /// the monitor does not page.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub maintenance: Vec<WindowSpec>,
    /// Name of another monitor that probes the same server from inside its network. The status then
    /// shows whether the server or its public entry point is failing.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub twin: Option<MonitorId>,
    /// Hosting provider of the target, which agent self-tests use to group targets. 1 to 64
    /// letters, digits, `-`, `_` or `.`. Default: derived from the URL's host.
    #[serde(default)]
    pub hosting: Option<String>,
    /// Rules that redirect connections to another address, in the form `HOST:PORT:ADDRESS[:PORT]`,
    /// at most 16. The first matching rule applies. Certificate verification and the `Host` header
    /// still use the URL, and each agent's address policy still applies.
    #[serde(default)]
    pub connect_to: Vec<ConnectTo>,
    /// TLS server name to send and to verify the certificate against. Default: the URL's host.
    #[serde(default)]
    pub sni: Option<String>,
    /// Value of the `Host` header (`:authority` in HTTP/2). Default: the URL's host and port.
    #[serde(default)]
    pub host_header: Option<String>,
    /// CA certificates to trust for this target in addition to those that the agents trust. PEM, at
    /// most 16 KiB.
    #[serde(default)]
    pub ca: Option<String>,
    /// Client certificate for mutual TLS, followed by any intermediate certificates. PEM, at most
    /// 16 KiB. Requires `client_key`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub client_cert: Option<String>,
    /// Private key of `client_cert`. PEM, at most 16 KiB, write-only.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub client_key: Option<Secret>,
    /// IP address family to connect with. Default: `any`.
    #[serde(default = "default_family")]
    pub family: AddressFamily,
    /// HTTP versions to offer: `1.1`, `3`, or `any` for HTTP/2 and HTTP/1.1. Default: `any`.
    #[serde(default)]
    pub http: HttpVersions,
    /// Whether to repeat each probe over HTTP/3 if the server advertises it in `Alt-Svc`. This
    /// about doubles the load on the target. Default: false.
    #[serde(default)]
    pub alt_svc: bool,
    /// Whether requests carry W3C trace context in `_meta`, so that the server's spans become part
    /// of the probe's trace. Default: false.
    #[serde(default, skip_serializing_if = "is_default")]
    pub trace_context: bool,
    /// Free-form labels for users and dashboards, at most 32. Names and values are limited to 128
    /// bytes each.
    #[serde(default)]
    pub labels: BTreeMap<String, String>,
    /// Whether the monitor is paused. A paused monitor is not probed and raises no alerts. If
    /// omitted, the monitor runs unless it was paused by command. `false` also ends such a pause.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub paused: Option<bool>,
    /// The team or person to contact, which every notification shows. One line of at most 128
    /// bytes.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub owner: Option<String>,
    /// `https` or `http` URL of the runbook, which every notification links to. At most 512 bytes.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub runbook: Option<String>,
    /// Default rules for the deploy gates of this monitor.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub gate: Option<Box<GateSpec>>,
    /// The name that people see in the web UI and in messages: one line of at most 100 characters.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub display_name: Option<String>,
    /// Whether probes check that a new user can begin a login. With true and no credential, a 401 is
    /// the expected answer. Default: a monitor without a credential fails if a login that has worked fails.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(with = "bool")]
    pub login_check: Option<bool>,
    /// Whether every refusal of a monitor that has worked is critical, including a rejected
    /// credential, a bot challenge and a rate limit. Default: false.
    #[serde(default, skip_serializing_if = "is_default")]
    pub page_on_refusal: bool,
    /// Whether a tool's result that is plainly an error fails the probe, although it does not set
    /// `isError`. With false, it only warns. Default: it fails the probe once the call has worked.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(with = "bool")]
    pub fail_on_error_result: Option<bool>,
    /// Applications that must accept the tool list. A known problem in one of them, or hidden text,
    /// degrades the monitor. `claude` also applies the network rules of Claude's connectors.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub required_clients: BTreeSet<Application>,
    /// The monitor is degraded if its tools are estimated to take more tokens than this.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub max_tool_tokens: Option<u32>,
    /// URIs of resources that every probe reads, at most 8.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub read_resources: Vec<String>,
    /// Prompts that every probe gets, at most 8.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub get_prompts: Vec<PromptSpec>,
    /// Whether agents also check the target's addresses that probes do not use. Default: true.
    #[serde(default = "default_true", skip_serializing_if = "bool::clone")]
    pub address_checks: bool,
    /// Whether agents check the widgets (MCP Apps) that the tools name. A broken widget causes a
    /// warning. Default: false.
    #[serde(default, skip_serializing_if = "is_default")]
    pub widgets: bool,
    /// Kinds of warning that open no incident. The status still shows their findings, and a critical
    /// problem is never ignored. `error_results` also keeps such results from failing the probe.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub ignore_warnings: BTreeSet<WarningKind>,
    /// Names of tools whose changes do not warn, at most 64. `*` matches any text, as in `beta_*`.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub ignore_tools: Vec<String>,
    /// Whether a change to the server's instructions counts as cosmetic, so that it does not warn.
    /// New hidden text in them still warns. Default: false.
    #[serde(default, skip_serializing_if = "is_default")]
    pub ignore_instructions: bool,
    /// Whether requests also carry `traceparent` as an HTTP header, so that a proxy's spans become
    /// part of the probe's trace. It requires `trace_context`. Default: false.
    #[serde(default, skip_serializing_if = "is_default")]
    pub trace_header: bool,
}

const fn default_profile() -> Profile {
    Profile::Standard
}

const fn default_family() -> AddressFamily {
    AddressFamily::Any
}

const fn default_max_agents() -> u32 {
    10
}

const fn default_era() -> EraPolicy {
    EraPolicy::Auto
}

const fn default_step_timeout() -> Period {
    Period::seconds(10)
}

impl MonitorDefinition {
    /// Creates a definition for `url` with default values for all other fields.
    #[must_use]
    pub fn new(url: TargetUrl) -> Self {
        Self {
            url,
            era: default_era(),
            interval: default_interval(),
            regions: Vec::new(),
            agent_labels: BTreeMap::new(),
            calls: Vec::new(),
            lists: BTreeSet::new(),
            subscribe: false,
            idle_stream: None,
            profile: Profile::Standard,
            health: None,
            expect: Expect::default(),
            instance: InstanceSpec::default(),
            contract: ContractSpec::default(),
            step_timeout: default_step_timeout(),
            call_timeout: None,
            total_timeout: None,
            headers: BTreeMap::new(),
            authorization: None,
            credential_expires_at: None,
            severities: BTreeMap::new(),
            max_agents: default_max_agents(),
            max_requests_per_minute: None,
            confirm_calls: default_true(),
            accept_weak: false,
            policy: PolicySpec::default(),
            maintenance: Vec::new(),
            twin: None,
            hosting: None,
            connect_to: Vec::new(),
            sni: None,
            host_header: None,
            ca: None,
            client_cert: None,
            client_key: None,
            family: default_family(),
            http: HttpVersions::default(),
            alt_svc: false,
            trace_context: false,
            labels: BTreeMap::new(),
            paused: None,
            owner: None,
            runbook: None,
            gate: None,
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

    /// Returns whether the monitor is paused.
    #[must_use]
    pub const fn is_paused(&self) -> bool {
        matches!(self.paused, Some(true))
    }
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;
    use crate::Usage;

    #[test]
    fn json_is_flat_and_rejects_unknown_fields() {
        let json =
            json!({ "url": "https://x/mcp", "interval": "2m", "headers": { "a": "s3cret" } });
        let definition: MonitorDefinition = serde_json::from_value(json.clone()).unwrap();
        assert_eq!(Value::Object(definition.written()), json);
        assert_eq!(json!(definition)["headers"]["a"], "(hidden)");
        let typo = json!({ "url": "https://x/mcp", "intervall": "2m" });
        let error = serde_json::from_value::<MonitorDefinition>(typo).unwrap_err();
        assert!(error.to_string().contains("unknown field `intervall`"));
    }

    #[test]
    fn options_are_read_and_reported_like_other_fields() {
        let read = |name: &str, value: Value| {
            crate::fields::read::<MonitorDefinition>(json!({ "url": "https://x/", name: value }))
        };
        let on = read("page_on_refusal", json!("true")).unwrap();
        assert_eq!(
            json!(on.written()),
            json!({ "url": "https://x/", "page_on_refusal": true })
        );
        let off = read("page_on_refusal", json!(false)).unwrap();
        assert_eq!(json!(off).get("page_on_refusal"), None);
        assert_eq!(on.changes_from(&off)[0].pointer, "/page_on_refusal");
        let error = read("page_on_refusal", json!("often")).unwrap_err();
        assert_eq!(error.pointer(), "/page_on_refusal");
        assert!(error.detail().contains("true"), "{error}");
        let error = read("page_on_refusl", json!(true)).unwrap_err();
        assert!(error.detail().contains("page_on_refusal"), "{error}");
    }

    #[test]
    fn omitted_fields_exclude_defaults_and_the_schedule() {
        let json = json!({ "url": "https://x/", "interval": "2m", "http": "3", "alt_svc": false });
        let definition: MonitorDefinition = serde_json::from_value(json).unwrap();
        assert_eq!(Usage::OnDemand.omitted(&definition), ["http"]);
        assert!(Usage::Local.omitted(&definition).is_empty());
    }
}
