//! Reads the scheduled probes of a shard from the stored evidence, as the record counts them.

use std::collections::{BTreeMap, HashMap};
use std::ops::Range;
use std::sync::Arc;

use assessment::{Grade, is_own_error};
use model::verdict::Fault;
use model::{Failure, Monitor, MonitorId, Outcome, Reason};
use record::{Probe, Sighting};
use rpc::v1::record::Kind;
use rpc::{convert, v1};
use store::{History as _, Kept, Provenance, Store as _, StoreError};
use verdict::{Canaries, HostFacts, Ms};

use super::Sources;
use crate::base::gate_slots;
use crate::history::rollups::{TimestampResolver, by_age};
use crate::ingest::ledger::is_window;
use crate::status::backlogs::is_late;
use crate::status::excuses::host_facts;

/// Number of evidence batches read at a time.
const PAGE_SIZE: usize = 256;
/// Maximum duration of a probe, in microseconds. The monitor state also rejects longer ones.
const MAX_PROBE_US: u64 = 600_000_000;

/// An agent, its region and its provider.
type Origin = Arc<[String; 3]>;

/// A probe that owns its agent's names.
#[derive(Debug)]
pub(super) struct StoredProbe {
    origin: Origin,
    at: Ms,
    duration: Ms,
    interval: Ms,
    is_late: bool,
    sighting: Sighting,
    pub(super) failure: Option<Failure>,
}

impl StoredProbe {
    pub(super) fn borrowed(&self) -> Probe<'_> {
        let [agent, region, provider] = &*self.origin;
        Probe {
            agent,
            region,
            provider,
            at: self.at,
            duration: self.duration,
            interval: self.interval,
            is_late: self.is_late,
            sighting: self.sighting,
        }
    }
}

/// Reads the batches that a shard has received since some time.
struct Batches<'a> {
    sources: &'a Sources,
    shard: u16,
    since: Ms,
    after: Option<store::EvidenceKey>,
    timestamps: TimestampResolver<'a>,
    /// The monitors whose schedules have been needed. `None` if one was deleted.
    monitors: HashMap<String, Option<Monitor>>,
}

impl<'a> Batches<'a> {
    fn new(sources: &'a Sources, shard: u16, since: Ms) -> Self {
        Self {
            sources,
            shard,
            since,
            after: None,
            timestamps: TimestampResolver::new(&sources.store, &*sources.budgets),
            monitors: HashMap::new(),
        }
    }

    /// Returns `None` at the end.
    async fn next_page(&mut self) -> Result<Option<Vec<Kept>>, StoreError> {
        tokio::task::yield_now().await;
        let store = &self.sources.store;
        let page = store
            .lane_evidence_since(self.shard, self.since, self.after, PAGE_SIZE)
            .await?;
        let Some(last) = page.last() else {
            return Ok(None);
        };
        self.after = Some(last.key);
        Ok(Some(page))
    }

    /// Returns when a scheduled probe started. Returns `None` for another probe, or if it cannot be dated.
    async fn started_at(
        &mut self,
        from: &Provenance,
        boot: &str,
        probe: &v1::ProbeOutcome,
    ) -> Result<Option<Ms>, StoreError> {
        let is_scheduled = probe.confirmation_id.is_empty() && !gate_slots::is_extra(probe.slot);
        if !is_scheduled || probe.total_us > MAX_PROBE_US {
            return Ok(None);
        }
        if let Some(at) = by_age(from, boot, probe.started_at_us) {
            return Ok(Some(at));
        }

        if !self.monitors.contains_key(&probe.monitor_id) {
            let Ok(id) = probe.monitor_id.parse::<MonitorId>() else {
                return Ok(None);
            };
            let monitor = self.sources.store.monitor(&id).await?;
            self.monitors.insert(probe.monitor_id.clone(), monitor);
        }
        let Some(Some(monitor)) = self.monitors.get(&probe.monitor_id) else {
            return Ok(None);
        };
        self.timestamps
            .of_earlier_run(from, monitor, probe.slot)
            .await
    }
}

fn records(batch: &Kept) -> impl Iterator<Item = (u64, &[u8])> {
    let records = batch.records.iter().filter(|(_, bytes)| !is_window(bytes));
    records.map(|(seq, bytes)| (*seq, &bytes[..]))
}

/// Returns whether a stored result came in a backlog.
pub(crate) fn has_arrived_late(from: &Provenance, boot: &str, probe: &v1::ProbeOutcome) -> bool {
    let is_same_run = by_age(from, boot, probe.started_at_us).is_some();
    !is_same_run || is_late(probe, from.sent_at_us)
}

/// Returns for each monitor the period of its late probes that a shard has received since some time.
pub(super) async fn late_periods(
    sources: &Sources,
    shard: u16,
    since: Ms,
) -> Result<BTreeMap<String, Range<Ms>>, StoreError> {
    let mut periods = BTreeMap::<String, Range<Ms>>::new();
    let mut batches = Batches::new(sources, shard, since);
    while let Some(page) = batches.next_page().await? {
        for batch in &page {
            let from = &batch.provenance;
            for (_, bytes) in records(batch) {
                if let Ok(record) = rpc::decode_stored(bytes)
                    && let Some(Kind::Outcome(probe)) = record.kind
                    && has_arrived_late(from, &record.other_boot_id, &probe)
                    && let Some(at) = batches
                        .started_at(from, &record.other_boot_id, &probe)
                        .await?
                {
                    let period = periods.entry(probe.monitor_id).or_insert(at..at);
                    *period = period.start.min(at)..period.end.max(at);
                }
            }
            tokio::task::coop::consume_budget().await;
        }
    }
    Ok(periods)
}

