//! The audit log: changes made through the API, and rejected requests. Entries are never modified.
//! When a log is full, its oldest entries are evicted.
//!
//! Invariants:
//! - A change is logged before its response is sent. The request that waits for the disk also
//!   writes the pending entries of other requests, so many changes need few writes.
//! - Rejected requests are aggregated per minute and have their own size limit, so a flood cannot
//!   fill the log or evict a change. Token exchanges of pipelines and logins to the web UI also
//!   have a limit of their own, because they are frequent and change nothing.
//! - Entries contain only names, addresses and values from fixed lists, never the content of a
//!   request body or header.

pub(crate) mod edits;
pub(crate) mod journal;
mod output;
mod rejections;
mod storage;

use std::net::IpAddr;

use anyhow::Context as _;
use http::StatusCode;
use jiff::Timestamp;
use parking_lot::Mutex;
use serde::{Deserialize, Serialize};
use store::DynStore;

pub use output::AuditOutput;
use rejections::RejectionCounts;
use storage::Log;

/// Number of changes to retain.
const MAX_CHANGES: usize = 20_000;
/// Number of token exchanges and web logins to retain. Each entry records who received access.
const MAX_EXCHANGES: usize = 5_000;
/// Number of aggregated rejection entries to retain.
const MAX_REJECTIONS: usize = 5_000;

/// The `operationId` of the call that exchanges a pipeline's ID token for an API key.
pub(crate) const EXCHANGE_ACTION: &str = "exchangeToken";
/// The `operationId` of the call that creates a login link for the web UI.
pub(crate) const LOGIN_LINK_ACTION: &str = "createLoginLink";
/// The action of a successful login to the web UI.
pub(crate) const SESSION_ACTION: &str = "createSession";

/// The result of an API call.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum Outcome {
    /// The call succeeded.
    Ok,
    /// The call was rejected and changed nothing.
    Refused,
    /// The coordinator failed while handling the call. The change may have been applied.
    Failed,
}

/// An entry in the audit log.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Entry {
    /// When the call was made. For aggregated calls, the time of the first one.
    #[serde(serialize_with = "rfc3339::write", deserialize_with = "rfc3339::read")]
    pub(crate) at: Timestamp,
    /// The ID of the API key, or `null` if the caller was not authenticated.
    pub(crate) key: Option<String>,
    /// The name of the API key or pipeline.
    pub(crate) actor: Option<String>,
    /// The client's IP address. For rejected requests, an IPv4 address or an IPv6 /64 prefix.
    pub(crate) address: Option<String>,
    /// The `operationId` of the call, or one of these values: `login` if no valid key was
    /// presented, `access` if the key lacks permission, and `other` for the combined count of a
    /// minute's rejections that have no entry of their own.
    pub(crate) action: String,
    /// The object of the call: a monitor name, an agent name or a key ID.
    pub(crate) target: Option<String>,
    pub(crate) outcome: Outcome,
    /// The HTTP status of the response, or `null` if the action is `other`.
    pub(crate) status: Option<u16>,
    /// The number of calls that this entry represents. Rejections are aggregated per minute.
    pub(crate) count: u64,
    /// Whether the call edited a monitor without changing its probe. Releases up to 0.8.0 do not record it.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(crate) keeps_probe: bool,
}

/// A response extension that names the object of a change when the request path does not.
#[derive(Debug, Clone)]
pub(crate) struct Target(pub(crate) String);

/// A response extension that marks a call as having changed nothing.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Unchanged;

/// A response extension for a batch. The audit log records these calls instead of the request.
#[derive(Debug, Clone)]
pub(crate) struct Calls(pub(crate) Vec<Call>);

/// One part of a batch, described as a request of its own.
#[derive(Debug, Clone)]
pub(crate) struct Call {
    pub(crate) action: &'static str,
    pub(crate) target: String,
    pub(crate) status: u16,
    /// See [`Entry::keeps_probe`].
    pub(crate) keeps_probe: bool,
}

