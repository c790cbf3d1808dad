//! Deploy markers: records of a change to the servers behind some monitors.

use model::MonitorId;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::{Lenient, Time};

/// What a deploy changed.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
pub enum DeployKind {
    /// A new version was released.
    #[default]
    Deploy,
    /// An earlier version was restored.
    Rollback,
    /// The configuration changed.
    Config,
    /// A secret was rotated.
    Secret,
    /// The infrastructure changed.
    Infrastructure,
    /// A rollout or reconciliation was paused.
    Pause,
    /// A rollout or reconciliation was resumed.
    Resume,
}

impl DeployKind {
    /// Every kind.
    pub const ALL: [Self; 7] = [
        Self::Deploy,
        Self::Rollback,
        Self::Config,
        Self::Secret,
        Self::Infrastructure,
        Self::Pause,
        Self::Resume,
    ];

    /// Returns the kind as it is spelled in the API.
    #[must_use]
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::Deploy => "deploy",
            Self::Rollback => "rollback",
            Self::Config => "config",
            Self::Secret => "secret",
            Self::Infrastructure => "infrastructure",
            Self::Pause => "pause",
            Self::Resume => "resume",
        }
    }
}

/// The result of a deploy, as reported by the tool that ran it.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
pub enum DeployResult {
    /// The deploy has not finished.
    Running,
    /// The deploy finished.
    #[default]
    Succeeded,
    /// The deploy failed.
    Failed,
}

impl DeployResult {
    /// Every result.
    pub const ALL: [Self; 3] = [Self::Running, Self::Succeeded, Self::Failed];

    /// Returns the result as it is spelled in the API.
    #[must_use]
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::Running => "running",
            Self::Succeeded => "succeeded",
            Self::Failed => "failed",
        }
    }
}

/// A request to record a deploy. If it repeats the `key` of the monitors' latest deploy, it updates
/// the fields that it sets, unless it names another version or revision or is a new attempt after a
/// rollback. Each text is one line of at most 200 bytes.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
#[schemars(rename = "Deploy")]
pub struct DeployRequest {
    /// The monitors whose server changed, 1 to 100.
    pub monitors: Vec<MonitorId>,
    /// The version that was deployed. Default: `revision`. One of the two is required for the kind
    /// `deploy`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub version: Option<String>,
    /// What changed. Default: `deploy`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub kind: Option<DeployKind>,
    /// How the deploy ended. Default: `succeeded`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub result: Option<DeployResult>,
    /// When the deploy happened, within the last 400 days. Default: now.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub at: Option<Time>,
    /// Identifies the deploy in repeated requests. Default: `KIND:VERSION`. Without a key and a
    /// version, each request records a new deploy.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub key: Option<String>,
    /// The source revision, such as a Git commit.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub revision: Option<String>,
    /// The person or system that deployed. Default: the name of the API key.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub actor: Option<String>,
    /// An HTTP or HTTPS link to the pipeline run or release notes, at most 2,048 bytes.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub url: Option<String>,
    /// The sync status from a GitOps controller, such as `Synced`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub sync: Option<String>,
    /// The health status from a GitOps controller, such as `Degraded`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub health: Option<String>,
}

/// A recorded deploy.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct Deploy {
    /// Number of the deploy, starting at 1.
    pub id: u64,
    /// The monitors whose server changed, in name order.
    pub monitors: Vec<String>,
    /// The version that was deployed. It can be empty for kinds other than `deploy`.
    pub version: String,
    /// What changed.
    pub kind: Lenient<DeployKind>,
    /// How the deploy ended.
    pub result: Lenient<DeployResult>,
    /// When the deploy happened.
    pub at: Time,
    /// Whether the deploy was recorded as `running`, so that `at` is the start of its rollout. Absent
    /// if it was not.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub was_running: bool,
    /// Identifies the deploy in repeated requests.
    pub key: String,
    /// The source revision.
    pub revision: Option<String>,
    /// The person or system that deployed.
    pub actor: Option<String>,
    /// An HTTP or HTTPS link to the pipeline run or release notes.
    pub url: Option<String>,
    /// The sync status from a GitOps controller.
    pub sync: Option<String>,
    /// The health status from a GitOps controller.
    pub health: Option<String>,
}

impl Deploy {
    /// Creates a successful deploy of `version` without optional fields.
    #[must_use]
    pub fn new(id: u64, monitors: Vec<String>, version: &str, at: Time) -> Self {
        Self {
            id,
            monitors,
            version: version.to_owned(),
            kind: DeployKind::Deploy.into(),
            result: DeployResult::Succeeded.into(),
            at,
            was_running: false,
            key: format!("deploy:{version}"),
            revision: None,
            actor: None,
            url: None,
            sync: None,
            health: None,
        }
    }

    /// Returns the kind and version, such as `deploy 1.5.0`.
    #[must_use]
    pub fn title(&self) -> String {
        let title = format!("{} {}", self.kind, self.version);
        title.trim_end().to_owned()
    }
}

/// A page of deploys.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct DeployList {
    /// The deploys, newest first.
    pub deploys: Vec<Deploy>,
    /// The value of `after` that returns the next page. Null on the last page.
    pub next_after: Option<u64>,
}

/// A deploy with its effect on the probes.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct DeployDetail {
    /// The deploy.
    #[serde(flatten)]
    pub deploy: Deploy,
    /// The probes of up to 30 minutes before and after the deploy. Each monitor has a row for all
    /// regions, followed by a row for each region. Covers the first 10 monitors.
    #[serde(default)]
    pub comparison: Vec<DeployComparison>,
}

/// The probes of one monitor before and after a deploy. Neither period extends past the monitor's
/// previous or next deploy.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct DeployComparison {
    /// Name of the monitor.
    pub monitor: String,
    /// The region, or null for all regions.
    pub region: Option<String>,
    /// The probes before the deploy.
    pub before: ProbeSummary,
    /// The probes after the deploy.
    pub after: ProbeSummary,
}

/// The error rate and latency of some probes.
#[derive(Debug, Clone, Copy, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct ProbeSummary {
    /// Number of probes that succeeded or failed.
    pub probes: u64,
    /// Number of failed probes.
    pub failed: u64,
    /// Share of failed probes, as a fraction of 1. Null without probes.
    pub error_rate: Option<f64>,
    /// Median duration of the successful probes, in milliseconds.
    pub p50_ms: Option<f64>,
    /// 95th percentile of that duration, in milliseconds.
    pub p95_ms: Option<f64>,
}
