//! Uptime, result counts and latencies of a monitor over time.

use std::collections::BTreeSet;

use model::{Phase, Step};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::{Lenient, Time};

/// Probe results and latencies of a monitor, aggregated into time intervals.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct History {
    /// Name of the monitor.
    pub monitor: String,
    /// All results received before this time are included. Null shortly after the coordinator
    /// starts.
    pub as_of: Option<Time>,
    /// Start of the range, rounded down to a multiple of `step_seconds` since the Unix epoch.
    pub from: Time,
    /// End of the range, rounded up to a multiple of `step_seconds` since the Unix epoch.
    pub to: Time,
    /// Length of each interval, in seconds.
    pub step_seconds: u64,
    /// The requested region. Null if all regions are included.
    pub region: Option<String>,
    /// All regions that have results in the range, regardless of `region`.
    pub regions: BTreeSet<String>,
    /// Maximum relative error of the percentiles, as a fraction of their value.
    pub percentile_error: f64,
    /// Totals for the whole range.
    pub total: HistorySummary,
    /// The intervals that have results, oldest first, at most 1,000.
    pub points: Vec<HistoryPoint>,
}

/// The results of one interval.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct HistoryPoint {
    /// Start of the interval.
    pub at: Time,
    /// Totals for the interval.
    #[serde(flatten)]
    pub summary: HistorySummary,
}

/// Aggregated probe results for a period of time.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct HistorySummary {
    /// Fraction of conclusive probes that got the usual answer, 0 to 1. A lockout of users counts as
    /// downtime. Other refusals lower it unless they single out a region, and a slot that the target
    /// caused to be skipped counts like the probe before it. Null if no probe was conclusive, or
    /// there were only such refusals.
    pub uptime: Option<f64>,
    /// Number of results for each outcome and reason.
    pub results: Vec<HistoryCount>,
    /// Total duration of the probes whose outcome was `ok` or `degraded`. Null if there were none.
    pub latency: Option<HistoryLatency>,
    /// Latency of each phase of each probe step. Empty unless the query sets `phases=true`.
    pub phases: Vec<HistoryPhase>,
}

/// The number of scheduled probes with one outcome and reason.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct HistoryCount {
    /// `ok`, `degraded`, `failed`, `inconclusive` or `missed`.
    pub outcome: String,
    /// Reason for the outcome, if it has one.
    pub reason: Option<String>,
    /// Number of scheduled probes.
    pub count: u64,
}

/// A summary of a latency distribution.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct HistoryLatency {
    /// Median, in milliseconds.
    pub p50_ms: f64,
    /// 90th percentile, in milliseconds.
    pub p90_ms: f64,
    /// 95th percentile, in milliseconds.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(with = "f64")]
    pub p95_ms: Option<f64>,
    /// 99th percentile, in milliseconds.
    pub p99_ms: f64,
    /// Maximum, in milliseconds.
    pub max_ms: f64,
    /// Mean, in milliseconds.
    pub mean_ms: f64,
    /// Number of measurements.
    pub samples: u64,
}

/// The latency of one phase of a probe step.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct HistoryPhase {
    /// The probe step.
    pub step: Lenient<Step>,
    /// The phase within the step.
    pub phase: Lenient<Phase>,
    /// Latency of the phase.
    pub latency: HistoryLatency,
}
