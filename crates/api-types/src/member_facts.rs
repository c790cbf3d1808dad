//! The facts behind the sentences of an incident.

use std::collections::BTreeMap;
use std::fmt;
use std::net::{IpAddr, SocketAddr};

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::Time;
use crate::incidents::IncidentDeploy;
use crate::rollout::Rollout;

/// The facts about each member, by the name of its monitor.
pub type FactsByMonitor = BTreeMap<String, MemberFacts>;

/// The facts behind a member's `title` and `summary`. Read these instead of the sentences, whose wording can change.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
#[non_exhaustive]
pub struct MemberFacts {
    /// The impact on users, such as `all_users`, `some_places`, `some_requests` or `unseen`. Later releases can add values.
    pub impact: String,
    /// The kind of problem, such as `failures`, `latency` or `issuer_down`. Later releases can add values.
    pub cause: String,
    /// How many independent agents fail. Absent if a count would mislead.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub witnesses: Option<FailingCount>,
    /// How many of the latest probes failed, if only some did.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub probes: Option<FailingCount>,
    /// Why the evidence was weak at the verdict, in one sentence. Absent if it was not.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub weak_evidence: Option<String>,
    /// The cause that `weak_evidence` states, as a clause. Absent in an incident from release 0.8.0 or earlier.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub weak_evidence_cause: Option<String>,
    /// What the summary states besides the error and the witnesses.
    pub remark: String,
    /// The latest edit of the monitor's probe in the 30 minutes before the problem, unless a probe succeeded in between.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub edit: Option<MonitorEdit>,
    /// The monitor's latest deploy in the 30 minutes before the problem was announced.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub deploy: Option<IncidentDeploy>,
    /// Whether the problem began before the end of a maintenance, which delayed its alert. Absent if it did not.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub follows_maintenance: bool,
    /// Whether scattered failures or a slowdown have stopped, but not yet for long enough to end the alert. Absent if false.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub is_recovering: bool,
    /// Whether the problem ended with an edit of the monitor, instead of a recovery.
    pub ended_by_edit: bool,
    /// The edit that made the monitor ignore this warning. The problem may continue, and `ended_by_edit` is true.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub ignored: Option<MonitorEdit>,
    /// The approval of the changed tools that closed this warning. `ended_by_edit` is then true.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub approved: Option<MonitorEdit>,
    /// The incident that has reported the member's problem since the member moved.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub replaced_by: Option<u64>,
    /// When the certificate or credential of an `expiry` incident expires.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub expires_at: Option<Time>,
    /// The URL for `parallax auth login`, if the monitor's login has ended. Absent if it may contain a secret.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub login_url: Option<String>,
    /// The issuer that the server names instead of the pinned one, if `cause` is `issuer_changed`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub new_issuer: Option<String>,
    /// The regions that a release has missed, if that is the problem.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub rollout: Option<Rollout>,
    /// Present if the problem has ended and returned during the incident. The member's `since` is its latest start.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub episodes: Option<Episodes>,
    /// The start of the lesser problem from which this one grew.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub lesser_since: Option<Time>,
    /// The agents whose late results show that what paged as an outage was a fault of only some places.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub reached_by: Vec<String>,
    /// The addresses at which the latest probes had failed at the verdict, as `IP:PORT`. Absent if none is known.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub failed_addresses: Vec<SocketAddr>,
    /// Present if the failures began when the host name stopped resolving to the addresses of the last success.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub address_change: Option<AddressChange>,
    /// The time between an agent's scheduled probes. Present for an outage.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub interval_seconds: Option<u64>,
}

/// The addresses of a host name before and after a change in DNS. Each list has at most four.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[non_exhaustive]
pub struct AddressChange {
    /// The addresses at the last success.
    pub former: Vec<IpAddr>,
    /// The addresses at the failures.
    pub present: Vec<IpAddr>,
}

impl AddressChange {
    /// Creates a change.
    #[must_use]
    pub const fn new(former: Vec<IpAddr>, present: Vec<IpAddr>) -> Self {
        Self { former, present }
    }

    /// Returns the address family and the record type that the name has lost, if only the other is left.
    #[must_use]
    pub fn lost_record(&self) -> Option<(&'static str, &'static str)> {
        let was_ipv4 = self.former.first()?.is_ipv4();
        let has_family = |address: &IpAddr| address.is_ipv4() == was_ipv4;

        let is_lost = self.former.iter().all(has_family) && !self.present.iter().any(has_family);
        is_lost.then_some(if was_ipv4 {
            ("IPv4", "A")
        } else {
            ("IPv6", "AAAA")
        })
    }
}

impl fmt::Display for AddressChange {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let [former, present] = [&self.former, &self.present]
            .map(|addresses| Vec::from_iter(addresses.iter().map(IpAddr::to_string)).join(", "));

        match self.lost_record() {
            Some((_, record)) => write!(
                f,
                "The host name has lost its {record} record ({former}), and resolves only to {present}"
            ),
            None => write!(
                f,
                "The host name now resolves to {present}, and no longer to {former}"
            ),
        }
    }
}

/// The separate periods in which a monitor had its problem.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[non_exhaustive]
pub struct Episodes {
    /// Their number, with the latest.
    pub count: u32,
    /// The start of the first.
    pub since: Time,
    /// The total duration of those that have ended.
    pub total_seconds: u64,
}

impl Episodes {
    /// Creates a summary.
    #[must_use]
    pub const fn new(count: u32, since: Time, total_seconds: u64) -> Self {
        Self {
            count,
            since,
            total_seconds,
        }
    }
}

/// How many witnesses or probes fail.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[non_exhaustive]
pub struct FailingCount {
    /// The number that fail.
    pub failing: u32,
    /// The number that were counted.
    pub total: u32,
}

impl FailingCount {
    /// Creates a count.
    #[must_use]
    pub const fn new(failing: u32, total: u32) -> Self {
        Self { failing, total }
    }
}

/// A change of a monitor's settings.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[non_exhaustive]
pub struct MonitorEdit {
    /// When the monitor was changed.
    pub at: Time,
    /// The person or key that changed it.
    pub actor: Option<String>,
}

impl MonitorEdit {
    /// Creates an edit.
    #[must_use]
    pub const fn new(at: Time, actor: Option<String>) -> Self {
        Self { at, actor }
    }
}

impl MemberFacts {
    /// Creates facts that have only a remark.
    #[must_use]
    pub fn with_remark(remark: &str) -> Self {
        Self {
            remark: remark.to_owned(),
            ..Self::default()
        }
    }

    /// Returns the witnesses in words, such as `2 of 3 independent agents`.
    #[must_use]
    pub fn seen_by(&self) -> Option<String> {
        let FailingCount { failing, total } = self.witnesses?;
        let noun = if total == 1 { "agent" } else { "agents" };
        Some(format!("{failing} of {total} independent {noun}"))
    }
}
