//! The status and reports of SLOs.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::Time;

/// The status of all SLOs.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct SloStatusList {
    /// The statuses in name order, without `burn_down` and `report`.
    pub slos: Vec<SloStatus>,
}

/// The indicator, error budget and burn rates of an SLO over its rolling window.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct SloStatus {
    /// Name of the SLO.
    pub name: String,
    /// The objective, in percent.
    pub objective: f64,
    /// Length of the rolling window, in days.
    pub window_days: u32,
    /// Probes that take longer than this many milliseconds are bad. Null if there is no limit.
    pub latency_ms: Option<u64>,
    /// Whether all probes in the scope of a `regional` verdict count. The server's own errors always do.
    pub include_regional: bool,
    /// The first 100 selected monitors, in name order.
    pub monitors: Vec<String>,
    /// Number of selected monitors.
    pub monitor_count: usize,
    /// Results that were received up to this time are counted.
    pub as_of: Time,
    /// Whether earlier results are being counted, because the SLO is new, edited or corrected.
    pub backfilling: bool,
    /// When `monitors`, `labels`, `latency` or `include_regional` last changed. Earlier probes keep
    /// the earlier selection of monitors, and finished months keep all earlier settings.
    pub changed_at: Option<Time>,
    /// The figures of the rolling window.
    #[serde(flatten)]
    pub figures: SloFigures,
    /// The burn rates over 5m, 30m, 1h, 2h, 6h, 1d and 3d.
    pub burn_rates: Vec<BurnRate>,
    /// The burn-rate alerts that are firing, fastest first.
    pub alerts: Vec<BurnAlert>,
    /// How the budget was spent over the window, oldest first.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub burn_down: Vec<BudgetPoint>,
    /// The report for the requested month, or for the current month.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub report: Option<SloReport>,
}

impl SloStatus {
    /// Returns the objective of the report's month, in percent.
    #[must_use]
    pub fn report_objective(&self) -> f64 {
        let of_month = self.report.as_ref().and_then(|report| report.objective);
        of_month.unwrap_or(self.objective)
    }

    /// Returns the burn rate over a window such as `1h`, or `None` if there is no data.
    #[must_use]
    pub fn burn_rate(&self, window: &str) -> Option<f64> {
        let mut rates = self.burn_rates.iter();
        rates.find(|rate| rate.window == window)?.rate
    }
}

/// The indicator, error budget and burn rates of an SLO, and whether they are current.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "SloStatus")]
#[non_exhaustive]
pub struct CheckedSlo {
    /// The figures.
    #[serde(flatten)]
    pub status: SloStatus,
    /// Why the figures do not describe the present. Absent while probes are being counted.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub stale_reason: Option<String>,
    /// Those of `monitors` for which only the login is checked, because they have no credential.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub login_only: Vec<String>,
    /// The share of the rolling window with counted probes, maintenance or a false alarm, in percent.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub observed_percent: Option<f64>,
    /// The same for the whole month of the report.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub month_observed_percent: Option<f64>,
}

/// The status of all SLOs.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "SloStatusList")]
#[non_exhaustive]
pub struct CheckedSloList {
    /// The statuses in name order, without `burn_down` and `report`.
    pub slos: Vec<CheckedSlo>,
}

impl CheckedSlo {
    /// Returns the status without a remaining budget that only old probes support.
    #[must_use]
    pub fn into_current(mut self) -> SloStatus {
        let figures = &mut self.status.figures;
        if self.stale_reason.is_some() && !figures.is_exhausted() {
            (figures.budget_remaining, figures.budget_remaining_minutes) = (None, None);
        }
        self.status
    }
}

/// The probes of one period, and the error budget that they leave.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct SloFigures {
    /// Number of counted probes: `good`, `failed` and `slow` together. A probe that outlasts the
    /// interval counts once more for each slot that was skipped.
    pub total: u64,
    /// Number of probes that succeeded within the latency limit.
    pub good: u64,
    /// Number of probes that failed.
    pub failed: u64,
    /// Number of probes that succeeded but exceeded the latency limit.
    pub slow: u64,
    /// The share of good probes, in percent. Each probe weighs as much as its interval. Null if no probe was counted.
    pub indicator: Option<f64>,
    /// The share of the error budget that is left: 1 if none was spent, and negative if it was
    /// overspent. Null if no probe was counted.
    pub budget_remaining: Option<f64>,
    /// The error budget of the whole period, as minutes of complete outage.
    pub budget_minutes: f64,
    /// `budget_remaining` times the budget of the time that was measured, in minutes.
    pub budget_remaining_minutes: Option<f64>,
    /// The share of the period that has only probes of maintenance or false alarms, in percent.
    /// Absent if it is 0.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub annotated_percent: Option<f64>,
    /// The scheduled probes that were not counted.
    pub excluded: SloExclusions,
    /// Whether some probes had expired when they were counted, so that their part of the figures
    /// is estimated from hourly rollups. Absent if not.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub estimated: bool,
}

