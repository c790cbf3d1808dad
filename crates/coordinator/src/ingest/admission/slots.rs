//! Tracks which slots (scheduled probe times) were counted for one agent and monitor, so that a
//! result counts once even if two copies of a spool upload it.

use delivery::Span;
use smallvec::SmallVec;

/// Maximum number of runs of consecutive slots, for the current spool and for the earlier ones. At
/// the limit, the least recently extended run is dropped. Each probe interval of a monitor has its
/// own range of slot numbers, far from the others.
const MAX_RUNS: usize = 16;

/// The slots counted from the spool that uploaded most recently, and from earlier spools.
#[derive(Debug, Default)]
pub(super) struct Slots {
    spool_epoch: u64,
    current: Runs,
    earlier: Runs,
}

impl Slots {
    /// Returns whether the slot was counted from a different spool. Within one spool, sequence
    /// numbers detect duplicates. A repeated slot there is a new result, because slot numbers come
    /// from a clock that can be set back.
    pub(super) fn contains(&self, slot: u64, spool_epoch: u64) -> bool {
        self.earlier.contains(slot)
            || (self.spool_epoch != spool_epoch && self.current.contains(slot))
    }

    /// Records that a slot was counted from a spool.
    pub(super) fn add(&mut self, slot: u64, spool_epoch: u64) {
        if self.spool_epoch != spool_epoch {
            self.spool_epoch = spool_epoch;
            for run in std::mem::take(&mut self.current).0 {
                self.earlier.add(run);
            }
        }
        self.current.add(Span {
            first: slot,
            end: slot.saturating_add(1),
        });
    }
}

/// Non-adjacent runs of slots. The most recently extended run is last.
#[derive(Debug, Default)]
struct Runs(SmallVec<Span, 1>);

impl Runs {
    fn contains(&self, slot: u64) -> bool {
        let contains = |run: &Span| (run.first..run.end).contains(&slot);
        self.0.iter().any(contains)
    }

    fn add(&mut self, mut merged: Span) {
        self.0.retain(|run| {
            let is_disjoint = run.end < merged.first || merged.end < run.first;
            if !is_disjoint {
                merged.first = merged.first.min(run.first);
                merged.end = merged.end.max(run.end);
            }
            is_disjoint
        });
        // Avoid spare capacity: there are many of these lists, and most hold a single run.
        self.0.reserve_exact(1);
        self.0.push(merged);
        if self.0.len() > MAX_RUNS {
            self.0.remove(0);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn detects_slots_from_another_spool_in_any_order() {
        let mut slots = Slots::default();
        for slot in [5, 9, 6, 8, 3, 7] {
            assert!(!slots.contains(slot, 2));
            slots.add(slot, 1);
            assert!(slots.contains(slot, 2) && !slots.contains(slot, 1));
        }
        let span = |first, end| Span { first, end };
        assert_eq!(slots.current.0[..], [span(3, 4), span(5, 10)]);
        slots.add(4, 2);
        assert!(slots.contains(4, 1) && slots.contains(3, 2) && !slots.contains(4, 2));
        slots.add(10, 1);
        assert_eq!(slots.earlier.0[..], [span(3, 10)]);
    }

    /// A new slot is never mistaken for a counted one, even after gaps or a change of interval.
    #[test]
    fn drops_the_least_recently_extended_run() {
        let mut slots = Slots::default();
        for n in 0..100 {
            for slot in [1000 + 2 * n, n] {
                assert!(!slots.contains(slot, 2), "{slot}");
                slots.add(slot, 1);
            }
        }
        assert_eq!(slots.current.0.len(), MAX_RUNS);
        assert!(slots.contains(0, 2) && slots.contains(1198, 2) && !slots.contains(1000, 2));
    }
}
