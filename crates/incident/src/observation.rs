//! The input of the engine: the current state of one subject.

use std::collections::BTreeMap;

use api_types::incidents::{IncidentDeploy, IncidentEvidence, IncidentKind, IncidentSeverity};
use assessment::Concern;
use model::verdict::Verdict;
use serde::{Deserialize, Serialize};

use crate::Ms;
use crate::topic::Topic;

/// Something that can have one kind of problem.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Subject {
    /// The kind of incident that the problem causes.
    pub kind: IncidentKind,
    /// The name of a monitor, or of a part of the mesh, such as `agent eu-1`.
    pub name: String,
}

impl Subject {
    /// Creates a subject.
    pub fn new(kind: IncidentKind, name: impl Into<String>) -> Self {
        let name = name.into();
        Self { kind, name }
    }

    /// Returns the subject that records whether a monitor is affected by a mesh anomaly.
    #[must_use]
    pub fn anomaly(monitor: &str) -> Self {
        Topic::Monitor(monitor, Concern::Anomaly).subject()
    }

    pub(crate) fn verdict(monitor: &str) -> Self {
        Self::new(IncidentKind::Availability, monitor)
    }

    /// Returns the monitor whose deletion or pause ends this subject's problem.
    #[must_use]
    pub fn monitor(&self) -> Option<&str> {
        Topic::of(self).monitor()
    }
}

/// The parts of a monitor that routes and messages need.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct MonitorInfo {
    /// The monitor's labels.
    pub labels: BTreeMap<String, String>,
    /// The monitor's owner.
    pub owner: Option<String>,
    /// URL of the monitor's runbook.
    pub runbook: Option<String>,
    /// Host and port of the target.
    pub server: String,
    /// The declared or derived hosting provider.
    pub hosting: String,
    /// The generation of the monitor from which these values were read.
    #[serde(default)]
    pub generation: u64,
}

/// The description of a problem.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Details {
    /// What follows the monitor's name in a title. For a subject without a monitor, this is the whole title.
    pub headline: String,
    /// The evidence in one sentence.
    pub summary: String,
    /// The failure reason, or a word for the condition.
    pub reason: Option<String>,
    /// The scope of the verdict.
    pub scope: Option<String>,
    /// The regions from which the target fails, sorted.
    pub regions: Vec<String>,
}

/// Which other problems share an incident with this one.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Group {
    /// None.
    Alone,
    /// Outages at the monitor's hosting provider.
    Hosting,
    /// Regional faults with the same scope.
    Scope {
        /// Whether most targets at the monitor's hosting provider are failing. The monitor then
        /// prefers that provider's outage to a new incident.
        is_hosting_failing: bool,
    },
    /// Problems of the same kind with this key.
    Key(String),
    /// Like [`Self::Key`], but the incident accepts members until it is resolved.
    Lasting(String),
}

/// A problem.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Condition {
    /// The severity of the problem.
    pub severity: IncidentSeverity,
    /// When the problem began.
    pub since: Ms,
    /// How long the problem must be observed before it opens an incident.
    pub delay: Ms,
    /// Whether a member that is already failing keeps its severity.
    pub keeps_severity: bool,
    /// Which other problems share its incident.
    pub group: Group,
    /// The description.
    pub details: Details,
    /// The headline for several monitors. Without it, a title names only one of them.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub plural: Option<String>,
}

/// The state of a subject.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Signal {
    /// The subject has a problem.
    Failing(Condition),
    /// The subject has no problem.
    Clear,
    /// The state is unknown. This neither opens nor resolves an incident.
    Unknown,
    /// The monitor is in maintenance.
    Muted,
    /// The monitor is paused.
    Paused,
    /// The subject no longer exists.
    Deleted,
}

/// A report about one subject.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct Observation {
    /// What the report is about.
    pub subject: Subject,
    /// When the subject entered this state.
    pub at: Ms,
    /// The state.
    pub signal: Signal,
    /// The sentence for the timeline.
    pub text: String,
    /// The monitor. `None` for a part of the mesh, and optional unless the subject is failing.
    pub monitor: Option<MonitorInfo>,
    /// The verdict, if a transition is reported. Other observations come from periodic scans.
    pub verdict: Option<Verdict>,
    /// What each agent reported.
    pub evidence: Option<IncidentEvidence>,
    /// The monitor's latest deploy within [`crate::DEPLOY_WINDOW`].
    pub deploy: Option<IncidentDeploy>,
}

impl Observation {
    /// Creates an observation without a monitor, verdict or deploy.
    #[must_use]
    pub fn new(subject: Subject, signal: Signal, at: Ms) -> Self {
        let text = match &signal {
            Signal::Failing(condition) => &condition.details.summary,
            Signal::Clear => "The problem has ended",
            Signal::Unknown => "The state is unknown",
            Signal::Muted => "The monitor is in maintenance",
            Signal::Paused => "The monitor was paused",
            Signal::Deleted => "The monitor was deleted",
        };
        Self {
            text: text.to_owned(),
            subject,
            at,
            signal,
            monitor: None,
            verdict: None,
            evidence: None,
            deploy: None,
        }
    }

    /// Returns the problem, if the subject has one.
    #[must_use]
    pub const fn condition(&self) -> Option<&Condition> {
        if let Signal::Failing(condition) = &self.signal {
            Some(condition)
        } else {
            None
        }
    }

    pub(crate) fn hosting(&self) -> &str {
        self.monitor.as_ref().map_or("", |info| &info.hosting)
    }
}
