//! Varies the optional requests of a legacy probe.

use std::time::{Duration, Instant};

use model::Step;

use super::Sequence;

/// Number of `ping` requests in a thorough probe of a session.
const THOROUGH_PINGS: usize = 6;
/// They stop once they have taken this many microseconds together.
const MAX_PINGS_US: u64 = 1_000_000;

/// How many optional requests a legacy probe sends.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Depth {
    /// Only the first request, in both eras. A session that it opens is closed.
    FirstRequest,
    /// Neither the `GET` stream nor `ping`.
    Brief,
    /// Like `Brief`, but on one connection.
    Tools,
    /// One `ping`. It moves the lists to another turn of a load balancer's round robin.
    Shifted,
    /// The `GET` stream and one `ping`.
    Standard,
    /// Also more `ping` requests, so that one is likely to reach a worker that lacks the session.
    Thorough,
    /// Like `Brief`. In both eras, the probe also declares MCP Apps and reads the tools' widgets.
    Widgets,
}

impl Sequence {
    /// Returns whether the next step after the legacy handshake is a `ping`.
    pub(super) fn needs_ping(&self, now: Instant) -> bool {
        let steps = self.findings.steps.iter();
        let mut pings = steps.filter(|it| it.step == Step::Ping);
        let wanted = match self.depth {
            Depth::FirstRequest | Depth::Brief | Depth::Tools | Depth::Widgets => 0,
            Depth::Thorough if self.protocol.session.is_some() => THOROUGH_PINGS,
            Depth::Shifted | Depth::Standard | Depth::Thorough => 1,
        };
        pings.clone().count() < wanted
            && pings.clone().map(|it| it.total_us).sum::<u64>() < MAX_PINGS_US
            && pings.all(|it| it.reason.is_none())
            && self.has_time_for_ping(now)
    }

    /// Clients send no `ping`, so it must not use the time that a slow server needs for the rest.
    fn has_time_for_ping(&self, now: Instant) -> bool {
        let handshake = self
            .findings
            .steps
            .iter()
            .rfind(|it| it.step == Step::Initialize);
        let usual = Duration::from_micros(handshake.map_or(0, |it| it.total_us));
        // The `ping`, the tool list, and one as a margin.
        let requests = 3 + self.plan.lists.len() + self.plan.calls.len();
        let needed = usual.saturating_mul(u32::try_from(requests).unwrap_or(u32::MAX));
        needed <= self.deadline.saturating_duration_since(now)
    }
}
