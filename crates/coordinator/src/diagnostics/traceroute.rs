//! Runs traceroutes to targets that agents disagree about.
//!
//! When a target fails for some agents and works for others, one agent from each group traces its
//! network path to the target. The traces are shown with the verdict, which neither waits for them
//! nor depends on them.

mod compare;
mod quota;
mod selection;
mod storage;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use api_types::status::{self as wire, TraceComparison};
use model::MonitorId;
use model::trace::Trace;
use model::verdict::Verdict;
use parking_lot::{Mutex, MutexGuard};
use rpc::{limits, v1};
use serde::{Deserialize, Serialize};
use store::{DynStore, StoreError};
use tokio::sync::oneshot;
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;
use verdict::Transition;
use verdict::evaluator::CurrentVerdict;
use verdict::internal::{Cause, is_path_finding};

pub(crate) use self::selection::may_be_network_problem;
use crate::base::sync::WriteLock;
use crate::diagnostics::on_demand::OnDemand;
use crate::fleet::commands::Commands;
use crate::fleet::connections::{Fleet, Identity};
use crate::scheduling::request_budget::RequestBudgets;
use crate::status::reader::StatusReader;
use quota::Quota;
pub(crate) use storage::{TransitionTraces, load};

/// How long to wait for an agent's trace: 10 s for the trace, 3 s for DNS and 2 s for delivery.
const TRACE_TIMEOUT: Duration = Duration::from_secs(15);

model::closed_words! {
    /// The result of an attempt to trace after a transition.
    pub enum TraceAttempt ("trace attempt result") {
        /// Traces were attached to the transition.
        Attached = "attached",
        /// Skipped because the target asked for a pause.
        Paused = "held",
        /// Skipped because an hourly quota or a limit on concurrent traces was reached.
        QuotaExceeded = "spent",
        /// Skipped because none of the failing agents can run a trace now.
        NoAgent = "no_agent",
        /// The failing agent did not return a trace.
        NoTrace = "no_trace",
    }
}

/// The stored form of the network path from one agent to a target.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct AgentTrace {
    pub(crate) agent: String,
    pub(crate) region: String,
    pub(crate) provider: String,
    /// Whether this agent's probes of the target are failing.
    pub(crate) failing: bool,
    pub(crate) trace: Trace,
}

impl From<TransitionTraces> for TraceComparison {
    fn from(pair: TransitionTraces) -> Self {
        let is_reached = pair.seen.iter().all(|it| it.trace.end.is_there());
        let summary = match compare::delay(&pair.seen).filter(|_| pair.is_slow) {
            Some(delay) => delay,
            None if pair.verdict == Verdict::Degraded && is_reached => {
                "packets reach the target, and the trace does not show which hop has the problem"
                    .to_owned()
            }
            None => compare::summary(&pair.seen, pair.is_stalled),
        };
        Self {
            summary,
            last_common_hop: compare::last_common_hop(&pair.seen),
            agents: pair.seen.into_iter().map(wire::AgentTrace::from).collect(),
        }
    }
}

impl From<AgentTrace> for wire::AgentTrace {
    fn from(stored: AgentTrace) -> Self {
        Self {
            agent: stored.agent,
            region: stored.region,
            provider: stored.provider,
            failing: stored.failing,
            trace: stored.trace.into(),
        }
    }
}

/// Returns the traces that belong to a monitor's current verdict, if there are any.
pub(crate) async fn current_comparison(
    store: &DynStore,
    monitor: &MonitorId,
    standing: &CurrentVerdict,
) -> Result<Option<TraceComparison>, StoreError> {
    if !matches!(
        standing.verdict,
        Verdict::Regional | Verdict::Partial | Verdict::Outage
    ) && !is_path_finding(&standing.evidence)
    {
        return Ok(None);
    }
    let is_match =
        |pair: &TransitionTraces| pair.at >= standing.since && pair.verdict == standing.verdict;
    let last = load(store, monitor).await?.pop().filter(is_match);
    Ok(last.map(TraceComparison::from))
}

