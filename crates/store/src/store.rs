//! The trait that storage backends implement.

mod defaults;

use std::future::ready;

use delivery::Applied;
use model::{Monitor, MonitorDefinition, MonitorId};
use tokio::sync::watch;

use crate::{
    Batch, Collection, CommitOutcome, EntryValue, EvidenceKey, FeedPage, FeedPosition, History,
    Kept, Kind, MonitorCommit, MonitorWrite, NewTransition, Position, Put, Snapshot, StoreError,
    Transaction, Transitions,
};
use defaults::{builtin, in_turn, no_feed};

/// The coordinator's persistent state. Every method is atomic.
///
/// The methods from [`Self::monitors_page`] on have defaults. Reads of monitors and built-in
/// entries fall back to the unpaged methods. Named collections, transactions and the transition
/// feed fail with [`StoreError::unsupported`]. A backend that implements them must also pass
/// [`conformance::extended`](crate::conformance::extended), and a wrapper must forward them.
pub trait Store: History {
    /// Creates a monitor or replaces its spec. Changes nothing if the spec is equal.
    fn put_monitor(
        &self,
        id: &MonitorId,
        spec: MonitorDefinition,
    ) -> impl Future<Output = Result<Put, StoreError>> + Send;

    /// Returns a monitor, or `None` if it does not exist.
    fn monitor(
        &self,
        id: &MonitorId,
    ) -> impl Future<Output = Result<Option<Monitor>, StoreError>> + Send;

    /// Returns all monitors, ordered by ID.
    fn monitors(&self) -> impl Future<Output = Result<Vec<Monitor>, StoreError>> + Send;

    /// Deletes a monitor with its ordinals and transitions, but not its feed entries. Returns
    /// `true` if it existed.
    fn delete_monitor(
        &self,
        id: &MonitorId,
    ) -> impl Future<Output = Result<bool, StoreError>> + Send;

    /// Returns the value of an entry, or `None` if it does not exist.
    fn entry(
        &self,
        kind: Kind,
        id: &str,
    ) -> impl Future<Output = Result<Option<Vec<u8>>, StoreError>> + Send;

    /// Returns the IDs and values of all entries of a kind, ordered by ID.
    fn entries(
        &self,
        kind: Kind,
    ) -> impl Future<Output = Result<Vec<(String, Vec<u8>)>, StoreError>> + Send;

    /// Sets an entry to `new` if its value is `expected` (compare-and-swap). `None` stands for an
    /// absent entry, so this also creates and deletes. Returns `true` if the value matched.
    fn replace(
        &self,
        kind: Kind,
        id: &str,
        expected: Option<&[u8]>,
        new: Option<Vec<u8>>,
    ) -> impl Future<Output = Result<bool, StoreError>> + Send;

    /// Returns an agent's ordinal: its permanent index among the agents of a monitor. The first
    /// call for an agent assigns the next free index.
    fn ordinal(
        &self,
        monitor: &MonitorId,
        agent: &str,
    ) -> impl Future<Output = Result<u32, StoreError>> + Send;

    /// Returns the agents that have an ordinal for a monitor, ordered by name. These are all the
    /// agents that were ever assigned to it.
    fn numbered(
        &self,
        monitor: &MonitorId,
    ) -> impl Future<Output = Result<Vec<String>, StoreError>> + Send;

    /// Returns the epoch that identifies an agent's spool. This is `claimed` if this store issued
    /// that epoch to this agent, and otherwise a new epoch that was never issued before.
    fn spool_epoch(
        &self,
        agent: &str,
        claimed: u64,
    ) -> impl Future<Output = Result<u64, StoreError>> + Send;

    /// Returns the metadata that [`Self::mark_spool`] last stored for a spool. It is empty for a
    /// new spool, and `None` for an unknown one.
    fn spool_mark(
        &self,
        agent: &str,
        spool_epoch: u64,
    ) -> impl Future<Output = Result<Option<Vec<u8>>, StoreError>> + Send;

    /// Stores opaque metadata for a spool. Does nothing if the spool is unknown.
    fn mark_spool(
        &self,
        agent: &str,
        spool_epoch: u64,
        mark: Vec<u8>,
    ) -> impl Future<Output = Result<(), StoreError>> + Send;

