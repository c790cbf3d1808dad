//! Assigns agents to monitors. [`schedule::Pool`] chooses the agents, and this module passes the
//! choice to the [`Placement`] and to the agents' watch streams.
//!
//! A change to a monitor assigns only that monitor. A change to the agents starts a background pass
//! over all monitors, which works in batches and reads no monitor from the store.

mod batch;
mod members;
mod preferences;
mod restore;
mod stand_ins;
mod stored;
mod table;

use std::sync::Arc;
use std::time::Duration;

use alerting::Preferences;
use model::{Monitor, MonitorId};
use parking_lot::Mutex;
use store::{DynStore, Store as _, StoreError};
use tokio::time::{Instant, MissedTickBehavior};
use verdict::Witness;

use crate::base::sync::{ChangeSignal, WriteLock};
use crate::fleet::connections::Fleet;
use crate::fleet::{capabilities, failure_domains};
use crate::identity::roster;
use crate::scheduling::placement::{Placement, Update};
use crate::scheduling::request_budget::{Budgeting, ChangedIntervals, RequestBudgets};
use crate::status::monitor_states::MonitorStates;
use batch::Pending;

pub(crate) use members::{Members, Selector};
pub(crate) use restore::PAGE_SIZE;
pub(crate) use stand_ins::Outdated;
pub(crate) use stored::StoredPlacement;
pub(crate) use table::{Assignments, Scheduled, Subscription};

/// Number of monitors that are assigned together, with one store write.
pub(crate) const BATCH_SIZE: usize = 256;
/// Number of deferred intervals that are updated at a time.
const SWEEP_SIZE: usize = 64;
/// How often the assigner checks which agents are alive.
const POLL_INTERVAL: Duration = Duration::from_secs(5);
/// All agents count as alive for this long after startup, which gives them time to reconnect.
const STARTUP_GRACE: Duration = Duration::from_secs(90);

/// Chooses the agents of each monitor, and passes the choice to the components that need it.
#[derive(Debug)]
pub(crate) struct Assigner {
    pub(crate) store: DynStore,
    pub(crate) assignments: Arc<Assignments>,
    pub(crate) budgets: Arc<RequestBudgets>,
    pub(crate) states: Arc<MonitorStates>,
    pub(crate) placement: Arc<Placement>,
    pub(crate) fleet: Arc<Fleet>,
    pub(crate) writes: WriteLock,
    pub(crate) roster_changes: ChangeSignal,
    /// When the coordinator started.
    pub(crate) started: std::time::Instant,
    /// The agents at the start of the last complete pass over all monitors.
    pub(crate) applied: Mutex<Arc<Members>>,
}

impl Assigner {
    /// Returns the agents that can currently be assigned, and caches them in [`Assignments`].
    pub(crate) async fn members(&self) -> Result<Arc<Members>, StoreError> {
        let mut members = Members::of(roster::members(&self.store).await?, &self.fleet);
        let now = Instant::now().into_std();
        if now.saturating_duration_since(self.started) > STARTUP_GRACE {
            let agents = members.locations.keys();
            let silent = agents.filter(|agent| !self.fleet.is_alive(agent, now));
            members.unavailable.extend(silent.cloned());
        }
        let members = Arc::new(members);
        self.assignments.set_members(Arc::clone(&members));
        Ok(members)
    }

    /// Chooses the agents of created or changed monitors. The caller must hold the write lock.
    ///
    /// The agents receive the new specs even after an error. The assignment is then retried in the
    /// background.
    pub(crate) async fn assign(&self, monitors: &[Monitor]) -> Result<(), StoreError> {
        let refreshed = self.members().await.map(drop);
        let pending = monitors.iter().map(|monitor| {
            let current = self.assignments.watchers(&monitor.id);
            Pending {
                is_new: current.is_none(),
                ..self.pending(monitor, current.unwrap_or_default())
            }
        });
        let placed = self.place(pending.collect(), Budgeting::Immediate).await;
        refreshed
            .and(placed)
            .inspect_err(|_| self.roster_changes.notify())
    }

    /// Makes the agents probe a monitor every `interval` within the request caps, or restores the
    /// regular schedule. The caller must not hold the write lock.
    ///
    /// The evaluator keeps the regular interval. Votes therefore do not expire while agents switch
    /// between the schedules, in either direction.
    pub(crate) async fn set_gate_interval(
        &self,
        id: &MonitorId,
        interval: Option<Duration>,
    ) -> Result<(), StoreError> {
        let _writing = self.writes.lock().await;
        let Some(monitor) = self.store.monitor(id).await? else {
            self.budgets.request_gate_interval(id, None);
            return Ok(());
        };
        // A probe that holds a stream open must end before the next one starts.
        let idle = monitor.spec.idle_stream.map(model::Period::duration);
        let shortest = idle.unwrap_or_default() + Duration::from_secs(1);
        let interval = interval.map(|interval| interval.max(shortest));
        self.budgets.request_gate_interval(id, interval);
        if monitor.spec.always_checks_login() || monitor.spec.widgets {
            // Agents must learn of the gate even if their interval stays the same.
            self.assignments.touch(id);
        }
        self.assign(std::slice::from_ref(&monitor)).await
    }

    /// Notifies the agents of these monitors of a deploy, so that they check both protocol eras.
    pub(crate) fn announce_deploy(&self, monitors: &[String], now_ms: u64) {
        for id in monitors.iter().filter_map(|name| name.parse().ok()) {
            self.budgets.set_deploy_mark(&id, now_ms);
            self.assignments.touch(&id);
        }
    }

