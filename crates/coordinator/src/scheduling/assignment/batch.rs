//! Assigns a batch of monitors with a fixed number of store calls.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use model::{Monitor, MonitorId};
use store::{Kind, Store as _, StoreError, Transaction};

use super::{Assigner, Members};
use crate::base::table::{OnCorrupt, Table};
use crate::scheduling::placement::Update;
use crate::scheduling::planner::Definition;
use crate::scheduling::request_budget::Budgeting;

/// The agents of each monitor, by monitor ID. A monitor without a valid row is assigned again.
pub(super) const ASSIGNMENTS: Table<Vec<String>> =
    Table::builtin(Kind::Assignment, OnCorrupt::Ignore);
/// Number of monitors after which a batch lets other tasks run.
const YIELD_INTERVAL: usize = 32;

/// A monitor whose agents are about to be chosen.
pub(super) struct Pending {
    pub(super) id: MonitorId,
    pub(super) definition: Arc<Definition>,
    pub(super) current: Vec<String>,
    /// Stored ordinals that are not cached yet.
    pub(super) ordinals: Vec<(String, u32)>,
    /// Whether the placement needs an update even if the agents stay the same.
    pub(super) is_outdated: bool,
    /// Whether the monitor has just been created.
    pub(super) is_new: bool,
}

impl Assigner {
    /// Records the spec of a loaded or changed monitor in the budgets, and prepares its assignment.
    pub(super) fn pending(&self, monitor: &Monitor, current: Vec<String>) -> Pending {
        self.budgets.set(&monitor.id, &monitor.spec, current.len());
        Pending {
            id: monitor.id.clone(),
            definition: Arc::new(Definition::of(monitor.generation, &monitor.spec)),
            current,
            ordinals: Vec::new(),
            is_outdated: true,
            is_new: false,
        }
    }

    /// Chooses the agents of each monitor among the cached members, and publishes the result.
    pub(super) async fn place(
        &self,
        mut batch: Vec<Pending>,
        budgeting: Budgeting,
    ) -> Result<(), StoreError> {
        let members = self.assignments.members();
        let mut chosen = choose(&batch, &members).await;
        let stored = self.store_choices(&batch, &mut chosen).await;
        self.number_new_monitors(&mut batch, &chosen).await;
        for (n, (monitor, agents)) in batch.iter().zip(&chosen).enumerate() {
            if monitor.is_outdated || monitor.current != *agents {
                self.placement.send(Update::Agents {
                    id: monitor.id.clone(),
                    witnesses: members.witnesses(agents),
                    unjudged_steps: members.unjudged_steps(&monitor.definition.selector, agents),
                    interval: self.shortest_interval(&monitor.id, monitor.definition.interval),
                });
                self.budgets
                    .set_agents(&monitor.id, agents.len(), budgeting);
            }
            yield_periodically(n).await;
        }
        // The intervals are computed first, so that a new item already has the throttled one.
        let intervals = match budgeting {
            Budgeting::Immediate => self.budgets.recompute(),
            Budgeting::Deferred => Vec::new(),
        };
        self.publish_intervals(intervals);
        for (monitor, agents) in batch.into_iter().zip(&chosen) {
            let (id, ordinals) = (&monitor.id, &monitor.ordinals);
            let selector = &monitor.definition.selector;
            let has_stand_ins = agents
                .iter()
                .any(|agent| members.can_stand_in(selector, agent));
            self.assignments
                .set(id, monitor.definition, agents, has_stand_ins, ordinals);
        }
        stored.and(self.placement.flush(&self.store).await)
    }

    /// Returns the shortest interval at which a monitor's agents may probe.
    pub(super) fn shortest_interval(&self, id: &MonitorId, configured: Duration) -> Duration {
        let requested = self.budgets.requested_gate_interval(id);
        requested.map_or(configured, |requested| requested.min(configured))
    }

    /// Stores the new assignments for which `max_agents` forced a choice. If that fails, resets them
    /// in `chosen` to the current agents.
    async fn store_choices(
        &self,
        batch: &[Pending],
        chosen: &mut [Vec<String>],
    ) -> Result<(), StoreError> {
        let pairs = batch.iter().zip(chosen);
        let forced: Vec<_> = pairs
            .filter(|(monitor, agents)| {
                monitor.current != **agents && agents.len() >= monitor.definition.max_agents.max(1)
            })
            .collect();
        if forced.is_empty() {
            return Ok(());
        }
        let mut transaction = Transaction::new();
        for (monitor, agents) in &forced {
            transaction = ASSIGNMENTS.put(transaction, monitor.id.as_str(), agents)?;
        }
        // A transaction without preconditions cannot conflict.
        let committed = self.store.commit(transaction).await.map(drop);
        if committed.is_err() {
            for (monitor, agents) in forced {
                agents.clone_from(&monitor.current);
            }
        }
        committed
    }

    /// Stores the ordinals of the connected agents of new monitors with one write, instead of one
    /// for each stream. An error is ignored, because each stream stores the ordinals that it lacks.
    async fn number_new_monitors(&self, batch: &mut [Pending], chosen: &[Vec<String>]) {
        let (mut positions, mut pairs) = (Vec::new(), Vec::new());
        for (n, (monitor, agents)) in batch.iter().zip(chosen).enumerate() {
            let is_needed = |agent: &&String| monitor.is_new && self.fleet.is_connected(agent);
            for agent in agents.iter().filter(is_needed) {
                positions.push(n);
                pairs.push((monitor.id.clone(), agent.clone()));
            }
        }
        if !pairs.is_empty()
            && let Ok(ordinals) = self.store.assign_ordinals(&pairs).await
        {
            for ((n, (_, agent)), ordinal) in positions.into_iter().zip(pairs).zip(ordinals) {
                batch[n].ordinals.push((agent, ordinal));
            }
        }
    }
}

/// Returns the agents for each monitor of a batch.
async fn choose(batch: &[Pending], members: &Members) -> Vec<Vec<String>> {
    // Most monitors have the same candidates, so they share a pool.
    let (mut pools, mut chosen) = (BTreeMap::new(), Vec::with_capacity(batch.len()));
    for (n, monitor) in batch.iter().enumerate() {
        let (selector, limit) = (&monitor.definition.selector, monitor.definition.max_agents);
        let pool = pools
            .entry(selector)
            .or_insert_with(|| members.pool(selector));
        chosen.push(match limit {
            0 => Vec::new(),
            _ => pool.assign(monitor.id.as_str(), &monitor.current, limit),
        });
        yield_periodically(n).await;
    }
    chosen
}

/// Lets other tasks run after every [`YIELD_INTERVAL`] iterations of a loop.
pub(super) async fn yield_periodically(iteration: usize) {
    if (iteration + 1).is_multiple_of(YIELD_INTERVAL) {
        tokio::task::yield_now().await;
    }
}
