//! Applies verdict transitions, from the feed or from the store.

use std::sync::Arc;

use model::MonitorId;
use store::{CommitOutcome, Store as _, StoreError, Transaction};

use super::facts::Lookup;
use super::{Edit, Incidents};
use crate::control::feed::{BatchConsumer, FeedTransition};
use crate::control::transitions;

/// Number of monitors whose latest transitions are read at once.
const PAGE_SIZE: usize = 256;

/// The service's consumer of the transition feed.
#[derive(Debug)]
pub(crate) struct Consumer(pub(crate) Arc<Incidents>);

impl BatchConsumer for Consumer {
    async fn handle_batch(
        &mut self,
        transitions: &[FeedTransition],
        has_gap: bool,
        cursor: Transaction,
    ) -> Result<CommitOutcome, StoreError> {
        let service = &self.0;
        if has_gap {
            // Closing a gap takes the list of all monitors.
            service.sources.assignments.loaded.wait().await;
        }
        let mut edit = service.edit().await?;
        if has_gap {
            service.synchronise(&mut edit).await?;
        }
        let ids = Vec::from_iter(transitions.iter().map(|it| it.monitor.clone()));
        let facts = Lookup::prefetch(service, &ids).await?;
        let tracker = &mut edit.loaded.tracker;
        for entry in transitions {
            let (name, transition) = (entry.monitor.as_str(), &entry.transition);
            tracker.handle_transition(&facts, name, transition).await?;
        }
        let kept = service.keep_quoted_failures(&tracker.engine, transitions, cursor);
        let cursor = kept.await?;
        edit.commit(cursor).await
    }
}

impl Incidents {
    /// Applies the latest stored transition of every monitor, in place of those that the feed no
    /// longer has or that predate this service.
    pub(super) async fn synchronise(&self, edit: &mut Edit<'_>) -> Result<(), StoreError> {
        let store = &self.sources.store;
        let rows = self.sources.status.summaries().rows();
        let ids = rows.filter_map(|row| row.monitor.name.parse().ok());
        for page in ids.collect::<Vec<MonitorId>>().chunks(PAGE_SIZE) {
            let facts = Lookup::prefetch(self, page).await?;
            for (id, latest) in page.iter().zip(store.latest_transitions(page, 1).await?) {
                tokio::task::coop::consume_budget().await;
                let latest = latest.first();
                let latest = latest.and_then(|(seq, row)| transitions::decode(id, *seq, row));
                if let Some(latest) = latest {
                    let tracker = &mut edit.loaded.tracker;
                    tracker.handle_latest(&facts, id.as_str(), &latest).await?;
                }
            }
        }
        edit.is_synchronised = true;
        Ok(())
    }
}
