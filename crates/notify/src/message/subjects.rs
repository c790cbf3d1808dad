//! The monitors that a message's title names. Its other lines must not cite facts of the rest.

use std::borrow::Cow;

use api_types::incidents::{Incident, IncidentDeploy, IncidentMember, MemberState};
use api_types::member_facts::FactsByMonitor;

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
pub(super) fn as_titled<'a>(incident: &'a Incident, facts: &FactsByMonitor) -> Cow<'a, Incident> {
    let titled = Vec::from_iter(titled_members(incident));
    if titled.len() == incident.members.len() {
        return Cow::Borrowed(incident);
    }

    let starts = titled.iter().map(|member| member.since);
    Cow::Owned(Incident {
        since: starts.min().unwrap_or(incident.since),
        deploy: deploy_of(&titled, incident, facts),
        ..incident.clone()
    })
}

/// Returns the deploy that preceded the problem of these members. The incident's own comes first,
/// because it can have been reported after their transitions.
pub(crate) fn deploy_of(
    members: &[&IncidentMember],
    incident: &Incident,
    facts: &FactsByMonitor,
) -> Option<IncidentDeploy> {
    let is_own = |deploy: &&IncidentDeploy| {
        members
            .iter()
            .any(|member| member.monitor == deploy.monitor)
    };
    let recorded = members
        .iter()
        .filter_map(|member| facts.get(&member.monitor)?.deploy.as_ref());
    let deploy = incident.deploy.as_ref().filter(is_own);
    deploy.or(recorded.max_by_key(|deploy| deploy.at)).cloned()
}
