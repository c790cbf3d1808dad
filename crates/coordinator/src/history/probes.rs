//! Reads the probes of one monitor from the raw evidence, which is more recent and more detailed
//! than the rollups. Only the monitor's shard is read.

use std::collections::BTreeMap;
use std::ops::Range;

use api_types::ByPhase;
use model::{MonitorId, Outcome, WidgetReport};
use rpc::v1::record::Kind;
use rpc::{NOT_CHECKED, convert, v1};
use serde::{Deserialize, Serialize};
use store::{
    DynStore, EvidenceKey, History as _, Kept, PIECE_MS, Position, Provenance, StoreError,
};

use super::rollups::by_age;
use crate::base::latencies::phase_times;
use crate::ingest::ledger::is_window;

/// Number of evidence batches read at a time.
const PAGE_SIZE: usize = 256;
/// Maximum duration of a probe, in microseconds. The monitor state also rejects longer ones.
const MAX_PROBE_US: u64 = 600_000_000;
/// How long after its timestamp a batch can still be appended, in milliseconds.
const APPEND_DELAY_MS: u64 = 60_000;
/// How long after its start a probe is still expected to arrive, in milliseconds.
const UPLOAD_DELAY_MS: u64 = 600_000;
/// Number of records, of any monitor, after which [`read_prompt`] stops.
const MAX_PROMPT_RECORDS: usize = 50_000;

/// A probe. The functions that visit only this type omit confirmations, and include the probes of gates.
#[derive(Debug)]
pub(crate) struct StoredProbe<'a> {
    pub(crate) from: &'a Provenance,
    /// The sequence number in the agent's lane.
    pub(crate) seq: u64,
    /// When the probe started, in milliseconds since the Unix epoch.
    pub(crate) at_ms: u64,
    pub(crate) outcome: Outcome,
    pub(crate) total_us: u64,
    pub(crate) phases_us: ByPhase<u64>,
    pub(crate) timing: Option<&'a v1::ProbeTiming>,
    pub(crate) quota: Option<v1::StatedQuota>,
    /// The server's version, which is empty if it reported none. `None` if it is the same as in the
    /// agent's previous probe or confirmation.
    pub(crate) changed_version: Option<&'a str>,
    pub(crate) is_era_difference_undecided: bool,
    /// Whether a limit kept a tool's result from being checked.
    has_unchecked_tool: bool,
    widgets: Option<&'a v1::WidgetCheck>,
}

impl StoredProbe<'_> {
    /// Returns the outcome for a reader that accepts only a success whose expectations were checked.
    pub(crate) fn checked_outcome(&self) -> Outcome {
        if self.has_unchecked_tool && self.outcome.reason().is_none() {
            return NOT_CHECKED;
        }
        self.outcome.clone()
    }

    /// Returns when the agent's latest check of the widgets began, and its report.
    pub(crate) fn widgets(&self) -> Option<(u64, WidgetReport)> {
        let check = self.widgets?;
        let report = WidgetReport::from_json(&check.report_json)?;
        Some((self.at_ms.saturating_sub(check.age_ms), report))
    }
}

/// A stored record of a monitor.
#[derive(Debug)]
pub(crate) enum Stored<'a> {
    Probe(StoredProbe<'a>),
    /// A probe that checked a suspected failure.
    Confirmation(StoredProbe<'a>),
    /// The agent has run the self-test for its failed probe with this sequence number.
    SelfTest {
        agent: &'a str,
        of_seq: u64,
    },
    /// The agent saw a tool list. It reports an unchanged one only once an hour.
    ToolList {
        agent: &'a str,
        at_ms: u64,
        fingerprint: &'a [u8],
    },
}

/// How far a monitor's evidence has been read: the last position in each recent hour.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct EvidenceCursor {
    first_hour: u32,
    positions: BTreeMap<u32, Position>,
}

impl EvidenceCursor {
    /// Creates a cursor at the start of the hour that contains `from_ms`.
    pub(crate) fn new(from_ms: u64) -> Self {
        Self {
            first_hour: EvidenceKey::hour_of(from_ms),
            positions: BTreeMap::new(),
        }
    }

