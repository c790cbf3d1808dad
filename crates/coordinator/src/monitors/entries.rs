//! The store entries that belong to a monitor and end with it.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use model::MonitorId;
use store::{Collection, DynStore, Kind, Store as _, StoreError, Transaction};

use super::maintenance::plans::PLANS;
use super::ownership::OWNERSHIP;
use super::registry::Registry;
use crate::base::table::Entries;

/// The collections whose entries have a monitor's name as their ID. A collection that is listed
/// here is cleared when the monitor is deleted, and is swept at start-up.
const COLLECTIONS: [Collection; 10] = [
    Collection::Builtin(Kind::Assignment),
    Collection::Builtin(Kind::Contract),
    Collection::Builtin(Kind::Credential),
    Collection::Builtin(Kind::Maintenance),
    Collection::Builtin(Kind::Managed),
    Collection::Builtin(Kind::Trace),
    Collection::Builtin(Kind::Wall),
    store::monitor_rows::OPTIONS,
    OWNERSHIP.collection(),
    PLANS.collection(),
];
/// The collections that also have IDs of the form `MONITOR SUFFIX`. Monitor names have no spaces.
const SUFFIXED: [Kind; 2] = [Kind::Assignment, Kind::Surface];
/// Number of entries that are read at once.
const PAGE_SIZE: usize = 128;
/// Delay before a failed sweep is repeated.
const RETRY_DELAY: Duration = Duration::from_secs(60);

/// Returns a transaction that deletes all entries of a monitor. The caller must hold the write lock.
pub(super) async fn deletion(store: &DynStore, id: &MonitorId) -> Result<Transaction, StoreError> {
    let mut transaction = Transaction::new();
    for collection in COLLECTIONS {
        transaction = transaction.delete(collection, id.as_str());
    }
    for kind in SUFFIXED {
        let prefix = format!("{id} ");
        for entry in ids(store, kind.into(), &prefix, |_| true).await? {
            transaction = transaction.delete(kind, entry);
        }
    }
    Ok(transaction)
}

/// Returns a transaction that deletes the contracts of earlier monitors with these names, which
/// another replica may have stored after their deletion. It is usually empty.
pub(super) async fn clear_contracts(
    store: &DynStore,
    names: &[String],
) -> Result<Transaction, StoreError> {
    let mut transaction = Transaction::new();
    for (name, contract) in names
        .iter()
        .zip(store.read_entries(Kind::Contract.into(), names).await?)
    {
        if contract.is_some() {
            transaction = transaction.delete(Kind::Contract, name);
            for entry in ids(store, Kind::Surface.into(), &format!("{name} "), |_| true).await? {
                transaction = transaction.delete(Kind::Surface, entry);
            }
        }
    }
    Ok(transaction)
}

/// Returns the IDs that start with `prefix` and satisfy `is_wanted`.
async fn ids(
    store: &DynStore,
    collection: Collection,
    prefix: &str,
    is_wanted: impl Fn(&str) -> bool,
) -> Result<Vec<String>, StoreError> {
    let mut entries = Entries::new(store, collection, prefix).page_size(PAGE_SIZE);
    let mut found = Vec::new();
    while let Some((id, _)) = entries.next().await? {
        if is_wanted(&id) {
            found.push(id);
        }
    }
    Ok(found)
}

/// Returns the monitor to which an entry belongs.
fn owner(entry: &str) -> Option<MonitorId> {
    entry.split(' ').next()?.parse().ok()
}

impl Registry {
    /// Sweeps once, retrying after store errors, and then waits until it is aborted.
    pub(crate) async fn run_sweep(self: Arc<Self>) {
        while let Err(error) = self.sweep().await {
            tracing::warn!(%error, "failed to delete the entries of deleted monitors; retrying");
            tokio::time::sleep(RETRY_DELAY).await;
        }
        std::future::pending().await
    }

    /// Deletes the entries of monitors that no longer exist, and the tokens of monitors that no
    /// longer use OAuth. Earlier releases left those behind if they stopped during a deletion, and
    /// another replica can still store a contract just after its monitor was deleted.
    pub(super) async fn sweep(&self) -> Result<(), StoreError> {
        let is_known = |id: &MonitorId| self.assigner.assignments.contains(id);
        let mut suspects = BTreeSet::new();
        // Tool lists are too large to read at each start. They are found through their contracts.
        for collection in COLLECTIONS {
            let is_suspect = |entry: &str| {
                collection == Kind::Credential.into()
                    || owner(entry).is_some_and(|id| !is_known(&id))
            };
            let entries = ids(&self.store, collection, "", is_suspect).await?;
            suspects.extend(entries.iter().filter_map(|entry| owner(entry)));
        }
        for id in suspects {
            let _writing = self.writes.lock().await;
            let transaction = match self.store.monitor(&id).await? {
                // Another release may be able to read the monitor, and then needs its entries.
                None if self.store.unreadable_monitors().await?.contains(&id) => continue,
                None => deletion(&self.store, &id).await?,
                Some(monitor) if monitor.spec.authorization.is_none() => {
                    Transaction::new().delete(Kind::Credential, id.as_str())
                }
                Some(_) => continue,
            };
            // A transaction without preconditions cannot conflict.
            let _ = self.store.commit(transaction).await?;
        }
        Ok(())
    }
}
