//! Counts lost and invalid records.

use std::sync::atomic::Ordering;

use super::MonitorStates;

impl MonitorStates {
    /// Counts records that an agent has dropped and will never upload.
    pub(crate) fn count_lost_records(&self, records: u64) {
        // Agents can report any number, so saturate instead of wrapping around.
        let add = |sum: u64| sum.saturating_add(records);
        self.gap_records
            .update(Ordering::Relaxed, Ordering::Relaxed, add);
    }

    /// Counts a record that failed validation.
    pub(crate) fn count_rejected_record(&self) {
        self.rejected.fetch_add(1, Ordering::Relaxed);
    }

    /// Returns the number of invalid records and the number of lost records.
    pub(crate) fn losses(&self) -> (u64, u64) {
        (
            self.rejected.load(Ordering::Relaxed),
            self.gap_records.load(Ordering::Relaxed),
        )
    }
}
