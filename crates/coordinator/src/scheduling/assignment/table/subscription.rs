//! One watch stream's view of the assignments.
//!
//! A stream does not remember what it has sent. It only has a queue of the monitors that changed
//! for its agent, and reads their current state when it sends them. Several changes to one monitor
//! therefore become one item, and an idle stream uses no memory per monitor.

use std::collections::BTreeSet;
use std::sync::Arc;

use model::MonitorId;
use tokio::sync::Notify;

use super::{AgentNumber, Assignments, Entry, Index};
use crate::base::limits::MAX_CLUSTER_MONITORS;
use crate::scheduling::planner::Definition;

/// Maximum length of a stream's queue, which is enough to replace all monitors of a full
/// cluster. Only an agent that stops reading while monitors keep changing exceeds it.
const MAX_QUEUED: usize = MAX_CLUSTER_MONITORS * 5 / 2;

/// A monitor that is assigned to a stream's agent.
#[derive(Debug)]
pub(crate) struct Scheduled {
    pub(crate) id: Arc<MonitorId>,
    pub(crate) definition: Arc<Definition>,
    /// The agent's ordinal for the monitor, if it is known.
    pub(crate) ordinal: Option<u32>,
    /// Whether the agent runs the unauthenticated check.
    pub(crate) checks_authentication: bool,
    /// Whether the agent may probe without the settings that it lacks.
    pub(crate) is_stand_in: bool,
}

#[derive(Debug)]
pub(super) struct Stream {
    /// Also identifies the stream.
    signal: Arc<Notify>,
    /// `None` after the queue has overflowed.
    queued: Option<BTreeSet<Arc<MonitorId>>>,
}

impl Stream {
    pub(super) fn queue(&mut self, id: &Arc<MonitorId>) {
        if let Some(queued) = &mut self.queued {
            queued.insert(Arc::clone(id));
        }
        self.queued.take_if(|queued| queued.len() > MAX_QUEUED);
        self.signal.notify_one();
    }
}

/// Collects the changes to one agent's schedule until it is dropped.
#[derive(Debug)]
pub(crate) struct Subscription<'a> {
    assignments: &'a Assignments,
    agent: AgentNumber,
    signal: Arc<Notify>,
}

/// The current state of some monitors that changed for an agent.
#[derive(Debug, Default)]
pub(crate) struct Changes {
    pub(crate) assigned: Vec<Scheduled>,
    pub(crate) removed: Vec<String>,
}

impl Assignments {
    /// Starts collecting the changes to an agent's schedule.
    pub(crate) fn subscribe(&self, agent: &str) -> Subscription<'_> {
        let mut index = self.lock();
        let (agent, signal) = (index.number(agent), Arc::new(Notify::new()));
        index.agents[agent as usize].streams.push(Stream {
            signal: Arc::clone(&signal),
            queued: Some(BTreeSet::new()),
        });
        Subscription {
            assignments: self,
            agent,
            signal,
        }
    }
}

impl Subscription<'_> {
    /// Returns the current revision of all schedules.
    pub(crate) fn revision(&self) -> u64 {
        self.assignments.lock().revision
    }

    /// Visits up to `limit` monitors after `after`, and adds the agent's ones to `found`. Returns
    /// the position to continue from, or `None` at the end.
    pub(crate) fn scan(
        &self,
        after: Option<&MonitorId>,
        limit: usize,
        found: &mut Vec<Scheduled>,
    ) -> Option<MonitorId> {
        let index = self.assignments.lock();
        let (mut remaining, mut last) = (index.after(after), None);
        for (id, entry) in remaining.by_ref().take(limit) {
            found.extend(self.scheduled(id, entry));
            last = Some(id);
        }
        remaining.next().and(last).map(|id| MonitorId::clone(id))
    }

    /// Returns a monitor if it is assigned to the agent.
    pub(crate) fn get(&self, id: &MonitorId) -> Option<Scheduled> {
        let index = self.assignments.lock();
        let (id, entry) = index.monitors.get_key_value(id)?;
        self.scheduled(id, entry)
    }

    /// Waits until a change is queued. It is safe to cancel.
    pub(crate) async fn changed(&self) {
        while self.is_idle() {
            self.signal.notified().await;
        }
    }

    /// Returns whether no change is queued.
    pub(crate) fn is_idle(&self) -> bool {
        let mut index = self.assignments.lock();
        self.queued(&mut index)
            .is_some_and(|queued| queued.is_empty())
    }

    /// Takes up to `limit` queued monitors. Returns `None` if the queue has overflowed.
    pub(crate) fn take(&self, limit: usize) -> Option<Changes> {
        let (mut index, mut changes) = (self.assignments.lock(), Changes::default());
        let queued = self.queued(&mut index)?;
        let ids: Vec<_> = std::iter::from_fn(|| queued.pop_first())
            .take(limit)
            .collect();
        for id in ids {
            match index
                .monitors
                .get(&id)
                .and_then(|entry| self.scheduled(&id, entry))
            {
                Some(monitor) => changes.assigned.push(monitor),
                None => changes.removed.push(id.to_string()),
            }
        }
        Some(changes)
    }

    /// Queues a monitor again, if it is assigned to the agent.
    pub(crate) fn queue(&self, id: &MonitorId) {
        let mut index = self.assignments.lock();
        if let Some((id, entry)) = index.monitors.get_key_value(id)
            && entry.watcher(self.agent).is_some()
        {
            let id = Arc::clone(id);
            if let Some(stream) = self.stream(&mut index) {
                stream.queue(&id);
            }
        }
    }

    fn scheduled(&self, id: &Arc<MonitorId>, entry: &Entry) -> Option<Scheduled> {
        let watcher = entry.watcher(self.agent)?;
        Some(Scheduled {
            id: Arc::clone(id),
            definition: Arc::clone(&entry.definition),
            ordinal: watcher.ordinal.map(u32::from),
            checks_authentication: entry.auth_checker == Some(self.agent),
            is_stand_in: entry.has_stand_ins,
        })
    }

    fn stream<'i>(&self, index: &'i mut Index) -> Option<&'i mut Stream> {
        let mut streams = index.agents[self.agent as usize].streams.iter_mut();
        streams.find(|stream| Arc::ptr_eq(&stream.signal, &self.signal))
    }

    fn queued<'i>(&self, index: &'i mut Index) -> Option<&'i mut BTreeSet<Arc<MonitorId>>> {
        self.stream(index)?.queued.as_mut()
    }
}

impl Drop for Subscription<'_> {
    fn drop(&mut self) {
        let mut index = self.assignments.lock();
        let streams = &mut index.agents[self.agent as usize].streams;
        streams.retain(|stream| !Arc::ptr_eq(&stream.signal, &self.signal));
    }
}
