//! What an operator must renew or repeat for the coordinator itself.

use std::ops::Range;

use backup::Rhythm;
use parking_lot::Mutex;
use store::{DynStore, Store as _, StoreError, Transaction};
use verdict::Ms;

use super::clock::unix_ms;
use super::table::{OnCorrupt, Table};

const TIMES: Table<Ms> = Table::named("upkeep", OnCorrupt::Skip);
const RHYTHMS: Table<Rhythm> = Table::named("backup-rhythm", OnCorrupt::Skip);
const BACKUP: &str = "backup";

#[derive(Debug, Default)]
pub(crate) struct Upkeep {
    /// The validity of the certificate that was loaded from `http-tls-cert`.
    pub(crate) certificate: Mutex<Option<Range<Ms>>>,
    /// When a backup was last sent completely.
    pub(crate) backed_up_at: Mutex<Option<Ms>>,
    pub(crate) backup_rhythm: Mutex<Rhythm>,
}

impl Upkeep {
    pub(crate) async fn load(&self, store: &DynStore) -> Result<(), StoreError> {
        let stored = TIMES.get(store, BACKUP).await?;
        *self.backed_up_at.lock() = stored;
        let mut rhythm = RHYTHMS.get(store, BACKUP).await?.unwrap_or_default();
        rhythm.catch_up(stored.unwrap_or_default());
        *self.backup_rhythm.lock() = rhythm;
        Ok(())
    }

    pub(crate) async fn record_backup(&self, store: &DynStore) -> Result<(), StoreError> {
        let now = unix_ms(telemetry::clock::wall());
        *self.backed_up_at.lock() = Some(now);
        self.backup_rhythm.lock().record(now);
        let transaction = TIMES.put(Transaction::new(), BACKUP, &now)?;
        self.store_rhythm(store, transaction).await
    }

    /// Commits the present rhythm of the backups together with `transaction`.
    pub(crate) async fn store_rhythm(
        &self,
        store: &DynStore,
        transaction: Transaction,
    ) -> Result<(), StoreError> {
        let transaction = RHYTHMS.put(transaction, BACKUP, &self.backup_rhythm.lock())?;
        store.commit(transaction).await.map(drop)
    }
}
