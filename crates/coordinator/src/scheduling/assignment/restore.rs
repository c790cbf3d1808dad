//! Loads the assignments at startup, and sends the placement of stored monitors again. Both read
//! the store in pages.

use model::{Monitor, MonitorId};
use store::{DynStore, Store as _, StoreError};

use super::batch::{ASSIGNMENTS, yield_periodically};
use super::{Assigner, Selector, warn_about_shared_networks};
use crate::base::retry::with_retries;
use crate::fleet::capabilities;
use crate::fleet::connections::Identity;
use crate::identity::roster;
use crate::ingest::admission::PreviousInterval;
use crate::scheduling::placement::Update;
use crate::scheduling::request_budget::Budgeting;
use crate::status::graces;

/// Number of monitors that are read from the store at a time.
pub(crate) const PAGE_SIZE: usize = 1000;
/// The name of the task in the log.
const LOADER: &str = "monitor-loader";

/// The ordinals of all agents that a monitor has had, and its earlier interval.
type History = (Vec<(String, u32)>, Option<PreviousInterval>);

/// Reads the history of each monitor.
pub(super) async fn histories(
    store: &DynStore,
    ids: &[MonitorId],
) -> Result<Vec<History>, StoreError> {
    let rows = Vec::from_iter(ids.iter().map(PreviousInterval::id));
    let previous = PreviousInterval::TABLE.get_all(store, &rows).await?;
    Ok(store
        .ordinals(ids)
        .await?
        .into_iter()
        .zip(previous)
        .collect())
}

impl Assigner {
    /// Loads the agents and the monitors' preferences at startup. An agent's silence continues where
    /// the coordinator stopped, so one that was connected has its full time to reconnect.
    pub(crate) async fn restore_agents(&self) -> Result<(), StoreError> {
        self.assignments.preferences.load(&self.store).await?;
        self.fleet
            .restore_capabilities(capabilities::read(&self.store).await?);
        let graces = graces::read(&self.store).await?;
        for location in self.members().await?.locations.values().cloned() {
            self.states.restore_agent(
                &location.agent,
                graces.absence(&location.agent),
                self.started,
            );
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
        self.assignments.set_unavailable(members.unreliable());
        *self.applied.lock() = members;
        Ok(())
    }

    /// Loads some monitors ahead of [`Self::restore`], so that agents can be sent their items.
    pub(crate) async fn restore_first(
        &self,
        ids: &[MonitorId],
        publish: impl Fn(&Monitor),
    ) -> Result<(), StoreError> {
        for ids in ids.chunks(PAGE_SIZE) {
            let page = with_retries(LOADER, || self.store.read_monitors(ids)).await?;
            let page = Vec::from_iter(page.into_iter().flatten());
            self.restore_page(&page, &publish, Budgeting::Immediate)
                .await?;
        }
        Ok(())
    }

    /// Loads the remaining monitors and their assignments, after [`Self::restore_agents`]. Passes
    /// each monitor to `publish` first.
    pub(crate) async fn restore(&self, publish: impl Fn(&Monitor)) -> Result<(), StoreError> {
        let mut after = None;
        loop {
            // One slow read must not make a leader resign, because the next would start over.
            let read = || self.store.monitors_page(after.as_ref(), PAGE_SIZE);
            let mut page = with_retries(LOADER, read).await?;
            after = page.get(PAGE_SIZE - 1).map(|monitor| monitor.id.clone());
            page.retain(|monitor| !self.assignments.contains(&monitor.id));
            self.restore_page(&page, &publish, Budgeting::Deferred)
                .await?;
            if after.is_none() {
                break;
            }
        }
        self.publish_intervals(self.budgets.recompute());
        self.sweep_intervals().await;
        self.placement.send(Update::Started);
        Ok(())
    }

    async fn restore_page(
        &self,
        page: &[Monitor],
        publish: &impl Fn(&Monitor),
        budgeting: Budgeting,
    ) -> Result<(), StoreError> {
        let ids = Vec::from_iter(page.iter().map(|monitor| monitor.id.clone()));
        let names = Vec::from_iter(ids.iter().map(MonitorId::to_string));
        let histories = with_retries(LOADER, || histories(&self.store, &ids)).await?;
        let agents = with_retries(LOADER, || ASSIGNMENTS.get_all(&self.store, &names)).await?;
        let mut batch = Vec::with_capacity(page.len());
        for ((monitor, (ordinals, previous)), current) in page.iter().zip(histories).zip(agents) {
            yield_periodically(batch.len()).await;
            publish(monitor);
            self.send_history(monitor, &ordinals, previous);
            let mut pending = self.pending(monitor, current.unwrap_or_default());
            pending.ordinals = ordinals;
            batch.push(pending);
        }
        match self.place(batch, budgeting).await {
            // The monitors keep their stored agents, and the assigner's first pass tries again.
            Err(error) if error.is_retryable() => *self.applied.lock() = Default::default(),
            result => result?,
        }
        Ok(())
    }

    /// Sends the complete current placement of the monitors after `after` whose shards `is_wanted`
    /// selects, for one page. Returns the position of the next page. The caller must not hold the
    /// write lock.
    pub(crate) async fn resend(
        &self,
        after: Option<&MonitorId>,
        is_wanted: impl Fn(u16) -> bool,
    ) -> Result<Option<MonitorId>, StoreError> {
        let _writing = self.writes.lock().await;
        let mut ids = self.assignments.ids(after, PAGE_SIZE);
        let next = ids.get(PAGE_SIZE - 1).cloned();
        ids.retain(|id| is_wanted(id.shard()));
        let page = self.store.read_monitors(&ids).await?;
        let histories = histories(&self.store, &ids).await?;
        let members = self.assignments.members();
        for (n, (monitor, (ordinals, previous))) in page.iter().zip(histories).enumerate() {
            let Some(monitor) = monitor else {
                continue;
            };
            let (id, configured) = (&monitor.id, monitor.spec.interval.duration());
            self.placement.send(Update::spec(monitor.clone()));
            self.send_history(monitor, &ordinals, previous);
            let agents = self.assignments.watchers(id).unwrap_or_default();
            let selector = Selector::of(&monitor.spec);
            self.placement.send(Update::Agents {
                id: id.clone(),
                unjudged_steps: members.unjudged_steps(&selector, &agents),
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
        Ok(next)
    }

    fn send_history(
        &self,
        monitor: &Monitor,
        ordinals: &[(String, u32)],
        previous: Option<PreviousInterval>,
    ) {
        self.placement.send(Update::History {
            id: monitor.id.clone(),
            interval: self.shortest_interval(&monitor.id, monitor.spec.interval.duration()),
            agents: ordinals.iter().map(|(agent, _)| agent.clone()).collect(),
            previous,
        });
    }
}
