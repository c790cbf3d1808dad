//! Incidents: problems that a team is notified about, with their evidence and timeline.

mod requests;

use std::collections::BTreeMap;

use model::verdict::Verdict;
use model::{Reason, Step};
pub use requests::{IncidentAction, IncidentResolution, NewIncident, NewNote};
pub use resource::{IncidentKind, IncidentSeverity};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::{Lenient, Time};

model::closed_words! {
    /// Whether an incident still needs attention.
    pub enum IncidentState ("incident state") {
        /// No user has acknowledged the incident.
        Open = "open",
        /// A user is working on the incident. Reminders and escalation are stopped.
        Acknowledged = "acknowledged",
        /// The incident is over.
        Resolved = "resolved",
    }
}

model::closed_words! {
    /// The state of one member of an incident.
    pub enum MemberState ("member state") {
        /// The problem continues.
        Failing = "failing",
        /// The problem has ended.
        Recovered = "recovered",
        /// The monitor is in maintenance.
        Muted = "muted",
        /// The monitor was paused, and has left the incident.
        Paused = "paused",
        /// The monitor was deleted, and has left the incident.
        Deleted = "deleted",
        /// The monitor has joined another incident: that of its hosting provider, or of its new team.
        Moved = "moved",
    }
}

model::closed_words! {
    /// What an agent reported about a target.
    pub enum WitnessState ("witness state") {
        /// The target fails for the agent.
        Failing = "failing",
        /// The agent reaches the target.
        Ok = "ok",
        /// The agent has no vote.
        Abstaining = "abstaining",
    }
}

model::closed_words! {
    /// What an entry of a timeline records.
    pub enum TimelineEvent ("timeline event") {
        /// The incident was opened.
        Opened = "opened",
        /// A member joined the incident.
        Joined = "joined",
        /// A member's verdict or condition changed.
        Transition = "transition",
        /// A member was paused or deleted, or moved to another incident.
        Left = "left",
        /// The incident's severity rose or fell.
        Severity = "severity",
        /// A user acknowledged the incident.
        Acknowledged = "acknowledged",
        /// A user added a note.
        Note = "note",
        /// A channel received a message.
        Delivery = "delivery",
        /// The incident was resolved.
        Resolved = "resolved",
        /// The problem outlasted a user's resolution, or got worse after it.
        Reopened = "reopened",
    }
}

