//! Serves the transition feed to API clients, which hold their own cursors.
//!
//! One task reads each new entry and keeps the newest ones in memory. Clients that are up to date
//! read those, so the load on the store does not grow with their number.

mod retention;
#[cfg(test)]
mod tests;

use std::collections::{BTreeSet, VecDeque};
use std::sync::Arc;

use api_types::{Change, Time};
use model::verdict::Verdict;
use store::{DynStore, FeedEntry, FeedPosition, Store as _, StoreError};
use tokio::sync::{Semaphore, watch};

pub(crate) use self::retention::{RETENTION_CONSUMER, Retention};
use super::transitions::{RETRY_DELAY, Row};

/// Number of entries that stay in memory.
const TAIL_LEN: usize = 4096;
/// Maximum number of entries that are added to the tail at once.
const PAGE_SIZE: usize = 256;
/// Maximum number of clients that read older entries at the same time. Paging needs the store too.
const MAX_STORE_READS: usize = 2;

/// Why a client cannot continue from its cursor.
#[derive(Debug, thiserror::Error)]
pub(crate) enum ChangesError {
    #[error("the changes after this cursor are no longer stored")]
    Expired,
    #[error(
        "this cursor is not from this coordinator's data, which may have been restored from a backup"
    )]
    UnknownCursor,
    #[error(transparent)]
    Store(#[from] StoreError),
}

/// The part of the feed that a client asks for.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Selection<'a> {
    /// The monitors that the client may see, or `None` for all.
    pub(crate) monitors: Option<&'a BTreeSet<String>>,
    /// Maximum number of entries to examine, including those of other monitors.
    pub(crate) limit: usize,
}

/// The selected changes up to the position `end`.
#[derive(Debug)]
pub(crate) struct ChangePage {
    pub(crate) changes: Vec<Change>,
    pub(crate) end: FeedPosition,
}

impl ChangePage {
    fn new<'a>(
        after: FeedPosition,
        entries: impl Iterator<Item = &'a Entry>,
        selection: Selection<'_>,
    ) -> Self {
        let is_visible = |change: &&Change| {
            let monitors = selection.monitors;
            monitors.is_none_or(|monitors| monitors.contains(&change.monitor))
        };
        let mut page = Self {
            changes: Vec::new(),
            end: after,
        };
        for entry in entries.take(selection.limit) {
            page.changes
                .extend(entry.change.iter().filter(is_visible).cloned());
            page.end = entry.position;
        }
        page
    }
}

#[derive(Debug)]
struct Entry {
    position: FeedPosition,
    /// `None` if the stored transition cannot be decoded.
    change: Option<Change>,
}

impl Entry {
    fn decode(entry: &FeedEntry) -> Self {
        let row = Row::decode(&entry.monitor, entry.number, &entry.row);
        let change = row.map(|Row { change, .. }| {
            // A transition to `up` can have the votes of an outage that only late results have shown.
            let failing = if change.verdict == Verdict::Up {
                Vec::new()
            } else {
                change.evidence.failing
            };
            Change {
                monitor: entry.monitor.to_string(),
                seq: entry.number,
                at: Time::from_unix_ms(change.at),
                verdict: change.verdict.into(),
                previous: change.previous.into(),
                scope: change.scope,
                place: change.place,
                failing_regions: failing.into_iter().map(|vote| vote.region).collect(),
                reason: change.reason,
            }
        });
        Self {
            position: entry.position,
            change,
        }
    }
}

/// The newest entries of the feed, without a gap.
#[derive(Debug)]
struct Tail {
    /// The position before the first entry.
    start: FeedPosition,
    entries: VecDeque<Entry>,
}

impl Tail {
    const fn empty_at(start: FeedPosition) -> Self {
        Self {
            start,
            entries: VecDeque::new(),
        }
    }

    fn end(&self) -> FeedPosition {
        self.entries
            .back()
            .map_or(self.start, |entry| entry.position)
    }

    fn extend(&mut self, entries: Vec<Entry>) {
        self.entries.extend(entries);
        let excess = self.entries.len().saturating_sub(TAIL_LEN);
        if let Some(evicted) = self.entries.drain(..excess).next_back() {
            self.start = evicted.position;
        }
    }

