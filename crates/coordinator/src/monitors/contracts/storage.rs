//! Stores contracts: one row per monitor, plus one entry per tool list.

use contract::{Known, Lock, Standing, Surface};
use futures_util::{StreamExt as _, TryStreamExt as _, stream};
use model::MonitorId;
use serde::{Deserialize, Serialize};
use store::{DynStore, Kind, Store as _, StoreError, Transaction};

use super::Contracts;
use crate::base::sync::yield_after_slice;
use crate::base::table::{OnCorrupt, Table, read_or_empty};
use crate::status::monitor_states::MonitorStates;

/// The contracts, by monitor ID. Agents report their tool lists again, so a corrupt row loses only
/// the pin and its history.
const CONTRACTS: Table<Row> = Table::builtin(Kind::Contract, OnCorrupt::Skip);
/// Number of contracts that are read at once.
const PAGE_SIZE: usize = 500;
/// Number of pages that are read at once.
const CONCURRENT_READS: usize = 3;

/// The stored form of a contract's state.
#[derive(Debug, Serialize, Deserialize)]
struct Row {
    version: u32,
    standing: Standing,
}

/// Returns the store key of a tool list. Monitor names and fingerprints never contain a space.
fn tool_list_key(monitor: &str, fingerprint: &str) -> String {
    format!("{monitor} {fingerprint}")
}

/// Loads the stored contracts into `states` at startup.
pub(crate) async fn restore(store: &DynStore, states: &MonitorStates) -> Result<(), StoreError> {
    restore_shards(store, states, &Vec::from_iter(0..model::monitor::SHARDS)).await
}

/// Like [`restore`], for the monitors of `shards` only. `states` must hold all of those monitors.
pub(crate) async fn restore_shards(
    store: &DynStore,
    states: &MonitorStates,
    shards: &[u16],
) -> Result<(), StoreError> {
    let now = tokio::time::Instant::now().into_std();
    let reviewer = &super::Reviewer::new(store, states);
    let mut names = states.shards(shards).names().await;
    names.sort_unstable();
    let restore = |monitors: Vec<String>| async move {
        let rows = CONTRACTS.get_all(store, &monitors).await?;
        for (monitor, row) in monitors.iter().zip(rows) {
            if let Some(row) = row {
                states.restore_contract(monitor, row.standing, now);
                states.contract_queue.request_review(monitor);
            }
        }
        reviewer.update_required(&monitors).await?;
        yield_after_slice().await;
        Ok::<(), StoreError>(())
    };
    let pages = Vec::from_iter(names.chunks(PAGE_SIZE).map(<[_]>::to_vec));
    let pages = stream::iter(pages).map(Ok);
    pages
        .try_for_each_concurrent(CONCURRENT_READS, restore)
        .await
}

/// A tool list that is about to be stored.
#[derive(Debug)]
pub(super) struct NewToolList {
    pub(super) monitor: String,
    pub(super) known: Known,
    pub(super) compressed: Vec<u8>,
}

impl Contracts {
    /// Stores the state of contracts with one write, and deletes the tool lists that they no longer
    /// refer to. Returns the number of contracts that it stored.
    ///
    /// Skips the shards that this coordinator does not serve. During a takeover, a contract would
    /// otherwise replace the stored one before that is restored.
    pub(super) async fn write(&self, monitors: &[&str]) -> Result<usize, StoreError> {
        if monitors.is_empty() {
            return Ok(0);
        }
        let _writing = self.writes.lock().await;
        let mut transaction = Transaction::new();
        let mut revisions = Vec::new();
        for monitor in monitors {
            let shard = monitor.parse().ok().map(|id: MonitorId| id.shard());
            let shard = shard.filter(|shard| self.ledger.owns(*shard));
            let Some((shard, fence)) =
                shard.and_then(|shard| Some((shard, self.ledger.fence(shard)?)))
            else {
                continue;
            };
            // One fence is enough, because a replica that is evicted loses all of its leases.
            transaction = transaction.fenced(shard, fence);
            let taken = self.states.change_contract(monitor, |standing| {
                let dropped: Vec<String> = std::iter::from_fn(|| standing.poll_dropped()).collect();
                (dropped, standing.clone())
            });
            // Store nothing if the contract was removed in the meantime.
            let Some((dropped, standing)) = taken else {
                continue;
            };
            for fingerprint in dropped {
                transaction =
                    transaction.delete(Kind::Surface, tool_list_key(monitor, &fingerprint));
            }
            revisions.push((*monitor, standing.revision()));
            let row = Row {
                version: 1,
                standing,
            };
            let row =
                serde_json::to_vec(&row).map_err(|error| StoreError::Io(error.to_string()))?;
            transaction = transaction.put(Kind::Contract, *monitor, row);
        }
        self.commit(transaction).await?;
        let now = tokio::time::Instant::now().into_std();
        for (monitor, revision) in &revisions {
            self.states.contract_persisted(monitor, *revision, now);
        }
        Ok(revisions.len())
    }

