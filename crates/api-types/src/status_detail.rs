//! The current type of a monitor's status. The API writes it, and the CLI and the web UI read it.

use std::collections::{BTreeMap, BTreeSet};

use model::monitor::WarningKind;
use model::{ErrorResult, Reason, Step, WidgetReport};
use schemars::JsonSchema;
use serde::{Deserialize, Deserializer, Serialize, Serializer, de, ser};
use serde_json::{Value, json};

use crate::Lenient;
use crate::added_fields::AddedField;
use crate::contract::ToolListRegions;
use crate::network_findings::{AddressStatus, NetworkFinding};
use crate::phases::RegionPhases;
use crate::rollout::Rollout;
use crate::status::Status;
use crate::tool_latency::ToolLatency;

// `remote` derives inherent functions that omit `phases` and `p90_ms`. Use the traits, which wrap them.
// A new field needs `#[serde(default)]` unless it is an `Option`, because older coordinators omit it.
/// The current status of a monitor.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(remote = "Self")]
#[schemars(rename = "Status")]
pub struct StatusDetail {
    /// The fields of the first release.
    #[serde(flatten)]
    pub status: Status,
    /// The phases of each region. The JSON has them in that region.
    #[serde(skip)]
    pub phases: BTreeMap<String, RegionPhases>,
    /// The 90th percentile of each region's `latency`, in milliseconds. The JSON has it there.
    #[serde(skip)]
    pub p90_ms: BTreeMap<String, f64>,
    /// Number of independent agents among all of the monitor's agents, as incidents count them. `witnesses.independent`
    /// leaves out an agent that the server blocks or that has been faulty for 5 minutes.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub independent_agents: Option<u32>,
    /// The share of probes that fail. Present only while the verdict is about a target that fails
    /// some of its probes.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub failing_share: Option<FailingShare>,
    /// Like `why`, without an error that `failed_probes` or `failed_checks` has. Absent if that changes nothing.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub why_without_error: Option<String>,
    /// Why no agent can watch the monitor. Absent if one can.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub unwatched: Option<Unwatched>,
    /// The smallest place that has the affected agents and none that succeeds, such as `region:eu`,
    /// `provider:aws` or `agent:us-1`. Several are joined with ` + `. Absent unless only some agents are affected.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub place: Option<String>,
    /// The regions that a release has missed, whatever the verdict is. Absent if there are none.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub rollout: Option<Rollout>,
    /// The agents' latest probes that failed, by agent. Absent if there are none.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub failed_probes: BTreeMap<String, Lenient<FailedProbe>>,
    /// What the check that degrades an agent's latest probe has found, by agent. Absent if there are none.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub failed_checks: BTreeMap<String, String>,
    /// The regions in which probes are slower than usual, by name. Absent if there are none.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub slow_regions: BTreeMap<String, SlowRegion>,
    /// Whether the verdict is `degraded` because of a warning that the monitor ignores. Absent if it is not.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_ignored: bool,
    /// Whether the scattered failures or the slowdown behind the verdict have stopped. Absent if they have not.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_recovering: bool,
    /// The problems on the paths to the target, whatever the verdict is. Each symptom appears at most once.
    #[serde(default)]
    pub network_findings: Vec<NetworkFinding>,
    /// The target's IP addresses that agents have tried recently, with the state of each.
    #[serde(default)]
    pub addresses: Vec<AddressStatus>,
    /// The server's widgets as most agents see them. Absent unless the monitor sets `widgets` and has a current report.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub widgets: Option<Box<WidgetReport>>,
    /// The tools that keep returning errors without `isError`. They do not affect the verdict. Absent if there are none.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub error_results: Vec<Lenient<ErrorResult>>,
    /// The latency of each tool that was called recently. Absent if there are none.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub tool_latency: Vec<ToolLatency>,
    /// The kinds of warning that the monitor ignores. Absent if there are none.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(with = "BTreeSet<WarningKind>")]
    pub ignore_warnings: Vec<Lenient<WarningKind>>,
    /// The patterns of the tools whose changes it ignores. Absent if there are none.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub ignore_tools: Vec<String>,
    /// Whether it ignores changes to the server's instructions. Absent if not.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub ignore_instructions: bool,
}

