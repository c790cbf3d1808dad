//! Verdict changes, their evidence and their explanation for users.

use model::monitor::OutageRule;
use model::verdict::{Flag, Verdict};
use model::{Reason, Step};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::{Ms, Witness};

pub(crate) mod address_split;
pub(crate) mod episode_times;
pub(crate) mod explanation;
pub(crate) mod explanation_list;
pub(crate) mod lateness;
pub(crate) mod share;

pub use explanation::{sentence, sentence_with_share};
use explanation_list::Explanations;
pub use share::Share;

/// A change of a monitor's verdict or scope.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct Transition {
    /// Time of the transition.
    pub at: Ms,
    /// When the verdict began. This is earlier than `at` if the verdict itself did not change.
    pub since: Ms,
    /// The verdict before the transition.
    pub previous: Verdict,
    /// The verdict after the transition.
    pub verdict: Verdict,
    /// What is affected, such as `protocol`, `tool NAME` or `region:eu`.
    pub scope: Option<String>,
    /// The most common failure reason, or why the verdict is `degraded` or `unknown`.
    pub reason: Option<String>,
    /// Additional facts that qualify the verdict.
    pub flags: Vec<Flag>,
    /// Explanation for users, from [`sentence`].
    pub why: String,
    /// Whether the transition should page.
    pub page: bool,
    /// The evidence at the time of the transition.
    pub evidence: Evidence,
    /// The place of the fault, if it affects only some agents. The coordinator sets it from
    /// [`transition_place`](crate::transition_place) before it stores the transition.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub place: Option<String>,
}

/// The evidence for a verdict.
#[derive(Debug, Clone, PartialEq, Default, Serialize, Deserialize, JsonSchema)]
pub struct Evidence {
    /// Number of the rule that applied. 0: maintenance. 1: outage or access denied. 1b: the same
    /// on weak evidence, without a quorum. 1c: nobody was served for 3 minutes. 2: too few votes. 2b: too few votes, all failing. 2c:
    /// mesh anomaly. 2d: like 2b, but rule 1b may still apply. 2e: no address that agents may reach.
    /// 2f: no vote is left. 2g: only agents that the target singles out report. 3: intermittent
    /// failures or flapping. 3b: flapping with outages. 3c: failures between challenges. 4: persistent
    /// failures for some agents, or rate limiting. 4b: every probe is rate-limited. 5: slow or failing
    /// checks. 5b: a stuck rollout, or only checks that users do not notice. 5c: a slow or lossy path.
    /// 5d: one on which probes fail or exceed their limit. 6: up.
    pub rule: String,
    /// The alternative outage rule that decided, if the monitor's policy selects one. `failing` and
    /// `ok` then list that rule's votes, which are not confirmed by self-tests.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub decided_by: Option<OutageRule>,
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
    pub failing: Vec<Said>,
    /// Names of the agents that reach the target.
    pub ok: Vec<String>,
    /// The agents that have no vote, each with the reason.
    pub abstaining: Vec<Abstains>,
    /// Time from the first to the latest failed probe, in milliseconds. For `witnesses_silent`, the time since the last usable result.
    pub span_ms: Ms,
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
    #[schemars(with = "Vec<String>")]
    pub explanations: Explanations,
    /// How long a vote is valid, in milliseconds.
    pub ttl_ms: Ms,
    /// Median time between failures of a flapping target, in milliseconds.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub rhythm_ms: Option<Ms>,
    /// Present if several targets at the same hosting provider are failing, which makes them one
    /// incident.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub group: Option<Group>,
}

/// Targets at one hosting provider that are failing together while the agents' canaries respond.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Group {
    /// The hosting provider.
    pub hosting: String,
    /// Number of its targets that are failing.
    pub failing: u32,
    /// Number of its targets that are monitored.
    pub targets: u32,
    /// Since when at least one of the targets has been failing, in milliseconds on the
    /// coordinator's clock. All targets in one incident have the same value.
    pub since: Ms,
}

/// The latest result of a failing agent.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct Said {
    /// Name of the agent.
    pub agent: String,
    /// The agent's region.
    pub region: String,
    /// The agent's network provider.
    pub provider: String,
    /// The step that failed.
    pub step: Option<Step>,
    /// The reason for the failure.
    pub reason: Option<Reason>,
    /// Start of the agent's latest probe, in milliseconds on the coordinator's clock.
    pub began: Ms,
    /// Number of consecutive probes with this kind of result.
    pub in_a_row: u32,
}

impl Said {
    pub(crate) fn new(by: &Witness, error: Option<(Step, Reason)>, began: Ms, count: u32) -> Self {
        Self {
            agent: by.agent.clone(),
            region: by.region.clone(),
            provider: by.provider.clone(),
            step: error.map(|(step, _)| step),
            reason: error.map(|(_, reason)| reason),
            began,
            in_a_row: count,
        }
    }
}

/// An agent that has no vote.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Abstains {
    /// Name of the agent.
    pub agent: String,
    /// The reason: an agent fault (`silent`, `self_test`, `lag` or `quarantined`), `no_result` (it
    /// has not reported yet), `stale` (its last result has expired, or is a success from before the fault) or `agent_fault` (its last
    /// result was inconclusive or not confirmed by a self-test). It is `singled_out` if the target
    /// keeps refusing or failing this agent while it serves others.
    pub why: String,
}

#[cfg(test)]
mod tests;
