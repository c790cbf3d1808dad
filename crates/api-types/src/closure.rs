//! Tells an incident that was closed from one whose problem ended.

use crate::incidents::{Incident, MemberState};

/// Returns whether an incident is resolved although no probe has shown a recovery: a user closed
/// it while it failed, a monitor was paused, deleted or edited, slower timing has become usual, or the
/// last failing monitor has moved.
#[must_use]
pub fn is_closed_without_recovery(incident: &Incident) -> bool {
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
    let is_redefined = incident
        .members
        .iter()
        .any(|it| matches!(it.reason.as_deref(), Some("edited" | "new_baseline")));
    let is_automatic = !incident.drill && !incident.manual;
    incident.is_resolved()
        && is_automatic
        && (has_left || is_redefined || continues && incident.resolved_by.is_some())
}
