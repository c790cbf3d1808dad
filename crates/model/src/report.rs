//! The report of one probe, shared by the command line, the agent and the API.

mod algorithms;
mod auth;
mod call_number;
mod network;
mod texts;
mod tls;

use std::collections::BTreeMap;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::contract::ContractReport;
use crate::{
    CheckId, Era, ListKind, Outcome, Phase, Reason, Revision, Severity, Step, TargetUrl, Transport,
};

pub use algorithms::{Cryptography, KeyExchange, KeyType, SignatureType};
pub use call_number::CallNumber;
pub use tls::{Certificate, ClassicalCertificate, ClassicalState, ClientCertificate, Tls};

pub use network::{
    AddressReport, Alternative, CertificateFault, Difference, DifferenceKind, Edge, EdgeProvider,
    Http3Report, Overrides, Quic, Resumption, Socket,
};

pub use auth::{Auth, AuthExchange, AuthState, AuthStep, ClientAuthentication, Credential};

/// Version of the report's JSON format. Within a version, fields are only ever added.
pub const SCHEMA_VERSION: u32 = 1;

/// The full results of one probe.
///
/// Fields that end in `_us` are durations in whole microseconds, measured with a monotonic clock.
/// Text from the target is escaped and truncated.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Report {
    /// Version of the report format, currently 1. Within a version, fields are only ever added.
    pub schema_version: u32,
    /// URL of the target.
    pub url: TargetUrl,
    /// Start time of the probe by the agent's wall clock (RFC 3339, UTC). For display only.
    pub started_at: String,
    /// Overall result of the probe.
    pub outcome: Outcome,
    /// One-sentence summary of the result.
    pub summary: String,
    /// Protocol era that the server used. Absent if it was not determined.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub era: Option<Era>,
    /// Negotiated protocol revision. Absent if negotiation did not finish.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub protocol_version: Option<Revision>,
    /// MCP transport that was used. Absent if it was not determined.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub transport: Option<Transport>,
    /// Name and version that the server reported.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub server: Option<ServerInfo>,
    /// Other server names or versions that responded during the same probe, at most 8. This
    /// indicates a rollout with mixed versions.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub more_servers: Vec<ServerInfo>,
    /// Details of the probe's first connection.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub connection: Option<Connection>,
    /// Connections opened after the first one, at most 8.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub more_connections: Vec<Socket>,
    /// CDN edge that responded, according to the response headers.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub edge: Option<Edge>,
    /// Name of the first server instance that responded, taken from the configured header or
    /// JSONPaths. Untrusted and escaped, at most 96 characters.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub instance: Option<String>,
    /// Other instances that responded during the same probe, at most 8.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub more_instances: Vec<String>,
    /// Alternative services that the server advertises in `Alt-Svc` (RFC 7838), at most 8. `h3`
    /// means HTTP/3.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub alt_svc: Vec<Alternative>,
    /// Result of repeating the probe over HTTP/3. Present only if this was requested and the server
    /// advertises HTTP/3.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub http3: Option<Http3Report>,
    /// Results of probing each IP address of the host separately, at most 16. Present only if this
    /// was requested.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub addresses: Vec<AddressReport>,
    /// Differences between the results in `addresses`.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub differences: Vec<Difference>,
    /// Total bytes received on all connections, including HTTP headers and framing but excluding
    /// TLS overhead.
    #[serde(default)]
    pub received_bytes: u64,
    /// Details of the authorization that the server requires, and of any token request.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub auth: Option<Auth>,
    /// Expiry of the credential that was sent.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub credential: Option<Credential>,
    /// Number of tools that the server listed.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub tools: Option<u32>,
    /// The tools of the probe's calls that the server marks as read-only or idempotent.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub idempotent_tools: Vec<String>,
    /// Number of items in each additional list that the probe fetched.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub lists: BTreeMap<ListKind, u32>,
    /// Size of the largest response, in bytes.
    #[serde(default)]
    pub largest_response_bytes: u64,
    /// Fingerprint of the tool list and its differences from a baseline. Absent if the list is
    /// incomplete or this was not requested.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub contract: Option<ContractReport>,
    /// Result of the request to the health endpoint, if one is configured.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub health: Option<HealthReport>,
    /// Delay that the server requested with `Retry-After`, in seconds.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub retry_after_seconds: Option<u64>,
    /// Steps that ran, in order.
    pub steps: Vec<StepReport>,
    /// All checks that could be evaluated, in the order in which `parallax checks` lists them.
    pub checks: Vec<CheckReport>,
    /// Time spent on the target and the network, in microseconds. This is the sum of all phases of
    /// all steps.
    pub total_us: u64,
    /// The prober's own processing time between phases, in microseconds. It is not included in
    /// `total_us`.
    pub own_us: u64,
}

impl Report {
    /// Returns the step that caused the probe to fail. Other steps can fail without failing the
    /// probe, such as a request that tries the other era.
    #[must_use]
    pub fn failed_step(&self) -> Option<&StepReport> {
        let Outcome::Failed(failure) = &self.outcome else {
            return None;
        };
        let failed =
            |step: &&StepReport| step.step == failure.step && step.reason == Some(failure.reason);
        self.steps.iter().find(failed)
    }

    /// Returns the violated checks, most severe first.
    #[must_use]
    pub fn violations(&self) -> Vec<&CheckReport> {
        let mut violated: Vec<_> = self.checks.iter().filter(|check| !check.passed).collect();
        violated.sort_by_key(|check| check.severity);
        violated
    }
}

