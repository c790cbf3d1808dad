//! Drives the evaluators and acts on their output. Confirmation and pause requests go to agents,
//! and transitions go to the log and the store.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use model::MonitorId;
use rpc::{limits, v1};
use telemetry::service;
use tokio::time::Instant;
use verdict::{Ask, Ms, Transition};

use crate::base::clock::format_time;
use crate::control::liveness::Liveness;
use crate::diagnostics::on_demand::OnDemand;
use crate::diagnostics::traceroute::Tracer;
use crate::fleet::commands::Commands;
use crate::fleet::connections::Fleet;
use crate::scheduling::assignment::Assignments;
use crate::scheduling::backoff::Backoffs;
use crate::scheduling::request_budget::RequestBudgets;
use crate::status::monitor_states::MonitorStates;

/// How often the service manager's watchdog is notified. The loop never sleeps longer than this.
const WATCHDOG_INTERVAL: Duration = Duration::from_secs(15);
/// Minimum time between two passes that only a deadline causes. Among many monitors, one is due
/// every millisecond. Output of an evaluator is never delayed.
const MIN_TIMER_INTERVAL: Duration = Duration::from_millis(10);
/// Upper limit of the quiet period after a pause, during which no new pause is requested.
const MAX_QUIET_PERIOD: Duration = Duration::from_secs(3600);

/// Advances the evaluators in time, and acts on their decisions.
#[derive(Debug)]
pub(crate) struct EvaluationLoop {
    pub(crate) states: Arc<MonitorStates>,
    pub(crate) fleet: Arc<Fleet>,
    pub(crate) commands: Arc<Commands>,
    pub(crate) assignments: Arc<Assignments>,
    pub(crate) budgets: Arc<RequestBudgets>,
    pub(crate) on_demand: Arc<OnDemand>,
    pub(crate) tracer: Arc<Tracer>,
    pub(crate) liveness: Arc<Liveness>,
}

impl EvaluationLoop {
    /// Runs until the task is aborted.
    pub(crate) async fn run(self: Arc<Self>) {
        let mut pauses = Backoffs::default();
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
            while let Some((monitor, generation, ask)) = self.states.poll_confirmation() {
                let request = confirmation_request(monitor, generation, &ask);
                self.commands.request_confirmation(&ask.agent, request);
            }
            while let Some((monitor, pause)) = self.states.poll_pause() {
                self.pause_origin(&mut pauses, &monitor, pause);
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
            self.tracer.handle_transition(&monitor, &change);
        }
    }

    /// Asks every agent that probes any monitor of this monitor's origin to pause for `pause`.
    /// Agents resume at their own slots, which are spread over the interval.
    fn pause_origin(&self, pauses: &mut Backoffs, monitor: &str, pause: Ms) {
        let Ok(id) = monitor.parse::<MonitorId>() else {
            return;
        };
        let Some(origin) = self.budgets.origin(&id) else {
            return; // The monitor has just been deleted.
        };
        // All monitors of the origin pause, so each must get a slot before the next pause. The
        // limit is harmless: a monitor that is probed less than hourly misses few slots.
        let interval = self.budgets.longest_interval(&origin);
        let interval = interval.unwrap_or_default().min(MAX_QUIET_PERIOD);
        let now = Instant::now().into_std();
        if !pauses.try_start(&origin, Duration::from_millis(pause), interval, now) {
            return;
        }
        let (_, monitors) = self.budgets.origin_of(&id).unwrap_or_default();
        let mut monitors_by_agent: BTreeMap<String, Vec<String>> = BTreeMap::new();
        for monitor in &monitors {
            for agent in self.assignments.watchers(monitor).into_iter().flatten() {
                let names = monitors_by_agent.entry(agent).or_default();
                if names.len() < limits::MAX_ITEMS {
                    names.push(monitor.to_string());
                }
            }
        }
        let duration = Duration::from_millis(pause);
        self.on_demand
            .pause_origin(&origin, duration, Instant::now().into_std());
        let origin = model::text::line(&origin, 120);
        tracing::warn!(
            %monitor, %origin, agents = monitors_by_agent.len(), pause_ms = pause,
            "the target is rate-limiting several agents; pausing all probes of its origin"
        );
        let for_ms = u32::try_from(pause).unwrap_or(u32::MAX);
        for (agent, monitor_ids) in monitors_by_agent {
            let hold = v1::Hold {
                monitor_ids,
                for_ms,
            };
            self.commands.request_pause(&agent, hold);
        }
    }
}

fn confirmation_request(monitor_id: String, generation: u64, ask: &Ask) -> v1::ConfirmationRequest {
    v1::ConfirmationRequest {
        confirmation_id: String::new(),
        monitor_id,
        generation,
        to_step: ask.to_step.to_string(),
        timeout_ms: u32::try_from(ask.timeout).unwrap_or(u32::MAX),
        with_calls: ask.with_calls,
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
