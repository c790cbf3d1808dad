//! Matches incidents and events against routes.

use std::borrow::Cow;
use std::collections::{BTreeMap, BTreeSet};

use api_types::Lenient;
use api_types::incidents::{Incident, IncidentKind};
use assessment::WHOLE_MESH;
use resource::{IncidentSeverity, Repeat, ResourceSet, RouteEvent, RouteMatch, RouteSpec, Service};

use super::default_routes::{
    default_channels, default_routes, has_quiet_warnings, sends_incidents,
};
use super::{Ms, Subject, duration_ms};

/// The start of the scope of an incident about a channel.
const CHANNEL_SCOPE: &str = "channel:";

/// What the matching routes ask for one channel.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(super) struct Audience {
    /// Indices of the incident's members that are routed to the channel.
    pub(super) members: BTreeSet<usize>,
    /// The shortest time between reminders among the routes.
    pub(super) repeat: Option<Ms>,
    /// The names of the routes that notify the channel at once.
    pub(super) routes: Vec<String>,
    /// Whether an escalation includes the channel.
    pub(super) is_escalated: bool,
    /// Whether a warning must not alert, because the channel is PagerDuty and no route names it.
    pub(super) has_quiet_warnings: bool,
}

/// The channels that receive an incident.
#[derive(Debug, Default)]
pub(super) struct Routed {
    pub(super) audiences: BTreeMap<String, Audience>,
    /// The shortest delay among the escalations that are not due yet.
    pub(super) next_escalation: Option<Ms>,
    /// The monitors that go to the [`fallback_channels`].
    pub(super) unmatched: BTreeSet<String>,
}

impl Routed {
    fn add(&mut self, channel: &str, members: &[usize], repeat: Repeat) -> &mut Audience {
        let audience = self.audiences.entry(channel.to_owned()).or_default();
        audience.members.extend(members);
        audience.repeat = earliest(audience.repeat, repeat.interval().map(duration_ms));
        audience
    }
}

/// Returns the smaller of two optional times.
pub(super) fn earliest(a: Option<Ms>, b: Option<Ms>) -> Option<Ms> {
    a.into_iter().chain(b).min()
}

/// Returns a severity. One that this version does not know counts as critical.
pub(super) fn severity(value: &Lenient<IncidentSeverity>) -> IncidentSeverity {
    value.known().copied().unwrap_or(IncidentSeverity::Critical)
}

/// Returns the `scope` of an incident that is about a channel. That channel does not receive the
/// incident, which would be outdated by the time that the channel works again.
#[must_use]
pub(crate) fn channel_scope(channel: &str) -> String {
    format!("{CHANNEL_SCOPE}{channel}")
}

/// Returns whether an incident reports that a channel does not work.
pub(super) fn is_about_channel(incident: &Incident) -> bool {
    let scope = incident.scope.as_deref().unwrap_or_default();
    incident.kind == IncidentKind::Mesh && scope.starts_with(CHANNEL_SCOPE)
}

/// Returns whether an incident is about monitors that have no usable evidence.
fn is_unwatched(incident: &Incident) -> bool {
    incident.kind == IncidentKind::Mesh && !incident.manual && !incident.members.is_empty()
}

/// Returns the channels that receive incidents, and whether each is a *pager*, which wakes people.
/// PagerDuty is one, and so is a channel that receives only critical incidents or escalations.
pub(super) fn incident_channels(resources: &ResourceSet) -> BTreeMap<String, bool> {
    let mut channels = BTreeMap::new();
    for (_, route) in incident_routes(resources) {
        for (_, name) in route.channel_references() {
            let kind = resources.channels.get(name).map(|it| it.spec.service());
            let is_pager = kind == Some(Service::PagerDuty)
                || route.matcher.min_severity == IncidentSeverity::Critical
                || !route.channels.contains(name);
            *channels.entry(name.clone()).or_insert(true) &= is_pager;
        }
    }
    channels
}

/// Returns the channels that get one incident about a mesh without agents, in place of each team's.
#[must_use]
pub fn mesh_owners(resources: &ResourceSet) -> BTreeSet<String> {
    let [mut owners, mut referenced, mut teams] = [const { BTreeSet::new() }; 3];
    for (_, route) in incident_routes(resources) {
        let matcher = &route.matcher;
        let references = route.channel_references().into_iter();
        let channels = references.map(|(_, name)| name.clone());
        if has_kind(matcher, IncidentKind::Availability) {
            teams.extend(channels);
        } else if has_kind(matcher, IncidentKind::Mesh) && is_general(matcher) {
            owners.extend(route.channels.iter().cloned());
            referenced.extend(channels);
        }
    }
    // A team must not wait for the escalation of the mesh's incident.
    &owners | &(&referenced - &teams)
}

