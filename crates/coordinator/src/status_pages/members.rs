//! Records which monitors each page has had, and when.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use resource::ResourceSet;
use status_page::Members;
use store::{DynStore, Store as _, StoreError, Transaction};
use verdict::Ms;

use super::{Sources, StatusPages};
use crate::base::clock::unix_ms;
use crate::base::table::{OnCorrupt, Table};

const TICK: Duration = Duration::from_secs(1);

/// The members by page name.
const MEMBERS: Table<Members> = Table::named("status-page-members", OnCorrupt::Skip);
/// The [`Membership::joined_at`] of each page. Releases up to 0.10.0 do not write it.
const JOINS: Table<BTreeMap<String, Ms>> = Table::named("status-page-joins", OnCorrupt::Skip);

/// The monitors of one page.
#[derive(Debug, Clone, Default)]
pub(super) struct Membership {
    pub(super) members: Members,
    /// When the page got each monitor, if that is known.
    pub(super) joined_at: BTreeMap<String, Ms>,
}

/// The monitors of all pages.
#[derive(Debug)]
pub(super) struct Memberships {
    state: Mutex<State>,
    /// Locked during a write, so that an older state cannot be committed after a newer one.
    storing: tokio::sync::Mutex<()>,
}

#[derive(Debug, Default)]
struct State {
    pages: BTreeMap<String, Membership>,
    /// The resources that `pages` reflects.
    resources: Option<Arc<ResourceSet>>,
    unstored: BTreeSet<String>,
}

impl Memberships {
    pub(super) async fn load(store: &DynStore) -> Result<Self, StoreError> {
        let mut joins: BTreeMap<String, _> = JOINS.scan(store, "").collect().await?;
        let mut state = State::default();
        let mut rows = MEMBERS.scan(store, "");
        while let Some((name, members)) = rows.next().await? {
            let joined_at = joins.remove(&name).unwrap_or_default();
            state.pages.insert(name, Membership { members, joined_at });
        }
        Ok(Self {
            state: Mutex::new(state),
            storing: tokio::sync::Mutex::default(),
        })
    }

    /// Follows the pages until it is aborted. Unstored changes are retried with the next tick.
    pub(super) async fn run(&self, sources: &Sources) {
        let (mut was_ok, mut read_for) = (true, None);
        loop {
            self.update(sources);
            let mut result = self.store(&sources.store).await;
            // A page can then be shown even if the store fails before its first visitor.
            let resources = self.state.lock().resources.clone();
            if result.is_ok()
                && read_for.as_ref().map(Arc::as_ptr) != resources.as_ref().map(Arc::as_ptr)
            {
                let monitors = self
                    .state
                    .lock()
                    .monitors()
                    .into_iter()
                    .map(str::to_owned)
                    .collect();
                result = sources.record.refresh_cached(&monitors).await;
                read_for = result.as_ref().ok().and(resources);
            }
            if let Some(error) = result.as_ref().err().filter(|_| was_ok) {
                tracing::warn!(%error, "cannot record the monitors of status pages; retrying");
            }
            was_ok = result.is_ok();
            tokio::time::sleep(TICK).await;
        }
    }

    /// Returns the monitors of a page, by its present spec.
    pub(super) fn of(&self, sources: &Sources, page: &str) -> Membership {
        self.update(sources);
        self.state
            .lock()
            .pages
            .get(page)
            .cloned()
            .unwrap_or_default()
    }

    /// Removes a former monitor from a page, and stores that. Returns `false` if it is not one.
    pub(super) async fn remove_former(
        &self,
        sources: &Sources,
        page: &str,
        monitor: &str,
    ) -> Result<bool, StoreError> {
        self.update(sources);
        {
            let state = &mut *self.state.lock();
            let Some(Membership { members, joined_at }) = state.pages.get_mut(page) else {
                return Ok(false);
            };
            if !members.remove_former(monitor) {
                return Ok(false);
            }
            if !members.monitors().any(|name| name == monitor) {
                joined_at.remove(monitor);
            }
            state.unstored.insert(page.to_owned());
            sources.record.set_cached(&state.monitors());
        }
        self.store(&sources.store).await?;
        Ok(true)
    }

    /// Applies the present specs.
    fn update(&self, sources: &Sources) {
        let state = &mut *self.state.lock();
        let unreadable = sources.resources.unreadable(resource::Kind::StatusPage);
        let resources = sources.resources.snapshot();
        if state
            .resources
            .as_ref()
            .is_some_and(|known| Arc::ptr_eq(known, &resources))
        {
            return;
        }

        let (specs, now) = (&resources.status_pages, unix_ms(telemetry::clock::wall()));
        let is_deleted = |name: &String| !specs.contains_key(name) && !unreadable.contains(name);
        let deleted = state.pages.extract_if(.., |name, _| is_deleted(name));
        state.unstored.extend(deleted.map(|(name, _)| name));
        for (name, page) in specs {
            let Membership { members, joined_at } = state.pages.entry(name.clone()).or_default();
            let before = BTreeSet::from_iter(members.monitors().map(str::to_owned));
            if members.handle_spec(&page.spec, now, sources.rollups.reference_ms()) {
                let present = BTreeSet::from_iter(members.monitors());
                joined_at.retain(|monitor, _| present.contains(monitor.as_str()));
                let new = present
                    .into_iter()
                    .filter(|monitor| !before.contains(*monitor));
                joined_at.extend(new.map(|monitor| (monitor.to_owned(), now)));
                state.unstored.insert(name.clone());
            }
        }
        sources.record.set_cached(&state.monitors());
        state.resources = Some(resources);
    }

    async fn store(&self, store: &DynStore) -> Result<(), StoreError> {
        let _storing = self.storing.lock().await;
        let names = std::mem::take(&mut self.state.lock().unstored);
        let mut transaction = Transaction::new();
        for name in &names {
            let page = self.state.lock().pages.get(name).cloned();
            transaction = MEMBERS.write(transaction, name, page.as_ref().map(|it| &it.members))?;
            transaction = JOINS.write(transaction, name, page.as_ref().map(|it| &it.joined_at))?;
        }
        if transaction.is_empty() {
            return Ok(());
        }
        let outcome = store.commit(transaction).await;
        outcome
            .map(drop)
            .inspect_err(|_| self.state.lock().unstored.extend(names))
    }
}

impl StatusPages {
    /// Returns the monitors that have left a component of a page, which still shows their history.
    pub(crate) fn former_monitors(&self, page: &str) -> Vec<String> {
        let Membership { members, .. } = self.memberships.of(&self.sources, page);
        members.former().into_iter().map(str::to_owned).collect()
    }

    /// Removes the history of a former monitor from a page. Returns `false` if it is not one.
    pub(crate) async fn remove_former_monitor(
        &self,
        page: &str,
        monitor: &str,
    ) -> Result<bool, StoreError> {
        let result = self
            .memberships
            .remove_former(&self.sources, page, monitor)
            .await;
        // The cached files would be reused, because the page's present states have not changed.
        self.caches.lock().remove(page);
        result
    }
}

impl State {
    fn monitors(&self) -> BTreeSet<&str> {
        self.pages
            .values()
            .flat_map(|page| page.members.monitors())
            .collect()
    }
}
