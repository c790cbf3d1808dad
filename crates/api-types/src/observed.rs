//! The share of a period on which its figures rest.

use std::collections::BTreeMap;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::Time;
use crate::evidence::EvidencePage;
use crate::history::History;
use crate::status_pages::StatusPageStatus;

/// Returns `part` as a percentage of `whole`, rounded down to two decimals.
#[must_use]
pub fn observed_percent(part: u64, whole: u64) -> f64 {
    let hundredths = (u128::from(part.min(whole)) * 10_000).checked_div(whole.into());
    f64::from(u32::try_from(hundredths.unwrap_or(0)).unwrap_or(0)) / 100.0
}

/// Returns whether more is missing than restarts explain.
#[must_use]
pub fn is_partly_observed(percent: f64) -> bool {
    percent < 99.0
}

/// Returns a phrase such as `6% observed`.
#[must_use]
pub fn observed_words(percent: f64) -> String {
    if percent < 1.0 {
        "under 1% observed".to_owned()
    } else {
        format!("{}% observed", percent.floor())
    }
}

/// A monitor's results over time.
#[derive(Debug, Clone, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "History")]
pub struct ObservedHistory {
    /// The results.
    #[serde(flatten)]
    pub history: History,
    /// The share of the elapsed period in which the monitor's state is known, in percent.
    pub observed_percent: Option<f64>,
    /// Says where to find figures that are missing because they have no rollup. Absent if none are missing.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub hint: Option<String>,
}

/// One page of probe results.
#[derive(Debug, Clone, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "EvidencePage")]
pub struct RetainedEvidence {
    /// The results.
    #[serde(flatten)]
    pub page: EvidencePage,
    /// The results before this time have expired. Absent unless `from` is earlier.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub expired_before: Option<Time>,
}

/// What a status page currently shows.
#[derive(Debug, Clone, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "StatusPageStatus")]
pub struct ObservedPage {
    /// The page.
    #[serde(flatten)]
    pub status: StatusPageStatus,
    /// For each component's ID, the share of the page's days in which its state is known, in percent.
    #[serde(default)]
    pub observed_percent: BTreeMap<String, f64>,
    /// The monitors that have left a component, which still shows their history. Absent if there are none.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub former_monitors: Vec<String>,
}
