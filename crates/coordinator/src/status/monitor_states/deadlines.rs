//! Decides when each evaluator runs, and when the evaluation loop wakes up.
//!
//! An evaluator runs at its own deadline, and after the health of one of its agents has changed. An
//! agent can probe every monitor, so a *sweep* makes its monitors due a few at a time.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Instant;

use parking_lot::MutexGuard;
use verdict::{Ms, Witness};

use super::monitors::names_after;
use super::{MonitorEntry, MonitorStates, State};

/// Maximum number of monitors that are evaluated or swept each time the lock is taken.
const BATCH_SIZE: usize = 64;
/// The next time at which an agent can become silent is not recomputed if the evaluation loop wakes
/// up within this many milliseconds anyway.
const SILENCE_PRECISION: Ms = 50;

/// The progress through the monitors of an agent whose health has changed.
#[derive(Debug)]
struct Sweep {
    /// The number of the change, as counted by [`Deadlines::health_changes`].
    change: u64,
    last: Option<Arc<str>>,
}

/// The deadlines of all evaluators.
#[derive(Debug, Default)]
pub(super) struct Deadlines {
    /// The next deadline of each monitor's evaluator, earliest first.
    due: BTreeSet<(Ms, Arc<str>)>,
    /// The monitors that are assigned to each agent.
    monitors_by_agent: BTreeMap<String, BTreeSet<Arc<str>>>,
    /// The unfinished sweeps by agent.
    sweeps: BTreeMap<String, Sweep>,
    /// Number of changes of agent health so far.
    health_changes: u64,
    /// The deadline that the evaluation loop is waiting for.
    awaited: Ms,
}

impl Deadlines {
    /// Sets a monitor's deadline. `Ms::MAX` means that it has none.
    pub(super) fn set(&mut self, entry: &mut MonitorEntry, due: Ms) {
        let before = std::mem::replace(&mut entry.due, due);
        if before == due {
            return;
        }
        if before != Ms::MAX {
            self.due.remove(&(before, Arc::clone(&entry.name)));
        }
        if due != Ms::MAX {
            self.due.insert((due, Arc::clone(&entry.name)));
        }
    }

    fn first(&self) -> Option<Ms> {
        self.due.first().map(|(due, _)| *due)
    }

    fn has_work(&self, now: Ms) -> bool {
        !self.sweeps.is_empty() || self.first().is_some_and(|due| due <= now)
    }
}

impl State {
    /// Queues changes of agent health, and starts a sweep for each of those agents.
    pub(super) fn collect_agent_changes(&mut self, now: Ms) {
        self.latest = self.latest.max(now);
        let before = self.deadlines.health_changes;
        while let Some(change) = self.mesh.poll_change() {
            self.deadlines.health_changes += 1;
            let sweep = Sweep {
                change: self.deadlines.health_changes,
                last: None,
            };
            self.deadlines.sweeps.insert(change.agent.clone(), sweep);
            self.log_health(&change);
            self.agent_changes.push_back(change);
        }
        if self.deadlines.health_changes != before {
            self.sweep(BATCH_SIZE, now);
        }
    }

    /// Advances the sweeps by up to `limit` monitors.
    fn sweep(&mut self, mut limit: usize, now: Ms) {
        let deadlines = &mut self.deadlines;
        while limit > 0
            && let Some((agent, sweep)) = deadlines.sweeps.pop_first()
        {
            let Some(assigned) = deadlines.monitors_by_agent.get(&agent) else {
                continue;
            };
            let names = names_after(assigned, sweep.last.as_deref()).take(limit);
            let mut names: Vec<Arc<str>> = names.cloned().collect();
            limit -= names.len();
            for name in &names {
                // If several agents change together, one evaluation covers all of them.
                if let Some(entry) = self.monitors.get_mut(name)
                    && entry.due > now
                    && entry.health_changes < sweep.change
                {
                    deadlines.set(entry, now);
                }
            }
            if limit == 0 {
                let last = names.pop();
                deadlines.sweeps.insert(agent, Sweep { last, ..sweep });
            }
        }
    }