/// A problem with one or more monitors, or with the mesh.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct Incident {
    /// Number of the incident. Numbers start at 1 and are not reused.
    pub id: u64,
    /// Increases with every change of the incident, except for deliveries.
    pub revision: u64,
    /// What kind of problem this is.
    pub kind: Lenient<IncidentKind>,
    /// The highest severity among the members. A resolved incident has its last severity.
    pub severity: Lenient<IncidentSeverity>,
    /// Whether the incident is open, acknowledged or resolved.
    pub state: Lenient<IncidentState>,
    /// One line that describes the problem, such as `docs is down`. A drill's title starts with
    /// `DRILL`.
    pub title: String,
    /// Names of the affected monitors, sorted. Empty for a problem with the mesh.
    pub monitors: Vec<String>,
    /// The affected monitors with their contacts and states, sorted by name.
    pub members: Vec<IncidentMember>,
    /// Whether the incident is a drill, which tests alerting and resolves after 2 minutes.
    pub drill: bool,
    /// Whether the incident was created through the API. Unless it is a drill, it stays open until
    /// a user resolves it.
    pub manual: bool,
    /// Whether every member that has not recovered is in maintenance. A muted incident sends no
    /// updates, reminders or escalations.
    pub muted: bool,
    /// When the problem began, or the new or worse failure that last raised the incident. This is
    /// earlier than `raised_at` by the time that was needed to confirm it.
    pub since: Time,
    /// When the incident was first opened.
    pub opened_at: Time,
    /// When the incident last needed new attention: it was opened or reopened, or a failure was new,
    /// wider or more severe. Reminders and escalation count from this time.
    pub raised_at: Time,
    /// When the incident last changed.
    pub updated_at: Time,
    /// When the incident was resolved. Null while it is not.
    pub resolved_at: Option<Time>,
    /// Who resolved the incident. Null unless it was resolved through the API.
    pub resolved_by: Option<String>,
    /// When the incident was acknowledged. It is reset when `raised_at` changes.
    pub acknowledged_at: Option<Time>,
    /// Who acknowledged the incident.
    pub acknowledged_by: Option<String>,
    /// How often the incident was reopened.
    pub reopened: u32,
    /// The hosting provider by which outages are grouped into this incident.
    pub hosting: Option<String>,
    /// What is affected, such as `protocol`, `tool NAME` or `region:eu`.
    pub scope: Option<String>,
    /// The regions from which the target fails, sorted.
    pub regions: Vec<String>,
    /// The failure reason, such as `server_5xx`, or a condition such as `contract_drift`.
    pub reason: Option<String>,
    /// The evidence in one sentence, such as `Connection refused, seen by 4 of 4 independent
    /// agents`. It can contain text from a target.
    pub summary: String,
    /// What each agent reported. Null unless a verdict opened the incident.
    pub evidence: Option<IncidentEvidence>,
    /// The latest deploy of a member in the 30 minutes before the incident. Null if there was none.
    pub deploy: Option<IncidentDeploy>,
    /// The deploy in one sentence, such as `deploy 1.5.0 by ci, 41 s before the first failure` or
    /// `no deploy in the preceding 30 minutes`. Empty if the incident has no monitor.
    pub change: String,
    /// What happened, oldest first.
    pub timeline: Vec<TimelineEntry>,
    /// Number of entries that were dropped from the timeline because it was full.
    pub timeline_dropped: u64,
    /// The messages about this incident. Only `GET /incidents/{id}` lists them.
    #[serde(default)]
    pub deliveries: Vec<IncidentDelivery>,
    /// The smallest place that has the affected agents and none that succeeds, such as `region:eu`,
    /// `provider:aws` or `agent:us-1`. Several are joined with ` + `. Absent unless only some agents are affected.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(with = "String")]
    pub place: Option<String>,
    /// Present in a list or a single incident if it is marked as a false alarm.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(with = "crate::failures::FalseAlarm")]
    pub false_alarm: Option<crate::failures::FalseAlarm>,
}

impl Incident {
    /// Returns `change`, unless it only rules out a deploy that nobody would suspect.
    #[must_use]
    pub fn relevant_change(&self) -> &str {
        let is_irrelevant = self.deploy.is_none()
            && (self.drill || self.kind == IncidentKind::Expiry || self.kind == IncidentKind::Mesh);
        if is_irrelevant { "" } else { &self.change }
    }

    /// Returns whether the incident is resolved.
    #[must_use]
    pub fn is_resolved(&self) -> bool {
        self.state == IncidentState::Resolved
    }

    /// Returns the notes that may be shown on a status page, oldest first.
    pub fn public_notes(&self) -> impl Iterator<Item = &TimelineEntry> {
        self.timeline.iter().filter(|entry| entry.public)
    }
}

/// A monitor in an incident.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct IncidentMember {
    /// Name of the monitor.
    pub monitor: String,
    /// The monitor's labels, by which routes select it.
    pub labels: BTreeMap<String, String>,
    /// The monitor's owner.
    pub owner: Option<String>,
    /// URL of the monitor's runbook.
    pub runbook: Option<String>,
    /// Host and port of the monitor's target.
    pub server: String,
    /// The member's own severity. A member that has recovered or left keeps its last severity.
    pub severity: Lenient<IncidentSeverity>,
    /// Whether the problem continues for this monitor.
    pub state: Lenient<MemberState>,
    /// The monitor's latest verdict. Null unless a verdict made it a member.
    pub verdict: Option<Lenient<Verdict>>,
    /// The most serious verdict that the monitor had during the incident.
    pub worst_verdict: Option<Lenient<Verdict>>,
    /// What is affected, such as `protocol`, `tool NAME` or `region:eu`.
    pub scope: Option<String>,
    /// The regions from which the target fails, sorted.
    pub regions: Vec<String>,
    /// The failure reason or condition.
    pub reason: Option<String>,
    /// The problem of this monitor alone, such as `docs is down`. In a manual incident or a drill,
    /// this is the incident's title.
    #[serde(default)]
    pub title: String,
    /// The evidence for this monitor in one sentence.
    pub summary: String,
    /// When the problem began for this monitor.
    pub since: Time,
    /// When the monitor recovered or left the incident.
    pub until: Option<Time>,
    /// The smallest place that has the affected agents and none that succeeds, such as `region:eu`,
    /// `provider:aws` or `agent:us-1`. Several are joined with ` + `. Absent unless only some agents are affected.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(with = "String")]
    pub place: Option<String>,
}

