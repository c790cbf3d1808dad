//! Stores channels, routes, SLOs and status pages.
//!
//! Readers share an immutable snapshot. A change is planned on a copy, committed in one
//! transaction and then published, so a rejected change leaves the previous configuration in force.

pub(crate) mod audit;
mod badges;
pub(crate) mod storage;
pub(crate) mod warnings;

use std::collections::BTreeSet;
use std::sync::Arc;

use model::MonitorId;
use parking_lot::RwLock;
use resource::{Action, Batch, Context, Effect, Kind, Rejection, ResourceSet, Spec};
use store::{DynStore, Store as _, StoreError};
use tokio::sync::watch;

use crate::base::clock::unix_ms;
use crate::base::sync::WriteLock;

/// The stored resources.
#[derive(Debug, Default)]
pub(crate) struct Resources {
    current: watch::Sender<Arc<ResourceSet>>,
    unreadable: RwLock<Vec<(Kind, String)>>,
    writes: WriteLock,
    /// Whether a monitors directory is configured.
    has_directory: bool,
}

/// How a batch is applied.
pub(crate) struct ApplyOptions<'a> {
    /// Report the effect without changing anything.
    pub(crate) dry_run: bool,
    /// Monitors that count as existing even if they are not stored yet.
    pub(crate) assumed_monitors: BTreeSet<&'a MonitorId>,
    /// Returns whether the caller may create, change or delete a resource with this spec.
    pub(crate) may_change: &'a (dyn Fn(&Spec) -> bool + Sync),
}

/// The reason why a batch was not applied.
#[derive(Debug, thiserror::Error)]
pub(crate) enum ApplyError {
    /// These resources prevent the batch.
    #[error("{}", .0.iter().map(Rejection::to_string).collect::<Vec<_>>().join("\n"))]
    Rejected(Vec<Rejection>),
    /// The store failed.
    #[error(transparent)]
    Store(#[from] StoreError),
}

impl Resources {
    /// Loads the stored resources.
    pub(crate) async fn open(store: &DynStore, has_directory: bool) -> Result<Self, StoreError> {
        let (set, unreadable) = storage::load(store).await?;
        Ok(Self {
            current: watch::Sender::new(Arc::new(set)),
            unreadable: RwLock::new(unreadable),
            writes: WriteLock::default(),
            has_directory,
        })
    }

    /// Returns the current resources, including their secrets.
    pub(crate) fn snapshot(&self) -> Arc<ResourceSet> {
        self.current.borrow().clone()
    }

    /// Returns the stored resources that cannot be decoded. They are not deleted, so their state must be
    /// kept. Call this before [`Self::snapshot`], so that a repaired resource is in at least one of them.
    pub(crate) fn unreadable(&self, kind: Kind) -> BTreeSet<String> {
        let all = self.unreadable.read();
        all.iter()
            .filter(|(own, _)| *own == kind)
            .map(|(_, name)| name.clone())
            .collect()
    }

    /// Returns a receiver that is notified after each stored change.
    pub(crate) fn subscribe(&self) -> watch::Receiver<Arc<ResourceSet>> {
        self.current.subscribe()
    }

    /// Applies a batch completely or not at all, and returns the resulting resources and its effects.
    pub(crate) async fn apply(
        &self,
        store: &DynStore,
        batch: Batch<'_>,
        options: &ApplyOptions<'_>,
    ) -> Result<(Arc<ResourceSet>, Vec<Effect>), ApplyError> {
        let named = batch
            .puts
            .iter()
            .flat_map(|put| put.spec.monitor_references());
        let named: BTreeSet<&MonitorId> = named.map(|(_, id)| id).collect();
        let mut monitors = BTreeSet::new();
        for id in named {
            if options.assumed_monitors.contains(id) || store.monitor(id).await?.is_some() {
                monitors.insert(id.clone());
            }
        }
        let _writing = self.writes.lock().await;
        let context = Context {
            now_ms: unix_ms(telemetry::clock::wall()),
            has_directory: self.has_directory,
            monitors: &monitors,
            may_change: options.may_change,
        };
        let before = self.snapshot();
        let plan = before.plan(batch, &context);
        let (after, mut effects) = plan.map_err(ApplyError::Rejected)?;
        for effect in &mut effects {
            if let Spec::StatusPage(page) = &effect.resource.spec
                && let Some(old) = before.status_pages.get(&effect.resource.name)
            {
                effect
                    .warnings
                    .extend(badges::moved_badges(&old.spec, page));
            }
        }
        let after = Arc::new(after);
        let is_change = |effect: &Effect| effect.action != Action::Unchanged;
        if !options.dry_run && effects.iter().any(is_change) {
            storage::save(store, &effects).await?;
            self.current.send_replace(Arc::clone(&after));
            self.unreadable
                .write()
                .retain(|(kind, name)| after.get(*kind, name).is_none());
        }
        Ok((after, effects))
    }
}
