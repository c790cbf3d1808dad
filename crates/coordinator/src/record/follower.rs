//! Writes the logs from the feed, the maintenance and the access histories.
//!
//! The follower is not a registered consumer, so it never holds entries in the feed. If the feed has lost
//! any, as it has at the upgrade, the follower catches up from each monitor's stored transitions.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::atomic::Ordering;
use std::time::Duration;

use model::MonitorId;
use record::Log;
use store::{
    DynStore, FeedEntry, FeedPosition, MAX_TRANSITIONS, Store as _, StoreError, Transaction,
};
use verdict::{Ms, Transition};

use super::history::{Cursor, History};
use super::rows::{HEADS, PAGE_LOGS, Window};
use super::{Record, now};
use crate::base::table::{Entries, OnCorrupt, Table};
use crate::control::transitions::{self, Row};
use crate::monitors::maintenance::Occurrences;
use crate::status::access_histories::ACCESS_HISTORIES;

/// The only entry is the position up to which the logs have the feed.
const PROGRESS: Table<FeedPosition> = Table::named("record-progress", OnCorrupt::Skip);
const PROGRESS_ID: &str = "feed";
/// Maximum number of feed entries, or of logs, in one transaction.
const BATCH_SIZE: usize = 256;
/// Each read of a monitor's transitions goes back this many times as far as the previous one.
const READ_GROWTH: usize = 16;
const RETRY_DELAY: Duration = Duration::from_secs(1);

/// A change of a log. It can be applied again to a wider part of that log.
pub(super) trait Change: Send + Sync {
    /// Returns the earliest time that it is expected to affect.
    fn reach(&self) -> Ms;

    fn apply(&self, record: &Record, history: &mut History);
}

/// The next entries of one monitor in the feed, each with its number.
struct FeedRows(Vec<(u64, Row)>);

impl Change for FeedRows {
    fn reach(&self) -> Ms {
        let reaches = self.0.iter().map(|(_, row)| Log::reach_of(&row.change));
        reaches.min().unwrap_or(Ms::MAX)
    }

    fn apply(&self, record: &Record, history: &mut History) {
        for (number, row) in &self.0 {
            if row.is_deletion() {
                record.apply_transitions(history, Vec::new());
                history.handle_deletion(row.change.at, row.url_fingerprint.clone());
            } else if !history.has(*number, &row.change) {
                record.apply_transitions(history, vec![(*number, row.change.clone())]);
            }
        }
    }
}

impl Change for Vec<Occurrences> {
    fn reach(&self) -> Ms {
        self.iter().map(|it| it.since).min().unwrap_or(Ms::MAX)
    }

    fn apply(&self, _: &Record, history: &mut History) {
        for occurrences in self {
            history
                .log
                .plan_maintenance(occurrences.since, &occurrences.periods);
        }
    }
}

/// Only brings a log up to date with its access history, as every change does.
struct Refresh;

impl Change for Refresh {
    fn reach(&self) -> Ms {
        now()
    }

    fn apply(&self, _: &Record, _: &mut History) {}
}

impl Record {
    /// Follows the changes until it is aborted.
    pub(super) async fn follow(&self) {
        let mut head = self.sources.store.feed_head();
        let (mut position, mut was_ok) = (None, true);
        loop {
            let result = self.write_changes(&mut position).await;
            if let Some(error) = result.as_ref().err().filter(|_| was_ok) {
                tracing::warn!(%error, "cannot record the history of monitors; retrying");
            }
            was_ok = result.is_ok();
            // SLOs wait for the start, and must not be stopped by an error that will never end.
            if !result.is_err_and(|error| error.is_retryable()) {
                self.has_started.store(true, Ordering::Release);
            }
            if !was_ok {
                tokio::time::sleep(RETRY_DELAY).await;
                continue;
            }

            let has_entries = async { head.wait_for(|head| Some(*head) > position).await.is_ok() };
            tokio::select! {
                true = has_entries => {}
                () = self.sources.maintenance.occurrences_changed() => {}
                () = self.wake.notified() => {}
            }
            // A storm then needs few transactions.
            tokio::time::sleep(RETRY_DELAY / 10).await;
        }
    }

    /// Returns `false` until the logs have the maintenance that took place during the last stop.
    pub(crate) fn has_started(&self) -> bool {
        self.has_started.load(Ordering::Acquire)
    }

