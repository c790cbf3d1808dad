//! Monitor specs: which target to probe, how to probe it and what to expect.

mod authorization;
mod call;
mod call_secrets;
pub(crate) mod capabilities;
mod certificate;
mod contract;
mod definition;
pub(crate) mod diff;
mod export;
pub(crate) mod gate;
mod id;
mod ignored;
pub(crate) mod limits;
pub(crate) mod load;
mod maintenance;
pub(crate) mod minimal;
mod network;
mod options;
pub(crate) mod policy;
pub(crate) mod secret;
mod stored_secrets;
mod timeouts;
pub(crate) mod url_secrets;
pub(crate) mod usage;
pub(crate) mod validation;
mod warnings;

use load::default_interval;
use std::collections::{BTreeMap, BTreeSet};

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::expect::{Expect, HealthSpec};
use crate::instance::InstanceSpec;
use crate::period::Period;
use crate::{CheckId, ConnectTo, EraPolicy, ListKind, Profile, Severity, TargetUrl};

pub use authorization::{Authorization, Grant};
pub use call::CallSpec;
pub use call_secrets::CallSecret;
pub use contract::{ContractPin, ContractSpec};
pub use definition::MonitorDefinition;
pub use diff::FieldChange;
pub use gate::{ErrorRateSpec, GateSpec, HistoryCheckSpec, PromqlSpec, ThresholdSpec};
pub use id::{LANES, MonitorId, MonitorIdError, SHARDS};
pub use ignored::WarningKind;
pub use maintenance::{WindowSpec, length_problem, reason_problem};
pub use options::{MonitorOptions, PromptSpec};
pub use policy::{OutageRule, PolicySpec, Preset};
pub use secret::Secret;
pub use stored_secrets::restore_secrets;
pub use timeouts::{TOTAL_WITH_CALLS, Timeout};
pub use validation::{FieldError, MAX_REQUESTS_PER_MINUTE, call_problems, is_id, label_problems};
pub(crate) use warnings::is_variable_name;
pub use warnings::metric_label_name;

fn is_default<T: Default + PartialEq>(value: &T) -> bool {
    *value == T::default()
}

const fn default_true() -> bool {
    true
}

/// The configuration of a monitor. Only `url` is required.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
#[schemars(transform = crate::response::describe_capture_field, transform = options::describe)]
pub struct MonitorSpec {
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
}

const fn default_profile() -> Profile {
    Profile::Standard
}

crate::closed_words! {
    /// The IP address family that a probe connects with.
    pub enum AddressFamily ("address family") {
        /// IPv4 and IPv6, like an ordinary client.
        Any = "any",
        /// IPv4 only.
        Ipv4 = "ipv4",
        /// IPv6 only.
        Ipv6 = "ipv6",
    }
}

crate::closed_words! {
    /// The HTTP versions that a probe offers.
    #[derive(Default)]
    pub enum HttpVersions ("HTTP version") {
        /// HTTP/2, falling back to HTTP/1.1.
        #[default]
        Any = "any",
        /// HTTP/1.1 only.
        Http1 = "1.1",
        /// HTTP/3 only.
        Http3 = "3",
    }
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

impl MonitorSpec {
    /// Creates a spec for `url` with default values for all other fields.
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
        }
    }

    /// Returns whether the monitor is paused.
    #[must_use]
    pub const fn is_paused(&self) -> bool {
        matches!(self.paused, Some(true))
    }
}

/// A registered monitor.
#[derive(Debug, Clone, PartialEq, Serialize, JsonSchema)]
pub struct Monitor {
    /// Name of the monitor, which is also its ID.
    pub id: MonitorId,
    /// Version of the spec. It increases whenever the meaning of the spec changes.
    pub generation: u64,
    /// Configuration of the monitor.
    pub spec: MonitorSpec,
}

crate::closed_words! {
    /// The state of a target as seen by the agents in one region.
    pub enum RegionState ("region state") {
        /// All agents that are eligible to vote can reach the target.
        Ok = "ok",
        /// The target violates checks of severity `degrade`, or only some agents can reach it.
        Degraded = "degraded",
        /// All agents that are eligible to vote had two consecutive failed probes.
        Failing = "failing",
        /// The server rejects the region's agents.
        Blocked = "blocked",
        /// No agent is eligible to vote.
        Unknown = "unknown",
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn applies_defaults_and_rejects_invalid_fields() {
        let spec: MonitorSpec = serde_json::from_str(r#"{"url":"https://x/mcp"}"#).unwrap();
        assert_eq!(spec.interval, Period::seconds(60));
        assert_eq!(spec.problems(), []);
        let error =
            serde_json::from_str::<MonitorSpec>(r#"{"url":"https://x/","intervall":"60s"}"#);
        assert!(
            error
                .unwrap_err()
                .to_string()
                .contains("unknown field `intervall`")
        );
        let spec = r#"{"url":"https://x/","interval":"5s","severities":{"rpc.id":"note"}}"#;
        let spec: MonitorSpec = serde_json::from_str(spec).unwrap();
        let pointers: Vec<_> = spec.problems().into_iter().map(|p| p.pointer).collect();
        assert_eq!(pointers, ["/interval", "/severities/rpc.id"]);
        let spec = r#"{"url":"https://x/","headers":{"Origin":"https://a"},
            "expect":{"origin":{"accepted":["https://b"],"refused":["https://b"]}},
            "severities":{"origin.expected":"note"}}"#;
        let spec: MonitorSpec = serde_json::from_str(spec).unwrap();
        let pointers: Vec<_> = spec.problems().into_iter().map(|p| p.pointer).collect();
        assert_eq!(pointers, ["/expect/origin/refused/0", "/headers/Origin"]);
    }
}
