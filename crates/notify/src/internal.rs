//! Items for other Parallax crates. They are not part of the public API and may change.

pub use crate::coverage::Coverage;
pub use crate::display_names::display_title;
pub use crate::message::next_step;
pub use crate::offline::{Reply, attempt};
pub use crate::outbox::ack_links::{
    acknowledgeable, add_ack_link, add_display_names, seen_in_full, set_time_zone,
};
pub use crate::outbox::alarms::{Alarm, channel_alarms};
pub use crate::outbox::attempts::is_for_former_destination;
pub use crate::outbox::incidents::{announced_revision, pause_routing, resume_routing};
pub use crate::outbox::rewind::rewind;
pub use crate::outbox::routing::{agent_warning_channels, has_labels, mesh_owners};
pub use crate::outbox::slowdowns::due_slowdowns;
pub use crate::outbox::timing::Timing;
pub use crate::readiness::{HeartbeatGate, Unready, Watched, is_working, unready};
pub use crate::recipients::{Recipient, is_channel_used, is_silenced, recipients, team};
pub use crate::report::report;

/// The number of the incident that reports that no incident can be stored.
pub const UNSTORED_INCIDENT: u64 = 0;

/// Names the channels whose definitions cannot be read, so that the outbox does not take them for
/// deleted. Call it before the outbox is restored.
pub fn set_unreadable_channels(
    outbox: &mut crate::outbox::Outbox,
    names: std::collections::BTreeSet<String>,
) {
    outbox.unreadable = names;
}

/// Returns the message of a dispatch as plain text, in the words that its channel receives.
#[must_use]
pub fn plain_text(dispatch: &crate::outbox::Dispatch) -> String {
    let (spec, notification) = (&dispatch.channel.spec, &dispatch.notification);
    crate::message::Message::for_channel(spec, notification, &dispatch.context).plain(usize::MAX)
}
