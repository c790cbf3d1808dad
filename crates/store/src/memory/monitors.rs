//! In-memory monitors.

use model::{Monitor, MonitorId, MonitorSpec};

use super::State;
use crate::{MonitorCommit, MonitorWrite, StoreError, Transaction};

impl State {
    pub(super) fn put_monitors(
        &mut self,
        specs: Vec<(MonitorId, MonitorSpec)>,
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
            self.transitions.remove(id);
            return Ok(MonitorCommit::Deleted(self.monitors.remove(id).is_some()));
        };
        if put.changed {
            self.last_generation = put.monitor.generation;
            self.monitors.insert(id.clone(), put.monitor.clone());
        }
        Ok(MonitorCommit::Put(Box::new(put)))
    }
}