/// Appends a note to a verdict's explanation if it has traces.
pub(crate) fn annotate(why: String, trace: Option<&TraceComparison>) -> String {
    match trace {
        Some(_) => format!("{why}; trace attached"),
        None => why,
    }
}

/// The pending trace requests, their quota and their counters.
#[derive(Debug, Default)]
pub(crate) struct Traceroutes {
    state: Mutex<State>,
    counts: [AtomicU64; TraceAttempt::ALL.len()],
}

#[derive(Debug, Default)]
struct State {
    /// Requests that await a response, by agent and trace ID, with the stream each was sent on.
    waiting: BTreeMap<(String, String), (u64, oneshot::Sender<v1::TraceResult>)>,
    quota: Quota,
    /// Number of trace IDs issued so far.
    last_trace_id: u64,
}

impl Traceroutes {
    /// Passes an agent's result to the waiting task. Discards it if that task has stopped waiting.
    pub(crate) fn handle_result(&self, agent: &str, result: v1::TraceResult) {
        let key = (agent.to_owned(), result.trace_id.clone());
        let waiting = self.lock().waiting.remove(&key);
        if let Some((_, answer)) = waiting {
            let _ = answer.send(result);
        }
    }

    /// Fails the pending requests that were sent on an agent's closed stream.
    pub(crate) fn stream_closed(&self, agent: &str, stream: u64) {
        let mut state = self.lock();
        let is_match = |key: &(String, String), sent_on: u64| key.0 == agent && sent_on == stream;
        state
            .waiting
            .retain(|key, (sent_on, _)| !is_match(key, *sent_on));
    }

    /// Returns the number of trace attempts by result.
    pub(crate) fn counts(&self) -> Vec<(&'static str, u64)> {
        let read = |count: &AtomicU64| count.load(Ordering::Relaxed);
        let labels = TraceAttempt::ALL.iter().map(|attempt| attempt.as_str());
        labels.zip(self.counts.iter().map(read)).collect()
    }

    fn count(&self, attempt: TraceAttempt) {
        self.counts[attempt as usize].fetch_add(1, Ordering::Relaxed);
    }

    fn lock(&self) -> MutexGuard<'_, State> {
        self.state.lock()
    }
}

/// Requests traceroutes when agents disagree about a target, and stores the results.
#[derive(Debug)]
pub(crate) struct Tracer {
    pub(crate) store: DynStore,
    pub(crate) traceroutes: Arc<Traceroutes>,
    pub(crate) on_demand: Arc<OnDemand>,
    pub(crate) commands: Arc<Commands>,
    pub(crate) fleet: Arc<Fleet>,
    pub(crate) status: StatusReader,
    pub(crate) budgets: Arc<RequestBudgets>,
    pub(crate) writes: WriteLock,
    pub(crate) shutdown: CancellationToken,
}

impl Tracer {
    /// Requests traces if a network problem could explain a transition, and stores them with it.
    /// The traces run in the background.
    pub(crate) fn handle_transition(self: &Arc<Self>, monitor: &str, change: &Transition) {
        let Some(monitor) = monitor
            .parse::<MonitorId>()
            .ok()
            .filter(|_| may_be_network_problem(change))
        else {
            return;
        };
        let selected = match self.select_agents(&monitor, change) {
            Ok(selected) => selected,
            Err(attempt) => return self.traceroutes.count(attempt),
        };
        let (tracer, at, verdict) = (Arc::clone(self), change.at, change.verdict);
        let is_slow = Cause::of(change.reason.as_deref()) == Some(Cause::Latency);
        let is_stalled = selection::is_stalled(&change.evidence, &selected[0].0.agent);
        tokio::spawn(async move {
            let traced = async {
                let seen = selected
                    .iter()
                    .map(|identity| tracer.ask(&monitor, identity));
                let seen = futures_util::future::join_all(seen).await;
                let seen: Vec<AgentTrace> = seen.into_iter().flatten().collect();
                if seen
                    .first()
                    .is_none_or(|first| first.agent != selected[0].0.agent)
                {
                    // The other agent's trace explains nothing without the failing agent's.
                    return TraceAttempt::NoTrace;
                }
                let summary = compare::summary(&seen, is_stalled);
                match tracer
                    .attach(
                        &monitor,
                        TransitionTraces {
                            at,
                            verdict,
                            seen,
                            is_slow,
                            is_stalled,
                        },
                    )
                    .await
                {
                    Ok(()) => tracing::info!(%monitor, %summary, "traceroute finished"),
                    Err(error) => tracing::error!(%monitor, %error, "failed to store a traceroute"),
                }
                TraceAttempt::Attached
            };
            tokio::select! {
                // This task holds the tracer, which keeps the store open.
                () = tracer.shutdown.cancelled() => {}
                attempt = traced => tracer.traceroutes.count(attempt),
            }
        });
    }

