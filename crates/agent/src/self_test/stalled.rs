//! Leaves out the canary checks that timed out while the process stalled, because they show nothing.

use std::time::Instant;

use super::{ROUND_TIMEOUT, RoundId, SelfTest};

impl SelfTest {
    /// Records that a canary's check timed out while the process stalled.
    pub(crate) fn handle_stalled(&mut self, id: RoundId, bit: usize, now: Instant) {
        if let Some(round) = self.rounds.iter_mut().find(|round| round.id == id) {
            round.stalled |= 1 << bit;
            round.missing &= !(1 << bit);
        }
        self.handle_answer(id, bit, false, now);
    }

    /// Does the same for the missing checks of the rounds that have timed out. `has_stalled_since`
    /// gets a round's start. Call this before [`Self::handle_timeout`].
    pub(crate) fn handle_stalls(
        &mut self,
        mut has_stalled_since: impl FnMut(Instant) -> bool,
        now: Instant,
    ) {
        for round in self.rounds.iter_mut().filter(|round| round.ended.is_none()) {
            if round.began + ROUND_TIMEOUT <= now && has_stalled_since(round.began) {
                round.stalled |= round.missing;
            }
        }
    }
}
