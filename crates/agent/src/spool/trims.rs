//! Deletes acknowledged records from the disk.
//!
//! A commit writes several pages, however little it changes. Deletions therefore wait for the commit of
//! a later record. After a crash, the coordinator acknowledges the remaining records again.

use std::collections::BTreeSet;

use super::{Change, Spool};

/// After this many seconds, a deletion joins the next record's commit.
pub(super) const SHARED_DELAY: u64 = 55;
/// After this many seconds, it is committed alone.
pub(super) const MAX_DELAY: u64 = 90;
/// A busy agent does not wait, so that its file stays within the size limit.
const MAX_RECORDS: u64 = 64;

/// The acknowledged records that are still on the disk.
#[derive(Debug, Default)]
pub(super) struct Deferred {
    lanes: BTreeSet<u16>,
    records: u64,
    /// When the first was acknowledged, on the spool's clock.
    since: Option<u64>,
}

impl Spool {
    /// Deletes the acknowledged records below `end`. `lost` is the coordinator's count of lost
    /// records for the whole lane.
    pub(crate) fn release(&mut self, lane: u16, end: u64, lost: u64) {
        let Some(state) = self.lanes.get_mut(&lane) else {
            return;
        };
        let released_before = state.released;
        let (has_advanced, lost_before) = self.totals.track(state, |state| {
            (state.release(end), std::mem::replace(&mut state.lost, lost))
        });
        if !has_advanced && lost == lost_before {
            return;
        }

        self.trims.lanes.insert(lane);
        self.trims.records += state.released - released_before;
        self.trims.since.get_or_insert(self.now);
        if lost != lost_before || self.trims.records >= MAX_RECORDS {
            self.trim();
        }
    }

    pub(super) fn trim_after(&mut self, delay: u64) {
        if self
            .trims
            .since
            .is_some_and(|since| since + delay <= self.now)
        {
            self.trim();
        }
    }

    /// Queues all deferred deletions.
    pub(crate) fn trim(&mut self) {
        for lane in std::mem::take(&mut self.trims).lanes {
            if let Some(state) = self.lanes.get(&lane) {
                let trim = Change::Trim {
                    lane,
                    released: state.released,
                    lost: state.lost,
                };
                self.change(trim, false);
            }
        }
    }
}