    /// Updates the index of monitors by agent after a monitor's assignment has changed.
    pub(super) fn index_assignment(
        &mut self,
        monitor: &str,
        before: &[Arc<Witness>],
        after: &[Arc<Witness>],
    ) {
        let index = &mut self.deadlines.monitors_by_agent;
        let lacks =
            |all: &[Arc<Witness>], one: &Witness| all.iter().all(|it| it.agent != one.agent);
        for witness in before.iter().filter(|witness| lacks(after, witness)) {
            if let Some(monitors) = index.get_mut(&witness.agent) {
                monitors.remove(monitor);
                if monitors.is_empty() {
                    index.remove(&witness.agent);
                }
            }
        }
        let Some(entry) = self.monitors.get(monitor) else {
            return;
        };
        for witness in after.iter().filter(|witness| lacks(before, witness)) {
            let monitors = index.entry(witness.agent.clone()).or_default();
            monitors.insert(Arc::clone(&entry.name));
        }
    }

    /// Runs the agent health checks and up to `limit` of the evaluators that are due.
    fn evaluate(&mut self, limit: usize, now: Ms) {
        self.mesh.handle_timeout(now);
        self.collect_agent_changes(now);
        let is_due = |(due, _): &&(Ms, Arc<str>)| *due <= now;
        // Sweep only as fast as the evaluators run, so that no deadline waits behind a whole sweep.
        let waiting = self.deadlines.due.iter().take(limit).take_while(is_due);
        self.sweep(limit - waiting.count(), now);
        let due = self.deadlines.due.iter().take(limit).take_while(is_due);
        let due: Vec<Arc<str>> = due.map(|(_, monitor)| Arc::clone(monitor)).collect();
        for monitor in due {
            if let Some(entry) = self.monitors.get_mut(&monitor) {
                entry.health_changes = self.deadlines.health_changes;
                entry.evaluator.handle_timeout(&self.mesh, now);
                self.collect_output(&monitor);
            }
        }
        self.collect_agent_changes(now);
    }

    /// Returns whether an agent can become silent before the evaluation loop wakes up.
    pub(super) fn is_silence_unawaited(&self, now: Ms) -> bool {
        let awaited = self.deadlines.awaited;
        awaited > now + SILENCE_PRECISION && self.mesh.poll_timeout().is_some_and(|at| at < awaited)
    }
}

impl MonitorStates {
    /// Runs the agent health checks and a batch of the evaluators that are due at `now`. Returns
    /// `true` if more are due.
    pub(crate) fn evaluate_batch(&self, now: Instant) -> bool {
        let at = self.clock.ms(now);
        let mut state = self.lock();
        state.evaluate(BATCH_SIZE, at);
        let has_more = state.deadlines.has_work(at);
        MutexGuard::unlock_fair(state);
        has_more
    }

    /// Runs the agent health checks and all evaluators that are due at `now`.
    #[cfg(any(test, feature = "simulation"))]
    pub(crate) fn handle_timeout(&self, now: Instant) {
        self.lock().evaluate(usize::MAX, self.clock.ms(now));
    }

    /// Returns the time at which [`Self::evaluate_batch`] should be called next, once it has
    /// returned `false`. [`Self::changed`] reports if that time becomes earlier.
    pub(crate) fn poll_timeout(&self) -> Option<Instant> {
        let mut state = self.lock();
        let due = state.deadlines.first().into_iter();
        let next = due.chain(state.mesh.poll_timeout()).min();
        state.deadlines.awaited = next.unwrap_or(Ms::MAX);
        next.map(|next| self.clock.instant(next))
    }

    /// Waits until there may be new output or an earlier deadline.
    pub(crate) async fn changed(&self) {
        self.evaluation_signal.notified().await;
    }

    /// Releases the lock, and wakes the evaluation loop if it has work before its deadline.
    pub(super) fn unlock_and_wake(&self, state: MutexGuard<'_, State>) {
        let deadlines = &state.deadlines;
        let is_idle = state.transitions.is_empty()
            && state.confirmation_requests.is_empty()
            && state.pauses.is_empty()
            && state.agent_changes.is_empty()
            && deadlines.first().is_none_or(|due| due >= deadlines.awaited);
        drop(state);
        if !is_idle {
            self.evaluation_signal.notify_one();
        }
    }
}
