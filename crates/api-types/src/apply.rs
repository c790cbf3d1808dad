//! Batches of changes to monitors, for `POST /api/v1/apply`.

use model::monitor::FieldChange;
use model::{MonitorDefinition, MonitorId};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value};

use crate::monitors::{Load, PutChange};
use crate::{FieldError, Lenient, Problem};

/// Maximum number of monitors that one request applies and prunes together.
pub const MAX_BATCH: usize = 100;

/// Monitors to create, replace and prune: at most 100 in total, and at most 64 KiB.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
#[schemars(rename = "Apply")]
#[non_exhaustive]
pub struct ApplyRequest {
    /// The monitors to create or replace, in order.
    #[serde(default)]
    pub monitors: Vec<ApplyItem>,
    /// Name of the source, such as a repository, that owns the monitors which this request creates.
    /// 1 to 64 letters, digits, `-`, `_` or `.`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(pattern(crate::ID_PATTERN), length(min = 1, max = 64))]
    pub source: Option<String>,
    /// Whether `source` also becomes the owner of the monitors that already exist. Default: false.
    #[serde(default)]
    pub adopt: bool,
    /// Monitors to delete afterwards. A monitor that `source` does not own is left unchanged.
    #[serde(default)]
    pub prune: Vec<MonitorId>,
    /// Whether to report the effect without changing anything. Default: false.
    #[serde(default)]
    pub dry_run: bool,
}

/// One monitor of a batch.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct ApplyItem {
    /// Name of the monitor.
    pub name: MonitorId,
    /// The complete spec. A secret with the value `(hidden)` keeps its stored value, unless the
    /// spec changes where the secret is sent.
    #[schemars(with = "MonitorDefinition")]
    pub spec: Map<String, Value>,
    /// The generation that the monitor must have, or 0 if it must not exist. Default: any.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub if_generation: Option<u64>,
}

/// The effect of a batch. It stops at the first monitor that fails, and the earlier changes remain.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[non_exhaustive]
pub struct ApplyOutcome {
    /// The monitors that were applied, in the order of the request.
    pub monitors: Vec<AppliedMonitor>,
    /// The monitors that were deleted.
    pub pruned: Vec<MonitorId>,
    /// The monitor at which the batch stopped. Null if the whole batch was applied.
    pub failure: Option<ApplyFailure>,
}

/// The effect of a batch on one monitor.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct AppliedMonitor {
    /// Name of the monitor.
    pub id: MonitorId,
    /// Whether the monitor was created, changed or left unchanged.
    pub result: Lenient<PutChange>,
    /// The fields that changed. Empty for a new monitor.
    pub changes: Vec<FieldChange>,
    /// Load that the monitor puts on its target.
    pub load: Option<Load>,
    /// Settings that the current agents cannot satisfy, and other facts that need attention.
    pub warnings: Vec<FieldError>,
}

/// The monitor that stopped a batch.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct ApplyFailure {
    /// Name of the monitor.
    pub id: MonitorId,
    /// The error that a request for this monitor alone would have returned.
    pub problem: Problem,
}
