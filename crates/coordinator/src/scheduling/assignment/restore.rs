//! Loads the assignments at startup, and sends the placement of stored monitors again. Both read
//! the store in pages.

use std::collections::BTreeMap;

use model::{Monitor, MonitorId};
use serde::de::DeserializeOwned;
use store::{Store as _, StoreError};

use super::batch::{ASSIGNMENTS, yield_periodically};
use super::{Assigner, warn_about_shared_networks};
use crate::base::table::{Entries, Table};
use crate::fleet::connections::Identity;
use crate::identity::roster;
use crate::ingest::admission::PreviousInterval;
use crate::scheduling::placement::Update;
use crate::scheduling::request_budget::Budgeting;

/// Number of monitors that are read from the store at a time.
pub(crate) const PAGE_SIZE: usize = 1000;

/// The stored assignments and earlier intervals, by entry ID.
struct StoredEntries(BTreeMap<String, Vec<u8>>);

impl StoredEntries {
    fn take<T: DeserializeOwned>(&mut self, table: Table<T>, id: &str) -> Option<T> {
        table.decode(id, &self.0.remove(id)?).ok().flatten()
    }
}

impl Assigner {
    /// Restores the assignments at startup. Every assignable agent is treated as just seen, so that
    /// none is marked silent before it has had a chance to reconnect.
    pub(crate) async fn restore(&self) -> Result<(), StoreError> {
        self.assignments.options.load(&self.store).await?;
        for location in self.members().await?.locations.values().cloned() {
            self.states.record_activity(&location.agent, self.started);
            let identity = Identity {
                agent: location.agent,
                region: location.region,
                provider: location.provider,
                is_private: location.private,
            };
            self.fleet.register(identity, self.started);
        }
        for member in roster::members(&self.store).await? {
            if member.quarantined_at_ms.is_some() && member.revoked_at_ms.is_none() {
                self.placement.quarantine(&member.location.agent, true);
            }
        }
        let members = self.members().await?;
        warn_about_shared_networks(&members);
        self.assignments
            .set_unavailable(members.unavailable.clone());
        *self.applied.lock() = members;
        let (mut entries, mut after) = (self.stored_entries().await?, None);
        loop {
            let page = self.store.monitors_page(after.as_ref(), PAGE_SIZE).await?;
            let mut batch = Vec::with_capacity(page.len());
            for (monitor, ordinals) in page.iter().zip(self.ordinals(&page).await?) {
                self.send_history(monitor, &ordinals, &mut entries);
                let current = entries
                    .take(ASSIGNMENTS, monitor.id.as_str())
                    .unwrap_or_default();
                let mut pending = self.pending(monitor, current);
                pending.ordinals = ordinals;
                batch.push(pending);
            }
            self.place(batch, Budgeting::Deferred).await?;
            after = next_position(&page);
            if after.is_none() {
                break;
            }
        }
        self.publish_intervals(self.budgets.recompute());
        self.sweep_intervals().await;
        self.placement.send(Update::Started);
        Ok(())
    }

    /// Sends the complete current placement of every monitor in the lanes that `is_wanted` selects.
    /// The caller must not hold the write lock.
    pub(crate) async fn resend(&self, is_wanted: impl Fn(u16) -> bool) -> Result<(), StoreError> {
        let (mut entries, mut after) = (self.stored_entries().await?, None);
        loop {
            let _writing = self.writes.lock().await;
            let mut page = self.store.monitors_page(after.as_ref(), PAGE_SIZE).await?;
            after = next_position(&page);
            page.retain(|monitor| is_wanted(monitor.id.lane()));
            let ordinals = self.ordinals(&page).await?;
            let members = self.assignments.members();
            for (n, (monitor, ordinals)) in page.iter().zip(ordinals).enumerate() {
                let (id, configured) = (&monitor.id, monitor.spec.interval.duration());
                self.placement.send(Update::Spec(Box::new(monitor.clone())));
                self.send_history(monitor, &ordinals, &mut entries);
                let agents = self.assignments.watchers(id).unwrap_or_default();
                self.placement.send(Update::Agents {
                    id: id.clone(),
                    witnesses: members.witnesses(&agents),
                    interval: self.shortest_interval(id, configured),
                });
                self.placement.send(Update::Interval {
                    id: id.clone(),
                    interval: self.budgets.interval(id).unwrap_or(configured),
                });
                self.placement.resend_maintenance(id.clone());
                yield_periodically(n).await;
            }
            if after.is_none() {
                return Ok(());
            }
        }
    }

    async fn stored_entries(&self) -> Result<StoredEntries, StoreError> {
        let entries = Entries::new(&self.store, ASSIGNMENTS.collection(), "");
        entries.collect().await.map(StoredEntries)
    }

    async fn ordinals(&self, monitors: &[Monitor]) -> Result<Vec<Vec<(String, u32)>>, StoreError> {
        let ids: Vec<MonitorId> = monitors.iter().map(|monitor| monitor.id.clone()).collect();
        self.store.ordinals(&ids).await
    }

    fn send_history(
        &self,
        monitor: &Monitor,
        ordinals: &[(String, u32)],
        entries: &mut StoredEntries,
    ) {
        self.placement.send(Update::History {
            id: monitor.id.clone(),
            interval: self.shortest_interval(&monitor.id, monitor.spec.interval.duration()),
            agents: ordinals.iter().map(|(agent, _)| agent.clone()).collect(),
            previous: entries.take(PreviousInterval::TABLE, &PreviousInterval::id(&monitor.id)),
        });
    }
}

/// Returns the ID after which the page that follows `page` starts, or `None` if it is the last one.
pub(crate) fn next_position(page: &[Monitor]) -> Option<MonitorId> {
    page.get(PAGE_SIZE - 1).map(|monitor| monitor.id.clone())
}