impl Call {
    pub(crate) fn new(action: &'static str, target: &str, status: StatusCode) -> Self {
        Self {
            action,
            target: target.to_owned(),
            status: status.as_u16(),
            keeps_probe: false,
        }
    }
}

/// Serialises timestamps as RFC 3339 strings.
mod rfc3339 {
    use jiff::Timestamp;
    use serde::{Deserialize as _, Deserializer, Serializer, de};

    pub(super) fn write<S: Serializer>(at: &Timestamp, out: S) -> Result<S::Ok, S::Error> {
        out.collect_str(at)
    }

    pub(super) fn read<'de, D: Deserializer<'de>>(from: D) -> Result<Timestamp, D::Error> {
        String::deserialize(from)?
            .parse()
            .map_err(de::Error::custom)
    }
}

impl Entry {
    /// Creates an entry for a call that has just succeeded with `status`.
    pub(crate) fn new(address: IpAddr, action: &str, status: u16) -> Self {
        Self {
            at: now(),
            key: None,
            actor: None,
            address: Some(address.to_string()),
            action: action.to_owned(),
            target: None,
            outcome: Outcome::Ok,
            status: Some(status),
            count: 1,
            keeps_probe: false,
        }
    }
}

/// The audit log, with separate size limits for changes, token exchanges and rejections.
#[derive(Debug)]
pub(crate) struct AuditLog {
    pub(crate) edits: edits::Edits,
    changes: BatchedLog,
    exchanges: BatchedLog,
    rejections: tokio::sync::Mutex<Log>,
    rejection_counts: Mutex<RejectionCounts>,
    output: AuditOutput,
}

/// A log whose entries are stored before the response is sent. Concurrent entries share a write.
#[derive(Debug)]
struct BatchedLog {
    /// Locked for the duration of a write.
    log: tokio::sync::Mutex<Log>,
    pending: Mutex<Pending>,
}

/// Entries that have not been written yet.
#[derive(Debug, Clone, Default)]
struct Pending {
    entries: Vec<Entry>,
    /// The IDs of the [`journal`] rows that the entries replace.
    journal_rows: Vec<String>,
}

impl BatchedLog {
    fn new(log: Log) -> Self {
        Self {
            log: tokio::sync::Mutex::new(log),
            pending: Mutex::default(),
        }
    }
}

impl AuditLog {
    /// Loads the log from the store, and checks that the configured audit file is writable.
    pub(crate) async fn open(store: &DynStore, output: AuditOutput) -> anyhow::Result<Self> {
        output.check().context("audit-file")?;
        let read = storage::read(store, [MAX_CHANGES, MAX_EXCHANGES, MAX_REJECTIONS]).await;
        let [changes, exchanges, rejections] = read.context("cannot read the audit log")?;
        let edits = edits::Edits::default();
        edits.record(Vec::from_iter(changes.newest_first()).into_iter().rev());
        let log = Self {
            edits,
            changes: BatchedLog::new(changes),
            exchanges: BatchedLog::new(exchanges),
            rejections: tokio::sync::Mutex::new(rejections),
            rejection_counts: Mutex::default(),
            output,
        };
        let mut interrupted = journal::JOURNAL.scan(store, "");
        while let Some((id, entries)) = interrupted
            .next()
            .await
            .context("cannot read the audit log")?
        {
            log.record_all(store, entries, vec![id]).await;
        }
        Ok(log)
    }

    /// Records a call and waits until the entry is stored.
    pub(crate) async fn record(&self, store: &DynStore, entry: Entry) {
        self.record_all(store, vec![entry], Vec::new()).await;
    }

