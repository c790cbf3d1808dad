//! The current state of public status pages.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::incidents::Incident;
use crate::problem::FieldError;
use crate::{Lenient, Time};

model::closed_words! {
    /// The state that a status page shows.
    pub enum PublicState ("public state") {
        /// The verdict is `up`.
        Operational = "operational",
        /// The verdict is `unknown`, `auth_walled` or `rate_limited`, or the monitor is paused or
        /// does not exist.
        NoData = "no_data",
        /// The verdict is `maintenance`.
        Maintenance = "maintenance",
        /// The verdict is `degraded`.
        Degraded = "degraded",
        /// The verdict is `regional` or `partial`.
        PartialOutage = "partial_outage",
        /// The verdict is `outage`.
        Outage = "outage",
    }
}

/// The new text of a public note.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
#[non_exhaustive]
pub struct NoteCorrection {
    /// The text, at most 2,000 characters.
    pub text: String,
}

/// Where a status page is served, and what it shows.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct StatusPageStatus {
    /// Name of the page.
    pub name: String,
    /// Heading of the page.
    pub title: String,
    /// When the page was built.
    pub as_of: Time,
    /// URL of the page. Null if neither its `domain` nor `--public-listen` publishes it.
    pub url: Option<String>,
    /// Host name at whose root the page is also served.
    pub domain: Option<String>,
    /// The worst state of the components.
    pub state: Lenient<PublicState>,
    /// The components, in the page's order.
    pub components: Vec<ComponentStatus>,
    /// Number of unresolved incidents on the page.
    pub active_incidents: u64,
    /// Problems with the page's configuration, each with its fix.
    pub warnings: Vec<String>,
}

/// The state of one component of a status page.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct ComponentStatus {
    /// The identifier in the path of the component's badge, `badge/{id}.svg`.
    pub id: String,
    /// Public name of the component.
    pub name: String,
    /// The worst state of the component's monitors.
    pub state: Lenient<PublicState>,
    /// Percentage of the page's period without an outage, excluding maintenance and time without
    /// data. Null if nothing was measured.
    pub uptime: Option<f64>,
}

/// An incident after an action that can add a public note.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, JsonSchema)]
#[non_exhaustive]
pub struct ChangedIncident {
    /// The incident.
    #[serde(flatten)]
    pub incident: Incident,
    /// Why no status page shows the action's public note. Absent if one does, or if there is none.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub warnings: Vec<FieldError>,
}

impl From<Incident> for ChangedIncident {
    fn from(incident: Incident) -> Self {
        let warnings = Vec::new();
        Self { incident, warnings }
    }
}
