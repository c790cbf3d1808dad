use super::*;
use crate::open::open_database;
use crate::{Durability, Options, RocksStore};
use model::{MonitorDefinition, MonitorId};
use store::Store as _;

fn options() -> Options {
    Options {
        durability: Durability::Process,
        seed: 7,
        secrets_key: None,
    }
}

fn copy(from: &Path, to: &Path) {
    for file in std::fs::read_dir(from).unwrap() {
        let file = file.unwrap();
        std::fs::copy(file.path(), to.join(file.file_name())).unwrap();
    }
}

/// Agents and pipelines remember numbers that the lost store issued after the backup.
#[tokio::test]
async fn restored_store_reuses_no_generation_or_epoch() {
    let folder = tempfile::tempdir().unwrap();
    let (lost, new) = (folder.path().join("lost"), folder.path().join("new"));
    let store = RocksStore::open(&lost, &options()).unwrap();
    let docs: MonitorId = "docs".parse().unwrap();
    let spec = |url: &str| MonitorDefinition::new(url.parse().unwrap());
    let backed_up = store.put_monitor(&docs, spec("https://a/")).await.unwrap();
    let epoch = store.spool_epoch("eu-1", 0).await.unwrap();
    for kind in [Kind::Token, Kind::Agent] {
        let entry = store.replace(kind, "x", None, Some(vec![1]));
        assert!(entry.await.unwrap());
    }
    let snapshot = store.snapshot().await.unwrap().unwrap();
    // Later writes are not in the snapshot, even though it has not been read yet.
    let last = store.put_monitor(&docs, spec("https://b/")).await.unwrap();
    let last_epoch = store.spool_epoch("eu-2", 0).await.unwrap();

    std::fs::create_dir(&new).unwrap();
    std::fs::copy(own_key(&lost), own_key(&new)).unwrap();
    let staging = restoring(&new, snapshot.key_id(), None).unwrap();
    copy(snapshot.folder(), &staging);
    let snapshot_dir = snapshot.folder().to_owned();
    drop(snapshot);
    assert!(
        !snapshot_dir.exists(),
        "dropping a snapshot deletes its files"
    );
    restored(&new, 7, None).unwrap();

    let store = RocksStore::open(&new, &options()).unwrap();
    assert_eq!(store.monitor(&docs).await.unwrap(), Some(backed_up.monitor));
    assert_eq!(store.spool_epoch("eu-1", epoch).await.unwrap(), epoch);
    // An epoch that was issued after the backup is neither accepted nor issued again.
    let next = store.spool_epoch("eu-2", last_epoch).await.unwrap();
    assert!(next > last_epoch);
    let again = store.put_monitor(&docs, spec("https://c/")).await.unwrap();
    assert!(again.monitor.generation > last.monitor.generation);
    // Tokens are deleted because they may have been used since. Enrolled agents remain.
    assert_eq!(store.entry(Kind::Token, "x").await.unwrap(), None);
    assert_eq!(store.entry(Kind::Agent, "x").await.unwrap(), Some(vec![1]));
    let error = restoring(&new, "", None).unwrap_err();
    assert!(matches!(error, OpenError::Taken(_)), "{error}");
}

#[tokio::test]
async fn restored_store_issues_higher_fencing_tokens() {
    let folder = tempfile::tempdir().unwrap();
    let store = RocksStore::open(folder.path(), &options()).unwrap();
    let before = store.take_shard(3).await.unwrap();
    drop(store);
    let db = open_database(folder.path()).unwrap();
    advance_counters(&db, 7).unwrap();
    drop(db);
    let store = RocksStore::open(folder.path(), &options()).unwrap();
    assert!(store.take_shard(3).await.unwrap() > before + 1_000_000);
}

#[tokio::test]
async fn restore_requires_the_key_of_the_backup() {
    let folder = tempfile::tempdir().unwrap();
    let new = folder.path().join("new");
    let error = restoring(&new, "0011223344556677", None).unwrap_err();
    assert!(error.to_string().contains("secrets.key: No such file"));
    std::fs::create_dir(&new).unwrap();
    Key::open_or_create(&own_key(&new)).unwrap();
    let error = restoring(&new, "0011223344556677", None).unwrap_err();
    let expected = "is encrypted with another key: it needs key 0011223344556677";
    assert!(error.to_string().contains(expected), "{error}");
    assert!(!new.join("restoring").exists());
}

#[tokio::test]
async fn backup_tag_verifies_only_with_the_same_key_and_text() {
    let folder = tempfile::tempdir().unwrap();
    let [one, other] = ["one", "other"].map(|name| folder.path().join(name));
    let store = RocksStore::open(&one, &options()).unwrap();
    RocksStore::open(&other, &options()).unwrap();
    let snapshot = store.snapshot().await.unwrap().unwrap();
    let seal = snapshot.seal(b"all files").unwrap();
    let vouches =
        |folder: &Path, text: &[u8], seal: &[u8]| vouches(folder, None, text, seal).unwrap();
    assert!(vouches(&one, b"all files", &seal));
    assert!(!vouches(&one, b"all but one", &seal));
    assert!(!vouches(&other, b"all files", &seal));
    assert!(!vouches(&one, b"all files", b""));
}

#[tokio::test]
async fn opening_deletes_stale_snapshots() {
    let folder = tempfile::tempdir().unwrap();
    let store = RocksStore::open(folder.path(), &options()).unwrap();
    let snapshot = store.snapshot().await.unwrap().unwrap();
    let snapshot_dir = snapshot.folder().to_owned();
    std::mem::forget(snapshot);
    drop(store);
    assert!(snapshot_dir.join("CURRENT").exists());
    RocksStore::open(folder.path(), &options()).unwrap();
    assert!(!snapshot_dir.exists());
}
