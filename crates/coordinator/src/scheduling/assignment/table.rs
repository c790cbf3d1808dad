//! The current assignments, and the changes to them that each watch stream has yet to send.

mod subscription;

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Bound;
use std::sync::Arc;

use api_types::statuses::OnlyChecks;
use model::{Monitor, MonitorId};
use parking_lot::{Mutex, MutexGuard};
use verdict::Witness;

use super::preferences::PreferenceIndex;
use super::{Members, Outdated};
use crate::base::sync::Latch;
use crate::scheduling::planner::Definition;
use crate::status::monitor_states::options_hash;
use subscription::Stream;

pub(crate) use subscription::{Scheduled, Subscription};

/// Maps monitors to their definitions and agents.
#[derive(Debug, Default)]
pub(crate) struct Assignments {
    index: Mutex<Index>,
    pub(crate) preferences: PreferenceIndex,
    /// Opens when every stored monitor is in memory. Until then, a missing one may still exist.
    pub(crate) loaded: Latch,
}

/// An index into [`Index::agents`].
type AgentNumber = u32;

#[derive(Debug, Default)]
struct Index {
    monitors: BTreeMap<Arc<MonitorId>, Entry>,
    /// Every agent that has been assigned or has connected since startup.
    agents: Vec<Agent>,
    numbers: BTreeMap<String, AgentNumber>,
    /// Agents that are silent or not eligible to vote.
    unavailable: BTreeSet<String>,
    members: Arc<Members>,
    /// Increases with every change to an agent's schedule.
    revision: u64,
}

#[derive(Debug)]
struct Agent {
    name: String,
    /// An agent has two streams while a new one replaces the old one.
    streams: Vec<Stream>,
}

#[derive(Debug)]
struct Entry {
    definition: Arc<Definition>,
    watchers: Box<[Watcher]>,
    /// The agent whose schedule includes the unauthenticated check.
    auth_checker: Option<AgentNumber>,
    /// Whether the agents probe without the settings that they lack.
    has_stand_ins: bool,
}

#[derive(Debug, Clone, Copy)]
struct Watcher {
    agent: AgentNumber,
    /// The agent's ordinal for the monitor, if it is known to be stored.
    ordinal: Option<u16>,
}

/// A monitor's definition and agents.
pub(super) type Assignment = (MonitorId, Arc<Definition>, Vec<String>);

impl Assignments {
    /// Returns how many monitors an agent probes. This visits every monitor.
    pub(crate) fn monitor_count(&self, agent: &str) -> Option<usize> {
        let index = self.lock();
        let number = *index.numbers.get(agent)?;
        let watchers = index.monitors.values().flat_map(|entry| &entry.watchers);
        Some(watchers.filter(|it| it.agent == number).count())
    }

    /// Returns the number of monitors, including paused ones.
    pub(crate) fn len(&self) -> usize {
        self.lock().monitors.len()
    }

    /// Returns whether a monitor exists.
    pub(crate) fn contains(&self, monitor: &MonitorId) -> bool {
        self.lock().monitors.contains_key(monitor)
    }

    /// Returns where a monitor's probes stop, unless they go further.
    pub(crate) fn only_checks(&self, monitor: &MonitorId) -> Option<OnlyChecks> {
        self.lock().monitors.get(monitor)?.definition.only_checks
    }

    /// Returns whether a monitor's probes end at the server's login.
    pub(crate) fn checks_only_login(&self, monitor: &MonitorId) -> bool {
        self.only_checks(monitor) == Some(OnlyChecks::Login)
    }

    /// Returns whether the schedules have a monitor with other options for its probes.
    pub(crate) fn has_other_options(&self, monitor: &Monitor) -> bool {
        let hash = options_hash(&monitor.spec);
        let index = self.lock();
        let entry = index.monitors.get(&monitor.id);
        entry.is_some_and(|entry| entry.definition.options_hash != hash)
    }

    /// Returns whether the schedules have this generation of a monitor.
    pub(crate) fn is_current(&self, monitor: &Monitor) -> bool {
        let index = self.lock();
        let entry = index.monitors.get(&monitor.id);
        entry.is_some_and(|entry| entry.definition.generation == monitor.generation)
    }

