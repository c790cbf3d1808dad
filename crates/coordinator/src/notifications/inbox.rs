//! The stored queue of changes that have not been routed yet.

use std::collections::BTreeSet;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Weak};

use model::MonitorId;
use notify::outbox::Subject;
use notify::{Event, due_slowdowns};
use serde::{Deserialize, Serialize};
use store::{Collection, Store as _, StoreError, Transaction};

use super::{IncidentSource, IncidentStates, Notifier};
use crate::base::clock::unix_ms;

pub(super) const INBOX: Collection = Collection::named("notification-inbox");
/// Maximum number of entries that are routed in one transaction.
pub(super) const PAGE_SIZE: usize = 256;

/// A change to route.
#[derive(Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(super) enum Entry {
    Incident(u64),
    Event(Event),
}

/// Generates ascending keys. Every entry has its own key, so removing a routed entry can never
/// remove a later change, and writers need no preconditions.
#[derive(Debug)]
pub(super) struct InboxKeys {
    next: AtomicU64,
    /// Distinguishes this process from earlier ones, in case the clock was set back.
    run: u32,
}

impl InboxKeys {
    pub(super) fn new(wall: jiff::Timestamp) -> Self {
        Self {
            next: AtomicU64::new(unix_ms(wall) * 1000),
            run: fastrand::u32(..),
        }
    }

    pub(super) fn add(&self, transaction: Transaction, entry: &Entry) -> Transaction {
        let number = self.next.fetch_add(1, Ordering::Relaxed);
        // Serialization fails only for a map with non-string keys, which no event has.
        let value = serde_json::to_vec(entry).unwrap_or_default();
        transaction.put(INBOX, format!("{number:020}-{:08x}", self.run), value)
    }
}

impl Notifier {
    /// Routes one page of the inbox. Returns `true` if there may be more. The entries are removed by
    /// the next save, which must succeed before this is called again.
    pub(super) async fn route_inbox(&self) -> Result<bool, StoreError> {
        let mut grouped_by = None;
        if self.lock().pager.awaits_groups() {
            grouped_by = self.source()?.regroup().await?;
        }
        let page = self.store.entries_page(INBOX, "", None, PAGE_SIZE).await?;
        let (mut ids, mut events) = (BTreeSet::new(), Vec::new());
        for (key, value) in &page {
            match serde_json::from_slice(value) {
                Ok(Entry::Incident(id)) => drop(ids.insert(id)),
                Ok(Entry::Event(event)) => events.push((self.subjects(&event).await?, event)),
                Err(error) => tracing::error!(%key, %error, "skipping an unreadable notification"),
            }
        }
        // New figures mark no incident as changed, so they are read just before a message.
        let due = due_slowdowns(&self.lock().pager.outbox, self.now());
        ids.extend(due);
        let incidents = self.incidents(Vec::from_iter(ids)).await?;
        let (is_full, now) = (page.len() == PAGE_SIZE, self.now());
        let mut state = self.lock();
        let grouped_by = grouped_by.as_ref().filter(|_| !is_full);
        state.pager.handle_incidents(incidents, grouped_by, now);
        for (subjects, event) in events {
            state.pager.outbox.handle_event(&event, &subjects, now);
        }
        state.consumed.extend(page.into_iter().map(|(key, _)| key));
        Ok(is_full)
    }

    fn source(&self) -> Result<Arc<dyn IncidentSource>, StoreError> {
        let source = self.source.get().and_then(Weak::upgrade);
        source.ok_or_else(|| StoreError::retryable("incidents are not available"))
    }

    pub(super) async fn incidents(&self, ids: Vec<u64>) -> Result<IncidentStates, StoreError> {
        if ids.is_empty() {
            return Ok(Vec::new());
        }
        self.source()?.incidents(ids).await
    }

    /// Returns the monitors of an event. A monitor that was deleted is routed by its name alone.
    async fn subjects(&self, event: &Event) -> Result<Vec<Subject>, StoreError> {
        let mut subjects = Vec::new();
        for name in Subject::names(event) {
            let mut subject = Subject {
                monitor: name.clone(),
                ..Subject::default()
            };
            if let Ok(id) = name.parse::<MonitorId>()
                && let Some(monitor) = self.store.monitor(&id).await?
            {
                subject.labels = monitor.spec.labels;
                (subject.owner, subject.runbook) = (monitor.spec.owner, monitor.spec.runbook);
            }
            subjects.push(subject);
        }
        Ok(subjects)
    }
}