    /// Visits each unread record that arrived by the end of the hour that contains `until_ms`. After
    /// an error, the next call continues with the first record that was not visited.
    pub(crate) async fn read(
        &mut self,
        store: &DynStore,
        monitor: &MonitorId,
        until_ms: u64,
        mut visit: impl FnMut(Stored<'_>) + Send,
    ) -> Result<(), StoreError> {
        for hour in self.first_hour..=EvidenceKey::hour_of(until_ms) {
            let after = self.positions.entry(hour).or_default();
            read_hour(store, monitor, hour, after, &mut visit).await?;
        }
        let open_hour = EvidenceKey::hour_of(until_ms.saturating_sub(APPEND_DELAY_MS));
        self.first_hour = self.first_hour.max(open_hour);
        self.positions = self.positions.split_off(&self.first_hour);
        Ok(())
    }
}

/// Visits the probes of a monitor that started in `range`, in milliseconds since the Unix epoch.
pub(crate) async fn read(
    store: &DynStore,
    monitor: &MonitorId,
    range: Range<u64>,
    mut visit: impl FnMut(StoredProbe<'_>) + Send,
) -> Result<(), StoreError> {
    let visit = only_probes(range.clone(), &mut visit);
    read_records(store, monitor, range, visit).await
}

/// Visits the records of a monitor from `range`, and those that were stored in the same hours.
pub(crate) async fn read_records(
    store: &DynStore,
    monitor: &MonitorId,
    range: Range<u64>,
    visit: impl FnMut(Stored<'_>) + Send,
) -> Result<(), StoreError> {
    let until_ms = range.end.saturating_add(UPLOAD_DELAY_MS);
    let mut cursor = EvidenceCursor::new(range.start);
    cursor.read(store, monitor, until_ms, visit).await
}

/// Returns a visitor of records that passes on the probes that started in `range`.
fn only_probes(
    range: Range<u64>,
    mut visit: impl FnMut(StoredProbe<'_>) + Send,
) -> impl FnMut(Stored<'_>) + Send {
    move |record| {
        if let Stored::Probe(probe) = record
            && range.contains(&probe.at_ms)
        {
            visit(probe);
        }
    }
}

/// Like [`read`], for a caller that a page waits for. It seeks to the range, skips late uploads and
/// reads a limited number of records.
pub(crate) async fn read_prompt(
    store: &DynStore,
    monitor: &MonitorId,
    range: Range<u64>,
    mut visit: impl FnMut(StoredProbe<'_>) + Send,
) -> Result<(), StoreError> {
    let mut visit = only_probes(range.clone(), &mut visit);
    let (mut after, mut records) = (None, 0);
    while records < MAX_PROMPT_RECORDS {
        let page = store.lane_evidence_since(monitor.shard(), range.start, after, PAGE_SIZE);
        let page = page.await?;
        for batch in &page {
            visit_batch(batch, monitor.as_str(), &mut visit);
            records += batch.records.len();
        }
        match page.last() {
            Some(last) if last.provenance.received_at_ms < range.end + APPEND_DELAY_MS => {
                after = Some(last.key)
            }
            Some(_) | None => break,
        }
        tokio::task::yield_now().await;
    }
    Ok(())
}

/// Like [`read`], but starts with the newest hour. Once it has covered an hour of the range, it stops
/// after `budget` records of any monitor. Returns the time from which it has visited every probe.
pub(crate) async fn read_newest(
    store: &DynStore,
    monitor: &MonitorId,
    range: Range<u64>,
    budget: usize,
    mut visit: impl FnMut(StoredProbe<'_>) + Send,
) -> Result<u64, StoreError> {
    let mut visit = only_probes(range.clone(), &mut visit);
    let last = EvidenceKey::hour_of(range.end.saturating_add(UPLOAD_DELAY_MS));
    let mut records = 0;
    for hour in (EvidenceKey::hour_of(range.start)..=last).rev() {
        records += read_hour(store, monitor, hour, &mut 0, &mut visit).await?;
        let start = u64::from(hour) * PIECE_MS;
        if records >= budget && start + PIECE_MS <= range.end {
            return Ok(start.max(range.start));
        }
    }
    Ok(range.start)
}

/// Visits the records of one hour that follow `after`, and advances it. Returns how many records of
/// any monitor it read.
async fn read_hour(
    store: &DynStore,
    monitor: &MonitorId,
    hour: u32,
    after: &mut Position,
    visit: &mut (impl FnMut(Stored<'_>) + Send),
) -> Result<usize, StoreError> {
    let mut records = 0;
    loop {
        let page = store.lane_evidence(hour, monitor.shard(), *after, PAGE_SIZE);
        let page = page.await?;
        if page.is_empty() {
            return Ok(records);
        }
        for batch in &page {
            visit_batch(batch, monitor.as_str(), visit);
            *after = batch.key.position;
            records += batch.records.len();
        }
        tokio::task::yield_now().await;
    }
}

/// Skips invalid records, and those of an earlier agent process, whose exact time is unknown.
fn visit_batch(batch: &Kept, monitor: &str, visit: &mut impl FnMut(Stored<'_>)) {
    let from = &batch.provenance;
    for (seq, bytes) in batch.records.iter().filter(|it| !is_window(&it.1)) {
        let Ok(record) = rpc::decode_stored(&bytes[..]) else {
            continue;
        };
        if let Some(Kind::Outcome(probe)) = &record.kind
            && probe.monitor_id == monitor
            && probe.total_us <= MAX_PROBE_US
            && let Some(at_ms) = by_age(from, &record.other_boot_id, probe.started_at_us)
            && let Ok(outcome) = convert::outcome_from(probe)
        {
            let kind = if probe.confirmation_id.is_empty() {
                Stored::Probe
            } else {
                Stored::Confirmation
            };
            visit(kind(StoredProbe {
                from,
                seq: *seq,
                at_ms,
                outcome,
                total_us: probe.total_us,
                phases_us: phase_times(probe),
                timing: probe.timing.as_ref(),
                quota: probe.quota,
                changed_version: probe
                    .answerer
                    .as_ref()
                    .map(|server| server.server_version.as_str()),
                is_era_difference_undecided: probe.is_era_difference_undecided,
                has_unchecked_tool: !probe.unchecked_tools.is_empty(),
                widgets: probe.widgets.as_ref(),
            }));
        } else if let Some(Kind::Attestation(test)) = &record.kind
            && test.monitor_id == monitor
        {
            visit(Stored::SelfTest {
                agent: &from.agent,
                of_seq: test.of_seq,
            });
        } else if let Some(Kind::SurfaceSeen(list)) = &record.kind
            && list.monitor_id == monitor
            && let Some(at_ms) = by_age(from, &record.other_boot_id, list.seen_at_us)
        {
            visit(Stored::ToolList {
                agent: &from.agent,
                at_ms,
                fingerprint: &list.fingerprint,
            });
        }
    }
}
