//! On-demand probes.

pub use model::regional::RegionalProbe;
use model::{MonitorDefinition, Period};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value};

/// A request to probe a target once, from selected regions or agents. The target, probe steps and
/// expectations use the same fields as a monitor. `regions` lists region names or `all`. Fields
/// that concern schedules or verdicts are rejected.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "Probe")]
pub struct ProbeRequest {
    /// Names of agents to probe from, in addition to those selected by `regions`, at most 64.
    #[serde(default)]
    pub agents: Vec<String>,
    /// Number of agents to use in each region, 1 to 8. Default: 1.
    #[serde(default = "default_agents_per_region")]
    pub agents_per_region: u32,
    /// How long to wait for the agents' reports, 2 s to 120 s. Default: the probe's own time limit
    /// plus 10 s.
    #[serde(default)]
    pub timeout: Option<Period>,
    /// The fields of a `MonitorDefinition` that apply to a single probe.
    #[serde(flatten)]
    #[schemars(with = "MonitorDefinition")]
    pub spec: Map<String, Value>,
}

/// The reports of an on-demand probe of a monitor.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[non_exhaustive]
pub struct MonitorProbe {
    /// The reports.
    #[serde(flatten)]
    pub probe: RegionalProbe,
    /// A sentence for each way in which this probe differed from the monitor's scheduled probes.
    #[serde(default)]
    pub notes: Vec<String>,
}

impl MonitorProbe {
    /// Combines the reports with their notes.
    #[must_use]
    pub const fn new(probe: RegionalProbe, notes: Vec<String>) -> Self {
        Self { probe, notes }
    }
}

const fn default_agents_per_region() -> u32 {
    1
}
