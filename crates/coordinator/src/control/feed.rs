//! Delivers stored transitions to named consumers.
//!
//! Each consumer runs in its own supervised task and reads the store's feed from its own stored
//! cursor. A slow consumer therefore delays neither verdicts nor other consumers.

use std::collections::BTreeSet;
use std::fmt;

use anyhow::Context as _;
use futures_util::FutureExt as _;
use futures_util::future::BoxFuture;
use model::MonitorId;
use store::{
    CommitOutcome, DynStore, FeedEntry, FeedPosition, Store as _, StoreError, Transaction,
};
use verdict::Transition;

use super::changes::RETENTION_CONSUMER;
use super::transitions::{self, RETRY_DELAY};
use crate::base::retry::with_retries;
use crate::base::tasks::TaskGroup;

/// Maximum number of feed entries that a consumer reads at once.
const PAGE_SIZE: usize = 256;

/// A stored transition, as a [`FeedConsumer`] receives it.
#[derive(Debug, Clone, PartialEq)]
#[non_exhaustive]
pub struct FeedTransition {
    /// Position in the feed. It is unique and the same in every delivery, so it can serve as an
    /// idempotency key. Positions increase but are not consecutive.
    pub position: FeedPosition,
    /// The monitor whose verdict changed. It may have been deleted since.
    pub monitor: MonitorId,
    /// The transition's number within its monitor, starting at 1.
    pub number: u64,
    /// The verdict change and its evidence.
    pub transition: Transition,
}

/// Processes the transitions of all monitors in the order in which they were stored.
///
/// Delivery is at least once. The consumer's cursor advances after [`Self::handle`] returns, so a
/// transition is delivered again if the coordinator stops in between. A call in progress is
/// cancelled at shutdown.
///
/// The deletion of a monitor is a transition to `unknown` with the reason `deleted`. The transitions just
/// before it may be missing. A custom store may omit the deletion, as releases up to 0.8.0 did.
///
/// If a method returns a [retryable](StoreError::is_retryable) error, it is called again a second
/// later. Any other error, or a panic, stops the coordinator.
pub trait FeedConsumer: Send + 'static {
    /// The position after which the consumer starts when it has no stored cursor yet. The default
    /// is the oldest transition that another consumer has not handled. A consumer that must not act
    /// on old transitions, such as one that sends notifications, uses `FeedPosition::MAX` to receive
    /// only new ones.
    const START_AFTER: FeedPosition = 0;

    /// Processes one transition, and returns the store writes that result from it, if any.
    ///
    /// The transaction is committed together with the cursor, so its writes take effect exactly
    /// once. If one of its preconditions fails, the transition is delivered again.
    fn handle(
        &mut self,
        store: &DynStore,
        transition: &FeedTransition,
    ) -> impl Future<Output = Result<Transaction, StoreError>> + Send;

    /// Reports that transitions were skipped, because they were evicted from a full feed or could
    /// not be decoded. A consumer that tracks verdicts should reload them from the store. The
    /// default does nothing.
    fn handle_gap(
        &mut self,
        _store: &DynStore,
    ) -> impl Future<Output = Result<(), StoreError>> + Send {
        std::future::ready(Ok(()))
    }
}

/// Like a [`FeedConsumer`] that starts with new transitions, but receives all waiting transitions
/// at once and commits its own writes. It can therefore hold a lock across the commit, and needs
/// only one commit for a burst.
pub(crate) trait BatchConsumer: Send + 'static {
    /// Whether it is an error if a full feed evicts entries that the consumer has not read.
    const NEEDS_EVERY_ENTRY: bool = true;

    /// Adds the writes that result from `transitions` to `cursor`, makes one attempt to commit
    /// them, and returns the outcome. `has_gap` is set if other transitions were skipped.
    fn handle_batch(
        &mut self,
        transitions: &[FeedTransition],
        has_gap: bool,
        cursor: Transaction,
    ) -> impl Future<Output = Result<CommitOutcome, StoreError>> + Send;
}