    /// Returns the applied sequence numbers of each lane of a spool. Omits lanes to which nothing
    /// was appended. The result can include appends that are not durable yet.
    fn applied(
        &self,
        agent: &str,
        spool_epoch: u64,
    ) -> impl Future<Output = Result<Vec<(u16, Applied)>, StoreError>> + Send;

    /// Takes ownership of a shard and returns its new fencing token. From then on, writes with an
    /// older token fail with [`StoreError::Fenced`].
    fn take_shard(&self, shard: u16) -> impl Future<Output = Result<u64, StoreError>> + Send;

    /// Appends records together with their lane's applied sequence numbers, and returns the
    /// position of the batch. Batches become durable in the order in which they were appended.
    fn append(
        &self,
        fence: u64,
        batch: Batch,
    ) -> impl Future<Output = Result<Position, StoreError>> + Send;

    /// Stores a verdict transition as number `expected + 1` of its monitor and appends it to the
    /// [feed](Self::feed). Returns `false` and writes nothing if the monitor does not exist or its
    /// latest transition is not number `expected` (0 if it has none).
    ///
    /// `fence` is the fencing token of the monitor's shard. The same write evicts all but the
    /// monitor's latest [`MAX_TRANSITIONS`](crate::MAX_TRANSITIONS).
    /// The transition becomes durable no later than the evidence that is appended after the call.
    fn transition(
        &self,
        fence: u64,
        monitor: &MonitorId,
        expected: u64,
        row: Vec<u8>,
    ) -> impl Future<Output = Result<bool, StoreError>> + Send;

    /// Returns up to `limit` transitions of a monitor with their numbers, newest first.
    fn transitions(
        &self,
        monitor: &MonitorId,
        limit: usize,
    ) -> impl Future<Output = Result<Vec<(u64, Vec<u8>)>, StoreError>> + Send;

    /// Returns up to `limit` batches with keys above `after`, in key order, starting with the hour
    /// that contains `since_ms` (milliseconds since the Unix epoch). Batches that are not yet
    /// durable may be missing.
    fn evidence(
        &self,
        since_ms: u64,
        after: Option<EvidenceKey>,
        limit: usize,
    ) -> impl Future<Output = Result<Vec<Kept>, StoreError>> + Send;

    /// Deletes the evidence of the hours that ended by `before_ms`. Applied sequence numbers are
    /// not affected.
    fn forget_evidence(
        &self,
        before_ms: u64,
    ) -> impl Future<Output = Result<(), StoreError>> + Send;

    /// Watches the position up to which appended evidence would survive a crash, and can therefore
    /// be acknowledged. The channel closes when the store can no longer write.
    fn durable(&self) -> watch::Receiver<Position>;

    /// Creates a copy, for a backup, of everything that was durable at the time of the call. The
    /// store stays usable meanwhile. Returns `None` if the store has no files on disk.
    fn snapshot(&self) -> impl Future<Output = Result<Option<Snapshot>, StoreError>> + Send;

    /// Returns up to `limit` monitors with IDs above `after`, ordered by ID. To read the next page,
    /// pass the last ID as `after`. A page with fewer than `limit` monitors is the last one.
    fn monitors_page(
        &self,
        after: Option<&MonitorId>,
        limit: usize,
    ) -> impl Future<Output = Result<Vec<Monitor>, StoreError>> + Send {
        async move {
            let all = self.monitors().await?.into_iter();
            let remaining = all.filter(|monitor| Some(&monitor.id) > after);
            Ok(remaining.take(limit).collect())
        }
    }

    /// Like [`Self::monitors_page`], but returns only the IDs, which a backend can list much faster.
    fn monitor_ids(
        &self,
        after: Option<&MonitorId>,
        limit: usize,
    ) -> impl Future<Output = Result<Vec<MonitorId>, StoreError>> + Send {
        async move {
            let page = self.monitors_page(after, limit).await?;
            Ok(page.into_iter().map(|monitor| monitor.id).collect())
        }
    }

