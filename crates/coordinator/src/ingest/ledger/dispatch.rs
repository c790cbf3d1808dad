//! Passes records to [`MonitorStates`], both on arrival and during replay after a restart.

use std::time::Instant;

use prost::Message as _;
use rpc::{convert, v1, without_response};
use store::Kept;

use super::Delivery;
use crate::base::clock::unix_ms;
use crate::fleet::connections::Identity;
use crate::ingest::admission::Admission;
use crate::status::backlogs::is_late;
use crate::status::monitor_states::{MonitorStates, RecordContext};
use crate::status::quotes;

/// Passes a record to the monitor states. An invalid record is counted and has no other effect. The
/// ledger still marks it as applied, so that the agent does not resend it indefinitely.
pub(super) fn dispatch_record(
    states: &MonitorStates,
    delivery: &Delivery<'_>,
    seq: u64,
    record: v1::Record,
) {
    let other_boot_id = record.other_boot_id;
    let context = |started_at_us| context(delivery, seq, &other_boot_id, started_at_us);
    let result = match record.kind {
        Some(v1::record::Kind::Outcome(outcome)) => {
            if !delivery.is_replayed {
                states.operations.count_outcome(delivery.identity, &outcome);
            }
            let context = context(outcome.started_at_us);
            if !context.is_live || is_late(&outcome, delivery.sent_at_us) {
                states
                    .late_results
                    .note(&outcome.monitor_id, unix_ms(delivery.wall));
            }
            states.operations.record_trace(&context, &outcome);
            states.apply_outcome(&context, &outcome)
        }
        Some(v1::record::Kind::Attestation(attestation)) => {
            states.apply_attestation(&context(delivery.sent_at_us), &attestation)
        }
        Some(v1::record::Kind::Window(_)) if delivery.is_replayed => Ok(()),
        Some(v1::record::Kind::Window(window)) => {
            states.apply_window(delivery.identity, window, delivery.received)
        }
        Some(v1::record::Kind::Missed(missed)) => {
            states.apply_missed(&context(missed.missed_at_us), &missed)
        }
        Some(v1::record::Kind::SurfaceSeen(seen)) => {
            states.apply_surface_seen(&context(seen.seen_at_us), &seen)
        }
        Some(v1::record::Kind::SurfacePart(part)) => {
            states.apply_surface_part(&delivery.identity.agent, part)
        }
        // The ledger counted the gap when it applied it.
        Some(v1::record::Kind::Gap(_)) => Ok(()),
        None => Err(convert::ConvertError::new("kind", "is missing")),
    };
    if let Err(error) = result
        && !delivery.is_replayed
    {
        states.count_rejected_record();
        tracing::debug!(agent = %delivery.identity.agent, %error, "record rejected");
    }
}

pub(super) fn context<'a>(
    delivery: &Delivery<'a>,
    seq: u64,
    other_boot_id: &str,
    started_at_us: u64,
) -> RecordContext<'a> {
    let is_this_boot = other_boot_id.is_empty() || other_boot_id == delivery.boot_id;
    let age_us = delivery.sent_at_us.saturating_sub(started_at_us);
    RecordContext {
        identity: delivery.identity,
        boot_id: delivery.boot_id,
        seq,
        received: delivery.received,
        observed: observed(delivery.received, age_us),
        started_at: started_at(delivery.wall, age_us, is_this_boot),
        is_live: is_this_boot,
        is_replayed: delivery.is_replayed,
    }
}

/// Replays records that were stored before a restart, with their original arrival times.
pub(crate) fn replay(states: &MonitorStates, admission: &Admission, stored: Kept) {
    for_each_stored(states, admission, stored, |delivery, seq, record| {
        dispatch_record(states, delivery, seq, record);
    });
}

/// Like [`replay`], for records that are older than those that the evaluators have had.
pub(crate) fn backfill(states: &MonitorStates, admission: &Admission, stored: Kept) {
    for_each_stored(states, admission, stored, |delivery, seq, record| {
        if let Some(v1::record::Kind::Outcome(outcome)) = &record.kind {
            let context = context(delivery, seq, &record.other_boot_id, outcome.started_at_us);
            states.backfill_outcome(&context, outcome);
        }
    });
}

/// Decodes stored records, registers their slots, and passes them to `apply`.
fn for_each_stored(
    states: &MonitorStates,
    admission: &Admission,
    stored: Kept,
    apply: impl Fn(&Delivery<'_>, u64, v1::Record),
) {
    let provenance = stored.provenance;
    let received_at = i64::try_from(provenance.received_at_ms).unwrap_or(i64::MAX);
    let identity = Identity {
        agent: provenance.agent,
        // Release 0.1.0 stored these names as they were typed.
        region: provenance.region.to_ascii_lowercase(),
        provider: provenance.provider.to_ascii_lowercase(),
        is_private: false,
    };
    let delivery = Delivery {
        identity: &identity,
        session: None,
        spool_epoch: provenance.spool_epoch,
        boot_id: &provenance.boot_id,
        sent_at_us: provenance.sent_at_us,
        received: states
            .clock
            .instant(states.clock.monotonic(provenance.received_at_ms)),
        wall: jiff::Timestamp::from_millisecond(received_at).unwrap_or_default(),
        is_replayed: true,
    };
    for (seq, bytes) in stored.records {
        // Windows only feed counters, and were already counted before the restart.
        if is_window(&bytes) {
            continue;
        }
        match rpc::decode_stored(&bytes[..]) {
            Ok(mut record) => {
                // The record may be older than the monitor's setting.
                quotes::screen_record(states, &mut record);
                admission.replay(&identity.agent, delivery.spool_epoch, &record);
                apply(&delivery, seq, record);
            }
            Err(error) => tracing::warn!(%error, "skipping a corrupt stored record"),
        }
    }
}

/// Encodes a record for the store, without the response to a failed probe. Its incident keeps that.
pub(super) fn encode(record: &v1::Record) -> Vec<u8> {
    let stripped = without_response(record);
    stripped.as_ref().unwrap_or(record).encode_to_vec()
}

/// Returns whether a stored record is a latency window, without decoding it. The ledger encodes the
/// record's kind as its first field.
pub(crate) fn is_window(stored: &[u8]) -> bool {
    /// Field 3 of `Record`, with the wire type of a message.
    const WINDOW_KEY: u8 = (3 << 3) | 2;
    stored.first() == Some(&WINDOW_KEY)
}

/// Returns when a probe started, on the coordinator's monotonic clock.
fn observed(received: Instant, age_us: u64) -> Instant {
    received
        .checked_sub(std::time::Duration::from_micros(age_us))
        .unwrap_or(received)
}

/// Returns when a probe started: the arrival time minus the record's age on the agent's clock.
fn started_at(wall: jiff::Timestamp, age_us: u64, is_this_boot: bool) -> jiff::Timestamp {
    // Cap the age at one day. Older records from this agent process matter only as history.
    let max_age_us = 86_400_000_000;
    let age_us = if is_this_boot {
        age_us.min(max_age_us)
    } else {
        0
    };
    let age = jiff::SignedDuration::from_micros(i64::try_from(age_us).unwrap_or_default());
    wall.checked_sub(age).unwrap_or(wall)
}
