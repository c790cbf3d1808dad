//! The handler that pages through a monitor's stored probe results.

use api_types::evidence::{EvidencePage, EvidenceRecord, PhaseTiming};
use api_types::{RetainedEvidence, Time};
use axum::Extension;
use axum::extract::State;
use axum::response::{IntoResponse as _, Response};
use jiff::tz::TimeZone;
use model::TraceId;
use rpc::v1::record::Kind;
use rpc::{convert, v1};
use store::{EvidenceKey, History as _, Kept, PIECE_MS};

use super::Shared;
use super::history::subject::Subject;
use super::keys::Caller;
use super::monitors::parse_id;
use super::problem::{Id, Problem};
use super::query::{Query, invalid_parameter};
use crate::base::clock::unix_ms;
use crate::history::rollups::{TimestampResolver, by_age};

/// A page ends with the batch that brings it to this many records.
const MAX_RECORDS: usize = 1000;
/// Maximum number of batches scanned for one page. Batches of other monitors in the same shard also
/// count.
const MAX_BATCHES: usize = 2000;
/// Number of batches fetched in one store read.
const BATCHES_PER_READ: usize = 100;

pub(super) async fn list(
    State(state): Shared,
    Extension(caller): Extension<Caller>,
    Id(id): Id,
    query: Result<Query, Problem>,
) -> Result<Response, Problem> {
    let subject = Subject::find(&state, &caller, parse_id(&id)?).await?;
    let subject = subject.ok_or_else(|| Problem::no_monitor(&id))?;
    let query = query?;
    let now = unix_ms(telemetry::clock::wall());
    let retention = u64::from(state.evidence.rollups.retention.evidence_hours) * PIECE_MS;
    let retained_from = (now - now % PIECE_MS).saturating_sub(retention);
    let (from, to) = query.period(&TimeZone::UTC)?;
    let has_expired = from.is_some_and(|from| unix_ms(from) < retained_from);
    let from = from.map_or(0, unix_ms).max(subject.visible_from);
    let to = to.map_or(u64::MAX, unix_ms);
    // A result is received after its probe starts, so hours before `from` can be skipped.
    let oldest = from.max(retained_from.saturating_sub(PIECE_MS));
    let mut cursor = Cursor {
        hour: EvidenceKey::hour_of(oldest),
        position: 0,
    };
    if let Some(after) = query.get("after") {
        cursor = cursor.max(Cursor::parse_after(after)?);
    }
    let last = EvidenceKey::hour_of(now);
    let mut timestamps = TimestampResolver::new(&state.store, &*state.scheduling.budgets);
    let mut records = Vec::new();
    let mut batches = 0;
    while cursor.hour <= last && records.len() < MAX_RECORDS && batches < MAX_BATCHES {
        let shard = subject.id.shard();
        let page = state
            .store
            .lane_evidence(cursor.hour, shard, cursor.position, BATCHES_PER_READ);
        let page = page.await?;
        let Some(end) = page.last() else {
            cursor = Cursor {
                hour: cursor.hour + 1,
                position: 0,
            };
            continue;
        };
        let mut position = end.key.position;
        for batch in &page {
            batches += 1;
            add_records(&mut records, &mut timestamps, &subject, batch, from..to).await?;
            if records.len() >= MAX_RECORDS {
                position = batch.key.position;
                break;
            }
        }
        cursor.position = position;
        tokio::task::yield_now().await;
    }
    let page = EvidencePage {
        monitor: id,
        records,
        next: (cursor.hour <= last).then(|| format!("{}.{}", cursor.hour, cursor.position)),
    };
    let expired_before = has_expired.then(|| Time::from_unix_ms(retained_from));
    Ok(axum::Json(RetainedEvidence {
        page,
        expired_before,
    })
    .into_response())
}

/// A read position in the shard that holds a monitor's evidence.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct Cursor {
    hour: u32,
    position: u64,
}

impl Cursor {
    /// Parses the `after` parameter, which is the `next` value of the previous page.
    fn parse_after(text: &str) -> Result<Self, Problem> {
        let parts = text.split_once('.');
        let cursor = parts.and_then(|(hour, position)| {
            Some(Self {
                hour: hour.parse().ok()?,
                position: position.parse().ok()?,
            })
        });
        cursor.ok_or_else(|| {
            invalid_parameter(
                "after",
                "invalid cursor; use the `next` value of the previous page",
            )
        })
    }
}

