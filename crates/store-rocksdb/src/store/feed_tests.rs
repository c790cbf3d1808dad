//! The feed, cursors and named collections across restarts, restores and key rotations.

use std::path::Path;

use model::{MonitorDefinition, MonitorId};
use store::{Collection, FeedPosition, Snapshot, Store as _, Transaction};

use super::RocksStore;
use super::tests::options;
use crate::control::family;
use crate::keys;

const OUTBOX: Collection = Collection::named("outbox");
const SECRET: &[u8] = b"https://hooks.example/s3cret";

fn open(folder: &Path) -> RocksStore {
    RocksStore::open(folder, &options()).unwrap()
}

/// Appends a transition and returns its feed position.
async fn append(store: &RocksStore) -> FeedPosition {
    let docs: MonitorId = "docs".parse().unwrap();
    let spec = MonitorDefinition::new("https://a/mcp".parse().unwrap());
    store.put_monitor(&docs, spec).await.unwrap();
    let fence = store.take_shard(docs.lane()).await.unwrap();
    let newest = store.transitions(&docs, 1).await.unwrap();
    let last = newest.first().map_or(0, |(number, _)| *number);
    assert!(store.transition(fence, &docs, last, vec![1]).await.unwrap());
    *store.feed_head().borrow()
}

async fn read(store: &RocksStore, after: FeedPosition) -> (Vec<FeedPosition>, bool) {
    let page = store.feed(after, usize::MAX).await.unwrap();
    let positions = page.entries.iter().map(|entry| entry.position).collect();
    (positions, page.missed_entries)
}

/// Appends two transitions and consumes the first. Returns both positions.
async fn populate(store: &RocksStore) -> [FeedPosition; 2] {
    store.register_consumer("incidents", 0).await.unwrap();
    let positions = [append(store).await, append(store).await];
    let transaction = Transaction::new()
        .put(OUTBOX, "1", SECRET.to_vec())
        .advance_cursor("incidents", 0, positions[0]);
    assert!(store.commit(transaction).await.unwrap().is_committed());
    positions
}

async fn assert_populated(store: &RocksStore, [consumed, pending]: [FeedPosition; 2]) {
    let consumers = store.consumers().await.unwrap();
    assert_eq!(consumers, [("incidents".to_owned(), consumed)]);
    assert_eq!(read(store, consumed).await, (vec![pending], false));
    assert_eq!(read(store, 0).await, (vec![pending], true));
    assert_eq!(*store.feed_head().borrow(), pending);
    let outbox = store.entries_page(OUTBOX, "", None, 9).await.unwrap();
    assert_eq!(outbox, [("1".to_owned(), SECRET.to_vec())]);
}

fn copy_key(from: &Path, to: &Path) {
    std::fs::create_dir(to).unwrap();
    std::fs::copy(from.join("secrets.key"), to.join("secrets.key")).unwrap();
}

fn restore(snapshot: &Snapshot, folder: &Path, seed: u64) -> RocksStore {
    let staging = crate::restoring(folder, snapshot.key_id(), None).unwrap();
    for file in std::fs::read_dir(snapshot.folder()).unwrap() {
        let file = file.unwrap();
        std::fs::copy(file.path(), staging.join(file.file_name())).unwrap();
    }
    crate::restored(folder, seed, None).unwrap();
    open(folder)
}

#[tokio::test]
async fn consumer_resumes_after_a_restart() {
    let folder = tempfile::tempdir().unwrap();
    let positions = populate(&open(folder.path())).await;
    let store = open(folder.path()).with_feed_capacity(2);
    assert_populated(&store, positions).await;

    // The entry from before the restart still counts towards the capacity.
    let added = vec![append(&store).await, append(&store).await];
    assert_eq!(read(&store, positions[0]).await, (added.clone(), true));
    assert_eq!(read(&store, positions[1]).await, (added, false));
}