    async fn write_changes(&self, position: &mut Option<FeedPosition>) -> Result<(), StoreError> {
        let store = &self.sources.store;
        if position.is_none() {
            // A position beyond the feed is that of another store, from which the logs were imported.
            let stored = PROGRESS.get(store, PROGRESS_ID).await?;
            *position = stored.filter(|stored| *stored <= *store.feed_head().borrow());
        }
        // These are taken first, so that the transitions before them are in the feed.
        let refreshed = self.changed_access.lock().clone();
        let occurrences = self.sources.maintenance.occurrences();

        loop {
            let head = *store.feed_head().borrow();
            let page = store.feed(position.unwrap_or(head), BATCH_SIZE).await?;
            if page.missed_entries || position.is_none() {
                self.catch_up_all().await?;
                let _ = store
                    .commit(PROGRESS.put(Transaction::new(), PROGRESS_ID, &head)?)
                    .await?;
                *position = Some(head);
                continue;
            }
            let Some(last) = page.entries.last().map(|entry| entry.position) else {
                *position = (*position).max(Some(head));
                break;
            };
            let progress = PROGRESS.put(Transaction::new(), PROGRESS_ID, &last)?;
            self.change(&by_monitor(page.entries), progress).await?;
            *position = Some(last);
        }

        let mut plans = BTreeMap::<MonitorId, Vec<_>>::new();
        for (monitor, own) in &occurrences {
            plans.entry(monitor.clone()).or_default().push(own.clone());
        }
        for batch in Vec::from_iter(plans).chunks(BATCH_SIZE) {
            self.change(batch, Transaction::new()).await?;
        }
        self.sources
            .maintenance
            .remove_occurrences(occurrences.len());

        self.changed_access
            .lock()
            .retain(|name| !refreshed.contains(name));
        let changes = refreshed
            .iter()
            .filter_map(|name| Some((name.parse().ok()?, Refresh)));
        for batch in Vec::from_iter(changes).chunks(BATCH_SIZE) {
            let stored = self.change(batch, Transaction::new()).await;
            stored.inspect_err(|_| self.changed_access.lock().extend(refreshed.clone()))?;
        }
        Ok(())
    }

    /// Applies a change to each of some distinct monitors, and commits them together with `transaction`.
    pub(super) async fn change(
        &self,
        changes: &[(MonitorId, impl Change)],
        mut transaction: Transaction,
    ) -> Result<(), StoreError> {
        let _writing = self.writing.lock().await;
        for (monitor, change) in changes {
            for start in [change.reach(), 0] {
                let mut window = self.read(monitor, &(start..Ms::MAX)).await?;
                if !window.exists() {
                    self.catch_up(&mut window).await?;
                }
                change.apply(self, &mut window.history);
                self.apply_access(&mut window.history);
                if let Some(own) = window.into_writes(now())? {
                    transaction.writes.extend(own.writes);
                    break;
                }
            }
            tokio::task::yield_now().await;
        }
        self.commit(
            transaction,
            changes.iter().map(|(monitor, _)| monitor.as_str()),
        )
        .await
    }

    /// Commits changes of the logs of `monitors`.
    pub(super) async fn commit(
        &self,
        transaction: Transaction,
        monitors: impl Iterator<Item = &str>,
    ) -> Result<(), StoreError> {
        if transaction.is_empty() {
            return Ok(());
        }
        let outcome = self.sources.store.commit(transaction).await;
        // A commit that reports an error may have been applied.
        self.cache.invalidate(monitors);
        outcome.map(drop)
    }

    fn apply_access(&self, history: &mut History) {
        let histories = self.sources.access.read();
        if let Some(access) = histories.get(history.monitor.as_str())
            && history.log.head().is_open()
        {
            history.log.handle_access(access);
        }
    }

    fn apply_transitions(&self, history: &mut History, numbered: Vec<(u64, Transition)>) {
        let row = self
            .sources
            .status
            .summaries()
            .get(history.monitor.as_str());
        let (gaps, now) = self.gaps.tick(&self.sources.status);
        let url = row.as_ref().map(|row| &*row.monitor.url);
        history.handle_transitions(numbered, url, &gaps.steps, now);
    }

