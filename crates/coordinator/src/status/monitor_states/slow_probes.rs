//! Handles probes that are unusually slow, which raise a suspicion before they fail.

use std::time::{Duration, Instant};

use rpc::{convert, v1};
use verdict::handle_slow_probe;

use super::{MonitorStates, State};
use crate::fleet::connections::Identity;

impl MonitorStates {
    /// Applies an agent's report that a running probe is taking unusually long. `boot_id`
    /// identifies the agent process. The report is ignored if it is for another generation of the
    /// monitor or the probe's outcome has already arrived.
    pub(crate) fn apply_slow_probe(
        &self,
        identity: &Identity,
        boot_id: &str,
        report: &v1::SlowProbe,
        now: Instant,
    ) {
        let Ok(monitor) = convert::id_from("monitor_id", &report.monitor_id) else {
            return;
        };
        let (agent, started_us) = (&identity.agent, report.started_at_us);
        let elapsed = Duration::from_micros(report.sent_at_us.saturating_sub(started_us));
        let began = self.clock.ms(now.checked_sub(elapsed).unwrap_or(now));
        let at = self.clock.ms(now);
        let mut state = self.lock();
        let Some((generation, region)) = state.region(&monitor, &identity.region, at) else {
            return;
        };
        if report.generation != generation || region.has_probe_since(agent, boot_id, started_us) {
            return;
        }
        let State { monitors, mesh, .. } = &mut *state;
        if let Some(entry) = monitors.get_mut(&monitor) {
            handle_slow_probe(&mut entry.evaluator, mesh, agent, began, at);
        }
        state.collect_output(&monitor);
        self.unlock_and_wake(state);
    }
}
