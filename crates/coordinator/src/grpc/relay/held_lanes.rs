//! Holds back records that may have overtaken their monitor's assignment. Does no IO.
//!
//! The leader sends an assignment to the agent and to the monitor's owner on separate connections.
//! If the result arrives first, admission would reject it, and the agent would delete it. Such a
//! slice is therefore dropped without an acknowledgement. The agent resends it after a round trip to
//! the leader, and admission's decision is then final.

use std::collections::BTreeMap;

use rpc::v1;

/// The end of a range of sequence numbers, by lane.
type Ends = BTreeMap<u32, u64>;

/// The lanes of one backend session that wait for the leader.
#[derive(Debug, Default)]
pub(super) struct HeldLanes {
    /// The records that were dropped since the last round trip was requested.
    held: Ends,
    /// The number of the pending round trip, and the records that were dropped before its request.
    pending: Option<(u64, Ends)>,
    /// The records that first arrived before a completed round trip.
    settled: Ends,
}

impl HeldLanes {
    /// Returns whether a slice must be dropped. Later slices of its lane are dropped too, because
    /// they would leave a hole in the sequence numbers.
    pub(super) fn holds(
        &mut self,
        slice: &v1::Slice,
        is_unassigned: impl Fn(&v1::Record) -> bool,
    ) -> bool {
        let settled = self.settled.get(&slice.lane).copied().unwrap_or_default();
        let settled = usize::try_from(settled.saturating_sub(slice.first_seq));
        let mut unsettled = slice.records.iter().skip(settled.unwrap_or(usize::MAX));
        let is_held = self.held.contains_key(&slice.lane) || unsettled.any(is_unassigned);
        if is_held {
            let end = self.held.entry(slice.lane).or_default();
            *end = (*end).max(slice.first_seq.saturating_add(slice.records.len() as u64));
        }
        is_held
    }

    /// Returns the number of the round trip that the held lanes wait for. Calls `request` to start
    /// one if necessary.
    pub(super) fn round_trip(&mut self, request: impl FnOnce() -> u64) -> Option<u64> {
        if self.pending.is_none() && !self.held.is_empty() {
            self.pending = Some((request(), self.held.clone()));
        }
        self.pending.as_ref().map(|(number, _)| *number)
    }

    /// Releases all lanes after the round trip. The caller must make the agent resend.
    pub(super) fn release(&mut self) {
        let covered = self.pending.take().into_iter().flat_map(|(_, ends)| ends);
        self.settled.extend(covered);
        self.held.clear();
    }
}
