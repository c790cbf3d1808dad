//! The requests that open or change an incident.

use model::Period;
use resource::{IncidentKind, IncidentSeverity};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// A manual incident or a drill.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct NewIncident {
    /// One line that describes the problem, at most 200 characters. Required except for a drill.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub title: Option<String>,
    /// Names of the affected monitors, by which the incident is routed.
    pub monitors: Vec<String>,
    /// The kind by which the incident is routed. The default is `manual`, or `availability` for a
    /// drill.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub kind: Option<IncidentKind>,
    /// The default is `critical`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub severity: Option<IncidentSeverity>,
    /// Makes the incident a drill, which is marked `DRILL`, resolves after 2 minutes and appears on
    /// no status page.
    pub drill: bool,
    /// A first note, at most 2,000 characters.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub note: Option<String>,
    /// Whether status pages show the note.
    pub public: bool,
}

/// An acknowledgement, or a resolution without a snooze.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct IncidentAction {
    /// A note for the timeline, at most 2,000 characters.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub note: Option<String>,
    /// Whether status pages show the note.
    pub public: bool,
}

/// A user's resolution of an incident.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
#[non_exhaustive]
pub struct IncidentResolution {
    /// A note for the timeline, at most 2,000 characters.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub note: Option<String>,
    /// Whether status pages show the note.
    pub public: bool,
    /// How long a problem that continues stays resolved, at most `24h`. The default is `5m`. A
    /// problem that gets worse reopens the incident sooner.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub snooze: Option<Period>,
}

/// A note for an incident's timeline.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct NewNote {
    /// The note, at most 2,000 characters.
    pub text: String,
    /// Whether status pages show the note.
    #[serde(default)]
    pub public: bool,
}
