//! Agents' spools: their epochs, metadata and applied sequence numbers.

use std::sync::Arc;

use rocksdb::{DB, WriteBatch};
use store::StoreError;

use super::RocksStore;
use crate::control::{Control, family, scan_prefix};
use crate::error::db_error;
use crate::keys;

/// Number of earlier spools that are retained per agent. An agent without a working disk gets a new
/// spool on every start, and those must not quickly evict the spool on its failed disk.
pub(super) const MAX_SPOOLS: usize = 64;

/// Returns `claimed` if that epoch was issued to this agent, and otherwise issues a new one.
pub(super) async fn epoch(
    store: &RocksStore,
    agent: &str,
    claimed: u64,
) -> Result<u64, StoreError> {
    // This can wait for a full disk, so it holds no lock.
    if mark(store, agent, claimed)?.is_none() && !surplus(store, agent)?[0].is_empty() {
        store.end_segment().await?;
    }
    let guard = store.lock_writes().await;
    if mark(store, agent, claimed)?.is_some() {
        return Ok(claimed);
    }
    let exclusive = Arc::clone(&store.spool_lock).write_owned().await;
    let epoch = store.control().last_spool_epoch + 1;
    let mut batch = prune(store, agent)?;
    let spools = family(&store.db, keys::SPOOLS)?;
    batch.put_cf(spools, keys::spool(agent, epoch), []);
    let counters = family(&store.db, keys::CONTROL)?;
    batch.put_cf(counters, keys::SPOOL_EPOCHS, epoch.to_be_bytes());
    let update_cache = move |control: &mut Control| {
        control.last_spool_epoch = epoch;
        drop(exclusive);
    };
    let sync = store.durability.acknowledged_write();
    store
        .write_with_sync(guard, batch, sync, update_cache)
        .await?;
    Ok(epoch)
}

/// Returns a spool's metadata, or `None` if the spool is unknown.
pub(super) fn mark(
    store: &RocksStore,
    agent: &str,
    epoch: u64,
) -> Result<Option<Vec<u8>>, StoreError> {
    let spools = family(&store.db, keys::SPOOLS)?;
    let mark = store.db.get_cf(spools, keys::spool(agent, epoch));
    mark.map_err(db_error)
}

/// Stores the metadata of a known spool. Every stream from an agent does this before its records
/// are accepted, so it bypasses the write lock, and concurrent calls can share one sync.
pub(super) async fn set_mark(
    store: &RocksStore,
    agent: &str,
    epoch: u64,
    new: Vec<u8>,
) -> Result<(), StoreError> {
    // Held until the write completes, so that the spool cannot be deleted after the check.
    let shared = Arc::clone(&store.spool_lock).read_owned().await;
    if mark(store, agent, epoch)?.is_none() {
        return Ok(());
    }
    let mut batch = WriteBatch::default();
    let spools = family(&store.db, keys::SPOOLS)?;
    batch.put_cf(spools, keys::spool(agent, epoch), new);
    let write = store.batch_writer(store.durability.acknowledged_write());
    let change = move |db: &DB| -> Result<(), StoreError> {
        write(db, batch)?;
        drop(shared);
        Ok(())
    };
    store.run_blocking(change).await
}

/// Returns the keys of all but an agent's newest [`MAX_SPOOLS`] spools: those in the journal, and the
/// others. Only the others can be deleted, because the journal would restore its rows.
fn surplus(store: &RocksStore, agent: &str) -> Result<[Vec<Vec<u8>>; 2], StoreError> {
    let known = scan_prefix(&store.db, keys::SPOOLS, &keys::scoped(agent, &[]))?;
    let old = known
        .into_iter()
        .rev()
        .skip(MAX_SPOOLS)
        .map(|(spool, _)| spool);
    Ok(old
        .partition(|spool| store.journal.read().has_spool(spool))
        .into())
}

/// Returns the deletion of an agent's surplus spools.
fn prune(store: &RocksStore, agent: &str) -> Result<WriteBatch, StoreError> {
    let [_, old] = surplus(store, agent)?;
    let spools = family(&store.db, keys::SPOOLS)?;
    let applied = family(&store.db, keys::APPLIED)?;
    let mut batch = WriteBatch::default();
    for spool in &old {
        batch.delete_cf(spools, spool);
        let mut end = spool.clone();
        end.extend([0xff; 3]);
        batch.delete_range_cf(applied, spool, &end);
    }
    Ok(batch)
}
