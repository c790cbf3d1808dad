//! One round of canary checks, and its result.

use std::time::Instant;

use super::Failure;

/// Identifies a round.
pub(crate) type RoundId = u64;

/// The result of a round, with one bit per canary in the order of the settings. Also used for
/// peers.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub(crate) struct Masks {
    pub(crate) asked: u64,
    pub(crate) answered: u64,
}

impl Masks {
    /// Returns `true` if fewer than half of the counted canaries responded.
    pub(crate) const fn is_bad(self) -> bool {
        self.answered.count_ones() * 2 < self.asked.count_ones()
    }
}

#[derive(Debug)]
pub(super) struct Round {
    pub(super) id: RoundId,
    pub(super) began: Instant,
    pub(super) ended: Option<Instant>,
    /// The canaries that counted when the round started.
    pub(super) counted: u64,
    /// The canaries whose results must arrive before the round ends.
    pub(super) needed: u64,
    /// The canaries whose results have not arrived yet.
    pub(super) missing: u64,
    pub(super) answered: u64,
    /// The canaries that responded although their lookup was slow.
    pub(super) slow: u64,
    /// The canaries whose checks timed out while the process stalled, which shows nothing.
    pub(super) stalled: u64,
}

impl Round {
    /// Returns the round's result. A canary that responds in this round counts even if it did not
    /// before.
    pub(super) const fn masks(&self) -> Masks {
        Masks {
            asked: (self.counted & !self.stalled) | self.answered,
            answered: self.answered,
        }
    }

    /// Returns the result for the attestation of `failure`. If a slow resolver could explain that
    /// failure, slow lookups fail their canaries.
    pub(super) const fn masks_for(&self, failure: &Failure) -> Masks {
        let mut masks = self.masks();
        if failure.may_be_resolver_fault {
            masks.answered &= !self.slow;
        }
        masks
    }
}
