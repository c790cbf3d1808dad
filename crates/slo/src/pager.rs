//! Decides which monitors a burn-rate alert names, when it opens and when it has ended.

use std::collections::{BTreeMap, BTreeSet};

use api_types::slos::BurnAlert;

use crate::alert::{FiringRule, MIN_BAD_PROBES, firing_rules, longest_window};
use crate::recovery::{Recovery, Sample};
use crate::{Objective, Series};

/// A monitor must cause a burn for this many seconds. The first failures of an outage can cause one
/// too, until the outage is declared.
const PENDING_SECONDS: u64 = 15;
/// To open an alert, a monitor needs bad probes in this many minutes of the short window. A single
/// brief fault touches at most two.
const MIN_BAD_MINUTES: usize = 3;

/// An alert with the monitors that cause it.
#[derive(Debug, Clone, PartialEq)]
#[non_exhaustive]
pub struct Burn {
    /// The rule and its rates.
    pub alert: BurnAlert,
    /// The monitors for which this is the most severe alert, in name order. Can be empty.
    pub monitors: Vec<String>,
}

/// The state of an SLO's monitors. A monitor that is not listed has no alert.
#[derive(Debug, Clone, Default, PartialEq)]
#[non_exhaustive]
pub struct Evaluation {
    /// The alerts that fire, the most severe first.
    pub burns: Vec<Burn>,
    /// The monitors whose alert must stay as it is. They no longer cause it, but good probes have
    /// not shown a recovery yet.
    pub unrecovered: Vec<String>,
}

/// The alerts of one SLO. Times are in seconds since the Unix epoch.
#[derive(Debug, Clone, Default)]
pub struct Alerts {
    /// The monitors that have an alert, and whether it is critical.
    open: BTreeMap<String, bool>,
    /// The progress of each of those alerts towards its end.
    recoveries: BTreeMap<String, Recovery>,
    /// Since when each monitor has caused a burn that is more severe than its open alert.
    pending: BTreeMap<String, u64>,
}

impl Alerts {
    /// Restores the results of [`Self::open`] and [`Self::recoveries`]. If an alert has no
    /// recovery, the next evaluation measures its errors again.
    #[must_use]
    pub const fn restore(
        open: BTreeMap<String, bool>,
        recoveries: BTreeMap<String, Recovery>,
    ) -> Self {
        Self {
            open,
            recoveries,
            pending: BTreeMap::new(),
        }
    }

    /// Returns the monitors that have an alert, and whether each alert is critical. This must
    /// survive a restart.
    #[must_use]
    pub fn open(&self) -> BTreeMap<String, bool> {
        self.open.clone()
    }

    /// Returns the progress of each alert towards its end. This must survive a restart.
    #[must_use]
    pub const fn recoveries(&self) -> &BTreeMap<String, Recovery> {
        &self.recoveries
    }

    /// Records a probe. Probes of monitors without an alert are ignored.
    pub fn handle_probe(&mut self, monitor: &str, sample: Sample) {
        if let Some(recovery) = self.recoveries.get_mut(monitor) {
            recovery.record(sample);
        }
    }

    /// Updates the alerts. `selected` are the SLO's monitors, in name order. Call this every few
    /// seconds.
    pub fn evaluate(
        &mut self,
        objective: Objective,
        series: &Series,
        selected: &[String],
        now: u64,
    ) -> Evaluation {
        self.open.retain(|it, _| is_selected(selected, it));
        self.complete_recoveries(series, now);
        let rules = firing_rules(objective, series, now).into_iter();
        let with_causes = rules.map(|rule| (self.causes(&rule, series, selected, now), rule));
        let with_causes: Vec<_> = with_causes.collect();
        let mut pending = BTreeMap::new();
        let mut named = BTreeSet::new();
        let mut burns = Vec::new();
        for (mut causes, FiringRule { alert, long, .. }) in with_causes {
            causes.retain(|monitor| {
                let was_critical = self.open.get(*monitor).copied();
                if named.contains(monitor) || was_critical == Some(alert.critical) {
                    true
                } else if was_critical == Some(true) {
                    // A pager resolves an alert that becomes a warning, so this needs a recovery.
                    self.recoveries[*monitor].is_proven()
                } else {
                    let since = self.pending.get(*monitor).map_or(now, |it| now.min(*it));
                    pending.insert((*monitor).to_owned(), since);
                    now - since >= PENDING_SECONDS
                }
            });
            if causes.is_empty() {
                continue;
            }
            causes.retain(|monitor| named.insert(*monitor));
            let monitors: Vec<String> = causes.into_iter().map(str::to_owned).collect();
            for monitor in &monitors {
                if alert.critical {
                    pending.remove(monitor);
                }
                let was_critical = self.open.insert(monitor.clone(), alert.critical);
                let is_new_or_worse = was_critical < Some(alert.critical);
                if is_new_or_worse {
                    let recovery = Recovery::measure(series, monitor, long, now);
                    self.recoveries.insert(monitor.clone(), recovery);
                }
            }
            burns.push(Burn { alert, monitors });
        }
        self.pending = pending;
        self.recoveries
            .retain(|monitor, recovery| named.contains(monitor.as_str()) || !recovery.is_proven());
        self.open
            .retain(|monitor, _| self.recoveries.contains_key(monitor));
        let unrecovered = self.open.keys().filter(|it| !named.contains(it.as_str()));
        Evaluation {
            burns,
            unrecovered: unrecovered.cloned().collect(),
        }
    }

    /// Gives each open alert a recovery, and deletes the others.
    fn complete_recoveries(&mut self, series: &Series, now: u64) {
        self.recoveries
            .retain(|monitor, _| self.open.contains_key(monitor));
        for (monitor, is_critical) in &self.open {
            let measure = || Recovery::measure(series, monitor, longest_window(*is_critical), now);
            let recovery = self.recoveries.entry(monitor.clone());
            recovery.or_insert_with(measure).rewind(now);
        }
    }

    /// Returns the selected monitors that cause a rule to fire: those that are still failing and
    /// have more than an equal share of the bad probes that the rule tolerates.
    fn causes<'a>(
        &self,
        rule: &FiringRule,
        series: &'a Series,
        selected: &[String],
        now: u64,
    ) -> Vec<&'a str> {
        let share = rule.tolerated / selected.len() as f64;
        let recent = series.last_by_monitor(rule.short, now);
        let mut all = series.last_by_monitor(rule.long, now);
        all.retain(|monitor, errors| {
            let open = self.open.get(*monitor);
            let is_open = open.is_some_and(|is_critical| *is_critical || !rule.alert.critical);
            let minutes = if is_open { 1 } else { MIN_BAD_MINUTES };
            is_selected(selected, monitor)
                && errors.bad >= MIN_BAD_PROBES
                && errors.bad as f64 > share
                && recent.get(monitor).is_some_and(|it| it.buckets >= minutes)
        });
        all.into_keys().collect()
    }
}

fn is_selected(selected: &[String], monitor: &str) -> bool {
    let found = selected.binary_search_by(|it| it.as_str().cmp(monitor));
    found.is_ok()
}

#[cfg(test)]
mod tests;