    /// Returns the agents that `monitor` would be assigned, without changing anything.
    pub(crate) fn preview(&self, monitor: &Monitor, members: &Members) -> Vec<Witness> {
        let current = self.assignments.watchers(&monitor.id).unwrap_or_default();
        let limit = usize::try_from(monitor.spec.max_agents).unwrap_or(usize::MAX);
        let pool = members.pool(&Selector::of(&monitor.spec));
        members.witnesses(&pool.assign(monitor.id.as_str(), &current, limit))
    }

    /// Removes a deleted monitor from the schedules and from the monitor states.
    pub(crate) fn remove(&self, monitor: &MonitorId) {
        self.placement.send(Update::Remove(monitor.clone()));
        self.assignments.remove(monitor);
        self.assignments
            .preferences
            .set(monitor, Preferences::default());
        self.budgets.remove(monitor);
        self.publish_intervals(self.budgets.recompute());
    }

    /// Passes changed intervals to the evaluators and the agents.
    fn publish_intervals(&self, changed: ChangedIntervals) {
        for (id, interval) in changed {
            self.assignments.touch(&id);
            self.placement.send(Update::Interval { id, interval });
        }
    }

    /// Publishes the intervals whose update was deferred. The caller must not hold the write lock.
    async fn sweep_intervals(&self) {
        loop {
            let writing = self.writes.lock().await;
            let Some(changed) = self.budgets.sweep(SWEEP_SIZE) else {
                return;
            };
            self.publish_intervals(changed);
            drop(writing);
            tokio::task::yield_now().await;
        }
    }

    /// Reassigns every monitor if the agents have changed, or if `is_forced` is set. A store error
    /// for one batch does not stop the others from being assigned. The caller must not hold the
    /// write lock.
    pub(crate) async fn reassign(&self, is_forced: bool) -> Result<(), StoreError> {
        let members = self.members().await?;
        let result = self.assign_all(Arc::clone(&members), is_forced).await;

        // The next poll repeats a failed write, so it needs no further pass over the monitors.
        let agents = members.capabilities_to_store();
        if let Err(error) = capabilities::write(&self.store, &agents).await {
            tracing::debug!(%error, "cannot store the capabilities of agents; retrying");
        }
        result
    }

    async fn assign_all(&self, members: Arc<Members>, is_forced: bool) -> Result<(), StoreError> {
        let applied = Arc::clone(&self.applied.lock());
        if !is_forced && members == applied {
            return Ok(());
        }
        let changed_agents = members.changed_since(&applied);
        if !changed_agents.is_empty() {
            warn_about_shared_networks(&members);
        }
        self.assignments.set_unavailable(members.unreliable());
        let (mut after, mut result) = (None, Ok(()));
        loop {
            let writing = self.writes.lock().await;
            let page = self.assignments.page(after.as_ref(), BATCH_SIZE);
            after = page.get(BATCH_SIZE - 1).map(|(id, ..)| id.clone());
            let pending = page.into_iter().map(|(id, definition, current)| Pending {
                is_outdated: current.iter().any(|agent| changed_agents.contains(agent)),
                is_new: false,
                ordinals: Vec::new(),
                id,
                definition,
                current,
            });
            let budgeting = match after {
                Some(_) => Budgeting::Deferred,
                None => Budgeting::Immediate,
            };
            result = result.and(self.place(pending.collect(), budgeting).await);
            drop(writing);
            if after.is_none() {
                break;
            }
        }
        *self.applied.lock() = members;
        self.sweep_intervals().await;
        result
    }

    /// Reassigns monitors when agents join, leave or fall silent, and publishes deferred intervals.
    /// Runs until it is aborted.
    pub(crate) async fn run(self: Arc<Self>) {
        let mut roster = self.roster_changes.subscribe();
        let mut poll = tokio::time::interval_at(Instant::now() + POLL_INTERVAL, POLL_INTERVAL);
        poll.set_missed_tick_behavior(MissedTickBehavior::Delay);
        // A failed reassignment is retried at the next poll.
        let mut needs_retry = false;
        let mut stored = Arc::<Members>::default();
        loop {
            let is_changed = tokio::select! {
                changed = roster.changed() => {
                    if changed.is_err() {
                        return;
                    }
                    true
                }
                () = self.budgets.sweep_signal.notified() => {
                    self.sweep_intervals().await;
                    continue;
                }
                _ = poll.tick() => false,
            };
            let result = self.reassign(is_changed || needs_retry).await;
            poll.reset();
            needs_retry = result.is_err();
            if let Err(error) = result {
                tracing::error!(%error, "failed to assign agents to monitors; retrying");
            }
            let members = self.assignments.members();
            if self.placement.is_remote()
                && members.domains != stored.domains
                && stored::store_domains(&self.store, &members).await.is_ok()
            {
                stored = members;
            }
        }
    }
}

fn warn_about_shared_networks(members: &Members) {
    let agents = members.locations.keys();
    failure_domains::warn_about_shared_networks(agents.filter_map(|agent| members.witness(agent)));
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn auth_check_prefers_an_available_agent() {
        let (assigned, docs) = (Assignments::default(), "docs".parse().unwrap());
        assert_eq!(assigned.auth_checker(&docs), None);
        assigned.set_for_test(&docs, &["b".into(), "a".into()]);
        for (unavailable, checker) in [(&[][..], "a"), (&["a"], "b"), (&["a", "b"], "a")] {
            assigned.set_unavailable(unavailable.iter().map(|&agent| agent.to_owned()).collect());
            assert_eq!(
                assigned.auth_checker(&docs).as_deref(),
                Some(checker),
                "{unavailable:?}"
            );
        }
    }
}
