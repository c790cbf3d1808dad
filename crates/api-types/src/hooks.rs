//! The requests that Flagger, Argo CD and Flux send. Unknown fields are ignored, because the
//! controllers add fields in new releases.

use model::{MonitorId, Period, deserialize_warmup};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::deploys::Deploy;
use crate::gates::Gate;
use crate::{Lenient, Time};

/// The payload of a Flagger webhook.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, JsonSchema)]
#[schemars(extend("additionalProperties" = true))]
pub struct FlaggerHook {
    /// Name of the Canary.
    pub name: String,
    /// Namespace of the Canary.
    pub namespace: String,
    /// Phase of the Canary. Only `finish` reads it, and acts on `Succeeded` and `Failed`.
    #[serde(default)]
    pub phase: Option<String>,
    /// Hash of the revision that is being rolled out.
    pub checksum: String,
    /// The `metadata` of the webhook in the Canary.
    pub metadata: FlaggerMetadata,
}

/// The settings in a Flagger webhook's `metadata`. It also holds the API key as `token`, unless the
/// request has an `Authorization` header. Only `start` uses the fields other than `monitor`.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, JsonSchema)]
#[schemars(extend("additionalProperties" = true))]
pub struct FlaggerMetadata {
    /// The monitor to gate.
    pub monitor: MonitorId,
    /// The version that is being rolled out. Default: `expect_version`, or else the checksum.
    #[serde(default)]
    pub version: Option<String>,
    /// The version that the server must report before the gate promotes.
    #[serde(default)]
    pub expect_version: Option<String>,
    /// Time at the start in which results are ignored.
    #[serde(default, deserialize_with = "deserialize_warmup")]
    pub warmup: Option<Period>,
    /// Minimum time to observe after the warm-up before promoting.
    #[serde(default, rename = "for")]
    pub observe: Option<Period>,
    /// Time after the warm-up at which an undecided gate becomes inconclusive.
    #[serde(default)]
    pub timeout: Option<Period>,
    /// Time between probes from each agent while the gate runs.
    #[serde(default)]
    pub interval: Option<Period>,
    /// The monitor that supplies the normal latency.
    #[serde(default)]
    pub baseline: Option<MonitorId>,
    /// A probe is slow if it takes longer than this.
    #[serde(default)]
    pub max_p95: Option<Period>,
    /// The gate's `p95_factor` as a string, such as `1.5`.
    #[serde(default)]
    pub p95_factor: Option<String>,
}

/// The state of an Argo CD application. Each field names its source in the Application.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, JsonSchema)]
#[schemars(extend("additionalProperties" = true))]
pub struct ArgoCdHook {
    /// `metadata.name`.
    pub app: String,
    /// `status.operationState.syncResult.revision`.
    #[serde(default)]
    pub revision: Option<String>,
    /// `status.operationState.syncResult.revisions`, for an application with several sources.
    #[serde(default)]
    pub revisions: Option<Vec<String>>,
    /// `status.operationState.phase`.
    #[serde(default)]
    pub phase: Option<String>,
    /// `status.operationState.startedAt`, which becomes the time of a new deploy. Default: now.
    #[serde(default)]
    pub started_at: Option<Time>,
    /// `status.sync.status`.
    #[serde(default)]
    pub sync: Option<String>,
    /// `status.health.status`.
    #[serde(default)]
    pub health: Option<String>,
    /// The version that was deployed. Default: the revision.
    #[serde(default)]
    pub version: Option<String>,
    /// An HTTP or HTTPS link to the application. Any other text is ignored.
    #[serde(default)]
    pub url: Option<String>,
}

/// The state of an Argo CD application. Each field names its source in the Application.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "ArgoCdHook", extend("additionalProperties" = true))]
#[non_exhaustive]
pub struct ArgoCdReport {
    /// The application and its latest sync.
    #[serde(flatten)]
    pub hook: ArgoCdHook,
    /// `status.operationState.operation.initiatedBy.automated`.
    #[serde(default)]
    pub automated: Option<bool>,
    /// `status.operationState.operation.sync.resources`. An automated sync lists resources only if
    /// it corrects their drift.
    #[serde(default)]
    pub resources: Option<Vec<serde_json::Value>>,
}

/// An event from a Flux `generic` Provider.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "FluxHook", extend("additionalProperties" = true))]
#[non_exhaustive]
pub struct FluxEvent {
    /// The object, the cause and the revision.
    #[serde(flatten)]
    pub hook: FluxHook,
    /// The text of the event. It lists the resources that a Kustomization has changed.
    #[serde(default)]
    pub message: Option<String>,
    /// When the event happened, in RFC 3339 format. It orders events that arrive late.
    #[serde(default)]
    pub timestamp: Option<String>,
}

/// An event from a Flux `generic` Provider.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
#[schemars(extend("additionalProperties" = true))]
pub struct FluxHook {
    /// The object that was reconciled.
    pub involved_object: FluxObject,
    /// `info` or `error`.
    pub severity: String,
    /// The cause of the event, such as `ReconciliationSucceeded`.
    pub reason: String,
    /// Holds the revision as `revision` or `GROUP/revision`.
    #[serde(default)]
    pub metadata: Option<serde_json::Map<String, serde_json::Value>>,
}

/// A reference to a Kubernetes object that Flux reconciles.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[schemars(extend("additionalProperties" = true))]
pub struct FluxObject {
    /// The kind, such as `Kustomization` or `HelmRelease`.
    pub kind: String,
    /// The namespace.
    #[serde(default)]
    pub namespace: String,
    /// The name.
    pub name: String,
}

/// What a hook request changed.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
pub enum HookOutcome {
    /// A deploy was recorded, or a gate was started.
    Created,
    /// A deploy was updated.
    Updated,
    /// The request repeated what is already recorded, or only read a decision.
    Unchanged,
    /// The event does not describe a deploy.
    Ignored,
}

/// The response to a successful hook request.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct HookResponse {
    /// What the request changed.
    pub outcome: Lenient<HookOutcome>,
    /// The deploy that the request describes.
    pub deploy: Option<Deploy>,
    /// The gate of a Flagger rollout.
    pub gate: Option<Gate>,
}
