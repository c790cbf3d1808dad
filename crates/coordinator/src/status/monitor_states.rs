//! The counters, latest probes and verdict of every monitor, by region. The ledger writes this
//! state, and the API and metrics read it.

pub(super) mod address_report;
mod backlog;
mod backoff;
mod checkpoint;
mod contract;
mod counters;
mod deadlines;
mod digest;
mod disagreement;
mod eligibility;
mod era_report;
mod evaluation;
mod ingest_lag;
mod interner;
mod losses;
mod monitors;
mod outcomes;
mod pause;
mod policy;
mod probes;
mod protocols;
mod publish;
mod recent;
mod recheck;
mod region;
mod regressions;
mod responder;
mod results;
mod scan;
mod shards;
mod slow_probes;
mod small_map;
mod tool_latency;
mod twin;
mod widgets;
pub(crate) mod work;

use std::collections::{BTreeSet, VecDeque};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Instant;

use model::{Monitor, Outcome, RegionState};
use parking_lot::{Mutex, MutexGuard};
use rpc::convert::{self, ConvertError};
use rpc::v1;
use tokio::sync::Notify;
use verdict::{AgentChange, Evaluator, Mesh, Ms, Transition, handle_probe_edit};

pub(crate) use backlog::{MAX_BACKLOG, UnstoredTransition};
pub(crate) use checkpoint::MonitorCheckpoint;
pub(crate) use contract::{ReceivedToolList, ToolListSource};
pub(crate) use counters::{Exemplars, ProbeCounter};
pub(crate) use digest::Digest;
use disagreement::Disagreements;
use monitors::{MonitorEntry, Monitors};
pub(crate) use probes::{FailingPart, LastProbe};
pub(crate) use protocols::ServerProtocol;
pub(crate) use recent::{Percentiles, PhaseStatistic};
pub(crate) use region::{Region, RegionView};
pub(crate) use shards::ReplayedMonitor;
pub(crate) use small_map::SmallMap;
pub(crate) use twin::TwinState;

use crate::base::clock::MonotonicClock;
use crate::base::gate_slots;
use crate::base::latencies::ParsedWindows;
use crate::fleet::connections::Identity;
use crate::fleet::regions::RegionFilter;
use crate::status::operations::Operations;
use crate::status::summaries::Summaries;
pub(crate) use evaluation::{options_hash, probe_hash};

/// The origin and timing of a record that is being applied.
#[derive(Debug)]
pub(crate) struct RecordContext<'a> {
    pub(crate) identity: &'a Identity,
    /// Identifies the agent process that uploaded the record.
    pub(crate) boot_id: &'a str,
    /// The record's sequence number in its lane.
    pub(crate) seq: u64,
    /// When the record arrived, and when its probe started, on the coordinator's monotonic clock.
    pub(crate) received: Instant,
    pub(crate) observed: Instant,
    pub(crate) started_at: jiff::Timestamp,
    /// Whether the agent's current process created the record. Otherwise its age is unknown.
    pub(crate) is_live: bool,
    /// Whether the record is being replayed after a restart, and so has already been counted.
    pub(crate) is_replayed: bool,
}

/// The in-memory state of all monitors.
#[derive(Debug)]
pub(crate) struct MonitorStates {
    pub(crate) clock: MonotonicClock,
    /// Durations of MCP operations and probe traces, for OTLP push targets.
    pub(crate) operations: Operations,
    pub(crate) late_results: super::backlogs::Backlogs,
    pub(crate) contract_queue: contract::ContractQueue,
    pub(crate) review_cache: contract::ReviewCache,
    state: Mutex<State>,
    summaries: Arc<Summaries>,
    /// Wakes the evaluation loop when there is new output or an earlier deadline.
    evaluation_signal: Notify,
    /// Wakes the task that stores transitions.
    backlog_signal: Notify,
    rejected: AtomicU64,
    gap_records: AtomicU64,
    /// When the last outcome arrived, in milliseconds on `clock`. 0 means never.
    last_evidence: AtomicU64,
}

