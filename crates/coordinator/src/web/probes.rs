//! Reads the single probes of a monitor's page from the raw evidence, newest first.
//!
//! The store reads a shard only forwards, and the shard holds other monitors too. A search therefore
//! reads slices of time that double in length, and stops when it has enough or has used its budget.

use std::fmt;
use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;

use api_types::history::History;
use api_types::{ByPhase, Time};
use model::{Monitor, MonitorId};
use pages::{Period, Probes, STRIP_INTERVALS, StoredProbe};
use rpc::v1::Record;
use rpc::v1::record::Kind;
use store::{DynStore, History as _, Kept, PIECE_MS, Store as _, StoreError};

use super::cache::Cache;
use super::failure::Failure;
use super::visit::Visit;
use crate::api::sessions::{missed_record, probe_record};
use crate::base::clock::{duration_ms, unix_ms};
use crate::base::latencies::phase_times;
use crate::history::rollups::TimestampResolver;

/// Number of probes on a page of the list.
const PAGE_SIZE: usize = 15;
/// Number of records, of any monitor, after which a search stops.
const BUDGET: usize = 25_000;
/// What one store read costs of the budget, in addition to its records.
const READ_COST: usize = 100;
const BATCHES_PER_READ: usize = 128;
/// Lengths of the first and of the longest slice, in milliseconds.
const SLICE_MS: (u64, u64) = (60_000, 4 * PIECE_MS);
/// How long after its start a probe is expected to have arrived and to be rolled up.
const DELAY_MS: u64 = 600_000;
/// Every second refresh of a page reads the store.
const MAX_AGE: Duration = Duration::from_secs(8);

pub(super) type ProbeCache = Cache<Found, 32>;

/// Orders records by arrival: the time in milliseconds, the batch and the record's sequence number.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct Key(u64, u64, u64);

impl Key {
    /// Returns the key that follows all records of a millisecond.
    const fn end_of(ms: u64) -> Self {
        Self(ms, u64::MAX, u64::MAX)
    }

    fn parse(text: &str) -> Option<Self> {
        let numbers = text.split('-').map(|part| part.parse().ok());
        match numbers.collect::<Option<Vec<u64>>>()?[..] {
            [ms] => Some(Self::end_of(ms)),
            [ms, position, seq] => Some(Self(ms, position, seq)),
            _ => None,
        }
    }
}

impl fmt::Display for Key {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match *self {
            Self(ms, u64::MAX, u64::MAX) => write!(f, "{ms}"),
            Self(ms, position, seq) => write!(f, "{ms}-{position}-{seq}"),
        }
    }
}

/// The result of a search.
#[derive(Debug, Default)]
pub(super) struct Found {
    /// Newest first.
    probes: Vec<StoredProbe>,
    /// Where the next search continues, as a key and as a time.
    older: Option<(String, Time)>,
}

/// The probes of one page.
pub(super) struct Loaded {
    recent: Arc<Found>,
    listed: Arc<Found>,
    interval: Duration,
    only_failures: bool,
    until: String,
    is_expanded: bool,
    retention_hours: u32,
}

impl Loaded {
    pub(super) fn view(&self) -> Probes<'_> {
        let older = self.listed.older.as_ref();
        Probes {
            recent: &self.recent.probes,
            interval_seconds: self.interval.as_secs(),
            listed: &self.listed.probes,
            only_failures: self.only_failures,
            until: &self.until,
            expanded: if self.is_expanded { &self.until } else { "" },
            older: older.map(|(key, at)| (key.as_str(), *at)),
            retention_hours: self.retention_hours,
        }
    }
}

