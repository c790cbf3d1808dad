//! Formats one notification and sends it to one channel.
//!
//! A [`Notification`] becomes a neutral message, which each channel type renders within its
//! service's limits. [`Sender::send`] makes one attempt and returns an [`Outcome`]. The caller
//! stores, orders, paces and repeats notifications, using [`Capabilities`] and [`retry_delay`].
//!
//! Invariants:
//! - Every connection obeys the address policy of [`dial`], and no redirect is followed.
//! - Text from targets and users cannot add markup, links, mentions or mail headers.
//! - An error contains no secret and no channel URL, even if the receiver echoes one.

mod backlog;
mod capabilities;
mod channels;
mod context;
mod coverage;
mod destination;
mod display_names;
mod ending;
mod message;
mod news;
mod notification;
mod offline;
pub mod outbox;
mod outcome;
mod proxy;
mod readiness;
mod recipients;
mod redact;
mod replies;
mod report;
mod sender;
mod smtp;
mod state;
mod text;
mod transport;

pub use capabilities::{Capabilities, RateLimit, Resend};
pub use coverage::Coverage;
pub use display_names::display_title;
pub use message::next_step;
pub use notification::{Change, DigestEntry, Event, Notification};
pub use offline::{Reply, attempt};
pub use outbox::ack_links::{
    acknowledgeable, add_ack_link, add_display_names, seen_in_full, set_time_zone,
};
pub use outbox::alarms::{Alarm, channel_alarms};
pub use outbox::attempts::is_for_former_destination;
pub use outbox::incidents::{announced_revision, pause_routing, resume_routing};
pub use outbox::rewind::rewind;
pub use outbox::routing::{agent_warning_channels, has_labels, mesh_owners};
pub use outbox::slowdowns::due_slowdowns;
pub use outbox::timing::Timing;
pub use outcome::{Outcome, retry_delay};
pub use proxy::NotificationProxy;
pub use readiness::{HeartbeatGate, Unready, Watched, is_working, unready};
pub use recipients::{Recipient, is_channel_used, is_silenced, recipients, team};
pub use report::report;
pub use sender::{Attempt, Sender};
pub use state::ChannelState;

/// The number of the incident that reports that no incident can be stored.
pub const UNSTORED_INCIDENT: u64 = 0;

/// Names the channels whose definitions cannot be read, so that the outbox does not take them for
/// deleted. Call it before the outbox is restored.
pub fn set_unreadable_channels(
    outbox: &mut outbox::Outbox,
    names: std::collections::BTreeSet<String>,
) {
    outbox.unreadable = names;
}

/// Returns the message of a dispatch as plain text, in the words that its channel receives.
#[must_use]
pub fn plain_text(dispatch: &outbox::Dispatch) -> String {
    let (spec, notification) = (&dispatch.channel.spec, &dispatch.notification);
    message::Message::for_channel(spec, notification).plain(usize::MAX)
}
