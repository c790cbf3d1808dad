//! Changes to a monitor, and their results.

use model::{Monitor, MonitorDefinition, MonitorId};

use crate::{CommitOutcome, Store, StoreError, Transaction};

/// The result of [`Store::put_monitor`].
#[derive(Debug, Clone, PartialEq)]
pub struct Put {
    /// The monitor as it is now stored.
    pub monitor: Monitor,
    /// Whether the monitor did not exist before.
    pub created: bool,
    /// Whether the monitor was created or received a new generation.
    pub changed: bool,
}

/// What [`Store::commit_monitor`] does to the monitor.
#[derive(Debug, Clone)]
#[must_use = "a write has no effect until it is committed"]
pub struct MonitorWrite {
    /// `None` deletes the monitor.
    spec: Option<Box<MonitorDefinition>>,
    /// The row that a deletion appends to the feed.
    feed_row: Option<Vec<u8>>,
}

impl MonitorWrite {
    /// Creates the monitor or replaces its spec, as [`Store::put_monitor`] does.
    pub fn put(spec: MonitorDefinition) -> Self {
        Self {
            spec: Some(Box::new(spec)),
            feed_row: None,
        }
    }

    /// Deletes the monitor, as [`Store::delete_monitor`] does.
    pub const fn delete() -> Self {
        Self {
            spec: None,
            feed_row: None,
        }
    }

    /// Like [`Self::delete`]. If the monitor exists, the same write appends `row` to the feed, with the
    /// number after that of the monitor's latest transition. The transaction must not advance a cursor.
    ///
    /// The default of [`Store::commit_monitor`] appends nothing.
    pub const fn delete_with_feed_row(row: Vec<u8>) -> Self {
        Self {
            spec: None,
            feed_row: Some(row),
        }
    }

    /// Returns the row of [`Self::delete_with_feed_row`].
    #[must_use]
    pub fn feed_row(&self) -> Option<&[u8]> {
        self.feed_row.as_deref()
    }

    /// Returns whether this deletes the monitor.
    #[must_use]
    pub const fn is_delete(&self) -> bool {
        self.spec.is_none()
    }

    /// Returns the result of this write on the `stored` monitor, or `None` if it is a deletion. A
    /// backend passes its next unused generation, and stores the result if it has changed.
    #[must_use]
    pub fn into_put(self, id: &MonitorId, stored: Option<Monitor>, generation: u64) -> Option<Put> {
        let (spec, created) = (*self.spec?, stored.is_none());
        let unchanged = stored.filter(|stored| stored.spec == spec);
        Some(Put {
            created,
            changed: unchanged.is_none(),
            monitor: unchanged.unwrap_or_else(|| Monitor {
                id: id.clone(),
                generation,
                spec,
            }),
        })
    }

    /// Commits the transaction and then this write, for a backend that cannot combine them.
    pub(crate) async fn commit_separately<S: Store + ?Sized>(
        self,
        store: &S,
        id: &MonitorId,
        transaction: Transaction,
    ) -> Result<MonitorCommit, StoreError> {
        if !transaction.is_empty() {
            let outcome = store.commit(transaction).await?;
            if !outcome.is_committed() {
                return Ok(MonitorCommit::Conflict(outcome));
            }
        }
        Ok(match self.spec {
            Some(spec) => MonitorCommit::Put(Box::new(store.put_monitor(id, *spec).await?)),
            None => MonitorCommit::Deleted(store.delete_monitor(id).await?),
        })
    }
}

/// The result of [`Store::commit_monitor`].
#[derive(Debug, Clone, PartialEq)]
#[must_use = "the change may not have been applied"]
#[non_exhaustive]
pub enum MonitorCommit {
    /// The monitor is stored, and the transaction was applied.
    Put(Box<Put>),
    /// The monitor is deleted, and the transaction was applied. Holds whether the monitor existed.
    Deleted(bool),
    /// The transaction had this conflict, and nothing was written.
    Conflict(CommitOutcome),
}

impl MonitorCommit {
    /// Returns the result of a put whose transaction cannot conflict.
    ///
    /// # Errors
    /// Returns a permanent error for any other result.
    pub fn stored(self) -> Result<Put, StoreError> {
        match self {
            Self::Put(put) => Ok(*put),
            Self::Deleted(_) | Self::Conflict(_) => {
                Err(StoreError::permanent("the monitor was not stored"))
            }
        }
    }

    /// Returns whether the monitor existed, after a deletion whose transaction cannot conflict.
    ///
    /// # Errors
    /// Returns a permanent error for any other result.
    pub fn deleted(self) -> Result<bool, StoreError> {
        match self {
            Self::Deleted(existed) => Ok(existed),
            Self::Put(_) | Self::Conflict(_) => {
                Err(StoreError::permanent("the monitor was not deleted"))
            }
        }
    }
}