/// Creates the task of one consumer. This erases the consumer's type.
type TaskFactory = Box<dyn FnOnce(Cursor) -> BoxFuture<'static, Result<(), StoreError>> + Send>;

/// The consumers to pass to [`run_with_consumers`](crate::run_with_consumers).
#[derive(Default)]
pub struct FeedConsumers(Vec<(String, FeedPosition, TaskFactory)>);

impl fmt::Debug for FeedConsumers {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let names = self.0.iter().map(|(name, ..)| name);
        f.debug_list().entries(names).finish()
    }
}

impl FeedConsumers {
    /// Adds a consumer. `name` identifies its stored cursor, so it must be unique and stay the same
    /// across restarts. A new name starts after [`FeedConsumer::START_AFTER`].
    #[must_use]
    pub fn with<C: FeedConsumer>(mut self, name: &str, consumer: C) -> Self {
        let factory = move |cursor: Cursor| cursor.run(consumer).boxed();
        self.0
            .push((name.to_owned(), C::START_AFTER, Box::new(factory)));
        self
    }

    /// Adds a consumer of batches. `name` is as for [`Self::with`].
    pub(crate) fn with_batches(mut self, name: &str, consumer: impl BatchConsumer) -> Self {
        let factory = move |cursor: Cursor| cursor.run_batches(consumer).boxed();
        self.0
            .push((name.to_owned(), FeedPosition::MAX, Box::new(factory)));
        self
    }

    /// Registers the consumers in the store and starts their tasks.
    pub(crate) async fn start(self, store: &DynStore, tasks: &mut TaskGroup) -> anyhow::Result<()> {
        // A new consumer does not receive the entries that remain only for API clients.
        let stored = store
            .consumers()
            .await
            .context("reading the feed's consumers")?;
        let cursors = stored.iter().filter(|(name, _)| name != RETENTION_CONSUMER);
        let slowest = cursors
            .map(|(_, position)| *position)
            .min()
            .unwrap_or_default();

        // The feed deletes entries that all registered consumers have passed, so every consumer
        // must be registered before the first one starts.
        let (mut names, mut registered) = (BTreeSet::new(), Vec::new());
        for (name, start_after, factory) in self.0 {
            anyhow::ensure!(
                names.insert(name.clone()),
                "two feed consumers are named `{name}`; give each a unique name"
            );
            let position = store
                .register_consumer(&name, start_after.max(slowest))
                .await;
            let position =
                position.with_context(|| format!("registering feed consumer `{name}`"))?;
            let cursor = Cursor {
                store: store.clone(),
                name,
                position,
            };
            registered.push((cursor, factory));
        }
        for (cursor, factory) in registered {
            let task_name = format!("feed-{}", cursor.name);
            let task = factory(cursor);
            tasks.spawn_fallible(&task_name, async { Ok(task.await?) });
        }
        Ok(())
    }
}

/// One consumer's position in the feed.
struct Cursor {
    store: DynStore,
    name: String,
    /// Position of the last entry that the consumer has processed.
    position: FeedPosition,
}

impl Cursor {
    /// Delivers transitions to `consumer`. Returns only on an error that cannot be retried.
    async fn run(mut self, mut consumer: impl FeedConsumer) -> Result<(), StoreError> {
        let mut head = self.store.feed_head();
        // `is_ok` releases the borrow of the channel, which must not be held across a store call.
        while head.wait_for(|head| *head > self.position).await.is_ok() {
            let before = self.position;
            if let Err(error) = self.deliver_page(&mut consumer).await {
                self.check_retryable(error)?;
            }
            if self.position == before {
                tokio::time::sleep(RETRY_DELAY).await;
            }
        }
        Err(StoreError::Closed)
    }

