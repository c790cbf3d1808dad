//! Keeps the tracked SLOs in step with their definitions.

use std::collections::BTreeMap;
use std::sync::Arc;

use slo::Terms;
use store::StoreError;

use super::Counter;
use crate::slos::definition::{self, Definition, MonitorIndex, Rules};
use crate::slos::storage::{self, Head};
use crate::slos::{Tracked, now_ms};

/// The part of a [`Definition`] that counting needs.
struct Counted {
    incarnation: u64,
    rules: Rules,
}

impl Counter {
    /// Selects the monitors of the SLOs again if a definition or the monitors' labels have changed.
    pub(super) async fn refresh_definitions(&mut self) -> Result<(), StoreError> {
        let sources = &self.slos.sources;
        let unreadable = sources.resources.unreadable(resource::Kind::Slo);
        let all = definition::all(&sources.resources).into_iter();
        let mut definitions = BTreeMap::from_iter(all.map(
            |(
                name,
                Definition {
                    incarnation, rules, ..
                },
            )| (name, Counted { incarnation, rules }),
        ));
        // An SLO whose definition cannot be read is still counted, by its last rules.
        for name in unreadable {
            if let Some(Tracked { head, .. }) = self.slos.state.lock().slos.get(&name) {
                definitions.entry(name).or_insert_with(|| Counted {
                    incarnation: head.incarnation,
                    rules: head.rules.clone(),
                });
            }
        }
        let version = Some(sources.status.summaries().labels_version());
        let is_selected = definitions.is_empty() || self.labels_version == version;
        if is_selected && self.is_tracking(&definitions) {
            return Ok(());
        }
        let status = sources.status.clone();
        let select = tokio::task::spawn_blocking(move || {
            let index = MonitorIndex::new(
                status.summaries(),
                definitions.values().map(|slo| &slo.rules),
            );
            let all = definitions.values();
            let monitors = all.map(|it| index.select(&it.rules).into()).collect();
            (definitions, monitors)
        });
        let (definitions, monitors) = select.await.map_err(StoreError::permanent)?;
        self.apply_definitions(definitions, monitors);
        (self.labels_version, self.selection) = (version, None);
        Ok(())
    }

    /// Returns whether the tracked SLOs are exactly those of `definitions`.
    fn is_tracking(&self, definitions: &BTreeMap<String, Counted>) -> bool {
        let state = self.slos.state.lock();
        let tracked = state.slos.iter();
        let tracked = tracked.map(|(name, it)| (name, it.head.incarnation, &it.head.rules));
        let defined = definitions.iter();
        tracked.eq(defined.map(|(name, it)| (name, it.incarnation, &it.rules)))
    }

    /// Starts, updates and deletes SLOs so that they match their definitions. `monitors` has the
    /// monitors that each definition selects.
    fn apply_definitions(
        &mut self,
        definitions: BTreeMap<String, Counted>,
        monitors: Vec<Arc<[String]>>,
    ) {
        let mut state = self.slos.state.lock();
        state.slos.retain(|name, slo| {
            let defined = definitions.get(name);
            let exists = defined.is_some_and(|it| it.incarnation == slo.head.incarnation);
            if !exists {
                self.writes.push(storage::head(name, None));
                self.writes.push(storage::past(name, None));
                let delete = |key| storage::bucket(name, key, None);
                self.writes.extend(slo.series.keys().map(delete));
                for (monitor, _) in slo.failures.oldest() {
                    let write = storage::failures(name, slo.head.incarnation, &monitor, Vec::new());
                    self.writes.push(write);
                }
            }
            exists
        });
        // The next scan starts at the watermark, and uses these monitors.
        let selected_at = state.watermark.at / 1000;
        for ((name, definition), monitors) in definitions.into_iter().zip(monitors) {
            let is_new = !state.slos.contains_key(&name);
            let slo = state.slos.entry(name.clone()).or_insert_with(|| {
                let head = Head {
                    incarnation: definition.incarnation,
                    rules: definition.rules.clone(),
                    ..Head::default()
                };
                Tracked::new(head)
            });
            if is_new || slo.head.backfill.take().is_some() {
                slo.past.count_from_start(now_ms() / 1000);
                slo.is_past_unstored = true;
                self.writes.push(storage::head(&name, Some(&slo.head)));
            }
            slo.is_past_unstored |= slo.past.set_monitors(&monitors, selected_at);
            slo.monitors = monitors;
            if slo.head.rules != definition.rules {
                slo.head.rules = definition.rules;
                slo.head.changed_at = Some(now_ms());
                self.writes.push(storage::head(&name, Some(&slo.head)));
            }
        }
    }

    /// Dates the changes of each SLO's objective and criteria.
    pub(super) fn record_terms(&self) {
        let mut state = self.slos.state.lock();
        for (name, definition) in definition::all(&self.slos.sources.resources) {
            let terms = Terms {
                objective: definition.objective.percent,
                criteria: definition.rules.criteria,
            };
            if let Some(slo) = state.slos.get_mut(&name)
                && slo.head.incarnation == definition.incarnation
                && slo.head.rules == definition.rules
            {
                slo.is_past_unstored |= slo.past.set_terms(terms, now_ms() / 1000);
            }
        }
    }
}