    /// Records the calls of one request and deletes its [`journal`] rows, with a single write. Waits
    /// until that is stored.
    pub(crate) async fn record_all(
        &self,
        store: &DynStore,
        entries: Vec<Entry>,
        journal_rows: Vec<String>,
    ) {
        self.edits.record(&entries);
        let exchanges = [EXCHANGE_ACTION, LOGIN_LINK_ACTION, SESSION_ACTION];
        let batched = match entries.first() {
            None => return,
            Some(entry) if exchanges.contains(&entry.action.as_str()) => &self.exchanges,
            Some(_) => &self.changes,
        };
        {
            let mut pending = batched.pending.lock();
            pending.entries.extend(entries);
            pending.journal_rows.extend(journal_rows);
        }
        self.write_pending(store, batched).await;
    }

    /// Writes the pending entries. The request that started the write may be cancelled partway, so
    /// entries stay pending until the write completes. An entry may therefore be written twice, but
    /// is never lost.
    async fn write_pending(&self, store: &DynStore, batched: &BatchedLog) {
        let mut log = batched.log.lock().await;
        let batch = batched.pending.lock().clone();
        // The previous holder of the lock may already have written them.
        if !batch.entries.is_empty() {
            let (entries, rows) = (batch.entries.len(), batch.journal_rows.len());
            self.write(store, &mut log, batch).await;
            let mut pending = batched.pending.lock();
            pending.entries.drain(..entries);
            pending.journal_rows.drain(..rows);
        }
    }

    /// Counts a rejected request. The counts are written by [`Self::flush`].
    pub(crate) fn record_rejection(
        &self,
        address: IpAddr,
        key: Option<&str>,
        action: &'static str,
        status: u16,
    ) {
        self.rejection_counts
            .lock()
            .count(address, key, action, status, now());
    }

    /// Writes the rejections counted since the last flush, and entries left by cancelled requests.
    pub(crate) async fn flush(&self, store: &DynStore) {
        for batched in [&self.changes, &self.exchanges] {
            self.write_pending(store, batched).await;
        }
        let mut log = self.rejections.lock().await;
        let entries = std::mem::take(&mut *self.rejection_counts.lock()).entries();
        if !entries.is_empty() {
            let batch = Pending {
                entries,
                ..Pending::default()
            };
            self.write(store, &mut log, batch).await;
        }
        drop(log);
        // Retry the rows that the store rejected while it was full.
        for log in [&self.changes.log, &self.exchanges.log, &self.rejections] {
            if let Err(error) = log.lock().await.write(store).await {
                tracing::error!(%error, "still cannot store audit log entries; will retry");
            }
        }
    }

    /// Writes entries to the output and the store. A failure must not undo the audited change, so
    /// it is only reported in the coordinator's own log.
    async fn write(&self, store: &DynStore, log: &mut Log, batch: Pending) {
        if let Err(error) = self.output.write(&batch.entries).await {
            tracing::error!(%error, "audit-output: cannot write audit log entries");
        }
        log.journal_rows.extend(batch.journal_rows);
        if let Err(error) = log.append(store, batch.entries).await {
            tracing::error!(%error, "cannot store audit log entries; will retry");
        }
    }

    /// Returns the latest `limit` entries that match `filter`, oldest first.
    pub(crate) async fn recent(&self, limit: usize, filter: impl Fn(&Entry) -> bool) -> Vec<Entry> {
        let newest = |log: &Log| -> Vec<Entry> {
            let matching = log.newest_first().filter(|entry| filter(entry));
            matching.take(limit).cloned().collect()
        };
        let mut found = Vec::new();
        for log in [&self.changes.log, &self.exchanges.log, &self.rejections] {
            // The sort is stable, so entries of the same millisecond stay in the order of the log.
            found.extend(newest(&*log.lock().await).into_iter().rev());
        }
        let unflushed = self.rejection_counts.lock().clone().entries();
        found.extend(unflushed.into_iter().filter(|entry| filter(entry)));
        found.sort_by_key(|entry| entry.at);
        found.split_off(found.len().saturating_sub(limit))
    }
}

/// Returns the current time truncated to milliseconds, which is precise enough for auditing.
fn now() -> Timestamp {
    let now = telemetry::clock::wall();
    Timestamp::from_millisecond(now.as_millisecond()).unwrap_or(now)
}

#[cfg(test)]
mod tests;
