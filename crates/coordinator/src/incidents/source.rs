//! Supplies incidents to the notifier.

use std::sync::Arc;

use api_types::failures::IncidentDetail;
use futures_util::future::BoxFuture;
use futures_util::{FutureExt as _, StreamExt as _, TryStreamExt as _, stream};
use incident::Engine;
use resource::ResourceSet;
use store::{StoreError, Transaction};

use super::{Incidents, rows};
use crate::notifications::{IncidentSource, IncidentStates};

/// Number of incidents whose details are read from the store at once.
const CONCURRENT_READS: usize = 4;

impl Incidents {
    /// Discards the engine if the store is ahead of it. A commit that was cancelled or reported as
    /// failed can be applied after the engine was loaded again.
    async fn discard_if_outdated(&self) -> Result<(), StoreError> {
        let mut slot = self.loaded.lock().await;
        if let Some(loaded) = &*slot
            && !loaded.head.is_current(&self.sources.store).await?
        {
            *slot = None;
        }
        Ok(())
    }

    /// Adds what a message needs from the store. `current` is the incident if the engine has it.
    async fn detail(
        &self,
        id: u64,
        current: Option<IncidentDetail>,
    ) -> Result<Option<IncidentDetail>, StoreError> {
        let IncidentDetail {
            mut incident,
            facts,
            audiences,
            ..
        } = match current {
            Some(detail) => detail,
            None => match rows::read_record(&self.sources.store, id).await? {
                Some(record) => record.render_detail(|_| true),
                None => return Ok(None),
            },
        };
        self.add_gitops_state(&mut incident).await?;
        let mut detail = self.for_message(incident).await?;
        detail.facts = facts;
        detail.audiences = audiences;
        Ok(Some(detail))
    }
}

impl IncidentSource for Incidents {
    fn display_name(&self, monitor: &str) -> Option<String> {
        self.sources.assignments.preferences.display_name(monitor)
    }

    fn incidents(&self, ids: Vec<u64>) -> BoxFuture<'_, Result<IncidentStates, StoreError>> {
        let read = async move {
            // The lock is held during commits, so taking it for each incident would fall behind in a storm.
            self.discard_if_outdated().await?;
            let render =
                |engine: &Engine, id| (id, engine.record(id).map(|it| it.render_detail(|_| true)));
            let current = self
                .read(|engine| Vec::from_iter(ids.iter().map(|id| render(engine, *id))))
                .await?;
            let details = stream::iter(current).map(|(id, current)| async move {
                match self.detail(id, current).await {
                    Err(error @ StoreError::Io(_)) if !error.is_retryable() => {
                        tracing::error!(incident = id, %error, "cannot notify about an unreadable incident");
                        Ok((id, None))
                    }
                    result => result.map(|detail| (id, detail)),
                }
            });
            let mut states: IncidentStates =
                details.buffered(CONCURRENT_READS).try_collect().await?;

            let found = Vec::from_iter(states.iter_mut().filter_map(|(_, detail)| detail.as_mut()));
            self.restate_slowdowns(found).await;
            Ok(states)
        };
        read.boxed()
    }

    fn regroup(&self) -> BoxFuture<'_, Result<Option<Arc<ResourceSet>>, StoreError>> {
        let regroup = async move {
            // If the edit has newer routes, the pager has them too, and asks again.
            let resources = self.sources.resources.snapshot();
            let outcome = self.edit().await?.commit(Transaction::new()).await?;
            Ok(outcome.is_committed().then_some(resources))
        };
        regroup.boxed()
    }
}