/// Returns the scheduled probes that started within each monitor's period. The monitors must be of `shard`.
pub(super) async fn read(
    sources: &Sources,
    shard: u16,
    periods: &BTreeMap<&str, Range<Ms>>,
) -> Result<BTreeMap<String, Vec<StoredProbe>>, StoreError> {
    let Some(since) = periods.values().map(|period| period.start).min() else {
        return Ok(BTreeMap::new());
    };
    // Most records are of other monitors, and need not be decoded.
    let names = Vec::from_iter(periods.keys().map(memchr::memmem::Finder::new));
    let is_wanted =
        |bytes: &[u8]| names.len() > 4 || names.iter().any(|name| name.find(bytes).is_some());

    let mut probes = BTreeMap::<String, Vec<StoredProbe>>::new();
    // The failures whose self-test has not been read yet, with their positions in `probes`.
    let mut untested = HashMap::<(Origin, u64, u64), (usize, Reason, HostFacts)>::new();
    let mut batches = Batches::new(sources, shard, since);
    while let Some(page) = batches.next_page().await? {
        for batch in &page {
            let from = &batch.provenance;
            let origin = Arc::new([
                from.agent.clone(),
                from.region.to_ascii_lowercase(),
                from.provider.to_ascii_lowercase(),
            ]);
            let key = |seq: u64| (Arc::clone(&origin), from.spool_epoch, seq);
            for (seq, bytes) in records(batch).filter(|(_, bytes)| is_wanted(bytes)) {
                let Ok(record) = rpc::decode_stored(bytes) else {
                    continue;
                };
                if let Some(Kind::Attestation(test)) = &record.kind
                    && let Some((index, reason, host)) = untested.remove(&key(test.of_seq))
                    && let Some(probe) = probes
                        .get_mut(&test.monitor_id)
                        .and_then(|own| own.get_mut(index))
                {
                    let examination = sources.status.examine(&from.agent, test);
                    probe.sighting = match examination.excuse(reason, &host) {
                        Some(_) => Sighting::Nothing,
                        None => failure(reason, examination.attests_fully(reason, &host)),
                    };
                } else if let Some(Kind::Outcome(probe)) = &record.kind
                    && let Some(period) = periods.get(probe.monitor_id.as_str())
                    && let Some(at) = batches
                        .started_at(from, &record.other_boot_id, probe)
                        .await?
                    && period.contains(&at)
                {
                    let own = probes.entry(probe.monitor_id.clone()).or_default();
                    let (host, reason) = (host_facts(probe, at), convert::reason_of(probe).ok());
                    let sighting = sighting(sources, from, probe, &host, at);
                    if let Some(reason) =
                        reason.filter(|_| !matches!(sighting, Sighting::Served | Sighting::Nothing))
                    {
                        untested.insert(key(seq), (own.len(), reason, host));
                    }
                    own.push(StoredProbe {
                        origin: Arc::clone(&origin),
                        at,
                        duration: probe.total_us / 1000,
                        interval: gate_slots::regular_interval(probe.slot, at) * 1000,
                        is_late: has_arrived_late(from, &record.other_boot_id, probe),
                        sighting,
                        failure: match convert::outcome_from(probe) {
                            Ok(Outcome::Failed(failure)) => Some(failure),
                            Ok(_) | Err(_) => None,
                        },
                    });
                }
            }
            tokio::task::coop::consume_budget().await;
        }
    }
    Ok(probes)
}

/// Returns what a probe shows before its self-test.
fn sighting(
    sources: &Sources,
    from: &Provenance,
    probe: &v1::ProbeOutcome,
    host: &HostFacts,
    at: Ms,
) -> Sighting {
    let Ok(outcome) = convert::outcome_from(probe) else {
        return Sighting::Nothing;
    };
    let is_witness = sources.status.fault(&from.agent).0 != Some(Fault::Quarantined);
    let histories = sources.access.read();
    match (
        Grade::of(&outcome, is_witness, histories.get(&probe.monitor_id), at),
        outcome.reason(),
    ) {
        (Grade::NoEvidence, _) => Sighting::Nothing,
        (Grade::Bad, Some(reason)) if is_own_error(reason) && host.is_over_tls => {
            Sighting::OwnError
        }
        // A site that has lost its uplink proves nothing else.
        _ if host.canaries == Canaries::Failed => Sighting::Nothing,
        (Grade::Good, _) => Sighting::Served,
        (Grade::Bad, Some(reason)) => failure(reason, false),
        (Grade::Bad, None) => Sighting::AttestedFailure,
    }
}

/// Returns what a failure shows that no fault of its agent excuses.
const fn failure(reason: Reason, is_attested: bool) -> Sighting {
    if is_own_error(reason) {
        Sighting::OwnError
    } else if is_attested {
        Sighting::AttestedFailure
    } else {
        Sighting::Failure
    }
}
