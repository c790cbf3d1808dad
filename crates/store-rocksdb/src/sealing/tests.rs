use super::*;
use crate::open::{DOWNGRADE_HINT, FORMAT, open_database};
use crate::{Durability, Options, RocksStore};
use model::{MonitorDefinition, MonitorId};
use std::os::unix::fs::PermissionsExt as _;
use store::{Kind, Store as _};

fn options(secrets_key: Option<&Path>) -> Options {
    Options {
        durability: Durability::Process,
        seed: 7,
        secrets_key: secrets_key.map(Path::to_owned),
    }
}

fn spec() -> MonitorDefinition {
    let spec = r#"{"url":"https://a/mcp","headers":{"x-key":"s3cret"}}"#;
    serde_json::from_str(spec).unwrap()
}

/// Creates a store with values in each encrypted column family.
async fn populate(folder: &Path, key: Option<&Path>) {
    let store = RocksStore::open(folder, &options(key)).unwrap();
    for name in ["docs", "shop"] {
        let id: MonitorId = name.parse().unwrap();
        store.put_monitor(&id, spec()).await.unwrap();
        let surface = store.replace(Kind::Surface, name, None, Some(vec![1; 100]));
        assert!(surface.await.unwrap());
    }
}

async fn assert_intact(folder: &Path, key: Option<&Path>) {
    let store = RocksStore::open(folder, &options(key)).unwrap();
    for name in ["docs", "shop"] {
        let stored = store.monitor(&name.parse().unwrap()).await.unwrap();
        assert_eq!(stored.unwrap().spec, spec());
        let surface = store.entry(Kind::Surface, name).await.unwrap();
        assert_eq!(surface, Some(vec![1; 100]));
    }
}

/// Returns the keys and ciphertexts of all encrypted values.
fn encrypted_rows(folder: &Path) -> Vec<(Vec<u8>, Vec<u8>)> {
    let db = open_database(folder).unwrap();
    let rows = ENCRYPTED_FAMILIES.map(|name| {
        let rows = db.iterator_cf(family(&db, name).unwrap(), IteratorMode::Start);
        rows.map(|row| row.unwrap())
            .map(|(key, value)| (key.into_vec(), value.into_vec()))
            .collect::<Vec<_>>()
    });
    rows.concat()
}

/// Returns `true` if any database file contains these bytes.
fn is_in_files(folder: &Path, bytes: &[u8]) -> bool {
    let mut files = std::fs::read_dir(folder.join("db")).unwrap();
    files.any(|file| {
        let file = std::fs::read(file.unwrap().path()).unwrap();
        file.windows(bytes.len()).any(|part| part == bytes)
    })
}

fn key_file(folder: &Path, name: &str) -> PathBuf {
    let path = folder.join(name);
    Key::open_or_create(&path).unwrap();
    std::fs::set_permissions(&path, std::fs::Permissions::from_mode(0o440)).unwrap();
    path
}

#[tokio::test]
async fn old_key_decrypts_nothing_after_rotation() {
    let folder = tempfile::tempdir().unwrap();
    let folder = folder.path();
    populate(folder, None).await;
    let old = Keyring::new(Key::open(&own_key(folder)).unwrap());
    let before = encrypted_rows(folder);
    assert_eq!(before.len(), 4);
    // A wrapped data key is incompressible, so it appears verbatim in the files.
    let wrapped = |value: &[u8]| value[8..60].to_vec();
    assert!(
        before
            .iter()
            .all(|(key, value)| old.open(key, value).is_ok())
    );
    assert!(
        before
            .iter()
            .all(|(_, value)| is_in_files(folder, &wrapped(value)))
    );

    let id = rotate_key(folder, None, None).unwrap();
    assert_eq!(Key::open(&own_key(folder)).unwrap().id(), id);
    assert!(!next_key(folder).exists());
    assert_intact(folder, None).await;
    let after = encrypted_rows(folder);
    assert_eq!(after.len(), 4);
    assert!(
        after
            .iter()
            .all(|(key, value)| old.open(key, value).is_err())
    );
    assert!(
        !before
            .iter()
            .any(|(_, value)| is_in_files(folder, &wrapped(value)))
    );
}

/// A rotation that was killed after re-encrypting some values is completed by the next rotation or
/// start.
#[tokio::test]
async fn interrupted_rotation_resumes() {
    for is_called_again in [false, true] {
        let folder = tempfile::tempdir().unwrap();
        let folder = folder.path();
        populate(folder, None).await;
        let old = Keyring::new(Key::open(&own_key(folder)).unwrap());
        let next = Keyring::new(Key::open_or_create(&next_key(folder)).unwrap());
        let db = open_database(folder).unwrap();
        let monitors = family(&db, keys::MONITORS).unwrap();
        let value = db.get_cf(monitors, "docs").unwrap().unwrap();
        let value = next.seal(b"docs", &old.open(b"docs", &value).unwrap());
        db.put_cf(monitors, "docs", value.unwrap()).unwrap();
        db.delete_cf(family(&db, keys::CONTROL).unwrap(), keys::KEY_ID)
            .unwrap();
        drop(db);

        if is_called_again {
            assert_eq!(rotate_key(folder, None, None).unwrap(), next.id());
        }
        assert_intact(folder, None).await;
        assert_eq!(Key::open(&own_key(folder)).unwrap().id(), next.id());
        let rows = encrypted_rows(folder);
        assert!(
            rows.iter()
                .all(|(key, value)| next.open(key, value).is_ok())
        );
    }
}

