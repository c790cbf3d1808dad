//! Creates, updates and deletes monitors.

use model::{Monitor, MonitorDefinition, MonitorId};
use rocksdb::WriteBatch;
use store::{MonitorCommit, MonitorWrite, StoreError, Transaction, monitor_rows};

use super::{RocksStore, transitions};
use crate::control::{Control, family};
use crate::feed::FeedState;
use crate::{keys, rows};

impl RocksStore {
    /// Implements [`store::Store::commit_monitor`].
    pub(super) async fn write_monitor(
        &self,
        id: &MonitorId,
        write: MonitorWrite,
        mut transaction: Transaction,
    ) -> Result<MonitorCommit, StoreError> {
        let feed_row = write.feed_row().map(<[u8]>::to_vec);
        // Each of the two would replace the cached state of the feed.
        if feed_row.is_some() && transaction.cursor.is_some() {
            return Err(StoreError::unsupported(
                "cursors in a deletion with a feed row",
            ));
        }

        let guard = self.lock_writes().await;
        if let Some(conflict) = self.find_conflict(&transaction)? {
            return Ok(MonitorCommit::Conflict(conflict));
        }
        let (stored, generation) = {
            let control = self.control();
            (control.monitors.get(id), control.last_generation + 1)
        };
        let existed = stored.is_some() || self.control().monitors.unreadable.contains(id);
        let put = write.into_put(id, stored, generation);
        let changed = put.as_ref().filter(|put| put.changed);
        let changed = changed.map(|put| put.monitor.clone());
        let deleted = (put.is_none() && existed).then(|| id.clone());
        monitor_rows::add_options(&mut transaction, changed.as_slice())?;
        let (mut batch, sync, update_entries) = self.prepare(transaction).await?;
        if let Some(monitor) = &changed {
            self.add_put(&mut batch, monitor)?;
        }
        let mut feed = None;
        if let Some(id) = &deleted {
            self.add_deletion(&mut batch, id)?;
            if let Some(row) = feed_row {
                feed = Some(self.add_feed_row(&mut batch, id, row)?);
            }
        }
        let update_cache = move |control: &mut Control| {
            update_entries(control);
            if let Some(monitor) = changed {
                control.last_generation = monitor.generation;
                control.monitors.insert(monitor);
            }
            if let Some(id) = deleted {
                control.ordinals.remove(&id);
                control.monitors.remove(&id);
            }
            if let Some(feed) = feed {
                control.feed_head.send_replace(feed.head);
                control.feed = feed;
            }
        };
        if !batch.is_empty() {
            let sync = sync.max(self.durability.acknowledged_write());
            self.write_with_sync(guard, batch, sync, update_cache)
                .await?;
        }
        Ok(put.map_or(MonitorCommit::Deleted(existed), |put| {
            MonitorCommit::Put(Box::new(put))
        }))
    }

    /// Implements [`store::Store::put_monitors`].
    pub(super) async fn write_monitors(
        &self,
        specs: Vec<(MonitorId, MonitorDefinition)>,
        mut writes: Transaction,
    ) -> Result<Vec<Monitor>, StoreError> {
        let guard = self.lock_writes().await;
        let first = self.control().last_generation + 1;
        let numbered = specs.into_iter().zip(first..);
        let monitors = Vec::from_iter(numbered.map(|((id, spec), generation)| Monitor {
            id,
            generation,
            spec,
        }));
        monitor_rows::add_options(&mut writes, &monitors)?;
        let (mut batch, sync, update_entries) = self.prepare(writes).await?;
        for monitor in &monitors {
            self.add_put(&mut batch, monitor)?;
        }
        let cached = monitors.clone();
        let update_cache = move |control: &mut Control| {
            update_entries(control);
            for monitor in cached {
                control.last_generation = monitor.generation;
                control.monitors.insert(monitor);
            }
        };
        let sync = sync.max(self.durability.acknowledged_write());
        self.write_with_sync(guard, batch, sync, update_cache)
            .await?;
        Ok(monitors)
    }

    fn add_put(&self, batch: &mut WriteBatch, monitor: &Monitor) -> Result<(), StoreError> {
        let row = rows::encode_monitor(monitor, &self.keyring)?;
        batch.put_cf(family(&self.db, keys::MONITORS)?, monitor.id.as_str(), row);
        let generation = monitor.generation.to_be_bytes();
        batch.put_cf(
            family(&self.db, keys::CONTROL)?,
            keys::GENERATIONS,
            generation,
        );
        Ok(())
    }

    /// Adds a feed entry that follows the monitor's latest transition. Returns the feed's new state.
    fn add_feed_row(
        &self,
        batch: &mut WriteBatch,
        id: &MonitorId,
        row: Vec<u8>,
    ) -> Result<FeedState, StoreError> {
        let number = transitions::last(&self.db, id)? + 1;
        let mut feed = self.control().feed.clone();
        feed.append(&self.db, batch, id, number, row, self.feed_capacity)?;
        Ok(feed)
    }

    /// Adds the deletion of a monitor with its ordinals and transitions.
    fn add_deletion(&self, batch: &mut WriteBatch, id: &MonitorId) -> Result<(), StoreError> {
        batch.delete_cf(family(&self.db, keys::MONITORS)?, id.as_str());
        let ordinals = family(&self.db, keys::ORDINALS)?;
        let agents = self.control().ordinals.of_monitor(id);
        for (agent, _) in agents {
            batch.delete_cf(ordinals, keys::scoped(id.as_str(), agent.as_bytes()));
        }
        transitions::delete_all(&self.db, batch, id)
    }
}
