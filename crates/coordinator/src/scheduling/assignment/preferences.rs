//! The preferences of every monitor, for the readers that cannot wait for the store.

use std::collections::BTreeMap;

use alerting::Preferences;
use model::MonitorId;
use parking_lot::RwLock;
use store::{DynStore, StoreError, monitor_rows};

use crate::base::table::{OnCorrupt, Table};

/// The preferences that differ from the defaults, by the name of their monitor.
#[derive(Debug, Default)]
pub(crate) struct PreferenceIndex(RwLock<BTreeMap<String, Preferences>>);

impl PreferenceIndex {
    /// Reads them ahead of the monitors, because alerts are sent while those still load.
    pub(super) async fn load(&self, store: &DynStore) -> Result<(), StoreError> {
        let table = Table::new(monitor_rows::OPTIONS, OnCorrupt::Skip);
        let stored = table.scan(store, "").collect().await?;
        *self.0.write() = stored;
        Ok(())
    }

    pub(crate) fn set(&self, id: &MonitorId, preferences: Preferences) {
        if preferences == Preferences::default() {
            self.0.write().remove(id.as_str());
        } else {
            self.0.write().insert(id.to_string(), preferences);
        }
    }

    pub(crate) fn get(&self, name: &str) -> Preferences {
        self.0.read().get(name).cloned().unwrap_or_default()
    }

    pub(crate) fn display_name(&self, name: &str) -> Option<String> {
        self.0.read().get(name)?.display_name.clone()
    }

    /// Returns the names of the monitors that have set a preference.
    pub(crate) fn names(&self, is_set: impl Fn(&Preferences) -> bool) -> Vec<String> {
        let all = self.0.read();
        let matching = all.iter().filter(|(_, preferences)| is_set(preferences));
        matching.map(|(name, _)| name.clone()).collect()
    }
}
