//! Aggregates the evidence of one shard into rollups of one level.

use std::collections::btree_map::Entry;
use std::collections::{BTreeMap, HashMap};

use foldhash::fast::RandomState;
use model::{MonitorId, Outcome, Reason};
use rpc::v1::record::Kind;
use rpc::{convert, v1};
use store::{EvidenceKey, History as _, Kept, RollupKey, Store as _, StoreError};
use verdict::HostFacts;
use window::{Counted, Level, MissedReason, Rollup};

use super::timestamps::{TimestampResolver, by_age};
use super::{PAGE_SIZE, Sources};
use crate::base::gate_slots;
use crate::base::latencies::ParsedWindows;
use crate::ingest::ledger::is_window;
use crate::status::excuses::host_facts;

/// Maximum number of rollups buffered before they are written.
const MAX_BUFFERED_ROLLUPS: usize = 10_000;
/// Maximum number of outcome timestamps buffered for dating latency windows, and of failures.
const MAX_BUFFERED_TIMES: usize = 300_000;
/// Maximum duration of a probe, in microseconds. The monitor state also rejects longer ones.
const MAX_PROBE_US: u64 = 600_000_000;

/// Identifies a buffered rollup by the indices of its monitor and region, and by its start.
type Key = (usize, usize, u64);

/// A batch, with the indices of its region and of its spool.
#[derive(Clone, Copy)]
struct Origin<'a> {
    batch: &'a Kept,
    region: usize,
    spool: usize,
}

/// Accumulates rollups in memory until they are written.
pub(super) struct Aggregator<'a> {
    sources: Sources<'a>,
    level: Level,
    /// Rollups that start before this time have expired. In seconds since the Unix epoch.
    oldest: u64,
    timestamps: TimestampResolver<'a>,
    /// The index in `monitors` of each name. `None` means that the monitor does not exist.
    names: HashMap<String, Option<usize>, RandomState>,
    monitors: Vec<MonitorId>,
    /// The definitions of monitors by index. Only records that are dated by their slot need one.
    definitions: BTreeMap<usize, Option<model::Monitor>>,
    regions: Vec<String>,
    /// The index of each agent and spool epoch.
    spools: HashMap<(String, u64), usize, RandomState>,
    /// The time of each outcome in seconds since the Unix epoch, by spool and sequence number.
    outcome_times: BTreeMap<(usize, u64), u64>,
    /// The counted failures whose self-test has not been read, by spool and sequence number.
    failures: BTreeMap<(usize, u64), (Key, Reason, HostFacts)>,
    rollups: HashMap<Key, Rollup, RandomState>,
}

impl<'a> Aggregator<'a> {
    pub(super) fn new(sources: Sources<'a>, level: Level, oldest: u64) -> Self {
        Self {
            sources,
            level,
            oldest,
            timestamps: TimestampResolver::new(sources.store, sources.intervals),
            names: HashMap::default(),
            monitors: Vec::new(),
            definitions: BTreeMap::new(),
            regions: Vec::new(),
            spools: HashMap::default(),
            outcome_times: BTreeMap::new(),
            failures: BTreeMap::new(),
            rollups: HashMap::default(),
        }
    }

    /// Returns whether the buffered rollups should be written now.
    pub(super) fn is_full(&self) -> bool {
        self.rollups.len() >= MAX_BUFFERED_ROLLUPS
            || self.outcome_times.len().max(self.failures.len()) >= MAX_BUFFERED_TIMES
    }

    /// Removes the accumulated rollups, and returns those of `level` that start at or after
    /// `oldest`. `level` may be longer than the aggregator's own.
    pub(super) fn take_rollups(&mut self, level: Level, oldest: u64) -> Vec<(RollupKey, Rollup)> {
        let rollups = std::mem::take(&mut self.rollups);
        self.at_level(rollups, level, oldest)
    }

    /// Like [`Self::take_rollups`], but does not remove the rollups.
    pub(super) fn copy_rollups(&self, level: Level, oldest: u64) -> Vec<(RollupKey, Rollup)> {
        self.at_level(self.rollups.clone(), level, oldest)
    }