/// Appends the records of a batch that belong to `subject` and fall within `time`. A deleted monitor has
/// no schedule, so a record that only its slot could date gets the time of its arrival.
async fn add_records(
    records: &mut Vec<EvidenceRecord>,
    timestamps: &mut TimestampResolver<'_>,
    subject: &Subject,
    batch: &Kept,
    time: std::ops::Range<u64>,
) -> Result<(), Problem> {
    for (_, bytes) in &batch.records {
        let Ok(record) = rpc::decode_stored(&bytes[..]) else {
            continue;
        };
        let boot = record.other_boot_id;
        let from = &batch.provenance;
        let is_selected = |name: &str| name == subject.id.as_str();
        let (at, converted) = match record.kind {
            Some(Kind::Outcome(outcome)) => {
                if !is_selected(&outcome.monitor_id) {
                    continue;
                }
                let at = match &subject.monitor {
                    Some(monitor) => timestamps.outcome(from, &boot, monitor, &outcome).await?,
                    None => {
                        by_age(from, &boot, outcome.started_at_us).unwrap_or(from.received_at_ms)
                    }
                };
                (at, probe_record(batch, at, outcome))
            }
            Some(Kind::Missed(missed)) => {
                if !is_selected(&missed.monitor_id) {
                    continue;
                }
                let at = match &subject.monitor {
                    Some(monitor) => timestamps.missed(from, &boot, monitor, &missed).await?,
                    None => from.received_at_ms,
                };
                (at, missed_record(batch, at, &missed))
            }
            Some(
                Kind::Attestation(_)
                | Kind::Window(_)
                | Kind::Gap(_)
                | Kind::SurfaceSeen(_)
                | Kind::SurfacePart(_),
            )
            | None => continue,
        };
        if let Some(converted) = converted.filter(|_| time.contains(&at)) {
            records.push(converted);
        }
    }
    Ok(())
}

/// Builds a record with the fields that are common to completed and missed probes.
fn base_record(batch: &Kept, at: u64, slot: u64) -> EvidenceRecord {
    let from = &batch.provenance;
    EvidenceRecord {
        at: Time::from_unix_ms(at),
        received_at: Time::from_unix_ms(from.received_at_ms),
        agent: from.agent.clone(),
        region: from.region.to_ascii_lowercase(),
        provider: from.provider.to_ascii_lowercase(),
        slot,
        confirmation: false,
        outcome: None,
        missed: None,
        total_ms: None,
        phases: Vec::new(),
        detail: None,
        trace_id: None,
        failure: None,
    }
}

#[expect(
    clippy::cast_precision_loss,
    reason = "milliseconds are only for display"
)]
pub(crate) fn probe_record(
    batch: &Kept,
    at: u64,
    probe: v1::ProbeOutcome,
) -> Option<EvidenceRecord> {
    let millis = |us: u64| us as f64 / 1000.0;
    // A record that violates the protocol is not counted anywhere, so it is omitted here too.
    let outcome = convert::outcome_from(&probe).ok()?;
    let failure = crate::status::failures::shown_parts(&probe, 512);
    let detail = probe.detail.unwrap_or_default();
    let phases = detail.steps.iter().filter_map(|timing| {
        Some(PhaseTiming {
            step: convert::step_from(timing.step).ok()?.into(),
            phase: convert::phase_from(timing.phase).ok()?.into(),
            ms: millis(timing.us),
        })
    });
    let trace_id = TraceId::read(&probe.trace_id).map(|trace| trace.to_string());
    Some(EvidenceRecord {
        trace_id,
        confirmation: !probe.confirmation_id.is_empty(),
        outcome: Some(outcome.into()),
        total_ms: Some(millis(probe.total_us)),
        phases: phases.collect(),
        detail: (!detail.text.is_empty()).then(|| model::text::line(&detail.text, 512)),
        failure,
        ..base_record(batch, at, probe.slot)
    })
}

pub(crate) fn missed_record(batch: &Kept, at: u64, missed: &v1::Missed) -> Option<EvidenceRecord> {
    let reason = crate::history::rollups::missed_reason(missed)?;
    Some(EvidenceRecord {
        missed: Some(reason.as_str().to_owned()),
        ..base_record(batch, at, missed.slot)
    })
}
