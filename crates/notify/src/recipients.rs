//! Lists the channels that the incidents of one monitor would reach.

use std::collections::{BTreeMap, BTreeSet};

use model::Period;
use resource::{IncidentKind, IncidentSeverity, ResourceSet, RouteSpec};

use crate::outbox::routing::{
    fallback_channels, has_kind, incident_routes, selects, silent_matchers,
};

/// A channel that one route notifies.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Recipient {
    /// Name of the channel.
    pub channel: String,
    /// Name of the route, or `None` for the default route.
    pub route: Option<String>,
    /// The lowest severity that the route sends.
    pub min_severity: IncidentSeverity,
    /// For an escalation, how long the incident must stay unacknowledged.
    pub after: Option<Period>,
}

/// Returns the recipients of a monitor's incidents of one kind, ordered by route.
#[must_use]
pub fn recipients(
    resources: &ResourceSet,
    kind: IncidentKind,
    monitor: &str,
    labels: &BTreeMap<String, String>,
) -> Vec<Recipient> {
    let mut found = Vec::new();
    for (name, route) in incident_routes(resources) {
        let matcher = &route.matcher;
        if !has_kind(matcher, kind) || !selects(matcher, monitor, labels) {
            continue;
        }
        if name.is_none() && is_silenced(resources, kind, monitor, labels) {
            continue;
        }
        let mut add = |channels: &[String], after| {
            found.extend(channels.iter().map(|channel| Recipient {
                channel: channel.clone(),
                route: name.map(str::to_owned),
                min_severity: matcher.min_severity,
                after,
            }));
        };
        add(&route.channels, None);
        if let Some(escalate) = &route.escalate {
            add(&escalate.channels, Some(escalate.after));
        }
    }
    found
}

/// Returns whether a route without channels matches a monitor's incidents of one kind.
#[must_use]
pub fn is_silenced(
    resources: &ResourceSet,
    kind: IncidentKind,
    monitor: &str,
    labels: &BTreeMap<String, String>,
) -> bool {
    silent_matchers(resources)
        .any(|matcher| has_kind(matcher, kind) && selects(matcher, monitor, labels))
}

/// Returns the recipients of a critical failure that matches no route.
pub(crate) fn fallback_recipients(resources: &ResourceSet) -> Vec<Recipient> {
    let recipient = |channel| Recipient {
        channel,
        route: None,
        min_severity: IncidentSeverity::Critical,
        after: None,
    };
    Vec::from_iter(fallback_channels(resources).into_iter().map(recipient))
}

/// Returns the channels that a monitor's incidents of one kind reach at any severity, including
/// escalations. Only monitors with the same team may share an incident.
#[must_use]
pub fn team(
    resources: &ResourceSet,
    kind: IncidentKind,
    monitor: &str,
    labels: &BTreeMap<String, String>,
) -> BTreeSet<String> {
    let also = (kind == IncidentKind::Mesh).then_some(IncidentKind::Availability);
    let kinds = also.into_iter().chain([kind]);
    kinds
        .flat_map(|kind| recipients(resources, kind, monitor, labels))
        .map(|it| it.channel)
        .collect()
}

/// Returns whether any route names a channel, including the default route.
#[must_use]
pub fn is_channel_used(resources: &ResourceSet, channel: &str) -> bool {
    let names = |route: &RouteSpec| {
        let mut references = route.channel_references().into_iter();
        references.any(|(_, name)| name == channel)
    };
    resources.routes.values().any(|route| names(&route.spec))
        || incident_routes(resources).iter().any(|it| names(&it.1))
}
