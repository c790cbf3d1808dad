//! One destination's pending deliveries, rate limit, digest and health.

use std::collections::{BTreeSet, VecDeque};
use std::sync::Arc;

use api_types::deliveries::ChannelState;
use resource::{Channel, Resource};
use serde::{Deserialize, Serialize};

use super::reports::ChannelStats;
use super::rewind::clamp;
use super::{MINUTE, Ms, duration_ms};
use crate::backlog::{Backlog, Priority};
use crate::capabilities::{Capabilities, Pacing};
use crate::ending::Ending;
use crate::outcome::MAX_RETRY_AFTER;

/// How long a digest collects incidents before it is sent.
const DIGEST_DELAY: Ms = 10_000;

/// Identifies a channel's configuration: its creation time and generation.
pub(super) type Version = (u64, u64);

pub(super) fn version(channel: &Resource<Channel>) -> Version {
    (channel.created_at_ms, channel.generation)
}

/// The result of the latest attempts on a channel.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
#[serde(default)]
pub(super) struct Health {
    /// The configuration with which the attempts were made.
    pub(super) version: Version,
    pub(super) last_success_at: Option<Ms>,
    pub(super) failing_since: Option<Ms>,
    pub(super) error: Option<String>,
    pub(super) is_disabled: bool,
    /// The dead letters that disabled the channel.
    pub(super) rejected: Vec<u64>,
    /// When and why the destination stopped being its channel's present one.
    pub(super) retired: Option<(Ms, Ending)>,
}

impl Health {
    pub(super) const fn state(&self) -> ChannelState {
        match (self.is_disabled, self.failing_since, self.last_success_at) {
            (true, ..) => ChannelState::Disabled,
            (false, Some(_), _) => ChannelState::Failing,
            (false, None, Some(_)) => ChannelState::Ok,
            (false, None, None) => ChannelState::Untested,
        }
    }

    /// Records the result of an attempt. A disabled channel retains the error that disabled it, until
    /// a success enables it.
    pub(super) fn record(&mut self, error: Option<&str>, now: Ms) {
        if error.is_none() {
            (self.last_success_at, self.is_disabled) = (Some(now), false);
        }
        if !self.is_disabled {
            self.failing_since = error.map(|_| self.failing_since.unwrap_or(now));
            self.error = error.map(str::to_owned);
        }
    }
}

/// The incidents that wait for a channel's next digest.
#[derive(Debug, Default)]
pub(super) struct Digest {
    /// When the recent pages that had their own message were queued, and whether they were critical.
    openings: VecDeque<(Ms, bool)>,
    incidents: BTreeSet<u64>,
    pub(super) due_at: Option<Ms>,
    sent_at: Ms,
}

impl Digest {
    /// Returns `true`, and counts the incident, if a new page may have its own message. Warnings do
    /// not count against a critical page.
    pub(super) fn admit(&mut self, pacing: Pacing, is_critical: bool, now: Ms) -> bool {
        let window = duration_ms(pacing.opening_window);
        self.openings.retain(|(at, _)| at + window > now);
        let counted = self
            .openings
            .iter()
            .filter(|(_, other)| *other || !is_critical);
        let has_room = counted.count() < pacing.max_openings;
        self.openings.extend(has_room.then_some((now, is_critical)));
        has_room
    }

    /// Adds an incident to the next digest. Digests are at least a minute apart.
    pub(super) fn add(&mut self, incident: u64, now: Ms) {
        self.incidents.insert(incident);
        let due_at = (now + DIGEST_DELAY).max(self.sent_at + MINUTE);
        self.due_at.get_or_insert(due_at);
    }

    /// Returns the incidents of the digest if it is due.
    pub(super) fn take(&mut self, now: Ms) -> Option<BTreeSet<u64>> {
        self.due_at.take_if(|at| *at <= now)?;
        self.sent_at = now;
        Some(std::mem::take(&mut self.incidents))
    }
}

/// The state of one channel, or of one of its former destinations.
#[derive(Debug)]
pub(super) struct Queue {
    /// The settings with which the deliveries are sent.
    pub(super) channel: Arc<Resource<Channel>>,
    pub(super) capabilities: Capabilities,
    pub(super) pacing: Pacing,
    pub(super) health: Health,
    pub(super) digest: Digest,
    pub(super) counters: ChannelStats,
    pub(super) pending: BTreeSet<u64>,
    pub(super) dead: BTreeSet<u64>,
    pub(super) in_flight: BTreeSet<u64>,
    /// Nothing is sent before this time, because the service sent `Retry-After`.
    pub(super) paused_until: Ms,
    /// When the dead letters are offered again. A disabled channel sends nothing before.
    pub(super) offer_at: Option<Ms>,
    pub(super) backlog: Backlog,
    /// When the rate limit's bucket is full again (the generic cell rate algorithm).
    full_at: Ms,
}