    /// Stores tool lists with one write, and records them in their contracts.
    pub(super) async fn store_tool_lists(&self, lists: Vec<NewToolList>) -> Result<(), StoreError> {
        if lists.is_empty() {
            return Ok(());
        }
        let _writing = self.writes.lock().await;
        let mut transaction = Transaction::new();
        let mut held = Vec::new();
        for list in lists {
            if self.states.contract(&list.monitor).is_some() {
                let key = tool_list_key(&list.monitor, &list.known.fingerprint);
                held.push((list.monitor, list.known, list.compressed.len()));
                transaction = transaction.put(Kind::Surface, key, list.compressed);
            }
        }
        // Write the lists first, so that a contract never marks a missing list as stored.
        self.commit(transaction).await?;
        for (monitor, known, bytes) in held {
            self.states
                .change_contract(&monitor, |standing| standing.handle_held(known, bytes));
        }
        Ok(())
    }

    /// Commits writes that have no preconditions, and therefore cannot conflict.
    async fn commit(&self, transaction: Transaction) -> Result<(), StoreError> {
        if !transaction.writes.is_empty() {
            let _ = self.store.commit(transaction).await?;
        }
        Ok(())
    }
}

/// Writes an entry, or deletes it if `new` is `None`. Does nothing if it already has that value.
async fn set(
    store: &DynStore,
    kind: Kind,
    id: &str,
    new: Option<Vec<u8>>,
) -> Result<(), StoreError> {
    let known = read_or_empty(store, kind.into(), id).await?;
    if known == new || store.replace(kind, id, known.as_deref(), new).await? {
        return Ok(());
    }
    Err(StoreError::Io(
        "the entry was modified concurrently".to_owned(),
    ))
}

/// Returns the metadata and compressed tool list of a lock file, as if an agent had reported it.
pub(super) fn from_lock(lock: &Lock, now_ms: u64) -> (Known, Vec<u8>) {
    let known = Known {
        fingerprint: lock.surface.fingerprint().to_owned(),
        tools: u32::try_from(lock.surface.tools().len()).unwrap_or(u32::MAX),
        first_seen_ms: now_ms,
        seen: lock.seen.clone(),
        is_sendable: false,
        held_bytes: 0,
        class: None,
    };
    (known, lock.surface.pack())
}

/// Loads a stored tool list. Returns `None` if it is missing or corrupt.
pub(crate) async fn load_tool_list(
    store: &DynStore,
    monitor: &str,
    fingerprint: &str,
) -> Result<Option<Surface>, StoreError> {
    let key = tool_list_key(monitor, fingerprint);
    let Some(compressed) = read_or_empty(store, Kind::Surface.into(), &key).await? else {
        return Ok(None);
    };
    let read = tokio::task::spawn_blocking(move || Surface::unpack(&compressed)).await;
    let read = read.map_err(|error| StoreError::Io(error.to_string()))?;
    match read {
        Ok(surface) if surface.fingerprint() == fingerprint => Ok(Some(surface)),
        Ok(_) | Err(_) => {
            tracing::error!(%monitor, %fingerprint, "a stored tool list is corrupt");
            Ok(None)
        }
    }
}

/// Deletes a monitor's contract and tool lists. The caller must hold the write lock.
pub(crate) async fn delete(store: &DynStore, id: &MonitorId) -> Result<(), StoreError> {
    let Some(bytes) = read_or_empty(store, Kind::Contract.into(), id.as_str()).await? else {
        return Ok(());
    };
    if let Ok(row) = serde_json::from_slice::<Row>(&bytes) {
        for known in row.standing.known() {
            let key = tool_list_key(id.as_str(), &known.fingerprint);
            set(store, Kind::Surface, &key, None).await?;
        }
    }
    set(store, Kind::Contract, id.as_str(), None).await
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::base::clock::MonotonicClock;
    use model::{Monitor, MonitorDefinition};
    use store::MemoryStore;

    #[tokio::test]
    async fn restore_skips_contracts_of_deleted_monitors() {
        let store = DynStore::new(MemoryStore::new(0));
        let surface = Surface::new(&[serde_json::json!({ "name": "a" })], None).unwrap();
        let lock = Lock {
            surface,
            seen: contract::Seen::default(),
        };
        let (known, compressed) = from_lock(&lock, 1);
        let mut standing = Standing::default();
        standing.declare(Some(&known.fingerprint), 1);
        standing.handle_held(known.clone(), compressed.len());
        for monitor in ["gone", "here"] {
            let row = serde_json::to_vec(&Row {
                version: 1,
                standing: standing.clone(),
            });
            set(&store, Kind::Contract, monitor, Some(row.unwrap()))
                .await
                .unwrap();
            let key = tool_list_key(monitor, &known.fingerprint);
            set(&store, Kind::Surface, &key, Some(compressed.clone()))
                .await
                .unwrap();
        }
        let now = tokio::time::Instant::now().into_std();
        let states = MonitorStates::new(MonotonicClock::new(now, jiff::Timestamp::UNIX_EPOCH));
        let here = Monitor {
            id: "here".parse().unwrap(),
            generation: 1,
            spec: MonitorDefinition::new("https://a/mcp".parse().unwrap()),
        };
        states.set(&here, now);
        restore(&store, &states).await.unwrap();
        let standing = states.contract("here").unwrap();
        assert_eq!(standing.pin().unwrap().fingerprint, known.fingerprint);
        assert!(states.contract("gone").is_none());
    }
}