#[tokio::test]
async fn restore_brings_back_the_feed_and_reuses_no_position() {
    let folder = tempfile::tempdir().unwrap();
    let original = folder.path().join("original");
    let store = open(&original);
    let positions = populate(&store).await;
    let snapshot = store.snapshot().await.unwrap().unwrap();
    let mut highest = append(&store).await;
    // The same backup is restored twice, a minute apart on a clock that counts microseconds.
    for seed in [60_000_000, 120_000_000] {
        let target = folder.path().join(seed.to_string());
        copy_key(&original, &target);
        let restored = restore(&snapshot, &target, seed);
        assert_populated(&restored, positions).await;
        let next = append(&restored).await;
        assert!(next > highest, "{next} after {highest}");
        let unread = read(&restored, positions[0]).await;
        assert_eq!(unread, (vec![positions[1], next], false));
        highest = next;
    }
}

#[tokio::test]
async fn positions_lost_in_a_power_failure_are_not_reused() {
    let folder = tempfile::tempdir().unwrap();
    let [before, after] = ["before", "after"].map(|name| folder.path().join(name));
    let store = open(&before);
    append(&store).await;
    let on_disk = store.snapshot().await.unwrap().unwrap();
    let lost = append(&store).await;
    copy_key(&before, &after);
    std::fs::rename(on_disk.folder(), after.join("db")).unwrap();
    assert!(append(&open(&after)).await > lost);
}

#[tokio::test]
async fn named_entries_are_encrypted_and_survive_key_rotation() {
    let folder = tempfile::tempdir().unwrap();
    let positions = populate(&open(folder.path())).await;
    for file in std::fs::read_dir(folder.path().join("db")).unwrap() {
        let bytes = std::fs::read(file.unwrap().path()).unwrap();
        assert!(!bytes.windows(6).any(|part| part == b"s3cret"));
    }
    crate::rotate_key(folder.path(), None, None).unwrap();
    assert_populated(&open(folder.path()), positions).await;
}

/// Release 0.1.0 wrote format 2 without the feed's column family and counters.
#[tokio::test]
async fn adds_the_feed_to_an_older_store() {
    let folder = tempfile::tempdir().unwrap();
    append(&open(folder.path())).await;
    let path = folder.path().join("db");
    let mut db = rocksdb::DB::open_cf(&rocksdb::Options::default(), path, keys::ALL).unwrap();
    db.drop_cf(keys::FEED).unwrap();
    let control = family(&db, keys::CONTROL).unwrap();
    db.delete_range_cf(control, "feed-", "feed.").unwrap();
    drop(db);

    let store = open(folder.path());
    assert_eq!(read(&store, 0).await, (Vec::new(), false));
    let positions = populate(&store).await;
    assert_populated(&store, positions).await;
    let transitions = store.transitions(&"docs".parse().unwrap(), 9).await;
    assert_eq!(transitions.unwrap().len(), 3);
}

#[tokio::test]
async fn corruption_is_a_permanent_error() {
    let folder = tempfile::tempdir().unwrap();
    let store = open(folder.path());
    populate(&store).await;
    let entries = family(&store.db, keys::ENTRIES).unwrap();
    let key = keys::entry(OUTBOX, "1");
    store.db.put_cf(entries, key, b"garbage").unwrap();
    let error = store.read_entry(OUTBOX, "1").await.unwrap_err();
    assert!(!error.is_retryable(), "{error}");

    // Flip a byte in the first data block of the feed's table file, for RocksDB to detect.
    let feed = family(&store.db, keys::FEED).unwrap();
    store.db.flush_cf(feed).unwrap();
    let files = store.db.live_files().unwrap();
    let file = files.iter().find(|f| f.column_family_name == keys::FEED);
    let name = file.unwrap().name.trim_start_matches('/');
    let path = folder.path().join("db").join(name);
    drop(store);
    let mut bytes = std::fs::read(&path).unwrap();
    bytes[4] ^= 0xff;
    std::fs::write(&path, bytes).unwrap();
    let error = open(folder.path()).feed(0, 9).await.unwrap_err();
    assert!(error.to_string().contains("Corruption"), "{error}");
    assert!(!error.is_retryable(), "{error}");
}
