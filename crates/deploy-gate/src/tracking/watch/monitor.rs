//! Passes the state of the monitor and its agents to a gate.

use api_types::gate_evidence::Decision;
use assessment::{DEPARTURE_TIMEOUT, Downtime};

use super::Watch;
use crate::tracking::handover::Fault;
use crate::tracking::widgets::Finding;
use crate::tracking::{AgentState, Interruption, Observation, set_fleet, unix_ms};
use crate::{Ms, ms};

/// How long the verdict can still be `maintenance` after a pipeline has ended it to start a gate.
const MAINTENANCE_LAG: Ms = 15_000;

impl Watch {
    /// Rolls back if the gate's own probes agree. A verdict alone can still rest on those of the former release.
    fn observe_downtime(&mut self, seen: &Observation, downtime: &Downtime, now: Ms) {
        if let Some(reason) = &downtime.lockout {
            return self.core.handle_lockout(reason, now);
        }
        let is_excused = self.awaits_repair(seen, now) || self.excuses(Fault::Errors, now);
        if is_excused || self.core.failed().bad == 0 {
            return;
        }

        self.core.handle_outage(downtime.since, now);
        if self.core.is_unserved() {
            let reason = self
                .core
                .with_failure("An outage has outlasted the warm-up.".to_owned());
            self.core.decide(Decision::Rollback, reason, now);
        }
    }

    /// Reports an outage, a lockout, or anything that ends the observation.
    pub(super) fn observe_monitor(&mut self, seen: &Observation, now: Ms) {
        if let Some((started, failure)) = &seen.failure
            && *started >= self.core.warmup_until
        {
            self.core.latest_failure = Some(failure.clone());
        }

        let interruption = match seen.interruption {
            Some(Interruption::Deleted) => Some("The monitor was deleted."),
            Some(Interruption::Paused) => Some("The monitor is paused."),
            Some(Interruption::Maintenance) => {
                let settled_at = unix_ms(self.gate.started_at) + MAINTENANCE_LAG;
                (now >= settled_at.min(self.core.warmup_until))
                    .then_some("The monitor is in maintenance.")
            }
            None => seen
                .agents
                .is_empty()
                .then_some("No agent is assigned to the monitor."),
        };
        if let Some(reason) = interruption {
            self.core.interrupt(reason, now);
        }
        // After a gap, a fault may have begun when the gate was no longer armed.
        let armed_until = self.core.armed_until;
        let is_watched = |since: &Ms| armed_until.is_none_or(|until| *since <= until);
        if let Some(downtime) = seen.downtime.as_ref().filter(|it| is_watched(&it.since)) {
            self.observe_downtime(seen, downtime, now);
        }
    }

    /// Rolls back if the deploy has broken a widget, and delays a promotion until the widgets are checked.
    pub(super) fn observe_widgets(&mut self, seen: &Observation, now: Ms) {
        if !seen.checks_widgets {
            return;
        }
        let mut voters = self.included(seen);
        voters.retain(|agent| {
            agent.may_vote && agent.absent_since.is_none() && self.core.has_agent(&agent.name)
        });
        let is_of_release = |agent: &str, began: Ms| {
            self.gate.expect_version.as_ref().is_none_or(|expected| {
                let known = self.versions.get(agent);
                known.is_some_and(|(version, since)| version == expected && began >= *since)
            })
        };
        match self.widgets.assess(&voters, is_of_release) {
            Finding::Broken(_) if self.excuses(Fault::Widgets, now) => {
                self.core
                    .doubts
                    .push("A widget is still broken.".to_owned());
            }
            Finding::Broken(reason) => self.core.decide(Decision::Rollback, reason, now),
            Finding::Missing(sentence) if self.core.decision() == Decision::Pending => {
                self.core.doubts.push(sentence);
            }
            Finding::Missing(_) | Finding::Passed => {}
        }
    }

    /// Reports the interval, which changes with the other gates on the origin, and the agents.
    pub(super) fn observe_schedule(&mut self, seen: &Observation, now: Ms) {
        if seen.upgrade_advice.is_some() && self.core.decision() == Decision::Pending {
            self.core.upgrade_advice.clone_from(&seen.upgrade_advice);
        }

        let Some(interval) = seen.interval else {
            return;
        };
        // As in verdicts, the other agents decide as a smaller fleet.
        let mut fleet = self.included(seen);
        let is_live = |it: &&AgentState| {
            it.absent_since
                .is_none_or(|at| now < at + DEPARTURE_TIMEOUT)
        };
        if !seen.is_strict && fleet.iter().any(is_live) {
            fleet.retain(is_live);
        }
        let fleet = Vec::from_iter(fleet.into_iter().map(AgentState::agent));
        set_fleet(&mut self.core, &fleet, seen.is_strict);
        self.core.handle_schedule(interval, &fleet);
        self.gate.interval_ms = ms(interval);
    }
}
