//! Tests the default methods with a backend that implements only the required ones.

use window::{Level, Rollup};

use super::*;
use crate::{DynStore, MemoryStore, RollupKey};

/// A backend as it would have been written for release 0.1.0.
struct Minimal(MemoryStore);

macro_rules! forward {
    ($($method:ident($($arg:ident: $type:ty),*) -> $ok:ty;)*) => {$(
        async fn $method(&self, $($arg: $type),*) -> Result<$ok, StoreError> {
            self.0.$method($($arg),*).await
        }
    )*};
}

impl History for Minimal {
    forward! {
        lane_evidence(hour: u32, lane: u16, after: Position, limit: usize) -> Vec<Kept>;
        rolled_up(level: Level, hour: u32) -> Vec<(u16, Position)>;
        roll_up(l: Level, after: Position, to: EvidenceKey, rows: Vec<(RollupKey, Rollup)>) -> bool;
        rollups(level: Level, id: &MonitorId, from: u64, to: u64) -> Vec<(RollupKey, Rollup)>;
        forget_rollups(level: Level, before: u64) -> ();
        evidence_bytes() -> Vec<(u32, u64)>;
    }
}

impl Store for Minimal {
    forward! {
        put_monitor(id: &MonitorId, spec: MonitorDefinition) -> Put;
        monitor(id: &MonitorId) -> Option<Monitor>;
        monitors() -> Vec<Monitor>;
        delete_monitor(id: &MonitorId) -> bool;
        entry(kind: Kind, id: &str) -> Option<Vec<u8>>;
        entries(kind: Kind) -> Vec<(String, Vec<u8>)>;
        replace(kind: Kind, id: &str, expected: Option<&[u8]>, new: Option<Vec<u8>>) -> bool;
        ordinal(monitor: &MonitorId, agent: &str) -> u32;
        numbered(monitor: &MonitorId) -> Vec<String>;
        spool_epoch(agent: &str, claimed: u64) -> u64;
        spool_mark(agent: &str, epoch: u64) -> Option<Vec<u8>>;
        mark_spool(agent: &str, epoch: u64, mark: Vec<u8>) -> ();
        applied(agent: &str, epoch: u64) -> Vec<(u16, Applied)>;
        take_shard(shard: u16) -> u64;
        append(fence: u64, batch: Batch) -> Position;
        transition(fence: u64, monitor: &MonitorId, expected: u64, row: Vec<u8>) -> bool;
        transitions(monitor: &MonitorId, limit: usize) -> Vec<(u64, Vec<u8>)>;
        evidence(since_ms: u64, after: Option<EvidenceKey>, limit: usize) -> Vec<Kept>;
        forget_evidence(before_ms: u64) -> ();
        snapshot() -> Option<Snapshot>;
    }

    fn durable(&self) -> watch::Receiver<Position> {
        self.0.durable()
    }
}

#[tokio::test]
async fn a_minimal_backend_passes_the_basic_conformance_suite() {
    crate::conformance::all(|| Minimal(MemoryStore::new(7))).await;
}

#[tokio::test]
async fn a_minimal_backend_reports_the_other_operations_as_unsupported() {
    let store = DynStore::new(Minimal(MemoryStore::new(7)));
    let outbox = Collection::named("outbox");
    let errors = [
        store.read_entry(outbox, "1").await.unwrap_err(),
        store.entries_page(outbox, "", None, 1).await.unwrap_err(),
        store.commit(Transaction::new()).await.unwrap_err(),
        store.feed(0, 1).await.unwrap_err(),
        store.register_consumer("a", 0).await.unwrap_err(),
        store.remove_consumer("a").await.unwrap_err(),
        store.consumers().await.unwrap_err(),
    ];
    for error in errors {
        assert!(error.is_unsupported(), "{error}");
    }
    assert!(store.feed_head().changed().await.is_err());
}

#[tokio::test]
async fn a_minimal_backend_commits_only_monitors_without_entries() {
    let (store, id) = (Minimal(MemoryStore::new(7)), "docs".parse().unwrap());
    let spec = MonitorDefinition::new("https://a/".parse().unwrap());
    let marked = Transaction::new().put(Kind::Managed, "docs", vec![1]);
    let result = store
        .commit_monitor(&id, MonitorWrite::put(spec.clone()), marked)
        .await;
    assert!(result.unwrap_err().is_unsupported());
    assert_eq!(store.monitor(&id).await, Ok(None));
    let put = store.commit_monitor(&id, MonitorWrite::put(spec), Transaction::new());
    assert!(put.await.unwrap().stored().unwrap().created);
    let deleted = store.commit_monitor(&id, MonitorWrite::delete(), Transaction::new());
    assert_eq!(deleted.await, Ok(MonitorCommit::Deleted(true)));
}