    /// Returns the agents assigned to a monitor.
    pub(crate) fn watchers(&self, monitor: &MonitorId) -> Option<Vec<String>> {
        let index = self.lock();
        Some(index.names(index.monitors.get(monitor)?))
    }

    /// Returns the agents assigned to a monitor, with their failure domains.
    pub(crate) fn witnesses(&self, monitor: &MonitorId) -> Vec<Witness> {
        let agents = self.watchers(monitor).unwrap_or_default();
        self.members().witnesses(&agents)
    }

    /// Returns the agents to upgrade, if no live agent supports all of a monitor's settings.
    pub(crate) fn outdated(&self, monitor: &str) -> Option<Outdated> {
        let id: MonitorId = monitor.parse().ok()?;
        let definition = Arc::clone(&self.lock().monitors.get(&id)?.definition);
        if definition.max_agents == 0 {
            return None;
        }
        self.members().outdated(&definition.selector)
    }

    /// Returns whether a monitor is assigned to an agent.
    pub(crate) fn is_assigned(&self, monitor: &MonitorId, agent: &str) -> bool {
        let index = self.lock();
        let pair = index.monitors.get(monitor).zip(index.numbers.get(agent));
        pair.is_some_and(|(entry, agent)| entry.watcher(*agent).is_some())
    }

    /// Returns the agent that runs a monitor's unauthenticated check. Prefers an available agent.
    pub(crate) fn auth_checker(&self, monitor: &MonitorId) -> Option<String> {
        let index = self.lock();
        let agent = index.auth_checker(&index.monitors.get(monitor)?.watchers)?;
        Some(index.name(agent).clone())
    }

    /// Returns the enrolled agents as the assigner last read them.
    pub(crate) fn members(&self) -> Arc<Members> {
        Arc::clone(&self.lock().members)
    }

    pub(super) fn set_members(&self, members: Arc<Members>) {
        self.lock().members = members;
    }

    /// Sets the agents that are silent, lack a route or may not vote. A monitor's unauthenticated check
    /// moves to another agent's schedule at its next [`Self::set`].
    pub(super) fn set_unavailable(&self, unavailable: BTreeSet<String>) {
        self.lock().unavailable = unavailable;
    }

    /// Returns up to `limit` monitors with IDs above `after`, ordered by ID.
    pub(super) fn page(&self, after: Option<&MonitorId>, limit: usize) -> Vec<Assignment> {
        let index = self.lock();
        let page = index.after(after).take(limit).map(|(id, entry)| {
            let definition = Arc::clone(&entry.definition);
            (MonitorId::clone(id), definition, index.names(entry))
        });
        page.collect()
    }

    /// Like [`Self::page`], but returns only the IDs.
    pub(super) fn ids(&self, after: Option<&MonitorId>, limit: usize) -> Vec<MonitorId> {
        let index = self.lock();
        index
            .after(after)
            .take(limit)
            .map(|(id, _)| MonitorId::clone(id))
            .collect()
    }

    /// Sets a monitor's definition and agents, and queues it for the agents whose schedule changes.
    /// `ordinals` are stored ordinals to cache.
    pub(crate) fn set(
        &self,
        monitor: &MonitorId,
        definition: Arc<Definition>,
        agents: &[String],
        has_stand_ins: bool,
        ordinals: &[(String, u32)],
    ) {
        let mut index = self.lock();
        let (id, old) = match index.monitors.remove_entry(monitor) {
            Some((id, old)) => (id, Some(old)),
            None => (Arc::new(monitor.clone()), None),
        };
        let watchers = agents.iter().map(|name| {
            let agent = index.number(name);
            let cached = old.as_ref().and_then(|old| old.watcher(agent)?.ordinal);
            let stored = || ordinals.iter().find(|(other, _)| other == name);
            let ordinal = cached.or_else(|| u16::try_from(stored()?.1).ok());
            Watcher { agent, ordinal }
        });
        let watchers: Box<[Watcher]> = watchers.collect();
        let new = Entry {
            auth_checker: definition
                .has_credential
                .then(|| index.auth_checker(&watchers))
                .flatten(),
            definition,
            watchers,
            has_stand_ins,
        };
        for entry in old.iter().chain([&new]) {
            for Watcher { agent, .. } in &entry.watchers {
                if old.as_ref().and_then(|old| old.version(*agent)) != new.version(*agent) {
                    index.queue(*agent, &id);
                }
            }
        }
        index.monitors.insert(id, new);
    }

