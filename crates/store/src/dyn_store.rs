//! A type-erased store, so that code which uses a store is compiled once for all backends.

use std::fmt;
use std::pin::Pin;
use std::sync::Arc;

use delivery::Applied;
use model::{Monitor, MonitorDefinition, MonitorId};
use tokio::sync::watch;
use window::{Level, Rollup};

use crate::{
    Batch, Collection, CommitOutcome, EntryValue, EvidenceKey, FeedPage, FeedPosition, History,
    Kept, Kind, MonitorCommit, MonitorWrite, NewTransition, Position, Put, RollupKey, RollupStep,
    Snapshot, Store, StoreError, Transaction,
};

/// A shared handle to any [`Store`] backend.
///
/// Clones share the backend, which is dropped, and thereby closed, when the last clone is dropped.
/// Each asynchronous call costs one allocation.
#[derive(Clone)]
pub struct DynStore {
    backend: Arc<dyn ErasedStore>,
    backend_name: &'static str,
}

impl DynStore {
    /// Takes ownership of `backend` and erases its type.
    #[must_use]
    pub fn new<S: Store>(backend: S) -> Self {
        Self {
            backend: Arc::new(backend),
            backend_name: std::any::type_name::<S>(),
        }
    }
}

impl fmt::Debug for DynStore {
    /// Prints only the type of the backend, because its contents include private keys.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("DynStore").field(&self.backend_name).finish()
    }
}

type BoxFuture<'a, T> = Pin<Box<dyn Future<Output = Result<T, StoreError>> + Send + 'a>>;

/// Generates `ErasedStore`, an object-safe copy of the listed traits, and the forwarding in both
/// directions: from `DynStore` to `ErasedStore`, and from `ErasedStore` to any backend.
///
/// An `async fn` line gives the `Ok` type of the result. A borrowed parameter is written
/// `name: &'a T => &T`: first as the boxed future holds it, then as the trait declares it.
/// `fn` lines are synchronous getters.
///
/// List the methods that have defaults too. Otherwise `DynStore` uses the default and ignores the
/// backend's implementation.
macro_rules! erase {
    (@declared $type:ty) => { $type };
    (@declared $type:ty => $declared:ty) => { $declared };
    ($(impl $trait:ident {
        $(async fn $method:ident($($arg:ident: $type:ty $(=> $declared:ty)?),*) -> $ok:ty;)*
        $(fn $getter:ident() -> $value:ty;)*
    })*) => {
        trait ErasedStore: Send + Sync {$(
            $(fn $method<'a>(&'a self, $($arg: $type),*) -> BoxFuture<'a, $ok>;)*
            $(fn $getter(&self) -> $value;)*
        )*}

        impl<S: Store> ErasedStore for S {$(
            $(fn $method<'a>(&'a self, $($arg: $type),*) -> BoxFuture<'a, $ok> {
                Box::pin($trait::$method(self, $($arg),*))
            })*
            $(fn $getter(&self) -> $value {
                $trait::$getter(self)
            })*
        )*}

        $(impl $trait for DynStore {
            $(async fn $method(
                &self,
                $($arg: erase!(@declared $type $(=> $declared)?)),*
            ) -> Result<$ok, StoreError> {
                ErasedStore::$method(&*self.backend, $($arg),*).await
            })*
            $(fn $getter(&self) -> $value {
                ErasedStore::$getter(&*self.backend)
            })*
        })*
    };
}

