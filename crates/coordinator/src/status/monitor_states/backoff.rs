//! Passes paused slots and interval changes to the evaluators, and returns their pause requests.

use std::time::{Duration, Instant};

use verdict::Ms;

use super::{MonitorStates, RecordContext, State};
use crate::base::clock::{MonotonicClock, duration_ms};

impl State {
    /// Reports that an agent skipped a slot because of a pause. `is_limited` is `true` if the
    /// target rate-limited that agent, and `false` if the coordinator requested the pause.
    pub(super) fn apply_held_slot(
        &mut self,
        monitor: &str,
        context: &RecordContext<'_>,
        is_limited: bool,
        clock: &MonotonicClock,
    ) {
        let (began, now) = (clock.ms(context.observed), clock.ms(context.received));
        let agent = &context.identity.agent;
        if let Some(entry) = self.monitors.get_mut(monitor) {
            let evaluator = &mut entry.evaluator;
            evaluator.handle_held(agent, is_limited, began, &self.mesh, now);
        }
        self.collect_output(monitor);
    }
}

impl MonitorStates {
    /// Sets a monitor's effective probe interval.
    pub(crate) fn set_interval(&self, monitor: &str, interval: Duration, now: Instant) {
        let at = self.clock.ms(now);
        let mut state = self.lock();
        if let Some(entry) = state.monitors.get_mut(monitor) {
            entry.interval = Some(interval);
            entry.evaluator.handle_interval(duration_ms(interval), at);
            state.collect_output(monitor);
            self.unlock_and_wake(state);
        }
    }

    /// Returns the next monitor whose probes all agents should pause, and the pause's length.
    pub(crate) fn poll_pause(&self) -> Option<(String, Ms)> {
        self.lock().pauses.pop_front()
    }
}