    /// Returns the page after a position, or `None` if that is not a position of the tail.
    fn page(&self, after: FeedPosition, selection: Selection<'_>) -> Option<ChangePage> {
        let first = if after == self.start {
            0
        } else {
            let found = self
                .entries
                .binary_search_by_key(&after, |entry| entry.position);
            found.ok()? + 1
        };
        Some(ChangePage::new(
            after,
            self.entries.range(first..),
            selection,
        ))
    }
}

/// The feed of changes.
#[derive(Debug)]
pub(crate) struct Changes {
    store: DynStore,
    tail: watch::Sender<Tail>,
    store_reads: Semaphore,
}

impl Changes {
    /// Creates the feed. Waiting clients see new entries only while [`Self::follow`] runs.
    pub(crate) fn new(store: DynStore) -> Self {
        let head = *store.feed_head().borrow();
        Self {
            store,
            tail: watch::Sender::new(Tail::empty_at(head)),
            store_reads: Semaphore::new(MAX_STORE_READS),
        }
    }

    /// Returns the position of the newest known entry.
    pub(crate) fn head(&self) -> FeedPosition {
        self.tail.borrow().end()
    }

    /// Adds new entries to the tail. Returns only when the store is closed.
    pub(crate) async fn follow(self: Arc<Self>) {
        let mut stored_head = self.store.feed_head();
        loop {
            let end = self.head();
            let newer = stored_head.wait_for(|head| *head > end).await;
            let Ok(head) = newer.map(|head| *head) else {
                return;
            };

            match self.store.feed(end, PAGE_SIZE).await {
                // Clients before the gap now read from the store, which reports it to them.
                Ok(page) if page.missed_entries => {
                    self.tail.send_replace(Tail::empty_at(head));
                }
                Ok(page) if page.entries.is_empty() => tokio::time::sleep(RETRY_DELAY).await,
                Ok(page) => {
                    let entries = page.entries.iter().map(Entry::decode).collect();
                    self.tail.send_modify(|tail| tail.extend(entries));
                    tokio::task::yield_now().await;
                }
                Err(error) => {
                    tracing::warn!(%error, "cannot read new changes for API clients; retrying");
                    tokio::time::sleep(RETRY_DELAY).await;
                }
            }
        }
    }

    /// Returns the changes after a position, without waiting for any.
    pub(crate) async fn read(
        &self,
        after: FeedPosition,
        selection: Selection<'_>,
    ) -> Result<ChangePage, ChangesError> {
        if let Some(page) = self.tail.borrow().page(after, selection) {
            return Ok(page);
        }

        let _permit = self.store_reads.acquire().await;
        let stored = self.stored_after(after, selection.limit).await?;
        let entries = Vec::from_iter(stored.iter().map(Entry::decode));
        Ok(ChangePage::new(after, entries.iter(), selection))
    }

    /// Reads entries from the store, after checking that the store has issued the position `after`.
    async fn stored_after(
        &self,
        after: FeedPosition,
        limit: usize,
    ) -> Result<Vec<FeedEntry>, ChangesError> {
        if let Some(before) = after.checked_sub(1) {
            let own = self.store.feed(before, 1).await?;
            let is_stored = own.entries.iter().any(|entry| entry.position == after);
            if !is_stored && !own.missed_entries {
                return Err(ChangesError::UnknownCursor);
            }
        }

        let page = self.store.feed(after, limit).await?;
        if page.missed_entries {
            return Err(ChangesError::Expired);
        }
        Ok(page.entries)
    }

    /// Advances `page` until it has a change. The page stays valid if the call is cancelled.
    pub(crate) async fn wait(
        &self,
        page: &mut ChangePage,
        selection: Selection<'_>,
    ) -> Result<(), ChangesError> {
        let mut tail = self.tail.subscribe();
        while page.changes.is_empty() && tail.wait_for(|tail| tail.end() > page.end).await.is_ok() {
            *page = self.read(page.end, selection).await?;
        }
        Ok(())
    }
}