    /// Queues a monitor for all of its agents, because its interval changed.
    pub(super) fn touch(&self, monitor: &MonitorId) {
        let mut index = self.lock();
        if let Some((id, entry)) = index.monitors.get_key_value(monitor) {
            let (id, watchers) = (Arc::clone(id), entry.watchers.clone());
            for watcher in watchers {
                index.queue(watcher.agent, &id);
            }
        }
    }

    /// Removes a monitor, and queues the removal for its agents.
    pub(super) fn remove(&self, monitor: &MonitorId) {
        let mut index = self.lock();
        if let Some((id, entry)) = index.monitors.remove_entry(monitor) {
            for watcher in entry.watchers {
                index.queue(watcher.agent, &id);
            }
        }
    }

    /// Caches an agent's ordinal. Does nothing if the monitor has changed since `monitor` was read,
    /// because it may have been deleted together with its ordinals.
    pub(crate) fn cache_ordinal(&self, monitor: &Scheduled, agent: &str) {
        let mut index = self.lock();
        let agent = index.number(agent);
        if let Some(entry) = index.monitors.get_mut(&monitor.id)
            && entry.definition.generation == monitor.definition.generation
            && let Some(watcher) = entry.watchers.iter_mut().find(|one| one.agent == agent)
        {
            watcher.ordinal = monitor.ordinal.and_then(|ordinal| ordinal.try_into().ok());
        }
    }

    fn lock(&self) -> MutexGuard<'_, Index> {
        self.index.lock()
    }
}

impl Index {
    /// Returns an agent's number, and assigns one if the agent is new.
    fn number(&mut self, name: &str) -> AgentNumber {
        if let Some(number) = self.numbers.get(name) {
            return *number;
        }
        let number = AgentNumber::try_from(self.agents.len()).unwrap_or(AgentNumber::MAX);
        self.numbers.insert(name.to_owned(), number);
        self.agents.push(Agent {
            name: name.to_owned(),
            streams: Vec::new(),
        });
        number
    }

    fn name(&self, agent: AgentNumber) -> &String {
        &self.agents[agent as usize].name
    }

    fn names(&self, entry: &Entry) -> Vec<String> {
        let watchers = entry.watchers.iter();
        watchers.map(|one| self.name(one.agent).clone()).collect()
    }

    fn auth_checker(&self, watchers: &[Watcher]) -> Option<AgentNumber> {
        let agents = watchers.iter().map(|watcher| watcher.agent);
        agents.min_by_key(|agent| {
            let name = self.name(*agent);
            (self.unavailable.contains(name), name)
        })
    }

    fn after(&self, after: Option<&MonitorId>) -> impl Iterator<Item = (&Arc<MonitorId>, &Entry)> {
        let start = after.map_or(Bound::Unbounded, Bound::Excluded);
        self.monitors
            .range::<MonitorId, _>((start, Bound::Unbounded))
    }

    /// Queues a monitor on the streams of an agent.
    fn queue(&mut self, agent: AgentNumber, id: &Arc<MonitorId>) {
        self.revision += 1;
        for stream in &mut self.agents[agent as usize].streams {
            stream.queue(id);
        }
    }
}

impl Entry {
    fn watcher(&self, agent: AgentNumber) -> Option<&Watcher> {
        self.watchers.iter().find(|watcher| watcher.agent == agent)
    }

    /// Returns the values that determine an agent's item, or `None` if the agent is not assigned.
    fn version(&self, agent: AgentNumber) -> Option<(u64, bool, bool)> {
        self.watcher(agent)?;
        let is_auth_checker = self.auth_checker == Some(agent);
        Some((
            self.definition.generation,
            is_auth_checker,
            self.has_stand_ins,
        ))
    }
}

#[cfg(test)]
impl Assignments {
    /// Assigns `agents` to a monitor with a default spec.
    pub(crate) fn set_for_test(&self, id: &MonitorId, agents: &[String]) {
        let monitor = Monitor {
            id: id.clone(),
            generation: 1,
            spec: model::MonitorDefinition::new("https://a/mcp".parse().unwrap()),
        };
        self.set(
            id,
            Arc::new(Definition::of(monitor.generation, &monitor.spec)),
            agents,
            false,
            &[],
        );
    }
}
