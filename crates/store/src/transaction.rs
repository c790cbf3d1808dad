//! Atomic changes to several entries and a feed cursor.

use std::fmt;

use crate::{Collection, FeedPosition, StoreError};

/// A set of writes that [`Store::commit`](crate::Store::commit) applies completely or not at all.
///
/// Build it with the methods below. The fields are public so that backends can read them.
#[derive(Debug, Clone, Default)]
#[must_use = "a transaction has no effect until it is committed"]
#[non_exhaustive]
pub struct Transaction {
    /// A shard and the fencing token that must be current for it.
    pub fence: Option<(u16, u64)>,
    /// Values that entries must have before any of the writes.
    pub preconditions: Vec<EntryValue>,
    /// Values to write, in order. The last write to an entry wins.
    pub writes: Vec<EntryValue>,
    /// A feed cursor to advance.
    pub cursor: Option<CursorAdvance>,
}

/// An entry with its expected or new value.
#[derive(Clone)]
pub struct EntryValue {
    /// The collection that holds the entry.
    pub collection: Collection,
    /// The entry's ID within the collection.
    pub id: String,
    /// The value, or `None` for an entry that is absent or is to be deleted.
    pub value: Option<Vec<u8>>,
}

impl fmt::Debug for EntryValue {
    /// Prints only the length of the value, which may be a secret.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("EntryValue")
            .field("collection", &self.collection)
            .field("id", &self.id)
            .field("value_len", &self.value.as_ref().map(Vec::len))
            .finish()
    }
}

impl EntryValue {
    /// Returns the outcome to report when this precondition does not hold.
    pub fn conflict(&self) -> CommitOutcome {
        CommitOutcome::EntryConflict {
            collection: self.collection,
            id: self.id.clone(),
        }
    }
}

/// A compare-and-swap of a feed consumer's cursor.
#[derive(Debug, Clone)]
pub struct CursorAdvance {
    /// The name of the registered consumer.
    pub consumer: String,
    /// The position that the cursor must have.
    pub from: FeedPosition,
    /// The position of the last entry that the consumer has processed.
    pub to: FeedPosition,
}

impl CursorAdvance {
    /// Checks the advance against the stored cursor and the position of the newest feed entry.
    /// Returns the conflict, if there is one. Backends call this inside the transaction.
    ///
    /// # Errors
    /// Returns a permanent error if the cursor would move backwards or beyond `head`.
    pub fn check(
        &self,
        current: Option<FeedPosition>,
        head: FeedPosition,
    ) -> Result<Option<CommitOutcome>, StoreError> {
        let Self { consumer, from, to } = self;
        if current != Some(*from) {
            return Ok(Some(CommitOutcome::CursorConflict { current }));
        }
        if !(*from..=head).contains(to) {
            return Err(StoreError::permanent(format_args!(
                "cannot move the cursor of feed consumer {consumer} to {to}: \
                 it must stay between {from} and the newest entry, {head}"
            )));
        }
        Ok(None)
    }
}

/// Whether a transaction was applied. After a conflict, nothing was written: read the current state
/// and build a new transaction.
#[derive(Debug, Clone, PartialEq, Eq)]
#[must_use = "the transaction may not have been applied"]
pub enum CommitOutcome {
    /// All writes were applied.
    Committed,
    /// An entry did not have the required value. This names the first such precondition.
    EntryConflict {
        /// The collection that holds the entry.
        collection: Collection,
        /// The entry's ID.
        id: String,
    },
    /// The consumer's cursor was not at the expected position.
    CursorConflict {
        /// The stored cursor, or `None` if the consumer is not registered.
        current: Option<FeedPosition>,
    },
}

impl CommitOutcome {
    /// Returns `true` if the transaction was applied.
    #[must_use]
    pub const fn is_committed(&self) -> bool {
        matches!(self, Self::Committed)
    }
}

impl From<Vec<EntryValue>> for Transaction {
    /// Creates a transaction that only writes, and so cannot conflict.
    fn from(writes: Vec<EntryValue>) -> Self {
        Self {
            writes,
            ..Self::default()
        }
    }
}

impl Transaction {
    /// Creates an empty transaction.
    pub fn new() -> Self {
        Self::default()
    }

    /// Returns `true` if the transaction checks and writes nothing.
    #[must_use]
    pub const fn is_empty(&self) -> bool {
        let has_entries = !self.preconditions.is_empty() || !self.writes.is_empty();
        !has_entries && self.fence.is_none() && self.cursor.is_none()
    }

    /// Makes the commit fail with [`StoreError::Fenced`] unless `fence` is the current fencing
    /// token of `shard`. Replaces any fence that was set before.
    pub fn fenced(mut self, shard: u16, fence: u64) -> Self {
        self.fence = Some((shard, fence));
        self
    }

    /// Requires an entry to have the value `expected`, or to be absent if that is `None`.
    pub fn require(
        mut self,
        collection: impl Into<Collection>,
        id: impl Into<String>,
        expected: Option<Vec<u8>>,
    ) -> Self {
        self.preconditions.push(EntryValue {
            collection: collection.into(),
            id: id.into(),
            value: expected,
        });
        self
    }

    /// Creates or overwrites an entry.
    pub fn put(
        self,
        collection: impl Into<Collection>,
        id: impl Into<String>,
        value: Vec<u8>,
    ) -> Self {
        self.write(collection, id, Some(value))
    }

    /// Deletes an entry if it exists.
    pub fn delete(self, collection: impl Into<Collection>, id: impl Into<String>) -> Self {
        self.write(collection, id, None)
    }

    /// Writes an entry, or deletes it if `value` is `None`.
    pub fn write(
        mut self,
        collection: impl Into<Collection>,
        id: impl Into<String>,
        value: Option<Vec<u8>>,
    ) -> Self {
        self.writes.push(EntryValue {
            collection: collection.into(),
            id: id.into(),
            value,
        });
        self
    }

    /// Requires the cursor of `consumer` to be at `from`, and moves it to `to`. Replaces any
    /// advance that was set before.
    ///
    /// Only one transaction can move a cursor away from a position. The writes that a consumer
    /// derives from the entries in between therefore take effect exactly once, even if it crashes
    /// or runs on several coordinators.
    pub fn advance_cursor(
        mut self,
        consumer: impl Into<String>,
        from: FeedPosition,
        to: FeedPosition,
    ) -> Self {
        self.cursor = Some(CursorAdvance {
            consumer: consumer.into(),
            from,
            to,
        });
        self
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Kind;

    #[test]
    fn debug_output_omits_values() {
        let transaction = Transaction::new().put(Kind::Token, "id", vec![211, 212]);
        let text = format!("{transaction:?}");
        assert!(text.contains("value_len: Some(2)"), "{text}");
        assert!(!text.contains("211"), "{text}");
    }
}