    /// Returns the stored monitors that reads have omitted because they cannot be decoded. Each stays
    /// in the store until it is replaced or deleted.
    fn unreadable_monitors(
        &self,
    ) -> impl Future<Output = Result<Vec<MonitorId>, StoreError>> + Send {
        ready(Ok(Vec::new()))
    }

    /// Returns the agents that have an ordinal for each of `monitors`, in the order of `monitors`.
    /// The agents of one monitor are ordered by name. Writes nothing.
    fn ordinals(
        &self,
        monitors: &[MonitorId],
    ) -> impl Future<Output = Result<Vec<Vec<(String, u32)>>, StoreError>> + Send {
        in_turn(monitors, move |monitor| async move {
            let mut agents = Vec::new();
            for agent in self.numbered(monitor).await? {
                let ordinal = self.ordinal(monitor, &agent).await?;
                agents.push((agent, ordinal));
            }
            Ok(agents)
        })
    }

    /// Returns [`Self::ordinal`] for each pair of a monitor and an agent, in order. A backend should
    /// store the new ordinals with one write. After an error, some of them may have been stored.
    fn assign_ordinals(
        &self,
        pairs: &[(MonitorId, String)],
    ) -> impl Future<Output = Result<Vec<u32>, StoreError>> + Send {
        in_turn(pairs, |(monitor, agent)| self.ordinal(monitor, agent))
    }

    /// Does [`Self::transition`] for each row, in order, and returns the results. The monitors must
    /// be distinct. A backend should use one durable write, whereas the default uses one per row.
    /// After an error, some of the rows may therefore be stored.
    fn append_transitions(
        &self,
        rows: Vec<NewTransition>,
    ) -> impl Future<Output = Result<Vec<bool>, StoreError>> + Send {
        async move {
            let mut accepted = Vec::with_capacity(rows.len());
            for new in rows {
                let stored = self.transition(new.fence, &new.monitor, new.expected, new.row);
                accepted.push(stored.await?);
            }
            Ok(accepted)
        }
    }

    /// Returns [`Self::transitions`] for each of `monitors`, in that order.
    fn latest_transitions(
        &self,
        monitors: &[MonitorId],
        limit: usize,
    ) -> impl Future<Output = Result<Vec<Transitions>, StoreError>> + Send {
        in_turn(monitors, move |monitor| self.transitions(monitor, limit))
    }

    /// Returns the value of an entry in any collection, or `None` if it does not exist.
    fn read_entry(
        &self,
        collection: Collection,
        id: &str,
    ) -> impl Future<Output = Result<Option<Vec<u8>>, StoreError>> + Send {
        async move { self.entry(builtin(collection)?, id).await }
    }

    /// Returns up to `limit` entries whose IDs start with `prefix` and are above `after`, ordered
    /// by the bytes of their IDs. To read the next page, pass the last full ID as `after`. A page
    /// with fewer than `limit` entries is the last one.
    ///
    /// Each page is consistent, but other writes can happen between two pages.
    fn entries_page(
        &self,
        collection: Collection,
        prefix: &str,
        after: Option<&str>,
        limit: usize,
    ) -> impl Future<Output = Result<Vec<(String, Vec<u8>)>, StoreError>> + Send {
        async move {
            let all = self.entries(builtin(collection)?).await?.into_iter();
            let matching = all.filter(|(id, _)| id.starts_with(prefix) && Some(&**id) > after);
            Ok(matching.take(limit).collect())
        }
    }

    /// Applies a transaction completely or not at all. Checks the fence, then the cursor, then the
    /// preconditions, and reports the first that fails. Transactions are serialisable with each
    /// other and with [`Self::replace`].
    ///
    /// In PostgreSQL, lock the shard's row `FOR SHARE` and the cursor's row `FOR UPDATE`. An absent
    /// entry has no row to lock, so take a transaction-level advisory lock for each entry that is
    /// required or written, in sorted order, and do the same in `replace`.
    fn commit(
        &self,
        _transaction: Transaction,
    ) -> impl Future<Output = Result<CommitOutcome, StoreError>> + Send {
        ready(Err(StoreError::unsupported("transactions")))
    }

