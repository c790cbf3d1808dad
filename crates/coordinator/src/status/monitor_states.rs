//! The counters, latest probes and verdict of every monitor, by region. The ledger writes this
//! state, and the API and metrics read it.

mod backlog;
mod backoff;
mod contract;
mod counters;
mod disagreement;
mod eligibility;
mod evaluation;
mod ingest_lag;
mod losses;
mod pause;
mod policy;
mod protocols;
mod region;
mod responder;
mod scan;
mod slow_probes;
mod summary;

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, Instant};

use model::{Monitor, MonitorId, Outcome, RegionState};
use parking_lot::{Mutex, MutexGuard};
use rpc::convert::{self, ConvertError};
use rpc::v1;
use tokio::sync::Notify;
use verdict::{AgentChange, Ask, Evaluator, Mesh, Ms, Transition};

pub(crate) use backlog::{MAX_BACKLOG, UnstoredTransition};
pub(crate) use contract::{ReceivedToolList, ToolListSource, ToolsSummary};
pub(crate) use counters::{Exemplars, ProbeCounter};
use disagreement::Disagreements;
pub(crate) use eligibility::{CurrentVerdict, lead_in};
pub(crate) use pause::PAUSED_EXPLANATION;
pub(crate) use protocols::ServerProtocol;
pub(crate) use region::{LastProbe, Percentiles, Region, RegionView};
use responder::Responder;
pub(crate) use scan::RegionRow;
pub(crate) use summary::VerdictSummary;

use crate::base::clock::{MonotonicClock, unix_ms};
use crate::base::{gate_slots, latencies};
use crate::fleet::connections::Identity;
use crate::fleet::regions::RegionFilter;
use crate::status::operations::Operations;

/// Maximum number of regions that are tracked for one monitor.
const MAX_REGIONS: usize = 256;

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
    state: Mutex<State>,
    /// Wakes the evaluation loop when there is new output or an earlier deadline.
    evaluation_signal: Notify,
    /// Wakes the contracts task when a contract needs processing.
    contract_signal: Notify,
    /// Wakes the task that stores transitions.
    backlog_signal: Notify,
    rejected: AtomicU64,
    gap_records: AtomicU64,
    /// When the last outcome arrived, in milliseconds on `clock`. 0 means never.
    last_evidence: AtomicU64,
}

#[derive(Debug, Default)]
struct State {
    monitors: BTreeMap<String, MonitorEntry>,
    mesh: Mesh,
    /// The monitors that are assigned to each agent.
    monitors_by_agent: BTreeMap<String, BTreeSet<String>>,
    /// The next deadline of each monitor's evaluator, earliest first.
    due: BTreeSet<(Ms, String)>,
    /// This queue and the next two hold evaluator output until the evaluation loop takes it.
    confirmation_requests: VecDeque<(String, u64, Ask)>,
    pauses: VecDeque<(String, Ms)>,
    transitions: VecDeque<(String, Transition)>,
    /// Transitions that the evaluation loop has taken and that are not stored yet, oldest first.
    unstored: VecDeque<Arc<UnstoredTransition>>,
    agent_changes: VecDeque<AgentChange>,
    /// The same changes, until the SLO counter takes them.
    health_log: VecDeque<AgentChange>,
    contracts: contract::Contracts,
    disagreements: Disagreements,
    ingest: ingest_lag::IngestLag,
}

#[derive(Debug)]
struct MonitorEntry {
    generation: u64,
    is_paused: bool,
    /// The effective probe interval, once the scheduler has set it.
    interval: Option<Duration>,
    labels: BTreeMap<String, String>,
    allowed_regions: RegionFilter,
    regions: BTreeMap<String, Region>,
    evaluator: Evaluator,
    /// The twin: a monitor that probes the same server from inside its network.
    twin: Option<MonitorId>,
    /// Start time of the suspicion for which the twin was last asked to probe.
    twin_asked_for: Option<Ms>,
    due: Ms,
    contract: contract::Contract,
    backlog: backlog::MonitorBacklog,
}

