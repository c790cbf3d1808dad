//! Tells an incident that was closed from one whose problem ended.

use crate::Time;
use crate::incidents::{Incident, IncidentMember, IncidentSeverity, MemberState, TimelineEvent};
use crate::member_facts::FactsByMonitor;

/// Ends the `summary` of a member whose failure ended with an edit. Clients and replicas of 0.10.0 read
/// it, so this text must not change.
pub const EDIT_NOTE: &str = ". The monitor was then edited";

/// Returns whether the summary of a member without facts reports that its failure ended with an edit.
#[must_use]
pub fn has_edit_note(summary: &str) -> bool {
    summary.ends_with(EDIT_NOTE)
}

/// Returns the highest severity that an incident has had. Its own field has only the last.
#[must_use]
pub fn highest_severity(incident: &Incident) -> IncidentSeverity {
    // There are two severities, so any change involves the higher one.
    let has_changed = incident
        .timeline
        .iter()
        .any(|entry| entry.event == TimelineEvent::Severity);
    if has_changed || incident.severity == IncidentSeverity::Critical {
        IncidentSeverity::Critical
    } else {
        IncidentSeverity::Warning
    }
}

/// Returns whether a member's failure ended with an edit of its monitor.
#[must_use]
pub fn is_ended_by_edit(member: &IncidentMember, facts: &FactsByMonitor) -> bool {
    member.state == MemberState::Recovered
        && facts
            .get(&member.monitor)
            .map_or_else(|| has_edit_note(&member.summary), |own| own.ended_by_edit)
}

/// Like [`has_ended_without_recovery`], for an incident in a list, which has no facts.
#[must_use]
pub fn is_closed_without_recovery(incident: &Incident) -> bool {
    has_ended_without_recovery(incident, &FactsByMonitor::new())
}

/// Returns when the last member recovered, if the incident is open only until that has lasted.
#[must_use]
pub fn recovered_at(incident: &Incident) -> Option<Time> {
    let has = |state| incident.members.iter().any(|member| member.state == state);
    let is_waiting =
        has(MemberState::Recovered) && !has(MemberState::Failing) && !has(MemberState::Muted);
    let latest = incident
        .members
        .iter()
        .filter_map(|member| member.until)
        .max();
    latest.filter(|_| is_waiting && !incident.is_resolved())
}

/// Returns when a resolved incident's problem ended. The resolution follows a recovery by a minute or more.
#[must_use]
pub fn ended_at(incident: &Incident) -> Option<Time> {
    let ends: Option<Vec<_>> = incident.members.iter().map(|it| it.until).collect();
    let resolved_at = incident.resolved_at?;
    Some(
        ends.into_iter()
            .flatten()
            .max()
            .map_or(resolved_at, |it| it.min(resolved_at)),
    )
}

/// Returns whether an incident is resolved although no probe has shown a recovery: a user closed
/// it while it failed, a monitor was paused or deleted, slower timing has become usual, or the
/// last failing monitor has moved or was edited.
#[must_use]
pub fn has_ended_without_recovery(incident: &Incident, facts: &FactsByMonitor) -> bool {
    let has = |state| incident.members.iter().any(|member| member.state == state);
    // An incident about the mesh has no members that could show a recovery.
    let continues =
        incident.members.is_empty() || has(MemberState::Failing) || has(MemberState::Muted);
    let last = |state| {
        let members = incident.members.iter().filter(|it| it.state == state);
        members.map(|it| it.until).max()
    };
    let has_moved =
        has(MemberState::Moved) && (last(MemberState::Moved) >= last(MemberState::Recovered));
    let has_left = has_moved || has(MemberState::Paused) || has(MemberState::Deleted);
    let ends = incident
        .members
        .iter()
        .map(|it| (it.until, is_ended_by_edit(it, facts)));
    let is_redefined = ends.max().is_some_and(|(_, is_edited)| is_edited)
        || incident.members.iter().any(|member| {
            matches!(
                member.reason.as_deref(),
                Some("new_baseline" | "check_expired")
            )
        });
    let is_automatic = !incident.drill && !incident.manual;
    incident.is_resolved()
        && is_automatic
        && (has_left || is_redefined || continues && incident.resolved_by.is_some())
}
