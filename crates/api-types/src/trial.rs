//! The trial of an edit that has not been saved.

use model::ResultPreview;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::probes::MonitorProbe;

/// The reports of a probe with a monitor's credential and an unsaved edit.
#[derive(Debug, Clone, Serialize, Deserialize, JsonSchema)]
pub struct MonitorTrial {
    /// The reports.
    #[serde(flatten)]
    pub reports: MonitorProbe,
    /// The start of each call's result. Empty for a key that is restricted to some monitors.
    pub call_results: Vec<ResultPreview>,
}
