//! The current verdict of a monitor, and the evidence for it.

mod cryptography;
mod region;
mod trace;

use std::collections::{BTreeMap, BTreeSet};

use model::monitor::WarningKind;
use model::verdict::{Flag, Side, Verdict};
use model::{ErrorResult, MonitorId, Reason, Step, WidgetReport};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::contract::{ContractDrift, ToolListRegions};
use crate::credential::{AuthCheck, CredentialStatus};
use crate::maintenance::Maintenance;
use crate::monitors::Load;
use crate::network_findings::{AddressStatus, NetworkFinding};
use crate::rollout::Rollout;
use crate::{
    FailedProbe, FailingShare, FieldError, Lenient, SlowRegion, Time, ToolLatency, Unwatched,
};
pub use cryptography::{RegionCryptography, mark_differing_cryptography};
pub use region::{LastProbe, Latency, PreviousProtocol, RegionStatus};
pub use trace::{AgentTrace, TraceComparison};

// A new field needs `#[serde(default)]` unless it is an `Option`, because older coordinators omit it.
/// The current status of a monitor.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct Status {
    /// Name of the monitor.
    pub monitor: String,
    /// Version of the monitor's spec.
    pub generation: u64,
    /// URL of the target.
    pub url: String,
    /// Time of the response.
    pub as_of: Time,
    /// The current verdict.
    pub verdict: Lenient<Verdict>,
    /// Whether the monitor is paused. Its verdict is then `unknown`, with the reason `paused`.
    /// Absent if it is not paused.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub paused: bool,
    /// What is affected: `protocol` or `tool NAME` for an outage, or the likely causes of a
    /// regional fault, such as `region:eu`.
    pub scope: Option<String>,
    /// The most common failure reason, or why the verdict is `degraded` or `unknown`.
    pub reason: Option<String>,
    /// Explanation of the verdict, for display.
    pub why: String,
    /// When the verdict began.
    pub since: Time,
    /// Since when a failure has been suspected but not confirmed. Null if none is suspected.
    pub suspected_since: Option<Time>,
    /// How many witnesses see the suspected failure. Null if none is suspected.
    pub suspected_by: Option<SuspectedBy>,
    /// Additional facts that qualify the verdict.
    pub flags: Vec<Lenient<Flag>>,
    /// How the server's tool list differs from the pinned one. Null unless `flags` contains
    /// `contract_drift`.
    pub contract_drift: Option<ContractDrift>,
    /// The agents' votes.
    pub witnesses: Witnesses,
    /// Present if other targets at the same hosting provider are failing together with this one.
    pub group: Option<HostingGroup>,
    /// Load that the monitor puts on its target. Null shortly after the monitor is registered.
    pub load: Option<Load>,
    /// State of the monitor's credential. Null if it has none or nothing is known about it.
    pub credential: Option<CredentialStatus>,
    /// How the target responds to an unauthenticated client. Null until an agent has checked.
    pub wall: Option<AuthCheck>,
    /// Traceroutes to the target. Null unless it fails for some agents and traceroutes were run.
    pub trace: Option<TraceComparison>,
    /// Settings that the current agents cannot satisfy, each with a suggested fix.
    pub warnings: Vec<FieldError>,
    /// The maintenance period that is in effect, if any.
    pub maintenance: Option<Maintenance>,
    /// Comparison with the monitor's twin. Null if the spec names no `twin`.
    pub twin: Option<Twin>,
    /// State of the target in each region.
    pub regions: Vec<RegionStatus>,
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

impl Status {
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
}

/// The witnesses that see a failure which is not confirmed yet. This is an early hint for traffic
/// steering, not a verdict, and it includes results that no self-test has confirmed.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct SuspectedBy {
    /// Number of independent agents that are failing, or whose probe is taking longer than it
    /// always has before.
    pub failing: u32,
    /// Total number of independent agents of the monitor.
    pub independent: u32,
}

/// The votes of a monitor's agents.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct Witnesses {
    /// Number of agents assigned to the monitor.
    pub assigned: usize,
    /// Number of independent agents among them: agents that differ in both region and provider.
    pub independent: u32,
    /// Number of independent agents that must fail for an outage.
    pub quorum: u32,
    /// Number of independent agents for which the target fails.
    pub independent_failing: u32,
    /// Number of independent agents that reach the target.
    pub independent_ok: u32,
    /// The failing agents and their errors.
    pub failing: Vec<FailingAgent>,
    /// Names of the agents that reach the target.
    pub ok: Vec<String>,
    /// The agents that have no vote, each with the reason.
    pub abstaining: Vec<Abstention>,
    /// Facts behind the verdict. Ignore an entry of an unknown kind, because later releases can add kinds.
    ///
    /// - `region:`, `provider:`, `transit:`, `resolver:`, `version:` or `agent:`, joined by ` + ` or ` or `: faults outside the target that would
    ///   explain the failures. A second such entry is the place that remains after successes are considered.
    /// - `edge:` or `instance:`: the part of the target that explains an outage.
    /// - `fails_at:ADDRESS` and `works_at:ADDRESS`: the addresses that fail, and those that work.
    /// - `reached_by:AGENT`: late results of that agent have disproved the latest outage.
    /// - `monitor:edited`: the failures ended with an edit of the monitor.
    /// - `limit:lasting`: a rate limit after an outage has lasted without a failure.
    /// - A sentence: what was measured about a slowdown, a lossy path or a rollout.
    pub explanations: Vec<String>,
}

/// The latest result of an agent for which the target fails.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct FailingAgent {
    /// Name of the agent.
    pub agent: String,
    /// Region of the agent.
    pub region: String,
    /// Network provider of the agent.
    pub provider: String,
    /// The probe step that failed.
    pub step: Option<Lenient<Step>>,
    /// Reason for the failure.
    pub reason: Option<Lenient<Reason>>,
    /// Start of the agent's latest probe.
    pub probe_at: Time,
    /// Number of consecutive probes with this kind of result.
    pub in_a_row: u32,
}

/// An agent that has no vote.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "Abstains")]
pub struct Abstention {
    /// Name of the agent.
    pub agent: String,
    /// The reason: an agent fault (`silent`, `self_test`, `lag` or `quarantined`), `no_result` (it
    /// has not reported yet), `stale` (its last result has expired) or `agent_fault` (its last
    /// result was inconclusive or not confirmed by a self-test).
    pub why: String,
}

/// Targets at one hosting provider that are failing together. Monitors with the same `hosting` and
/// `since` belong to one incident.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct HostingGroup {
    /// The hosting provider.
    pub hosting: String,
    /// Number of its targets that are failing.
    pub failing: u32,
    /// Number of its targets that are monitored.
    pub targets: u32,
    /// Since when at least one of the targets has been failing.
    pub since: Time,
}

/// A comparison of a monitor with its twin, which probes the same server from inside its network.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct Twin {
    /// Name of the twin.
    pub monitor: MonitorId,
    /// Verdict of the twin. Null if no monitor has that name.
    pub verdict: Option<Lenient<Verdict>>,
    /// Where the failure is. `entry`: in the public entry point. `server`: in the server itself.
    /// `inside`: only the twin fails. `neither`: nothing fails. `unknown`: there is too little
    /// evidence.
    pub side: Lenient<Side>,
}