impl Queue {
    pub(super) fn new(channel: &Arc<Resource<Channel>>) -> Self {
        Self {
            channel: Arc::clone(channel),
            capabilities: Capabilities::of(&channel.spec),
            pacing: Pacing::of(&channel.spec),
            health: Health {
                version: version(channel),
                ..Health::default()
            },
            digest: Digest::default(),
            counters: ChannelStats::default(),
            pending: BTreeSet::new(),
            dead: BTreeSet::new(),
            in_flight: BTreeSet::new(),
            paused_until: 0,
            offer_at: None,
            backlog: Backlog::default(),
            full_at: 0,
        }
    }

    /// Applies a channel's configuration. Returns `true` if it has changed.
    pub(super) fn update(&mut self, channel: &Arc<Resource<Channel>>) -> bool {
        self.channel = Arc::clone(channel);
        let has_changed = self.health.version != version(channel);
        if has_changed {
            self.capabilities = Capabilities::of(&channel.spec);
            self.pacing = Pacing::of(&channel.spec);
            self.health = Health {
                version: version(channel),
                rejected: std::mem::take(&mut self.health.rejected),
                ..Health::default()
            };
            self.full_at = 0;
        }
        has_changed
    }

    pub(super) fn push(&mut self, stream: &str, sequence: u64, priority: Priority, due_at: Ms) {
        self.pending.insert(sequence);
        self.backlog.push(stream, sequence, priority, due_at);
    }

    /// Sets when a delivery is attempted, if it is first in its stream and not in flight.
    pub(super) fn schedule(&mut self, stream: &str, sequence: u64, due_at: Ms) {
        if !self.in_flight.contains(&sequence) {
            self.backlog.schedule(stream, sequence, due_at);
        }
    }

    /// Removes a pending delivery or a dead letter.
    pub(super) fn remove(&mut self, stream: &str, sequence: u64) {
        self.dead.remove(&sequence);
        self.pending.remove(&sequence);
        self.in_flight.remove(&sequence);
        self.backlog.remove(stream, sequence);
    }

    /// Returns when the next attempt may start, if there is one to make.
    pub(super) fn next_send_at(&self) -> Option<Ms> {
        // A disabled channel makes one attempt at a time, and waits after each failure.
        let is_busy = self.offer_at.is_some() || !self.in_flight.is_empty();
        if (self.health.is_disabled && is_busy) || self.in_flight.len() >= self.pacing.max_in_flight
        {
            return None;
        }
        let due_at = self.backlog.next_due_at()?;
        let rate = &self.capabilities.rate;
        let burst = duration_ms(rate.interval) * Ms::from(rate.burst.saturating_sub(1));
        let allowed_at = self.full_at.saturating_sub(burst).max(self.paused_until);
        Some(allowed_at.max(due_at))
    }

    /// Returns the delivery to attempt now, and marks it as in flight. Deliveries above `stored` are
    /// not on disk yet and must wait.
    pub(super) fn start(&mut self, stored: u64, now: Ms) -> Option<u64> {
        self.next_send_at().filter(|at| *at <= now)?;
        let sequence = self.backlog.start(stored, now)?;
        self.in_flight.insert(sequence);
        self.count_request(now);
        Some(sequence)
    }

    pub(super) fn rewind(&mut self, now: Ms) {
        let digest = &mut self.digest;
        clamp([&mut self.full_at, &mut self.paused_until], now);
        clamp([&mut digest.sent_at], now);
        clamp(digest.openings.iter_mut().map(|(at, _)| at), now);
        clamp(&mut self.health.failing_since, now);
        clamp(&mut self.offer_at, now + MINUTE);
        clamp(&mut digest.due_at, now + MINUTE);
        self.backlog.rewind(now + duration_ms(MAX_RETRY_AFTER), now);
    }

    /// Takes a token from the rate limit's bucket.
    pub(super) fn count_request(&mut self, now: Ms) {
        let rate = &self.capabilities.rate;
        let interval = duration_ms(rate.interval);
        // Tests ignore the limit, but must not put the bucket into debt.
        let empty = now + interval * Ms::from(rate.burst.max(1));
        self.full_at = (self.full_at.max(now) + interval).min(empty);
    }
}