    /// Brings the log of every name up to date with the stored transitions. It can be repeated.
    async fn catch_up_all(&self) -> Result<(), StoreError> {
        let store = &self.sources.store;
        let mut existing = BTreeSet::from_iter(store.unreadable_monitors().await?);
        let mut after = None;
        loop {
            let page = store.monitor_ids(after.as_ref(), BATCH_SIZE).await?;
            let Some(last) = page.last() else { break };
            after = Some(last.clone());
            existing.extend(page);
        }
        let mut names = existing.clone();
        for collection in [HEADS.collection(), PAGE_LOGS.collection()] {
            let mut rows = Entries::new(store, collection, "");
            while let Some((name, _)) = rows.next().await? {
                names.extend(name.parse::<MonitorId>());
            }
        }

        for batch in Vec::from_iter(names).chunks(BATCH_SIZE / 8) {
            let _writing = self.writing.lock().await;
            let mut transaction = Transaction::new();
            for monitor in batch {
                let mut window = self.read(monitor, &(0..Ms::MAX)).await?;
                self.catch_up(&mut window).await?;
                if !existing.contains(monitor) {
                    window.history.handle_deletion(self.started_after, None);
                }
                transaction.writes.extend(
                    window
                        .into_writes(now())?
                        .into_iter()
                        .flat_map(|it| it.writes),
                );
                tokio::task::yield_now().await;
            }
            self.commit(transaction, batch.iter().map(MonitorId::as_str))
                .await?;
        }
        Ok(())
    }

    /// Applies the stored transitions that a window lacks. A name without a log first gets the history
    /// that an earlier release has stored.
    pub(super) async fn catch_up(&self, window: &mut Window) -> Result<(), StoreError> {
        let (store, is_new) = (&self.sources.store, !window.exists());
        let history = &mut window.history;
        let monitor = history.monitor.clone();
        if is_new && let Some(old) = PAGE_LOGS.get(store, monitor.as_str()).await? {
            history.name.cursor = old.cursor;
            history.name.truncated_at = old.log.truncated_at();
            history.log = old.log.into();
        }

        let (new, is_continued) = match read_after(store, &monitor, history.name.cursor).await {
            Err(error) if !error.is_retryable() => {
                tracing::warn!(%monitor, %error, "cannot read stored transitions; they may be missing from uptime");
                return Ok(());
            }
            read => read?,
        };
        if !is_continued && !is_new {
            history.deletion_noticed_at = Some(now());
        }
        if let Some((number, first)) = new.first() {
            if !is_continued {
                // The monitor was deleted and created again in between.
                history.handle_deletion(first.at, None);
            } else if *number > 1 && history.name.cursor.is_none() {
                history.name.truncated_at = Some(first.at);
            }
        }
        if is_new {
            history.log.begin_migration(self.started_after);
        }
        self.apply_transitions(history, new);

        if is_new {
            let latest = transitions::recent(store, &monitor, 1).await?.pop();
            let latest = latest.map(|(_, transition)| transition);
            history
                .log
                .keep_figures(self.started_after, latest.as_ref());
            if let Some(access) = ACCESS_HISTORIES.get(store, monitor.as_str()).await? {
                history.log.handle_access(&access);
            }
        }
        Ok(())
    }
}

fn by_monitor(entries: Vec<FeedEntry>) -> Vec<(MonitorId, FeedRows)> {
    let mut all = BTreeMap::<MonitorId, Vec<(u64, Row)>>::new();
    for entry in entries {
        let row = Row::decode(&entry.monitor, entry.number, &entry.row);
        all.entry(entry.monitor)
            .or_default()
            .extend(row.map(|row| (entry.number, row)));
    }
    all.into_iter()
        .map(|(monitor, rows)| (monitor, FeedRows(rows)))
        .collect()
}

/// Returns a monitor's transitions after `cursor`, oldest first, and whether they continue from it.
async fn read_after(
    store: &DynStore,
    monitor: &MonitorId,
    cursor: Option<Cursor>,
) -> Result<(Vec<(u64, Transition)>, bool), StoreError> {
    let mut limit = cursor.map_or(MAX_TRANSITIONS, |_| 2);
    loop {
        let rows = store.transitions(monitor, limit).await?;
        let is_all = rows.len() < limit || limit == MAX_TRANSITIONS;
        let decoded = rows.iter().filter_map(|(number, row)| {
            Some((*number, transitions::decode(monitor, *number, row)?))
        });
        let mut stored: Vec<_> = decoded.collect();
        let is_known = |(number, it): &(u64, Transition)| Some((*number, it.at)) == cursor;
        let known = stored.iter().position(is_known);
        if known.is_some() || is_all {
            stored.truncate(known.unwrap_or(usize::MAX));
            stored.reverse();
            return Ok((stored, known.is_some() || cursor.is_none()));
        }
        limit = (limit * READ_GROWTH).min(MAX_TRANSITIONS);
    }
}
