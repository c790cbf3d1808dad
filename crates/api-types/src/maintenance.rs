//! Maintenance periods, during which a monitor does not page.

use std::collections::BTreeMap;

use model::{MonitorId, Period};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::{FieldError, Lenient, Time};

/// A request to start maintenance now. Set either `until` or `for`.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
#[schemars(rename = "Maintenance")]
pub struct MaintenanceRequest {
    /// When the maintenance ends, as an RFC 3339 timestamp at most 7 days from now.
    #[serde(default)]
    pub until: Option<String>,
    /// How long the maintenance lasts, at most 24 h.
    #[serde(default, rename = "for")]
    pub duration: Option<Period>,
    /// Reason to display: one line of at most 200 bytes.
    #[serde(default)]
    pub reason: Option<String>,
}

/// A maintenance period that is in effect.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct Maintenance {
    /// When the maintenance began.
    pub from: Time,
    /// When the maintenance ends automatically.
    pub until: Time,
    /// Reason for the maintenance, if one was given.
    pub reason: Option<String>,
    /// Where the maintenance was declared.
    pub declared_by: Lenient<DeclaredBy>,
}

/// Where a maintenance period was declared.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
pub enum DeclaredBy {
    /// In a maintenance window of the monitor's spec.
    Monitor,
    /// In a request to the maintenance endpoint.
    Api,
}

/// A request to plan maintenance. Set `monitors` or `labels`, and either `until` or `for`.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
#[non_exhaustive]
pub struct MaintenancePlan {
    /// The monitors, at most 1,000.
    pub monitors: Vec<MonitorId>,
    /// Selects the monitors that have all of these labels at the time of the request.
    pub labels: BTreeMap<String, String>,
    /// When the maintenance begins, within a year. Default: now.
    pub from: Option<String>,
    /// When it ends, at most 7 days later.
    pub until: Option<String>,
    /// How long it lasts, at most 24 h.
    #[serde(rename = "for")]
    pub duration: Option<Period>,
    /// The zone of times without an offset, such as `Europe/Berlin`.
    pub time_zone: Option<String>,
    /// Reason for operators: one line of at most 200 bytes.
    pub reason: Option<String>,
    /// Text for status pages, at most 500 characters.
    pub public_text: Option<String>,
}

/// An active or future period of maintenance.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[non_exhaustive]
pub struct MaintenancePeriod {
    /// The ID with which it is cancelled, or `null` for a window in a monitor's spec.
    pub id: Option<String>,
    /// The monitors, sorted by name.
    pub monitors: Vec<String>,
    /// When it begins.
    pub from: Time,
    /// When it ends.
    pub until: Time,
    /// Reason for operators.
    pub reason: Option<String>,
    /// Text for status pages.
    pub public_text: Option<String>,
    /// Facts that need attention. Absent in lists.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub warnings: Vec<FieldError>,
}

/// The active and future maintenance. A recurring window has its current or next period.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[non_exhaustive]
pub struct MaintenanceList {
    /// The periods, earliest first.
    pub periods: Vec<MaintenancePeriod>,
}