    fn at_level(
        &self,
        mut rollups: HashMap<Key, Rollup, RandomState>,
        level: Level,
        oldest: u64,
    ) -> Vec<(RollupKey, Rollup)> {
        if level != self.level {
            for ((monitor, region, begin), rollup) in std::mem::take(&mut rollups) {
                let total = rollups.entry((monitor, region, level.begin(begin)));
                total
                    .and_modify(|total| total.merge(&rollup))
                    .or_insert(rollup);
            }
        }
        let retained = rollups
            .into_iter()
            .filter(|((.., begin), _)| *begin >= oldest);
        let named = retained.map(|((monitor, region, begin), rollup)| {
            let key = RollupKey {
                level,
                begin,
                monitor: self.monitors[monitor].clone(),
                region: self.regions[region].clone(),
            };
            (key, rollup)
        });
        named.collect()
    }

    /// Adds a batch. Invalid records are skipped, because they were already counted on arrival.
    pub(super) async fn add(&mut self, batch: &Kept) -> Result<(), StoreError> {
        let origin = self.origin(batch);
        for (seq, bytes) in &batch.records {
            if self.level == Level::Minute && is_window(bytes) {
                continue;
            }
            let Ok(record) = rpc::decode_stored(&bytes[..]) else {
                tracing::warn!("a stored record is corrupt and is left out of the rollups");
                continue;
            };
            let boot = &record.other_boot_id;
            match record.kind {
                Some(Kind::Outcome(outcome)) => self.outcome(origin, *seq, boot, &outcome).await?,
                Some(Kind::Missed(missed)) => self.missed(origin, boot, &missed).await?,
                Some(Kind::Window(window)) => self.window(origin, window).await?,
                Some(Kind::Attestation(test)) => self.self_test(origin, &test),
                Some(Kind::Gap(_) | Kind::SurfaceSeen(_) | Kind::SurfacePart(_)) | None => {}
            }
        }
        Ok(())
    }

    /// Applies the self-tests in the page that follows the last added batch, and in the first page
    /// of the next hour. A failure whose self-test is not there remains a failure.
    pub(super) async fn finish(&mut self, last: EvidenceKey) {
        let store = self.sources.store;
        for (hour, after) in [(last.hour, last.position), (last.hour + 1, 0)] {
            if self.failures.is_empty() {
                return;
            }
            // The pass that rolls up this page reports an error.
            let page = store.lane_evidence(hour, last.lane, after, PAGE_SIZE).await;
            for batch in &page.unwrap_or_default() {
                let origin = self.origin(batch);
                for (_, bytes) in batch.records.iter().filter(|it| !is_window(&it.1)) {
                    if let Ok(record) = rpc::decode_stored(&bytes[..])
                        && let Some(Kind::Attestation(test)) = record.kind
                    {
                        self.self_test(origin, &test);
                    }
                }
            }
        }
    }

    /// Counts a failure as inconclusive instead, if the agent's self-test excuses it.
    fn self_test(&mut self, origin: Origin<'_>, test: &v1::Attestation) {
        if let Some((key, reason, host)) = self.failures.remove(&(origin.spool, test.of_seq))
            && (self.sources.examine)(&origin.batch.provenance.agent, test)
                .excuse(reason, &host)
                .is_some()
            && let Some(rollup) = self.rollups.get_mut(&key)
        {
            rollup
                .results
                .entry(Counted::Failed(reason))
                .and_modify(|count| *count -= 1);
            rollup.results.retain(|_, count| *count > 0);
            rollup.count(Counted::Inconclusive(reason));
        }
    }

