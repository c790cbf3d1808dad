//! Reads endings out of the text of a notification that has no context: one that release 0.5.0 or
//! earlier queued, or one that a program has built itself.

use api_types::incidents::Incident;

use crate::DigestEntry;
use crate::ending::Ending;

/// Ends the title of a digest's entry whose incident did not recover.
pub(crate) const CLOSED: &str = " (closed without a recovery)";

/// Returns why an open incident ends for one channel.
pub(crate) fn channel_ending(incident: &Incident) -> Ending {
    match incident.timeline.last().map(|entry| entry.text.as_str()) {
        Some("it is no longer critical") => Ending::NotCritical,
        Some("the channel was changed to another destination") => Ending::ChannelChanged,
        Some("the channel was deleted") => Ending::ChannelDeleted,
        Some(_) | None => Ending::NotRouted,
    }
}

pub(crate) fn has_recovered(entry: &DigestEntry) -> bool {
    entry.is_resolved && !entry.title.ends_with(CLOSED)
}
