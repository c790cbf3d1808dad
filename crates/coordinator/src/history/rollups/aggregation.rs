//! Aggregates the evidence of one lane (a partition of the monitors) into rollups of one level.

use std::collections::BTreeMap;
use std::sync::Arc;

use model::Monitor;
use prost::Message as _;
use rpc::v1::record::Kind;
use rpc::{convert, v1};
use store::{DynStore, Kept, RollupKey, Store as _, StoreError};
use window::{Counted, Level, MissedReason, Rollup};

use super::timestamps::TimestampResolver;
use crate::base::{gate_slots, latencies};
use crate::scheduling::request_budget::RequestBudgets;

/// Maximum number of rollups buffered before they are written.
const MAX_BUFFERED_ROLLUPS: usize = 10_000;
/// Maximum number of outcome timestamps buffered for dating latency windows.
const MAX_BUFFERED_TIMES: usize = 200_000;
/// Maximum duration of a probe, in microseconds. The monitor state also rejects longer ones.
const MAX_PROBE_US: u64 = 600_000_000;

/// Accumulates rollups in memory until they are written.
#[derive(Debug)]
pub(super) struct Aggregator<'a> {
    store: &'a DynStore,
    level: Level,
    /// Rollups that start before this time have expired. In seconds since the Unix epoch.
    oldest: u64,
    timestamps: TimestampResolver<'a>,
    /// Cache of monitor lookups. `None` means that the monitor does not exist.
    monitors: BTreeMap<String, Option<Arc<Monitor>>>,
    /// The time of each outcome in seconds since the Unix epoch, by agent and spool epoch, then by
    /// sequence number.
    outcome_times: BTreeMap<(String, u64), BTreeMap<u64, u64>>,
    outcome_time_count: usize,
    rollups: BTreeMap<RollupKey, Rollup>,
}

impl<'a> Aggregator<'a> {
    pub(super) const fn new(
        store: &'a DynStore,
        budgets: &'a RequestBudgets,
        level: Level,
        oldest: u64,
    ) -> Self {
        Self {
            store,
            level,
            oldest,
            timestamps: TimestampResolver::new(store, budgets),
            monitors: BTreeMap::new(),
            outcome_times: BTreeMap::new(),
            outcome_time_count: 0,
            rollups: BTreeMap::new(),
        }
    }

    /// Returns whether the buffered rollups should be written now.
    pub(super) fn is_full(&self) -> bool {
        self.rollups.len() >= MAX_BUFFERED_ROLLUPS || self.outcome_time_count >= MAX_BUFFERED_TIMES
    }

    /// Returns the accumulated rollups.
    pub(super) fn into_rollups(self) -> Vec<(RollupKey, Rollup)> {
        self.rollups.into_iter().collect()
    }

    /// Adds a batch. Invalid records are skipped, because they were already counted on arrival.
    pub(super) async fn add(&mut self, batch: &Kept) -> Result<(), StoreError> {
        for (seq, bytes) in &batch.records {
            let Ok(record) = v1::Record::decode(&bytes[..]) else {
                tracing::warn!("a stored record is corrupt and is left out of the rollups");
                continue;
            };
            let boot = &record.other_boot_id;
            match record.kind {
                Some(Kind::Outcome(outcome)) => self.outcome(batch, *seq, boot, &outcome).await?,
                Some(Kind::Missed(missed)) => self.missed(batch, boot, &missed).await?,
                Some(Kind::Window(window)) => self.window(batch, window).await?,
                Some(
                    Kind::Attestation(_)
                    | Kind::Gap(_)
                    | Kind::SurfaceSeen(_)
                    | Kind::SurfacePart(_),
                )
                | None => {}
            }
        }
        Ok(())
    }

