//! Drives the evaluators and acts on their output. Confirmation and pause requests go to agents,
//! and transitions go to the log and the store.

use std::sync::Arc;
use std::time::Duration;

use telemetry::service;
use tokio::time::Instant;
use verdict::Transition;

use crate::base::clock::format_time;
use crate::control::liveness::Liveness;
use crate::diagnostics::traceroute;
use crate::fleet::connections::Fleet;
use crate::fleet::requests::{Request, Requests};
use crate::status::monitor_states::MonitorStates;

/// How often the service manager's watchdog is notified. The loop never sleeps longer than this.
const WATCHDOG_INTERVAL: Duration = Duration::from_secs(15);
/// Minimum time between two passes that only a deadline causes. Among many monitors, one is due
/// every millisecond. Output of an evaluator is never delayed.
const MIN_TIMER_INTERVAL: Duration = Duration::from_millis(10);

/// Advances the evaluators in time, and acts on their decisions.
#[derive(Debug)]
pub(crate) struct EvaluationLoop {
    pub(crate) states: Arc<MonitorStates>,
    pub(crate) fleet: Arc<Fleet>,
    pub(crate) requests: Requests,
    pub(crate) liveness: Arc<Liveness>,
}

impl EvaluationLoop {
    /// Runs until the task is aborted.
    pub(crate) async fn run(self: Arc<Self>) {
        let mut next_alive = Instant::now();
        loop {
            let now = Instant::now();
            if next_alive <= now {
                next_alive = now + WATCHDOG_INTERVAL;
                let (monitors, agents) = (self.states.len(), self.fleet.connected());
                service::alive(format!("{monitors} monitors, {agents} agents connected"));
            }
            let has_more = self.states.evaluate_batch(now.into_std());
            self.liveness.record_pass();
            while let Some(confirmation) = self.states.poll_confirmation() {
                let ask = confirmation.ask;
                self.requests.send(Request::Confirm {
                    agent: ask.agent,
                    monitor: confirmation.monitor,
                    generation: confirmation.generation,
                    to_step: ask.to_step.to_string(),
                    timeout_ms: 0,
                    with_calls: ask.with_calls,
                    is_complete: confirmation.is_complete,
                });
            }
            while let Some((monitor, pause)) = self.states.poll_pause() {
                self.requests.send(Request::Pause { monitor, pause });
            }
            while let Some(change) = self.states.poll_agent_change() {
                let fault = change.fault.map_or("none", model::verdict::Fault::as_str);
                tracing::info!(agent = %change.agent, fault, "agent");
            }
            self.announce_transitions();
            if has_more {
                tokio::task::yield_now().await;
                continue;
            }
            let due = self
                .states
                .poll_timeout()
                .map_or(next_alive, Instant::from_std);
            let due = due.max(now + MIN_TIMER_INTERVAL).min(next_alive);
            tokio::select! {
                () = self.states.changed() => {}
                () = tokio::time::sleep_until(due) => {}
            }
        }
    }

    /// Logs the new transitions, which also queues them for the store. Call this once more after
    /// aborting [`Self::run`], so that none is left behind.
    pub(crate) fn announce_transitions(&self) {
        while let Some((monitor, change)) = self.states.poll_transition() {
            log_transition(&monitor, &change);
            // Any traceroute runs in the background and does not delay the verdict.
            if traceroute::may_be_network_problem(&change) {
                let transition = Box::new(change);
                self.requests.send(Request::Trace {
                    monitor,
                    transition,
                });
            }
        }
    }
}

fn log_transition(monitor: &str, change: &Transition) {
    tracing::info!(
        %monitor,
        verdict = %change.verdict,
        previous = %change.previous,
        scope = change.scope.as_deref().unwrap_or_default(),
        reason = change.reason.as_deref().unwrap_or_default(),
        page = change.page,
        at = %format_time(change.at),
        why = %change.why,
        "verdict"
    );
}
