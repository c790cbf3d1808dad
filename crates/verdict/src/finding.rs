//! A problem on the paths from some or all agents to a target, which is reported beside its verdict.

use serde::{Deserialize, Serialize};

use crate::Ms;
use crate::labels::Cause;

/// The place of a finding that every measuring agent has.
pub const EVERYWHERE: &str = "everywhere";

/// What a finding is about. A verdict summarises the first that a monitor has.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Symptom {
    /// Probes lose packets.
    Loss,
    /// The round trip has risen.
    SlowNetwork,
    /// The server's own time has risen for some agents.
    SlowServer,
    /// Some agents' probes take longer than the monitor's `max_total`, for no other symptom.
    OverLimit,
}

impl Symptom {
    /// All symptoms, in order.
    pub const ALL: [Self; 4] = [
        Self::Loss,
        Self::SlowNetwork,
        Self::SlowServer,
        Self::OverLimit,
    ];

    /// Returns the word in the API and the metrics.
    #[must_use]
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::Loss => "loss",
            Self::SlowNetwork => "slow_network",
            Self::SlowServer => "slow_server",
            Self::OverLimit => "over_limit",
        }
    }

    /// Returns the `reason` of a region or an incident with this symptom.
    #[must_use]
    pub fn reason(self) -> &'static str {
        self.cause().label()
    }

    /// Returns whether the kernel measures it, so that neither the server's load nor the agent's can cause it.
    #[must_use]
    pub const fn is_in_transit(self) -> bool {
        matches!(self, Self::Loss | Self::SlowNetwork)
    }

    pub(crate) const fn cause(self) -> Cause {
        match self {
            Self::Loss => Cause::Loss,
            Self::SlowNetwork | Self::SlowServer | Self::OverLimit => Cause::Latency,
        }
    }
}

/// One symptom of one monitor. Checkpoints store it, and replicas send it to their leader.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct Finding {
    /// What is wrong.
    pub symptom: Symptom,
    /// The start of the first affected probe.
    pub since: Ms,
    /// The smallest place that contains the agents, or [`EVERYWHERE`].
    pub place: String,
    /// Every explanation, as in the scope of a verdict. `None` if the place is [`EVERYWHERE`].
    pub scope: Option<String>,
    /// The affected agents.
    pub agents: Vec<String>,
    /// The agents that reach the target without any symptom.
    pub unaffected: Vec<String>,
    /// The number of independent witnesses among all agents, the affected ones and the unaffected ones.
    pub independent: [u32; 3],
    /// Whether probes have failed or exceeded their limit.
    pub is_harmful: bool,
    /// The latest duration for the agent with the largest rise.
    pub current_ms: Option<u32>,
    /// That agent's duration before the rise.
    pub usual_ms: Option<u32>,
    /// The share of the agents' latest probes that lost packets, from 0 to 1.
    pub affected_share: Option<f64>,
    /// The figures in words.
    pub summary: String,
}

/// A monitor's findings as they were when each last changed.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
pub struct FindingList {
    /// At most one finding for each symptom, in the order of [`Symptom::ALL`].
    pub open: Vec<Finding>,
    /// The symptoms whose latest finding ended with normal measurements. Any other may merely have become usual.
    pub recovered: Vec<Symptom>,
    /// The symptoms whose latest finding ended with the first probes after an edit.
    pub edited: Vec<Symptom>,
}

impl FindingList {
    /// Returns the open finding with a symptom.
    #[must_use]
    pub fn get(&self, symptom: Symptom) -> Option<&Finding> {
        self.open.iter().find(|it| it.symptom == symptom)
    }

    /// Converts all times to another clock.
    #[must_use]
    pub fn with_times(mut self, convert: impl Fn(Ms) -> Ms) -> Self {
        for finding in &mut self.open {
            finding.since = convert(finding.since);
        }
        self
    }
}
