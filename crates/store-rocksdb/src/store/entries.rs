//! Reads entries and changes them in transactions.

use std::ops::Bound;

use rocksdb::{Direction, IteratorMode, WriteBatch};
use store::{Collection, CommitOutcome, Kind, StoreError, Transaction};

use super::RocksStore;
use crate::control::{Control, cached_kind, decrypt_entry, family};
use crate::error::{corrupt, db_error};
use crate::keys;
use crate::syncer::SyncMode;

/// Returns when writes to a collection are synced, with either durability.
///
/// A power failure must not lose an identity or token that was already issued, or the effects of a
/// feed consumer. The exceptions are:
/// - Assignments can be recomputed, and there is one for every monitor.
/// - The marker of a file-managed monitor is written with the monitor, so it is never lost alone.
/// - A tool list can be fetched again, and a trace only supplements a verdict.
/// - The audit log is synced with the evidence. Otherwise each API change would sync twice.
/// - A collection whose name ends in `-unsynced` is rewritten every few seconds.
fn sync_mode(collection: Collection) -> SyncMode {
    match collection {
        Collection::Builtin(
            Kind::Assignment | Kind::Managed | Kind::Surface | Kind::Trace | Kind::Audit,
        ) => SyncMode::Periodic,
        Collection::Named(name) if name.as_str().ends_with("-unsynced") => SyncMode::Never,
        Collection::Builtin(_) | Collection::Named(_) => SyncMode::Immediate,
    }
}

impl RocksStore {
    /// Implements [`store::Store::read_entry`].
    pub(super) fn get_intact_entry(
        &self,
        collection: Collection,
        id: &str,
    ) -> Result<Option<Vec<u8>>, StoreError> {
        let value = self.get_entry(collection, id)?;
        if value.as_ref().is_some_and(Vec::is_empty) {
            let key = keys::entry(collection, id);
            let encrypted = self.db.get_cf(family(&self.db, keys::ENTRIES)?, &key);
            if let Some(encrypted) = encrypted.map_err(db_error)? {
                self.keyring
                    .open(&key, &encrypted)
                    .map_err(|_| corrupt("an entry"))?;
            }
        }
        Ok(value)
    }

    /// Returns the value of an entry, which is empty if it is corrupt.
    pub(super) fn get_entry(
        &self,
        collection: Collection,
        id: &str,
    ) -> Result<Option<Vec<u8>>, StoreError> {
        match cached_kind(collection) {
            Some(kind) => Ok(self.control().entries.get(&(kind, id.to_owned())).cloned()),
            None => self.get_entry_from_disk(collection, id),
        }
    }

    pub(super) fn get_entry_from_disk(
        &self,
        collection: Collection,
        id: &str,
    ) -> Result<Option<Vec<u8>>, StoreError> {
        let key = keys::entry(collection, id);
        let encrypted = self.db.get_cf(family(&self.db, keys::ENTRIES)?, &key);
        let encrypted = encrypted.map_err(db_error)?;
        Ok(encrypted.map(|encrypted| decrypt_entry(&self.keyring, &key, &encrypted)))
    }

