//! What the outbox needs to know about each channel type.

use std::time::Duration;

use resource::Channel;

use crate::channels::descriptor;

/// Which notifications a channel takes, and how fast.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Capabilities {
    /// How many notifications may be sent.
    pub rate: RateLimit,
    /// Whether people read the channel, so that a storm of incidents is sent as a digest.
    pub gets_digests: bool,
    /// Whether the channel receives reminders. PagerDuty and Alertmanager repeat by themselves.
    pub gets_reminders: bool,
    /// Whether the channel can receive deploy and gate events.
    pub gets_changes: bool,
    /// Set if an incident's last notification must be sent again periodically.
    pub resend: Option<Resend>,
}

/// A token bucket: `burst` notifications at once, and then one per `interval`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct RateLimit {
    /// The size of the bucket.
    pub burst: u32,
    /// The time in which one token is added.
    pub interval: Duration,
}

/// How an incident's last notification is repeated.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Resend {
    /// The time between repeats.
    pub every: Duration,
    /// For how long a resolution is repeated.
    pub after_resolution: Duration,
}

impl RateLimit {
    /// The rate for a service that documents no limit.
    pub(crate) const UNDOCUMENTED: Self = Self::new(100, 10);

    pub(crate) const fn new(burst: u32, interval_ms: u64) -> Self {
        Self {
            burst,
            interval: Duration::from_millis(interval_ms),
        }
    }
}

impl Capabilities {
    /// Returns the capabilities of a channel.
    #[must_use]
    pub fn of(spec: &Channel) -> Self {
        descriptor(spec).capabilities()
    }

    /// Returns the capabilities of a channel that takes every kind of notification and needs no resends.
    pub(crate) const fn new(rate: RateLimit) -> Self {
        Self {
            rate,
            gets_digests: true,
            gets_reminders: true,
            gets_changes: true,
            resend: None,
        }
    }
}

/// The limits that [`Capabilities`] has no field for.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Pacing {
    /// The maximum number of concurrent attempts, each for a different stream.
    pub(crate) max_in_flight: usize,
    /// The number of new incidents per `opening_window` that are not left to a digest.
    pub(crate) max_openings: usize,
    pub(crate) opening_window: Duration,
}

impl Pacing {
    pub(crate) fn of(spec: &Channel) -> Self {
        descriptor(spec).pacing()
    }
}

impl Default for Pacing {
    fn default() -> Self {
        Self {
            max_in_flight: 8,
            max_openings: 10,
            opening_window: Duration::from_secs(60),
        }
    }
}
