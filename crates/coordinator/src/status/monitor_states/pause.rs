//! Applies the pause or the resumption of a monitor.

use verdict::{Ms, Witness, pause as pause_transition};

use super::State;

impl State {
    /// Changes a monitor's verdict if the monitor was paused or resumed. Queues the transition if
    /// `is_reported` is set.
    pub(super) fn apply_pause(&mut self, monitor: &str, is_reported: bool, at: Ms) {
        let Some(entry) = self.monitors.get_mut(monitor) else {
            return;
        };
        let Some(transition) = pause_transition(&mut entry.evaluator, entry.is_paused, at) else {
            return;
        };
        if entry.backlog.is_frozen {
            entry.evaluator.begin_replay();
        }
        if entry.is_paused {
            // A change of an assigned agent's health would run the evaluator.
            let before = entry.evaluator.panel().witnesses().to_vec();
            entry.evaluator.assign(Vec::<Witness>::new(), at);
            self.index_assignment(monitor, &before, &[]);
        }
        if is_reported {
            self.queue_transition(monitor, transition);
        }
    }
}