    /// Implements [`store::Store::entries_page`].
    pub(super) fn scan_entries(
        &self,
        collection: Collection,
        prefix: &str,
        after: Option<&str>,
        limit: usize,
    ) -> Result<Vec<(String, Vec<u8>)>, StoreError> {
        // The lowest string above `after` is `after` followed by a zero byte.
        let first_id = match after {
            Some(after) if after >= prefix => format!("{after}\0"),
            Some(_) | None => prefix.to_owned(),
        };
        if let Some(kind) = cached_kind(collection) {
            let control = self.control();
            let range = (Bound::Included((kind, first_id)), Bound::Unbounded);
            let page = control
                .entries
                .range(range)
                .take_while(|((found, id), _)| *found == kind && id.starts_with(prefix))
                .take(limit)
                .map(|((_, id), value)| (id.clone(), value.clone()));
            return Ok(page.collect());
        }
        let key_prefix = keys::entry(collection, prefix);
        let id_offset = key_prefix.len() - prefix.len();
        let start = keys::entry(collection, &first_id);
        let start = IteratorMode::From(&start, Direction::Forward);
        let rows = self.db.iterator_cf(family(&self.db, keys::ENTRIES)?, start);
        let mut page = Vec::new();
        for row in rows.take(limit) {
            let (key, encrypted) = row.map_err(db_error)?;
            if !key.starts_with(&key_prefix) {
                break;
            }
            let id = String::from_utf8(key[id_offset..].to_vec());
            let id = id.map_err(|_| corrupt("the key of an entry"))?;
            page.push((id, decrypt_entry(&self.keyring, &key, &encrypted)));
        }
        Ok(page)
    }

    /// Implements [`store::Store::commit`].
    pub(super) async fn apply(
        &self,
        transaction: Transaction,
    ) -> Result<CommitOutcome, StoreError> {
        let guard = self.lock_writes().await;
        if let Some(conflict) = self.find_conflict(&transaction)? {
            return Ok(conflict);
        }
        let (batch, sync, update_cache) = self.prepare(transaction).await?;
        self.write_with_sync(guard, batch, sync, update_cache)
            .await?;
        Ok(CommitOutcome::Committed)
    }

    /// Returns the batch of a transaction, when it must be synced, and its change to the cache.
    /// The caller must hold the write lock.
    pub(super) async fn prepare(
        &self,
        transaction: Transaction,
    ) -> Result<
        (
            WriteBatch,
            SyncMode,
            impl FnOnce(&mut Control) + Send + use<>,
        ),
        StoreError,
    > {
        let (mut batch, feed) = match transaction.cursor {
            Some(advance) => {
                let prepared = self.prepare_cursor(advance.consumer, Some(advance.to));
                let (batch, feed) = prepared.await?;
                (batch, Some(feed))
            }
            None => (WriteBatch::default(), None),
        };
        let writes = transaction.writes;
        let entries = family(&self.db, keys::ENTRIES)?;
        for write in &writes {
            let key = keys::entry(write.collection, &write.id);
            match &write.value {
                Some(value) => {
                    let encrypted = self.keyring.seal(&key, value);
                    batch.put_cf(entries, &key, encrypted.map_err(StoreError::retryable)?);
                }
                None => batch.delete_cf(entries, &key),
            }
        }
        let modes = writes.iter().map(|write| sync_mode(write.collection));
        let sync = modes.max().unwrap_or(SyncMode::Periodic);
        let update_cache = move |control: &mut Control| {
            for write in writes {
                let Some(kind) = cached_kind(write.collection) else {
                    continue;
                };
                match write.value {
                    Some(value) => control.entries.insert((kind, write.id), value),
                    None => control.entries.remove(&(kind, write.id)),
                };
            }
            if let Some(feed) = feed {
                control.feed = feed;
            }
        };
        Ok((batch, sync, update_cache))
    }

    /// Checks a transaction's fence, cursor and preconditions. The caller must hold the write lock.
    pub(super) fn find_conflict(
        &self,
        transaction: &Transaction,
    ) -> Result<Option<CommitOutcome>, StoreError> {
        if let Some((shard, fence)) = transaction.fence {
            self.control().check_fence(shard, fence)?;
        }
        if let Some(advance) = &transaction.cursor {
            let control = self.control();
            let current = control.feed.cursors.get(&advance.consumer).copied();
            if let Some(conflict) = advance.check(current, control.feed.head)? {
                return Ok(Some(conflict));
            }
        }
        for expected in &transaction.preconditions {
            if self.get_entry(expected.collection, &expected.id)? != expected.value {
                return Ok(Some(expected.conflict()));
            }
        }
        Ok(None)
    }
}