/// How many of the latest probes failed, counted over all agents and including confirmations.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct FailingShare {
    /// Number of probes that failed.
    pub failures: u32,
    /// Number of probes since the failures began. Only the latest 128 or so count.
    pub probes: u32,
    /// The step at which most of them failed.
    pub step: Lenient<Step>,
    /// The most common reason.
    pub reason: Lenient<Reason>,
    /// The HTTP status of those failures, if it was a redirect or an error.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub http_status: Option<u16>,
}

/// Why no agent can watch a monitor.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Unwatched {
    /// The cause, with its fix.
    pub cause: String,
    /// Whether an address policy blocks the server. Such a policy changes only with a restart.
    pub is_address_blocked: bool,
}

/// The duration of a probe in a slow region, for its slowest agent.
#[derive(Debug, Clone, Copy, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct SlowRegion {
    /// That of the latest probe, in milliseconds.
    pub current_ms: f64,
    /// That before the slowdown, in milliseconds.
    pub usual_ms: f64,
}

/// How a probe failed.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct FailedProbe {
    /// The step that failed.
    pub step: Step,
    /// Why it failed.
    pub reason: Reason,
    /// The HTTP status, if it was a redirect or an error.
    pub http_status: Option<u16>,
    /// What the probe found, which can quote the server. It can be empty.
    pub finding: String,
}

impl StatusDetail {
    /// Returns whether a tool list is that of a region that a release has missed.
    #[must_use]
    pub fn is_behind(&self, list: &ToolListRegions) -> bool {
        self.rollout
            .as_ref()
            .is_some_and(|rollout| rollout.is_earlier(list))
    }

    /// Returns the number of independent agents that people are shown.
    #[must_use]
    pub fn independent_count(&self) -> u32 {
        self.independent_agents
            .unwrap_or(self.witnesses.independent)
    }

    /// Returns the slow region with the longest probe.
    #[must_use]
    pub fn slowest_region(&self) -> Option<(&str, SlowRegion)> {
        let regions = self.slow_regions.iter();
        let slowest = regions.max_by(|(_, a), (_, b)| a.current_ms.total_cmp(&b.current_ms));
        slowest.map(|(region, slow)| (region.as_str(), *slow))
    }

    /// Returns the phases of a region.
    #[must_use]
    pub fn phases_of(&self, region: &str) -> RegionPhases {
        self.phases.get(region).copied().unwrap_or_default()
    }
}

impl std::ops::Deref for StatusDetail {
    type Target = Status;

    fn deref(&self) -> &Status {
        &self.status
    }
}

impl Serialize for StatusDetail {
    fn serialize<S: Serializer>(&self, output: S) -> Result<S::Ok, S::Error> {
        let mut fields =
            Self::serialize(self, serde_json::value::Serializer).map_err(ser::Error::custom)?;
        let written = fields["regions"].as_array_mut().into_iter().flatten();
        for (written, region) in written.zip(&self.regions) {
            AddedField::PHASES.set(written, Some(json!(self.phases_of(&region.region))));
            let p90_ms = self.p90_ms.get(&region.region).copied();
            AddedField::P90.set(&mut written["latency"], p90_ms);
        }
        fields.serialize(output)
    }
}

impl<'de> Deserialize<'de> for StatusDetail {
    fn deserialize<D: Deserializer<'de>>(input: D) -> Result<Self, D::Error> {
        let fields = Value::deserialize(input)?;
        let mut detail = Self::deserialize(&fields).map_err(de::Error::custom)?;

        let written = fields["regions"].as_array().into_iter().flatten();
        for (written, region) in written.zip(&detail.status.regions) {
            if let Ok(phases) = RegionPhases::deserialize(&written[AddedField::PHASES.name]) {
                detail.phases.insert(region.region.clone(), phases);
            }
            if let Some(p90_ms) = written["latency"][AddedField::P90.name].as_f64() {
                detail.p90_ms.insert(region.region.clone(), p90_ms);
            }
        }
        Ok(detail)
    }
}
