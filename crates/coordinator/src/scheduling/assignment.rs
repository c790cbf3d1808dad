//! Assigns agents to monitors. [`schedule::Pool`] chooses the agents, and this module passes the
//! choice to the monitor states and to the agents' watch streams.

mod members;
mod table;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use model::{Monitor, MonitorId};
use schedule::Pool;
use store::{DynStore, Kind, Store as _, StoreError};
use tokio::time::Instant;
use verdict::Witness;

use crate::base::sync::{ChangeSignal, WriteLock};
use crate::fleet::connections::{Fleet, Identity};
use crate::fleet::failure_domains::{self, FailureDomains};
use crate::identity::roster::{self, Location};
use crate::ingest::admission::{Admission, PreviousInterval};
use crate::scheduling::request_budget::RequestBudgets;
use crate::status::monitor_states::MonitorStates;

pub(crate) use members::Members;
pub(crate) use table::Assignments;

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
    pub(crate) admission: Arc<Admission>,
    pub(crate) fleet: Arc<Fleet>,
    pub(crate) writes: WriteLock,
    pub(crate) schedule_changes: ChangeSignal,
    pub(crate) roster_changes: ChangeSignal,
    /// When the coordinator started.
    pub(crate) started: std::time::Instant,
}

impl Assigner {
    /// Returns the agents that can currently be assigned, and caches them in [`Assignments`].
    pub(crate) async fn members(&self) -> Result<Members, StoreError> {
        let members = roster::members(&self.store).await?.into_iter();
        let members = members.filter(|member| member.revoked_at_ms.is_none());
        let mut locations: BTreeMap<String, Location> = BTreeMap::new();
        // Agents that cannot vote are chosen last, even if they are connected.
        let mut non_voting = BTreeSet::new();
        for member in members {
            if member.quarantined_at_ms.is_some() || member.locked_at_ms.is_some() {
                non_voting.insert(member.location.agent.clone());
            }
            locations.insert(member.location.agent.clone(), member.location);
        }
        let now = Instant::now().into_std();
        let is_past_grace = now.saturating_duration_since(self.started) > STARTUP_GRACE;
        let mut unavailable = non_voting;
        if is_past_grace {
            let silent = locations
                .keys()
                .filter(|agent| !self.fleet.is_alive(agent, now));
            unavailable.extend(silent.cloned());
        }
        let mut domains = self.fleet.failure_domains();
        failure_domains::fill_unknown(&mut domains, locations.keys());
        let members = Members {
            locations,
            unavailable,
            without_certificates: self.fleet.without_client_certificates(),
            domains,
        };
        self.assignments.set_members(members.clone());
        Ok(members)
    }

