//! Reads the history of a page's monitors from their stored transitions.

use std::collections::BTreeMap;

use api_types::Time;
use jiff::Timestamp;
use model::MonitorId;
use status_page::{Change, Day};
use store::{DynStore, MAX_TRANSITIONS, StoreError};

use super::current::public_state;
use crate::base::clock::unix_ms;
use crate::control::transitions;

/// Each read of a monitor's transitions goes back this many times as far as the previous one.
const READ_GROWTH: usize = 16;
const DAY_MS: u64 = 86_400_000;

/// The public changes of each monitor.
#[derive(Debug, Default)]
pub(super) struct Histories(BTreeMap<MonitorId, History>);

#[derive(Debug, Default)]
struct History {
    /// The number and time of the latest stored transition. The time distinguishes a monitor that
    /// was deleted and created again.
    latest: Option<(u64, u64)>,
    /// The stored changes, oldest first, followed by the current state.
    changes: Vec<Change>,
}

impl History {
    /// Adds the new transitions, back to the one that was in effect at `from`.
    async fn update(
        &mut self,
        store: &DynStore,
        monitor: &MonitorId,
        current: Change,
        from: u64,
    ) -> Result<(), StoreError> {
        let mut limit = 1;
        let (stored, known) = loop {
            let stored = transitions::recent(store, monitor, limit).await?;
            let mut keys = stored.iter().map(|(seq, change)| (*seq, change.at));
            let known = keys.position(|key| Some(key) == self.latest);
            let is_enough = known.is_some() || stored.last().is_some_and(|(_, it)| it.at <= from);
            if is_enough || stored.len() < limit || limit == MAX_TRANSITIONS {
                break (stored, known);
            }
            limit = (limit * READ_GROWTH).min(MAX_TRANSITIONS);
        };
        self.changes.pop();
        if known.is_none() {
            self.changes.clear();
        }
        let new = stored.iter().take(known.unwrap_or(usize::MAX)).rev();
        self.changes.extend(new.map(|(_, change)| Change {
            at: Time::from_unix_ms(change.at).0,
            state: public_state(change.verdict),
        }));
        self.changes.dedup_by_key(|change| change.state);
        let excess = self.changes.len().saturating_sub(MAX_TRANSITIONS);
        self.changes.drain(..excess);
        self.latest = stored.first().map(|(seq, change)| (*seq, change.at));
        // The latest transition may not be stored yet.
        self.changes.push(current);
        Ok(())
    }
}

impl Histories {
    /// Loads the last `days` days of `monitors`, each of which comes with its current state.
    pub(super) async fn update(
        &mut self,
        store: &DynStore,
        monitors: &BTreeMap<MonitorId, Change>,
        now: Timestamp,
        days: u16,
    ) -> Result<(), StoreError> {
        self.0.retain(|monitor, _| monitors.contains_key(monitor));
        let from = unix_ms(now).saturating_sub(u64::from(days) * DAY_MS);
        for (monitor, current) in monitors {
            let history = self.0.entry(monitor.clone()).or_default();
            history.update(store, monitor, *current, from).await?;
            tokio::task::yield_now().await;
        }
        Ok(())
    }

    /// Returns the last `count` days of a component that consists of `monitors`.
    pub(super) fn days(&self, monitors: &[MonitorId], now: Timestamp, count: usize) -> Vec<Day> {
        let histories = monitors.iter().filter_map(|monitor| self.0.get(monitor));
        let sources: Vec<&[Change]> = histories.map(|history| &*history.changes).collect();
        status_page::days(&sources, now, count)
    }
}