/// Rotates from the store's own key to an external key, and then to another external key.
#[tokio::test]
async fn rotates_externally_managed_keys() {
    let folder = tempfile::tempdir().unwrap();
    let data = folder.path().join("data");
    populate(&data, None).await;
    let (a, b) = (key_file(folder.path(), "a"), key_file(folder.path(), "b"));
    for _ in 0..2 {
        // Repeating it is safe, which matters because an interrupted run's progress is unknown.
        rotate_key(&data, None, Some(&a)).unwrap();
        assert!(!own_key(&data).exists());
        assert_intact(&data, Some(&a)).await;
    }
    let open_error = |key: Option<&Path>| {
        let error = RocksStore::open(&data, &options(key)).unwrap_err();
        error.to_string()
    };
    assert!(open_error(Some(&b)).contains("is encrypted with another key"));
    assert!(open_error(None).contains("secrets.key: No such file"));
    let error = rotate_key(&data, Some(&a), None).unwrap_err();
    assert!(error.to_string().starts_with("new-key-file: required with"));
    rotate_key(&data, Some(&a), Some(&b)).unwrap();
    assert_intact(&data, Some(&b)).await;
    assert!(open_error(Some(&a)).contains("is encrypted with another key"));
    let nowhere = rotate_key(folder.path(), None, None).unwrap_err();
    assert!(matches!(nowhere, OpenError::Missing(_)), "{nowhere}");
}

/// The fixture was written by the last release with format 1. It has two monitors with secrets, and
/// an entry of most kinds.
#[tokio::test]
async fn migrates_a_format_1_store() {
    let folder = tempfile::tempdir().unwrap();
    let folder = folder.path();
    let written = Path::new(env!("CARGO_MANIFEST_DIR")).join("fixtures/format-1");
    std::fs::create_dir(folder.join("db")).unwrap();
    for name in ["", "db"] {
        for file in std::fs::read_dir(written.join(name)).unwrap() {
            let file = file.unwrap();
            if file.file_type().unwrap().is_file() {
                let to = folder.join(name).join(file.file_name());
                std::fs::copy(file.path(), to).unwrap();
            }
        }
    }
    let private = std::fs::Permissions::from_mode(0o600);
    std::fs::set_permissions(own_key(folder), private).unwrap();
    for _ in 0..2 {
        let store = RocksStore::open(folder, &options(None)).unwrap();
        let monitors = store.monitors().await.unwrap();
        let found: Vec<_> = monitors
            .iter()
            .map(|m| {
                (
                    m.id.as_str(),
                    m.generation,
                    m.spec.headers["x-key"].expose(),
                )
            })
            .collect();
        assert_eq!(
            found,
            [("docs", 8, "s3cret docs"), ("shop", 9, "s3cret shop")]
        );
        for kind in [Kind::Authority, Kind::Agent, Kind::ApiKey, Kind::Surface] {
            let value = store.entry(kind, "one").await.unwrap();
            assert_eq!(value, Some(b"s3cret".to_vec()), "{kind:?}");
        }
        let docs = "docs".parse().unwrap();
        assert_eq!(store.ordinal(&docs, "us-1").await.unwrap(), 1);
        assert_eq!(store.spool_epoch("eu-1", 8).await.unwrap(), 8);
        assert_eq!(store.transitions(&docs, 9).await.unwrap(), [(1, vec![1])]);
        assert_eq!(store.evidence(0, None, 9).await.unwrap().len(), 1);
        assert_eq!(store.feed(0, 9).await, Ok(store::FeedPage::default()));
    }
    let ring = Keyring::new(Key::open(&own_key(folder)).unwrap());
    let rows = encrypted_rows(folder);
    assert!(
        rows.iter()
            .all(|(key, value)| ring.open(key, value).is_ok())
    );
}

#[tokio::test]
async fn rejects_data_from_a_newer_release() {
    let folder = tempfile::tempdir().unwrap();
    let folder = folder.path();
    populate(folder, None).await;
    let open_error = || {
        let error = RocksStore::open(folder, &options(None)).unwrap_err();
        error.to_string()
    };
    let db = open_database(folder).unwrap();
    let entries = family(&db, keys::ENTRIES).unwrap();
    db.put_cf(entries, [250, b'x'], b"?").unwrap();
    drop(db);
    let message = open_error();
    assert!(message.contains("does not know (250): "), "{message}");
    assert!(message.ends_with(DOWNGRADE_HINT), "{message}");
    let db = open_database(folder).unwrap();
    db.delete_cf(family(&db, keys::ENTRIES).unwrap(), [250, b'x'])
        .unwrap();
    let control = family(&db, keys::CONTROL).unwrap();
    db.put_cf(control, keys::FORMAT, (FORMAT + 1).to_be_bytes())
        .unwrap();
    drop(db);
    let message = open_error();
    let expected = format!(
        "has format {}, but this release supports only formats 1 to {FORMAT}",
        FORMAT + 1
    );
    assert!(message.contains(&expected), "{message}");
    assert!(message.ends_with(DOWNGRADE_HINT), "{message}");
    let mut db = open_database(folder).unwrap();
    db.create_cf("future", &rocksdb::Options::default())
        .unwrap();
    drop(db);
    let message = open_error();
    assert!(message.contains("does not know (future): "), "{message}");
    assert!(message.ends_with(DOWNGRADE_HINT), "{message}");
}

/// Rotating to an external key deletes the store's own key file, so that cannot be the new key.
#[tokio::test]
async fn rejects_the_stores_own_key_as_the_new_key() {
    let folder = tempfile::tempdir().unwrap();
    populate(folder.path(), None).await;
    let link = folder.path().join("link");
    std::os::unix::fs::symlink(own_key(folder.path()), &link).unwrap();
    for new in [own_key(folder.path()), link] {
        let open_error = rotate_key(folder.path(), None, Some(&new)).unwrap_err();
        assert!(
            open_error.to_string().contains("is the store's own key"),
            "{open_error}"
        );
        assert_intact(folder.path(), None).await;
    }
}
