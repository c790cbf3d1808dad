use super::*;
use crate::control::scan_prefix;
use crate::open::{OpenError, Options};
use crate::syncer::SyncMode;
use crate::writer::QUEUE_CAPACITY;
use delivery::Span;
use store::{History as _, PIECE_MS, Provenance, RollupKey};
use window::{Level, Rollup};

pub(super) fn options() -> Options {
    Options {
        durability: Durability::Process,
        seed: 7,
        secrets_key: None,
    }
}

fn batch(agent: &str, epoch: u64, lane: u16, span: Span, applied: &mut Applied) -> Batch {
    applied.apply(span).unwrap();
    Batch {
        provenance: Provenance {
            agent: agent.to_owned(),
            region: "eu".to_owned(),
            provider: "p".to_owned(),
            spool_epoch: epoch,
            boot_id: "b".to_owned(),
            sent_at_us: 1,
            received_at_ms: PIECE_MS,
        },
        lane,
        applied: applied.clone(),
        records: (span.first..span.end).map(|seq| (seq, vec![1])).collect(),
    }
}

#[tokio::test]
async fn passes_the_conformance_suite() {
    let folder = tempfile::tempdir().unwrap();
    let next = std::cell::Cell::new(0);
    let fresh = |durability| {
        next.set(next.get() + 1);
        let options = Options {
            durability,
            ..options()
        };
        RocksStore::open(&folder.path().join(next.get().to_string()), &options).unwrap()
    };
    ::store::conformance::all(|| fresh(Durability::Process)).await;
    ::store::conformance::all(|| fresh(Durability::Power)).await;
    for durability in [Durability::Process, Durability::Power] {
        let erased =
            |capacity| store::DynStore::new(fresh(durability).with_feed_capacity(capacity));
        ::store::conformance::extended(erased).await;
        ::store::conformance::atomic_monitors(|| fresh(durability)).await;
        ::store::conformance::deletions_in_feed(|| fresh(durability)).await;
        ::store::conformance::batches(|| fresh(durability)).await;
    }
}

/// A reopened store has all its data, and reuses no generation, position or fencing token.
#[tokio::test]
async fn state_survives_reopening() {
    let folder = tempfile::tempdir().unwrap();
    let store = RocksStore::open(folder.path(), &options()).unwrap();
    let docs: MonitorId = "docs".parse().unwrap();
    let spec = || MonitorDefinition::new("https://a/mcp".parse().unwrap());
    let put = store.put_monitor(&docs, spec()).await.unwrap();
    store.ordinal(&docs, "eu-1").await.unwrap();
    assert_eq!(store.ordinal(&docs, "us-1").await.unwrap(), 1);
    let fence = store.take_shard(3).await.unwrap();
    let epoch = store.spool_epoch("eu-1", 0).await.unwrap();
    let mut applied = Applied::default();
    let batch = batch("eu-1", epoch, 3, Span { first: 0, end: 4 }, &mut applied);
    let position = store.append(fence, batch).await.unwrap();
    let lane = docs.lane();
    let owner = store.take_shard(lane).await.unwrap();
    assert!(store.transition(owner, &docs, 0, vec![1]).await.unwrap());
    let replaced = store.replace(Kind::Assignment, "docs", None, Some(vec![2]));
    assert!(replaced.await.unwrap());
    drop(store);

    let other = Options {
        seed: 1_000_000,
        ..options()
    };
    let store = RocksStore::open(folder.path(), &other).unwrap();
    let again = store.put_monitor(&docs, spec()).await.unwrap();
    assert_eq!((again.monitor, again.changed), (put.monitor.clone(), false));
    assert_eq!(store.ordinal(&docs, "us-1").await.unwrap(), 1);
    assert_eq!(store.spool_epoch("eu-1", epoch).await.unwrap(), epoch);
    assert_eq!(
        store.applied("eu-1", epoch).await.unwrap(),
        [(3, applied.clone())]
    );
    let stored = store.evidence(0, None, 10).await.unwrap();
    assert_eq!(stored.len(), 1, "closing writes what was appended");
    assert_eq!(stored[0].records.len(), 4);
    assert!(store.take_shard(3).await.unwrap() > fence);
    assert!(*store.durable().borrow() > position, "positions grow");
    let stored = store.transitions(&docs, 9).await.unwrap();
    assert_eq!(stored, [(1, vec![1])]);
    let owner = store.take_shard(lane).await.unwrap();
    assert!(store.transition(owner, &docs, 1, vec![2]).await.unwrap());
    let assignment = store.entry(Kind::Assignment, "docs").await.unwrap();
    assert_eq!(assignment, Some(vec![2]));
    store.delete_monitor(&docs).await.unwrap();
    let recreated = store.put_monitor(&docs, spec()).await.unwrap().monitor;
    assert!(recreated.generation > put.monitor.generation);
    assert_eq!(store.ordinal(&docs, "us-1").await.unwrap(), 0);
}

