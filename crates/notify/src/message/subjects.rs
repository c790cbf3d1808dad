//! The monitors that a message's title names. Its other lines must not cite facts of the rest.

use std::borrow::Cow;

use api_types::incidents::{Incident, IncidentMember, MemberState};

/// Returns the members that have the incident's leading problem. All count once none is failing.
pub(super) fn titled_members(incident: &Incident) -> impl Iterator<Item = &IncidentMember> {
    let is_failing = |member: &IncidentMember| member.state == MemberState::Failing;
    let lead = incident.members.iter().find(|member| {
        is_failing(member) && member.reason == incident.reason && member.summary == incident.summary
    });

    incident.members.iter().filter(move |member| {
        incident.is_resolved()
            || lead.is_none_or(|lead| is_failing(member) && member.verdict == lead.verdict)
    })
}

/// Returns the incident with the start and the deploy of the members in its title.
pub(super) fn as_titled(incident: &Incident) -> Cow<'_, Incident> {
    let titled = Vec::from_iter(titled_members(incident));
    if titled.len() == incident.members.len() {
        return Cow::Borrowed(incident);
    }

    let mut own = incident.clone();
    own.since = titled
        .iter()
        .map(|member| member.since)
        .min()
        .unwrap_or(own.since);
    own.deploy
        .take_if(|deploy| titled.iter().all(|member| member.monitor != deploy.monitor));
    Cow::Owned(own)
}
