//! Deploy gates, which decide from probes whether a version is promoted or rolled back.

use model::monitor::{ErrorRateSpec, GateSpec, HistoryCheckSpec, PromqlSpec, ThresholdSpec};
use model::{MonitorId, Period, deserialize_warmup};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::GateFindings;
use crate::gate_evidence::{Decision, GateEvidence};
use crate::{Lenient, Time};

/// A request to start a gate, or to read the gate that an identical `monitor` and `key` started.
/// Each rule that is not set comes from the monitor's `gate` field, which describes the rules.
//
// The rules are not a flattened `GateSpec`, because flattening disables the rejection of unknown
// fields and the field paths in errors.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
#[schemars(rename = "Gate")]
pub struct GateRequest {
    /// The monitor to gate.
    pub monitor: MonitorId,
    /// Identifies the gate in repeated requests, for the same release and until 5 minutes after its
    /// decision: one line of at most 200 bytes. Default: derived from `deploy`, `version` or
    /// `expect_version`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub key: Option<String>,
    /// ID of the deploy to judge. Default: the monitor's latest deploy, if it is at most 30 minutes
    /// old and does not contradict `version`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub deploy: Option<u64>,
    /// The version under test. Default: that of the deploy, or else `expect_version`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub version: Option<String>,
    /// The version that the server must report in `serverInfo` before the gate promotes.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub expect_version: Option<String>,
    /// Time at the start in which results are ignored.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[serde(deserialize_with = "deserialize_warmup")]
    pub warmup: Option<Period>,
    /// Minimum time to observe after the warm-up before promoting.
    #[serde(default, rename = "for", skip_serializing_if = "Option::is_none")]
    pub observe: Option<Period>,
    /// Time after the warm-up at which an undecided gate becomes inconclusive.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub timeout: Option<Period>,
    /// Time between probes from each agent while the gate runs.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub interval: Option<Period>,
    /// The shares of failed probes that the gate tells apart.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub error_rate: Option<ErrorRateSpec>,
    /// A probe is slow if it takes this many times as long as its agent's p95 in the baseline.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub p95_factor: Option<f64>,
    /// A probe is slow if it takes longer than this. It replaces `p95_factor`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub max_p95: Option<Period>,
    /// The monitor that supplies the normal latency.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub baseline: Option<MonitorId>,
    /// How long the gate can still roll back after a promotion.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub armed_for: Option<Period>,
    /// Fixed limits that roll back when they are exceeded for a time.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub thresholds: Vec<ThresholdSpec>,
    /// An availability that a monitor must have had before the version is promoted.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub history: Option<HistoryCheckSpec>,
    /// Conditions on the coordinator's Prometheus.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub promql: Vec<PromqlSpec>,
}

impl GateRequest {
    /// Creates a request with the given rules and no key, deploy or version.
    #[must_use]
    pub fn new(monitor: MonitorId, rules: GateSpec) -> Self {
        Self {
            monitor,
            key: None,
            deploy: None,
            version: None,
            expect_version: None,
            warmup: rules.warmup,
            observe: rules.observe,
            timeout: rules.timeout,
            interval: rules.interval,
            error_rate: rules.error_rate,
            p95_factor: rules.p95_factor,
            max_p95: rules.max_p95,
            baseline: rules.baseline,
            armed_for: rules.armed_for,
            thresholds: rules.thresholds,
            history: rules.history,
            promql: rules.promql,
        }
    }

    /// Returns the rules that the request sets.
    #[must_use]
    pub fn rules(&self) -> GateSpec {
        let mut rules = GateSpec::default();
        rules.warmup = self.warmup;
        rules.observe = self.observe;
        rules.timeout = self.timeout;
        rules.interval = self.interval;
        rules.error_rate = self.error_rate;
        rules.p95_factor = self.p95_factor;
        rules.max_p95 = self.max_p95;
        rules.baseline.clone_from(&self.baseline);
        rules.armed_for = self.armed_for;
        rules.thresholds.clone_from(&self.thresholds);
        rules.history.clone_from(&self.history);
        rules.promql.clone_from(&self.promql);
        rules
    }
}

