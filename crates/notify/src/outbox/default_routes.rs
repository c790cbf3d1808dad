//! The routing that applies while no route sends incidents.

use std::collections::BTreeSet;

use api_types::incidents::Incident;
use resource::{IncidentSeverity, ResourceSet, RouteEvent, RouteSpec, Service};

use super::Outbox;
use super::routing::{Audience, silenced_members};
use super::thread::Thread;

impl Outbox {
    /// Returns the audience of a PagerDuty channel that has an alert for a warning, from a deleted
    /// route or an earlier release. That alert stays open until the warning ends.
    pub(super) fn former_audience(
        &self,
        channel: &str,
        thread: &Thread,
        incident: &Incident,
    ) -> Option<Audience> {
        if !thread.has_warning_alert() || !has_quiet_warnings(&self.resources, channel) {
            return None;
        }
        let all = BTreeSet::from_iter(0..incident.members.len());
        let members = &all - &silenced_members(&self.resources, incident);
        (all.is_empty() || !members.is_empty()).then(|| Audience {
            members,
            has_quiet_warnings: true,
            ..Audience::default()
        })
    }
}

/// Returns whether a route replaces the default routes.
pub(super) fn sends_incidents(route: &RouteSpec) -> bool {
    route.events.contains(&RouteEvent::Incident) && !route.is_silent()
}

/// Returns whether a channel receives warnings only as change events, which do not page.
pub(super) fn has_quiet_warnings(resources: &ResourceSet, channel: &str) -> bool {
    let mut routes = resources.routes.values();
    is_pagerduty(resources, channel) && !routes.any(|route| sends_incidents(&route.spec))
}

fn is_pagerduty(resources: &ResourceSet, channel: &str) -> bool {
    let channel = resources.channels.get(channel);
    channel.is_some_and(|it| it.spec.service() == Service::PagerDuty)
}

/// Returns the routes that apply while no route sends incidents. PagerDuty receives warnings only if
/// no other channel does.
pub(super) fn default_routes(resources: &ResourceSet) -> Vec<RouteSpec> {
    let (pagerduty, others): (Vec<_>, Vec<_>) = default_channels(resources)
        .into_iter()
        .partition(|channel| is_pagerduty(resources, channel));
    if others.is_empty() {
        return vec![RouteSpec::new(pagerduty)];
    }

    let mut critical = RouteSpec::new(pagerduty);
    critical.matcher.min_severity = IncidentSeverity::Critical;
    vec![RouteSpec::new(others), critical]
}

/// Returns the channels of the default routes.
///
/// It leaves out the channels of deploy and gate routes, because such a receiver may roll back a
/// release on any request. Such a route never silences a pager, or the last channels that people
/// read.
pub(super) fn default_channels(resources: &ResourceSet) -> Vec<String> {
    let routes = resources.routes.values();
    let dedicated: BTreeSet<&String> = routes
        .filter(|route| !route.spec.events.contains(&RouteEvent::Incident))
        .flat_map(|route| &route.spec.channels)
        .collect();
    let select = |is_exempt: fn(Service) -> bool| -> Vec<String> {
        let channels = resources.channels.iter();
        channels
            .filter(|(name, it)| !dedicated.contains(name) || is_exempt(it.spec.service()))
            .map(|(name, _)| name.clone())
            .collect()
    };
    let mut channels = select(|kind| matches!(kind, Service::PagerDuty | Service::Alertmanager));
    if channels.is_empty() {
        channels = select(|kind| kind != Service::Webhook);
    }
    channels
}