/// Returns the channels that receive a warning about an agent at once.
#[must_use]
pub fn agent_warning_channels(resources: &ResourceSet) -> BTreeSet<String> {
    let routes = incident_routes(resources).into_iter().filter(|(_, route)| {
        let matcher = &route.matcher;
        has_kind(matcher, IncidentKind::Mesh)
            && matcher.min_severity == IncidentSeverity::Warning
            && is_general(matcher)
    });
    routes
        .flat_map(|(_, route)| route.channels.clone())
        .collect()
}

/// Returns the names of the channels that wake people.
pub(super) fn pagers(resources: &ResourceSet) -> BTreeSet<String> {
    let channels = incident_channels(resources).into_iter();
    channels.filter(|it| it.1).map(|it| it.0).collect()
}

/// Returns the routes that send incidents, with their names. If there is none, returns the default routes,
/// which have no name.
pub(crate) fn incident_routes(resources: &ResourceSet) -> Vec<(Option<&str>, Cow<'_, RouteSpec>)> {
    let routes = resources.routes.iter();
    let mut routes: Vec<_> = routes
        .filter(|(_, route)| sends_incidents(&route.spec))
        .map(|(name, route)| (Some(name.as_str()), Cow::Borrowed(&route.spec)))
        .collect();
    if routes.is_empty() {
        let defaults = default_routes(resources).into_iter();
        routes.extend(defaults.map(|route| (None, Cow::Owned(route))));
    }
    routes
}

/// Returns the conditions of the routes that leave monitors without alerts on purpose.
pub(crate) fn silent_matchers(resources: &ResourceSet) -> impl Iterator<Item = &RouteMatch> {
    let routes = resources.routes.values().map(|route| &route.spec);
    routes
        .filter(|route| route.is_silent())
        .map(|route| &route.matcher)
}

/// Returns the channels for a critical failure that matches no route: those that people read, because
/// the pagers belong to other teams, or else those of the default route.
pub(crate) fn fallback_channels(resources: &ResourceSet) -> Vec<String> {
    let channels = resources.channels.iter();
    let for_people: Vec<String> = channels
        .filter(|(_, channel)| channel.spec.service().is_for_people())
        .map(|(name, _)| name.clone())
        .collect();
    if for_people.is_empty() {
        default_channels(resources)
    } else {
        for_people
    }
}

/// Returns the indices of the members that a route without channels matches.
pub(super) fn silenced_members(resources: &ResourceSet, incident: &Incident) -> BTreeSet<usize> {
    silent_matchers(resources)
        .filter_map(|matcher| matching_members(matcher, incident))
        .flatten()
        .collect()
}

/// Routes an incident.
///
/// `unacknowledged_for` is `None` if the incident cannot escalate now. A channel for which
/// `was_escalated` holds stays included, so that it learns how the incident ends. If `has_fallback` is set,
/// critical members that match no route go to the [`fallback_channels`].
pub(super) fn route_incident(
    resources: &ResourceSet,
    incident: &Incident,
    unacknowledged_for: Option<Ms>,
    has_fallback: bool,
    was_escalated: impl Fn(&str) -> bool,
) -> Routed {
    let mut routed = Routed::default();
    let silenced = silenced_members(resources, incident);
    let mut matched = silenced.clone();
    for (name, route) in incident_routes(resources) {
        let Some(mut members) = matching_members(&route.matcher, incident) else {
            continue;
        };
        matched.extend(&members);
        if name.is_none() && !silenced.is_empty() {
            members.retain(|index| !silenced.contains(index));
            if members.is_empty() {
                continue;
            }
        }
        for channel in &route.channels {
            routed
                .add(channel, &members, route.repeat)
                .routes
                .extend(name.map(str::to_owned));
        }
        let Some(escalate) = &route.escalate else {
            continue;
        };
        let after = duration_ms(escalate.after.duration());
        let is_due = unacknowledged_for.is_some_and(|time| time >= after);
        if !is_due && unacknowledged_for.is_some() {
            routed.next_escalation = earliest(routed.next_escalation, Some(after));
        }
        for channel in &escalate.channels {
            if is_due || was_escalated(channel) {
                routed.add(channel, &members, route.repeat).is_escalated = true;
            }
        }
    }
    if has_fallback {
        route_unmatched(resources, incident, &matched, &mut routed);
    }
    if incident.scope.as_deref() == Some(WHOLE_MESH) {
        let owners = mesh_owners(resources);
        routed
            .audiences
            .retain(|channel, _| owners.contains(channel) == incident.members.is_empty());
    } else if incident.kind == IncidentKind::Mesh && !is_unwatched(incident) {
        route_alarm(resources, incident, &mut routed);
    }
    for (channel, audience) in &mut routed.audiences {
        audience.has_quiet_warnings = has_quiet_warnings(resources, channel);
    }
    routed
}

