//! Reviews the stored tool lists, once for each fingerprint.

use std::collections::BTreeMap;
use std::sync::Arc;

use contract::{Standing, add_growth, review, with_requirements};
use model::contract::Drift;
use model::{MonitorId, ToolReview, ToolRules};
use store::{DynStore, Store as _, StoreError};

use super::{MAX_GROUP, RETRY_DELAY, load_tool_list};
use crate::status::monitor_states::MonitorStates;

pub(crate) struct Reviewer<'a> {
    store: &'a DynStore,
    states: &'a MonitorStates,
    prefetched: BTreeMap<String, ToolRules>,
}

impl<'a> Reviewer<'a> {
    pub(super) const fn new(store: &'a DynStore, states: &'a MonitorStates) -> Self {
        Self {
            store,
            states,
            prefetched: BTreeMap::new(),
        }
    }

    /// Reads the rules of `monitors` with one query. If that fails, each is read when it is needed.
    pub(super) async fn prefetch(mut self, monitors: &[String]) -> Self {
        if let Ok(rules) = self.read_rules(monitors).await {
            self.prefetched = rules;
        }
        self
    }

    /// Returns the rules of those of `monitors` that exist.
    async fn read_rules(
        &self,
        monitors: &[String],
    ) -> Result<BTreeMap<String, ToolRules>, StoreError> {
        let ids: Vec<MonitorId> = monitors
            .iter()
            .filter_map(|name| name.parse().ok())
            .collect();
        let found = self.store.read_monitors(&ids).await?.into_iter().flatten();
        Ok(found
            .map(|monitor| (monitor.id.to_string(), monitor.spec.tool_rules()))
            .collect())
    }

    /// Updates some of the queued monitors. Returns `true` if more may be waiting.
    pub(super) async fn update_queued(self) -> bool {
        let states = self.states;
        let monitors = Vec::from_iter(
            std::iter::from_fn(|| states.contract_queue.poll_review()).take(MAX_GROUP),
        );
        if monitors.is_empty() {
            return false;
        }
        let reviewer = self.prefetch(&monitors).await;
        for (index, monitor) in monitors.iter().enumerate() {
            if let Err(error) = reviewer.update(monitor).await {
                tracing::error!(%monitor, %error, "failed to review a tool list; retrying");
                monitors[index..]
                    .iter()
                    .for_each(|it| states.contract_queue.request_review(it));
                tokio::time::sleep(RETRY_DELAY).await;
                break;
            }
        }
        true
    }

    /// Updates those of `monitors` whose verdict depends on a review, so that a restart is
    /// not a recovery.
    pub(super) async fn update_required(&self, monitors: &[String]) -> Result<(), StoreError> {
        for (monitor, rules) in self.read_rules(monitors).await? {
            if rules.has_requirements() {
                self.update(&monitor).await?;
            }
        }
        Ok(())
    }

    /// Updates a monitor's reviews.
    pub(super) async fn update(&self, monitor: &str) -> Result<(), StoreError> {
        let tracked = self.states.contract(monitor).unwrap_or_default();
        let before = self.states.reviews(monitor);
        let mut reviews = self.of_seen(monitor, &tracked).await?;
        // A rejected list stands in for one that has not arrived yet.
        if reviews.len() < tracked.groups().len()
            && reviews.iter().all(|it| it.violation().is_none())
            && let Some(rejected) = before.iter().find(|it| it.violation().is_some())
        {
            let again = self.judged(monitor, &rejected.fingerprint).await?;
            reviews.extend(again.filter(|it| it.violation().is_some()));
        }
        self.states.set_reviews(monitor, reviews);
        Ok(())
    }

    /// Returns the review of each stored list that agents see, with the monitor's requirements.
    pub(crate) async fn of_seen(
        &self,
        monitor: &str,
        tracked: &Standing,
    ) -> Result<Vec<Arc<ToolReview>>, StoreError> {
        let mut reviews = Vec::new();
        for fingerprint in Vec::from_iter(tracked.groups().iter().filter_map(|it| it.fingerprint)) {
            if tracked
                .entry(fingerprint)
                .is_some_and(|it| it.held_bytes > 0)
            {
                reviews.extend(self.judged(monitor, fingerprint).await?);
            }
        }
        Ok(reviews)
    }

    async fn judged(
        &self,
        monitor: &str,
        fingerprint: &str,
    ) -> Result<Option<Arc<ToolReview>>, StoreError> {
        let Some(plain) = self.of_list(monitor, fingerprint).await? else {
            return Ok(None);
        };
        let judged = with_requirements(ToolReview::clone(&plain), &self.rules(monitor).await?);
        Ok(Some(if judged == *plain {
            plain
        } else {
            judged.into()
        }))
    }

    /// Adds a change if the list has outgrown the monitor's limit.
    pub(super) async fn add_growth(
        &self,
        monitor: &str,
        old: &str,
        new: &str,
        drifts: [&mut Drift; 2],
    ) -> Result<(), StoreError> {
        if let (Some(old), Some(new)) = (
            self.of_list(monitor, old).await?,
            self.of_list(monitor, new).await?,
        ) {
            let rules = self.rules(monitor).await?;
            for drift in drifts {
                add_growth(drift, old.tokens, new.tokens, &rules);
            }
        }
        Ok(())
    }

    /// Reads the store, because only the leader has the rules in memory.
    pub(super) async fn rules(&self, monitor: &str) -> Result<ToolRules, StoreError> {
        let rules = match self.prefetched.get(monitor) {
            Some(rules) => Some(rules.clone()),
            None => self
                .read_rules(&[monitor.to_owned()])
                .await?
                .remove(monitor),
        };
        Ok(rules.unwrap_or_default())
    }

    async fn of_list(
        &self,
        monitor: &str,
        fingerprint: &str,
    ) -> Result<Option<Arc<ToolReview>>, StoreError> {
        if let Some(known) = self.states.review_cache.get(fingerprint) {
            return Ok(Some(known));
        }
        let Some(list) = load_tool_list(self.store, monitor, fingerprint).await? else {
            return Ok(None);
        };
        let found = tokio::task::spawn_blocking(move || review(&list, tokens::estimate)).await;
        let found = Arc::new(found.map_err(|error| StoreError::Io(error.to_string()))?);
        self.states.review_cache.insert(&found);
        Ok(Some(found))
    }
}
