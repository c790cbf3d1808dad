//! The failures that an incident keeps, with the server's own responses.

use std::collections::BTreeMap;

use model::report::CallNumber;
use model::{Reason, Step, failure as failure_phrase};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::incidents::Incident;
use crate::{Lenient, Time};

/// An incident with the failures behind it.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, JsonSchema)]
#[non_exhaustive]
pub struct IncidentDetail {
    /// The incident.
    #[serde(flatten)]
    pub incident: Incident,
    /// Up to three distinct failures. The first one matches the incident's reason, if any does.
    #[serde(default)]
    pub failures: Vec<IncidentFailure>,
    /// The current sync and health state of the objects that deploy the first 20 monitors, however
    /// long ago they deployed. Absent if none is known.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub gitops: Vec<crate::gitops::GitOpsState>,
    /// The latest traceroutes of the monitor in `evidence` during its problem. Absent if there are none.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub trace: Option<crate::status::TraceComparison>,
    /// When the incident resolves unless the problem returns. Present only while it is open and no member fails.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub closes_at: Option<Time>,
    /// The facts about the members of an incident about availability, by monitor. Members from earlier releases have none.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub facts: crate::member_facts::FactsByMonitor,
    /// Present instead of `deliveries` if there are some, and the incident includes monitors that
    /// the API key may not see.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub hidden_deliveries: Option<HiddenDeliveries>,
    /// The sorted monitors of each timeline entry that a user wrote for only some members, by the
    /// entry's position. Only the notifier reads this.
    #[serde(skip)]
    pub audiences: BTreeMap<usize, Vec<String>>,
}

/// What a restricted key learns about the deliveries of an incident that it shares with others.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[non_exhaustive]
pub struct HiddenDeliveries {
    /// When a channel first accepted a message about the incident. Null if none has.
    pub delivered_at: Option<Time>,
}

/// A mark that removes an ended incident and its downtime from status pages, reports and SLOs.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[non_exhaustive]
pub struct FalseAlarm {
    /// Why the incident did not affect users.
    pub reason: String,
    /// The person or key that set the mark.
    pub actor: String,
    /// When the mark was set.
    pub at: Time,
}

/// A request to mark an incident as a false alarm.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
#[non_exhaustive]
pub struct NewFalseAlarm {
    /// Why the incident did not affect users, in at most 500 characters. It is not public.
    pub reason: String,
}

impl From<Incident> for IncidentDetail {
    fn from(incident: Incident) -> Self {
        Self {
            incident,
            failures: Vec::new(),
            gitops: Vec::new(),
            trace: None,
            closes_at: None,
            facts: BTreeMap::new(),
            hidden_deliveries: None,
            audiences: BTreeMap::new(),
        }
    }
}

/// What a failed probe found. The texts are untrusted, and their control characters are escaped.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct FailureParts {
    /// What the probe found, which can quote the server. It can be empty.
    pub finding: String,
    /// The server's own words. Absent if there are none.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub quote: String,
    /// Which call failed, if the monitor calls the tool several times.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub call: Option<CallNumber>,
}

/// One failed probe, as an example of one way in which a monitor failed. Text from the target is
/// untrusted. Its control characters are escaped, and the monitor's credentials are removed.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, JsonSchema)]
#[non_exhaustive]
pub struct IncidentFailure {
    /// Name of the monitor.
    pub monitor: String,
    /// When the probe ran.
    pub at: Time,
    /// Name of the agent that ran the probe.
    #[serde(default)]
    pub agent: String,
    /// The address that the probe connected to, or tried to. Absent if it is not known.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub address: Option<std::net::IpAddr>,
    /// The regions from which the monitor failed in this way, sorted.
    #[serde(default)]
    pub regions: Vec<String>,
    /// Reason for the failure.
    pub reason: Lenient<Reason>,
    /// The probe step that failed.
    pub step: Lenient<Step>,
    /// The MCP method of the request, such as `tools/list`. Null if the step has none.
    pub method: Option<String>,
    /// Name of the tool, if a tool call failed.
    pub tool: Option<String>,
    /// The HTTP status. Null if no response arrived.
    pub http_status: Option<u16>,
    /// The code of the JSON-RPC error, if the response was one.
    pub rpc_code: Option<i64>,
    /// The server's ID for the request, from a header such as `x-request-id`.
    pub request_id: Option<String>,
    /// W3C trace ID of the probe. Absent unless the monitor sets `trace_context`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub trace_id: Option<String>,
    /// The server's words in one line of at most 200 characters: the message of an error, or the
    /// title or text of a page. Empty if there are none.
    #[serde(default)]
    pub excerpt: String,
    /// The probe's own description of the failure, in one line.
    #[serde(default)]
    pub detail: String,
    /// The response headers from a fixed list, by lower-case name. Notifications omit them.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub headers: BTreeMap<String, String>,
    /// Up to 4 KiB of the response body. Notifications omit it.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub body: String,
    /// How `body` differs from what the server sent, or why it is absent, such as `shortened`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub body_note: Option<String>,
    /// A shell command that repeats the probe. Environment variables stand for secrets.
    #[serde(default)]
    pub command: String,
}

impl IncidentFailure {
    /// Creates a failure without a response.
    #[must_use]
    pub fn new(monitor: impl Into<String>, at: Time, step: Step, reason: Reason) -> Self {
        Self {
            monitor: monitor.into(),
            at,
            agent: String::new(),
            address: None,
            regions: Vec::new(),
            reason: reason.into(),
            step: step.into(),
            method: step.method().map(str::to_owned),
            tool: None,
            http_status: None,
            rpc_code: None,
            request_id: None,
            trace_id: None,
            excerpt: String::new(),
            detail: String::new(),
            headers: BTreeMap::new(),
            body: String::new(),
            body_note: None,
            command: String::new(),
        }
    }

    /// Returns the status and the error code, such as `HTTP 400, JSON-RPC error -32600`, or `None`
    /// if no response arrived.
    #[must_use]
    pub fn status(&self) -> Option<String> {
        match (self.http_status, self.rpc_code) {
            (None, None) => None,
            (Some(status), None) => Some(format!("HTTP {status}")),
            (None | Some(200..=299), Some(code)) => Some(format!("JSON-RPC error {code}")),
            (Some(status), Some(code)) => Some(format!("HTTP {status}, JSON-RPC error {code}")),
        }
    }

    /// Returns what failed in plain words, such as `HTTP 502 from the gateway on initialize`.
    #[must_use]
    pub fn headline(&self) -> String {
        let mut headline = match self.reason.known() {
            Some(reason) => failure_phrase(*reason, self.http_status, self.step.known().copied()),
            None => self.reason.to_string(),
        };
        let code = self.rpc_code.map(|code| format!("code {code}"));
        let parts: Vec<_> = self.tool.clone().into_iter().chain(code).collect();
        if !parts.is_empty() {
            headline += &format!(" ({})", parts.join(", "));
        }
        headline
    }

    /// Returns the server's words, or else those of the probe.
    #[must_use]
    pub fn words(&self) -> &str {
        if self.excerpt.is_empty() {
            &self.detail
        } else {
            &self.excerpt
        }
    }

    /// Returns the failure without its headers and body.
    #[must_use]
    pub fn brief(&self) -> Self {
        Self {
            headers: BTreeMap::new(),
            body: String::new(),
            body_note: None,
            ..self.clone()
        }
    }
}