/// Sends the critical members whose indices are not in `matched` to the fallback channels.
fn route_unmatched(
    resources: &ResourceSet,
    incident: &Incident,
    matched: &BTreeSet<usize>,
    routed: &mut Routed,
) {
    let mut members = Vec::new();
    for (index, member) in incident.members.iter().enumerate() {
        if severity(&member.severity) == IncidentSeverity::Critical && !matched.contains(&index) {
            members.push(index);
            routed.unmatched.insert(member.monitor.clone());
        }
    }
    if !members.is_empty() {
        for channel in fallback_channels(resources) {
            routed.add(&channel, &members, Repeat::default());
        }
    }
}

/// Adds channels to a `mesh` incident if it means that Parallax cannot page, because the routes
/// may name only the broken channel. Lesser faults of the mesh only follow the routes.
///
/// Other teams' pagers are added only if nobody else would be told, or if the incident is critical
/// and no route for `mesh` incidents has made another channel responsible.
fn route_alarm(resources: &ResourceSet, incident: &Incident, routed: &mut Routed) {
    let is_other = |channel: &str| incident.scope != Some(channel_scope(channel));
    routed.audiences.retain(|channel, _| is_other(channel));
    let is_critical = severity(&incident.severity) == IncidentSeverity::Critical;
    if !is_critical && !is_about_channel(incident) {
        return;
    }
    let mut others = incident_channels(resources);
    others.retain(|channel, _| is_other(channel));
    let has_owner = incident_routes(resources).iter().any(|(_, route)| {
        !route.matcher.kinds.is_empty()
            && matching_members(&route.matcher, incident).is_some()
            && route.channels.iter().any(|channel| is_other(channel))
    });
    let is_unheard = routed.audiences.is_empty() && others.values().all(|is_pager| *is_pager);
    let wakes = is_unheard || (is_critical && !has_owner);
    for (channel, is_pager) in others {
        if (wakes || !is_pager) && !routed.audiences.contains_key(&channel) {
            routed.add(&channel, &[], Repeat::default());
        }
    }
}

/// Returns the channels for a deploy or gate event, each with the first monitor that matched.
/// `kinds` and `min_severity` only apply to incidents.
pub(super) fn route_event<'a>(
    resources: &ResourceSet,
    event: RouteEvent,
    subjects: &'a [Subject],
) -> BTreeMap<String, &'a Subject> {
    let mut channels = BTreeMap::new();
    let routes = resources.routes.values().map(|route| &route.spec);
    for route in routes.filter(|route| route.events.contains(&event)) {
        let is_selected = |it: &&Subject| selects(&route.matcher, &it.monitor, &it.labels);
        if let Some(subject) = subjects.iter().find(is_selected) {
            for channel in &route.channels {
                channels.entry(channel.clone()).or_insert(subject);
            }
        }
    }
    channels
}

/// Returns the indices of the members that a route selects, or `None` if it does not match. An
/// incident without members only matches routes that name neither monitors nor labels.
fn matching_members(matcher: &RouteMatch, incident: &Incident) -> Option<Vec<usize>> {
    // A monitor that cannot be seen concerns those who would be told of its outage.
    let is_about = |kind: &IncidentKind| {
        incident.kind == *kind || *kind == IncidentKind::Availability && is_unwatched(incident)
    };
    if !matcher.kinds.is_empty() && !matcher.kinds.iter().any(is_about) {
        return None;
    }
    if incident.members.is_empty() {
        let is_severe = severity(&incident.severity) >= matcher.min_severity;
        return (is_general(matcher) && is_severe).then(Vec::new);
    }
    let members = incident.members.iter().enumerate().filter(|(_, member)| {
        severity(&member.severity) >= matcher.min_severity
            && selects(matcher, &member.monitor, &member.labels)
    });
    let members: Vec<usize> = members.map(|(index, _)| index).collect();
    (!members.is_empty()).then_some(members)
}

/// Returns whether a route names neither monitors nor labels.
fn is_general(matcher: &RouteMatch) -> bool {
    matcher.monitors.is_empty() && matcher.labels.is_empty()
}

/// Returns whether a route's `monitors` and `labels` match a monitor.
pub(crate) fn selects(matcher: &RouteMatch, name: &str, labels: &BTreeMap<String, String>) -> bool {
    has_labels(&matcher.labels, labels)
        && (matcher.monitors.is_empty() || matcher.monitors.iter().any(|id| id.as_str() == name))
}

/// Returns whether `labels` include all of `wanted`.
#[must_use]
pub fn has_labels(wanted: &BTreeMap<String, String>, labels: &BTreeMap<String, String>) -> bool {
    let mut wanted = wanted.iter();
    wanted.all(|(label, value)| labels.get(label) == Some(value))
}

/// Returns whether a route's `kinds` match incidents of this kind.
pub(crate) fn has_kind(matcher: &RouteMatch, kind: IncidentKind) -> bool {
    matcher.kinds.is_empty() || matcher.kinds.contains(&kind)
}
