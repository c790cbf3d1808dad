//! Reads the history of a page's monitors from their stored transitions.

use std::collections::BTreeMap;

use api_types::Time;
use jiff::Timestamp;
use model::MonitorId;
use status_page::{Change, Day};
use store::{DynStore, MAX_TRANSITIONS, StoreError};

use super::current::public_state;
use crate::control::transitions;

/// The public changes of each monitor. A monitor's transitions are read again only after a new one.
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

impl Histories {
    /// Loads the histories of `monitors`, each of which comes with its current state.
    pub(super) async fn update(
        &mut self,
        store: &DynStore,
        monitors: &BTreeMap<MonitorId, Change>,
    ) -> Result<(), StoreError> {
        self.0.retain(|monitor, _| monitors.contains_key(monitor));
        for (monitor, current) in monitors {
            let history = self.0.entry(monitor.clone()).or_default();
            let latest = transitions::recent(store, monitor, 1).await?;
            let latest = latest.first().map(|(seq, change)| (*seq, change.at));
            if history.latest == latest {
                history.changes.pop();
            } else {
                let stored = transitions::recent(store, monitor, MAX_TRANSITIONS).await?;
                let changes = stored.iter().rev().map(|(_, change)| Change {
                    at: Time::from_unix_ms(change.at).0,
                    state: public_state(change.verdict),
                });
                history.changes = changes.collect();
                history.changes.dedup_by_key(|change| change.state);
                history.latest = latest;
            }
            // The latest transition may not be stored yet.
            history.changes.push(*current);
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
