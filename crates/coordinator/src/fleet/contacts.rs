//! Stores each agent's version and last contact, so that an offline agent's survive a restart.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use serde::{Deserialize, Serialize};
use store::{DynStore, Store as _, StoreError, Transaction};

use super::connections::Fleet;
use crate::base::table::{OnCorrupt, Table};

const CONTACTS: Table<Contact> = Table::named("agent-contacts", OnCorrupt::Ignore);
const CHECK_INTERVAL: Duration = Duration::from_secs(5);
/// How far the stored contact may lag, for a connected and for a disconnected agent.
pub(crate) const CONNECTED_LAG_SECONDS: f64 = 3600.0;
const DISCONNECTED_LAG_SECONDS: f64 = 5.0;

#[derive(Debug, Clone, Serialize, Deserialize)]
pub(crate) struct Contact {
    pub(crate) version: String,
    /// In seconds since the Unix epoch.
    pub(crate) heard_at: f64,
}

/// Returns the stored contacts, by agent name.
pub(crate) async fn read(store: &DynStore) -> Result<BTreeMap<String, Contact>, StoreError> {
    CONTACTS.scan(store, "").collect().await
}

/// Keeps the stored contacts current. Runs until it is aborted.
pub(crate) async fn record(store: DynStore, fleet: Arc<Fleet>) {
    let mut written = BTreeMap::new();
    loop {
        tokio::time::sleep(CHECK_INTERVAL).await;
        if let Err(error) = write_changes(&store, &fleet, &mut written).await {
            tracing::debug!(%error, "cannot store the contacts of agents; retrying");
            written.clear();
        }
    }
}

async fn write_changes(
    store: &DynStore,
    fleet: &Fleet,
    written: &mut BTreeMap<String, Contact>,
) -> Result<(), StoreError> {
    let mut transaction = Transaction::new();
    for view in fleet.views(tokio::time::Instant::now().into_std()) {
        let max_lag = if view.connected {
            CONNECTED_LAG_SECONDS
        } else {
            DISCONNECTED_LAG_SECONDS
        };
        let is_current = written.get(&view.id).is_some_and(|known| {
            known.version == view.version && (view.heard_at - known.heard_at).abs() < max_lag
        });
        if view.has_reported && !is_current {
            let contact = Contact {
                version: view.version,
                heard_at: view.heard_at,
            };
            transaction = CONTACTS.put(transaction, &view.id, &contact)?;
            written.insert(view.id, contact);
        }
    }

    if !transaction.is_empty() {
        let _ = store.commit(transaction).await?;
    }
    Ok(())
}