/// Returns the probes of a monitor that the key has been allowed to read. `history` covers `period`.
pub(super) async fn load(
    visit: &Visit,
    id: &MonitorId,
    period: Period,
    history: &History,
) -> Result<Option<Loaded>, Failure> {
    let state = visit.state();
    let (only_failures, until, is_expanded) = parameters(visit)?;
    let Some(monitor) = state.store.monitor(id).await? else {
        return Ok(None);
    };
    let now = unix_ms(telemetry::clock::wall());
    let retention_hours = state.evidence.rollups.retention.evidence_hours;
    let oldest = now.saturating_sub((u64::from(retention_hours) + 1) * PIECE_MS);
    let budgets = &*state.scheduling.budgets;
    let interval = budgets.interval(id);
    let interval = interval.unwrap_or(monitor.spec.interval.duration());
    let search = async |name: String, times: &[Range<u64>], only_failures, until, wanted| {
        let cached = visit.web.probes.get(&name, MAX_AGE);
        // A new monitor's first probe appears at once.
        if let Some(found) = cached.filter(|_| !history.points.is_empty()) {
            return Ok::<_, Failure>(found);
        }
        let search = Search {
            store: &state.store,
            timestamps: TimestampResolver::new(&state.store, budgets),
            monitor: &monitor,
            only_failures,
            received: Key(oldest, 0, 0)..=Key::end_of(now).min(until),
            budget: BUDGET,
        };
        let found = search.run(times, wanted).await?;
        Ok(visit.web.probes.insert(&name, found))
    };
    let strip = now.saturating_sub(duration_ms(interval * STRIP_INTERVALS))..now + 1;
    let (strip, end) = ([strip], Key::end_of(u64::MAX));
    let recent = search(id.to_string(), &strip, false, end, BUDGET).await?;
    let times = times_to_search(period, only_failures.then_some(history));
    let name = format!("{id} {} {only_failures} {until:?}", period.query());
    let listed = search(name, &times, only_failures, until.unwrap_or(end), PAGE_SIZE).await?;
    Ok(Some(Loaded {
        recent,
        listed,
        interval,
        only_failures,
        until: until.map(|key| key.to_string()).unwrap_or_default(),
        is_expanded,
        retention_hours,
    }))
}

/// Returns whether only failures are listed, the first key, and whether its probe is expanded.
fn parameters(visit: &Visit) -> Result<(bool, Option<Key>, bool), Failure> {
    let only_failures = match visit.query.get("probes") {
        "" | "all" => false,
        "failures" => true,
        _ => return Err(Failure::bad_request("probes: must be all or failures")),
    };
    let is_expanded = !visit.query.get("probe").is_empty();
    let name = if is_expanded { "probe" } else { "until" };
    let invalid = || Failure::bad_request(format!("{name}: is not valid; use a link on the page"));
    let text = Some(visit.query.get(name)).filter(|text| !text.is_empty());
    let until = text.map(|text| Key::parse(text).ok_or_else(invalid));
    Ok((only_failures, until.transpose()?, is_expanded))
}

/// Returns the disjoint times of arrival that a list reads, oldest first, in milliseconds.
///
/// With the period's history, these are only the times at which it counts failures, and the end
/// that it may not cover yet. Finding yesterday's failure then costs no more than finding today's.
fn times_to_search(period: Period, failures: Option<&History>) -> Vec<Range<u64>> {
    let (from, to) = (unix_ms(period.from.0), unix_ms(period.to.0) + 1);
    let Some(history) = failures else {
        // Recent probes are listed beyond the charts, because the strip can be longer than those.
        return std::iter::once(if period.is_rolling() { 0 } else { from }..to).collect();
    };
    let has_failures = |point: &&api_types::history::HistoryPoint| {
        let mut results = point.summary.results.iter();
        results.any(|result| !["ok", "missed"].contains(&&*result.outcome))
    };
    let points = history.points.iter().filter(has_failures);
    let points = points.map(|point| unix_ms(point.at.0));
    let points = points.map(|at| at..at + history.step_seconds * 1000 + DELAY_MS);
    let covered = history.as_of.map_or(to, |at| to.min(unix_ms(at.0)));
    let mut parts: Vec<_> = points.collect();
    parts.push(covered.saturating_sub(DELAY_MS)..to);
    parts.sort_by_key(|part| part.start);
    let mut times: Vec<Range<u64>> = Vec::new();
    for part in parts {
        let part = part.start.max(from)..part.end.min(to);
        match times.last_mut() {
            Some(last) if part.start <= last.end => last.end = last.end.max(part.end),
            Some(_) | None => times.push(part),
        }
    }
    times
}

/// One search through a monitor's shard.
struct Search<'a> {
    store: &'a DynStore,
    timestamps: TimestampResolver<'a>,
    monitor: &'a Monitor,
    only_failures: bool,
    received: std::ops::RangeInclusive<Key>,
    budget: usize,
}

