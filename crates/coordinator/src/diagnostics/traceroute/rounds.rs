//! Takes a round of traces through the queue and to its agents.

use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;

use model::MonitorId;
use rpc::v1;
use tokio::sync::oneshot;
use tokio::time::Instant;
use verdict::Symptom;

use super::queue::{Class, Round, Turn};
use super::{
    AgentTrace, SelectedAgent, TRACE_TIMEOUT, TraceAttempt, Tracer, Traceroutes, read, read_names,
};
use crate::fleet::connections::Identity;

/// Why a round was not queued.
#[derive(Debug, Clone, Copy, thiserror::Error)]
pub(crate) enum Refusal {
    #[error("none of the monitor's agents can trace now; check that they are connected")]
    NoAgent,
    #[error("requests to the target are paused because of its rate limit; try again later")]
    Paused,
    #[error("too many traces were requested; try again in {} s", .0.as_millis().div_ceil(1000))]
    Limited(Duration),
}

impl From<Refusal> for TraceAttempt {
    fn from(refusal: Refusal) -> Self {
        match refusal {
            Refusal::NoAgent => Self::NoAgent,
            Refusal::Paused => Self::Paused,
            Refusal::Limited(_) => Self::QuotaExceeded,
        }
    }
}

/// A round's place in the queue. Dropping it removes the round.
pub(super) struct Ticket {
    pub(super) monitor: MonitorId,
    id: u64,
    origin: String,
    traceroutes: Arc<Traceroutes>,
}

impl Drop for Ticket {
    fn drop(&mut self) {
        self.traceroutes.lock().queue.remove(self.id);
        self.traceroutes.freed.notify_waiters();
    }
}

impl Tracer {
    /// Returns an agent's identity if it is connected and supports traces.
    pub(super) fn capable(&self, agent: &str) -> Option<Identity> {
        let is_capable =
            self.commands.can_trace(agent) && self.fleet.is_alive(agent, Instant::now().into_std());
        is_capable.then(|| self.fleet.identity(agent))?
    }

    /// Runs a task until shutdown, when it must release the tracer, which keeps the store open.
    pub(super) fn spawn(&self, task: impl Future<Output = ()> + Send + 'static) {
        let (shutdown, task) = (self.shutdown.clone(), Box::pin(task));
        tokio::spawn(async move { shutdown.run_until_cancelled(task).await });
    }

    pub(super) fn enqueue(
        &self,
        class: Class,
        monitor: &MonitorId,
        symptom: Option<Symptom>,
        selected: &[SelectedAgent],
    ) -> Result<Ticket, Refusal> {
        if selected.is_empty() {
            return Err(Refusal::NoAgent);
        }
        let queued_at = Instant::now().into_std();
        let origin = self.budgets.origin(monitor).ok_or(Refusal::NoAgent)?;
        if self.on_demand.is_paused(&origin, queued_at) {
            return Err(Refusal::Paused);
        }
        let agents = selected.iter().map(|(it, _)| it.agent.clone()).collect();
        let round = Round {
            class,
            monitor: monitor.to_string(),
            symptom,
            origin: origin.clone(),
            agents,
            queued_at,
        };
        let id = self
            .traceroutes
            .lock()
            .queue
            .push(round)
            .map_err(Refusal::Limited)?;
        Ok(Ticket {
            monitor: monitor.clone(),
            id,
            origin,
            traceroutes: Arc::clone(&self.traceroutes),
        })
    }

    /// Waits until the round may start. This needs no timer, because every running trace times out.
    pub(super) async fn wait_for_turn(&self, ticket: &Ticket) -> Result<(), TraceAttempt> {
        loop {
            let (freed, now) = (self.traceroutes.freed.notified(), Instant::now().into_std());
            let turn = self.traceroutes.lock().queue.poll(ticket.id, now);
            match turn {
                Turn::Wait => freed.await,
                Turn::Expired => return Err(TraceAttempt::QuotaExceeded),
                Turn::Start if self.on_demand.is_paused(&ticket.origin, now) => {
                    return Err(TraceAttempt::Paused);
                }
                Turn::Start => return Ok(()),
            }
        }
    }

    /// Returns the valid traces of a round that has started, in the order of `selected`.
    pub(super) async fn ask_all(
        &self,
        ticket: &Ticket,
        selected: &[SelectedAgent],
        address: impl Fn(&SelectedAgent) -> Option<IpAddr>,
    ) -> Vec<AgentTrace> {
        let mut requests = Vec::new();
        for agent in selected {
            let request = self.ask(&ticket.monitor, agent, address(agent));
            requests.push(async move {
                let seen = request.await;
                self.traceroutes
                    .lock()
                    .queue
                    .release(ticket.id, &agent.0.agent);
                self.traceroutes.freed.notify_waiters();
                seen
            });
        }
        futures_util::future::join_all(requests)
            .await
            .into_iter()
            .flatten()
            .collect()
    }

    /// Requests a trace from an agent. Returns `None` if the agent does not return a valid one.
    async fn ask(
        &self,
        monitor: &MonitorId,
        (identity, failing): &SelectedAgent,
        address: Option<IpAddr>,
    ) -> Option<AgentTrace> {
        let (answer, answered) = oneshot::channel();
        let key = {
            // Hold the lock while sending, so that the request is registered before its response or
            // the end of the stream can be handled.
            let mut state = self.traceroutes.lock();
            state.last_trace_id += 1;
            let request = v1::TraceRequest {
                trace_id: format!("t{}", state.last_trace_id),
                monitor_id: monitor.to_string(),
                address: address.map(|it| it.to_string()).unwrap_or_default(),
            };
            let key = (identity.agent.clone(), request.trace_id.clone());
            let stream = self.commands.request_trace(&identity.agent, request)?;
            state.waiting.insert(key.clone(), (stream, answer));
            key
        };
        let result = tokio::time::timeout(TRACE_TIMEOUT, answered).await;
        self.traceroutes.lock().waiting.remove(&key);
        let result = result.ok()?.ok()?;
        let trace = read(address, &result).inspect_err(|problem| {
            tracing::warn!(
                agent = %identity.agent, %monitor, %problem,
                "the agent did not return a valid traceroute"
            );
        });
        let trace = trace.ok()?;
        Some(AgentTrace {
            agent: identity.agent.clone(),
            region: identity.region.clone(),
            provider: identity.provider.clone(),
            failing: *failing,
            at: self.status.now(),
            names: read_names(&result, &trace),
            usual: None,
            trace,
        })
    }
}
