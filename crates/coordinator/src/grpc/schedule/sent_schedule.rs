//! Produces the snapshot and the deltas of one agent's schedule, a part at a time.
//!
//! Before an agent receives a monitor, the coordinator may have to store which slots belong to the
//! agent and that it is being sent secrets. If that write fails, the monitor is withheld: the agent
//! continues without it, or with the version that it already has, possibly from an earlier stream.
//! The monitor is sent as soon as the write succeeds.

use std::collections::BTreeSet;
use std::time::Duration;

use model::MonitorId;
use rpc::v1::ScheduleItem;
use store::{DynStore, StoreError};

use super::reduced_probe::reduce;
use crate::credentials::Credentials;
use crate::credentials::disclosure_log::DisclosureLog;
use crate::fleet::connections::Fleet;
use crate::scheduling::assignment::{Assigner, Scheduled, Subscription};
use crate::scheduling::planner;

/// Number of monitors that are read at a time. A part has at most twice as many items.
pub(super) const PART_SIZE: usize = 256;

/// The progress of sending a schedule on one stream.
pub(super) struct SentSchedule<'a> {
    store: &'a DynStore,
    assigner: &'a Assigner,
    credentials: &'a Credentials,
    agent: &'a str,
    /// The agent gets no probe with one of these fields. As a stand-in, it gets a reduced one.
    unsupported_fields: Vec<&'static str>,
    pub(super) subscription: Subscription<'a>,
    /// The last monitor that the snapshot has visited.
    position: Option<MonitorId>,
    disclosures: DisclosureLog,
    withheld: BTreeSet<String>,
    withheld_count: WithheldCount<'a>,
}

impl<'a> SentSchedule<'a> {
    /// Creates the state for a stream on which nothing has been sent.
    pub(super) fn new(
        assigner: &'a Assigner,
        credentials: &'a Credentials,
        agent: &'a str,
        unsupported_fields: Vec<&'static str>,
    ) -> Self {
        Self {
            store: &assigner.store,
            assigner,
            credentials,
            agent,
            unsupported_fields,
            subscription: assigner.assignments.subscribe(agent),
            position: None,
            disclosures: DisclosureLog::new(agent),
            withheld: BTreeSet::new(),
            withheld_count: WithheldCount {
                fleet: &assigner.fleet,
                monitors: 0,
            },
        }
    }

    /// Returns whether any monitor is being withheld and needs a retry.
    pub(super) fn has_withheld(&self) -> bool {
        !self.withheld.is_empty()
    }

    /// Queues the withheld monitors for the next deltas.
    pub(super) fn retry_withheld(&self) {
        for id in self.withheld.iter().filter_map(|id| id.parse().ok()) {
            self.subscription.queue(&id);
        }
    }

    /// Returns the next items of the snapshot, and whether more follow. A monitor that changes in
    /// the meantime is also part of a later delta.
    pub(super) async fn next_snapshot_part(&mut self) -> (Vec<ScheduleItem>, bool) {
        let mut monitors = Vec::new();
        loop {
            let after = self.position.as_ref();
            self.position = self.subscription.scan(after, PART_SIZE, &mut monitors);
            if self.position.is_none() || monitors.len() >= PART_SIZE {
                break;
            }
            tokio::task::yield_now().await;
        }
        monitors.retain(|monitor| self.is_supported(monitor));
        (self.items(monitors).await, self.position.is_some())
    }

    /// Returns the next items to add or update, and the IDs of monitors to remove. Returns `None`
    /// if the agent has fallen so far behind that it needs a new snapshot.
    pub(super) async fn next_delta(&mut self) -> Option<(Vec<ScheduleItem>, Vec<String>)> {
        let changes = self.subscription.take(PART_SIZE)?;
        let (monitors, unsupported): (Vec<_>, Vec<_>) = changes
            .assigned
            .into_iter()
            .partition(|monitor| self.is_supported(monitor));
        let mut removed = changes.removed;
        removed.extend(unsupported.iter().map(|monitor| monitor.id.to_string()));
        for id in &removed {
            self.withheld.remove(id);
        }
        let mut items = self.items(monitors).await;
        // Only a snapshot needs placeholders.
        items.retain(|item| item.probe.is_some());
        Some((items, removed))
    }

