//! Holds the logs of the monitors on status pages in memory. A page then needs no store.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use parking_lot::Mutex;
use store::StoreError;
use verdict::Ms;

use super::{History, Record};

#[derive(Debug, Default)]
pub(super) struct Cache(Mutex<BTreeMap<String, Slot>>);

#[derive(Debug, Default)]
struct Slot {
    history: Option<Arc<History>>,
    /// Counts the changes of the stored log.
    version: u64,
    /// The version that `history` has.
    read_version: Option<u64>,
}

impl Cache {
    pub(super) fn invalidate<'a>(&self, monitors: impl Iterator<Item = &'a str>) {
        let mut slots = self.0.lock();
        for monitor in monitors {
            if let Some(slot) = slots.get_mut(monitor) {
                slot.version += 1;
            }
        }
    }
}

impl Record {
    /// Sets the monitors whose logs stay in memory.
    pub(crate) fn set_cached(&self, monitors: &BTreeSet<&str>) {
        let mut slots = self.cache.0.lock();
        slots.retain(|name, _| monitors.contains(name.as_str()));
        for name in monitors {
            slots.entry((*name).to_owned()).or_default();
        }
    }

    /// Reads the logs among `monitors` that have changed since they were cached.
    pub(crate) async fn refresh_cached(
        &self,
        monitors: &BTreeSet<String>,
    ) -> Result<(), StoreError> {
        for name in monitors {
            let versions = self
                .cache
                .0
                .lock()
                .get(name)
                .map(|slot| (slot.version, slot.read_version));
            let Some((version, _)) = versions.filter(|(version, read)| Some(*version) != *read)
            else {
                continue;
            };
            let monitor = name.parse().map_err(StoreError::permanent)?;
            let history = self.history(&monitor, &(0..Ms::MAX)).await?;
            if let Some(slot) = self.cache.0.lock().get_mut(name) {
                slot.history = Some(Arc::new(history));
                slot.read_version = Some(version);
            }
            tokio::task::yield_now().await;
        }
        Ok(())
    }

    /// Returns a monitor's log as it was last read.
    pub(crate) fn cached(&self, monitor: &str) -> Option<Arc<History>> {
        self.cache.0.lock().get(monitor)?.history.clone()
    }
}
