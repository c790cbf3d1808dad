//! Reads a collection one page at a time. Other writes can happen between two pages.

use serde::de::DeserializeOwned;
use store::{Collection, DynStore, Store as _, StoreError};

use super::Table;

/// Number of entries that are read from the store at a time, by default.
pub(super) const PAGE_SIZE: usize = 1000;

/// The undecoded entries of a collection, in the order of their IDs. Use it where the values are not
/// JSON of one type, and [`Table::scan`] otherwise.
pub(crate) struct Entries<'a> {
    store: &'a DynStore,
    collection: Collection,
    prefix: &'a str,
    /// The ID after which the next page starts.
    after: Option<String>,
    page_size: usize,
    page: std::vec::IntoIter<(String, Vec<u8>)>,
    is_last_page: bool,
}

impl<'a> Entries<'a> {
    /// Starts reading the entries whose IDs start with `prefix`.
    pub(crate) fn new(store: &'a DynStore, collection: Collection, prefix: &'a str) -> Self {
        Self {
            store,
            collection,
            prefix,
            after: None,
            page_size: PAGE_SIZE,
            page: Vec::new().into_iter(),
            is_last_page: false,
        }
    }

    /// Starts after the entry with this ID, if there is one. Call it before [`Self::next`].
    pub(crate) fn after(mut self, id: Option<String>) -> Self {
        self.after = id;
        self
    }

    /// Sets the number of entries that are read at a time. Lower it if the values are large.
    pub(crate) fn page_size(mut self, size: usize) -> Self {
        self.page_size = size.max(1);
        self
    }

    /// Returns the next ID and value, or `None` after the last.
    pub(crate) async fn next(&mut self) -> Result<Option<(String, Vec<u8>)>, StoreError> {
        if self.page.len() == 0 && !self.is_last_page {
            let (store, after) = (self.store, self.after.as_deref());
            let page = store.entries_page(self.collection, self.prefix, after, self.page_size);
            let page = page.await?;
            self.is_last_page = page.len() < self.page_size;
            if !self.is_last_page {
                // An embedded store never suspends the task, so a long scan would block the thread.
                tokio::task::yield_now().await;
            }
            self.after = page.last().map(|(id, _)| id.clone());
            self.page = page.into_iter();
        }
        Ok(self.page.next())
    }

    /// Reads all remaining entries.
    pub(crate) async fn collect<C>(mut self) -> Result<C, StoreError>
    where
        C: Default + Extend<(String, Vec<u8>)>,
    {
        let mut all = C::default();
        while let Some(entry) = self.next().await? {
            all.extend([entry]);
        }
        Ok(all)
    }
}

/// The rows of a table, in the order of their IDs.
pub(crate) struct Rows<'a, T> {
    table: Table<T>,
    entries: Entries<'a>,
}

impl<'a, T: DeserializeOwned> Rows<'a, T> {
    pub(super) const fn new(table: Table<T>, entries: Entries<'a>) -> Self {
        Self { table, entries }
    }

    /// Starts after the row with this ID, if there is one. Call it before [`Self::next`].
    pub(crate) fn after(mut self, id: Option<String>) -> Self {
        self.entries = self.entries.after(id);
        self
    }

    /// Returns the next ID and row, or `None` after the last.
    pub(crate) async fn next(&mut self) -> Result<Option<(String, T)>, StoreError> {
        while let Some((id, bytes)) = self.entries.next().await? {
            if let Some(row) = self.table.decode(&id, &bytes) {
                return Ok(Some((id, row)));
            }
        }
        Ok(None)
    }

    /// Reads all remaining rows.
    pub(crate) async fn collect<C>(mut self) -> Result<C, StoreError>
    where
        C: Default + Extend<(String, T)>,
    {
        let mut all = C::default();
        while let Some(row) = self.next().await? {
            all.extend([row]);
        }
        Ok(all)
    }
}
