//! Tells an incident that was closed from one whose problem ended.

use crate::incidents::{Incident, MemberState};

/// Returns whether an incident is resolved although no probe has shown a recovery: a user closed
/// it while it failed, or a monitor was paused, deleted or moved to another incident.
#[must_use]
pub fn is_closed_without_recovery(incident: &Incident) -> bool {
    let has = |state| incident.members.iter().any(|member| member.state == state);
    // An incident about the mesh has no members that could show a recovery.
    let continues =
        incident.members.is_empty() || has(MemberState::Failing) || has(MemberState::Muted);
    let has_left = has(MemberState::Moved) || has(MemberState::Paused) || has(MemberState::Deleted);
    let is_automatic = !incident.drill && !incident.manual;
    incident.is_resolved()
        && is_automatic
        && (has_left || continues && incident.resolved_by.is_some())
}
