//! Reads the scheduled probes of selected monitors from the stored evidence.

use std::borrow::Cow;
use std::collections::BTreeMap;
use std::ops::RangeInclusive;

use alerting::{Origin, apply_grade};
use model::{Outcome, Reason};
use rpc::v1::record::Kind;
use rpc::{convert, v1};
use slo::{Criteria, Period, Probe, Timing, Witness};
use store::{History as _, Kept, Position, Provenance, Store as _, StoreError};
use verdict::{Canaries, HostFacts, Ms};

use super::Sources;
use super::periods::Periods;
use super::tally::Selection;
use super::votes::VoteHistory;
use crate::base::gate_slots;
use crate::history::rollups::TimestampResolver;
use crate::ingest::ledger::is_window;
use crate::record::has_arrived_late;
use crate::status::excuses::host_facts;

/// Number of evidence batches read at a time. It is also how far past its range a scan looks for
/// the self-test of a failed probe.
const PAGE_SIZE: usize = 256;
/// Maximum duration of a probe, in microseconds. The monitor state also rejects longer ones.
const MAX_PROBE_US: u64 = 600_000_000;

/// A scheduled probe with its monitor and start time.
#[derive(Debug)]
pub(super) struct DatedProbe {
    pub(super) monitor: String,
    pub(super) agent: String,
    pub(super) at: Ms,
    pub(super) probe: Probe,
    pub(super) timing: Timing,
    /// Whether the probe failed at a time when no verdict accounted for that.
    pub(super) may_be_regional: bool,
    host: HostFacts,
    was_lagging: bool,
}

impl DatedProbe {
    /// Returns the probe as an SLO counts it. An overloaded agent cannot tell whether a success was in time.
    pub(super) fn judged_by(&self, criteria: Criteria) -> Cow<'_, Probe> {
        let mut probe = Cow::Borrowed(&self.probe);
        if self.was_lagging && criteria.latency_ms.is_some() && probe.outcome.reason().is_none() {
            probe.to_mut().has_vote = false;
        }
        probe
    }
}

/// The batches that arrived in `hours`, with positions above `after` and up to `through`.
#[derive(Debug, Clone)]
pub(super) struct EvidenceRange {
    pub(super) hours: RangeInclusive<u32>,
    pub(super) after: Position,
    pub(super) through: Position,
}

/// Passes each scheduled probe of `monitors` within `range` to `visit`, in no particular order.
///
/// # Errors
/// Returns a retryable store error. Evidence that can never be read is logged and skipped.
pub(super) async fn scan(
    sources: &Sources,
    votes: &VoteHistory,
    monitors: &Selection,
    range: &EvidenceRange,
    visit: &mut (dyn FnMut(DatedProbe) + Send),
) -> Result<(), StoreError> {
    for &shard in &monitors.shards {
        let mut scan = ShardScan {
            sources,
            votes,
            monitors,
            timestamps: TimestampResolver::new(&sources.store, &*sources.budgets),
            shard,
            periods: Periods::default(),
            failures: BTreeMap::new(),
            visit: &mut *visit,
        };
        match scan.read(range).await {
            Ok(()) => {}
            Err(error) if error.is_retryable() => return Err(error),
            Err(error) => tracing::error!(
                %error, shard, "failed to read stored evidence; it will be missing from SLOs"
            ),
        }
        for (_, failure) in scan.failures.into_values() {
            (scan.visit)(failure);
        }
    }
    Ok(())
}

/// The scan of one shard.
struct ShardScan<'a> {
    sources: &'a Sources,
    votes: &'a VoteHistory,
    monitors: &'a Selection,
    timestamps: TimestampResolver<'a>,
    shard: u16,
    periods: Periods,
    /// Failed probes whose self-test has not been read yet, by agent, spool and sequence number.
    failures: BTreeMap<(String, u64, u64), (Reason, DatedProbe)>,
    visit: &'a mut (dyn FnMut(DatedProbe) + Send),
}

