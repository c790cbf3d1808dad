//! Decides over several checks whether different tool lists belong to the eras or to mixed releases.
//!
//! A *streak* is a series of checks in which each era gave one and the same list, and the two differed.

use mcp::Depth;
use probe::{ListDifference, OtherEra};

/// The streak that makes a fault. Random routing continues a streak in at most one check of four.
const STREAK_TO_BLAME: u8 = 12;
/// The streak that counts as undecided in mixed traffic, where shorter ones are common.
const STREAK_TO_DOUBT: u8 = 4;
/// A streak is dropped after this many checks, which happens if most of them get no list.
const MAX_CHECKS: u8 = 50;
/// The number of checks for which traffic counts as mixed after an era has given two lists.
const MIXED_CHECKS: u8 = 20;

/// What the recent checks of one monitor show about the tool lists of its eras.
#[derive(Debug, Default)]
pub(super) struct ListHistory {
    streak: Option<Box<Streak>>,
    /// The number of further checks for which traffic counts as mixed.
    mixed_checks: u8,
    /// Whether a streak has made a fault that has not ended.
    is_blamed: bool,
}

#[derive(Debug)]
struct Streak {
    /// The identities of the modern and the legacy list.
    lists: (u64, u64),
    length: u8,
    /// The number of checks since it began, including those without a list.
    checks: u8,
}

impl ListHistory {
    /// Records a check. Returns the state that it counts as, which is never [`OtherEra::Differs`].
    pub(super) fn handle_check(&mut self, found: OtherEra) -> OtherEra {
        self.mixed_checks = self.mixed_checks.saturating_sub(1);
        let found = match found {
            OtherEra::Differs(difference) => self.handle_difference(*difference),
            OtherEra::Works | OtherEra::Absent | OtherEra::Rejected(_) => {
                self.end_streak();
                found
            }
            OtherEra::Unknown
            | OtherEra::TimedOut(_)
            | OtherEra::Late(_)
            | OtherEra::ServerError(_)
            | OtherEra::Broken(_)
            | OtherEra::HasMoreTools(_) => found,
        };

        if let Some(streak) = &mut self.streak {
            streak.checks += 1;
            if streak.checks >= MAX_CHECKS {
                self.end_streak();
            }
        }
        found
    }

    fn handle_difference(&mut self, difference: ListDifference) -> OtherEra {
        // A known fault continues through a release that changes the lists and keeps them different.
        if self.is_blamed {
            return difference.fault;
        }

        let lists = (difference.modern, difference.legacy);
        if self
            .streak
            .as_ref()
            .is_some_and(|streak| streak.lists != lists)
        {
            self.end_streak();
        }
        let streak = self.streak.get_or_insert_with(|| {
            Box::new(Streak {
                lists,
                length: 0,
                checks: 0,
            })
        });
        streak.length += 1;
        if streak.length < STREAK_TO_BLAME {
            return OtherEra::Works;
        }

        self.streak = None;
        self.is_blamed = true;
        difference.fault
    }

    fn end_streak(&mut self) {
        if self.streak.take().is_some() {
            self.mixed_checks = MIXED_CHECKS;
        }
    }

    /// Records that the other era has no fault, so that a further difference needs a new streak.
    pub(super) const fn handle_recovery(&mut self) {
        self.is_blamed = false;
    }

    /// Returns the depth of the next probe's check during a streak.
    ///
    /// Each depth sends another number of requests before the list, so that a round robin does not keep
    /// giving each era its own release. A short cycle of depths could fall into step with it too.
    pub(super) fn next_depth(&self) -> Option<Depth> {
        Some(match self.streak.as_ref()?.checks {
            1 => Depth::Shifted,
            2..=4 => Depth::Brief,
            _ => Depth::Standard,
        })
    }

    pub(super) fn is_undecided(&self) -> bool {
        let streak = self.streak.as_ref();
        streak.is_some_and(|streak| self.mixed_checks == 0 || streak.length >= STREAK_TO_DOUBT)
    }
}

#[cfg(test)]
mod tests;
