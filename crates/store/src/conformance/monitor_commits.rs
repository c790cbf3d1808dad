//! Changes to a monitor together with a transaction.

use std::cell::Cell;

use super::{id, spec};
use crate::{
    Collection, CommitOutcome, Kind, MonitorCommit, MonitorWrite, Store, StoreError, Transaction,
};

const NOTES: Collection = Collection::named("notes");

async fn commit<S: Store>(store: &S, write: MonitorWrite, with: Transaction) -> MonitorCommit {
    let committed = store.commit_monitor(&id("docs"), write, with).await;
    committed.expect("commit")
}

async fn note<S: Store>(store: &S) -> Option<Vec<u8>> {
    store.read_entry(NOTES, "docs").await.expect("read")
}

fn set_note(value: u8) -> Transaction {
    Transaction::new().put(NOTES, "docs", vec![value])
}

fn put(url: &str) -> MonitorWrite {
    MonitorWrite::put(spec(url))
}

pub(super) async fn apply_the_transaction<S: Store>(store: &S) {
    let (docs, marked) = (id("docs"), set_note(1).put(Kind::Managed, "docs", vec![7]));
    let first = commit(store, put("https://a/"), marked).await.stored();
    let first = first.expect("put");
    assert!(first.created && first.changed);
    assert_eq!(store.monitor(&docs).await, Ok(Some(first.monitor.clone())));
    assert_eq!(note(store).await, Some(vec![1]));
    assert_eq!(store.entry(Kind::Managed, "docs").await, Ok(Some(vec![7])));

    let equal = commit(store, put("https://a/"), set_note(2)).await.stored();
    let equal = equal.expect("put");
    assert!(!equal.created && !equal.changed);
    assert_eq!(equal.monitor, first.monitor);
    assert_eq!(note(store).await, Some(vec![2]));

    let other = commit(store, put("https://b/"), set_note(3)).await.stored();
    let other = other.expect("put");
    assert!(!other.created && other.monitor.generation > first.monitor.generation);

    store.ordinal(&docs, "eu-1").await.expect("ordinal");
    let clear = Transaction::new().delete(Kind::Managed, "docs");
    let deleted = commit(store, MonitorWrite::delete(), clear).await;
    assert_eq!(deleted, MonitorCommit::Deleted(true));
    assert_eq!(store.monitor(&docs).await, Ok(None));
    assert_eq!(store.numbered(&docs).await, Ok(Vec::new()));
    assert_eq!(store.entry(Kind::Managed, "docs").await, Ok(None));

    let clear = Transaction::new().delete(NOTES, "docs");
    let absent = commit(store, MonitorWrite::delete(), clear).await;
    assert_eq!(absent, MonitorCommit::Deleted(false));
    assert_eq!(note(store).await, None);
}

pub(super) async fn append_a_deletion_to_the_feed<S: Store>(store: &S) {
    let docs = id("docs");
    let delete = || MonitorWrite::delete_with_feed_row(vec![9]);
    let fence = store.take_shard(docs.lane()).await.expect("take");
    let created = commit(store, put("https://a/"), set_note(1)).await;
    created.stored().expect("put");
    assert_eq!(store.transition(fence, &docs, 0, vec![1]).await, Ok(true));

    let outdated = set_note(2).require(NOTES, "docs", None);
    let conflict = commit(store, delete(), outdated).await;
    assert!(matches!(conflict, MonitorCommit::Conflict(_)));
    for existed in [true, false] {
        let deleted = commit(store, delete(), set_note(3)).await;
        assert_eq!(deleted, MonitorCommit::Deleted(existed));
    }
    assert_eq!(store.transition(fence, &docs, 1, vec![2]).await, Ok(false));

    let entries = store.feed(0, 10).await.expect("feed").entries;
    let rows = entries.iter().map(|entry| (entry.number, entry.row[0]));
    assert_eq!(Vec::from_iter(rows), [(1, 1), (2, 9)]);
    assert_eq!(*store.feed_head().borrow(), entries[1].position);
    assert_eq!(store.transitions(&docs, 10).await, Ok(Vec::new()));
}