    /// Selects the agents that trace, the failing one first, and counts them against the quota.
    fn select_agents(
        &self,
        monitor: &MonitorId,
        change: &Transition,
    ) -> Result<Vec<SelectedAgent>, TraceAttempt> {
        let now = Instant::now().into_std();
        let origin = self.budgets.origin(monitor).ok_or(TraceAttempt::NoAgent)?;
        if self.on_demand.is_paused(&origin, now) {
            return Err(TraceAttempt::Paused);
        }
        let mut state = self.traceroutes.lock();
        let quota = &mut state.quota;
        if !quota.may_trace(&origin, now) {
            return Err(TraceAttempt::QuotaExceeded);
        }
        let capable = |agent: &str| {
            let is_capable =
                self.commands.supports_traces(agent) && self.fleet.is_alive(agent, now);
            let identity = self.fleet.identity(agent).filter(|_| is_capable)?;
            quota.may_ask(agent, now).then_some(identity)
        };
        let selected = selection::pair(&change.evidence, capable).ok_or(TraceAttempt::NoAgent)?;
        let agents = selected
            .iter()
            .map(|(identity, _)| identity.agent.clone())
            .collect();
        quota.begin(origin, agents, now);
        Ok(selected)
    }

    /// Requests a trace from an agent. Returns `None` if the agent does not return a valid one.
    async fn ask(
        &self,
        monitor: &MonitorId,
        (identity, failing): &SelectedAgent,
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
            };
            let key = (identity.agent.clone(), request.trace_id.clone());
            let stream = self.commands.request_trace(&identity.agent, request)?;
            state.waiting.insert(key.clone(), (stream, answer));
            key
        };
        let result = tokio::time::timeout(TRACE_TIMEOUT, answered).await;
        self.traceroutes.lock().waiting.remove(&key);
        let trace = read(&result.ok()?.ok()?);
        let trace = trace.inspect_err(|problem| {
            tracing::warn!(
                agent = %identity.agent, %monitor, %problem,
                "the agent did not return a valid traceroute"
            );
        });
        Some(AgentTrace {
            agent: identity.agent.clone(),
            region: identity.region.clone(),
            provider: identity.provider.clone(),
            failing: *failing,
            trace: trace.ok()?,
        })
    }
}

/// A selected agent, and whether its probes are failing.
type SelectedAgent = (Identity, bool);

/// Validates an agent's response as untrusted input. A trace needs no escaping, because it contains
/// only addresses, numbers and enum values.
fn read(result: &v1::TraceResult) -> Result<Trace, String> {
    if result.trace_json.is_empty() {
        return Err(model::text::line(&result.problem, 200));
    }
    if result.trace_json.len() > limits::MAX_TRACE_BYTES {
        return Err(format!(
            "the trace is too large ({} bytes)",
            result.trace_json.len()
        ));
    }
    let trace: Trace = serde_json::from_slice(&result.trace_json)
        .map_err(|error| model::text::line(&error.to_string(), 200))?;
    let valid = trace.is_sound().then_some(trace);
    valid.ok_or_else(|| "the trace has too many or misnumbered hops or responses".to_owned())
}

#[cfg(test)]
mod tests;