    /// Puts or deletes a monitor and applies a transaction, completely or not at all. The transaction
    /// is checked as in [`Self::commit`], and is applied even if the monitor does not change. A backend
    /// that caches monitors may show a new entry just before the new monitor, but never after it.
    ///
    /// The default is not atomic: it commits the transaction and then writes the monitor. A backend
    /// that overrides it must pass
    /// [`conformance::atomic_monitors`](crate::conformance::atomic_monitors).
    fn commit_monitor(
        &self,
        id: &MonitorId,
        write: MonitorWrite,
        transaction: Transaction,
    ) -> impl Future<Output = Result<MonitorCommit, StoreError>> + Send {
        write.commit_separately(self, id, transaction)
    }

    /// Stores monitors with distinct IDs together with `entries`, completely or not at all. Each
    /// receives a new generation, even if its spec is equal. Returns them in order. A backend that
    /// implements this must pass [`conformance::batches`](crate::conformance::batches).
    fn put_monitors(
        &self,
        _specs: Vec<(MonitorId, MonitorDefinition)>,
        _entries: Vec<EntryValue>,
    ) -> impl Future<Output = Result<Vec<Monitor>, StoreError>> + Send {
        ready(Err(StoreError::unsupported("batches of monitors")))
    }

    /// Returns [`Self::monitor`] for each of `ids`, in order.
    fn read_monitors(
        &self,
        ids: &[MonitorId],
    ) -> impl Future<Output = Result<Vec<Option<Monitor>>, StoreError>> + Send {
        in_turn(ids, |id| self.monitor(id))
    }

    /// Returns [`Self::read_entry`] for each of `ids`, in order. Here, in lists and in preconditions,
    /// a corrupt value counts as empty, so that it hides no other and can be replaced.
    fn read_entries(
        &self,
        collection: Collection,
        ids: &[String],
    ) -> impl Future<Output = Result<Vec<Option<Vec<u8>>>, StoreError>> + Send {
        in_turn(ids, move |id| self.read_entry(collection, id))
    }

    /// Returns up to `limit` entries of the transition feed with positions above `after`.
    ///
    /// The feed holds the transitions of all monitors in commit order. Once a reader has seen a
    /// position, no entry appears below it. An entry is removed in only two cases: every registered
    /// consumer has passed it, or the feed is at [capacity](crate::DEFAULT_FEED_CAPACITY). While no
    /// consumer is registered, only the capacity applies.
    fn feed(
        &self,
        _after: FeedPosition,
        _limit: usize,
    ) -> impl Future<Output = Result<FeedPage, StoreError>> + Send {
        ready(Err(no_feed()))
    }

    /// Watches the position of the newest entry that was ever added to the feed, or 0 if there was
    /// none. A consumer waits with `wait_for(|head| *head > cursor)`. The channel closes when the
    /// store is dropped, and is closed from the start if the store has no feed.
    fn feed_head(&self) -> watch::Receiver<FeedPosition> {
        watch::channel(0).1
    }

    /// Registers a feed consumer unless it is already registered, and returns its stored cursor.
    /// Move the cursor with [`Transaction::advance_cursor`].
    ///
    /// A new cursor starts at `start_after`, clamped to the range that the feed holds. Pass 0 to
    /// receive all retained entries, or `FeedPosition::MAX` to receive only future ones.
    fn register_consumer(
        &self,
        _name: &str,
        _start_after: FeedPosition,
    ) -> impl Future<Output = Result<FeedPosition, StoreError>> + Send {
        ready(Err(no_feed()))
    }

    /// Deletes a consumer's cursor, so that the feed no longer retains entries for it. Returns
    /// `true` if the consumer was registered.
    fn remove_consumer(
        &self,
        _name: &str,
    ) -> impl Future<Output = Result<bool, StoreError>> + Send {
        ready(Err(no_feed()))
    }

    /// Returns the names and cursors of all feed consumers, ordered by name.
    fn consumers(
        &self,
    ) -> impl Future<Output = Result<Vec<(String, FeedPosition)>, StoreError>> + Send {
        ready(Err(no_feed()))
    }
}

#[cfg(test)]
mod tests;
