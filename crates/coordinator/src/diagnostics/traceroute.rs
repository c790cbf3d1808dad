//! Runs traceroutes for faults, on request, and to learn the usual routes.
//!
//! When a target fails for some agents and works for others, one agent from each group traces its
//! network path to the target. The traces are shown with the verdict, which neither waits for them
//! nor depends on them.

mod change;
mod compare;
mod faults;
mod queue;
mod rounds;
mod routes;
mod selection;
mod storage;
mod usual;

use std::collections::BTreeMap;
use std::net::IpAddr;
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
use tokio::sync::{Notify, oneshot};
use tokio_util::sync::CancellationToken;
use verdict::{Ms, Symptom, is_path_finding};

pub(crate) use self::selection::may_be_network_problem;
use crate::base::sync::WriteLock;
use crate::diagnostics::on_demand::OnDemand;
use crate::fleet::commands::Commands;
use crate::fleet::connections::{Fleet, Identity};
use crate::scheduling::assignment::Assignments;
use crate::scheduling::request_budget::RequestBudgets;
use crate::status::detail::MonitorDetail;
use crate::status::reader::StatusReader;
use queue::{Queue, Round};
pub(crate) use rounds::Refusal;
use rounds::Ticket;
pub(crate) use storage::{TransitionTraces, load};

/// How long to wait for an agent's trace: 10 s for the trace, 4 s for DNS and 2 s for delivery.
const TRACE_TIMEOUT: Duration = Duration::from_secs(16);
/// The maximum length of a DNS name.
const MAX_NAME_BYTES: usize = 253;

model::closed_words! {
    /// The result of an attempt to trace a fault.
    pub enum TraceAttempt ("trace attempt result") {
        /// Traces were attached to the transition.
        Attached = "attached",
        /// Skipped because the target asked for a pause.
        Paused = "held",
        /// Skipped because an hourly quota or a limit of the queue was reached.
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
    /// When the trace finished. Releases up to 0.5.0 did not store it.
    #[serde(default)]
    at: Ms,
    /// The reverse DNS names of the hops.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    names: BTreeMap<IpAddr, String>,
    /// The usual trace at that time.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    usual: Option<Box<Self>>,
}

impl From<TransitionTraces> for TraceComparison {
    fn from(pair: TransitionTraces) -> Self {
        let is_reached = pair.seen.iter().all(|it| it.trace.end.is_there());
        let is_about_path = pair.verdict == Verdict::Degraded
            && !pair.symptom.is_some_and(Symptom::is_about_addresses);
        let mut parts = pair.seen.first().map(change::describe).unwrap_or_default();
        if pair.is_slow
            && let Some(delay) = compare::delay(&pair.seen)
        {
            parts.push(delay);
        } else if !is_about_path || !is_reached {
            parts.push(compare::summary(&pair.seen, pair.is_stalled));
        } else if parts.is_empty() {
            parts.push(
                "packets reach the target, and the trace does not show which hop has the problem"
                    .to_owned(),
            );
        }
        Self {
            summary: parts.join("; "),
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
    detail: &MonitorDetail,
) -> Result<Option<TraceComparison>, StoreError> {
    let standing = &detail.verdict;
    if !matches!(
        standing.verdict,
        Verdict::Regional | Verdict::Partial | Verdict::Outage
    ) && !is_path_finding(&standing.evidence)
    {
        return Ok(None);
    }
    let is_match = |pair: &TransitionTraces| match pair.symptom {
        None => pair.at >= standing.since && pair.verdict == standing.verdict,
        // The verdict summarises the first finding.
        Some(symptom) => {
            pair.is_on_path_of(&standing.evidence)
                && detail.network_findings.first().is_some_and(|finding| {
                    finding.symptom == symptom.as_str()
                        && api_types::Time::from_unix_ms(pair.at) >= finding.since
                })
        }
    };
    let last = load(store, monitor).await?.into_iter().rfind(is_match);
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
    /// Signals that a waiting round may be able to start.
    freed: Notify,
    counts: [AtomicU64; TraceAttempt::ALL.len()],
}

#[derive(Debug, Default)]
struct State {
    /// Requests that await a response, by agent and trace ID, with the stream each was sent on.
    waiting: BTreeMap<(String, String), (u64, oneshot::Sender<v1::TraceResult>)>,
    queue: Queue,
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

    /// Returns whether a matching round of a monitor is waiting or running.
    fn has_round(&self, monitor: &MonitorId, is_match: impl Fn(&Round) -> bool) -> bool {
        self.lock()
            .queue
            .rounds()
            .any(|it| it.monitor == monitor.as_str() && is_match(it))
    }

    fn count(&self, attempt: TraceAttempt) {
        self.counts[attempt as usize].fetch_add(1, Ordering::Relaxed);
    }

    fn lock(&self) -> MutexGuard<'_, State> {
        self.state.lock()
    }
}

/// Requests traceroutes and stores the results.
#[derive(Debug)]
pub(crate) struct Tracer {
    pub(crate) assignments: Arc<Assignments>,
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

/// A selected agent, and whether its probes are failing.
type SelectedAgent = (Identity, bool);

/// Validates an agent's response as untrusted input. A trace needs no escaping, because it contains
/// only addresses, numbers and enum values.
fn read(requested: Option<IpAddr>, result: &v1::TraceResult) -> Result<Trace, String> {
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
    if let Some(address) = requested.filter(|it| *it != trace.target.ip()) {
        return Err(format!(
            "the trace went to {} instead of {address}",
            trace.target.ip()
        ));
    }
    let valid = trace.is_sound().then_some(trace);
    valid.ok_or_else(|| "the trace has too many or misnumbered hops or responses".to_owned())
}

/// Returns the names that belong to a hop and contain only the characters of a host name.
fn read_names(result: &v1::TraceResult, trace: &Trace) -> BTreeMap<IpAddr, String> {
    let names = result.names.iter().take(model::trace::MAX_HOPS.into());
    let valid = names.filter_map(|hop| {
        let address = hop.address.parse().ok()?;
        let is_valid = (trace.passes(address) || address == trace.target.ip())
            && (1..=MAX_NAME_BYTES).contains(&hop.name.len())
            && hop
                .name
                .bytes()
                .all(|byte| byte.is_ascii_alphanumeric() || b"-._".contains(&byte));
        is_valid.then(|| (address, hop.name.clone()))
    });
    valid.collect()
}

#[cfg(test)]
mod tests;
