//! The options of each monitor, which are stored in one entry beside its spec.

use std::collections::BTreeMap;

use model::{Monitor, MonitorDefinition, MonitorId, MonitorOptions};
use parking_lot::RwLock;
use store::{DynStore, StoreError};

use super::table::{OnCorrupt, Table};

/// The stored options, by monitor ID. A monitor with the defaults has no row.
pub(crate) const OPTIONS: Table<MonitorOptions> = Table::named("monitor-options", OnCorrupt::Skip);

/// Reads a monitor's options from the store.
pub(crate) async fn read(store: &DynStore, id: &MonitorId) -> Result<MonitorOptions, StoreError> {
    Ok(OPTIONS.get(store, id.as_str()).await?.unwrap_or_default())
}

/// The options that are in effect, for the monitors that have any.
#[derive(Debug, Default)]
pub(crate) struct AppliedOptions(RwLock<BTreeMap<String, MonitorOptions>>);

impl AppliedOptions {
    pub(crate) async fn load(&self, store: &DynStore) -> Result<(), StoreError> {
        let stored = OPTIONS.scan(store, "").collect().await?;
        *self.0.write() = stored;
        Ok(())
    }

    pub(crate) fn set(&self, id: &MonitorId, options: MonitorOptions) {
        if options.is_default() {
            self.0.write().remove(id.as_str());
        } else {
            self.0.write().insert(id.to_string(), options);
        }
    }

    pub(crate) fn get(&self, name: &str) -> MonitorOptions {
        self.0.read().get(name).cloned().unwrap_or_default()
    }

    pub(crate) fn display_name(&self, name: &str) -> Option<String> {
        self.0.read().get(name)?.display_name.clone()
    }

    /// Returns a monitor's spec with its options.
    pub(crate) fn definition(&self, monitor: &Monitor) -> MonitorDefinition {
        MonitorDefinition::from_parts(monitor.spec.clone(), self.get(monitor.id.as_str()))
    }

    /// Returns the names of the monitors that have set an option.
    pub(crate) fn names(&self, is_set: impl Fn(&MonitorOptions) -> bool) -> Vec<String> {
        let all = self.0.read();
        all.iter()
            .filter(|it| is_set(it.1))
            .map(|it| it.0.clone())
            .collect()
    }
}
