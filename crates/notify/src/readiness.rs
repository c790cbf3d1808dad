//! Decides whether Parallax could page for an outage, which is what its heartbeat reports.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use api_types::Lenient;
use api_types::deliveries::{ChannelHealth, ChannelState};
use resource::ResourceSet;

use crate::coverage::Coverage;
use crate::outbox::routing::fallback_channels;

/// How long a problem must last to stop the heartbeat, in milliseconds. Agents take up to a minute
/// to reconnect. With the time to notice a dead agent, it stays below 2 minutes.
const TOLERANCE: u64 = 70_000;
/// With at most this many independent agents, one live agent can page on weak evidence.
const MAX_SMALL_FLEET: u32 = 3;

/// A monitor that is not paused.
#[derive(Debug, Clone)]
pub struct Watched {
    /// Name of the monitor.
    pub name: Arc<str>,
    /// Its labels.
    pub labels: Arc<BTreeMap<String, String>>,
    /// Number of its agents that are reporting and are eligible to vote, or 0 if their results are unusable.
    pub live_agents: usize,
    /// Number of independent agents among all of its agents.
    pub independent: u32,
    /// Number of witnesses that an outage needs.
    pub quorum: u32,
}

impl Watched {
    const fn can_be_judged(&self) -> bool {
        let is_small = self.independent <= MAX_SMALL_FLEET;
        self.live_agents > 0 && (is_small || self.live_agents >= self.quorum as usize)
    }
}

/// Why no outage would page.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum Unready {
    /// No monitor has enough live agents.
    #[error(
        "no outage could be seen, because no monitor has enough live agents with usable \
         results; see `parallax agents` and `parallax status`"
    )]
    NoAgents,
    /// Routes send outages, but not those of any monitor that can be judged.
    #[error(
        "no outage could be delivered, because no monitor with live agents is routed to a channel; \
         see `parallax route test MONITOR`"
    )]
    NoRoute,
    /// Every channel that would receive an outage is failing or disabled.
    #[error(
        "no outage could be delivered, because every channel for outages is failing; see \
         `parallax channel list`, and run `parallax channel test NAME` after the repair"
    )]
    NoChannel,
    /// A stored channel or route cannot be decoded, so alerts may not be delivered.
    #[error(
        "an outage might not be delivered, because a stored channel or route cannot be read; see `parallax incident list`"
    )]
    Unreadable,
}

/// Returns whether a channel is expected to accept the next message. An untested one is.
#[must_use]
pub fn is_working(health: &ChannelHealth) -> bool {
    is_usable(&health.state)
}

pub(crate) fn is_usable(state: &Lenient<ChannelState>) -> bool {
    *state == ChannelState::Ok || *state == ChannelState::Untested
}

/// Returns why no outage of any monitor would page, or `None` if one would. It stops reading
/// `monitors` at the first that would.
///
/// Without monitors, there is nothing to miss. If no channel is configured to receive outages, the
/// user alerts in another way, so only the agents matter.
pub fn unready(
    resources: &ResourceSet,
    channels: &[ChannelHealth],
    monitors: impl IntoIterator<Item = Watched>,
) -> Option<Unready> {
    let working = channels.iter().filter(|it| is_working(it));
    let working: BTreeSet<&str> = working.map(|it| it.channel.as_str()).collect();
    let matched = Coverage::new(resources);
    let routed = Coverage::by_channels(resources, |_| true);
    let fallback = fallback_channels(resources);
    let delivered = Coverage::by_channels(resources, |name| working.contains(name));
    let mut problem = None;
    for monitor in monitors {
        if !monitor.can_be_judged() {
            problem = problem.or(Some(Unready::NoAgents));
        } else if routed.is_empty() || delivered.covers(&monitor.name, &monitor.labels) {
            return None;
        } else if routed.covers(&monitor.name, &monitor.labels) {
            problem = Some(Unready::NoChannel);
        } else if !matched.covers(&monitor.name, &monitor.labels) && !fallback.is_empty() {
            if fallback.iter().any(|name| working.contains(name.as_str())) {
                return None;
            }
            problem = Some(Unready::NoChannel);
        } else if problem != Some(Unready::NoChannel) {
            problem = Some(Unready::NoRoute);
        }
    }
    problem
}

/// Withholds the heartbeat once a problem has lasted longer than a reconnection or a few retries.
#[derive(Debug, Default)]
pub struct HeartbeatGate {
    /// A problem that exists from the start gets no tolerance, because each restart would renew it.
    has_been_ready: bool,
    unready_since: Option<u64>,
}

impl HeartbeatGate {
    /// Records the current result of [`unready`]. Returns why the heartbeat is withheld, or `None`
    /// if it may be sent. Call it every few seconds, with the time in milliseconds.
    pub fn update(&mut self, problem: Option<Unready>, now: u64) -> Option<Unready> {
        self.has_been_ready |= problem.is_none();
        self.unready_since = problem.map(|_| self.unready_since.unwrap_or(now).min(now));
        let since = self.unready_since?;
        problem.filter(|_| !self.has_been_ready || now >= since + TOLERANCE)
    }
}