impl ShardScan<'_> {
    async fn read(&mut self, range: &EvidenceRange) -> Result<(), StoreError> {
        let store = &self.sources.store;
        // The hour after the range is read only for self-tests.
        for hour in *range.hours.start()..=range.hours.end().saturating_add(1) {
            let is_in_range = range.hours.contains(&hour);
            let (mut after, mut beyond) = (range.after, 0);
            loop {
                let is_past_range = beyond > 0 || !is_in_range;
                if is_past_range && (self.failures.is_empty() || beyond >= PAGE_SIZE) {
                    break;
                }
                let page = store
                    .lane_evidence(hour, self.shard, after, PAGE_SIZE)
                    .await?;
                let Some(last) = page.last() else { break };
                after = last.key.position;
                for batch in &page {
                    let is_counted = is_in_range && batch.key.position <= range.through;
                    beyond += usize::from(!is_counted);
                    self.add_batch(batch, is_counted).await?;
                    tokio::task::coop::consume_budget().await;
                }
                tokio::task::yield_now().await;
            }
        }
        Ok(())
    }

    /// Applies the self-tests of a batch, and reads its probes if `is_counted` is set.
    async fn add_batch(&mut self, batch: &Kept, is_counted: bool) -> Result<(), StoreError> {
        if !is_counted && self.failures.is_empty() {
            return Ok(());
        }
        let from = &batch.provenance;
        let key = |seq| (from.agent.clone(), from.spool_epoch, seq);
        for (seq, bytes) in batch.records.iter().filter(|it| !is_window(&it.1)) {
            let Ok(record) = rpc::decode_stored(&bytes[..]) else {
                continue;
            };
            if let Some(Kind::Attestation(test)) = &record.kind
                && let Some((reason, mut failure)) = self.failures.remove(&key(test.of_seq))
            {
                let examination = self.sources.status.examine(&from.agent, test);
                failure.probe.has_vote &= examination.excuse(reason, &failure.host).is_none();
                (self.visit)(failure);
            } else if let Some(Kind::Outcome(outcome)) = &record.kind
                && is_counted
                && let Some(dated) = self.probe(from, &record.other_boot_id, outcome).await?
            {
                // Grading replaces the probe's own reason during a lockout.
                if let Outcome::Failed(_) = dated.probe.outcome
                    && let Ok(reason) = convert::reason_of(outcome)
                {
                    self.failures.insert(key(*seq), (reason, dated));
                } else {
                    (self.visit)(dated);
                }
            }
        }
        Ok(())
    }

    /// Converts a record. Returns `None` unless it is a valid, scheduled probe of a selected monitor.
    async fn probe(
        &mut self,
        from: &Provenance,
        boot: &str,
        record: &v1::ProbeOutcome,
    ) -> Result<Option<DatedProbe>, StoreError> {
        let monitor = record.monitor_id.as_str();
        let is_scheduled = record.confirmation_id.is_empty() && !gate_slots::is_extra(record.slot);
        if !is_scheduled || record.total_us > MAX_PROBE_US || !self.monitors.contains(monitor) {
            return Ok(None);
        }
        let Ok(outcome) = convert::outcome_from(record) else {
            return Ok(None);
        };
        let current = self.sources.summary(monitor);
        let at = self.started_at(from, boot, record).await?;
        let witness = Witness {
            region: from.region.to_ascii_lowercase(),
            provider: from.provider.to_ascii_lowercase(),
        };
        let origin = Origin {
            agent: &from.agent,
            witness: &witness,
            at,
            received_at: from.received_at_ms,
        };
        let is_late = has_arrived_late(from, boot, record);
        let period = self
            .periods
            .of(self.sources, monitor, self.shard, &current, origin, is_late)
            .await?;
        // A success from a site that has lost its uplink is no evidence, however late it arrives.
        let host = host_facts(record, at);
        let is_cut_off = host.canaries == Canaries::Failed && outcome.reason().is_none();
        let mut probe = Probe {
            outcome,
            duration_us: record.total_us,
            witness,
            has_vote: self.votes.had_vote(&from.agent, at) && !is_cut_off,
            is_single_witness: current.independent == 1,
            period,
        };
        apply_grade(self.sources.access.read().get(monitor), &mut probe, at);
        let timing = Timing {
            at: at / 1000,
            received_at: from.received_at_ms / 1000,
            interval: gate_slots::regular_interval(record.slot, at),
        };
        let is_unexplained =
            probe.period == Period::Normal || self.periods.precedes_first_verdict(monitor, at);
        Ok(Some(DatedProbe {
            monitor: monitor.to_owned(),
            agent: from.agent.clone(),
            may_be_regional: is_unexplained && matches!(probe.outcome, Outcome::Failed(_)),
            at,
            probe,
            timing,
            host,
            was_lagging: self.votes.was_lagging(&from.agent, at),
        }))
    }

    /// Returns when a probe started, or when it arrived if only a deleted schedule could date it.
    async fn started_at(
        &mut self,
        from: &Provenance,
        boot: &str,
        record: &v1::ProbeOutcome,
    ) -> Result<Ms, StoreError> {
        // Only a record from an earlier run of the agent needs the monitor's schedule.
        if boot.is_empty() || boot == from.boot_id {
            let age_ms = from.sent_at_us.saturating_sub(record.started_at_us) / 1000;
            return Ok(from.received_at_ms.saturating_sub(age_ms));
        }
        let id = record.monitor_id.parse().map_err(StoreError::permanent)?;
        let Some(monitor) = self.sources.store.monitor(&id).await? else {
            return Ok(from.received_at_ms);
        };
        self.timestamps.outcome(from, boot, &monitor, record).await
    }
}
