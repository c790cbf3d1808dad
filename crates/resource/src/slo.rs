//! Service level objectives.

use std::collections::BTreeMap;
use std::time::Duration;

use model::monitor::{FieldError, label_problems};
use model::{MonitorId, Period};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::checks::{Checks, MAX_MONITORS};

/// A target for the share of scheduled probes that succeed. Set either `monitors` or `labels`.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct SloSpec {
    /// The monitors whose probes count, at most 1,000.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub monitors: Vec<MonitorId>,
    /// The probes of every monitor that has all of these labels count.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub labels: BTreeMap<String, String>,
    /// Share of probes that must succeed, in percent, from 50 to 99.9999. Default: 99.9.
    pub objective: f64,
    /// The rolling period over which the objective applies. Default: `30d`.
    pub window: SloWindow,
    /// A probe that takes longer than this counts as failed, 1 ms to 5 min. Default: no limit.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub latency: Option<Period>,
    /// Whether probes from agents in the scope of a `regional` verdict count. Default: false.
    pub include_regional: bool,
}

model::closed_words! {
    /// The rolling period of an SLO.
    #[derive(Default)]
    pub enum SloWindow ("SLO window") {
        /// Four weeks.
        Days28 = "28d",
        /// Thirty days.
        #[default]
        Days30 = "30d",
    }
}

impl SloWindow {
    /// Returns the length in days.
    #[must_use]
    pub const fn days(self) -> u32 {
        match self {
            Self::Days28 => 28,
            Self::Days30 => 30,
        }
    }

    /// Returns the length as a duration.
    #[must_use]
    pub const fn duration(self) -> Duration {
        Duration::from_secs(self.days() as u64 * 86_400)
    }
}

impl Default for SloSpec {
    fn default() -> Self {
        Self {
            monitors: Vec::new(),
            labels: BTreeMap::new(),
            objective: 99.9,
            window: SloWindow::default(),
            latency: None,
            include_regional: false,
        }
    }
}

impl SloSpec {
    /// Returns whether the probes of a monitor with these labels count towards the SLO.
    #[must_use]
    pub fn covers(&self, monitor: &MonitorId, labels: &BTreeMap<String, String>) -> bool {
        if self.labels.is_empty() {
            return self.monitors.contains(monitor);
        }
        let mut wanted = self.labels.iter();
        wanted.all(|(name, value)| labels.get(name) == Some(value))
    }

    /// Validates the field values and returns all errors.
    #[must_use]
    pub fn problems(&self) -> Vec<FieldError> {
        let mut checks = Checks(label_problems("/labels", &self.labels));
        checks.distinct("/monitors", &self.monitors, MAX_MONITORS);
        match (self.monitors.is_empty(), self.labels.is_empty()) {
            (true, true) => checks.add(
                "/monitors",
                "is required; list the monitors, or select them with `labels`",
            ),
            (false, false) => checks.add(
                "/labels",
                "cannot be combined with `monitors`; set only one of them",
            ),
            (true, false) | (false, true) => {}
        }
        let detail = "must be a percentage from 50 to 99.9999, such as 99.9";
        let is_percentage = (50.0..=99.9999).contains(&self.objective);
        checks.require(is_percentage, "/objective", detail);
        let is_in_range = |limit: Period| limit.duration() <= Duration::from_secs(300);
        let detail = "is out of range; it must be between 1ms and 5m";
        checks.require(self.latency.is_none_or(is_in_range), "/latency", detail);
        checks.0
    }
}
