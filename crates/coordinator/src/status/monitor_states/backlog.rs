//! Transitions that are waiting to be stored, and the back-pressure that bounds them.
//!
//! A transition is dropped only if its monitor is deleted.
//!
//! When the backlog is full, a monitor that has several transitions in it is frozen: its evidence
//! is still applied and shown, but its verdict does not change until those transitions are stored.
//! The backlog therefore holds about [`MAX_BACKLOG`] transitions plus [`RESERVED_PER_MONITOR`] for
//! each monitor.

use std::collections::BTreeSet;
use std::sync::{Arc, OnceLock};
use std::time::{Duration, Instant};

use verdict::{Transition, transition_place};

use super::{MonitorStates, State};

/// The backlog counts as full from this number of transitions.
pub(crate) const MAX_BACKLOG: usize = 10_000;
/// Transitions that each monitor can have waiting even in a full backlog. This lets a fault that
/// affects a large number of monitors be reported for all of them at once.
const RESERVED_PER_MONITOR: usize = 4;
/// The backlog counts as stalled when one write has not succeeded for this long. A replica that has
/// lost the database gives up its leases sooner.
const STALL_TIMEOUT: Duration = Duration::from_secs(10);

/// A transition that is waiting to be stored.
#[derive(Debug)]
pub(crate) struct UnstoredTransition {
    pub(crate) monitor: String,
    pub(crate) transition: Transition,
    /// Number of the monitor's previous transition, set by the first attempt to store this one.
    /// Retries reuse it, so that they cannot store the transition twice.
    pub(crate) previous_number: OnceLock<u64>,
    /// When the first attempt to store it began.
    pub(crate) first_attempt: OnceLock<Instant>,
}

/// One monitor's share of the backlog.
#[derive(Debug, Default)]
pub(super) struct MonitorBacklog {
    /// Number of its transitions that are not stored yet.
    len: usize,
    /// Whether its verdict is frozen until `len` returns to 0.
    pub(super) is_frozen: bool,
}

impl MonitorBacklog {
    pub(super) const fn is_empty(&self) -> bool {
        self.len == 0
    }
}

impl State {
    /// Queues a transition that does not come from the monitor's evaluator.
    pub(super) fn queue_transition(&mut self, monitor: &str, transition: Transition) {
        if let Some(entry) = self.monitors.get_mut(monitor) {
            self.transitions.push_back((monitor.to_owned(), transition));
            entry.backlog.len += 1;
        }
    }

    /// Queues a monitor's new transitions, and freezes its verdict if the backlog is full.
    pub(super) fn queue_transitions(&mut self, monitor: &str) {
        let Some(entry) = self.monitors.get_mut(monitor) else {
            return;
        };
        while let Some(transition) = entry.evaluator.poll_transition() {
            self.transitions.push_back((monitor.to_owned(), transition));
            entry.backlog.len += 1;
        }
        let is_full = self.transitions.len() + self.unstored.len() >= MAX_BACKLOG;
        if is_full && entry.backlog.len >= RESERVED_PER_MONITOR && !entry.backlog.is_frozen {
            entry.backlog.is_frozen = true;
            // In replay mode, an evaluator updates votes and region states but not the verdict.
            entry.evaluator.begin_replay();
        }
    }
}

impl MonitorStates {
    /// Returns the next new transition and its monitor, and adds it to the backlog.
    pub(crate) fn poll_transition(&self) -> Option<(String, Transition)> {
        let mut state = self.lock();
        let (monitor, mut transition) = state.transitions.pop_front()?;
        state.append_twin_explanation(&monitor, &mut transition);
        self.clock.export_transition(&mut transition);
        let entry = state.monitors.get(monitor.as_str());
        transition.place = entry.and_then(|entry| transition_place(&entry.evaluator, &transition));
        state.unstored.push_back(Arc::new(UnstoredTransition {
            monitor: monitor.clone(),
            transition: transition.clone(),
            previous_number: OnceLock::new(),
            first_attempt: OnceLock::new(),
        }));
        drop(state);
        self.backlog_signal.notify_one();
        Some((monitor, transition))
    }

    /// Waits until a transition may have been added to the backlog.
    pub(crate) async fn backlog_changed(&self) {
        self.backlog_signal.notified().await;
    }

    /// Returns the number of transitions in the backlog.
    pub(crate) fn backlog_len(&self) -> usize {
        self.lock().unstored.len()
    }

    /// Returns the oldest transition in the backlog. It stays there until [`Self::mark_stored`].
    pub(crate) fn oldest_unstored(&self) -> Option<Arc<UnstoredTransition>> {
        self.lock().unstored.front().cloned()
    }

    /// Returns whether the store keeps rejecting the oldest transition, so that no incident opens.
    pub(crate) fn is_backlog_stalled(&self, now: Instant) -> bool {
        let began = self
            .oldest_unstored()
            .and_then(|it| it.first_attempt.get().copied());
        began.is_some_and(|began| now.saturating_duration_since(began) >= STALL_TIMEOUT)
    }

    /// Returns up to `limit` of the oldest transitions in the backlog. The group ends before the
    /// second transition of any monitor, so that it can be stored with one write.
    pub(crate) fn oldest_unstored_group(&self, limit: usize) -> Vec<Arc<UnstoredTransition>> {
        let state = self.lock();
        let mut monitors = BTreeSet::new();
        let oldest = state.unstored.iter().take(limit);
        let group = oldest.take_while(|queued| monitors.insert(queued.monitor.as_str()));
        group.cloned().collect()
    }

    /// Returns `true` if the monitor is frozen and only one of its transitions is still waiting.
    pub(crate) fn is_about_to_unfreeze(&self, monitor: &str) -> bool {
        let state = self.lock();
        let backlog = state.monitors.get(monitor).map(|entry| &entry.backlog);
        backlog.is_some_and(|backlog| backlog.is_frozen && backlog.len == 1)
    }

    /// Removes the oldest transition from the backlog after it has been stored.
    ///
    /// If [`Self::is_about_to_unfreeze`] returned `true`, `history` must hold the monitor's stored
    /// transitions, newest first. Its evaluation then resumes from them, as it does after a
    /// restart.
    pub(crate) fn mark_stored(
        &self,
        stored: &Arc<UnstoredTransition>,
        history: Option<&[Transition]>,
        now: Instant,
    ) {
        let mut state = self.lock();
        let is_stored = |oldest: &mut Arc<UnstoredTransition>| Arc::ptr_eq(oldest, stored);
        if state.unstored.pop_front_if(is_stored).is_none() {
            return; // The monitor was deleted during the write.
        }
        let Some(entry) = state.monitors.get_mut(&stored.monitor) else {
            return;
        };
        entry.backlog.len -= 1;
        if let Some(history) = history {
            entry.backlog.is_frozen = false;
            let at = self.clock.ms(now);
            let history = self.clock.import_transitions(history, at);
            entry.evaluator.end_replay(&history, at);
            state.collect_output(&stored.monitor);
            self.unlock_and_wake(state);
        }
    }
}
