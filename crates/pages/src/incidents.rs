//! The list of incidents and the page of one incident.

mod headline;
mod list;
mod recovery;
mod strips;

use std::collections::BTreeMap;

use api_types::contract::Contract;
use api_types::deliveries::{Delivery, DeliveryState};
use api_types::deploys::Deploy;
use api_types::failures::{FalseAlarm, HiddenDeliveries, IncidentFailure};
use api_types::gitops::GitOpsState;
use api_types::incidents::{
    Incident, IncidentMember, IncidentState, MemberState, TimelineEntry, TimelineEvent,
};
use api_types::member_facts::FactsByMonitor;
use api_types::status::{Status, TraceComparison};
use api_types::{
    EDIT_NOTE, Time, differing_errors, ended_at, has_ended_without_recovery, recovered_at,
};
use askama::Template;
use assessment::Selection;
use model::contract::ChangeClass;
use model::monitor::WarningKind;

use crate::deploys::Named as _;
use crate::evidence::Votes;
use crate::format::{Moment as _, Number as _, Text as _};
use crate::paths::{Paths, is_regional};
use crate::state::{State, Stateful as _, Tone};
use crate::tool_lists::ToolLists;
use crate::{Frame, Notice};
pub use list::{IncidentFilters, IncidentsPage};
pub(crate) use recovery::Recovery;
pub use strips::Surroundings;

/// Returns the unresolved incidents in which a monitor fails, if its verdict does not show that.
pub(crate) fn open_problems<'a>(
    incidents: &'a [Incident],
    status: &Status,
) -> impl Iterator<Item = (&'a Incident, &'a IncidentMember)> {
    let is_up = status.tone() == Tone::Up;
    let open = incidents
        .iter()
        .filter(move |incident| is_up && !incident.is_resolved() && !incident.drill);
    open.filter_map(|incident| {
        let member = incident
            .members
            .iter()
            .find(|member| member.monitor == status.monitor)?;
        (member.state == MemberState::Failing).then_some((incident, member))
    })
}

/// Returns what a delivery reports, such as `Incident opened`.
fn event_name(delivery: &Delivery) -> String {
    delivery.event.replace('.', " ").sentence()
}

fn changed_at(delivery: &Delivery) -> Time {
    delivery.finished_at.unwrap_or(delivery.created_at)
}

/// `GET /ui/incidents/{id}`.
///
/// | Form | Fields | Scope |
/// |---|---|---|
/// | `/ui/incidents/{id}/ack` | | `respond` |
/// | `/ui/incidents/{id}/resolve` | `snooze`: a duration, or empty for the default | `respond` |
/// | `/ui/incidents/{id}/notes` | `text`, and `public=true` if it is checked | `respond` |
/// | `/ui/deliveries/{id}/retry` | `incident`: the incident to return to | `admin` |
#[derive(Debug, Clone, Copy, Template)]
#[template(path = "incident.html")]
pub struct IncidentPage<'a> {
    /// The session.
    pub frame: Frame<'a>,
    /// The incident.
    pub incident: &'a Incident,
    /// Its deliveries, oldest first.
    pub deliveries: &'a [Delivery],
    /// The current status of the monitor that the evidence is about.
    pub status: Option<&'a Status>,
    /// The traceroutes that were run during the incident.
    pub trace: Option<&'a TraceComparison>,
    /// The current record of the incident's deploy, which has its GitOps state.
    pub deploy: Option<&'a Deploy>,
    /// The current contract of the monitor, for an incident about tools that still differ. Its form
    /// posts to `/ui/monitors/{name}/approve`.
    pub contract: Option<&'a Contract>,
    /// The tool lists of `contract`.
    pub tool_lists: &'a ToolLists,
    /// The failures that the incident keeps.
    pub failures: &'a [IncidentFailure],
    /// The current state of the objects that deploy the monitors.
    pub gitops: &'a [GitOpsState],
    /// The facts about the members.
    pub facts: &'a FactsByMonitor,
    /// The mark of a false alarm.
    pub false_alarm: Option<&'a FalseAlarm>,
    /// What to do first, in the words of the alert. It can be empty.
    pub next_step: &'a str,
    /// The kind of each monitor's warning, if it can be ignored.
    pub ignorable: &'a BTreeMap<String, WarningKind>,
    /// The monitors that need a person to log in again.
    pub ended_logins: &'a [&'a str],
    /// A summary of the deliveries, if the reader may not see them.
    pub hidden_deliveries: Option<HiddenDeliveries>,
    /// When the incident resolves, if it is recovering.
    pub closes_at: Option<Time>,
    /// The update that acknowledging can post on a status page.
    pub public_acknowledgement: Option<&'a str>,
    /// The probes of the monitor that the evidence is about.
    pub surroundings: Option<Surroundings<'a>>,
}

