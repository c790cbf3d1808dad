//! What a message reports in addition to its [`Notification`](crate::Notification), whose types
//! cannot gain a field.

use api_types::failures::{IncidentDetail, IncidentFailure};
use api_types::incidents::Incident;
use serde::{Deserialize, Serialize};

/// The facts that are stored and sent with a notification.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct Context {
    /// The failures behind an incident, without headers and bodies. The most relevant is first.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub(crate) failures: Vec<IncidentFailure>,
}

impl Context {
    pub(crate) fn of(detail: &IncidentDetail) -> Self {
        Self {
            failures: detail.failures.iter().map(IncidentFailure::brief).collect(),
        }
    }

    /// Returns the part that is about the monitors in a channel's copy of the incident.
    pub(crate) fn confined_to(&self, seen: &Incident) -> Self {
        let mut own = self.clone();
        // Monitors are sorted by name.
        own.failures
            .retain(|it| seen.monitors.binary_search(&it.monitor).is_ok());
        own
    }
}