/// Tool lists are large and numerous, so they are read from disk.
#[tokio::test]
async fn tool_lists_are_not_cached() {
    let folder = tempfile::tempdir().unwrap();
    let store = RocksStore::open(folder.path(), &options()).unwrap();
    let (kind, id) = (Kind::Surface, "docs sha256:1");
    let value = || Some(vec![1]);
    assert!(store.replace(kind, id, None, value()).await.unwrap());
    assert!(!store.replace(kind, id, None, Some(vec![2])).await.unwrap());
    let other = store.replace(Kind::Wall, "docs", None, value());
    assert!(other.await.unwrap());
    drop(store);
    let store = RocksStore::open(folder.path(), &options()).unwrap();
    let cached: Vec<Kind> = store
        .control()
        .entries
        .keys()
        .map(|(kind, _)| *kind)
        .collect();
    assert_eq!(cached, [Kind::Wall]);
    assert_eq!(store.entry(kind, id).await.unwrap(), value());
    let all = store.entries(kind).await.unwrap();
    assert_eq!(all, [(id.to_owned(), vec![1])]);
    assert!(store.replace(kind, id, Some(&[1]), None).await.unwrap());
    assert_eq!(store.entry(kind, id).await.unwrap(), None);
}

#[tokio::test]
async fn rejects_a_second_coordinator() {
    let folder = tempfile::tempdir().unwrap();
    let _first = RocksStore::open(folder.path(), &options()).unwrap();
    let error = RocksStore::open(folder.path(), &options()).unwrap_err();
    assert!(matches!(error, OpenError::InUse(_)), "{error}");
    assert!(error.to_string().contains("in use by another coordinator"));
}

#[tokio::test]
async fn reports_a_missing_or_wrong_key_without_changing_the_store() {
    let folder = tempfile::tempdir().unwrap();
    let store = RocksStore::open(folder.path(), &options()).unwrap();
    let spec = MonitorDefinition::new("https://a/mcp".parse().unwrap());
    store
        .put_monitor(&"docs".parse().unwrap(), spec)
        .await
        .unwrap();
    drop(store);
    let key = folder.path().join("secrets.key");
    let saved = std::fs::read(&key).unwrap();
    std::fs::remove_file(&key).unwrap();
    let error = RocksStore::open(folder.path(), &options()).unwrap_err();
    assert!(
        error.to_string().contains("secrets.key: No such file"),
        "{error}"
    );
    vault::Key::open_or_create(&key).unwrap();
    let error = RocksStore::open(folder.path(), &options()).unwrap_err();
    assert!(matches!(error, OpenError::OtherKey { .. }), "{error}");
    assert!(
        error.to_string().contains("is encrypted with another key"),
        "{error}"
    );
    std::fs::write(&key, saved).unwrap();
    assert!(RocksStore::open(folder.path(), &options()).is_ok());
}

#[tokio::test]
async fn spools_of_an_agent_without_a_disk_are_bounded() {
    let folder = tempfile::tempdir().unwrap();
    let store = RocksStore::open(folder.path(), &options()).unwrap();
    let fence = store.take_shard(3).await.unwrap();
    let first = store.spool_epoch("eu-1", 0).await.unwrap();
    let span = Span { first: 0, end: 2 };
    let stored = batch("eu-10", 1, 3, span, &mut Applied::default());
    store.append(fence, stored).await.unwrap();
    let old = batch("eu-1", first, 3, span, &mut Applied::default());
    store.append(fence, old).await.unwrap();
    assert_eq!(store.applied("eu-1", first).await.unwrap().len(), 1);
    for _ in 0..100 {
        store.spool_epoch("eu-1", 0).await.unwrap();
    }
    assert!(store.applied("eu-1", first).await.unwrap().is_empty());
    assert_eq!(store.applied("eu-10", 1).await.unwrap().len(), 1);
    let rows = scan_prefix(&store.db, keys::SPOOLS, &keys::scoped("eu-1", &[])).unwrap();
    assert_eq!(rows.len(), spools::MAX_SPOOLS + 1);
}

