//! The rate budgets of one monitor's agents, in a compact form. There is one budget for each pair
//! of a monitor and an agent.

use std::collections::BTreeSet;
use std::sync::Arc;

use parking_lot::Mutex;
use verdict::Ms;

use super::MAX_BACKLOG_MS;
use super::slots::Slots;

/// Unused names are deleted each time this many names have been added.
const PRUNE_INTERVAL: usize = 256;

/// The names of agents, shared between all monitors.
#[derive(Debug, Default)]
pub(super) struct AgentNames(Mutex<BTreeSet<Arc<str>>>);

impl AgentNames {
    fn intern(&self, agent: &str) -> Arc<str> {
        let mut names = self.0.lock();
        if let Some(name) = names.get(agent) {
            return Arc::clone(name);
        }
        if names.len().is_multiple_of(PRUNE_INTERVAL) {
            names.retain(|name| Arc::strong_count(name) > 1);
        }
        let name = Arc::from(agent);
        names.insert(Arc::clone(&name));
        name
    }
}

/// The rate budget of one agent for one monitor.
#[derive(Debug)]
pub(super) struct AgentBudget {
    /// When the monitor was unassigned from the agent.
    unassigned_at: Option<Ms>,
    /// The time up to which each budget is spent: for results, for latencies of whole probes, and
    /// for all other records.
    pub(super) results: Ms,
    pub(super) totals: Ms,
    pub(super) other: Ms,
    pub(super) slots: Slots,
}

impl AgentBudget {
    pub(super) fn since(accrued_from: Ms, unassigned_at: Option<Ms>) -> Self {
        Self {
            unassigned_at,
            results: accrued_from,
            totals: accrued_from,
            other: accrued_from,
            slots: Slots::default(),
        }
    }

    fn is_accepted(&self, now: Ms) -> bool {
        self.unassigned_at
            .is_none_or(|at| at + MAX_BACKLOG_MS > now)
    }
}

/// Budgets by agent. The names are in a separate, sorted list, so a search reads little memory.
#[derive(Debug, Default)]
pub(super) struct Budgets {
    agents: Vec<Arc<str>>,
    budgets: Vec<AgentBudget>,
}

impl Budgets {
    fn search(&self, agent: &str) -> Result<usize, usize> {
        self.agents.binary_search_by(|name| (**name).cmp(agent))
    }

    pub(super) fn get_mut(&mut self, agent: &str) -> Option<&mut AgentBudget> {
        let index = self.search(agent).ok()?;
        self.budgets.get_mut(index)
    }

    /// Returns an agent's budget if the agent is or was recently assigned.
    pub(super) fn accepted(&mut self, agent: &str, now: Ms) -> Option<&mut AgentBudget> {
        self.get_mut(agent).filter(|budget| budget.is_accepted(now))
    }

    /// Gives each of `agents` that has no budget a new one.
    pub(super) fn add_missing(
        &mut self,
        agents: &[String],
        names: &AgentNames,
        new: impl Fn() -> AgentBudget,
    ) {
        let missing = agents.iter().filter(|agent| self.search(agent).is_err());
        let missing = missing.count();
        self.agents.reserve_exact(missing);
        self.budgets.reserve_exact(missing);
        for agent in agents {
            if let Err(index) = self.search(agent) {
                self.agents.insert(index, names.intern(agent));
                self.budgets.insert(index, new());
            }
        }
    }

    /// Marks `assigned` as assigned and all other agents as unassigned. Deletes expired budgets.
    pub(super) fn set_assigned(&mut self, assigned: &[String], now: Ms) {
        for budget in &mut self.budgets {
            budget.unassigned_at.get_or_insert(now);
        }
        for agent in assigned {
            if let Some(budget) = self.get_mut(agent) {
                budget.unassigned_at = None;
            }
        }
        let mut keep = self.budgets.iter().map(|budget| budget.is_accepted(now));
        self.agents.retain(|_| keep.next().unwrap_or_default());
        self.budgets.retain(|budget| budget.is_accepted(now));
    }
}
