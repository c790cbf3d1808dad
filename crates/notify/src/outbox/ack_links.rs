//! Which messages get an acknowledge link, and what such a link covers.

use std::sync::Arc;

use api_types::Time;
use api_types::incidents::{Incident, IncidentState};
use resource::ResourceSet;

use super::attempts::is_for_former_destination;
use super::routing::{route_incident, severity};
use super::view::View;
use super::{Dispatch, Outbox};
use crate::Change;
use crate::ending::is_ongoing;

/// Returns the incident and its `raised_at`, if the message of an attempt asks for an acknowledgement
/// that a link could give. One that also reports other incidents does not.
#[must_use]
pub fn acknowledgeable(outbox: &Outbox, dispatch: &Dispatch) -> Option<(u64, Time)> {
    let (change, shown) = dispatch.notification.event.incident()?;
    let channel = &dispatch.channel.name;
    let whole = &outbox.live.get(&shown.id)?.incident;
    let is_possible = change != Change::Resolved
        && shown.state == IncidentState::Open
        && !whole.is_resolved()
        && !is_for_former_destination(dispatch)
        && outbox.guests(shown.id, channel).is_empty()
        && seen_in_full(&outbox.resources, whole, channel).is_some();
    is_possible.then_some((shown.id, shown.raised_at))
}

/// Adds the link to the message of one attempt.
pub fn add_ack_link(dispatch: &mut Dispatch, link: String) {
    Arc::make_mut(&mut dispatch.notification).context.ack_link = Some(link);
}

/// Sets the zone of the times in the message of one attempt.
pub fn set_time_zone(dispatch: &mut Dispatch, zone: &str) {
    Arc::make_mut(&mut dispatch.notification).context.time_zone = Some(zone.to_owned());
}

/// Adds the current display names of an incident's monitors to the message of one attempt.
pub fn add_display_names(dispatch: &mut Dispatch, display_name: impl Fn(&str) -> Option<String>) {
    if let Some((_, incident)) = dispatch.notification.event.incident() {
        let names = incident
            .monitors
            .iter()
            .filter_map(|it| Some((it.clone(), display_name(it)?)));
        let names = names.collect();
        Arc::make_mut(&mut dispatch.notification)
            .context
            .display_names = names;
    }
}

/// Returns the incident as a channel sees it. Returns `None` if the channel does not receive all
/// failures that alert at the incident's severity, because an acknowledgement would silence those too.
#[must_use]
pub fn seen_in_full(
    resources: &ResourceSet,
    incident: &Incident,
    channel: &str,
) -> Option<Incident> {
    let routed = route_incident(resources, incident, None, true, |_| true);
    let view = View::new(incident, routed.audiences.get(channel)?, 0);
    let seen = view.render(Change::Opened, false, 0);
    let alerting = |of: &Incident| {
        let members = of.members.iter().filter(|it| is_ongoing(it));
        members
            .filter(|it| severity(&it.severity) >= severity(&incident.severity))
            .count()
    };
    (alerting(&seen) == alerting(incident)).then_some(seen)
}
