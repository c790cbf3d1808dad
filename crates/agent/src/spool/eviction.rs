//! Enforces the spool's size and age limits.

use super::{Change, Cut, Lane, Spool};

/// Interval between checks for expired records.
const EXPIRY_CHECK_SECONDS: u64 = 60;

impl Spool {
    /// Advances the spool's clock to `now`, in seconds, and drops expired records, at most an hour
    /// after they expire.
    ///
    /// Once a minute, returns the number of records dropped for any reason since the last count.
    /// Otherwise returns 0.
    pub(crate) fn handle_time(&mut self, now: u64) -> u64 {
        self.now = self.now.max(now);
        self.trim_after(super::trims::MAX_DELAY);
        if self.now < self.next_expiry_check {
            return 0;
        }
        self.next_expiry_check = self.now.saturating_add(EXPIRY_CHECK_SECONDS);
        let oldest = self.now.saturating_sub(self.max_age);
        let lanes: Vec<u16> = self.lanes().collect();
        for lane in lanes {
            while self.cut(lane, |state| state.cut_older(oldest)) {}
        }
        std::mem::take(&mut self.dropped)
    }

    /// Drops the oldest records of the largest lane, failures last, until the spool fits its size
    /// limit.
    pub(crate) fn enforce_size_limit(&mut self) {
        while self.bytes() > self.max_bytes {
            let largest = self.lanes.iter().max_by_key(|(_, lane)| lane.bytes());
            let largest = largest.map(|(lane, _)| *lane);
            if !largest.is_some_and(|lane| self.cut(lane, Lane::cut)) {
                return;
            }
        }
    }

    /// Applies `cut` to a lane. Returns `true` if it produced a cut.
    fn cut(&mut self, lane: u16, cut: impl FnOnce(&mut Lane) -> Option<Cut>) -> bool {
        let Some(state) = self.lanes.get_mut(&lane) else {
            return false;
        };
        let Some(cut) = self.totals.track(state, cut) else {
            return false;
        };
        self.dropped += cut.records;
        self.change(Change::Cut { lane, cut }, false);
        true
    }
}
