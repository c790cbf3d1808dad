//! Stores deploys and gates by number, with an index by monitor and time.

use std::marker::PhantomData;

use serde::Serialize;
use serde::de::DeserializeOwned;
use store::{Collection, DynStore, Store as _, StoreError, Transaction};

use super::{DeployError, Requester};
use crate::base::sync::WriteLock;
use crate::base::table::{OnCorrupt, Table};

/// Maximum number of records of one type. A new record evicts the oldest.
const MAX_RECORDS: u64 = 200_000;
/// Number of records that are deleted or indexed in one transaction.
const BATCH: usize = 100;
/// The name under which every record is indexed. It is not a valid monitor name.
const ALL_MONITORS: &str = "*";
/// The ID of the entry in the index that holds the last assigned number.
const LAST_ID: &str = "#last";
/// The ID of the entry that holds the number up to which every record has all its index entries.
const LAST_INDEXED_ID: &str = "#indexed";

/// A stored value with a number, a time and at least one monitor.
pub(super) trait Record: Serialize + DeserializeOwned {
    const NOUN: &'static str;
    /// The records, by number. The table skips a corrupt one, so that it cannot block a list.
    const VALUES: Table<Self>;
    const INDEX: Collection;

    fn id(&self) -> u64;
    fn at_ms(&self) -> u64;
    /// Returns the names under which the record is indexed: its monitors, and any other keys.
    fn index_names(&self) -> Vec<String>;
    fn is_visible_to(&self, requester: &Requester) -> bool;
}

/// Selects a page of deploys or gates. Times are in milliseconds since the Unix epoch.
#[derive(Debug, Clone)]
pub(crate) struct RecordFilter {
    pub(crate) monitor: Option<String>,
    /// The earliest time, inclusive.
    pub(crate) from_ms: Option<u64>,
    /// The latest time, inclusive.
    pub(crate) to_ms: Option<u64>,
    /// The last record of the previous page.
    pub(crate) after: Option<u64>,
    pub(crate) limit: usize,
}

impl Default for RecordFilter {
    fn default() -> Self {
        Self {
            monitor: None,
            from_ms: None,
            to_ms: None,
            after: None,
            limit: 100,
        }
    }
}

/// A record's place in the index: its time, then its number.
pub(super) type Place = (u64, u64);

/// The stored records of one type. The caller serialises writes.
#[derive(Debug)]
pub(super) struct Records<T> {
    store: DynStore,
    record: PhantomData<fn() -> T>,
}

impl<T: Record> Records<T> {
    /// Has the rows [`LAST_ID`] and [`LAST_INDEXED_ID`].
    const COUNTER: Table<u64> = Table::new(T::INDEX, OnCorrupt::Skip);

    pub(super) const fn new(store: DynStore) -> Self {
        Self {
            store,
            record: PhantomData,
        }
    }

    pub(super) async fn read(&self, id: u64) -> Result<Option<T>, StoreError> {
        T::VALUES.get(&self.store, &id.to_string()).await
    }

    /// Returns a record that `requester` may access.
    pub(super) async fn read_for(&self, requester: &Requester, id: u64) -> Result<T, DeployError> {
        let record = self.read(id).await?;
        let record = record.ok_or(DeployError::NotFound(T::NOUN, id))?;
        if record.is_visible_to(requester) {
            return Ok(record);
        }
        Err(requester.forbidden())
    }

    /// Returns the next number, and a transaction that takes it and evicts the oldest record.
    pub(super) async fn allocate(&self) -> Result<(u64, Transaction), StoreError> {
        let last = Self::COUNTER.get(&self.store, LAST_ID).await?;
        let id = last.unwrap_or_default() + 1;
        let transaction = Self::COUNTER.put(Transaction::new(), LAST_ID, &id)?;
        let evicted = self.read(id.saturating_sub(MAX_RECORDS)).await?;
        Ok((id, evicted.iter().fold(transaction, Self::delete)))
    }

    /// Adds a record and its index entries to a transaction.
    pub(super) fn put(transaction: Transaction, record: &T) -> Result<Transaction, StoreError> {
        let transaction = T::VALUES.put(transaction, record.id().to_string(), record)?;
        Ok(Self::put_index(transaction, record))
    }

    fn put_index(transaction: Transaction, record: &T) -> Transaction {
        let put = |transaction: Transaction, id| transaction.put(T::INDEX, id, Vec::new());
        index_ids(record).fold(transaction, put)
    }