    fn origin<'b>(&mut self, batch: &'b Kept) -> Origin<'b> {
        let from = &batch.provenance;
        let region = self.regions.iter().position(|known| *known == from.region);
        let region = region.unwrap_or_else(|| {
            self.regions.push(from.region.clone());
            self.regions.len() - 1
        });
        let next = self.spools.len();
        let spool = self.spools.entry((from.agent.clone(), from.spool_epoch));
        let spool = *spool.or_insert(next);
        Origin {
            batch,
            region,
            spool,
        }
    }

    async fn outcome(
        &mut self,
        origin: Origin<'_>,
        seq: u64,
        boot: &str,
        outcome: &v1::ProbeOutcome,
    ) -> Result<(), StoreError> {
        let Some(monitor) = self.monitor(origin, &outcome.monitor_id).await? else {
            return Ok(());
        };
        let from = &origin.batch.provenance;
        let at_ms = if let Some(at_ms) = by_age(from, boot, outcome.started_at_us) {
            at_ms
        } else {
            self.load_definition(monitor).await?;
            let Some(Some(definition)) = self.definitions.get(&monitor) else {
                return Ok(());
            };
            self.timestamps
                .outcome(from, boot, definition, outcome)
                .await?
        };
        let at = at_ms / 1000;
        if self.level != Level::Minute {
            self.outcome_times.insert((origin.spool, seq), at);
        }
        // Skip confirmation probes. They run because of a failure, so they would inflate the
        // failure rate. The extra probes of a gate would give its minutes too much weight.
        let is_scheduled =
            outcome.confirmation_id.is_empty() && !gate_slots::is_extra(outcome.slot);
        if let Ok(found) = convert::outcome_from(outcome)
            && is_scheduled
            && outcome.total_us <= MAX_PROBE_US
            && let Some(rollup) = self.rollup(monitor, origin, at)
        {
            rollup.add_outcome(&found, outcome.total_us);
            if let Outcome::Failed(failure) = found {
                let key = (monitor, origin.region, self.level.begin(at));
                self.failures.insert(
                    (origin.spool, seq),
                    (key, failure.reason, host_facts(outcome, at_ms)),
                );
            }
        }
        Ok(())
    }

    async fn missed(
        &mut self,
        origin: Origin<'_>,
        boot: &str,
        missed: &v1::Missed,
    ) -> Result<(), StoreError> {
        let Some(reason) = missed_reason(missed).filter(|_| !gate_slots::is_extra(missed.slot))
        else {
            return Ok(());
        };
        let Some(monitor) = self.monitor(origin, &missed.monitor_id).await? else {
            return Ok(());
        };
        let from = &origin.batch.provenance;
        self.load_definition(monitor).await?;
        let Some(Some(definition)) = self.definitions.get(&monitor) else {
            return Ok(());
        };
        let at = self
            .timestamps
            .missed(from, boot, definition, missed)
            .await?
            / 1000;
        if let Some(rollup) = self.rollup(monitor, origin, at) {
            rollup.count(Counted::Missed(reason));
        }
        Ok(())
    }

    /// Adds the phase latencies of a window. A window covers up to five minutes and has no
    /// timestamp, so it is dated by the last outcome that it covers. Total durations come from
    /// outcomes instead.
    async fn window(
        &mut self,
        origin: Origin<'_>,
        window: v1::LatencyWindow,
    ) -> Result<(), StoreError> {
        if self.level == Level::Minute {
            return Ok(());
        }
        let Some(monitor) = self.monitor(origin, &window.monitor_id).await? else {
            return Ok(());
        };
        let from = &origin.batch.provenance;
        let end_seq = window.end_seq.max(window.first_seq);
        let covered = (origin.spool, window.first_seq)..(origin.spool, end_seq);
        let last = self.outcome_times.range(covered).next_back();
        let at = last.map_or(from.received_at_ms / 1000, |(_, at)| *at);
        let windows = ParsedWindows::parse(window);
        if windows.has_phases()
            && let Some(rollup) = self.rollup(monitor, origin, at)
        {
            windows.add_phases_to(rollup);
        }
        Ok(())
    }

    /// Returns the index of the monitor that a record names, or `None` if it does not exist.
    async fn monitor(
        &mut self,
        origin: Origin<'_>,
        name: &str,
    ) -> Result<Option<usize>, StoreError> {
        if let Some(known) = self.names.get(name) {
            return Ok(*known);
        }
        let Ok(id) = name.parse() else {
            return Ok(None);
        };
        let exists = self
            .sources
            .admission
            .has_monitor(origin.batch.key.lane, name)
            || self.sources.store.monitor(&id).await?.is_some();
        let index = exists.then_some(self.monitors.len());
        self.monitors.extend(exists.then_some(id));
        self.names.insert(name.to_owned(), index);
        Ok(index)
    }

    async fn load_definition(&mut self, monitor: usize) -> Result<(), StoreError> {
        if let Entry::Vacant(entry) = self.definitions.entry(monitor) {
            entry.insert(self.sources.store.monitor(&self.monitors[monitor]).await?);
        }
        Ok(())
    }

    /// Returns the rollup that contains the time `at`, or `None` if that rollup has expired.
    fn rollup(&mut self, monitor: usize, origin: Origin<'_>, at: u64) -> Option<&mut Rollup> {
        let begin = self.level.begin(at);
        let key = (begin >= self.oldest).then_some((monitor, origin.region, begin))?;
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
