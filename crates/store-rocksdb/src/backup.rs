//! Takes snapshots of a running store, and restores a store from one.

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use rocksdb::checkpoint::Checkpoint;
use rocksdb::{DB, WriteBatch};
use store::{Collection, Kind, SESSIONS, Snapshot, StoreError};
use vault::{Key, Keyring};

use crate::control::{counter, family, key_id, scan_prefix, write_batch};
use crate::damage::DamagedLog;
use crate::error::db_error;
use crate::keys;
use crate::open::{OpenError, checked_format, create_private_dir, flush, open_staged};
use crate::sealing::own_key;

/// How far counters jump on a restore. This exceeds the number of values that a store can issue
/// between its last backup and its loss.
const RESTORE_COUNTER_JUMP: u64 = 1 << 32;
/// How far the count of starts jumps on a restore, for the same reason.
const RESTORE_STARTS_JUMP: u64 = 1 << 12;

/// Returns the directory for snapshots. It is next to the database, so files can be hard-linked.
fn snapshots(folder: &Path) -> PathBuf {
    folder.join("snapshots")
}

/// Deletes the snapshots that a killed process left behind.
pub(crate) fn delete_stale_snapshots(folder: &Path) -> std::io::Result<()> {
    let snapshots = snapshots(folder);
    if snapshots.exists() {
        std::fs::remove_dir_all(snapshots)?;
    }
    Ok(())
}

/// Creates a snapshot of the database.
pub(crate) async fn snapshot(
    folder: &Path,
    db: &Arc<DB>,
    key: &Arc<Keyring>,
) -> Result<Option<Snapshot>, StoreError> {
    static NEXT_SNAPSHOT: AtomicU64 = AtomicU64::new(0);
    let number = NEXT_SNAPSHOT.fetch_add(1, Ordering::Relaxed);
    let (snapshots, db, key) = (snapshots(folder), Arc::clone(db), Arc::clone(key));
    // This blocks, because a checkpoint first flushes the memtables to disk.
    let created = tokio::task::spawn_blocking(move || -> Result<_, StoreError> {
        std::fs::create_dir_all(&snapshots).map_err(StoreError::retryable)?;
        let key_id = key.id().to_string();
        let seal = move |text: &[u8]| {
            let sealed = key.seal(&backup_context(text), b"");
            sealed.map_err(StoreError::retryable)
        };
        let snapshot = Snapshot::new(snapshots.join(number.to_string()), key_id, seal);
        let checkpoint = Checkpoint::new(&*db).map_err(db_error)?;
        checkpoint
            .create_checkpoint(snapshot.folder())
            .map_err(db_error)?;
        Ok(Some(snapshot))
    });
    created.await.map_err(|_| StoreError::Closed)?
}

/// Returns the encryption context that authenticates `text`. No database key has this prefix.
fn backup_context(text: &[u8]) -> Vec<u8> {
    [b"parallax backup ", text].concat()
}

/// Returns `true` if `seal` is a tag that [`Snapshot::seal`] produced for `text` with the master
/// key of the restore directory `folder`. `secrets_key` is as in [`crate::Options`].
///
/// # Errors
/// Fails if the key cannot be loaded.
pub fn vouches(
    folder: &Path,
    secrets_key: Option<&Path>,
    text: &[u8],
    seal: &[u8],
) -> Result<bool, OpenError> {
    let key = Keyring::new(load_key(folder, secrets_key)?);
    Ok(key.open(&backup_context(text), seal).is_ok())
}

/// Starts a restore into `folder`. Returns an empty staging directory: put the snapshot's files
/// there and then call [`restored`]. `key_id` is the ID of the snapshot's master key, and
/// `secrets_key` is as in [`crate::Options`].
///
/// # Errors
/// Fails if `folder` already contains a store or is not writable, or if the key is missing or
/// wrong.
pub fn restoring(
    folder: &Path,
    key_id: &str,
    secrets_key: Option<&Path>,
) -> Result<PathBuf, OpenError> {
    if folder.join("db").exists() {
        return Err(OpenError::Taken(folder.to_owned()));
    }
    let key = load_key(folder, secrets_key)?;
    if key.id().to_string() != key_id {
        return Err(OpenError::OtherKey {
            path: folder.to_owned(),
            given: key.id(),
            needed: model::text::line(key_id, 2 * key.id().as_bytes().len()),
        });
    }
    let staging = folder.join("restoring").join("db");
    let fresh = create_private_dir(folder).and_then(|()| {
        if staging.exists() {
            std::fs::remove_dir_all(&staging)?;
        }
        create_private_dir(&staging)
    });
    fresh.map_err(|error| OpenError::io(folder, &error))?;
    Ok(staging)
}