#[derive(Debug, Default)]
struct State {
    /// Only monitors that call tools have an entry.
    tool_baselines: std::collections::BTreeMap<Arc<str>, tool_latency::ToolBaselines>,
    monitors: Monitors,
    shared: probes::Shared,
    mesh: Mesh,
    deadlines: deadlines::Deadlines,
    /// This queue and the next two hold evaluator output until the evaluation loop takes it.
    confirmation_requests: VecDeque<evaluation::Confirmation>,
    pauses: VecDeque<(String, Ms)>,
    transitions: VecDeque<(String, Transition)>,
    /// Transitions that the evaluation loop has taken and that are not stored yet, oldest first.
    unstored: VecDeque<Arc<UnstoredTransition>>,
    agent_changes: VecDeque<AgentChange>,
    /// The same changes, until the SLO counter takes them.
    health_log: VecDeque<AgentChange>,
    /// The monitors whose contract has a missing tool list or unstored changes.
    incomplete_contracts: BTreeSet<Arc<str>>,
    disagreements: Disagreements,
    /// The shards whose checkpoints lack the start or end of a slowdown.
    outdated_checkpoints: BTreeSet<u16>,
    /// `None` in a single coordinator.
    cluster: Option<digest::Cluster>,
    ingest: ingest_lag::IngestLag,
    summaries: Arc<Summaries>,
    /// The latest time that a caller has passed in. Summaries are computed for this time.
    latest: Ms,
    /// Always set. A clock has no default.
    clock: Option<MonotonicClock>,
}

impl MonitorStates {
    /// Creates a state with no monitors.
    pub(crate) fn new(clock: MonotonicClock) -> Self {
        let summaries = Arc::<Summaries>::default();
        Self {
            clock,
            operations: Operations::default(),
            late_results: super::backlogs::Backlogs::default(),
            state: Mutex::new(State {
                summaries: Arc::clone(&summaries),
                clock: Some(clock),
                ..State::default()
            }),
            summaries,
            evaluation_signal: Notify::new(),
            contract_queue: contract::ContractQueue::default(),
            review_cache: contract::ReviewCache::default(),
            backlog_signal: Notify::new(),
            rejected: AtomicU64::default(),
            gap_records: AtomicU64::default(),
            last_evidence: AtomicU64::default(),
        }
    }

    /// Adds a monitor or updates its spec. Its counters are kept.
    pub(crate) fn set(&self, monitor: &Monitor, now: Instant) {
        self.operations.set(monitor);
        let spec = &monitor.spec;
        let at = self.clock.ms(now);
        let probe_hash = probe_hash(spec);
        let id = monitor.id.as_str();
        let mut guard = self.lock();
        let state = &mut *guard;
        self.summaries.declare(monitor, self.clock.wall(at));
        state.latest = state.latest.max(at);
        let known = state.monitors.get(id);
        let is_new = known.is_none();
        let interval = known.and_then(|entry| entry.interval);
        let policy = evaluation::policy(spec, interval.unwrap_or(spec.interval.duration()));
        if is_new {
            let evaluator = Evaluator::new(policy.clone(), at);
            state.monitors.insert(MonitorEntry::new(monitor, evaluator));
        }
        let Some(entry) = state.monitors.get_mut(id) else {
            return;
        };
        let is_edited = entry.generation != monitor.generation;
        if is_edited {
            // Results for an earlier generation of the monitor do not apply to this one.
            entry.clear_last_probes();
            entry.evaluator.handle_policy(policy, at);
        }
        entry.set_calls(spec, !is_new && entry.probe_hash != probe_hash);
        if std::mem::replace(&mut entry.probe_hash, probe_hash) != probe_hash {
            handle_probe_edit(&mut entry.evaluator);
        }
        entry.evaluator.set_strict(spec.policy.is_strict());
        entry.generation = monitor.generation;
        entry.is_paused = spec.is_paused();
        entry.labels = SmallMap::from(&spec.labels);
        entry.twin.clone_from(&spec.twin);
        let allowed = RegionFilter::new(&spec.regions);
        entry.allow_regions(allowed, &mut state.shared.names, at);
        // An edit can change what is required of the reviewed tool lists.
        let has_reviews = is_edited && !entry.contract.reviews.is_empty();
        let is_due = entry.contract.set(&spec.contract, at) || has_reviews;
        // A new monitor that does not watch its contract has none to delete.
        if is_due && (spec.contract.watch || is_edited) {
            self.contract_queue.mark(id);
            self.contract_queue.notify();
        }
        state.apply_pause(id, !is_new, at);
        state.collect_output(id);
        self.unlock_and_wake(guard);
    }

