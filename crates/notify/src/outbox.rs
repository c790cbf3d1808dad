//! Decides which notifications are sent, to which channel and when.
//!
//! [`Outbox`] does no IO. Its caller passes in incidents, events and the results of attempts, with
//! the time in Unix milliseconds.
//!
//! # Invariants
//!
//! - [`Outbox::poll_dispatch`] only returns messages that the caller has stored, so a message is on
//!   disk before a receiver sees its ID.
//! - A queued message never changes. A newer state is a new message with a new ID.
//! - The messages of one *stream*, such as one incident, reach a channel one at a time and in order.
//! - Each request for attention is a *page* with an ID of its own. A destination that may have
//!   received a page is sent its end, even if the channel has been changed or deleted since.

pub(crate) mod ack_links;
pub(crate) mod alarms;
pub(crate) mod attempts;
mod content;
mod default_routes;
mod deliveries;
mod deploy_digests;
mod digests;
mod elsewhere;
mod events;
mod guests;
pub(crate) mod incidents;
mod lifecycle;
mod moves;
mod priority;
mod queue;
mod reports;
pub(crate) mod rewind;
pub(crate) mod routing;
pub(crate) mod slowdowns;
mod storage;
#[cfg(test)]
mod tests;
mod thread;
pub(crate) mod timing;
mod view;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use resource::ResourceSet;

pub use self::attempts::Dispatch;
use self::deliveries::{Message, Record};
pub use self::events::Subject;
use self::incidents::{Live, Tracked};
pub use self::lifecycle::RetryError;
use self::queue::Queue;
pub use self::reports::{ChannelStats, DeliveryFilter, LATENCY_BOUNDS, RESULTS};
use self::storage::Key;
pub use self::storage::{Table, Write};

/// A time in milliseconds since the Unix epoch, or a duration in milliseconds.
type Ms = u64;

const MINUTE: Ms = 60_000;
const DAY: Ms = 24 * 60 * MINUTE;

/// The routing and delivery state of all channels.
#[derive(Debug, Default)]
pub struct Outbox {
    resources: Arc<ResourceSet>,
    /// The base of links to the web UI, without a trailing slash.
    link_base: Option<String>,
    /// The queue of every channel by its name, and of every former destination by `NAME#NUMBER`.
    queues: BTreeMap<String, Queue>,
    /// All retained deliveries, by sequence number.
    records: BTreeMap<u64, Record>,
    /// The content of pending deliveries and dead letters, by sequence number.
    messages: BTreeMap<u64, Message>,
    /// The incident ID and sequence number of each record that is about an incident.
    by_incident: BTreeSet<(u64, u64)>,
    /// The channel and key of each record that must not be sent a second time.
    sent_once: BTreeSet<(String, String)>,
    /// The open and recently resolved incidents.
    tracked: BTreeMap<u64, Tracked>,
    /// The current state of each tracked incident.
    live: BTreeMap<u64, Live>,
    /// When each tracked incident must be evaluated again, with its ID.
    timers: BTreeSet<(Ms, u64)>,
    /// The tracked incidents from which a monitor has moved.
    hosts: BTreeSet<u64>,
    /// The incidents that wait to be evaluated, while routing is paused.
    paused: Option<BTreeSet<u64>>,
    last_sequence: u64,
    next_sweep: Ms,
    timing: timing::Timing,
    /// What has changed since the last call of [`Self::take_writes`].
    dirty: BTreeSet<Key>,
    /// Whether restored values have not been compared with `resources` yet.
    is_restoring: bool,
    /// The restored messages whose queue has not been restored.
    unqueued: Vec<u64>,
    /// The channels that `resources` may lack only because their definitions cannot be read.
    pub(crate) unreadable: BTreeSet<String>,
}

impl Outbox {
    /// Creates an empty outbox. `link_base` is the URL under which `/ui` is served.
    #[must_use]
    pub fn new(resources: Arc<ResourceSet>, link_base: Option<&str>) -> Self {
        let channels = resources.channels.iter();
        let queues = channels.map(|(name, channel)| (name.clone(), Queue::new(channel)));
        Self {
            queues: queues.collect(),
            dirty: resources
                .channels
                .keys()
                .cloned()
                .map(Key::Channel)
                .collect(),
            resources,
            link_base: link_base.map(|base| base.trim_end_matches('/').to_owned()),
            ..Self::default()
        }
    }

    /// Applies new channels and routes, and routes the open incidents again.
    ///
    /// A deleted channel's deliveries are cancelled. A changed channel is enabled, and its pending
    /// deliveries are attempted at once. A new destination receives the open incidents, and a former
    /// one their resolutions.
    pub fn handle_resources(&mut self, resources: Arc<ResourceSet>, now: Ms) {
        self.finish_restore(now);
        self.resources = resources;
        self.apply_channels(now);
        for id in self.tracked_incidents() {
            self.evaluate(id, now);
        }
    }

    /// Queues the warnings, updates, reminders, escalations, digests and dead letters that are due.
    pub fn handle_timeout(&mut self, now: Ms) {
        self.finish_restore(now);
        let due = self.timers.iter().take_while(|(at, _)| *at <= now);
        for (_, id) in due.copied().collect::<Vec<_>>() {
            self.evaluate(id, now);
        }
        self.send_digests(now);
        if now >= self.next_sweep {
            self.next_sweep = now + MINUTE;
            self.sweep(now);
        }
        self.offer_dead_letters(now);
    }

    /// Returns when to call [`Self::handle_timeout`] and [`Self::poll_dispatch`] next.
    #[must_use]
    pub fn poll_timeout(&self) -> Ms {
        let queues = self.queues.values();
        let queues =
            queues.flat_map(|queue| [queue.next_send_at(), queue.digest.due_at, queue.offer_at]);
        let timer = self.timers.first().map(|(at, _)| *at);
        queues
            .chain([timer])
            .flatten()
            .fold(self.next_sweep, Ms::min)
    }

    fn link(&self, path: &str) -> Option<String> {
        Some(format!("{}/ui{path}", self.link_base.as_ref()?))
    }
}

fn duration_ms(duration: Duration) -> Ms {
    Ms::try_from(duration.as_millis()).unwrap_or(Ms::MAX)
}