impl SloFigures {
    /// Returns the share of the period with counted probes, maintenance or a false alarm, in percent.
    /// Returns `None` if the remaining budget is unknown or exactly 0, because the share is derived from it.
    #[must_use]
    pub fn observed_percent(&self) -> Option<f64> {
        let counted = if self.total == 0 {
            0.0
        } else {
            self.budget_remaining_minutes? / self.budget_remaining? / self.budget_minutes
        };
        let share = counted + self.annotated_percent.unwrap_or_default() / 100.0;
        share
            .is_finite()
            .then(|| (share * 10_000.0 + 0.01).floor().min(10_000.0) / 100.0)
    }

    /// Returns whether the whole error budget is spent. Returns `false` if there is no data.
    #[must_use]
    pub fn is_exhausted(&self) -> bool {
        self.budget_remaining.is_some_and(|left| left <= 0.0)
    }
}

/// Numbers of excluded probes. A probe is listed under the first cause that applies.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
pub struct SloExclusions {
    /// The monitor was in maintenance.
    pub maintenance: u64,
    /// The probe failed because of a problem on the agent.
    pub inconclusive: u64,
    /// The target rejected the credential, rate-limited the agent or blocked it.
    pub blocked: u64,
    /// The agent was quarantined or overloaded, or failed its self-test.
    pub no_vote: u64,
    /// The verdict was `unknown` because of a mesh anomaly.
    pub mesh_anomaly: u64,
    /// The agent was in the scope of a `regional` verdict, and did not get the server's own error.
    pub regional: u64,
    /// The probe belongs to an outage that was marked as a false alarm.
    pub false_alarm: u64,
}

impl SloExclusions {
    /// Returns the field name and count of each cause.
    #[must_use]
    pub const fn by_cause(&self) -> [(&'static str, u64); 7] {
        [
            ("maintenance", self.maintenance),
            ("inconclusive", self.inconclusive),
            ("blocked", self.blocked),
            ("no_vote", self.no_vote),
            ("mesh_anomaly", self.mesh_anomaly),
            ("regional", self.regional),
            ("false_alarm", self.false_alarm),
        ]
    }

    /// Returns the number of excluded probes.
    #[must_use]
    pub fn total(&self) -> u64 {
        self.by_cause().iter().map(|(_, count)| count).sum()
    }
}

/// How fast the error budget was spent over a recent window.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct BurnRate {
    /// Length of the window, such as `1h`.
    pub window: String,
    /// The share of bad probes divided by the share that the objective allows. Null if no probe was
    /// counted.
    pub rate: Option<f64>,
}

/// A burn-rate alert that is firing.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct BurnAlert {
    /// Whether the alert is critical. Otherwise it is a warning.
    pub critical: bool,
    /// The burn rate that both windows exceed.
    pub threshold: f64,
    /// Length of the long window, such as `1h`.
    pub long_window: String,
    /// The burn rate over the long window, without outages that have paged.
    pub long_rate: f64,
    /// Length of the short window, such as `5m`.
    pub short_window: String,
    /// The burn rate over the short window, without outages that have paged.
    pub short_rate: f64,
    /// Whether the alert rests on a monitor that has only one independent agent. Such an alert is
    /// never critical.
    pub single_witness: bool,
}

/// One point of a burn-down series.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct BudgetPoint {
    /// Time of the point.
    pub at: Time,
    /// The share of the window's error budget that the bad probes up to this time leave.
    pub budget_remaining: f64,
}

/// The report for one calendar month, in UTC.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct SloReport {
    /// The month, as `YYYY-MM`.
    pub month: String,
    /// Whether the month is over.
    pub complete: bool,
    /// The objective that applied at the end of the month, or that applies now, in percent. Absent
    /// from releases up to 0.10.0.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub objective: Option<f64>,
    /// The figures of the month.
    #[serde(flatten)]
    pub figures: SloFigures,
    /// The days of the month that have begun, in order.
    pub days: Vec<SloDay>,
}

/// One day of a monthly report.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct SloDay {
    /// The day, as `YYYY-MM-DD`.
    pub date: String,
    /// The figures of the day. The budget is that of one day.
    #[serde(flatten)]
    pub figures: SloFigures,
}

impl SloReport {
    /// Describes how much of the month was observed, as in `6% observed, on 2 of 31 days`.
    #[must_use]
    pub fn coverage(&self) -> String {
        let counted = self.days.iter().filter(|day| day.figures.total > 0).count();
        let share = self
            .figures
            .observed_percent()
            .map_or_else(|| "observed".to_owned(), crate::observed::observed_words);
        if self.complete {
            format!("{share}, on {counted} of {} days", self.days.len())
        } else {
            format!("{share} so far; the month is not over")
        }
    }
}

/// How an SLO fared over a period. The figures cover all monitors of the SLO.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct SloResult {
    /// Name of the SLO.
    pub name: String,
    /// The objective that applied at the end of the period, in percent.
    pub objective: f64,
    /// The share of good probes, in percent. Null if no probe was counted.
    pub indicator: Option<f64>,
    /// Whether the indicator reached the objective. Null if no probe was counted.
    pub met: Option<bool>,
    /// Whether the indicator is partly estimated from hourly rollups. Absent if not.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub estimated: bool,
}
