//! Handles a disk failure by moving the unwritten records to a new in-memory spool.

use std::collections::BTreeMap;
use std::time::Duration;

use rpc::v1;
use rpc::v1::record::Kind;

use super::Spool;

/// The result of falling back to memory.
#[derive(Debug, Default, PartialEq, Eq)]
pub(crate) struct Fallback {
    /// Number of records whose write was in flight. They may or may not be on disk, and are
    /// reported as lost.
    pub(crate) uncertain: u64,
    /// For each lane, the old sequence number that becomes 0 in the new spool.
    pub(crate) new_bases: BTreeMap<u16, u64>,
}

impl Spool {
    /// Replaces this spool with an in-memory one after a disk failure.
    ///
    /// Records that were never submitted to the disk move to the new spool under new sequence
    /// numbers. Durable records stay on disk for the next run to upload. Records whose write was in
    /// flight are reported as lost instead of being moved, so that none is uploaded twice.
    pub(crate) fn fall_back_to_memory(&mut self) -> Fallback {
        let age = Duration::from_secs(self.max_age);
        let fresh = Self::in_memory(&self.boot_id, self.max_bytes);
        let mut fresh = fresh.bounded_by(age, self.now);
        let mut submitted: BTreeMap<u16, u64> = BTreeMap::new();
        for waiting in &self.waiting {
            if waiting.ticket <= self.submitted {
                submitted.insert(waiting.lane, waiting.end);
            }
        }
        let mut fallback = Fallback::default();
        for (lane, mut state) in std::mem::take(&mut self.lanes) {
            let base = state.durable;
            fallback.new_bases.insert(lane, base);
            let submitted = submitted.get(&lane).copied().unwrap_or(base).max(base);
            fallback.uncertain += submitted - base;
            for (seq, stored) in state.take_from(submitted) {
                let mut record = self.read_back(&stored);
                renumber(&mut record, base);
                let new = fresh.lanes.entry(lane).or_default();
                fresh.totals.track(new, |new| new.skip_to(seq - base));
                fresh.push(lane, record, false);
            }
            if state.end > base {
                let new = fresh.lanes.entry(lane).or_default();
                fresh.totals.track(new, |new| new.skip_to(state.end - base));
            }
        }
        *self = fresh;
        fallback
    }
}

/// Shifts the sequence numbers that a record refers to, so that `base` becomes 0. An attestation
/// whose outcome stays on disk becomes an empty record, which still uses its sequence number.
fn renumber(record: &mut v1::Record, base: u64) {
    match &mut record.kind {
        Some(Kind::Attestation(attestation)) => match attestation.of_seq.checked_sub(base) {
            Some(seq) => attestation.of_seq = seq,
            None => record.kind = None,
        },
        // A window's outcomes may be split between the two spools, so clear its range.
        Some(Kind::Window(window)) => (window.first_seq, window.end_seq) = (0, 0),
        Some(
            Kind::Outcome(_)
            | Kind::Missed(_)
            | Kind::Gap(_)
            | Kind::SurfaceSeen(_)
            | Kind::SurfacePart(_),
        )
        | None => {}
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn attestation_is_renumbered_or_emptied() {
        let attested = |of_seq| v1::Record {
            kind: Some(Kind::Attestation(v1::Attestation {
                of_seq,
                ..Default::default()
            })),
            ..Default::default()
        };
        let table = [
            (7, attested(0)),
            (9, attested(2)),
            (6, v1::Record::default()),
        ];
        for (of_seq, expected) in table {
            let mut record = attested(of_seq);
            renumber(&mut record, 7);
            assert_eq!(record, expected, "{of_seq}");
        }
    }
}
