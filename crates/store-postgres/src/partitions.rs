//! Creates and drops the time partitions of evidence and rollups.

use std::collections::BTreeSet;

use parking_lot::Mutex;
use store::StoreError;

use crate::PostgresStore;
use crate::database::Database;
use crate::error::SqlError;
use crate::sql::{Columns as _, sql};

/// The table of evidence, whose partitions are hours.
pub(crate) const EVIDENCE: &str = "evidence";

/// The partitions that are known to exist, by table and number.
#[derive(Default)]
pub(crate) struct Partitions(Mutex<BTreeSet<(&'static str, u64)>>);

impl Partitions {
    /// Creates a partition unless it is known to exist.
    pub(crate) async fn ensure(
        &self,
        database: &Database,
        table: &'static str,
        part: u64,
    ) -> Result<(), SqlError> {
        if self.0.lock().contains(&(table, part)) {
            return Ok(());
        }
        let add = sql("SELECT parallax.add_partition($1, $2)")
            .bind(table)
            .bind(part);
        database.write(Vec::new(), vec![add]).await?;
        self.0.lock().insert((table, part));
        Ok(())
    }

    /// Clears the cache. Call this after a failed insert, because another replica may have dropped
    /// the partition.
    pub(crate) fn clear(&self) {
        self.0.lock().clear();
    }
}

/// Drops a table's partitions with numbers below `bound`, each in its own short transaction.
pub(crate) async fn drop_below(
    store: &PostgresStore,
    table: &'static str,
    bound: u64,
) -> Result<(), StoreError> {
    loop {
        let drop_oldest = sql("SELECT parallax.drop_partition($1, $2)")
            .bind(table)
            .bind(bound);
        if !store.write(vec![drop_oldest]).await?.column::<bool>(0)? {
            return Ok(());
        }
        store.shared.partitions.clear();
    }
}
