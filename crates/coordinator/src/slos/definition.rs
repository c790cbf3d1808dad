//! The definitions of SLOs, and the monitors that they select.

use std::collections::{BTreeMap, BTreeSet};

use resource::{Resource, SloSpec};
use serde::{Deserialize, Serialize};
use slo::{Criteria, Objective};

use crate::base::clock::duration_ms;
use crate::resources::Resources;
use crate::status::monitor_states::MonitorStates;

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
    states: &'a MonitorStates,
    /// The monitors that have each label name and value that an SLO selects.
    by_label: BTreeMap<(String, String), BTreeSet<String>>,
}

impl<'a> MonitorIndex<'a> {
    pub(super) fn new<'d>(
        states: &'a MonitorStates,
        definitions: impl Iterator<Item = &'d Definition>,
    ) -> Self {
        let wanted = definitions.flat_map(|definition| definition.rules.labels.clone());
        let mut by_label: BTreeMap<_, _> = wanted.map(|label| (label, BTreeSet::new())).collect();
        if !by_label.is_empty() {
            for (monitor, labels) in states.labels() {
                for label in labels {
                    if let Some(monitors) = by_label.get_mut(&label) {
                        monitors.insert(monitor.clone());
                    }
                }
            }
        }
        Self { states, by_label }
    }

    /// Returns the existing monitors that `rules` select, in name order.
    pub(super) fn select(&self, rules: &Rules) -> Vec<String> {
        let labels = rules.labels.clone().into_iter();
        let sets: Vec<_> = labels.filter_map(|it| self.by_label.get(&it)).collect();
        let Some(smallest) = sets.iter().min_by_key(|set| set.len()) else {
            let exists = |monitor: &&String| self.states.current_verdict(monitor).is_some();
            return rules.monitors.iter().filter(exists).cloned().collect();
        };
        let has_all = |monitor: &&String| sets.iter().all(|set| set.contains(*monitor));
        smallest.iter().filter(has_all).cloned().collect()
    }
}
