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
#[doc(hidden)]
pub mod internal;
mod legacy;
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
pub use notification::{Change, DigestEntry, Event, Notification};
pub use outcome::{Outcome, retry_delay};
pub use proxy::NotificationProxy;
pub use sender::{Attempt, Sender};
pub use state::ChannelState;
