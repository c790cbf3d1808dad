//! The problems on the paths from agents to a target, which a status lists beside its verdict.

use std::net::IpAddr;

use model::WidgetReport;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::Time;

/// One symptom on the paths from some or all agents to a target.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, JsonSchema)]
#[non_exhaustive]
pub struct NetworkFinding {
    /// What is wrong: `loss`, `slow_network`, `slow_server`, `over_limit`, `bad_address`,
    /// `ipv4_broken`, `ipv6_broken`, `no_ipv4` or `private_address`. Later releases can add symptoms.
    pub symptom: String,
    /// When the first affected probe began.
    pub since: Time,
    /// The smallest place that has the affected agents, such as `region:eu`, `provider:aws` or
    /// `agent:us-1`, or else `everywhere`. Several are joined with ` + `.
    pub place: String,
    /// The affected agents.
    pub agents: Vec<String>,
    /// The addresses at fault, or else those that these agents last reached, where known.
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
    /// Whether the monitor's `ignore_warnings` turns off the warning about it. Absent if not.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub ignored: bool,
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
            ignored: false,
        }
    }

    /// Returns whether the fault is in the target's addresses. Its agents then only observe it.
    #[must_use]
    pub fn is_about_addresses(&self) -> bool {
        self.address_title().is_some()
    }

    fn address_title(&self) -> Option<&'static str> {
        match self.symptom.as_str() {
            "bad_address" => Some("failing address"),
            "ipv4_broken" => Some("IPv4 does not work"),
            "ipv6_broken" => Some("IPv6 does not work"),
            "no_ipv4" => Some("no public IPv4 address"),
            "private_address" => Some("private address in DNS"),
            _ => None,
        }
    }

    /// Returns the symptom and the place in words, such as `packet loss from region eu`.
    /// A finding about addresses names no place.
    #[must_use]
    pub fn title(&self) -> String {
        if let Some(title) = self.address_title() {
            return title.to_owned();
        }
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

/// The state of one of a target's IP addresses.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[non_exhaustive]
pub struct AddressStatus {
    /// The IP address.
    pub address: IpAddr,
    /// `ok`, `suspect` (its failure is not confirmed) or `bad`. Later releases can add states.
    pub state: String,
    /// Why the address fails, such as `tcp_timeout`. Null if it works.
    pub reason: Option<String>,
    /// When the address began to fail. Null if it works.
    pub since: Option<Time>,
    /// The agents for which the address works.
    pub ok: Vec<String>,
    /// The agents for which the address fails.
    pub failing: Vec<String>,
}

impl AddressStatus {
    /// Creates a status without a failure or agents.
    #[must_use]
    pub const fn new(address: IpAddr, state: String) -> Self {
        Self {
            address,
            state,
            reason: None,
            since: None,
            ok: Vec::new(),
            failing: Vec::new(),
        }
    }
}

/// Reads the findings and addresses from the JSON of a status. [`Status`](crate::status::Status) does not have them.
#[derive(Debug, Clone, PartialEq, Deserialize)]
#[non_exhaustive]
pub struct StatusFindings {
    /// The open findings.
    #[serde(default)]
    pub network_findings: Vec<NetworkFinding>,
    /// The target's addresses.
    #[serde(default)]
    pub addresses: Vec<AddressStatus>,
    /// The kinds of warning that the monitor ignores.
    #[serde(default)]
    pub ignore_warnings: Vec<String>,
    /// The patterns of the tools whose changes it ignores.
    #[serde(default)]
    pub ignore_tools: Vec<String>,
    /// The server's widgets, if the monitor checks them.
    #[serde(default)]
    pub widgets: Option<WidgetReport>,
}
