//! How public notes are identified and revised.

use crate::incidents::{TimelineEntry, TimelineEvent};

/// Starts the private note that records the correction or withdrawal of a public one.
pub const NOTE_REVISION: &str = "Public note ";

/// Returns the entries of a timeline, with the number of each public note. All notes count, so that
/// a number never changes.
#[must_use]
pub fn with_note_numbers(timeline: &[TimelineEntry]) -> Vec<(Option<usize>, &TimelineEntry)> {
    let mut count = 0;
    Vec::from_iter(timeline.iter().map(|entry| {
        count += usize::from(entry.event == TimelineEvent::Note);
        (entry.public.then_some(count), entry)
    }))
}