    /// Adds the deletion of a record and its index entries to a transaction.
    pub(super) fn delete(transaction: Transaction, record: &T) -> Transaction {
        let transaction = T::VALUES.delete(transaction, record.id().to_string());
        index_ids(record).fold(transaction, |transaction, id| {
            transaction.delete(T::INDEX, id)
        })
    }

    /// Returns up to `limit` places that are older than `below`, newest first. Without a monitor, it
    /// covers all records.
    pub(super) async fn places(
        &self,
        monitor: Option<&str>,
        below: Place,
        limit: usize,
    ) -> Result<Vec<Place>, StoreError> {
        let monitor = monitor.unwrap_or(ALL_MONITORS);
        let (prefix, after) = (format!("{monitor} "), index_id(monitor, below));
        let page = self
            .store
            .entries_page(T::INDEX, &prefix, Some(&after), limit);
        Ok(page
            .await?
            .iter()
            .filter_map(|(id, _)| place_of(id))
            .collect())
    }

    /// Returns up to `limit` records from `to_ms` or earlier, newest first.
    pub(super) async fn until(
        &self,
        monitor: Option<&str>,
        to_ms: u64,
        limit: usize,
    ) -> Result<Vec<T>, StoreError> {
        let places = self.places(monitor, (to_ms, u64::MAX), limit).await?;
        self.read_all(&places).await
    }

    /// Returns a page of the records that `requester` may access, and the `after` of the next page.
    pub(super) async fn list(
        &self,
        requester: &Requester,
        filter: &RecordFilter,
    ) -> Result<(Vec<T>, Option<u64>), DeployError> {
        let names = match (&filter.monitor, &requester.monitors) {
            (Some(monitor), _) => vec![monitor.clone()],
            (None, Some(allowed)) => allowed.iter().cloned().collect(),
            (None, None) => vec![ALL_MONITORS.to_owned()],
        };
        self.list_under(&names, requester, filter).await
    }

    /// Like [`Self::list`], for the records that are indexed under one of `names`.
    pub(super) async fn list_under(
        &self,
        names: &[String],
        requester: &Requester,
        filter: &RecordFilter,
    ) -> Result<(Vec<T>, Option<u64>), DeployError> {
        if let Some(monitor) = &filter.monitor {
            requester.require(monitor)?;
        }
        let mut below = (filter.to_ms.unwrap_or(u64::MAX), u64::MAX);
        if let Some(after) = filter.after {
            let last = self
                .read(after)
                .await?
                .ok_or(DeployError::NotFound(T::NOUN, after))?;
            below = below.min((last.at_ms(), after));
        }
        let mut places = Vec::new();
        for name in names {
            places.extend(self.places(Some(name), below, filter.limit + 1).await?);
        }
        places.retain(|(at_ms, _)| *at_ms >= filter.from_ms.unwrap_or_default());
        places.sort_unstable_by(|a, b| b.cmp(a));
        places.dedup();
        let has_more = places.len() > filter.limit;
        places.truncate(filter.limit);
        let next = places.last().filter(|_| has_more).map(|(_, id)| *id);
        let mut records = self.read_all(&places).await?;
        records.retain(|record| record.is_visible_to(requester));
        if let Some(monitor) = &filter.monitor {
            records.retain(|record| record.index_names().contains(monitor));
        }
        Ok((records, next))
    }

    /// Writes the index entries of the records that were added since the last call, newest first,
    /// because an older release may have stored them with fewer entries. The next call repeats the
    /// records from `first_changing` on. Holds `writes` for one batch at a time.
    pub(super) async fn complete_index(
        &self,
        first_changing: Option<u64>,
        writes: &WriteLock,
    ) -> Result<(), StoreError> {
        let last = Self::COUNTER.get(&self.store, LAST_ID).await?;
        let last = last.unwrap_or_default();
        let indexed = Self::COUNTER.get(&self.store, LAST_INDEXED_ID).await?;
        let evicted = last.saturating_sub(MAX_RECORDS);
        let ids = Vec::from_iter(indexed.unwrap_or_default().max(evicted) + 1..=last);
        if ids.is_empty() {
            return Ok(());
        }

        for batch in ids.rchunks(BATCH) {
            let _writing = writes.lock().await;
            let mut transaction = Transaction::new();
            for id in batch {
                let record = self.read(*id).await?;
                transaction = record.iter().fold(transaction, Self::put_index);
            }
            self.store.commit(transaction).await.map(drop)?;
        }

        let indexed = first_changing.map_or(last, |id| last.min(id - 1));
        let transaction = Self::COUNTER.put(Transaction::new(), LAST_INDEXED_ID, &indexed)?;
        self.store.commit(transaction).await.map(drop)
    }

