//! Warns about configurations that are valid, but notify nobody or measure nothing.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use api_types::recipients::NO_ROUTE_POINTER;
use model::monitor::FieldError;
use model::{Monitor, MonitorDefinition, MonitorId};
use notify::{Coverage, has_labels, is_channel_used, is_silenced, team};
use resource::{IncidentKind, Resource, ResourceSet, RouteEvent, RouteSpec, Spec};

use crate::status::summaries::{Labels, Summaries};

/// Maximum number of monitors that a warning names.
const MAX_NAMED: usize = 8;

/// Returns the warning for a monitor whose outage matches no route. Without any channel, the user
/// alerts in another way, and is not warned.
pub(crate) fn for_monitor(resources: &ResourceSet, monitor: &Monitor) -> Option<FieldError> {
    let (kind, name) = (IncidentKind::Availability, monitor.id.as_str());
    let is_uncovered = !resources.channels.is_empty()
        && team(resources, kind, name, &monitor.spec.labels).is_empty()
        && !is_silenced(resources, kind, name, &monitor.spec.labels);
    let detail = "an outage of this monitor would match no route, and reach at most the fallback \
                  channels; correct its labels, or add a route that matches it";
    is_uncovered.then(|| FieldError::new(NO_ROUTE_POINTER, detail))
}

/// Returns the warning for a channel that no route uses.
pub(crate) fn for_channel(resources: &ResourceSet, name: &str) -> Option<FieldError> {
    let detail = "no route names this channel, so it receives nothing; add it to a route";
    (!is_channel_used(resources, name)).then(|| FieldError::new("", detail))
}

/// The monitors against which resources are checked.
#[derive(Debug)]
pub(crate) struct Inventory {
    /// The labels of each monitor, and whether it is paused.
    monitors: BTreeMap<Arc<str>, (Arc<Labels>, bool)>,
    label_sets: BTreeSet<Arc<Labels>>,
}

impl Inventory {
    /// Reads every monitor. `assumed` are the monitors that a client is about to create or relabel.
    pub(crate) fn read(summaries: &Summaries, assumed: BTreeMap<MonitorId, Labels>) -> Self {
        let stored = summaries.rows().map(|row| row.monitor);
        let stored = stored.map(|it| (it.name.clone(), (it.labels.clone(), it.is_paused)));
        let mut monitors: BTreeMap<_, _> = stored.collect();
        for (id, labels) in assumed {
            monitors.entry(id.as_str().into()).or_default().0 = Arc::new(labels);
        }
        Self::new(monitors)
    }

    /// Returns the inventory of a file's monitors.
    pub(crate) fn of(monitors: &[(MonitorId, MonitorDefinition)]) -> Self {
        let entry = |spec: &MonitorDefinition| (Arc::new(spec.labels.clone()), spec.is_paused());
        let entries = monitors
            .iter()
            .map(|(id, spec)| (id.as_str().into(), entry(spec)));
        Self::new(entries.collect())
    }

    fn new(monitors: BTreeMap<Arc<str>, (Arc<Labels>, bool)>) -> Self {
        let label_sets = monitors.values().map(|it| Arc::clone(&it.0)).collect();
        Self {
            monitors,
            label_sets,
        }
    }

    /// Returns one warning about all monitors whose outages match no route.
    pub(crate) fn uncovered(&self, resources: &ResourceSet) -> Option<FieldError> {
        let coverage = Coverage::new(resources);
        if resources.channels.is_empty() || coverage.is_complete() {
            return None;
        }
        let monitors = self.monitors.iter();
        let mut names = monitors
            .filter(|(name, (labels, is_paused))| !is_paused && !coverage.covers(name, labels))
            .map(|(name, _)| &**name);
        let named: Vec<&str> = names.by_ref().take(MAX_NAMED).collect();
        let subject = match (named.as_slice(), names.count()) {
            ([], _) => return None,
            ([name], _) => format!("monitor {name}"),
            (_, 0) => format!("monitors {}", named.join(", ")),
            (_, more) => format!("monitors {} and {more} more", named.join(", ")),
        };
        let detail = format!(
            "an outage of {subject} would match no route, and reach at most the fallback channels; \
             correct the labels, or add a route without `match`"
        );
        Some(FieldError::new(NO_ROUTE_POINTER, detail))
    }

    /// Returns the warning for a resource that has no effect.
    pub(crate) fn unused(
        &self,
        resources: &ResourceSet,
        resource: &Resource<Spec>,
    ) -> Option<FieldError> {
        let (pointer, detail) = match &resource.spec {
            Spec::Route(route) => self.unused_route(route)?,
            Spec::Slo(slo) if !self.has_match(&slo.monitors, &slo.labels) => (
                "/labels",
                "no monitor has all of these labels, so the SLO measures nothing; correct them",
            ),
            Spec::Channel(_) => return for_channel(resources, &resource.name),
            Spec::Slo(_) | Spec::StatusPage(_) => return None,
        };
        Some(FieldError::new(pointer, detail))
    }

    fn unused_route(&self, route: &RouteSpec) -> Option<(&'static str, &'static str)> {
        let matcher = &route.matcher;
        let is_general = matcher.monitors.is_empty() && matcher.labels.is_empty();
        let is_for_mesh = route.events.iter().eq([&RouteEvent::Incident])
            && matcher.kinds.iter().eq([&IncidentKind::Mesh]);
        if is_for_mesh && !is_general {
            let detail = "`mesh` incidents have no monitors, so the route matches nothing; remove \
                          `monitors` and `labels`";
            return Some(("/match/kinds", detail));
        }
        let detail = if matcher.monitors.is_empty() {
            "no monitor has all of these labels, so the route matches nothing; correct them"
        } else {
            "none of the route's `monitors` has all of its `labels`, so it matches nothing; remove \
             one of the conditions"
        };
        (!self.has_match(&matcher.monitors, &matcher.labels)).then_some(("/match/labels", detail))
    }

    /// Returns `false` if `wanted` excludes every monitor, or every one of `names` if there are any.
    /// A name that does not exist has its own warning.
    fn has_match(&self, names: &[MonitorId], wanted: &Labels) -> bool {
        if names.is_empty() {
            return wanted.is_empty() || self.label_sets.iter().any(|it| has_labels(wanted, it));
        }
        let mut named = names.iter().filter_map(|id| self.monitors.get(id.as_str()));
        wanted.is_empty() || named.any(|(labels, _)| has_labels(wanted, labels))
    }
}