    /// Deletes a monitor and all of its state, including transitions that are not stored yet.
    pub(crate) fn remove(&self, monitor: &str) {
        self.operations.remove(monitor);
        let mut state = self.lock();
        state.tool_baselines.remove(monitor);
        if let Some(mut entry) = state.monitors.remove(monitor) {
            let before = entry.evaluator.panel().witnesses().to_vec();
            state.index_assignment(monitor, &before, &[]);
            state.deadlines.set(&mut entry, Ms::MAX);
            entry.evaluator.leave(monitor, &mut state.mesh);
            if !entry.backlog.is_empty() {
                state.transitions.retain(|(name, _)| name != monitor);
                state.unstored.retain(|queued| queued.monitor != monitor);
            }
        }
        state.incomplete_contracts.remove(monitor);
        self.contract_queue.remove(monitor);
        self.summaries.remove(monitor);
    }

    /// Returns the number of monitors.
    pub(crate) fn len(&self) -> usize {
        self.lock().monitors.len()
    }

    /// Adds the series of a window record to the region's histograms, and counts its operations.
    ///
    /// # Errors
    /// Returns the error of one invalid series. The valid ones are still applied.
    pub(crate) fn apply_window(
        &self,
        identity: &Identity,
        record: v1::LatencyWindow,
        received: Instant,
    ) -> Result<(), ConvertError> {
        let mut windows = ParsedWindows::parse(record);
        let monitor = monitor_name(&windows.monitor)?;
        self.operations.count_windows(identity, &windows);
        let received = self.clock.ms(received);
        if !windows.series.is_empty()
            && let Some((_, region)) = self.lock().region(monitor, &identity.region, received)
        {
            region.add_windows(&windows.series);
        }
        windows.errors.pop().map_or(Ok(()), Err)
    }

    /// Counts a missed slot. A `held` slot also goes to the evaluator, because it shows that probes
    /// of the target are paused.
    pub(crate) fn apply_missed(
        &self,
        context: &RecordContext<'_>,
        record: &v1::Missed,
    ) -> Result<(), ConvertError> {
        let monitor = convert::id_from("monitor_id", &record.monitor_id)?;
        let reason = match record.reason() {
            v1::MissedReason::Overrun => "overrun",
            v1::MissedReason::Busy => "busy",
            v1::MissedReason::Absent => "absent",
            v1::MissedReason::Held => "held",
            v1::MissedReason::Unspecified => {
                return Err(ConvertError::new("reason", "is missing"));
            }
        };
        let mut state = self.lock();
        let received = self.clock.ms(context.received);
        let Some((_, region)) = state.region(&monitor, &context.identity.region, received) else {
            return Ok(());
        };
        if !context.is_replayed && !gate_slots::is_extra(record.slot) {
            region.count_missed(reason);
        }
        let is_held = record.reason() == v1::MissedReason::Held && record.missed_at_us > 0;
        if is_held && context.is_live {
            state.apply_held_slot(&monitor, context, record.limited, &self.clock);
            self.unlock_and_wake(state);
        }
        Ok(())
    }

    /// Returns when the last outcome arrived, or `None` if none has.
    pub(crate) fn last_evidence(&self) -> Option<Ms> {
        let at = self.last_evidence.load(Ordering::Relaxed);
        (at > 0).then(|| self.clock.wall(at))
    }

    fn lock(&self) -> MutexGuard<'_, State> {
        self.state.lock()
    }
}

impl State {
    /// Returns the monitor's generation and the result of [`MonitorEntry::region`].
    fn region(&mut self, monitor: &str, region: &str, now: Ms) -> Option<(u64, &mut Region)> {
        let entry = self.monitors.get_mut(monitor)?;
        let generation = entry.generation;
        let region = entry.region(region, &mut self.shared.names, now)?;
        Some((generation, region))
    }
}

/// Validates the `monitor_id` of a record without copying it.
fn monitor_name(id: &str) -> Result<&str, ConvertError> {
    if !model::monitor::is_id(id) {
        convert::id_from("monitor_id", id)?;
    }
    Ok(id)
}

/// Returns the value of the `reason` metric label, which is empty if the outcome has no reason.
pub(crate) fn reason_label(outcome: &Outcome) -> &'static str {
    outcome.reason().map_or("", model::Reason::as_str)
}

/// All region states, for metrics that have one series per state.
pub(crate) const STATES: &[RegionState] = RegionState::ALL;

#[cfg(test)]
mod tests;