impl IncidentPage<'_> {
    fn changed_contract(&self) -> Option<&Contract> {
        self.contract
            .filter(|contract| contract.drift.is_some() && !self.is_about_rollout())
    }

    fn recovery(&self) -> Option<Recovery> {
        Recovery::of(self.incident, self.closes_at, self.frame.now)
    }

    /// Returns the chart of latency, if the problem is one that failed probes do not show.
    fn latency_chart(&self) -> Option<crate::charts::Chart> {
        let is_degraded =
            self.incident.evidence.as_ref()?.verdict == model::verdict::Verdict::Degraded;
        self.surroundings.filter(|_| is_degraded)?.latency_chart()
    }

    fn needs_login(&self, member: &IncidentMember) -> bool {
        self.ended_logins.contains(&member.monitor.as_str())
    }

    /// Returns whether the contract has a change that `ignore_instructions` would make cosmetic.
    fn has_changed_instructions(&self) -> bool {
        let lists = self.contract.iter().flat_map(|contract| &contract.seen);
        let drifts = lists.filter_map(|list| list.changes.as_ref()?.known());
        drifts.flat_map(|drift| &drift.changes).any(|change| {
            change.class == ChangeClass::SecurityRelevant
                && change.tool.is_none()
                && change.pointer == "/instructions"
        })
    }
}

fn is_approved(incident: &Incident, facts: &FactsByMonitor) -> bool {
    let has_approval = |member: &IncidentMember| {
        facts
            .get(&member.monitor)
            .is_some_and(|own| own.approved.is_some())
    };
    incident.is_resolved()
        && !incident.members.is_empty()
        && incident.members.iter().all(has_approval)
}

/// Returns the summary without its error, if the page already shows that as a failure.
fn after_error(
    incident: &Incident,
    failures: &[IncidentFailure],
    facts: &FactsByMonitor,
) -> Option<String> {
    let is_shown = Some(failures.first()?.reason.to_string()) == incident.reason;
    let (_, lead) = Selection::all(incident).lead_facts(facts)?;
    let stop = if lead.remark.is_empty() { "" } else { ". " };
    let edit = if lead.ended_by_edit && lead.approved.is_none() {
        EDIT_NOTE
    } else {
        ""
    };

    let count = lead.seen_by()?;
    let evidence = incident.evidence.as_ref();
    let witnesses = match evidence.and_then(|evidence| differing_errors(evidence, failures)) {
        Some(errors) => format!("Failing for {count}: {errors}"),
        None => format!("Seen by {count}"),
    };
    is_shown.then_some(format!("{witnesses}{stop}{}{edit}", lead.remark))
}

fn summary(incident: &Incident, failures: &[IncidentFailure], facts: &FactsByMonitor) -> String {
    after_error(incident, failures, facts).unwrap_or_else(|| incident.summary.clone())
}

/// Returns what the verdict's explanation adds to the summary and the failures.
fn remarks<'a>(
    incident: &'a Incident,
    failures: &[IncidentFailure],
    facts: &FactsByMonitor,
) -> Option<&'a str> {
    let why = &incident.evidence.as_ref()?.why;
    after_error(incident, failures, facts).map_or(Some(why), |_| Some(why.split_once(". ")?.1))
}

/// Returns the command that probes from the agents, which needs no copy of the monitor's secrets.
fn probe_command(monitor: &str) -> String {
    format!("parallax monitor probe {monitor}")
}

