//! Decides from the pattern of slow probes when a slowdown starts and ends.
//!
//! A run of probes must be longer the more often slow and fast ones have alternated. A steady share
//! of slow probes thereby neither starts nor ends a slowdown by chance.

use serde::{Deserialize, Serialize};

/// The run that changes the state, if no earlier probe was slow by chance.
const MIN_RUN: u32 = 3;
/// If half of the probes are slow, a run of this length has a chance of 1 in 65,000.
const MAX_RUN: u32 = 16;
/// This many of the latest 32 probes also start a slowdown, although fast ones interrupt them.
const MOST: u32 = 24;

/// One bit for each of the latest 64 probes, newest lowest. It is set if the probe was slow.
#[derive(Debug, Clone, Copy, Default, Serialize, Deserialize)]
pub(super) struct Marks(u64);

impl Marks {
    /// The marks of a slowdown whose probes are not known.
    pub(super) const SLOW: Self = Self(u64::MAX);

    pub(super) fn push(&mut self, is_slow: bool) {
        self.0 = self.0 << 1 | u64::from(is_slow);
    }

    pub(super) const fn is_empty(self) -> bool {
        self.0 == 0
    }

    pub(super) const fn is_latest_slow(self) -> bool {
        self.0 & 1 == 1
    }

    pub(super) fn start_slowdown(self) -> bool {
        let latest = self.0 & u64::from(u32::MAX);
        self.0.trailing_ones() >= self.decisive_run() || latest.count_ones() >= MOST
    }

    /// A slowdown that only one or two probes have shown needs no more than that to end.
    pub(super) fn end_slowdown(self) -> bool {
        self.0.trailing_zeros() >= self.decisive_run().min(self.0.count_ones())
    }

    /// Returns whether the latest fast probes are more than the pattern so far explains.
    pub(super) const fn have_eased(self) -> bool {
        self.0.trailing_zeros() > self.earlier_spells()
    }

    fn decisive_run(self) -> u32 {
        (MIN_RUN + self.earlier_spells()).min(MAX_RUN)
    }

    /// Returns the number of runs of slow probes before the latest one.
    const fn earlier_spells(self) -> u32 {
        let starts = self.0 & !(self.0 >> 1);
        starts.count_ones().saturating_sub(1)
    }
}
