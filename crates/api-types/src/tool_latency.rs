//! The duration of each tool's calls.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::Time;

/// The present and the usual duration of a tool's calls, as the median agent measures them.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct ToolLatency {
    /// Name of the tool.
    pub tool: String,
    /// The median of the last three probes, in milliseconds.
    pub current_ms: f64,
    /// The usual duration, in milliseconds. Null until an agent has timed three probes.
    pub usual_ms: Option<f64>,
    /// Whether the tool is slower than usual for at least half of the agents, while the rest of the probe is not.
    pub slow: bool,
}

impl ToolLatency {
    /// Returns a sentence for each of the first three slow tools, or `None` if no tool is slow.
    #[must_use]
    pub fn describe_slow(tools: &[Self]) -> Option<String> {
        let sentences = tools.iter().filter(|tool| tool.slow).filter_map(|tool| {
            Some(format!(
                "The tool {} takes {:.0} ms, and usually {:.0} ms",
                tool.tool, tool.current_ms, tool.usual_ms?
            ))
        });
        sentences
            .take(3)
            .reduce(|text, next| format!("{text}. {next}"))
    }
}

/// Each tool's latency in a period, and in the period of the same length before it.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct ToolHistory {
    /// Start of the period, and end of the previous one.
    pub from: Time,
    /// End of the period.
    pub to: Time,
    /// The tools that were timed in either period, by name.
    pub tools: Vec<ToolPeriods>,
    /// Sentences about the parts of the periods that the figures do not cover.
    pub notes: Vec<String>,
}

/// One tool in two periods.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct ToolPeriods {
    /// Name of the tool.
    pub tool: String,
    /// Null if the period has no stored timing.
    pub period: Option<ToolPercentiles>,
    /// Null if the previous period has no stored timing.
    pub previous: Option<ToolPercentiles>,
}

/// The duration of a tool's calls, over all regions.
#[derive(Debug, Clone, Copy, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct ToolPercentiles {
    /// Median, in milliseconds.
    pub p50_ms: f64,
    /// 95th percentile, in milliseconds.
    pub p95_ms: f64,
    /// Number of probes.
    pub samples: u64,
}
