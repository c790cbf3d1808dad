//! Corrections: maintenance and outages that a person declares for a time that has passed.

use std::collections::BTreeMap;

use model::{MonitorId, Period};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::{Lenient, Time};

model::closed_words! {
    /// What a correction declares.
    pub enum DeclaredState ("kind of correction") {
        /// The servers were in maintenance, so their failures are not downtime.
        Maintenance = "maintenance",
        /// The servers were down, whatever the probes saw.
        Outage = "outage",
    }
}

/// A request to correct the past. Set `monitors` or `labels`, and either `until` or `for`.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct NewCorrection {
    /// What happened.
    pub kind: DeclaredState,
    /// The monitors, at most 1,000. A deleted monitor must still have a log.
    #[serde(default)]
    pub monitors: Vec<MonitorId>,
    /// Selects the monitors that have all of these labels at the time of the request.
    #[serde(default)]
    pub labels: BTreeMap<String, String>,
    /// When it began, at most 400 days ago.
    pub from: String,
    /// When it ended, or `now`. The same date as in `from` means that whole day.
    #[serde(default)]
    pub until: Option<String>,
    /// How long it lasted, at most 24 h.
    #[serde(default, rename = "for")]
    pub duration: Option<Period>,
    /// The zone of times without an offset, such as `Europe/Berlin`.
    #[serde(default)]
    pub time_zone: Option<String>,
    /// Why the past is corrected: one line of at most 500 characters. Reports show it, but status pages do not.
    pub reason: String,
}

/// Maintenance or an outage that a person has declared for a past time.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct DeclaredCorrection {
    /// The ID with which it is withdrawn.
    pub id: String,
    /// What happened.
    pub kind: Lenient<DeclaredState>,
    /// The monitors that the API key may read, sorted by name.
    pub monitors: Vec<String>,
    /// When it began.
    pub from: Time,
    /// When it ended.
    pub until: Time,
    /// Why the past was corrected.
    pub reason: String,
    /// The person or key that declared it.
    pub author: String,
    /// When it was declared.
    pub declared_at: Time,
}

/// The corrections that are in effect.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct DeclaredCorrections {
    /// The corrections, with the latest declaration first. It overrides earlier ones where they overlap.
    pub corrections: Vec<DeclaredCorrection>,
}