/// Simulates a store from a release without the transitions column family.
#[tokio::test]
async fn creates_a_missing_column_family() {
    let folder = tempfile::tempdir().unwrap();
    let docs: MonitorId = "docs".parse().unwrap();
    let spec = MonitorDefinition::new("https://a/mcp".parse().unwrap());
    let store = RocksStore::open(folder.path(), &options()).unwrap();
    store.put_monitor(&docs, spec).await.unwrap();
    drop(store);
    let plain = rocksdb::Options::default();
    let mut db = DB::open_cf(&plain, folder.path().join("db"), keys::ALL).unwrap();
    db.drop_cf(keys::TRANSITIONS).unwrap();
    drop(db);

    let store = RocksStore::open(folder.path(), &options()).unwrap();
    assert!(store.monitor(&docs).await.unwrap().is_some());
    assert!(store.transitions(&docs, 9).await.unwrap().is_empty());
    let fence = store.take_shard(docs.lane()).await.unwrap();
    assert!(store.transition(fence, &docs, 0, vec![1]).await.unwrap());
}

/// Repeating a rollup after a restart counts nothing twice.
#[tokio::test]
async fn rollups_and_their_progress_survive_reopening() {
    let folder = tempfile::tempdir().unwrap();
    let key = RollupKey {
        level: Level::Minute,
        begin: 3600,
        monitor: "docs".parse().unwrap(),
        region: "eu".to_owned(),
    };
    let mut one = Rollup::default();
    one.add_outcome(&model::Outcome::Ok, 20_000);
    let through = EvidenceKey {
        hour: 1,
        lane: 3,
        position: 9,
    };
    for is_first in [true, false] {
        let store = RocksStore::open(folder.path(), &options()).unwrap();
        let rows = vec![(key.clone(), one.clone())];
        let rolled = store.roll_up(Level::Minute, 0, through, rows).await;
        assert_eq!(rolled.unwrap(), is_first);
        let stored = store.rollups(Level::Minute, &key.monitor, 0, 7200).await;
        assert_eq!(stored.unwrap(), [(key.clone(), one.clone())]);
    }
}

/// Other tasks keep running while a write waits for the disk.
#[tokio::test]
async fn writes_do_not_block_the_runtime() {
    let folder = tempfile::tempdir().unwrap();
    let store = RocksStore::open(folder.path(), &options()).unwrap();
    for sync in [SyncMode::Immediate, SyncMode::Periodic] {
        let (done, wait) = std::sync::mpsc::channel();
        let guard = store.lock_writes().await;
        // The runtime has one thread, so the sender runs only if the write does not block it.
        let written = store.write_with_sync(guard, WriteBatch::default(), sync, move |_| {
            wait.recv_timeout(Duration::from_secs(30)).unwrap();
        });
        let (written, ()) = tokio::join!(written, async { done.send(()).unwrap() });
        written.unwrap();
    }
}

/// A corrupt block does not make its neighbours unreadable.
#[tokio::test]
async fn skips_a_corrupt_block() {
    let folder = tempfile::tempdir().unwrap();
    let store = RocksStore::open(folder.path(), &options()).unwrap();
    let epoch = store.spool_epoch("eu-1", 0).await.unwrap();
    let lane = 7;
    let fence = store.take_shard(lane).await.unwrap();
    let mut applied = Applied::default();
    for seq in 1..=3 {
        let span = Span {
            first: seq,
            end: seq + 1,
        };
        let batch = batch("eu-1", epoch, lane, span, &mut applied);
        store.append(fence, batch).await.unwrap();
        store.end_segment().await.unwrap();
    }
    let all = store.evidence(0, None, 10).await.unwrap();
    let evidence = family(&store.db, keys::EVIDENCE).unwrap();
    let corrupt_key = keys::evidence(Some(all[1].key.position), all[1].key);
    store.db.put_cf(evidence, corrupt_key, b"rubbish").unwrap();
    let remaining = [all[0].clone(), all[2].clone()];
    assert_eq!(store.evidence(0, None, 10).await.unwrap(), remaining);
    let of_lane = store.lane_evidence(all[0].key.hour, lane, 0, 10).await;
    assert_eq!(of_lane.unwrap(), remaining);
}

