//! Reads all monitors without blocking evidence ingestion.
//!
//! One mutex protects the state of all monitors. A reader holds it only while it copies one small
//! batch, and processes the copies without it. Each monitor's copy is consistent, but two monitors
//! may be copied at slightly different times.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Instant;

use model::RegionState;
use parking_lot::MutexGuard;
use verdict::Mesh;

use super::{MonitorEntry, MonitorStates, Region};
use crate::base::sync::BATCH_SIZE;

/// A copy of one region of a monitor, for metrics.
#[derive(Debug)]
pub(crate) struct RegionRow {
    pub(crate) monitor: String,
    pub(crate) region: String,
    pub(crate) state: RegionState,
    pub(crate) counters: Region,
}

impl MonitorStates {
    /// Returns the result of `copy` for every monitor, in name order. `copy` runs under the lock,
    /// so it must be quick. The lock is not held between calls to the iterator.
    pub(super) fn scan<T>(
        &self,
        copy: impl Fn(&str, &MonitorEntry, &Mesh) -> T,
    ) -> impl Iterator<Item = T> {
        let mut last: Option<Arc<str>> = None;
        let next_batch = move || {
            let state = self.lock();
            let batch = state.monitors.after(last.as_deref()).take(BATCH_SIZE);
            last = Some(Arc::clone(batch.clone().last()?.0));
            let copies = batch.map(|(name, entry)| copy(name, entry, &state.mesh));
            let copies: Vec<T> = copies.collect();
            // After a plain unlock, this thread could take the lock again before a waiting writer.
            MutexGuard::unlock_fair(state);
            Some(copies)
        };
        std::iter::from_fn(next_batch).flatten()
    }

    /// Returns the name and labels of every monitor.
    pub(crate) fn labels(&self) -> Vec<(String, BTreeMap<String, String>)> {
        self.scan(|name, entry, _| {
            let labels = entry
                .labels
                .iter()
                .map(|(key, value)| (key.clone(), value.clone()));
            (name.to_owned(), labels.collect())
        })
        .collect()
    }

    /// Returns every region of every monitor, ordered by monitor and then by region.
    pub(crate) fn regions(&self, now: Instant) -> impl Iterator<Item = RegionRow> {
        let at = self.clock.ms(now);
        let copy = move |monitor: &str, entry: &MonitorEntry, mesh: &Mesh| {
            let views = entry.evaluator.regions(mesh, at);
            let rows = entry.regions.iter().map(|(name, region)| {
                let view = views.iter().find(|view| *view.region == **name);
                RegionRow {
                    monitor: monitor.to_owned(),
                    region: name.to_string(),
                    state: view.map_or(RegionState::Unknown, |view| view.state),
                    counters: region.clone_for_metrics(),
                }
            });
            rows.collect::<Vec<_>>()
        };
        self.scan(copy).flatten()
    }

    /// Calls `visit` for each of [`Self::regions`].
    #[cfg(any(test, feature = "simulation"))]
    pub(crate) fn for_each_region(&self, now: Instant, mut visit: impl FnMut(&RegionRow)) {
        self.regions(now).for_each(|row| visit(&row));
    }
}
