//! In-memory monitors.

use model::{Monitor, MonitorDefinition, MonitorId};

use super::State;
use crate::{MonitorCommit, MonitorWrite, StoreError, Transaction};

impl State {
    pub(super) fn put_monitors(
        &mut self,
        specs: Vec<(MonitorId, MonitorDefinition)>,
        writes: Transaction,
    ) -> Result<Vec<Monitor>, StoreError> {
        self.check_writable()?;
        let _ = self.commit(writes)?;
        let first = self.last_generation + 1;
        let numbered = specs.into_iter().zip(first..);
        let monitors = Vec::from_iter(numbered.map(|((id, spec), generation)| Monitor {
            id,
            generation,
            spec,
        }));
        for monitor in &monitors {
            self.last_generation = monitor.generation;
            self.monitors.insert(monitor.id.clone(), monitor.clone());
        }
        Ok(monitors)
    }

    pub(super) fn commit_monitor(
        &mut self,
        id: &MonitorId,
        write: MonitorWrite,
        transaction: Transaction,
    ) -> Result<MonitorCommit, StoreError> {
        let stored = self.monitors.get(id).cloned();
        let feed_row = write.feed_row().map(<[u8]>::to_vec);
        let put = write.into_put(id, stored, self.last_generation + 1);
        if put.as_ref().is_some_and(|put| put.changed) {
            self.check_writable()?;
        }
        if !transaction.is_empty() {
            let outcome = self.commit(transaction)?;
            if !outcome.is_committed() {
                return Ok(MonitorCommit::Conflict(outcome));
            }
        }
        let Some(put) = put else {
            self.ordinals.remove(id);
            let transitions = self.transitions.remove(id).unwrap_or_default();
            let existed = self.monitors.remove(id).is_some();
            if existed && let Some(row) = feed_row {
                let latest = transitions.back().map_or(0, |(number, _)| *number);
                self.feed.push(id, latest + 1, row);
            }
            return Ok(MonitorCommit::Deleted(existed));
        };
        if put.changed {
            self.last_generation = put.monitor.generation;
            self.monitors.insert(id.clone(), put.monitor.clone());
        }
        Ok(MonitorCommit::Put(Box::new(put)))
    }
}