    /// Deletes the records from `to_ms` or earlier. Holds `writes` for one batch at a time.
    pub(super) async fn delete_until(
        &self,
        to_ms: u64,
        writes: &WriteLock,
    ) -> Result<(), StoreError> {
        loop {
            let _writing = writes.lock().await;
            let expired = self.until(None, to_ms, BATCH).await?;
            if expired.is_empty() {
                return Ok(());
            }
            let transaction = expired.iter().fold(Transaction::new(), Self::delete);
            self.store.commit(transaction).await.map(drop)?;
        }
    }

    pub(super) async fn read_all(&self, places: &[Place]) -> Result<Vec<T>, StoreError> {
        let mut records = Vec::new();
        for (_, id) in places {
            records.extend(self.read(*id).await?);
        }
        Ok(records)
    }
}

fn index_ids<T: Record>(record: &T) -> impl Iterator<Item = String> {
    let monitors = record.index_names().into_iter();
    let place = (record.at_ms(), record.id());
    monitors
        .chain([ALL_MONITORS.to_owned()])
        .map(move |name| index_id(&name, place))
}

/// Inverts both numbers, because the store reads IDs only in ascending order.
fn index_id(monitor: &str, (at_ms, id): Place) -> String {
    format!("{monitor} {:016x} {:016x}", !at_ms, !id)
}

fn place_of(index_id: &str) -> Option<Place> {
    let mut numbers = index_id.split(' ').skip(1);
    let mut next = || Some(!u64::from_str_radix(numbers.next()?, 16).ok()?);
    Some((next()?, next()?))
}

#[cfg(test)]
mod tests {
    use api_types::Time;
    use api_types::deploys::Deploy;
    use api_types::gates::Gate;
    use store::MemoryStore;

    use super::*;

    #[tokio::test]
    async fn gates_of_an_older_release_are_indexed_by_deploy() {
        let store = DynStore::new(MemoryStore::new(0));
        let records: Records<Gate> = Records::new(store.clone());
        // An older release stores the deploy in the gate, but not in the index.
        let store_gate = async |transaction, id, deploy| {
            let mut gate = Gate::new(id, "docs", Time::from_unix_ms(id));
            let transaction = Records::put_index(transaction, &gate);
            gate.deploy = deploy;
            let transaction = Gate::VALUES.put(transaction, id.to_string(), &gate);
            store.commit(transaction.unwrap()).await.map(drop).unwrap();
        };
        let count_after_indexing = async |running| {
            let writes = WriteLock::default();
            records.complete_index(running, &writes).await.unwrap();
            let gates = records.until(Some("#deploy/7"), u64::MAX, 1000).await;
            gates.unwrap().len()
        };

        for deploy in [Some(7); 150].into_iter().chain([None]) {
            let (id, transaction) = records.allocate().await.unwrap();
            store_gate(transaction, id, deploy).await;
        }
        assert_eq!(count_after_indexing(Some(151)).await, 150);

        // The running gate adopts the deploy.
        store_gate(Transaction::new(), 151, Some(7)).await;
        assert_eq!(count_after_indexing(None).await, 151);
    }

    #[tokio::test]
    async fn retention_deletes_old_records_with_their_index_and_never_reuses_an_id() {
        let store = DynStore::new(MemoryStore::new(0));
        let records: Records<Deploy> = Records::new(store.clone());
        for at_ms in (1..=250).rev() {
            let (id, transaction) = records.allocate().await.unwrap();
            let deploy = Deploy::new(id, vec!["docs".to_owned()], "1", Time::from_unix_ms(at_ms));
            let transaction = Records::put(transaction, &deploy).unwrap();
            assert!(store.commit(transaction).await.unwrap().is_committed());
        }
        records
            .delete_until(248, &WriteLock::default())
            .await
            .unwrap();
        for monitor in [None, Some("docs")] {
            let places = records.places(monitor, (u64::MAX, 0), 10).await.unwrap();
            assert_eq!(places, [(250, 1), (249, 2)]);
        }
        assert_eq!(records.read(3).await.unwrap(), None);
        assert_eq!(records.allocate().await.unwrap().0, 251);
    }
}
