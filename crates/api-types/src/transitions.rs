//! Past changes of a monitor's verdict.

use model::monitor::OutageRule;
use model::verdict::{Flag, Verdict};
use model::{Reason, Step};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::status::{Abstention, TraceComparison};
use crate::{Lenient, Time};

/// The most recent transitions of a monitor.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct TransitionList {
    /// Name of the monitor.
    pub monitor: String,
    /// Time of the response.
    pub as_of: Time,
    /// The transitions, oldest first.
    pub transitions: Vec<Transition>,
}

/// A change of a monitor's verdict or scope.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct Transition {
    /// Sequence number of the transition within its monitor.
    pub seq: u64,
    /// Time of the transition.
    pub at: Time,
    /// When the verdict began. This is earlier than `at` if the verdict itself did not change.
    pub since: Time,
    /// The verdict after the transition.
    pub verdict: Lenient<Verdict>,
    /// The verdict before the transition.
    pub previous: Lenient<Verdict>,
    /// What is affected, such as `protocol`, `tool NAME` or `region:eu`.
    pub scope: Option<String>,
    /// The most common failure reason, or why the verdict is `degraded` or `unknown`.
    pub reason: Option<String>,
    /// Additional facts that qualify the verdict.
    pub flags: Vec<Lenient<Flag>>,
    /// Explanation of the verdict, for display.
    pub why: String,
    /// Whether the transition should page the on-call engineer.
    pub page: bool,
    /// The evidence at the time of the transition.
    pub evidence: Evidence,
    /// Traceroutes that were run for this transition. Only a monitor's last 8 comparisons are
    /// stored.
    pub trace: Option<TraceComparison>,
    /// The smallest place that has the affected agents and none that succeeds, such as `region:eu`,
    /// `provider:aws` or `agent:us-1`. Several are joined with ` + `. Absent unless only some agents are affected.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(with = "String")]
    pub place: Option<String>,
}

/// The evidence for a verdict.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct Evidence {
    /// Number of the rule that applied. 0: maintenance. 1: outage or access denied. 2: too few
    /// votes. 2b: too few votes, all failing. 2c: mesh anomaly. 3: intermittent failures or
    /// flapping. 3b: flapping with outages. 4: persistent failures for some agents, or rate
    /// limiting. 5: slow, failing checks or a stuck rollout. 6: up.
    pub rule: String,
    /// The alternative outage rule that decided, if the monitor's policy selects one. `failing` and
    /// `ok` then list that rule's votes, which are not confirmed by self-tests.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub decided_by: Option<Lenient<OutageRule>>,
    /// Number of independent agents that must fail for an outage.
    pub quorum: u32,
    /// What the verdict is about: 0 for the protocol, or the position of a configured tool call,
    /// starting at 1.
    #[serde(default)]
    pub level: usize,
    /// What the verdict is about, as text: `protocol` or `tool NAME`.
    pub about: String,
    /// Number of independent agents (agents that differ in both region and provider) among all
    /// of the monitor's agents.
    pub independent: u32,
    /// Number of independent agents that are eligible to vote and have a recent result.
    pub independent_eligible: u32,
    /// Number of independent agents that fail. This is also the number of simultaneous faults
    /// needed to explain the failures if the target is healthy.
    pub independent_failing: u32,
    /// Number of independent agents that reach the target.
    pub independent_ok: u32,
    /// The failing agents and their errors.
    pub failing: Vec<FailingVote>,
    /// Names of the agents that reach the target.
    pub ok: Vec<String>,
    /// The agents that have no vote, each with the reason.
    pub abstaining: Vec<Abstention>,
    /// Time from the first to the latest failed probe, in milliseconds. For `witnesses_silent`, the time since the last usable result.
    pub span_ms: u64,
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
    /// How long a vote is valid, in milliseconds.
    pub ttl_ms: u64,
    /// Median time between failures of a flapping target, in milliseconds.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub rhythm_ms: Option<u64>,
    /// Present if several targets at the same hosting provider are failing, which makes them one
    /// incident.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub group: Option<EvidenceGroup>,
}

/// The latest result of a failing agent at the time of a transition.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "Said")]
pub struct FailingVote {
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
    /// Start of the agent's latest probe, in milliseconds since the Unix epoch on the coordinator's
    /// clock.
    pub began: u64,
    /// Number of consecutive probes with this kind of result.
    pub in_a_row: u32,
}

/// Targets at one hosting provider that were failing together at the time of a transition.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "Group")]
pub struct EvidenceGroup {
    /// The hosting provider.
    pub hosting: String,
    /// Number of its targets that were failing.
    pub failing: u32,
    /// Number of its targets that were monitored.
    pub targets: u32,
    /// Since when at least one of the targets had been failing, in milliseconds since the Unix
    /// epoch on the coordinator's clock. All targets in one incident have the same value.
    pub since: u64,
}