    /// Like [`Self::run`], for a consumer of batches.
    async fn run_batches(mut self, mut consumer: impl BatchConsumer) -> Result<(), StoreError> {
        let mut head = self.store.feed_head();
        while head.wait_for(|head| *head > self.position).await.is_ok() {
            let before = self.position;
            if let Err(error) = self.deliver_batch(&mut consumer).await {
                self.check_retryable(error)?;
            }
            if self.position == before {
                tokio::time::sleep(RETRY_DELAY).await;
            }
            tokio::task::yield_now().await;
        }
        Err(StoreError::Closed)
    }

    /// Delivers the next page of the feed as one batch.
    async fn deliver_batch<C: BatchConsumer>(
        &mut self,
        consumer: &mut C,
    ) -> Result<(), StoreError> {
        let page = self.store.feed(self.position, PAGE_SIZE).await?;
        let Some(to) = page.entries.last().map(|entry| entry.position) else {
            return Ok(());
        };
        if page.missed_entries && C::NEEDS_EVERY_ENTRY {
            tracing::error!(consumer = %self.name, "a feed consumer fell too far behind and has missed transitions");
        }
        let count = page.entries.len();
        let transitions: Vec<_> = page.entries.into_iter().filter_map(decode).collect();
        let has_gap = page.missed_entries || transitions.len() < count;
        let cursor = Transaction::new().advance_cursor(&self.name, self.position, to);
        let outcome = consumer.handle_batch(&transitions, has_gap, cursor).await?;
        self.follow(&outcome, to).await
    }

    /// Delivers the next page of the feed. Stops early if a commit conflicts.
    async fn deliver_page(&mut self, consumer: &mut impl FeedConsumer) -> Result<(), StoreError> {
        let page = self.store.feed(self.position, PAGE_SIZE).await?;
        if page.missed_entries {
            tracing::error!(consumer = %self.name, "a feed consumer fell too far behind and has missed transitions");
            consumer.handle_gap(&self.store).await?;
        }
        for entry in page.entries {
            let position = entry.position;
            let writes = if let Some(transition) = decode(entry) {
                consumer.handle(&self.store, &transition).await?
            } else {
                consumer.handle_gap(&self.store).await?;
                Transaction::new()
            };
            self.advance(position, writes).await?;
            if self.position != position {
                break;
            }
            // An in-memory store never suspends the task, so a long feed would block the thread.
            tokio::task::yield_now().await;
        }
        Ok(())
    }

    /// Commits `writes` together with the move to position `to`, and updates `self.position` to
    /// match the store. It retries only the commit, so a full disk does not cause redeliveries.
    async fn advance(&mut self, to: FeedPosition, writes: Transaction) -> Result<(), StoreError> {
        let transaction = writes.advance_cursor(&self.name, self.position, to);
        let outcome = with_retries(&self.name, || self.store.commit(transaction.clone())).await?;
        self.follow(&outcome, to).await
    }

    /// Updates `self.position` after an attempt to move the stored cursor to `to`.
    async fn follow(
        &mut self,
        outcome: &CommitOutcome,
        to: FeedPosition,
    ) -> Result<(), StoreError> {
        self.position = match outcome {
            CommitOutcome::Committed => to,
            CommitOutcome::EntryConflict { .. } => self.position,
            // An attempt that reported an error was applied, or the cursor was moved or removed by
            // another process. Registering again returns or recreates the stored cursor.
            CommitOutcome::CursorConflict { .. } => {
                let registered = self.store.register_consumer(&self.name, self.position);
                registered.await?
            }
        };
        Ok(())
    }

    /// Logs `error` if it is retryable, and returns it otherwise.
    fn check_retryable(&self, error: StoreError) -> Result<(), StoreError> {
        if !error.is_retryable() {
            return Err(error);
        }
        tracing::warn!(consumer = %self.name, %error, "a feed consumer failed; retrying");
        Ok(())
    }
}

fn decode(entry: FeedEntry) -> Option<FeedTransition> {
    Some(FeedTransition {
        transition: transitions::decode(&entry.monitor, entry.number, &entry.row)?,
        position: entry.position,
        monitor: entry.monitor,
        number: entry.number,
    })
}

#[cfg(test)]
mod tests;
