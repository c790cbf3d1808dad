//! Agents: their status, enrolment, upgrades and the secrets sent to them.

use std::collections::BTreeMap;

use model::Period;
use model::verdict::Fault;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::{HostFault, Lenient, Time};

/// All enrolled agents, including revoked ones.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct AgentList {
    /// Time of the response.
    pub as_of: Time,
    /// The agents.
    pub agents: Vec<Agent>,
    /// The `cursor` of the next page. Absent on the last page, and if the request had no `limit`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub next_cursor: Option<String>,
}

/// All enrolled agents, including revoked ones, with the causes of their faults.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "AgentList")]
#[non_exhaustive]
pub struct AgentListDetail {
    /// The agents.
    #[serde(flatten)]
    pub list: AgentList,
    /// Names of the listed agents that report that DNS fails. Absent if there are none.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub dns_failing: Vec<String>,
    /// Names of the listed agents that probe through a proxy. Absent if there are none.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub proxied: Vec<String>,
    /// Names of the listed agents whose proxy is unusable. Absent if there are none.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub proxy_failing: Vec<String>,
    /// The listed agents whose version differs from the coordinator's.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub outdated: Vec<String>,
    /// The faults of the reporting agents' hosts, by agent. Absent if there are none.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub host_faults: BTreeMap<String, Vec<Lenient<HostFault>>>,
    /// The coordinator's `endpoint`, as `host:port`. Absent if it has none.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub endpoint: Option<String>,
    /// The `host:port` that each agent has last dialled. It is unknown for an agent up to release
    /// 0.9.0, and for one that has not connected since the coordinator started.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub dialled: BTreeMap<String, String>,
    /// The agents that dial neither `endpoint` nor the address of a replica. Absent if there are none.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub dialling_elsewhere: Vec<String>,
}

impl AgentListDetail {
    /// Returns what there is to say about an agent's host, or an empty list.
    #[must_use]
    pub fn notes(&self, agent: &str) -> Vec<&'static str> {
        let network = [
            (&self.dns_failing, "DNS fails"),
            (&self.proxy_failing, "proxy fails"),
            (&self.proxied, "proxied"),
        ];
        let has_agent = |agents: &[String]| agents.iter().any(|name| name == agent);
        let network = network.into_iter().find(|(agents, _)| has_agent(agents));

        let faults = self.host_faults.get(agent).into_iter().flatten();
        let faults = faults.filter_map(|fault| Some(fault.known()?.note()));
        faults.chain(network.map(|(_, note)| note)).collect()
    }

    /// Returns the address that an agent dials, if it is not the coordinator's own.
    #[must_use]
    pub fn other_address(&self, agent: &str) -> Option<&str> {
        let is_other = self.dialling_elsewhere.iter().any(|name| name == agent);
        self.dialled
            .get(agent)
            .filter(|_| is_other)
            .map(String::as_str)
    }
}

impl From<AgentList> for AgentListDetail {
    fn from(list: AgentList) -> Self {
        Self {
            list,
            dns_failing: Vec::new(),
            proxied: Vec::new(),
            proxy_failing: Vec::new(),
            outdated: Vec::new(),
            host_faults: BTreeMap::new(),
            endpoint: None,
            dialled: BTreeMap::new(),
            dialling_elsewhere: Vec::new(),
        }
    }
}

/// An enrolled agent and its current state.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct Agent {
    /// Name of the agent.
    pub id: String,
    /// Region that was assigned at enrolment.
    pub region: String,
    /// Network provider that was assigned at enrolment.
    pub provider: String,
    /// Latitude in degrees, if it was given at enrolment.
    pub latitude: Option<f64>,
    /// Longitude in degrees, if it was given at enrolment.
    pub longitude: Option<f64>,
    /// Whether the agent probes only monitors that name its region or its labels.
    pub private: bool,
    /// Labels that monitors can select with `agent_labels`.
    pub labels: BTreeMap<String, String>,
    /// When the agent enrolled.
    pub enrolled_at: Time,
    /// When the agent was revoked. Null if it is not revoked.
    pub revoked_at: Option<Time>,
    /// When the agent was locked out because its state directory had been copied. It stays locked
    /// until an operator confirms it. Null if it is not locked.
    pub locked_at: Option<Time>,
    /// When an operator quarantined the agent, which stops its results from counting towards
    /// verdicts. Null if it is not quarantined.
    pub quarantined_at: Option<Time>,
    /// Number of times in about the last week that the agent reconnected with an expired
    /// certificate.
    pub recoveries: usize,
    /// Generation of the agent's certificate. It increases when the certificate is renewed.
    pub certificate_generation: u64,
    /// Whether the agent is connected to the coordinator.
    pub connected: bool,
    /// `healthy`, or `fault` if the agent has the problem named in `fault`.
    #[schemars(with = "String", extend("enum" = ["healthy", "fault"]))]
    pub state: Lenient<AgentState>,
    /// The agent's current problem. `silent` and `quarantined` remove its vote, and `self_test` and
    /// `lag` excuse the failures that they can cause. Null if it is healthy.
    pub fault: Option<Lenient<Fault>>,
    /// When the current state began. Null if the agent has not reported since the coordinator
    /// started.
    pub state_since: Option<Time>,
    /// How often other agents contradict this agent's results. Null if no result could be compared
    /// in the last 24 hours.
    pub disagreement: Option<Disagreement>,
    /// Details that are present only if the agent has reported since the coordinator started.
    #[serde(flatten)]
    pub activity: Option<AgentActivity>,
}