pub(super) async fn write_nothing_after_a_conflict<S: Store>(store: &S) {
    let before = commit(store, put("https://a/"), set_note(1)).await.stored();
    let (docs, before) = (id("docs"), before.expect("put").monitor);
    let stale = store.take_shard(5).await.expect("take");
    let fence = store.take_shard(5).await.expect("take");
    for write in [put("https://a/"), put("https://b/"), MonitorWrite::delete()] {
        let outdated = set_note(2).require(NOTES, "docs", None);
        let conflict = MonitorCommit::Conflict(CommitOutcome::EntryConflict {
            collection: NOTES,
            id: "docs".to_owned(),
        });
        assert_eq!(commit(store, write.clone(), outdated).await, conflict);
        let unregistered = set_note(2).advance_cursor("nobody", 0, 0);
        let conflict = MonitorCommit::Conflict(CommitOutcome::CursorConflict { current: None });
        assert_eq!(commit(store, write.clone(), unregistered).await, conflict);
        let fenced = store.commit_monitor(&docs, write, set_note(2).fenced(5, stale));
        assert_eq!(fenced.await, Err(StoreError::Fenced { shard: 5, fence }));
        assert_eq!(store.monitor(&docs).await, Ok(Some(before.clone())));
        assert_eq!(note(store).await, Some(vec![1]));
    }
}

/// Each commit stores its round in the monitor and in its marker. A reader that alternates between
/// the two sees the round go back if one of them is written first. A named entry is never behind.
pub(super) async fn are_never_seen_in_part<S: Store>(store: &S) {
    let is_done = Cell::new(false);
    let write = async {
        for round in 1..=20 {
            let mut spec = spec("https://a/");
            spec.max_agents = round.into();
            let entries = set_note(round).put(Kind::Managed, "docs", vec![round]);
            let committed = commit(store, MonitorWrite::put(spec), entries).await;
            committed.stored().expect("put");
            tokio::task::yield_now().await;
        }
        is_done.set(true);
    };
    let read = async {
        let mut seen = Vec::new();
        while !is_done.get() {
            let marker = store.entry(Kind::Managed, "docs").await.expect("read");
            seen.push(marker.map_or(0, |marker| u32::from(marker[0])));
            let monitor = store.monitor(&id("docs")).await.expect("read");
            let round = monitor.map_or(0, |monitor| monitor.spec.max_agents);
            assert!(note(store).await.map_or(0, |note| u32::from(note[0])) >= round);
            seen.push(round);
            seen.dedup();
            tokio::task::yield_now().await;
        }
        seen
    };
    let ((), seen) = tokio::join!(write, read);
    assert!(seen.is_sorted(), "{seen:?}");
}

pub(super) async fn keep_the_order_of_a_batch<S: Store>(store: &S) {
    let old = store.put_monitor(&id("docs"), spec("https://a/")).await;
    let specs = vec![
        (id("shop"), spec("https://b/")),
        (id("docs"), spec("https://a/")),
    ];
    let stored = store.put_monitors(specs.clone(), set_note(1).writes).await;
    let [shop, docs]: [_; 2] = stored.expect("put").try_into().expect("two monitors");
    assert_eq!(
        specs,
        [&shop, &docs].map(|it| (it.id.clone(), it.spec.clone()))
    );
    let new = store.put_monitor(&id("wiki"), spec("https://c/")).await;
    let [old, new] = [old, new].map(|put| put.expect("put").monitor.generation);
    assert!([old, shop.generation, docs.generation, new].is_sorted_by(|a, b| a < b));

    let found = store.read_monitors(&["shop", "none", "docs"].map(id)).await;
    assert_eq!(found, Ok(vec![Some(shop), None, Some(docs)]));
    let only_entries = store.put_monitors(
        Vec::new(),
        Transaction::new().put(NOTES, "shop", vec![2]).writes,
    );
    assert_eq!(only_entries.await, Ok(Vec::new()));
    let ids = ["shop", "none", "docs"].map(str::to_owned);
    let notes = store.read_entries(NOTES, &ids).await;
    assert_eq!(notes, Ok(vec![Some(vec![2]), None, Some(vec![1])]));
}