    /// Restores the assignments at startup. Every assignable agent is treated as just seen, so that
    /// none is marked silent before it has had a chance to reconnect.
    pub(crate) async fn restore(&self) -> Result<(), StoreError> {
        for location in self.members().await?.locations.into_values() {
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
                let agent = &member.location.agent;
                self.states.quarantine(agent, true, self.started);
            }
        }
        self.assign_all().await?;
        // Also accept the results that agents assigned before the restart still have buffered.
        let now = self.states.clock.ms(self.started);
        for monitor in self.store.monitors().await? {
            let agents = self.store.numbered(&monitor.id).await?;
            let before = PreviousInterval::read(&self.store, &monitor.id).await?;
            self.admission
                .restore_watchers(&monitor.id, agents, before, now);
        }
        self.admission.finish_startup();
        Ok(())
    }

    /// Chooses the agents of a monitor. Returns `true` if its agents or any interval changed.
    pub(crate) async fn assign(&self, monitor: &Monitor) -> Result<bool, StoreError> {
        let members = self.members().await?;
        let has_changed = self
            .assign_from(monitor, &members, &members.pool(&monitor.spec))
            .await;
        let intervals_changed = self.apply_budgets();
        Ok(has_changed? || intervals_changed)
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
        let assigned = self.assign(&monitor).await;
        self.schedule_changes.notify();
        assigned.map(drop)
    }

    /// Returns the agents that `monitor` would be assigned, without changing anything.
    pub(crate) async fn preview(&self, monitor: &Monitor) -> Result<Vec<Witness>, StoreError> {
        let members = self.members().await?;
        let current = self.assignments.watchers(&monitor.id).unwrap_or_default();
        let limit = usize::try_from(monitor.spec.max_agents).unwrap_or(usize::MAX);
        let pool = members.pool(&monitor.spec);
        let agents = pool
            .assign(monitor.id.as_str(), &current, limit)
            .into_iter();
        Ok(agents.filter_map(|agent| members.witness(&agent)).collect())
    }

    /// Adjusts intervals to the request budget of each origin. Returns `true` if any changed.
    fn apply_budgets(&self) -> bool {
        let now = Instant::now().into_std();
        let changed = self.budgets.recompute();
        for (id, interval) in &changed {
            self.states.set_interval(id.as_str(), *interval, now);
        }
        !changed.is_empty()
    }

    /// Assigns agents from `pool` to a monitor. Returns `true` if the assignment changed.
    async fn assign_from(
        &self,
        monitor: &Monitor,
        members: &Members,
        pool: &Pool<'_>,
    ) -> Result<bool, StoreError> {
        let known = self.assignments.watchers(&monitor.id);
        let current = match &known {
            Some(current) => current.clone(),
            None => load_assignment(&self.store, &monitor.id).await?,
        };
        let limit = usize::try_from(monitor.spec.max_agents).unwrap_or(usize::MAX);
        let chosen = if monitor.spec.is_paused() {
            Vec::new()
        } else {
            pool.assign(monitor.id.as_str(), &current, limit)
        };
        if current != chosen && chosen.len() >= limit {
            // The assignment only needs to be stored if `max_agents` forced a choice. Write it
            // first, so that a store error leaves the in-memory state unchanged.
            store_assignment(&self.store, &monitor.id, &chosen).await?;
        }
        let witnesses = chosen.iter().filter_map(|agent| members.witness(agent));
        let now = Instant::now().into_std();
        let id = monitor.id.as_str();
        self.states.assign(id, witnesses.collect(), now);
        let has_changed = known.as_ref() != Some(&chosen);
        self.budgets.set(&monitor.id, &monitor.spec, chosen.len());
        let (interval, now) = (monitor.spec.interval.duration(), self.states.clock.ms(now));
        let requested = self.budgets.requested_gate_interval(&monitor.id);
        let interval = requested.map_or(interval, |requested| requested.min(interval));
        let previous = self.admission.assign(&monitor.id, interval, &chosen, now);
        self.assignments.set(&monitor.id, Some(chosen));
        if previous.is_some() {
            // Write this last. If it fails, everything else is already applied and the next
            // assignment retries the write.
            PreviousInterval::write(previous, &self.store, &monitor.id).await?;
            self.admission.mark_persisted(&monitor.id);
        }
        Ok(has_changed)
    }

    /// Reassigns every monitor. Returns `true` if anything changed. A store error for one monitor
    /// does not stop the others from being assigned.
    pub(crate) async fn assign_all(&self) -> Result<bool, StoreError> {
        let members = self.members().await?;
        // Most monitors use the same candidates, so build one pool per combination of regions,
        // labels and client certificate requirement.
        let mut pools: BTreeMap<_, Pool<'_>> = BTreeMap::new();
        let mut result = Ok(false);
        for monitor in self.store.monitors().await? {
            let spec = &monitor.spec;
            let pool = pools
                .entry((
                    spec.regions.clone(),
                    spec.agent_labels.clone(),
                    spec.client_key.is_some(),
                ))
                .or_insert_with(|| members.pool(spec));
            let has_changed = self.assign_from(&monitor, &members, pool).await;
            result = result.and_then(|before| Ok(has_changed? || before));
            tokio::task::yield_now().await;
        }
        let intervals_changed = self.apply_budgets();
        Ok(result? || intervals_changed)
    }

    /// Updates the witnesses of the affected monitors after failure domains have changed. The
    /// assigned agents stay the same, but the number of independent witnesses may differ.
    async fn update_witnesses(&self, members: &Members, before: &BTreeMap<String, FailureDomains>) {
        let now = Instant::now().into_std();
        let known = members.domains.iter();
        let changed_agents = known.filter(|(agent, domains)| before.get(*agent) != Some(domains));
        let monitors = changed_agents.flat_map(|(agent, _)| self.assignments.monitors_of(agent));
        for monitor in monitors.collect::<BTreeSet<MonitorId>>() {
            let watchers = self.assignments.watchers(&monitor).unwrap_or_default();
            let witnesses = watchers.iter().filter_map(|agent| members.witness(agent));
            self.states
                .assign(monitor.as_str(), witnesses.collect(), now);
            tokio::task::yield_now().await;
        }
        let witnesses = members.locations.keys();
        failure_domains::warn_about_shared_networks(
            witnesses.filter_map(|agent| members.witness(agent)),
        );
    }

    /// Removes the assignment of a deleted monitor.
    pub(crate) async fn remove(&self, monitor: &MonitorId) -> Result<(), StoreError> {
        self.assignments.set(monitor, None);
        self.admission.remove(monitor);
        self.budgets.remove(monitor);
        self.apply_budgets();
        let known = self.store.entry(Kind::Assignment, monitor.as_str()).await?;
        if known.is_some() {
            let (kind, id) = (Kind::Assignment, monitor.as_str());
            self.store.replace(kind, id, known.as_deref(), None).await?;
        }
        PreviousInterval::write(None, &self.store, monitor).await
    }

    /// Reassigns monitors when agents join, leave or fall silent. Runs until it is aborted.
    pub(crate) async fn run(self: Arc<Self>) {
        let mut roster = self.roster_changes.subscribe();
        let (mut unavailable, mut without_certificates, mut domains) =
            (BTreeSet::new(), BTreeSet::new(), BTreeMap::new());
        // A failed reassignment is retried at the next poll.
        let mut needs_retry = false;
        loop {
            let is_changed = tokio::select! {
                changed = roster.changed() => {
                    if changed.is_err() {
                        return;
                    }
                    true
                }
                () = tokio::time::sleep(POLL_INTERVAL) => false,
            };
            let result = async {
                let members = self.members().await?;
                if members.domains != domains {
                    let _writing = self.writes.lock().await;
                    self.update_witnesses(&members, &domains).await;
                    domains.clone_from(&members.domains);
                }
                let is_availability_unchanged = members.unavailable == unavailable
                    && members.without_certificates == without_certificates;
                if !is_changed && !needs_retry && is_availability_unchanged {
                    return Ok::<_, StoreError>(false);
                }
                needs_retry = true;
                (unavailable, without_certificates) =
                    (members.unavailable, members.without_certificates);
                self.assignments.set_unavailable(unavailable.clone());
                let _writing = self.writes.lock().await;
                let has_changed = self.assign_all().await?;
                needs_retry = false;
                // A different agent may now run the unauthenticated check, even if no assignment
                // changed.
                Ok(has_changed || !is_availability_unchanged)
            };
            let result = result.await;
            match result {
                Ok(true) => self.schedule_changes.notify(),
                Ok(false) => {}
                Err(error) => {
                    needs_retry = true;
                    // Some monitors may have been reassigned before the error.
                    self.schedule_changes.notify();
                    tracing::error!(%error, "failed to assign agents to monitors; retrying");
                }
            }
        }
    }
}

async fn load_assignment(store: &DynStore, monitor: &MonitorId) -> Result<Vec<String>, StoreError> {
    let known = store.entry(Kind::Assignment, monitor.as_str()).await?;
    let read = known.and_then(|bytes| serde_json::from_slice(&bytes).ok());
    Ok(read.unwrap_or_default())
}

async fn store_assignment(
    store: &DynStore,
    monitor: &MonitorId,
    agents: &[String],
) -> Result<(), StoreError> {
    let bytes = serde_json::to_vec(agents).map_err(|error| StoreError::Io(error.to_string()))?;
    let known = store.entry(Kind::Assignment, monitor.as_str()).await?;
    let (kind, id) = (Kind::Assignment, monitor.as_str());
    // Changes to a monitor are serialised, so this compare-and-swap cannot conflict.
    store
        .replace(kind, id, known.as_deref(), Some(bytes))
        .await?;
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn auth_check_prefers_an_available_agent() {
        let (assigned, docs) = (Assignments::default(), "docs".parse().unwrap());
        assert_eq!(assigned.auth_checker(&docs), None);
        assigned.set(&docs, Some(vec!["b".into(), "a".into()]));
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
