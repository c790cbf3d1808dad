//! What an operator must renew or repeat for the coordinator itself.

use std::ops::Range;

use parking_lot::Mutex;
use store::{DynStore, Store as _, StoreError, Transaction};
use verdict::Ms;

use super::clock::unix_ms;
use super::table::{OnCorrupt, Table};

const TIMES: Table<Ms> = Table::named("upkeep", OnCorrupt::Skip);
const BACKUP: &str = "backup";

#[derive(Debug, Default)]
pub(crate) struct Upkeep {
    /// The validity of the certificate that was loaded from `http-tls-cert`.
    pub(crate) certificate: Mutex<Option<Range<Ms>>>,
    /// When a backup was last sent completely.
    pub(crate) backed_up_at: Mutex<Option<Ms>>,
}

impl Upkeep {
    pub(crate) async fn load(&self, store: &DynStore) -> Result<(), StoreError> {
        let stored = TIMES.get(store, BACKUP).await?;
        *self.backed_up_at.lock() = stored;
        Ok(())
    }

    pub(crate) async fn record_backup(&self, store: &DynStore) -> Result<(), StoreError> {
        let now = unix_ms(telemetry::clock::wall());
        *self.backed_up_at.lock() = Some(now);
        store
            .commit(TIMES.put(Transaction::new(), BACKUP, &now)?)
            .await
            .map(drop)
    }
}