impl Search<'_> {
    /// Returns the last `wanted` probes that arrived within `times`.
    async fn run(mut self, times: &[Range<u64>], wanted: usize) -> Result<Found, StoreError> {
        let (mut found, mut older) = (Vec::new(), None);
        let (mut length, mut is_first) = (SLICE_MS.0, true);
        'search: for time in times.iter().rev() {
            let start = time.start.max(self.received.start().0);
            let mut end = time.end.min(self.received.end().0.saturating_add(1));
            while start < end && found.len() <= wanted {
                let slice = end.saturating_sub(length).max(start)..end;
                // The first slice is always read whole, so that each page makes progress.
                let Some(mut probes) = self.read(&slice, is_first).await? else {
                    older = Some(Key::end_of(end - 1));
                    break 'search;
                };
                found.append(&mut probes);
                (end, length, is_first) = (slice.start, SLICE_MS.1.min(length * 2), false);
            }
        }
        found.sort_by_key(|(key, _)| std::cmp::Reverse(*key));
        let older = found.get(wanted).map(|(key, _)| *key).or(older);
        found.truncate(wanted);
        found.sort_by_key(|(_, probe)| std::cmp::Reverse(probe.record.at));
        Ok(Found {
            probes: found.into_iter().map(|(_, probe)| probe).collect(),
            older: older.map(|key| (key.to_string(), Time::from_unix_ms(key.0))),
        })
    }

    /// Returns the probes that arrived in a slice, or `None` if the budget ends first.
    async fn read(
        &mut self,
        slice: &Range<u64>,
        ignores_budget: bool,
    ) -> Result<Option<Vec<(Key, StoredProbe)>>, StoreError> {
        let (mut found, mut after, shard) = (Vec::new(), None, self.monitor.id.shard());
        while ignores_budget || self.budget > 0 {
            let page = self
                .store
                .lane_evidence_since(shard, slice.start, after, BATCHES_PER_READ);
            let page = page.await?;
            let records: usize = page.iter().map(|batch| batch.records.len()).sum();
            self.budget = self.budget.saturating_sub(records + READ_COST);
            let is_within = |batch: &&Kept| slice.contains(&batch.provenance.received_at_ms);
            for batch in page.iter().filter(is_within) {
                self.add(batch, &mut found).await?;
            }
            match page.last() {
                Some(last) if last.provenance.received_at_ms < slice.end => after = Some(last.key),
                Some(_) | None => return Ok(Some(found)),
            }
            tokio::task::yield_now().await;
        }
        Ok(None)
    }

    async fn add(
        &mut self,
        batch: &Kept,
        found: &mut Vec<(Key, StoredProbe)>,
    ) -> Result<(), StoreError> {
        for (seq, bytes) in &batch.records {
            let key = Key(batch.provenance.received_at_ms, batch.key.position, *seq);
            if self.received.contains(&key)
                && let Ok(record) = rpc::decode_stored(&bytes[..])
                && let Some(probe) = self.convert(key, batch, record).await?
                && (probe.is_failure() || !self.only_failures)
            {
                found.push((key, probe));
            }
        }
        Ok(())
    }

    /// Returns the monitor's probe in a record, if it has one.
    async fn convert(
        &mut self,
        key: Key,
        batch: &Kept,
        record: Record,
    ) -> Result<Option<StoredProbe>, StoreError> {
        let (from, boot, monitor) = (&batch.provenance, &record.other_boot_id, self.monitor);
        let stored = |record| StoredProbe {
            key: key.to_string(),
            record,
            http_status: None,
            address: String::new(),
            tool: String::new(),
            phases_us: ByPhase::default(),
        };
        Ok(match record.kind {
            Some(Kind::Outcome(probe)) if probe.monitor_id == monitor.id.as_str() => {
                let at = self.timestamps.outcome(from, boot, monitor, &probe).await?;
                let detail = probe.detail.as_ref();
                let status = detail.and_then(|it| u16::try_from(it.http_status).ok());
                let address = model::text::line(detail.map_or("", |it| &it.address), 64);
                let tool = model::text::line(&probe.failed_tool, 128);
                let phases_us = phase_times(&probe);
                probe_record(batch, at, probe).map(|record| StoredProbe {
                    http_status: status.filter(|status| *status > 0),
                    address,
                    tool,
                    phases_us,
                    ..stored(record)
                })
            }
            Some(Kind::Missed(missed)) if missed.monitor_id == monitor.id.as_str() => {
                let at = self.timestamps.missed(from, boot, monitor, &missed).await?;
                missed_record(batch, at, &missed).map(stored)
            }
            Some(_) | None => None,
        })
    }
}

#[cfg(test)]
mod tests;
