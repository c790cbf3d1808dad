//! Finds the series that have ended since the previous collection.
//!
//! Only a hash of each series is stored. The labels of an ended series are read from the compressed
//! batches of the previous collection.

use crate::Batch;

/// Some batches of a collection, with the hashed identities of their series.
#[derive(Debug, Default)]
pub(crate) struct Group {
    pub(crate) batches: Vec<Batch>,
    pub(crate) series: Vec<u64>,
}

/// The groups of the previous and the current collection.
#[derive(Debug, Default)]
pub(crate) struct History {
    previous: Vec<Group>,
    current: Vec<Group>,
}

impl History {
    /// Adds a group to the current collection.
    pub(crate) fn add(&mut self, group: Group) {
        self.current.push(group);
    }

    /// Ends the current collection and returns its batches. Calls `visit` for each previous group
    /// in which a series has ended, with a function that returns `true` for the ended series.
    pub(crate) fn finish(
        &mut self,
        mut visit: impl FnMut(&Group, &dyn Fn(u64) -> bool),
    ) -> Vec<Batch> {
        let mut live: Vec<u64> = Vec::new();
        live.extend(self.current.iter().flat_map(|group| &group.series));
        live.sort_unstable();
        let has_ended = |series: u64| live.binary_search(&series).is_err();
        let current = std::mem::take(&mut self.current);
        for group in std::mem::replace(&mut self.previous, current) {
            if group.series.iter().any(|series| has_ended(*series)) {
                visit(&group, &has_ended);
            }
        }
        let batches = self.previous.iter().flat_map(|group| &group.batches);
        batches.cloned().collect()
    }
}
