//! Starts a monitor's recheck, with enough probes for the warnings that its evaluator cannot see.

use std::time::Instant;

use model::WidgetState;
use verdict::begin_recheck;

use super::{MonitorEntry, MonitorStates};

/// Error results end after 90 s without one, and a recheck's probes are 10 s apart.
const PROBES_FOR_RESULTS: u8 = 11;
/// The first probe starts a check of up to 20 s, and a later one delivers its report.
const PROBES_FOR_WIDGETS: u8 = 4;

impl MonitorStates {
    /// Makes a monitor's agents probe until its problems end or are confirmed.
    pub(crate) fn recheck(&self, monitor: &str, now: Instant) {
        let mut state = self.lock();
        let Some(entry) = state.monitors.get_mut(monitor) else {
            return;
        };

        let probes = entry.probes_for_warnings();
        begin_recheck(&mut entry.evaluator, probes, self.clock.ms(now));
        state.collect_output(monitor);
        self.unlock_and_wake(state);
    }
}

impl MonitorEntry {
    /// One probe shows the certificate and the tool list.
    fn probes_for_warnings(&self) -> u8 {
        let widgets = self
            .published
            .as_ref()
            .and_then(|summary| summary.widgets.as_ref());
        if self.can_recheck_results() {
            PROBES_FOR_RESULTS
        } else if widgets.is_some_and(|report| report.worst() != WidgetState::Ok) {
            PROBES_FOR_WIDGETS
        } else {
            1
        }
    }
}