    async fn outcome(
        &mut self,
        batch: &Kept,
        seq: u64,
        boot: &str,
        outcome: &v1::ProbeOutcome,
    ) -> Result<(), StoreError> {
        let Some(monitor) = self.monitor(&outcome.monitor_id).await? else {
            return Ok(());
        };
        let from = &batch.provenance;
        let at = self
            .timestamps
            .outcome(from, boot, &monitor, outcome)
            .await?
            / 1000;
        if self.level != Level::Minute {
            let spool = (from.agent.clone(), from.spool_epoch);
            self.outcome_times.entry(spool).or_default().insert(seq, at);
            self.outcome_time_count += 1;
        }
        // Skip confirmation probes. They run because of a failure, so they would inflate the
        // failure rate. The extra probes of a gate would give its minutes too much weight.
        let is_scheduled =
            outcome.confirmation_id.is_empty() && !gate_slots::is_extra(outcome.slot);
        if let Ok(found) = convert::outcome_from(outcome)
            && is_scheduled
            && outcome.total_us <= MAX_PROBE_US
            && let Some(rollup) = self.rollup(&monitor, &from.region, at)
        {
            rollup.add_outcome(&found, outcome.total_us);
        }
        Ok(())
    }

    async fn missed(
        &mut self,
        batch: &Kept,
        boot: &str,
        missed: &v1::Missed,
    ) -> Result<(), StoreError> {
        let Some(reason) = missed_reason(missed).filter(|_| !gate_slots::is_extra(missed.slot))
        else {
            return Ok(());
        };
        let Some(monitor) = self.monitor(&missed.monitor_id).await? else {
            return Ok(());
        };
        let from = &batch.provenance;
        let at = self.timestamps.missed(from, boot, &monitor, missed).await? / 1000;
        if let Some(rollup) = self.rollup(&monitor, &from.region, at) {
            rollup.count(Counted::Missed(reason));
        }
        Ok(())
    }

    /// Adds the phase latencies of a window. A window covers up to five minutes and has no
    /// timestamp, so it is dated by the last outcome that it covers. Total durations come from
    /// outcomes instead.
    async fn window(&mut self, batch: &Kept, window: v1::LatencyWindow) -> Result<(), StoreError> {
        if self.level == Level::Minute {
            return Ok(());
        }
        let Some(monitor) = self.monitor(&window.monitor_id).await? else {
            return Ok(());
        };
        let from = &batch.provenance;
        let outcomes = self
            .outcome_times
            .get(&(from.agent.clone(), from.spool_epoch));
        let covered = window.first_seq..window.end_seq.max(window.first_seq);
        let last = outcomes.and_then(|outcomes| outcomes.range(covered).next_back());
        let at = last.map_or(from.received_at_ms / 1000, |(_, at)| *at);
        if let Ok(read) = latencies::parse_window(window)
            && let Some(series) = read.series
            && let Some(rollup) = self.rollup(&monitor, &from.region, at)
        {
            let phase = rollup.phases.entry(series).or_default();
            phase.add_all(read.samples.values(), read.sum_us);
        }
        Ok(())
    }

    /// Looks up a monitor by the name in an agent's record.
    async fn monitor(&mut self, name: &str) -> Result<Option<Arc<Monitor>>, StoreError> {
        if let Some(known) = self.monitors.get(name) {
            return Ok(known.clone());
        }
        let Ok(id) = name.parse() else {
            return Ok(None);
        };
        let monitor = self.store.monitor(&id).await?.map(Arc::new);
        self.monitors.insert(name.to_owned(), monitor.clone());
        Ok(monitor)
    }

    /// Returns the rollup that contains the time `at`, or `None` if that rollup has expired.
    fn rollup(&mut self, monitor: &Monitor, region: &str, at: u64) -> Option<&mut Rollup> {
        let key = RollupKey {
            level: self.level,
            begin: self.level.begin(at),
            monitor: monitor.id.clone(),
            region: region.to_owned(),
        };
        if key.begin < self.oldest {
            return None;
        }
        Some(self.rollups.entry(key).or_default())
    }
}

/// Returns the reason why a scheduled probe did not run, or `None` if it is unspecified.
pub(crate) fn missed_reason(missed: &v1::Missed) -> Option<MissedReason> {
    match missed.reason() {
        v1::MissedReason::Overrun => Some(MissedReason::Overrun),
        v1::MissedReason::Busy => Some(MissedReason::Busy),
        v1::MissedReason::Absent => Some(MissedReason::Absent),
        v1::MissedReason::Held => Some(MissedReason::Held),
        v1::MissedReason::Unspecified => None,
    }
}
