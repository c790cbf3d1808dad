//! Facts about a monitor that are not part of its spec: the source that owns it, and whether a
//! command paused it.

use std::collections::BTreeMap;

use api_types::monitors::ManagedBy;
use model::{Monitor, MonitorId};
use serde::{Deserialize, Serialize};
use store::{Collection, DynStore, Kind, Store as _, StoreError};

use crate::base::table::{Entries, OnCorrupt, Table};

/// The stored records, by monitor ID. A monitor with the default values has no record.
pub(crate) const OWNERSHIP: Table<Ownership> = Table::named("monitor-ownership", OnCorrupt::Skip);

/// Who may prune a monitor, and who controls its pause.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct Ownership {
    /// The named source that created or adopted the monitor.
    pub(crate) source: Option<String>,
    /// Whether the monitor stays paused when a new spec omits `paused`.
    pub(crate) is_paused_by_command: bool,
}

impl Ownership {
    pub(crate) async fn read(store: &DynStore, id: &MonitorId) -> Result<Self, StoreError> {
        Ok(OWNERSHIP.get(store, id.as_str()).await?.unwrap_or_default())
    }
}

/// Returns up to `limit` monitors with IDs above `after`, each with what manages it and its source.
pub(crate) async fn page(
    store: &DynStore,
    after: Option<&MonitorId>,
    limit: usize,
) -> Result<Vec<(Monitor, ManagedBy, Option<String>)>, StoreError> {
    let monitors = store.monitors_page(after, limit).await?;
    let marks = entries_of(store, Kind::Managed.into(), after, &monitors).await?;
    let records = entries_of(store, OWNERSHIP.collection(), after, &monitors).await?;
    let page = monitors.into_iter().map(|monitor| {
        let managed_by = if marks.contains_key(monitor.id.as_str()) {
            ManagedBy::File
        } else {
            ManagedBy::Api
        };
        let record = records.get(monitor.id.as_str());
        let record = record.and_then(|bytes| OWNERSHIP.decode(monitor.id.as_str(), bytes));
        (monitor, managed_by, record.and_then(|record| record.source))
    });
    Ok(page.collect())
}

/// Returns at least the entries of a collection from `after` to the last of `monitors`.
async fn entries_of(
    store: &DynStore,
    collection: Collection,
    after: Option<&MonitorId>,
    monitors: &[Monitor],
) -> Result<BTreeMap<String, Vec<u8>>, StoreError> {
    let mut found = BTreeMap::new();
    let Some(last) = monitors.last() else {
        return Ok(found);
    };
    let entries = Entries::new(store, collection, "").page_size(monitors.len());
    let mut entries = entries.after(after.map(MonitorId::to_string));
    while let Some((id, bytes)) = entries.next().await? {
        let is_last = id.as_str() >= last.id.as_str();
        found.insert(id, bytes);
        if is_last {
            break;
        }
    }
    Ok(found)
}
