//! The state that GitOps controllers report, whether or not they deployed recently.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::Time;

/// The latest sync and health state of one application behind a monitor.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[non_exhaustive]
pub struct GitOpsState {
    /// Name of the monitor.
    pub monitor: String,
    /// What the state belongs to, such as `Application docs`, `Kustomization flux-system/docs` or,
    /// for a state that was recorded with a deploy, `deploy 1.5.0`.
    pub object: String,
    /// The revision that was last reported.
    pub revision: Option<String>,
    /// The sync status, such as `Synced`.
    pub sync: Option<String>,
    /// The health status, such as `Degraded`.
    pub health: Option<String>,
    /// When the controller last reported. Null for a state that was recorded with a deploy.
    pub reported_at: Option<Time>,
    /// ID of the object's latest deploy. Null if none was recorded.
    pub deploy: Option<u64>,
}

impl GitOpsState {
    /// Creates a state without optional fields.
    #[must_use]
    pub fn new(monitor: impl Into<String>, object: impl Into<String>) -> Self {
        Self {
            monitor: monitor.into(),
            object: object.into(),
            revision: None,
            sync: None,
            health: None,
            reported_at: None,
            deploy: None,
        }
    }
}
