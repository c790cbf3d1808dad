//! Brings the entries of releases before 0.10.0 into today's form, so that no other code reads theirs.
//!
//! Each step inspects a row and adds only what it lacks. An interrupted migration can therefore start
//! again, and 0.10.0 reads the result. The names and spellings here are those of the stored rows, and
//! must not follow later changes to the code.

mod incidents;
mod sentences;
#[cfg(test)]
mod tests;

use anyhow::Context as _;
use serde_json::{Value, json};
use store::{Collection, DynStore, Kind, Store as _, StoreError, Transaction};

use crate::base::retry::with_retries;
use crate::base::table::{Entries, read_or_empty};
use crate::monitors::registry::MIGRATIONS;

const NAME: &str = "entries-before-0.10";
const MESSAGES: Collection = Collection::named("delivery-messages");
const DISCLOSURES: Collection = Collection::named("secrets-sent");
/// Number of rows that are written at once.
const BATCH_SIZE: usize = 256;

/// Migrates the store, unless that has been done. Call it before the control plane reads its rows.
pub(super) async fn run(store: &DynStore) -> anyhow::Result<()> {
    let migrated = with_retries("migration", || migrate(store)).await;
    migrated.context("migrating the data of an earlier release")
}

async fn migrate(store: &DynStore) -> Result<(), StoreError> {
    if MIGRATIONS.get(store, NAME).await?.is_some() {
        return Ok(());
    }

    let mut writer = Writer {
        store,
        pending: Transaction::new(),
    };
    incidents::migrate(&mut writer).await?;
    migrate_messages(&mut writer).await?;
    migrate_disclosures(&mut writer).await?;
    writer.put(MIGRATIONS.collection(), NAME, Some(&json!(true)));
    writer.flush().await
}

/// Collects changed rows, and commits them in order.
struct Writer<'a> {
    store: &'a DynStore,
    pending: Transaction,
}

impl Writer<'_> {
    /// Replaces a row, or deletes it if `row` is `None`.
    fn put(&mut self, collection: Collection, id: &str, row: Option<&Value>) {
        let value = row.map(|row| row.to_string().into_bytes());
        self.pending = std::mem::take(&mut self.pending).write(collection, id, value);
    }

    /// Commits a full batch. Rows that belong together must not have this call between them.
    async fn flush_if_full(&mut self) -> Result<(), StoreError> {
        if self.pending.writes.len() >= BATCH_SIZE {
            self.flush().await?;
        }
        Ok(())
    }

    async fn flush(&mut self) -> Result<(), StoreError> {
        // A transaction without preconditions cannot conflict.
        self.store
            .commit(std::mem::take(&mut self.pending))
            .await
            .map(drop)
    }
}

/// Decodes a row that is a JSON object. Any other is left for its reader to report.
fn object(row: &[u8]) -> Option<Value> {
    serde_json::from_slice(row).ok().filter(Value::is_object)
}

/// Gives the queued messages the facts that releases up to 0.8.0 stated only in their text.
async fn migrate_messages(writer: &mut Writer<'_>) -> Result<(), StoreError> {
    let mut rows = Entries::new(writer.store, MESSAGES, "").page_size(BATCH_SIZE);
    while let Some((id, row)) = rows.next().await? {
        let Some(stored) = object(&row) else {
            continue;
        };
        let mut message = stored.clone();
        complete_message(&mut message, &stored["event"]);
        if message != stored {
            writer.put(MESSAGES, &id, Some(&message));
            writer.flush_if_full().await?;
        }
    }
    Ok(())
}

fn complete_message(message: &mut Value, event: &Value) {
    if let Some(entries) = event["digest"]["incidents"].as_array()
        && message["recovered"].is_null()
    {
        let recovered = entries
            .iter()
            .filter(|entry| sentences::has_recovered(entry));
        message["recovered"] = recovered.map(|entry| entry["id"].clone()).collect();
    }

    let incident = &event["incident"]["incident"];
    let has_ended_for_channel =
        event["incident"]["change"] == "resolved" && incident["resolved_at"].is_null();
    if has_ended_for_channel && message["channel_ending"].is_null() {
        let last = incident["timeline"]
            .as_array()
            .and_then(|entries| entries.last());
        message["channel_ending"] =
            sentences::channel_ending(last.and_then(|entry| entry["text"].as_str())).into();
    }

    if let Some(facts) = message.get_mut("facts").and_then(Value::as_object_mut) {
        facts.values_mut().for_each(sentences::add_weakness_cause);
    } else if let Some(members) = incident["members"].as_array() {
        let why = &incident["evidence"]["why"];
        let probed = members.iter().filter(|member| {
            incident["kind"] == "availability" && !member["worst_verdict"].is_null()
        });
        let facts = serde_json::Map::from_iter(probed.filter_map(|member| {
            let facts = sentences::facts(&member["summary"], why);
            Some((member["monitor"].as_str()?.to_owned(), facts))
        }));
        if !facts.is_empty() {
            message["facts"] = facts.into();
        }
    }
}

/// Splits the one row in which early releases stored all the secrets that an agent was sent.
async fn migrate_disclosures(writer: &mut Writer<'_>) -> Result<(), StoreError> {
    for (agent, row) in writer.store.entries(Kind::SecretsSent).await? {
        let Some(Value::Object(monitors)) = object(&row) else {
            tracing::error!(
                agent,
                "cannot read which secrets an earlier release sent to the agent"
            );
            continue;
        };
        for (monitor, times) in monitors {
            let id = format!("{agent}/{monitor}");
            if read_or_empty(writer.store, DISCLOSURES, &id)
                .await?
                .is_none()
            {
                writer.put(DISCLOSURES, &id, Some(&times));
                writer.flush_if_full().await?;
            }
        }
    }
    Ok(())
}