/// A full disk blocks the writer thread, but not an agent that reconnects.
#[tokio::test]
async fn applied_does_not_wait_for_a_stalled_writer() {
    let folder = tempfile::tempdir().unwrap();
    let mut store = RocksStore::open(folder.path(), &options()).unwrap();
    let epoch = store.spool_epoch("eu-1", 0).await.unwrap();
    let (work, _unread) = mpsc::channel(QUEUE_CAPACITY);
    let writing = store.work.replace(work);
    assert_eq!(store.applied("eu-1", epoch).await, Ok(Vec::new()));
    store.work = writing;
}

/// Every stream that an agent opens marks its spool, so this must not wait for other writes.
#[tokio::test]
async fn marking_a_spool_does_not_need_the_write_lock() {
    let folder = tempfile::tempdir().unwrap();
    let store = RocksStore::open(folder.path(), &options()).unwrap();
    let epoch = store.spool_epoch("eu-1", 0).await.unwrap();
    let guard = store.lock_writes().await;
    let marked = store.mark_spool("eu-1", epoch, vec![1]);
    let marked = tokio::time::timeout(Duration::from_secs(30), marked).await;
    marked.unwrap().unwrap();
    drop(guard);
    let mark = store.spool_mark("eu-1", epoch).await.unwrap();
    assert_eq!(mark, Some(vec![1]));
}

/// Agents remember the numbers that were issued just before a power failure.
#[tokio::test]
async fn numbers_lost_in_a_power_failure_are_not_reused() {
    let folder = tempfile::tempdir().unwrap();
    let (lost, remaining) = (folder.path().join("lost"), folder.path().join("left"));
    let store = RocksStore::open(&lost, &options()).unwrap();
    let docs: MonitorId = "docs".parse().unwrap();
    let spec = |url: &str| MonitorDefinition::new(url.parse().unwrap());
    store.put_monitor(&docs, spec("https://a/")).await.unwrap();
    let on_disk = store.snapshot().await.unwrap().unwrap();
    let issued = store.put_monitor(&docs, spec("https://b/")).await.unwrap();
    let epoch = store.spool_epoch("eu-1", 0).await.unwrap();

    std::fs::create_dir(&remaining).unwrap();
    std::fs::copy(lost.join("secrets.key"), remaining.join("secrets.key")).unwrap();
    std::fs::rename(on_disk.folder(), remaining.join("db")).unwrap();
    let store = RocksStore::open(&remaining, &options()).unwrap();
    let next = store.put_monitor(&docs, spec("https://c/")).await.unwrap();
    assert!(next.monitor.generation > issued.monitor.generation);
    assert!(store.spool_epoch("eu-1", 0).await.unwrap() > epoch);
}

/// The cache matches the database even if the caller is cancelled during the write.
#[tokio::test]
async fn a_cancelled_write_still_completes() {
    let folder = tempfile::tempdir().unwrap();
    let store = RocksStore::open(folder.path(), &options()).unwrap();
    {
        let mut putting = std::pin::pin!(store.replace(Kind::ApiKey, "a", None, Some(vec![1])));
        // Poll once to start the write, and then drop the future.
        std::future::poll_fn(|cx| std::task::Poll::Ready(putting.as_mut().poll(cx).is_ready()))
            .await;
    }
    let guard = store.lock_writes().await;
    let cached = store.entry(Kind::ApiKey, "a").await.unwrap();
    assert_eq!(cached, Some(vec![1]));
    let stored = store.get_entry_from_disk(Kind::ApiKey.into(), "a");
    assert_eq!(stored.unwrap(), Some(vec![1]));
    drop(guard);
}
