//! On-demand probes: selected agents probe a target immediately while the API client waits. One
//! such request is called a run.
//!
//! The results go only to that client. They are not stored and do not affect latency windows or
//! votes. The request can contain credentials, and exists only in the memory of the coordinator and
//! the agents during the run.

mod monitor;
mod quota;
mod request;
mod response;
mod runner;
mod selection;
mod tools;

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, Instant};

use model::monitor::FieldError;
use model::regional::{Absence, NoReport};
use model::{MonitorDefinition, Report};
use parking_lot::{Mutex, MutexGuard};
use rpc::v1;
use schedule::{Held, Holds};
use store::StoreError;
use tokio::sync::oneshot;

use crate::base::token_hash;
use quota::{Quota, QuotaExceeded};

pub(crate) use monitor::MonitorRun;
pub(crate) use runner::OnDemandRunner;
pub(crate) use selection::{AgentSelection, MAX_PER_REGION};

/// Maximum number of concurrent runs across all API keys.
const MAX_RUNS: usize = 16;
/// Maximum number of concurrent runs per API key.
const MAX_RUNS_PER_KEY: usize = 4;
/// Maximum duration of a run.
pub(crate) const MAX_TIMEOUT: Duration = Duration::from_secs(120);
/// Time allowed in addition to the probe's own timeout, for closing the session and for the round
/// trip to the agent.
pub(crate) const OVERHEAD: Duration = Duration::from_secs(10);

/// A request for an on-demand probe.
#[derive(Debug)]
pub(crate) struct ProbeRequest {
    /// The probe to run, including its credentials.
    pub(crate) spec: MonitorDefinition,
    pub(crate) selection: AgentSelection,
    /// How long to wait for the results.
    pub(crate) timeout: Duration,
}

/// The reason why a run was not started.
#[derive(Debug, thiserror::Error)]
pub(crate) enum OnDemandError {
    /// The request has invalid fields.
    #[error("one or more fields are invalid")]
    Fields(Vec<FieldError>),
    /// A concurrency limit or a per-minute quota has been reached.
    #[error("{why}; try again in {} s", .after.as_secs().max(1))]
    TooMany { why: String, after: Duration },
    /// The store failed.
    #[error(transparent)]
    Store(#[from] StoreError),
    /// A random run ID could not be generated.
    #[error(transparent)]
    NoRandomness(#[from] token_hash::NoRandomness),
}

/// The runs in progress, their quotas and their counters.
#[derive(Debug, Default)]
pub(crate) struct OnDemand {
    state: Mutex<State>,
    pub(crate) tools: tools::RecentTools,
    reports: AtomicU64,
    absences: [AtomicU64; Absence::ALL.len()],
}

#[derive(Debug, Default)]
struct State {
    /// Requests that await a response, by agent and run ID.
    waiting: BTreeMap<(String, String), PendingRequest>,
    /// Number of runs in progress per API key.
    running: BTreeMap<String, usize>,
    quota: Quota,
    /// Origins for which all agents have paused probing.
    holds: Holds,
}

#[derive(Debug)]
struct PendingRequest {
    /// The agent's stream on which the request was sent.
    stream: u64,
    response_tx: oneshot::Sender<v1::OnDemandResult>,
}

impl OnDemand {
    /// Passes an agent's result to the waiting run. Discards it if the run has ended.
    pub(crate) fn handle_result(&self, agent: &str, result: v1::OnDemandResult) {
        let key = (agent.to_owned(), result.run_id.clone());
        let waiting = self.lock().waiting.remove(&key);
        if let Some(waiting) = waiting {
            // The run may have just ended.
            let _ = waiting.response_tx.send(result);
        }
    }

    /// Fails the pending requests that were sent on an agent's closed stream.
    pub(crate) fn stream_closed(&self, agent: &str, stream: u64) {
        let mut state = self.lock();
        let is_on_stream = |key: &(String, String), waiting: &PendingRequest| {
            key.0 == agent && waiting.stream == stream
        };
        state
            .waiting
            .retain(|key, waiting| !is_on_stream(key, waiting));
    }

    /// Records that all agents pause probing an origin for `pause`.
    pub(crate) fn pause_origin(&self, origin: &str, pause: Duration, now: Instant) {
        self.lock().holds.hold(origin, Held::Told, pause, now);
    }

    /// Returns whether all agents have currently paused probing an origin.
    pub(crate) fn is_paused(&self, origin: &str, now: Instant) -> bool {
        self.lock().holds.until(origin, now).is_some()
    }

    /// Returns the number of reports received, and the number of missing reports by reason.
    pub(crate) fn counts(&self) -> Vec<(&'static str, u64)> {
        let read = |count: &AtomicU64| count.load(Ordering::Relaxed);
        let labels = Absence::ALL.iter().map(|absence| absence.as_str());
        let absences = labels.zip(self.absences.iter().map(read));
        std::iter::once(("report", read(&self.reports)))
            .chain(absences)
            .collect()
    }

    fn count(&self, found: &Result<Report, NoReport>) {
        let counter = match found {
            Ok(_) => &self.reports,
            Err(no_report) => &self.absences[no_report.reason as usize],
        };
        counter.fetch_add(1, Ordering::Relaxed);
    }

    /// Returns the number of requests that await a response from an agent.
    fn pending_count(&self, agent: &str) -> usize {
        let first = (agent.to_owned(), String::new());
        let state = self.lock();
        let of_agent = state.waiting.range(first..);
        of_agent.take_while(|((name, _), _)| name == agent).count()
    }

    /// Admits a run if the limits for the API key, the mesh and the origin allow it.
    fn admit(
        &self,
        key: &str,
        origin: &str,
        requests: u32,
        budget: u32,
        now: Instant,
    ) -> Result<RunPermit<'_>, OnDemandError> {
        let mut state = self.lock();
        let too_many = |why: String, after| OnDemandError::TooMany { why, after };
        let all: usize = state.running.values().sum();
        let own = state.running.get(key).copied().unwrap_or_default();
        if own >= MAX_RUNS_PER_KEY {
            let why = format!(
                "this API key has reached its limit of {MAX_RUNS_PER_KEY} concurrent on-demand \
                 probes"
            );
            return Err(too_many(why, Duration::from_secs(1)));
        }
        if all >= MAX_RUNS {
            let why = format!(
                "the coordinator has reached its limit of {MAX_RUNS} concurrent on-demand probes"
            );
            return Err(too_many(why, Duration::from_secs(1)));
        }
        let admitted = state.quota.admit(key, origin, requests, budget, now);
        admitted.map_err(|(exceeded, after): (QuotaExceeded, _)| {
            too_many(exceeded.to_string(), after)
        })?;
        *state.running.entry(key.to_owned()).or_default() += 1;
        Ok(RunPermit {
            runs: self,
            key: key.to_owned(),
        })
    }

    fn lock(&self) -> MutexGuard<'_, State> {
        self.state.lock()
    }
}

/// Counts a run towards the concurrency limits until it is dropped.
struct RunPermit<'a> {
    runs: &'a OnDemand,
    key: String,
}

impl Drop for RunPermit<'_> {
    fn drop(&mut self) {
        let mut state = self.runs.lock();
        if let Some(count) = state.running.get_mut(&self.key) {
            *count -= 1;
            if *count == 0 {
                state.running.remove(&self.key);
            }
        }
    }
}
