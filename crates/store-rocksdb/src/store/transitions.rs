//! Verdict transitions. They hold no secrets and are not encrypted.

use std::collections::BTreeMap;

use model::MonitorId;
use rocksdb::{DB, Direction, IteratorMode, WriteBatch};
use store::{MAX_TRANSITIONS, NewTransition, StoreError};

use super::RocksStore;
use crate::control::{Control, family};
use crate::error::{corrupt, db_error};
use crate::keys;

/// Implements [`store::Store::append_transitions`].
pub(super) async fn record(
    store: &RocksStore,
    rows: Vec<NewTransition>,
) -> Result<Vec<bool>, StoreError> {
    // The lock prevents a shard takeover or a deletion between the checks and the write. It also
    // makes feed entries visible in the order of their positions.
    let guard = store.lock_writes().await;
    let mut feed = store.control().feed.clone();
    let (db, mut batch) = (&store.db, WriteBatch::default());
    let mut written = BTreeMap::new();
    let mut accepted = Vec::with_capacity(rows.len());
    for new in rows {
        let monitor = &new.monitor;
        store.control().check_fence(monitor.lane(), new.fence)?;
        let exists = store.control().monitors.contains_key(monitor);
        let latest = written.get(monitor).copied();
        let is_next = exists && latest.map_or_else(|| last(db, monitor), Ok)? == new.expected;
        accepted.push(is_next);
        if is_next {
            let number = new.expected + 1;
            append(db, &mut batch, monitor, number, &new.row)?;
            feed.append(
                db,
                &mut batch,
                monitor,
                number,
                new.row,
                store.feed_capacity,
            )?;
            written.insert(new.monitor, number);
        }
    }
    if written.is_empty() {
        return Ok(accepted);
    }
    let update_cache = move |control: &mut Control| {
        control.feed_head.send_replace(feed.head);
        control.feed = feed;
    };
    store.write(guard, batch, update_cache).await?;
    Ok(accepted)
}

/// Returns up to `limit` transitions of a monitor, newest first.
pub(super) fn newest(
    db: &DB,
    monitor: &MonitorId,
    limit: usize,
) -> Result<Vec<(u64, Vec<u8>)>, StoreError> {
    let prefix = keys::scoped(monitor.as_str(), &[]);
    let last = keys::transition(monitor.as_str(), u64::MAX);
    let begin = IteratorMode::From(&last, Direction::Reverse);
    let mut found = Vec::new();
    for row in db
        .iterator_cf(family(db, keys::TRANSITIONS)?, begin)
        .take(limit)
    {
        let (key, value) = row.map_err(db_error)?;
        if !key.starts_with(&prefix) {
            break;
        }
        let number = keys::trailing_number(&key);
        let number = number.ok_or_else(|| corrupt("a transition's key"))?;
        found.push((number, value.into_vec()));
    }
    Ok(found)
}

/// Returns the number of a monitor's latest transition, or 0 if it has none.
pub(super) fn last(db: &DB, monitor: &MonitorId) -> Result<u64, StoreError> {
    let newest = newest(db, monitor, 1)?;
    Ok(newest.first().map_or(0, |(number, _)| *number))
}

/// Adds a transition to `batch`, and evicts the monitor's oldest one if it is at the limit.
fn append(
    db: &DB,
    batch: &mut WriteBatch,
    monitor: &MonitorId,
    number: u64,
    row: &[u8],
) -> Result<(), StoreError> {
    let family = family(db, keys::TRANSITIONS)?;
    batch.put_cf(family, keys::transition(monitor.as_str(), number), row);
    // Numbers are consecutive, so at most one transition exceeds the limit.
    let limit = u64::try_from(MAX_TRANSITIONS).unwrap_or(u64::MAX);
    if let Some(oldest) = number.checked_sub(limit) {
        batch.delete_cf(family, keys::transition(monitor.as_str(), oldest));
    }
    Ok(())
}

/// Adds the deletion of all of a monitor's transitions to `batch`.
pub(super) fn delete_all(
    db: &DB,
    batch: &mut WriteBatch,
    monitor: &MonitorId,
) -> Result<(), StoreError> {
    let begin = keys::scoped(monitor.as_str(), &[]);
    // This sorts after the monitor's keys and before any other's, as no name has a byte below 2.
    let end = [monitor.as_str().as_bytes(), &[1]].concat();
    batch.delete_range_cf(family(db, keys::TRANSITIONS)?, &begin, &end);
    Ok(())
}
