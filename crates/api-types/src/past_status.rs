//! What a monitor saw at a past time, and who was alerted.

use model::verdict::Verdict;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::{Lenient, Time};

model::closed_words! {
    /// Why people were, or were not, alerted.
    pub enum AlertReason ("alert reason") {
        /// A channel received a critical alert.
        Paged = "paged",
        /// No probe failed.
        NoFailure = "no_failure",
        /// The failure ended before it could be confirmed.
        TooShort = "too_short",
        /// Other regions reached the server, so the failure was at most a warning.
        TooFewRegions = "too_few_regions",
        /// The problem was only a warning.
        WarningOnly = "warning_only",
        /// The monitor was in maintenance.
        Maintenance = "maintenance",
        /// The monitor was paused.
        Paused = "paused",
        /// A user had acknowledged or snoozed the incident.
        Acknowledged = "acknowledged",
        /// No route sent the incident to a channel.
        NoRoute = "no_route",
        /// No channel has accepted the alert.
        NotDelivered = "not_delivered",
        /// No result was evaluated.
        NotObserved = "not_observed",
        /// The details have expired.
        Expired = "expired",
        /// The stored facts give no reason.
        Unknown = "unknown",
    }
}

/// What a monitor saw at a past time, and who was alerted.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct PastStatus {
    /// Name of the monitor.
    pub monitor: String,
    /// The time that was asked for.
    pub at: Time,
    /// Why people were, or were not, alerted. It is about `failure`, if there is one.
    pub reason: Lenient<AlertReason>,
    /// The reason, as sentences.
    pub why: String,
    /// The verdict at that time, or the state that late results or a correction give it. Null if it is not known.
    pub verdict: Option<PastVerdict>,
    /// Whether a person has marked the failure at that time as a false alarm.
    #[serde(default)]
    pub is_false_alarm: bool,
    /// The failed probes that are nearest to that time.
    pub failure: Option<PastFailure>,
    /// Start of the time that `regions` covers.
    pub from: Time,
    /// End of that time.
    pub to: Time,
    /// What each region saw.
    pub regions: Vec<PastRegion>,
    /// Whether the single probes have expired. `regions` then has the counts of the stored history.
    pub details_expired: bool,
    /// The monitor's incidents at that time.
    pub incidents: Vec<PastIncident>,
}

/// A verdict in the past.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct PastVerdict {
    /// The verdict.
    pub verdict: Lenient<Verdict>,
    /// When it began.
    pub since: Time,
    /// Its explanation.
    pub why: String,
}

/// Failed probes that belong together. A long failure is cut to the time that was read.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct PastFailure {
    /// Start of the first failed probe.
    pub from: Time,
    /// Start of the last failed probe.
    pub to: Time,
    /// The number of failed probes, including confirmations.
    pub probes: usize,
    /// The regions in which they failed.
    pub regions: Vec<String>,
}

/// The probes of one region.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct PastRegion {
    /// Name of the region.
    pub region: String,
    /// The number of probes that succeeded.
    pub succeeded: u64,
    /// The number of probes that failed or were refused.
    pub failed: u64,
    /// The reasons for the failures, such as `server_5xx`.
    pub reasons: Vec<String>,
}

/// An incident that a monitor was in.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct PastIncident {
    /// Number of the incident.
    pub id: u64,
    /// The monitor's problem.
    pub title: String,
    /// For each channel, its first alert about the failure, or else its latest earlier one.
    pub alerts: Vec<PastAlert>,
}

/// An alert that a channel accepted.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct PastAlert {
    /// Name of the channel. Null if the key may not see it.
    pub channel: Option<String>,
    /// When the channel accepted it.
    pub at: Time,
}
