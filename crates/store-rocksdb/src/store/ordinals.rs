//! Assigns each agent a permanent index among the agents of a monitor.

use std::collections::BTreeMap;

use model::MonitorId;
use rocksdb::WriteBatch;
use store::StoreError;

use super::RocksStore;
use crate::control::{Control, family};
use crate::keys;

/// Implements [`store::Store::ordinal`].
pub(super) async fn get_or_assign(
    store: &RocksStore,
    monitor: &MonitorId,
    agent: &str,
) -> Result<u32, StoreError> {
    // The ordinal nearly always exists, and reading it does not need the write lock.
    let existing = store.control().ordinals.get(monitor, agent);
    if let Some(ordinal) = existing {
        return Ok(ordinal);
    }
    let assigned = assign(store, &[(monitor.clone(), agent.to_owned())]).await?;
    Ok(assigned.first().copied().unwrap_or_default())
}

/// Returns the agents of a monitor with their ordinals, ordered by name.
pub(super) fn of_monitor(store: &RocksStore, monitor: &MonitorId) -> Vec<(String, u32)> {
    store.control().ordinals.of_monitor(monitor)
}

/// Implements [`store::Store::assign_ordinals`].
pub(super) async fn assign(
    store: &RocksStore,
    pairs: &[(MonitorId, String)],
) -> Result<Vec<u32>, StoreError> {
    let guard = store.lock_writes().await;
    let mut monitors: BTreeMap<&MonitorId, BTreeMap<String, u32>> = BTreeMap::new();
    let (mut batch, mut new, mut ordinals) = (WriteBatch::default(), Vec::new(), Vec::new());
    for (monitor, agent) in pairs {
        let family = family(&store.db, keys::ORDINALS)?;
        let agents = monitors.entry(monitor);
        let agents = agents.or_insert_with(|| of_monitor(store, monitor).into_iter().collect());
        let next = u32::try_from(agents.len()).unwrap_or(u32::MAX);
        ordinals.push(*agents.entry(agent.clone()).or_insert_with(|| {
            let key = keys::scoped(monitor.as_str(), agent.as_bytes());
            batch.put_cf(family, key, next.to_be_bytes());
            new.push((monitor.clone(), agent.clone(), next));
            next
        }));
    }
    if !new.is_empty() {
        let update_cache = move |control: &mut Control| {
            for (monitor, agent, ordinal) in new {
                control.ordinals.insert(monitor, agent, ordinal);
            }
        };
        store.write(guard, batch, update_cache).await?;
    }
    Ok(ordinals)
}