/// A gate with its current decision.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct Gate {
    /// Number of the gate, starting at 1.
    pub id: u64,
    /// Name of the gated monitor.
    pub monitor: String,
    /// Identifies the gate in repeated requests.
    pub key: String,
    /// Whether the rollout has ended, so that a request with `key` starts a new gate.
    #[serde(default)]
    pub key_released: bool,
    /// ID of the deploy that the gate judges.
    pub deploy: Option<u64>,
    /// The version under test.
    pub version: Option<String>,
    /// The most recent other version that a gate of this monitor promoted, and that no later gate or
    /// deploy marker shows to be bad: the version to restore after a rollback. A version that never
    /// answered is skipped if the server's version follows the deploys.
    pub last_promoted_version: Option<String>,
    /// The version that the server must report before the gate promotes.
    pub expect_version: Option<String>,
    /// The decision. Only an override, or a rollback while the gate is armed, changes a decision
    /// other than `pending`.
    pub decision: Lenient<Decision>,
    /// Explanation of the decision, for display. After an override, it has the user's reason, and
    /// then the gate's own decision and reason.
    pub why: String,
    /// Name of the API key that started the gate.
    pub actor: Option<String>,
    /// When the gate started.
    pub started_at: Time,
    /// When the current decision was made. Null while it is `pending`.
    pub decided_at: Option<Time>,
    /// Until when the gate can still roll back after its promotion. Null if it is not armed.
    pub armed_until: Option<Time>,
    /// Time between probes from each agent, after the request caps, in milliseconds.
    pub interval_ms: u64,
    /// Number of agents that were assigned to the monitor when the gate started.
    pub agents: u32,
    /// The agents that are ignored, because they were failing regionally before the deploy.
    #[serde(default)]
    pub excluded_agents: Vec<String>,
    /// The rules, including those from the monitor and the default durations.
    pub rules: Lenient<GateSpec>,
    /// The counts and tests behind the decision.
    pub evidence: GateEvidence,
    /// Present if a user set the decision.
    #[serde(rename = "override")]
    pub overridden: Option<GateOverride>,
    /// The versions that answered, the baseline's release and the latency. Absent while nothing is known, and in
    /// webhooks and the responses of hooks.
    #[serde(default, skip_serializing_if = "GateFindings::is_empty")]
    pub findings: GateFindings,
}

impl Gate {
    /// Creates a pending gate with the default rules and no evidence.
    #[must_use]
    pub fn new(id: u64, monitor: &str, started_at: Time) -> Self {
        Self {
            id,
            monitor: monitor.to_owned(),
            key: String::new(),
            key_released: false,
            deploy: None,
            version: None,
            last_promoted_version: None,
            expect_version: None,
            decision: Decision::Pending.into(),
            why: String::new(),
            actor: None,
            started_at,
            decided_at: None,
            armed_until: None,
            interval_ms: 0,
            agents: 0,
            excluded_agents: Vec::new(),
            rules: GateSpec::default().into(),
            evidence: GateEvidence::default(),
            overridden: None,
            findings: GateFindings::default(),
        }
    }

    /// Returns the gate as messages and the responses of hooks have it.
    #[must_use]
    pub fn without_findings(self) -> Self {
        Self {
            findings: GateFindings::default(),
            ..self
        }
    }

    /// Returns a key that sorts the worst decision first: `rollback`, `pending`, `inconclusive`,
    /// `promote`. A decision that this version does not know ranks as `inconclusive`.
    #[must_use]
    pub const fn rank(&self) -> u8 {
        match self.decision.known() {
            Some(Decision::Rollback) => 0,
            Some(Decision::Pending) => 1,
            Some(Decision::Inconclusive) | None => 2,
            Some(Decision::Promote) => 3,
        }
    }
}

/// A record that a user set a gate's decision.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct GateOverride {
    /// Name of the API key that set the decision.
    pub actor: String,
    /// The reason that the user gave.
    pub reason: String,
    /// The decision before the override. An override that repeats an earlier override's decision
    /// does not change it.
    pub previous: Lenient<Decision>,
    /// The gate's own decision, before any override. Absent if a release up to 0.10.0 stored the
    /// override.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub own: Option<OwnDecision>,
}

impl GateOverride {
    /// Returns the gate's own decision, or the previous one if that is not known.
    #[must_use]
    pub fn replaced(&self) -> &Lenient<Decision> {
        self.own
            .as_ref()
            .map_or(&self.previous, |own| &own.decision)
    }
}

/// What a gate had concluded from its probes when a user first overrode it.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "GateOwnDecision")]
pub struct OwnDecision {
    /// The gate's decision, or `pending` if it had not decided.
    pub decision: Lenient<Decision>,
    /// The gate's explanation, for display.
    pub why: String,
    /// When the gate decided. Null if it had not decided.
    pub decided_at: Option<Time>,
}

/// A request to set a gate's decision. The gate stops probing.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
#[schemars(rename = "GateOverride")]
pub struct GateOverrideRequest {
    /// The new decision: `promote`, `rollback` or `inconclusive`.
    pub decision: Decision,
    /// Why the decision is set: one line of at most 200 characters.
    pub reason: String,
}

impl GateOverrideRequest {
    /// Maximum length of `reason`, in characters.
    pub const MAX_REASON_CHARS: usize = 200;
}

/// A page of gates.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct GateList {
    /// The gates, newest first.
    pub gates: Vec<Gate>,
    /// The value of `after` that returns the next page. Null on the last page.
    pub next_after: Option<u64>,
}
