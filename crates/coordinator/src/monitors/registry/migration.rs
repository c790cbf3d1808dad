//! Migrates the monitors that releases up to 0.10.0 stored with the default timeouts of their time.

use model::MonitorId;
use store::{Store as _, StoreError, Transaction};

use super::Registry;
use super::batch::{Stored, Write};
use crate::base::table::{OnCorrupt, Table};
use crate::credentials::auth_check::KeptResults;
use crate::scheduling::assignment::{BATCH_SIZE, PAGE_SIZE};

/// The finished migrations, by name. Older releases ignore these rows.
pub(crate) const MIGRATIONS: Table<bool> = Table::named("migrations", OnCorrupt::Skip);
const DEFAULT_TIMEOUTS: &str = "default-timeouts";

impl Registry {
    /// Lets the stored monitors follow the default timeouts, unless that has been done. A user can
    /// then set the former values again, and they stay.
    ///
    /// No replica of 0.10.0 may remain, because it would store those values again.
    pub(crate) async fn migrate(&self) -> Result<(), StoreError> {
        let _writing = self.writes.lock().await;
        let is_done = MIGRATIONS.get(&self.store, DEFAULT_TIMEOUTS).await?;
        if is_done.is_some() {
            return Ok(());
        }
        let (mut after, mut count) = (None, 0);
        loop {
            let page = self.store.monitors_page(after.as_ref(), PAGE_SIZE).await?;
            let ids = Vec::from_iter(page.into_iter().map(|monitor| monitor.id));
            for batch in ids.chunks(BATCH_SIZE) {
                count += self.unset_former_defaults(batch).await?;
            }
            after = ids.last().cloned();
            if after.is_none() {
                break;
            }
        }
        let done = MIGRATIONS.put(Transaction::default(), DEFAULT_TIMEOUTS, &true)?;
        // A transaction without conditions cannot conflict.
        let _ = self.store.commit(done).await?;
        if count > 0 {
            tracing::info!(count, "monitors now follow the default timeouts");
        }
        Ok(())
    }

    /// Returns how many of the monitors have changed.
    async fn unset_former_defaults(&self, ids: &[MonitorId]) -> Result<usize, StoreError> {
        let mut writes = Vec::new();
        for (id, before) in ids.iter().zip(Stored::read(&self.store, ids).await?) {
            // A file still says what its author has set.
            let is_in_file = before.is_from_file && self.has_directory;
            if let Some(mut definition) = before.definition().filter(|_| !is_in_file).cloned()
                && definition.unset_former_default_timeouts()
            {
                writes.push(Write {
                    id: id.clone(),
                    definition,
                    is_whole: false,
                    ownership: before.ownership.clone(),
                    is_from_file: before.is_from_file,
                    call: None,
                    before,
                });
            }
        }
        let checks = KeptResults::keep(&self.store, &self.credentials, ids).await?;
        let count = self.save(writes).await?.len();
        checks.restore(&self.store, &self.credentials).await?;
        Ok(count)
    }
}