/// What the agents reported about the member with the most serious verdict.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct IncidentEvidence {
    /// Name of the monitor.
    pub monitor: String,
    /// Time of the transition.
    pub at: Time,
    /// The verdict after the transition.
    pub verdict: Lenient<Verdict>,
    /// The full explanation of the verdict.
    pub why: String,
    /// Number of independent agents among all of the monitor's agents.
    pub independent: u32,
    /// Number of independent agents that fail.
    pub independent_failing: u32,
    /// Number of independent agents that reach the target.
    pub independent_ok: u32,
    /// The monitor's agents, sorted by region and provider.
    pub witnesses: Vec<IncidentWitness>,
}

/// One agent's report about a target.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct IncidentWitness {
    /// Name of the agent.
    pub agent: String,
    /// Region of the agent. Empty if the agent is no longer enrolled.
    pub region: String,
    /// Network provider of the agent. Empty if the agent is no longer enrolled.
    pub provider: String,
    /// Whether the target fails for the agent.
    pub state: Lenient<WitnessState>,
    /// The probe step that failed.
    pub step: Option<Lenient<Step>>,
    /// Reason for the failure.
    pub reason: Option<Lenient<Reason>>,
}

/// The deploy that preceded an incident.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct IncidentDeploy {
    /// ID of the deploy.
    pub id: u64,
    /// The member that was deployed.
    pub monitor: String,
    /// The kind of change, such as `deploy` or `rollback`.
    pub kind: String,
    /// The version that was deployed.
    pub version: Option<String>,
    /// Who deployed it.
    pub actor: Option<String>,
    /// Link to the pipeline run.
    pub url: Option<String>,
    /// Time of the deploy.
    pub at: Time,
    /// The sync status that a GitOps controller last reported for the deploy, such as `Synced`.
    #[serde(default)]
    pub sync: Option<String>,
    /// The health status that it last reported, such as `Degraded`.
    #[serde(default)]
    pub health: Option<String>,
}

/// An entry of an incident's timeline.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct TimelineEntry {
    /// Time of the event.
    pub at: Time,
    /// What happened.
    pub event: Lenient<TimelineEvent>,
    /// The note, or a description of the event with its evidence.
    pub text: String,
    /// The monitor that the event is about.
    pub monitor: Option<String>,
    /// The monitor's verdict after the event.
    pub verdict: Option<Lenient<Verdict>>,
    /// Who caused the event, if it came through the API.
    pub actor: Option<String>,
    /// Whether this is a note that status pages show.
    pub public: bool,
}

/// A message about an incident to one channel.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct IncidentDelivery {
    /// ID of the delivery.
    pub id: String,
    /// Name of the channel.
    pub channel: String,
    /// What the message reports, such as `incident.opened`.
    pub event: String,
    /// The state of the delivery, as `GET /deliveries` reports it.
    pub state: String,
    /// When the channel accepted the message. Null if it has not.
    pub delivered_at: Option<Time>,
    /// Why the latest attempt failed.
    pub error: Option<String>,
}

/// A page of incidents.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct IncidentList {
    /// Time of the response.
    pub as_of: Time,
    /// The incidents, newest first.
    pub incidents: Vec<Incident>,
    /// The value of `after` for the next page. Null on the last page.
    pub next_after: Option<u64>,
}
