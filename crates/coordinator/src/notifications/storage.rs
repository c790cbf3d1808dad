//! Loads and saves the outbox.

use std::collections::BTreeMap;

use notify::outbox::{Outbox, Table};
use store::{Collection, DynStore, Store as _, StoreError, Transaction};

use super::Notifier;
use super::inbox::INBOX;

/// Number of entries that are loaded at once.
const PAGE_SIZE: usize = 1000;

/// Writes that the store has not confirmed, by collection and key.
pub(super) type Unsaved = BTreeMap<(Collection, String), Option<Vec<u8>>>;

const fn collection(table: Table) -> Collection {
    Collection::named(match table {
        Table::Records => "deliveries",
        Table::Messages => "delivery-messages",
        Table::Incidents => "incident-threads",
        Table::Channels => "channel-health",
    })
}

/// Loads the stored state into `outbox`. A store without named collections has none.
pub(super) async fn restore(
    store: &DynStore,
    outbox: &mut Outbox,
    now: u64,
) -> Result<(), StoreError> {
    for table in Table::ALL {
        let mut after: Option<String> = None;
        loop {
            let page = store.entries_page(collection(table), "", after.as_deref(), PAGE_SIZE);
            let mut page = match page.await {
                Err(error) if error.is_unsupported() => return Ok(()),
                result => result?,
            };
            for (key, value) in &page {
                if let Err(error) = outbox.restore(table, key, value, now) {
                    tracing::error!(?table, %key, %error, "skipping an unreadable outbox entry");
                }
            }
            if page.len() < PAGE_SIZE {
                break;
            }
            after = page.pop().map(|(key, _)| key);
        }
    }
    Ok(())
}

impl Notifier {
    /// Stores all changes of the outbox in one transaction. After a failure or a cancellation, the
    /// next call includes the same changes.
    pub(super) async fn save(&self) -> Result<(), StoreError> {
        let mut unsaved = self.unsaved.lock().await;
        {
            let mut state = self.lock();
            for write in state.outbox.take_writes() {
                unsaved.insert((collection(write.table), write.key), write.value);
            }
            unsaved.extend(state.consumed.drain(..).map(|key| ((INBOX, key), None)));
        }
        if unsaved.is_empty() {
            return Ok(());
        }
        let mut transaction = Transaction::new();
        for ((collection, key), value) in &*unsaved {
            transaction = transaction.write(*collection, key, value.clone());
        }
        // A transaction without preconditions cannot conflict.
        let _ = self.store.commit(transaction).await?;
        unsaved.clear();
        Ok(())
    }
}
