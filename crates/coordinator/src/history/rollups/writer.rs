//! Writes rollups. Those of minutes are collected first, because each shard has only a few in a
//! pass, and a transaction for each shard would cost more than its rows.

use store::{DynStore, History as _, RollupStep, StoreError};
use window::Level;

/// The number of collected rollups at which they are written.
const BATCH_SIZE: usize = 2000;

/// If another writer has already rolled up a step, its result is equivalent, so that is no error.
pub(super) struct Writer<'a> {
    store: &'a DynStore,
    minutes: Vec<RollupStep>,
}

impl<'a> Writer<'a> {
    pub(super) const fn new(store: &'a DynStore) -> Self {
        Self {
            store,
            minutes: Vec::new(),
        }
    }

    /// Writes a step, or collects it for [`Self::flush`].
    pub(super) async fn write(&mut self, level: Level, step: RollupStep) -> Result<(), StoreError> {
        if level != Level::Minute {
            let (after, through, rollups) = step;
            self.store.roll_up(level, after, through, rollups).await?;
            return Ok(());
        }
        self.minutes.push(step);
        let rollups: usize = self.minutes.iter().map(|(.., rollups)| rollups.len()).sum();
        if rollups >= BATCH_SIZE {
            self.flush().await?;
        }
        Ok(())
    }

    /// Writes the collected steps.
    pub(super) async fn flush(&mut self) -> Result<(), StoreError> {
        let steps = std::mem::take(&mut self.minutes);
        self.store.roll_up_minutes(steps).await
    }
}
