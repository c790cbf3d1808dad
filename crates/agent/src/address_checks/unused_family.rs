//! Schedules a monitor's routine request over the address family that its probes do not use. A
//! handshake cannot show that a gateway answers that family with an HTTP error.

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::time::{Duration, Instant};

use super::state::Address;
use super::{Ending, Observation};

const MIN_PERIOD: Duration = Duration::from_secs(180);
/// The period in probe intervals, if that is longer. Throttling therefore applies to these requests too.
const MIN_INTERVALS: u32 = 5;
/// The wait after the server has refused a check, for example with a rate limit.
const REFUSAL_DELAY: Duration = Duration::from_secs(3600);

#[derive(Debug, Default)]
pub(super) struct UnusedFamily {
    /// The address of the latest probe, if it succeeded and no request has followed it yet.
    used: Option<IpAddr>,
    due_at: Option<Instant>,
    period: Duration,
    turn: usize,
}

impl UnusedFamily {
    /// Records a probe. A server that fails or refuses one gets no request for a whole period.
    pub(super) fn handle_probe(&mut self, probe: &Observation) {
        self.period = MIN_PERIOD.max(probe.interval * MIN_INTERVALS);
        self.used = None;
        if let Ending::Succeeded(address) = probe.ending {
            self.used = Some(address);
        }

        if self.used.is_none() || self.due_at.is_none() {
            // The half interval puts the request between two probes.
            self.postpone(probe.started + self.period + probe.interval / 2);
        }
    }

    pub(super) fn handle_refusal(&mut self, now: Instant) {
        self.postpone(now + REFUSAL_DELAY);
    }

    fn postpone(&mut self, until: Instant) {
        self.due_at = self.due_at.max(Some(until));
    }

    pub(super) fn poll_timeout(&self) -> Option<Instant> {
        self.used.and(self.due_at)
    }

    /// Starts the next period. Returns the next address of the other family whose handshakes succeed.
    pub(super) fn take_turn(
        &mut self,
        addresses: &BTreeMap<IpAddr, Address>,
        now: Instant,
    ) -> Option<IpAddr> {
        let used = self.used.take()?;
        self.postpone(now + self.period);
        self.turn += 1;

        let others = Vec::from_iter(addresses.iter().filter(|(ip, address)| {
            ip.is_ipv6() != used.is_ipv6() && address.was_reached && address.failing_since.is_none()
        }));
        let (ip, _) = others[self.turn.checked_rem(others.len())?];
        Some(*ip)
    }
}