/// The name and version that a server reports. Both are untrusted and escaped, at most 128
/// characters each.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize, JsonSchema)]
pub struct ServerInfo {
    /// Value of `serverInfo.name`.
    pub name: String,
    /// Value of `serverInfo.version`. Some servers leave it empty.
    pub version: String,
}

/// Details of the first connection of a probe.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize, JsonSchema)]
pub struct Connection {
    /// Connection settings that override the URL.
    #[serde(default, skip_serializing_if = "Overrides::is_empty")]
    pub overrides: Overrides,
    /// Proxy that the connection used, as `host:port`. With a proxy, `address` and `resolved` refer
    /// to the proxy, the `dns` and `connect` phases last until the tunnel is open, and all timings
    /// include the proxy.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub proxy: Option<String>,
    /// Remote address of the connection, as `ip:port`.
    pub address: String,
    /// Addresses that the resolver returned, with those that the address policy allows first. Empty
    /// if the host is an IP address.
    pub resolved: Vec<String>,
    /// Source of the addresses: name servers as `ip:port`, or `hosts file`. Empty if no lookup was
    /// made.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub resolver: Vec<String>,
    /// Smallest TTL among the DNS answers, in seconds.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub ttl_seconds: Option<u32>,
    /// The kernel's smoothed round-trip time after the handshake (`TCP_INFO`), in microseconds.
    /// Absent if a proxy was used.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub kernel_rtt_us: Option<u64>,
    /// Smallest round-trip time that the kernel measured until the last byte was read, in
    /// microseconds. This is the network's share of the `wait` phase on a reused connection.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub kernel_min_rtt_us: Option<u64>,
    /// Number of TCP segments that the prober retransmitted on this connection, including SYNs.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub retransmits: Option<u32>,
    /// HTTP version: `1.1`, `2` or `3`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub http_version: Option<String>,
    /// QUIC statistics. Present only for HTTP/3.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub quic: Option<Quic>,
    /// Details of the TLS handshake.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub tls: Option<Tls>,
}

impl StepReport {
    /// Creates the report of a step that sent no request.
    #[must_use]
    pub const fn unsent(step: Step) -> Self {
        Self {
            quote: None,
            call: None,
            step,
            tool: None,
            phases_us: BTreeMap::new(),
            total_us: 0,
            warm: true,
            exchanges: 0,
            untimed_exchanges: 0,
            http_status: None,
            content_type: None,
            rpc_code: None,
            failed_phase: None,
            reason: None,
            detail: None,
        }
    }
}

/// The result of the request to a plain HTTP health endpoint.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct HealthReport {
    /// URL of the health endpoint.
    pub url: TargetUrl,
    /// Whether the response met the expectations.
    pub passed: bool,
    /// HTTP status. Absent if there was no response.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub http_status: Option<u16>,
    /// Reason why there was no response.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub reason: Option<Reason>,
    /// Description of the problem, escaped.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub detail: Option<String>,
    /// Delay that the endpoint requested when it rejected the probe, in seconds.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub retry_after_seconds: Option<u64>,
    /// Name of the instance that responded, taken from the configured JSONPath. Untrusted and
    /// escaped.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub instance: Option<String>,
    /// Duration of each phase that ran, in microseconds. The values add up to `total_us`.
    pub phases_us: BTreeMap<Phase, u64>,
    /// Duration of the request, in microseconds. It is not included in any step or in the probe's
    /// totals.
    pub total_us: u64,
}

/// The result of one step of a probe.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct StepReport {
    /// Name of the step.
    pub step: Step,
    /// Name of the tool, if the step is a tool call.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub tool: Option<String>,
    /// Duration of each phase that ran, in microseconds. The values add up to `total_us`.
    pub phases_us: BTreeMap<Phase, u64>,
    /// Duration of the step, in microseconds.
    pub total_us: u64,
    /// Whether the step reused a connection that an earlier step opened.
    pub warm: bool,
    /// Number of HTTP requests in the step. Pagination or a retry with another version increases
    /// it.
    pub exchanges: u32,
    /// How many of them add nothing to the step's time, because the probe went on without a response.
    /// That can be the `GET` stream.
    #[serde(default, skip_serializing_if = "crate::monitor::is_default")]
    pub untimed_exchanges: u32,
    /// HTTP status of the last response.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub http_status: Option<u16>,
    /// Media type of the last response.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub content_type: Option<String>,
    /// JSON-RPC error code, if the response was an error.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub rpc_code: Option<i64>,
    /// Phase in which the step failed. Absent if it succeeded.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub failed_phase: Option<Phase>,
    /// Reason why the step failed. Absent if it succeeded.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub reason: Option<Reason>,
    /// Short description of the response. Untrusted text is escaped.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub detail: Option<String>,
    /// The server's own words, if its response failed the probe. Untrusted text is escaped.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub quote: Option<String>,
    /// Which call this is, if the probe calls the tool several times.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub call: Option<CallNumber>,
}

/// The result of one check.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct CheckReport {
    /// ID of the check.
    pub id: CheckId,
    /// Whether the check passed.
    pub passed: bool,
    /// Severity of the check in this probe, after applying overrides.
    pub severity: Severity,
    /// Source of the requirement, such as a section of the MCP specification or an RFC.
    pub source: String,
    /// Description of the violation. Untrusted text is escaped.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub detail: Option<String>,
}