fn repeats_failure(
    entry: &TimelineEntry,
    incident: &Incident,
    failures: &[IncidentFailure],
    facts: &FactsByMonitor,
) -> bool {
    let is_evidence = incident
        .evidence
        .as_ref()
        .is_some_and(|it| it.why == entry.text);
    is_evidence
        && headline::distinct(failures).len() == 1
        && after_error(incident, failures, facts).is_some()
}

impl IncidentPage<'_> {
    /// Returns the state of the incident. Unlike a list, its page has the facts about how it ended.
    fn state(&self) -> State {
        if self.frame.snoozed_until(&self.incident.id).is_some() {
            Tone::Warn.named("Snoozed")
        } else if is_approved(self.incident, self.facts) {
            Tone::Paused.named("Approved")
        } else if has_ended_without_recovery(self.incident, self.facts) {
            Tone::Paused.named("Closed")
        } else {
            self.incident.shown()
        }
    }

    fn duration(&self) -> String {
        let end = ended_at(self.incident).or_else(|| recovered_at(self.incident));
        self.incident.since.until(&end.unwrap_or(self.frame.now))
    }

    /// Returns whether an automatic incident's problem continues, so that resolving it is a snooze.
    fn is_ongoing(&self) -> bool {
        let incident = self.incident;
        let mut states = incident.members.iter().map(|member| &member.state);
        let is_mesh = incident.members.is_empty() && !incident.is_resolved();
        !incident.manual
            && (is_mesh
                || states.any(|it| *it == MemberState::Failing || *it == MemberState::Muted))
    }

    fn votes<'a>(&'a self, failures: &'a [IncidentFailure]) -> Option<Votes<'a>> {
        Some(Votes(
            &self.incident.evidence.as_ref()?.witnesses,
            failures,
            self.incident.reason.as_deref(),
        ))
    }

    fn paths(&self) -> Option<Paths<'_>> {
        Paths::of_incident(self.incident, self.trace)
    }

    fn member_state(&self, member: &IncidentMember, facts: &FactsByMonitor) -> State {
        let own = facts.get(&member.monitor);
        if own.is_some_and(|own| own.approved.is_some()) {
            Tone::Paused.named("Approved")
        } else if own.is_some_and(|own| own.ignored.is_some()) {
            Tone::Paused.named("Ignored")
        } else if member.state != MemberState::Failing {
            member.state.shown()
        } else if own.is_some_and(|own| own.is_recovering) {
            Tone::Unknown.named("Recovering")
        } else if self.is_tool_change() {
            Tone::Degraded.named("Tools changed")
        } else if member.severity == api_types::incidents::IncidentSeverity::Warning {
            Tone::Warn.named("Affected")
        } else {
            member.severity.tone().named(member.state.shown().word)
        }
    }

    fn entry_heading(&self, entry: &TimelineEntry) -> String {
        match (&entry.monitor, &entry.verdict) {
            (Some(monitor), Some(verdict)) if entry.event == TimelineEvent::Transition => {
                format!("{monitor}: {}", verdict.shown().word)
            }
            (Some(monitor), _)
                if entry.event == TimelineEvent::Joined || entry.event == TimelineEvent::Left =>
            {
                format!("{monitor} {}", entry.event)
            }
            (Some(monitor), _) if entry.actor.is_some() => {
                format!("{} for {monitor}", entry.event.to_string().sentence())
            }
            _ => entry.event.to_string().sentence(),
        }
    }

    /// Returns the tone of an entry that changes the state. Other entries have an icon instead.
    fn entry_tone(&self, entry: &TimelineEntry) -> Option<Tone> {
        let by_event = match entry.event.known()? {
            TimelineEvent::Resolved => Tone::Up,
            TimelineEvent::Opened | TimelineEvent::Reopened | TimelineEvent::Severity => {
                self.incident.severity.tone()
            }
            TimelineEvent::Joined | TimelineEvent::Transition => Tone::Unknown,
            TimelineEvent::Left => Tone::Paused,
            TimelineEvent::Acknowledged | TimelineEvent::Note | TimelineEvent::Delivery => {
                return None;
            }
        };
        Some(
            entry
                .verdict
                .as_ref()
                .map_or(by_event, |verdict| verdict.tone()),
        )
    }
}