impl MonitorStates {
    /// Creates a state with no monitors.
    pub(crate) fn new(clock: MonotonicClock) -> Self {
        Self {
            clock,
            operations: Operations::default(),
            state: Mutex::default(),
            evaluation_signal: Notify::new(),
            contract_signal: Notify::new(),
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
        let mut state = self.lock();
        let id = monitor.id.to_string();
        let known = state.monitors.get(&id);
        let is_new = known.is_none();
        let interval = known.and_then(|entry| entry.interval);
        let policy = evaluation::policy(spec, interval.unwrap_or(spec.interval.duration()));
        let entry = state
            .monitors
            .entry(id.clone())
            .or_insert_with(|| MonitorEntry {
                generation: monitor.generation,
                is_paused: false,
                interval: None,
                labels: BTreeMap::new(),
                allowed_regions: RegionFilter::default(),
                regions: BTreeMap::new(),
                evaluator: Evaluator::new(policy.clone(), at),
                twin: None,
                twin_asked_for: None,
                due: at,
                contract: contract::Contract::default(),
                backlog: backlog::MonitorBacklog::default(),
            });
        if entry.generation != monitor.generation {
            // Results for an earlier generation of the monitor do not apply to this one.
            entry
                .regions
                .values_mut()
                .for_each(Region::clear_last_probes);
            entry.evaluator.handle_policy(policy, at);
        }
        entry.evaluator.set_strict(spec.policy.is_strict());
        entry.generation = monitor.generation;
        entry.is_paused = spec.is_paused();
        entry.allowed_regions = RegionFilter::new(&spec.regions);
        entry.labels.clone_from(&spec.labels);
        entry.twin.clone_from(&spec.twin);
        let allowed = &entry.allowed_regions;
        entry.regions.retain(|region, _| allowed.allows(region));
        for region in allowed.named() {
            let region = entry.regions.entry(region.clone());
            region.or_insert_with(|| Region::new(at));
        }
        if entry.contract.set(&spec.contract, at) {
            state.mark_contract(&id);
            self.contract_signal.notify_one();
        }
        state.apply_pause(&id, !is_new, at);
        state.collect_output(&id);
        drop(state);
        self.evaluation_signal.notify_one();
    }

    /// Deletes a monitor and all of its state, including transitions that are not stored yet.
    pub(crate) fn remove(&self, monitor: &str) {
        self.operations.remove(monitor);
        let mut state = self.lock();
        if let Some(mut entry) = state.monitors.remove(monitor) {
            let before = entry.evaluator.panel().witnesses().to_vec();
            state.index_assignment(monitor, &before, &[]);
            state.due.remove(&(entry.due, monitor.to_owned()));
            entry.evaluator.leave(monitor, &mut state.mesh);
        }
        state
            .confirmation_requests
            .retain(|(name, ..)| name != monitor);
        state.transitions.retain(|(name, _)| name != monitor);
        state.unstored.retain(|queued| queued.monitor != monitor);
        state.contracts.remove(monitor);
    }

    /// Returns the number of monitors.
    pub(crate) fn len(&self) -> usize {
        self.lock().monitors.len()
    }

    /// Counts a probe outcome and, if it is the agent's latest, passes it to the evaluator.
    pub(crate) fn apply_outcome(
        &self,
        context: &RecordContext<'_>,
        record: &v1::ProbeOutcome,
    ) -> Result<(), ConvertError> {
        let monitor = convert::id_from("monitor_id", &record.monitor_id)?;
        let outcome = convert::outcome_from(record)?;
        if record.total_us > 600_000_000 {
            return Err(ConvertError::new("total_us", "exceeds 10 minutes"));
        }
        if record.confirmation_id.len() > 64 {
            return Err(ConvertError::new("confirmation_id", "is too long"));
        }
        let received = self.clock.ms(context.received);
        self.last_evidence.fetch_max(received, Ordering::Relaxed);
        let is_confirmation = !record.confirmation_id.is_empty();
        let mut state = self.lock();
        if context.is_live && !is_confirmation {
            state.track_disagreement(&monitor, context, &outcome, received);
        }
        let Some((generation, region)) = state.region(&monitor, &context.identity.region, received)
        else {
            return Ok(());
        };
        let began = unix_ms(context.started_at);
        // The extra probes of a gate affect the verdict, but would skew the statistics.
        let is_extra = !is_confirmation && gate_slots::is_extra(record.slot);
        if !context.is_replayed && !is_extra {
            region.count(
                &outcome,
                is_confirmation,
                received,
                context.is_live.then_some(began),
            );
        }
        if context.is_live && !is_confirmation && !is_extra {
            region.sample(&outcome, record.total_us, context.observed, began);
        }
        // Evidence from an earlier monitor generation or agent process is counted, but does not
        // affect the current state.
        if record.generation != generation || !context.is_live {
            return Ok(());
        }
        let detail = record.detail.as_ref().map(|detail| detail.text.as_str());
        let detail = detail.filter(|text| !text.is_empty());
        let era = model::text::line(&record.era, 16);
        let protocol_version = model::text::line(&record.protocol_version, 16);
        let has_negotiated = !protocol_version.is_empty();
        let probe = LastProbe {
            outcome: outcome.clone(),
            started_at: context.started_at,
            observed: context.observed,
            negotiated: has_negotiated.then(|| (era.clone(), protocol_version.clone())),
            previous_protocol: None,
            era,
            protocol_version,
            detail: detail.map(|text| model::text::line(text, 200)),
            responder: record.answerer.as_ref().map(Responder::of),
            responder_at_us: record.answerer.as_ref().map(|_| record.started_at_us),
            boot_id: context.boot_id.to_owned(),
            started_at_us: record.started_at_us,
        };
        if region.record_probe(&context.identity.agent, probe) {
            let agent = &context.identity.agent;
            let edge_and_instance = region.edge_and_instance(agent, &outcome);
            let outcome = state.degrade_on_drift(&monitor, agent, outcome);
            let mut seen = evaluation::seen(record, outcome, context, &self.clock);
            (seen.edge, seen.instance) = edge_and_instance;
            state.evaluate_outcome(&monitor, context, &seen, &self.clock);
            state.record_lag(context, record.total_us, &self.clock);
            drop(state);
            self.evaluation_signal.notify_one();
        }
        Ok(())
    }

    /// Adds a latency window to the region's histograms.
    pub(crate) fn apply_window(
        &self,
        region: &str,
        record: v1::LatencyWindow,
        received: Instant,
    ) -> Result<(), ConvertError> {
        let monitor = convert::id_from("monitor_id", &record.monitor_id)?;
        let window = latencies::parse_window(record)?;
        let received = self.clock.ms(received);
        if let Some((_, region)) = self.lock().region(&monitor, region, received) {
            let buckets = region.buckets(window.series);
            buckets.add(&window.samples, window.sum_us);
        }
        Ok(())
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
            drop(state);
            self.evaluation_signal.notify_one();
        }
        Ok(())
    }

