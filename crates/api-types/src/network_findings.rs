//! The problems on the paths from agents to a target, which a status lists beside its verdict.

use std::net::IpAddr;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::Time;

/// One symptom on the paths from some or all agents to a target.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, JsonSchema)]
#[non_exhaustive]
pub struct NetworkFinding {
    /// What is wrong: `loss`, `slow_network`, `slow_server` or `over_limit`. Later releases can add
    /// symptoms.
    pub symptom: String,
    /// When the first affected probe began.
    pub since: Time,
    /// The smallest place that has the affected agents, such as `region:eu`, `provider:aws` or
    /// `agent:us-1`, or else `everywhere`. Several are joined with ` + `.
    pub place: String,
    /// The affected agents.
    pub agents: Vec<String>,
    /// The target's addresses that these agents last reached, where known.
    pub addresses: Vec<IpAddr>,
    /// The round trip or the server's own time for the agent with the largest rise, in milliseconds.
    /// Null if the symptom has no such duration.
    pub current_ms: Option<u32>,
    /// That duration before the rise, in milliseconds.
    pub usual_ms: Option<u32>,
    /// The share of these agents' latest probes that lost packets, from 0 to 1. Null for other symptoms.
    pub affected_share: Option<f64>,
    /// The finding in words.
    pub summary: String,
}

impl NetworkFinding {
    /// Creates a finding without agents, addresses or measurements.
    #[must_use]
    pub const fn new(symptom: String, since: Time, place: String, summary: String) -> Self {
        Self {
            symptom,
            since,
            place,
            agents: Vec::new(),
            addresses: Vec::new(),
            current_ms: None,
            usual_ms: None,
            affected_share: None,
            summary,
        }
    }

    /// Returns the symptom and the place in words, such as `packet loss from region eu`.
    #[must_use]
    pub fn title(&self) -> String {
        let symptom = match self.symptom.as_str() {
            "loss" => "packet loss".to_owned(),
            "over_limit" => "over the time limit".to_owned(),
            other => other.replace('_', " "),
        };
        let places = self
            .place
            .split(" + ")
            .map(|place| place.replacen(':', " ", 1));
        format!("{symptom} from {}", Vec::from_iter(places).join(" and "))
    }
}

/// Reads the findings from the JSON of a status. [`Status`](crate::status::Status) does not have them.
#[derive(Debug, Clone, PartialEq, Deserialize)]
#[non_exhaustive]
pub struct StatusFindings {
    /// The open findings. Coordinators up to release 0.5.0 report none.
    #[serde(default)]
    pub network_findings: Vec<NetworkFinding>,
}
