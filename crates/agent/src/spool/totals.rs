//! Sums over all lanes. The core reads them after every event, so they are updated with each change
//! to a lane.

use super::{Lane, Spool};

#[derive(Debug, Default, PartialEq, Eq)]
pub(super) struct Totals {
    /// Number of records that are cached in memory.
    pub(super) in_memory: usize,
    records: u64,
    bytes: u64,
    gaps: u128,
    /// This is wide because the coordinator supplies the count of each lane.
    lost: u128,
}

impl Totals {
    /// Computes the sums over `lanes`.
    pub(super) fn of<'a>(lanes: impl Iterator<Item = &'a Lane>) -> Self {
        let mut totals = Self::default();
        lanes.for_each(|lane| totals.add(lane));
        totals
    }

    /// Applies `change` to a lane and updates the sums.
    pub(super) fn track<T>(&mut self, lane: &mut Lane, change: impl FnOnce(&mut Lane) -> T) -> T {
        self.in_memory -= lane.in_memory();
        self.records -= lane.records();
        self.bytes -= lane.bytes();
        self.gaps -= u128::from(lane.gaps());
        self.lost -= u128::from(lane.lost);
        let result = change(lane);
        self.add(lane);
        result
    }

    fn add(&mut self, lane: &Lane) {
        self.in_memory += lane.in_memory();
        self.records += lane.records();
        self.bytes += lane.bytes();
        self.gaps += u128::from(lane.gaps());
        self.lost += u128::from(lane.lost);
    }
}

impl Spool {
    /// Returns the number of records in the spool.
    pub(crate) const fn len(&self) -> u64 {
        self.totals.records
    }

    /// Returns the size of the records in the spool, in bytes.
    pub(crate) const fn bytes(&self) -> u64 {
        self.totals.bytes
    }

    /// Returns the number of dropped records whose gap has not been acknowledged.
    pub(crate) fn gaps(&self) -> u64 {
        u64::try_from(self.totals.gaps).unwrap_or(u64::MAX)
    }

    /// Returns the number of lost records as counted by the coordinator. Only the coordinator knows
    /// which dropped records it had already received.
    pub(crate) fn lost(&self) -> u64 {
        u64::try_from(self.totals.lost).unwrap_or(u64::MAX)
    }
}