    /// Returns the items of those of `ids` that the agent can be sent now.
    pub(super) async fn items_of(&mut self, ids: &[MonitorId]) -> Vec<ScheduleItem> {
        let monitors = ids.iter().filter_map(|id| self.subscription.get(id));
        let monitors = monitors.filter(|it| self.is_supported(it)).collect();
        let mut items = self.items(monitors).await;
        items.retain(|item| item.probe.is_some());
        items
    }

    fn is_supported(&self, monitor: &Scheduled) -> bool {
        let selector = &monitor.definition.selector;
        !selector.needs_any(&self.unsupported_fields) || self.stands_in(monitor)
    }

    fn stands_in(&self, monitor: &Scheduled) -> bool {
        let selector = &monitor.definition.selector;
        monitor.is_stand_in && selector.allows_stand_in(&self.unsupported_fields)
    }

    /// Builds the items of `monitors` after storing what they need. A monitor that cannot be sent
    /// gets a placeholder.
    async fn items(&mut self, mut monitors: Vec<Scheduled>) -> Vec<ScheduleItem> {
        let (assignments, budgets) = (&self.assigner.assignments, &self.assigner.budgets);
        let filled =
            planner::fill_ordinals(self.store, assignments, self.agent, &mut monitors).await;
        let (now, mut items) = (since_epoch(), Vec::with_capacity(monitors.len()));
        for monitor in &monitors {
            let mut item = planner::item(monitor, budgets, now);
            if self.stands_in(monitor)
                && let Some(probe) = item.as_mut().and_then(|item| item.probe.as_mut())
            {
                reduce(probe, &self.unsupported_fields);
            }
            if item.is_some() {
                self.withheld.remove(monitor.id.as_str());
            } else {
                self.withheld.insert(monitor.id.to_string());
            }
            let item = item.and_then(|item| self.credentials.add_token(&monitor.id, item));
            items.push(item.unwrap_or_else(|| planner::placeholder(&monitor.id)));
        }
        let unwritten = self.disclosures.record(self.store, &items).await;
        for (item, monitor) in items.iter_mut().zip(&monitors) {
            if unwritten.monitors.contains(&item.monitor_id) {
                *item = planner::placeholder(&monitor.id);
            }
        }
        self.withheld.extend(unwritten.monitors);
        self.withheld_count
            .set(self.withheld.len(), filled.err().or(unwritten.error));
        items
    }
}

/// The number of monitors withheld from one agent. It is part of the fleet's total until dropped.
struct WithheldCount<'a> {
    fleet: &'a Fleet,
    monitors: usize,
}

impl WithheldCount<'_> {
    fn set(&mut self, monitors: usize, error: Option<StoreError>) {
        let before = std::mem::replace(&mut self.monitors, monitors);
        let (before, after) = self.fleet.update_withheld(before, monitors);
        if before == 0 && after > 0 {
            let error = error.map(|error| error.to_string()).unwrap_or_default();
            tracing::error!(
                "data-dir: cannot store the data required to send some monitors to agents; agents continue without these monitors, or with their previous settings: {error}"
            );
        } else if before > 0 && after == 0 {
            tracing::info!("agents are receiving all of their monitors again");
        }
    }
}

impl Drop for WithheldCount<'_> {
    fn drop(&mut self) {
        self.set(0, None);
    }
}

/// Returns the coordinator's wall clock time as a duration since the Unix epoch.
fn since_epoch() -> Duration {
    let since_epoch = telemetry::clock::wall().duration_since(jiff::Timestamp::UNIX_EPOCH);
    Duration::try_from(since_epoch).unwrap_or_default()
}

#[cfg(test)]
mod tests;
