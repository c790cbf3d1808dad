//! Turns the requests of evaluation into commands for agents.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use model::MonitorId;
use parking_lot::Mutex;
use rpc::{limits, v1};
use tokio::sync::mpsc;
use tokio::time::Instant;
use verdict::Ms;

use crate::diagnostics::on_demand::OnDemand;
use crate::diagnostics::traceroute::Tracer;
use crate::fleet::commands::Commands;
use crate::fleet::requests::Request;
use crate::scheduling::assignment::Assignments;
use crate::scheduling::backoff::Backoffs;
use crate::scheduling::request_budget::RequestBudgets;

/// Upper limit of the quiet period after a pause, during which no new pause is requested.
const MAX_QUIET_PERIOD: Duration = Duration::from_secs(3600);

/// Carries out [`Request`]s.
#[derive(Debug)]
pub(crate) struct RequestHandler {
    pub(crate) commands: Arc<Commands>,
    pub(crate) assignments: Arc<Assignments>,
    pub(crate) budgets: Arc<RequestBudgets>,
    pub(crate) on_demand: Arc<OnDemand>,
    pub(crate) tracer: Arc<Tracer>,
    pub(crate) pauses: Mutex<Backoffs>,
}

impl RequestHandler {
    /// Handles the requests of this process's evaluation, until the task is aborted.
    pub(crate) async fn run(self: Arc<Self>, mut requests: mpsc::Receiver<Request>) {
        while let Some(request) = requests.recv().await {
            self.handle(request);
        }
    }

    /// Handles one request without waiting for the agents.
    pub(crate) fn handle(&self, request: Request) {
        match request {
            Request::Confirm {
                agent,
                monitor,
                generation,
                to_step,
                timeout_ms: _,
                with_calls,
                is_complete,
            } => {
                let request = v1::ConfirmationRequest {
                    confirmation_id: String::new(),
                    monitor_id: monitor,
                    generation,
                    to_step,
                    with_calls,
                    is_complete,
                };
                self.commands.request_confirmation(&agent, request);
            }
            Request::Pause { monitor, pause } => self.pause_origin(&monitor, pause),
            Request::Trace {
                monitor,
                transition,
            } => self.tracer.handle_transition(&monitor, &transition),
            Request::ToolList {
                agent,
                monitor,
                fingerprint,
            } => {
                let request = v1::SurfaceRequest {
                    monitor_id: monitor,
                    // The fingerprint was encoded from a digest, so decoding cannot fail.
                    fingerprint: contract::digest_of(&fingerprint).unwrap_or_default(),
                };
                self.commands.request_tool_list(&agent, request);
            }
        }
    }

    /// Asks every agent that probes any monitor of this monitor's origin to pause for `pause`.
    /// Agents resume at their own slots, which are spread over the interval.
    fn pause_origin(&self, monitor: &str, pause: Ms) {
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
        if !self
            .pauses
            .lock()
            .try_start(&origin, Duration::from_millis(pause), interval, now)
        {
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
