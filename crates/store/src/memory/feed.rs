//! The in-memory transition feed.

use std::collections::{BTreeMap, VecDeque};

use model::MonitorId;

use super::MemoryStore;
use crate::{DEFAULT_FEED_CAPACITY, FeedEntry, FeedPage, FeedPosition};

impl MemoryStore {
    /// Tells the consumers about new entries. The caller must not hold the state lock, because that
    /// would deadlock with a consumer that calls the store while it borrows the head.
    pub(super) fn publish_feed_head(&self) {
        let position = self.lock().feed.head;
        // Without the lock, a later entry may be published first.
        self.feed_head.send_if_modified(|head| {
            let is_newer = position > *head;
            *head = position.max(*head);
            is_newer
        });
    }
}

/// Feed entries and consumer cursors.
#[derive(Default)]
pub(super) struct Feed {
    /// Retained entries, oldest first.
    entries: VecDeque<FeedEntry>,
    /// All positions are above this one.
    seed: FeedPosition,
    /// Position of the newest entry that was ever added, or 0.
    pub(super) head: FeedPosition,
    /// Position of the newest entry that was removed, or 0.
    trimmed_through: FeedPosition,
    pub(super) cursors: BTreeMap<String, FeedPosition>,
    pub(super) capacity: usize,
}

impl Feed {
    pub(super) fn new(seed: FeedPosition) -> Self {
        Self {
            seed,
            capacity: DEFAULT_FEED_CAPACITY,
            ..Self::default()
        }
    }

    /// Appends an entry.
    pub(super) fn push(&mut self, monitor: &MonitorId, number: u64, row: Vec<u8>) {
        self.head = self.head.max(self.seed) + 1;
        self.entries.push_back(FeedEntry {
            position: self.head,
            monitor: monitor.clone(),
            number,
            row,
        });
        self.trim();
    }

    pub(super) fn page(&self, after: FeedPosition, limit: usize) -> FeedPage {
        let start = self
            .entries
            .partition_point(|entry| entry.position <= after);
        FeedPage {
            entries: self.entries.range(start..).take(limit).cloned().collect(),
            missed_entries: after < self.trimmed_through,
        }
    }

    /// Returns the position at which a new consumer starts.
    pub(super) fn clamp(&self, start_after: FeedPosition) -> FeedPosition {
        start_after.clamp(self.trimmed_through, self.head)
    }

    /// Sets a consumer's cursor, or removes the consumer if `cursor` is `None`.
    pub(super) fn set_cursor(&mut self, name: &str, cursor: Option<FeedPosition>) {
        match cursor {
            Some(cursor) => self.cursors.insert(name.to_owned(), cursor),
            None => self.cursors.remove(name),
        };
        self.trim();
    }

    /// Removes the entries that exceed the capacity or that every consumer has passed.
    fn trim(&mut self) {
        let slowest = self.cursors.values().min().copied().unwrap_or_default();
        while let Some(oldest) = self.entries.front()
            && (oldest.position <= slowest || self.entries.len() > self.capacity)
        {
            self.trimmed_through = oldest.position;
            self.entries.pop_front();
        }
    }
}