    /// Returns when the last outcome arrived, or `None` if none has.
    pub(crate) fn last_evidence(&self) -> Option<Ms> {
        let at = self.last_evidence.load(Ordering::Relaxed);
        (at > 0).then_some(at)
    }

    fn lock(&self) -> MutexGuard<'_, State> {
        self.state.lock()
    }
}

impl State {
    /// Returns the monitor's generation and the state of one region, which is created if necessary.
    /// Returns `None` if the monitor does not exist, excludes the region or has too many regions.
    /// Evidence for such a region is still acknowledged, but is not shown.
    fn region(&mut self, monitor: &str, region: &str, now: Ms) -> Option<(u64, &mut Region)> {
        let entry = self.monitors.get_mut(monitor)?;
        let is_wanted = entry.allowed_regions.allows(region);
        let has_capacity = entry.regions.contains_key(region) || entry.regions.len() < MAX_REGIONS;
        let region = (is_wanted && has_capacity).then(|| region.to_owned())?;
        Some((
            entry.generation,
            entry
                .regions
                .entry(region)
                .or_insert_with(|| Region::new(now)),
        ))
    }
}

/// Returns the value of the `reason` metric label, which is empty if the outcome has no reason.
pub(crate) fn reason_label(outcome: &Outcome) -> &'static str {
    outcome.reason().map_or("", model::Reason::as_str)
}

/// All region states, for metrics that have one series per state.
pub(crate) const STATES: &[RegionState] = RegionState::ALL;

#[cfg(test)]
mod tests;