/// Completes a restore by moving the files from the staging directory of [`restoring`] into place.
///
/// Agents and pipelines remember numbers that the lost store issued after the backup, so all
/// counters jump ahead. `seed` is as in [`crate::Options`]. Enrolment tokens, pending invitations and
/// web sessions are deleted, because they may have been used or ended since the backup.
///
/// # Errors
/// Fails if the files are not a store that this release supports, or if the key is wrong. `folder`
/// then still contains no store.
pub fn restored(folder: &Path, seed: u64, secrets_key: Option<&Path>) -> Result<(), OpenError> {
    let staging = folder.join("restoring");
    // The backup replaces the store that had this damage.
    let replaced = DamagedLog::unresolved(folder).map_err(|error| OpenError::io(folder, &error))?;
    let db = open_staged(&staging, folder)?;
    checked_format(&staging, &db)?;
    prepare_for_reuse(folder, &db, seed, secrets_key)?;
    drop(db);
    let moved = std::fs::rename(staging.join("db"), folder.join("db"))
        .and_then(|()| std::fs::remove_dir_all(&staging))
        .and_then(|()| std::fs::File::open(folder)?.sync_all())
        .and_then(|()| replaced.iter().try_for_each(DamagedLog::resolve));
    moved.map_err(|error| OpenError::io(folder, &error))
}

/// Checks the key of an earlier copy of the store in `folder`, and changes it as [`restored`] describes.
pub(crate) fn prepare_for_reuse(
    folder: &Path,
    db: &DB,
    seed: u64,
    secrets_key: Option<&Path>,
) -> Result<(), OpenError> {
    let key = load_key(folder, secrets_key)?;
    let failed = |error: StoreError| OpenError::io(folder, &error);
    if let Some(needed) = key_id(db).map_err(failed)?.filter(|id| *id != key.id()) {
        return Err(OpenError::OtherKey {
            path: folder.to_owned(),
            given: key.id(),
            needed: needed.to_string(),
        });
    }
    advance_counters(db, seed).map_err(failed)?;
    delete_temporary_access(db, &Keyring::new(key)).map_err(failed)?;
    flush(db);
    Ok(())
}

/// Advances the counters once for each damaged log, which may have lost their last jump.
pub(crate) fn advance_counters_after_damage(
    folder: &Path,
    db: &DB,
    seed: u64,
) -> Result<(), OpenError> {
    let advance_once = |log: &DamagedLog| {
        let key = [keys::DAMAGE_PREFIX, log.name.as_bytes()].concat();
        if counter(db, &key)?.is_some() {
            return Ok(());
        }

        advance_counters(db, seed)?;
        let mut batch = WriteBatch::default();
        batch.put_cf(family(db, keys::CONTROL)?, key, seed.to_be_bytes());
        write_batch(db, batch, true)?;
        // Further damage must not undo the jump.
        flush(db);
        Ok::<(), StoreError>(())
    };

    let logs = DamagedLog::unresolved(folder).map_err(|error| OpenError::io(folder, &error))?;
    let advanced = logs.iter().try_for_each(advance_once);
    advanced.map_err(|error| OpenError::io(folder, &error))
}

fn load_key(folder: &Path, secrets_key: Option<&Path>) -> Result<Key, OpenError> {
    let key = match secrets_key {
        Some(given) => Key::open_given(given)?,
        None => Key::open(&own_key(folder))?,
    };
    Ok(key)
}

fn advance_counters(db: &DB, seed: u64) -> Result<(), StoreError> {
    let control = family(db, keys::CONTROL)?;
    let mut batch = WriteBatch::default();
    for key in [keys::GENERATIONS, keys::SPOOL_EPOCHS] {
        let last = counter(db, key)?.unwrap_or_default();
        // Also pass the seed, in case another store with an earlier seed was used in the meantime.
        let next = last.saturating_add(RESTORE_COUNTER_JUMP).max(seed);
        batch.put_cf(control, key, next.to_be_bytes());
    }
    // Applying the jump after the seed gives different positions to two restores of one backup.
    let last_position = counter(db, keys::FEED_LAST_ISSUED)?.unwrap_or_default();
    let last_position = last_position.max(seed).saturating_add(RESTORE_COUNTER_JUMP);
    batch.put_cf(control, keys::FEED_LAST_ISSUED, last_position.to_be_bytes());
    let starts = counter(db, keys::STARTS)?.unwrap_or_default() + RESTORE_STARTS_JUMP;
    batch.put_cf(control, keys::STARTS, starts.to_be_bytes());
    for (fence, _) in scan_prefix(db, keys::CONTROL, keys::FENCE_PREFIX)? {
        let last = counter(db, &fence)?.unwrap_or_default();
        batch.put_cf(
            control,
            &fence,
            last.saturating_add(RESTORE_COUNTER_JUMP).to_be_bytes(),
        );
    }
    write_batch(db, batch, true)
}

/// Deletes enrolment tokens, web sessions and the API keys that are still invitations.
fn delete_temporary_access(db: &DB, keyring: &Keyring) -> Result<(), StoreError> {
    let entries = family(db, keys::ENTRIES)?;
    let rows =
        |collection: Collection| scan_prefix(db, keys::ENTRIES, &keys::entry(collection, ""));
    let mut batch = WriteBatch::default();
    for (key, _) in [rows(Kind::Token.into())?, rows(SESSIONS)?].concat() {
        batch.delete_cf(entries, key);
    }
    for (key, sealed) in rows(Kind::ApiKey.into())? {
        // Format 1 is encrypted in another way, but has no invitations.
        let plain = keyring.open(&key, &sealed).unwrap_or_default();
        let record: serde_json::Value = serde_json::from_slice(&plain).unwrap_or_default();
        if record["invitation"].is_object() {
            batch.delete_cf(entries, key);
        }
    }
    write_batch(db, batch, true)
}

#[cfg(test)]
mod tests;