erase! {
    impl Store {
        async fn put_monitor(id: &'a MonitorId => &MonitorId, spec: MonitorDefinition) -> Put;
        async fn monitor(id: &'a MonitorId => &MonitorId) -> Option<Monitor>;
        async fn monitors() -> Vec<Monitor>;
        async fn delete_monitor(id: &'a MonitorId => &MonitorId) -> bool;
        async fn entry(kind: Kind, id: &'a str => &str) -> Option<Vec<u8>>;
        async fn entries(kind: Kind) -> Vec<(String, Vec<u8>)>;
        async fn replace(
            kind: Kind,
            id: &'a str => &str,
            expected: Option<&'a [u8]> => Option<&[u8]>,
            new: Option<Vec<u8>>
        ) -> bool;
        async fn ordinal(monitor: &'a MonitorId => &MonitorId, agent: &'a str => &str) -> u32;
        async fn numbered(monitor: &'a MonitorId => &MonitorId) -> Vec<String>;
        async fn ordinals(monitors: &'a [MonitorId] => &[MonitorId]) -> Vec<Vec<(String, u32)>>;
        async fn assign_ordinals(
            pairs: &'a [(MonitorId, String)] => &[(MonitorId, String)]
        ) -> Vec<u32>;
        async fn spool_epoch(agent: &'a str => &str, claimed: u64) -> u64;
        async fn spool_mark(agent: &'a str => &str, spool_epoch: u64) -> Option<Vec<u8>>;
        async fn mark_spool(agent: &'a str => &str, spool_epoch: u64, mark: Vec<u8>) -> ();
        async fn applied(agent: &'a str => &str, spool_epoch: u64) -> Vec<(u16, Applied)>;
        async fn take_shard(shard: u16) -> u64;
        async fn append(fence: u64, batch: Batch) -> Position;
        async fn transition(
            fence: u64,
            monitor: &'a MonitorId => &MonitorId,
            expected: u64,
            row: Vec<u8>
        ) -> bool;
        async fn transitions(
            monitor: &'a MonitorId => &MonitorId,
            limit: usize
        ) -> Vec<(u64, Vec<u8>)>;
        async fn append_transitions(rows: Vec<NewTransition>) -> Vec<bool>;
        async fn latest_transitions(
            monitors: &'a [MonitorId] => &[MonitorId],
            limit: usize
        ) -> Vec<Vec<(u64, Vec<u8>)>>;
        async fn evidence(since_ms: u64, after: Option<EvidenceKey>, limit: usize) -> Vec<Kept>;
        async fn forget_evidence(before_ms: u64) -> ();
        async fn snapshot() -> Option<Snapshot>;
        async fn monitors_page(
            after: Option<&'a MonitorId> => Option<&MonitorId>,
            limit: usize
        ) -> Vec<Monitor>;
        async fn monitor_ids(
            after: Option<&'a MonitorId> => Option<&MonitorId>,
            limit: usize
        ) -> Vec<MonitorId>;
        async fn unreadable_monitors() -> Vec<MonitorId>;
        async fn read_entry(collection: Collection, id: &'a str => &str) -> Option<Vec<u8>>;
        async fn entries_page(
            collection: Collection,
            prefix: &'a str => &str,
            after: Option<&'a str> => Option<&str>,
            limit: usize
        ) -> Vec<(String, Vec<u8>)>;
        async fn commit(transaction: Transaction) -> CommitOutcome;
        async fn commit_monitor(
            id: &'a MonitorId => &MonitorId,
            write: MonitorWrite,
            transaction: Transaction
        ) -> MonitorCommit;
        async fn put_monitors(
            specs: Vec<(MonitorId, MonitorDefinition)>,
            entries: Vec<EntryValue>
        ) -> Vec<Monitor>;
        async fn read_monitors(ids: &'a [MonitorId] => &[MonitorId]) -> Vec<Option<Monitor>>;
        async fn read_entries(
            collection: Collection,
            ids: &'a [String] => &[String]
        ) -> Vec<Option<Vec<u8>>>;
        async fn feed(after: FeedPosition, limit: usize) -> FeedPage;
        async fn register_consumer(
            name: &'a str => &str,
            start_after: FeedPosition
        ) -> FeedPosition;
        async fn remove_consumer(name: &'a str => &str) -> bool;
        async fn consumers() -> Vec<(String, FeedPosition)>;
        fn feed_head() -> watch::Receiver<FeedPosition>;
        fn durable() -> watch::Receiver<Position>;
    }

    impl History {
        async fn lane_evidence(hour: u32, lane: u16, after: Position, limit: usize) -> Vec<Kept>;
        async fn lane_evidence_since(
            lane: u16,
            since_ms: u64,
            after: Option<EvidenceKey>,
            limit: usize
        ) -> Vec<Kept>;
        async fn rolled_up(level: Level, hour: u32) -> Vec<(u16, Position)>;
        async fn evidence_ends(hour: u32, lanes: &'a [u16] => &[u16]) -> Vec<Position>;
        async fn roll_up_minutes(steps: Vec<RollupStep>) -> ();
        async fn roll_up(
            level: Level,
            after: Position,
            through: EvidenceKey,
            rollups: Vec<(RollupKey, Rollup)>
        ) -> bool;
        async fn rollups(
            level: Level,
            monitor: &'a MonitorId => &MonitorId,
            from: u64,
            to: u64
        ) -> Vec<(RollupKey, Rollup)>;
        async fn forget_rollups(level: Level, before: u64) -> ();
        async fn evidence_bytes() -> Vec<(u32, u64)>;
    }
}

#[cfg(test)]
mod tests {
    use super::DynStore;
    use crate::{MemoryStore, Store as _};

    #[tokio::test]
    async fn passes_the_conformance_suite() {
        crate::conformance::all(|| DynStore::new(MemoryStore::new(7))).await;
        let with_capacity = |capacity| MemoryStore::new(7).with_feed_capacity(capacity);
        crate::conformance::extended(|capacity| DynStore::new(with_capacity(capacity))).await;
        crate::conformance::atomic_monitors(|| DynStore::new(MemoryStore::new(7))).await;
        crate::conformance::batches(|| DynStore::new(MemoryStore::new(7))).await;
    }

    #[test]
    fn drops_the_backend_with_the_last_clone() {
        let first = DynStore::new(MemoryStore::new(7));
        let second = first.clone();
        let durable = first.durable();
        drop(first);
        assert!(durable.has_changed().is_ok(), "one clone is left");
        drop(second);
        assert!(durable.has_changed().is_err(), "the backend is gone");
    }
}
