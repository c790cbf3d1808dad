//! The stored [`Graces`]. They are committed together with the incidents.

use alerting::Graces;
use store::{DynStore, StoreError, Transaction};

use crate::base::table::{OnCorrupt, Table};

/// Has one row.
const GRACES: Table<Graces> = Table::named("graces", OnCorrupt::Skip);
const ID: &str = "running";

pub(crate) async fn read(store: &DynStore) -> Result<Graces, StoreError> {
    Ok(GRACES.get(store, ID).await?.unwrap_or_default())
}

pub(crate) fn put(transaction: Transaction, graces: &Graces) -> Result<Transaction, StoreError> {
    GRACES.put(transaction, ID, graces)
}
