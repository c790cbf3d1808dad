//! Queues the evaluator's output until the caller polls it.

use std::collections::VecDeque;

use super::{Ask, Evaluator};
use crate::Ms;
use crate::mesh::Stance;
use crate::transition::Transition;

/// The output queues. They are usually empty, and are then not allocated.
#[derive(Debug, Default)]
pub(super) struct Output(Option<Box<Queues>>);

#[derive(Debug, Default)]
struct Queues {
    asks: VecDeque<Ask>,
    /// Durations for which all agents should pause.
    backoffs: VecDeque<Ms>,
    transitions: VecDeque<Transition>,
    /// Changed stances as (agent, new stance, time of the change).
    stances: VecDeque<(String, Stance, Ms)>,
}

impl Output {
    pub(super) fn ask(&mut self, ask: Ask) {
        self.queues().asks.push_back(ask);
    }

    pub(super) fn push_backoff(&mut self, pause: Ms) {
        self.queues().backoffs.push_back(pause);
    }

    pub(super) fn transition(&mut self, change: Transition) {
        self.queues().transitions.push_back(change);
    }

    pub(super) fn stance(&mut self, agent: String, stance: Stance, since: Ms) {
        self.queues().stances.push_back((agent, stance, since));
    }

    /// Drops queued back-off requests, which are obsolete once the monitor changes.
    pub(super) fn clear_backoffs(&mut self) {
        if let Some(queues) = &mut self.0 {
            queues.backoffs.clear();
        }
    }

    fn queues(&mut self) -> &mut Queues {
        self.0.get_or_insert_default()
    }

    fn pop<T>(&mut self, select: impl FnOnce(&mut Queues) -> &mut VecDeque<T>) -> Option<T> {
        let queues = self.0.as_deref_mut()?;
        let next = select(queues).pop_front();
        let is_empty = queues.asks.is_empty()
            && queues.backoffs.is_empty()
            && queues.transitions.is_empty()
            && queues.stances.is_empty();
        if is_empty {
            self.0 = None;
        }
        next
    }
}

impl Evaluator {
    /// Returns the number of evaluations so far. One more success of a healthy target causes none.
    #[must_use]
    pub const fn evaluations(&self) -> u64 {
        self.evaluations
    }

    /// Returns whether any output is waiting to be polled.
    #[must_use]
    pub const fn has_output(&self) -> bool {
        self.output.0.is_some()
    }

    /// Returns the next confirmation probe to request.
    pub fn poll_ask(&mut self) -> Option<Ask> {
        self.output.pop(|queues| &mut queues.asks)
    }

    /// Returns the next back-off request: how long, from now, all agents should stop probing the
    /// target.
    pub fn poll_hold(&mut self) -> Option<Ms> {
        self.output.pop(|queues| &mut queues.backoffs)
    }

    /// Returns the next transition.
    pub fn poll_transition(&mut self) -> Option<Transition> {
        self.output.pop(|queues| &mut queues.transitions)
    }

    /// Returns the next change in an agent's agreement with the others, as (agent, stance, time).
    pub fn poll_stance(&mut self) -> Option<(String, Stance, Ms)> {
        self.output.pop(|queues| &mut queues.stances)
    }
}
