//! Typed access to the collections of the store. Each row is a JSON value.
//!
//! A [`Table`] is a constant that declares its collection, the type of its rows and what happens to
//! a row that cannot be decoded. Several tables can share a collection if their IDs differ.

mod scan;
#[cfg(test)]
mod tests;

use std::marker::PhantomData;

use serde::Serialize;
use serde::de::DeserializeOwned;
use store::{Collection, DynStore, Kind, Store as _, StoreError, Transaction};

pub(crate) use scan::{Entries, Rows};

/// What a read does with a row that cannot be decoded.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum OnCorrupt {
    /// Logs a warning that names the row, and treats the row as absent.
    Skip,
    /// Treats the row as absent without logging. Use it for rows that the coordinator recomputes.
    Ignore,
}

/// A collection whose rows have the type `T`.
pub(crate) struct Table<T> {
    collection: Collection,
    on_corrupt: OnCorrupt,
    has_secrets: bool,
    row: PhantomData<fn() -> T>,
}

impl<T> Clone for Table<T> {
    fn clone(&self) -> Self {
        *self
    }
}

impl<T> Copy for Table<T> {}

impl<T> Table<T> {
    /// Declares a table in a named collection. The name is part of the stored keys, so it must never
    /// change.
    pub(crate) const fn named(name: &'static str, on_corrupt: OnCorrupt) -> Self {
        Self::new(Collection::named(name), on_corrupt)
    }

    /// Declares a table in one of the store's built-in collections.
    pub(crate) const fn builtin(kind: Kind, on_corrupt: OnCorrupt) -> Self {
        Self::new(Collection::Builtin(kind), on_corrupt)
    }

    pub(crate) const fn new(collection: Collection, on_corrupt: OnCorrupt) -> Self {
        Self {
            collection,
            on_corrupt,
            has_secrets: false,
            row: PhantomData,
        }
    }

    /// Keeps the parser's message, which can quote a value, out of the log.
    pub(crate) const fn with_secrets(mut self) -> Self {
        self.has_secrets = true;
        self
    }

    pub(crate) const fn collection(self) -> Collection {
        self.collection
    }

    /// Adds the deletion of a row to `transaction`.
    pub(crate) fn delete(self, transaction: Transaction, id: impl Into<String>) -> Transaction {
        transaction.delete(self.collection, id)
    }

    fn name(self) -> String {
        match self.collection {
            Collection::Builtin(kind) => format!("{kind:?}"),
            Collection::Named(name) => name.as_str().to_owned(),
        }
    }
}

/// Reads an entry. A corrupt value is empty, so the caller treats it like one that it cannot decode.
pub(crate) async fn read_or_empty(
    store: &impl store::Store,
    collection: Collection,
    id: &str,
) -> Result<Option<Vec<u8>>, StoreError> {
    match store.read_entry(collection, id).await {
        Err(error) if !error.is_retryable() => {
            let mut values = store.read_entries(collection, &[id.to_owned()]).await?;
            Ok(values.pop().flatten())
        }
        result => result,
    }
}

impl<T: Serialize> Table<T> {
    /// Returns the stored form of a row.
    pub(crate) fn encode(self, row: &T) -> Result<Vec<u8>, StoreError> {
        serde_json::to_vec(row).map_err(StoreError::permanent)
    }

    /// Adds a write to `transaction` that creates or replaces a row.
    pub(crate) fn put(
        self,
        transaction: Transaction,
        id: impl Into<String>,
        row: &T,
    ) -> Result<Transaction, StoreError> {
        self.write(transaction, id, Some(row))
    }

    /// Like [`Self::put`], but deletes the row if `row` is `None`.
    pub(crate) fn write(
        self,
        transaction: Transaction,
        id: impl Into<String>,
        row: Option<&T>,
    ) -> Result<Transaction, StoreError> {
        let value = row.map(|row| self.encode(row)).transpose()?;
        Ok(transaction.write(self.collection, id, value))
    }
}

impl<T: DeserializeOwned> Table<T> {
    /// Decodes a stored row. Returns `None` for a corrupt row.
    pub(crate) fn decode(self, id: &str, bytes: &[u8]) -> Option<T> {
        let row = serde_json::from_slice(bytes);
        if let (Err(error), OnCorrupt::Skip) = (&row, self.on_corrupt) {
            let (table, error) = (self.name(), self.describe(error));
            tracing::warn!(table, id, error, "skipping a corrupt stored row");
        }
        row.ok()
    }

    fn describe(self, error: &serde_json::Error) -> String {
        if self.has_secrets {
            format!("invalid at column {}", error.column())
        } else {
            error.to_string()
        }
    }

    /// Returns whether a stored row can be decoded, without logging.
    pub(crate) fn is_readable(self, bytes: &[u8]) -> bool {
        serde_json::from_slice::<T>(bytes).is_ok()
    }

    /// Returns [`Self::get`] for each of `ids`, in order, with one store call.
    pub(crate) async fn get_all(
        self,
        store: &DynStore,
        ids: &[String],
    ) -> Result<Vec<Option<T>>, StoreError> {
        let values = store.read_entries(self.collection, ids).await?;
        let rows = ids.iter().zip(values);
        Ok(rows.map(|(id, value)| self.decode(id, &value?)).collect())
    }

    /// Returns a row, or `None` if it does not exist.
    pub(crate) async fn get(self, store: &DynStore, id: &str) -> Result<Option<T>, StoreError> {
        let stored = read_or_empty(store, self.collection, id).await?;
        Ok(stored.and_then(|bytes| self.decode(id, &bytes)))
    }

    /// Starts reading the rows whose IDs start with `prefix`, in the order of their IDs.
    pub(crate) fn scan<'a>(self, store: &'a DynStore, prefix: &'a str) -> Rows<'a, T> {
        Rows::new(self, Entries::new(store, self.collection, prefix))
    }
}

impl<T: Serialize + DeserializeOwned> Table<T> {
    /// Replaces a row with the result of `change`, where `None` stands for an absent row. Returns
    /// that result. Writes nothing if the stored form stays the same.
    ///
    /// This is a compare-and-swap: if another writer changes the row first, `change` is called
    /// again with that writer's row.
    pub(crate) async fn update(
        self,
        store: &DynStore,
        id: &str,
        mut change: impl FnMut(Option<T>) -> Option<T>,
    ) -> Result<Option<T>, StoreError> {
        loop {
            let stored = read_or_empty(store, self.collection, id).await?;
            let old = stored.as_ref().and_then(|bytes| self.decode(id, bytes));
            let row = change(old);
            let new = row.as_ref().map(|row| self.encode(row)).transpose()?;
            if new == stored || swap(store, self.collection, id, stored, new).await? {
                return Ok(row);
            }
        }
    }
}

/// Sets an entry to `new` if its value is `old`. Returns `true` if it was.
async fn swap(
    store: &DynStore,
    collection: Collection,
    id: &str,
    old: Option<Vec<u8>>,
    new: Option<Vec<u8>>,
) -> Result<bool, StoreError> {
    if let Collection::Builtin(kind) = collection {
        return store.replace(kind, id, old.as_deref(), new).await;
    }
    let transaction = Transaction::new().require(collection, id, old);
    let outcome = store.commit(transaction.write(collection, id, new)).await?;
    Ok(outcome.is_committed())
}
