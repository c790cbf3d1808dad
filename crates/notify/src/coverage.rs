//! Tests quickly, for many monitors, whether a route sends their outages anywhere.

use std::collections::BTreeMap;

use resource::{IncidentKind, ResourceSet, RouteMatch};

use crate::outbox::routing::{has_kind, has_labels, incident_routes, silent_matchers};

type Labels = BTreeMap<String, String>;

/// The monitors whose outages reach a channel.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Coverage {
    /// The labels that each route without `monitors` requires.
    general: Vec<Labels>,
    /// For each monitor that routes name, the labels that each of those routes requires.
    named: BTreeMap<String, Vec<Labels>>,
}

impl Coverage {
    /// Returns the coverage by all channels. It includes the monitors that have no alerts on purpose.
    #[must_use]
    pub fn new(resources: &ResourceSet) -> Self {
        let mut coverage = Self::by_channels(resources, |_| true);
        for matcher in silent_matchers(resources) {
            coverage.add(matcher);
        }
        coverage
    }

    /// Returns the coverage by the channels that `counts` selects, including escalations.
    pub(crate) fn by_channels(resources: &ResourceSet, counts: impl Fn(&str) -> bool) -> Self {
        let mut coverage = Self::default();
        for (_, route) in incident_routes(resources) {
            let mut channels = route.channel_references().into_iter();
            if channels.any(|(_, channel)| counts(channel)) {
                coverage.add(&route.matcher);
            }
        }
        coverage
    }

    fn add(&mut self, matcher: &RouteMatch) {
        if !has_kind(matcher, IncidentKind::Availability) {
            return;
        }
        if matcher.monitors.is_empty() {
            self.general.push(matcher.labels.clone());
        }
        for monitor in &matcher.monitors {
            let named = self.named.entry(monitor.to_string()).or_default();
            named.push(matcher.labels.clone());
        }
    }

    /// Returns whether an outage of the monitor reaches a channel.
    #[must_use]
    pub fn covers(&self, monitor: &str, labels: &Labels) -> bool {
        let named = self.named.get(monitor).into_iter().flatten();
        named.chain(&self.general).any(|it| has_labels(it, labels))
    }

    /// Returns `true` if every possible monitor is covered.
    #[must_use]
    pub fn is_complete(&self) -> bool {
        self.general.iter().any(Labels::is_empty)
    }

    /// Returns `true` if no possible monitor is covered.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.general.is_empty() && self.named.is_empty()
    }
}
