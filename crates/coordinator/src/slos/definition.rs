//! The definitions of SLOs, and the monitors that they select.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use model::Monitor;
use resource::{Resource, SloSpec};
use serde::{Deserialize, Serialize};
use slo::{Criteria, Objective};

use crate::base::clock::duration_ms;
use crate::resources::Resources;
use crate::status::summaries::Summaries;

/// The interval that is assumed for the probes of deleted monitors, in seconds.
const DEFAULT_INTERVAL: u64 = 60;

/// The current definition of an SLO.
#[derive(Debug)]
pub(super) struct Definition {
    /// The creation time, which distinguishes the SLO from a deleted one of the same name.
    pub(super) incarnation: u64,
    pub(super) objective: Objective,
    pub(super) rules: Rules,
}

/// The settings that decide which probes count, and how. This is a stored format.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Rules {
    monitors: BTreeSet<String>,
    labels: BTreeMap<String, String>,
    pub(super) criteria: Criteria,
}

impl Rules {
    /// Returns the mean interval of the probes of the selected `monitors`, in seconds. A monitor with
    /// a shorter interval has more probes, so this is the harmonic mean.
    pub(super) fn mean_interval(&self, monitors: &[Monitor]) -> u64 {
        let selected = monitors.iter().filter(|monitor| self.selects(monitor));
        let rates = selected.map(|monitor| 1.0 / monitor.spec.interval.duration().as_secs_f64());
        let rates: Vec<f64> = rates.collect();
        if rates.is_empty() {
            return DEFAULT_INTERVAL;
        }

        let mean = rates.len() as f64 / rates.iter().sum::<f64>();
        (mean.round() as u64).max(1)
    }

    fn selects(&self, monitor: &Monitor) -> bool {
        if self.labels.is_empty() {
            return self.monitors.contains(monitor.id.as_str());
        }
        let mut wanted = self.labels.iter();
        wanted.all(|(name, value)| monitor.spec.labels.get(name) == Some(value))
    }
}

impl Definition {
    pub(super) fn of(resource: &Resource<SloSpec>) -> Self {
        let spec = &resource.spec;
        Self {
            incarnation: resource.created_at_ms,
            objective: Objective {
                percent: spec.objective,
                window_days: spec.window.days(),
            },
            rules: Rules {
                monitors: spec.monitors.iter().map(ToString::to_string).collect(),
                labels: spec.labels.clone(),
                criteria: Criteria {
                    latency_ms: spec.latency.map(|limit| duration_ms(limit.duration())),
                    include_regional: spec.include_regional,
                },
            },
        }
    }
}

/// Returns all definitions, by name.
pub(super) fn all(resources: &Resources) -> BTreeMap<String, Definition> {
    let snapshot = resources.snapshot();
    let slos = snapshot.slos.iter();
    slos.map(|(name, slo)| (name.clone(), Definition::of(slo)))
        .collect()
}

/// Finds the monitors of many SLOs with at most one scan of the monitors.
#[derive(Debug)]
pub(super) struct MonitorIndex<'a> {
    summaries: &'a Summaries,
    /// The monitors that have each label name and value that an SLO selects, in name order.
    by_label: BTreeMap<String, BTreeMap<String, Vec<Arc<str>>>>,
}

impl<'a> MonitorIndex<'a> {
    pub(super) fn new<'d>(
        summaries: &'a Summaries,
        rules: impl Iterator<Item = &'d Rules>,
    ) -> Self {
        let mut by_label: BTreeMap<String, BTreeMap<String, Vec<_>>> = BTreeMap::new();
        for (name, value) in rules.flat_map(|rules| rules.labels.clone()) {
            by_label.entry(name).or_default().insert(value, Vec::new());
        }
        if !by_label.is_empty() {
            for row in summaries.rows() {
                for (name, value) in row.monitor.labels.iter() {
                    if let Some(monitors) = by_label.get_mut(name).and_then(|it| it.get_mut(value))
                    {
                        monitors.push(Arc::clone(&row.monitor.name));
                    }
                }
            }
        }
        Self {
            summaries,
            by_label,
        }
    }

    /// Returns the existing monitors that `rules` select, in name order.
    pub(super) fn select(&self, rules: &Rules) -> Vec<String> {
        let labels = rules.labels.iter();
        let lists = labels.filter_map(|(name, value)| self.by_label.get(name)?.get(value));
        let lists: Vec<_> = lists.collect();
        let Some(smallest) = lists.iter().min_by_key(|list| list.len()) else {
            let exists = |monitor: &&String| self.summaries.has(monitor);
            return rules.monitors.iter().filter(exists).cloned().collect();
        };
        let has_all = |name: &&Arc<str>| lists.iter().all(|it| it.binary_search(name).is_ok());
        smallest
            .iter()
            .filter(has_all)
            .map(ToString::to_string)
            .collect()
    }
}
