//! Creates, updates and deletes monitors.

use model::{Monitor, MonitorId, MonitorSpec};
use rocksdb::WriteBatch;
use store::{Put, StoreError};

use super::{RocksStore, transitions};
use crate::control::{Control, family};
use crate::{keys, rows};

impl RocksStore {
    /// Creates a monitor or replaces its spec.
    pub(super) async fn put(&self, id: &MonitorId, spec: MonitorSpec) -> Result<Put, StoreError> {
        let guard = self.lock_writes().await;
        let (existing, generation) = {
            let control = self.control();
            let existing = control.monitors.get(id);
            (existing, control.last_generation + 1)
        };
        let created = existing.is_none();
        if let Some(monitor) = existing.filter(|monitor| monitor.spec == spec) {
            return Ok(Put {
                monitor,
                created: false,
                changed: false,
            });
        }
        let monitor = Monitor {
            id: id.clone(),
            generation,
            spec,
        };
        let row = rows::encode_monitor(&monitor, &self.keyring)?;
        let mut batch = WriteBatch::default();
        batch.put_cf(family(&self.db, keys::MONITORS)?, id.as_str(), row);
        let counters = family(&self.db, keys::CONTROL)?;
        batch.put_cf(counters, keys::GENERATIONS, generation.to_be_bytes());
        let cached = monitor.clone();
        let update_cache = move |control: &mut Control| {
            control.last_generation = generation;
            control.monitors.insert(cached);
        };
        self.write(guard, batch, update_cache).await?;
        Ok(Put {
            monitor,
            created,
            changed: true,
        })
    }

    /// Deletes a monitor with its ordinals and transitions.
    pub(super) async fn delete(&self, id: &MonitorId) -> Result<bool, StoreError> {
        let guard = self.lock_writes().await;
        let agents = {
            let control = self.control();
            if !control.monitors.contains_key(id) {
                return Ok(false);
            }
            control.ordinals.of_monitor(id)
        };
        let mut batch = WriteBatch::default();
        batch.delete_cf(family(&self.db, keys::MONITORS)?, id.as_str());
        let ordinals = family(&self.db, keys::ORDINALS)?;
        for (agent, _) in agents {
            batch.delete_cf(ordinals, keys::scoped(id.as_str(), agent.as_bytes()));
        }
        transitions::delete_all(&self.db, &mut batch, id)?;
        let deleted = id.clone();
        let update_cache = move |control: &mut Control| {
            control.ordinals.remove(&deleted);
            control.monitors.remove(&deleted);
        };
        self.write(guard, batch, update_cache).await?;
        Ok(true)
    }
}
