//! Monitors and the load that they put on their targets.
//!
//! The body of `PUT /api/v1/monitors/{id}` is a [`MonitorDefinition`]. Serializing that type redacts its
//! secrets, so a client that sends secrets must add them to the JSON itself.

use model::monitor::{Grant, Timeout};
use model::{MonitorDefinition, MonitorId, Period};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value};

use crate::{FieldError, Lenient};

/// The registered monitors that match the request.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct MonitorList {
    /// The monitors, sorted by name.
    pub monitors: Vec<Monitor>,
    /// The `cursor` of the next page. Absent on the last page, and if the request had no `limit`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub next_cursor: Option<String>,
}

/// A registered monitor.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct Monitor {
    /// Name of the monitor, which is also its ID.
    pub id: MonitorId,
    /// Version of the spec. It increases whenever the meaning of the spec changes.
    pub generation: u64,
    /// Configuration of the monitor, with secrets redacted.
    pub spec: Lenient<MonitorDefinition>,
    /// The timeouts that are not set. `spec` shows their defaults, and sending those back in the
    /// same form leaves them unset.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub default_timeouts: Vec<Lenient<Timeout>>,
    /// Where the monitor is defined.
    pub managed_by: Lenient<ManagedBy>,
    /// Name of the source that owns the monitor and may prune it. Absent if it has none.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub source: Option<String>,
    /// Whether the monitor is paused. Absent if it is not.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub paused: bool,
    /// Load that the monitor puts on its target, or would in a dry run. Absent in lists.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub load: Option<Load>,
    /// Settings that the current agents cannot satisfy, each with a suggested fix.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub warnings: Vec<FieldError>,
    /// What the request would have done. Present only in a dry run.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub dry_run: Option<Lenient<PutChange>>,
}

impl Monitor {
    /// Returns the spec without the timeouts that follow their defaults, or `None` if it has fields
    /// that this version does not know.
    #[must_use]
    pub fn definition(&self) -> Option<MonitorDefinition> {
        let mut definition = self.spec.known()?.clone();
        for timeout in &self.default_timeouts {
            if let Lenient::Known(timeout) = timeout {
                definition.set_timeout(*timeout, None);
            }
        }
        Some(definition)
    }

    /// Returns the target's URL, even if the spec has fields that this version does not know.
    #[must_use]
    pub fn url(&self) -> Option<String> {
        match &self.spec {
            Lenient::Known(spec) => Some(spec.url.to_string()),
            Lenient::Unknown(spec) => spec["url"].as_str().map(str::to_owned),
        }
    }

    /// Returns the monitor's OAuth grant, even if the spec has fields that this version does not
    /// know. Returns `None` if the monitor does not use OAuth.
    #[must_use]
    pub fn grant(&self) -> Option<Lenient<Grant>> {
        match &self.spec {
            Lenient::Known(spec) => Some(spec.authorization.as_ref()?.grant.into()),
            Lenient::Unknown(spec) => {
                Lenient::deserialize(spec.pointer("/authorization/grant")?).ok()
            }
        }
    }
}

/// Where a monitor is defined.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
pub enum ManagedBy {
    /// It was registered through the API.
    Api,
    /// It is defined in a file in the coordinator's monitors directory.
    File,
}

/// The effect of creating or replacing a monitor.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
pub enum PutChange {
    /// The monitor did not exist before.
    Created,
    /// The new spec differs in meaning from the previous one.
    Changed,
    /// The new spec is equivalent to the previous one.
    Unchanged,
}

/// The load that a monitor's scheduled probes put on its target. Confirmation probes add to it,
/// within their own budget.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct Load {
    /// Requests per minute from all of the monitor's agents.
    pub requests_per_minute: f64,
    /// Number of agents assigned to the monitor.
    pub agents: u32,
    /// Number of requests in one probe of a working server.
    pub requests_per_probe: u32,
    /// Requests per minute from all monitors whose targets have the same origin.
    pub origin_requests_per_minute: f64,
    /// Limit in requests per minute: the lower of the monitor's own limit and the limit for its
    /// origin.
    pub cap: u32,
    /// How the monitor is throttled to stay within `cap`. Null if it is probed at its configured
    /// interval.
    pub thinned: Option<Throttling>,
}

/// The longer probe interval of a throttled monitor.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "Thinned")]
pub struct Throttling {
    /// Interval at which each agent probes.
    pub interval: Period,
    /// Interval at which each agent would probe without throttling.
    pub from: Period,
}

/// A monitor's spec and, optionally, its name.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "Monitor")]
pub struct MonitorRequest {
    /// Name of the monitor. Default: a name derived from the URL.
    #[serde(default)]
    #[schemars(with = "Option<MonitorId>")]
    pub name: Option<String>,
    /// The fields of a `MonitorDefinition`. They stay JSON so that errors can name the invalid field.
    #[serde(flatten)]
    #[schemars(with = "MonitorDefinition")]
    pub spec: Map<String, Value>,
}
