//! Persists the audit log as numbered rows. A row holds the entries that were written together.

use std::collections::VecDeque;

use store::{DynStore, Kind, Store as _, StoreError, Transaction};

use super::Entry;
use super::journal::JOURNAL;

/// Entries that are stored under one ID.
#[derive(Debug)]
struct Row {
    number: u64,
    entries: Vec<Entry>,
}

/// The entries of one kind, oldest first.
#[derive(Debug)]
pub(super) struct Log {
    /// The prefix of this log's row IDs.
    kind: &'static str,
    /// Number of entries to retain.
    max_entries: usize,
    rows: VecDeque<Row>,
    /// How many of the newest rows are not in the store yet.
    unwritten_rows: usize,
    /// The IDs of the evicted rows that are still in the store.
    evicted: Vec<String>,
    /// The IDs of the journal rows that the unwritten rows replace.
    pub(super) journal_rows: Vec<String>,
    len: usize,
    next_number: u64,
}

/// Loads the logs of changes, token exchanges and rejections, in that order. `limits` gives the
/// number of entries that each of them retains.
pub(super) async fn read(store: &DynStore, limits: [usize; 3]) -> Result<[Log; 3], StoreError> {
    let [changes, exchanges, rejections] = limits;
    let mut logs = [
        Log::new("change", changes),
        Log::new("exchange", exchanges),
        Log::new("refusal", rejections),
    ];
    for (id, bytes) in store.entries(Kind::Audit).await? {
        let parts = id.split_once(' ');
        let number = parts.and_then(|(_, number)| number.parse().ok());
        let log = parts.and_then(|(kind, _)| logs.iter_mut().find(|log| log.kind == kind));
        let (Some(log), Some(number)) = (log, number) else {
            tracing::error!(%id, "skipping an audit log row whose ID has no valid kind or number");
            continue;
        };
        let entries = serde_json::from_slice(&bytes).unwrap_or_else(|error| {
            tracing::error!(%id, %error, "cannot decode an audit log row");
            Vec::new()
        });
        log.push(Row { number, entries });
    }
    Ok(logs)
}

impl Log {
    const fn new(kind: &'static str, max_entries: usize) -> Self {
        Self {
            kind,
            max_entries,
            rows: VecDeque::new(),
            unwritten_rows: 0,
            evicted: Vec::new(),
            journal_rows: Vec::new(),
            len: 0,
            next_number: 0,
        }
    }

    /// Returns the ID of a row. The number is zero-padded so that IDs sort in numeric order.
    fn id(&self, number: u64) -> String {
        format!("{} {number:020}", self.kind)
    }

    fn push(&mut self, row: Row) {
        self.next_number = row.number.saturating_add(1);
        self.len += row.entries.len();
        self.rows.push_back(row);
    }

    /// Appends entries, and evicts the oldest rows beyond the limit. If the store rejects the
    /// write, the entries are still visible to readers and are stored with the next write.
    pub(super) async fn append(
        &mut self,
        store: &DynStore,
        entries: Vec<Entry>,
    ) -> Result<(), StoreError> {
        let number = self.next_number;
        self.push(Row { number, entries });
        self.unwritten_rows += 1;

        while let Some(oldest) = self.rows.front()
            && self.len - oldest.entries.len() >= self.max_entries
        {
            self.len -= oldest.entries.len();
            if self.rows.len() > self.unwritten_rows {
                self.evicted.push(self.id(oldest.number));
            }
            self.rows.pop_front();
        }
        self.unwritten_rows = self.unwritten_rows.min(self.rows.len());
        self.write(store).await
    }

    /// Stores the new rows and deletes the evicted ones, with one write.
    pub(super) async fn write(&mut self, store: &DynStore) -> Result<(), StoreError> {
        let mut transaction = Transaction::new();
        for row in self.rows.iter().rev().take(self.unwritten_rows) {
            let entries = serde_json::to_vec(&row.entries);
            let entries = entries.map_err(|error| StoreError::Io(error.to_string()))?;
            transaction = transaction.put(Kind::Audit, self.id(row.number), entries);
        }
        for id in &self.evicted {
            transaction = transaction.delete(Kind::Audit, id);
        }
        for id in &self.journal_rows {
            transaction = JOURNAL.delete(transaction, id);
        }
        if !transaction.is_empty() {
            // A transaction without preconditions cannot conflict.
            let _ = store.commit(transaction).await?;
        }
        self.unwritten_rows = 0;
        self.evicted.clear();
        self.journal_rows.clear();
        Ok(())
    }

    pub(super) fn newest_first(&self) -> impl Iterator<Item = &Entry> {
        let rows = self.rows.iter().rev();
        rows.flat_map(|row| row.entries.iter().rev())
    }
}