model::closed_words! {
    /// Whether an agent has a fault.
    pub enum AgentState ("agent state") {
        /// The agent has no fault.
        Healthy = "healthy",
        /// The agent has a fault.
        Fault = "fault",
    }
}

/// What an agent has most recently reported about itself.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct AgentActivity {
    /// Version of the agent.
    pub version: String,
    /// Public network that the agent connects from, as a /24 or /48 prefix. Null if its address is
    /// not public.
    pub network: Option<String>,
    /// Operator of the agent's DNS resolver, if it is one that other agents may also use.
    pub resolver: Option<String>,
    /// When the coordinator last received a message from the agent, in seconds since the Unix
    /// epoch.
    pub heard_at: f64,
    /// How far the agent's wall clock is ahead of the coordinator's, in seconds. For display only.
    /// Null before the first heartbeat.
    pub clock_offset_seconds: Option<f64>,
    /// Number of records in the agent's spool, the buffer for results that await delivery.
    pub spool_records: u64,
    /// Number of records that the agent has dropped without delivering them.
    pub dropped_records: u64,
    /// Whether the spool is held only in memory, so that it would be lost if the agent exited.
    pub spool_in_memory: bool,
    /// How late the agent starts its scheduled probes, in seconds.
    pub scheduler_lag_seconds: f64,
}

/// How often other agents contradict an agent's results for the same targets.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct Disagreement {
    /// Fraction of the compared results that a majority of other agents contradicted, 0 to 1.
    pub ratio: f64,
    /// Number of results that could be compared in the last 24 hours.
    pub compared: u64,
}

/// Agents whose version differs from the coordinator's, and which of them to upgrade next.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct Upgrades {
    /// Version of the coordinator.
    pub version: String,
    /// Names of the agents that run a different version.
    pub outdated: Vec<String>,
    /// Names of the outdated agents that can be upgraded now, all at the same time.
    pub now: Vec<String>,
    /// Number of monitors that have too few independent agents while the agents in `now` are
    /// offline. If no agent can go offline without this effect, `now` lists only one.
    pub weakened: usize,
}

/// Parameters of a new enrolment token and of the agent that will use it.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
#[schemars(rename = "Token")]
pub struct TokenRequest {
    /// Name of the agent: 1 to 64 letters, digits, `-`, `_` or `.`. Default: a generated name.
    #[serde(default)]
    #[schemars(pattern(crate::ID_PATTERN), length(min = 1, max = 64))]
    pub agent: Option<String>,
    /// Region of the agent: 1 to 64 letters, digits, `-`, `_` or `.`.
    #[schemars(pattern(crate::ID_PATTERN), length(min = 1, max = 64))]
    pub region: String,
    /// Cloud or network provider of the agent: 1 to 64 letters, digits, `-`, `_` or `.`.
    #[schemars(pattern(crate::ID_PATTERN), length(min = 1, max = 64))]
    pub provider: String,
    /// Latitude in degrees, -90 to 90. Requires `longitude`.
    #[serde(default)]
    pub latitude: Option<f64>,
    /// Longitude in degrees, -180 to 180. Requires `latitude`.
    #[serde(default)]
    pub longitude: Option<f64>,
    /// Whether the agent probes only monitors that name its region or its labels. Default: false.
    #[serde(default)]
    pub private: bool,
    /// Labels that monitors can select with `agent_labels`.
    #[serde(default)]
    pub labels: BTreeMap<String, String>,
    /// How long the token is valid, 1 s to 24 h. Default: 10 min.
    #[serde(default = "default_ttl")]
    pub ttl: Period,
    /// Address at which the agent reaches the coordinator, as `host:port`. Default: the
    /// coordinator's `--endpoint`.
    #[serde(default)]
    pub endpoint: Option<String>,
    /// Whether the token may replace an enrolled agent of the same name. Default: false.
    #[serde(default)]
    pub replace: bool,
}

const fn default_ttl() -> Period {
    Period::seconds(600)
}

/// A single-use enrolment token.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct Token {
    /// The token to give to the agent. It cannot be retrieved again.
    pub token: String,
    /// Name that the agent will have.
    pub agent: String,
    /// When the token expires.
    pub expires_at: Time,
}

/// The monitors whose secrets were sent to an agent.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct SecretsSent {
    /// Name of the agent.
    pub agent: String,
    /// One entry per monitor.
    pub secrets: Vec<SecretSent>,
}

/// A monitor whose secrets were sent to an agent. Rotate these secrets if the agent is compromised.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct SecretSent {
    /// Name of the monitor.
    pub monitor: String,
    /// When the secrets were first sent.
    pub first_sent_at: Time,
    /// When the secrets were last sent. While the monitor is unchanged, this is accurate to an
    /// hour.
    pub last_sent_at: Time,
}
