use store::Store as _;
use tempfile::TempDir;

use super::*;
use crate::control::family;
use crate::{Durability, Options, RocksStore, keys};

const OPTIONS: Options = Options {
    durability: Durability::Process,
    seed: 7,
    secrets_key: None,
};

/// Adds a monitor, and returns the names and generations of all monitors.
async fn add(folder: &Path, name: &str) -> Vec<(String, u64)> {
    let store = RocksStore::open(folder, &OPTIONS).unwrap();
    let spec = serde_json::from_str(r#"{"url":"https://a/mcp"}"#).unwrap();
    store
        .put_monitor(&name.parse().unwrap(), spec)
        .await
        .unwrap();
    let monitors = store.monitors().await.unwrap().into_iter();
    monitors
        .map(|monitor| (monitor.id.to_string(), monitor.generation))
        .collect()
}

/// Returns a store of format 2, which has no journal, with the monitor `a`.
async fn old_store() -> TempDir {
    let folder = tempfile::tempdir().unwrap();
    add(folder.path(), "a").await;
    let mut db = open_unchanged(folder.path()).unwrap();
    db.drop_cf(keys::JOURNAL).unwrap();
    let control = family(&db, keys::CONTROL).unwrap();
    db.put_cf(control, keys::FORMAT, 2_u64.to_be_bytes())
        .unwrap();
    folder
}

#[track_caller]
fn assert_is_old(folder: &Path) {
    let db = open_unchanged(folder).unwrap();
    assert_eq!(checked_format(folder, &db).unwrap(), 2);
    assert!(db.cf_handle(keys::JOURNAL).is_none());
}

#[tokio::test]
async fn an_upgrade_is_undone_only_when_the_store_is_closed() {
    let folder = old_store().await;
    let upgrade = Upgrade::begin(folder.path()).unwrap().unwrap();
    let store = RocksStore::open(folder.path(), &OPTIONS).unwrap();
    assert!(matches!(upgrade.undo(), Err(OpenError::InUse(_))));
    assert!(matches!(
        downgrade(folder.path(), 0, None),
        Err(OpenError::InUse(_))
    ));

    drop(store);
    upgrade.undo().unwrap();
    assert_is_old(folder.path());
    assert_eq!(add(folder.path(), "b").await.len(), 2);
}

#[tokio::test]
async fn a_downgrade_reuses_no_generation_even_if_it_was_interrupted() {
    for is_interrupted in [false, true] {
        let folder = old_store().await;
        let folder = folder.path();
        Upgrade::begin(folder).unwrap().unwrap();
        let upgraded = add(folder, "b").await;
        assert!(Upgrade::begin(folder).unwrap().is_none());
        if is_interrupted {
            std::fs::rename(folder.join("db"), folder.join(REPLACED)).unwrap();
            assert!(Upgrade::begin(folder).is_err());
        }

        let done = downgrade(folder, 0, None).unwrap();
        Upgrade::begin(folder).unwrap().unwrap().undo().unwrap();
        assert!(done.replaced.join("CURRENT").exists());
        assert_is_old(folder);
        let downgraded = add(folder, "c").await;
        assert_eq!((&downgraded[0], &*downgraded[1].0), (&upgraded[0], "c"));
        assert!(downgraded[1].1 > upgraded[1].1);
    }
}

#[tokio::test]
async fn the_checkpoint_expires_after_a_week() {
    let folder = old_store().await;
    let checkpoint = Upgrade::begin(folder.path()).unwrap().unwrap().checkpoint();
    let taken_at = modified(&checkpoint).unwrap();
    for (hours, exists) in [(167, true), (168, false)] {
        expire_checkpoint(folder.path(), taken_at + Duration::from_secs(hours * 3600)).unwrap();
        assert_eq!(checkpoint.exists(), exists);
    }
}

#[tokio::test]
async fn a_key_rotation_deletes_the_checkpoint_and_keeps_the_format() {
    let folder = old_store().await;
    let checkpoint = Upgrade::begin(folder.path()).unwrap().unwrap().checkpoint();
    crate::rotate_key(folder.path(), None, None).unwrap();
    assert!(!checkpoint.exists());
    assert_is_old(folder.path());
}
