//! Selects the addresses for request checks, which follow a monitor's HTTP failures.

use std::collections::VecDeque;
use std::net::IpAddr;
use std::time::Duration;

use super::target::{MAX_SUSPECTS, SUCCESSES_TO_CLEAR};

/// After this many failures, a fault that only checks meet is established and may last for good.
const LASTING_FAILURES: u32 = 10;
/// The time between its pairs. The coordinator drops an address after 10 minutes without a result.
const LASTING_INTERVAL: Duration = Duration::from_secs(300);

/// The addresses at which one monitor's requests have failed.
#[derive(Debug, Default)]
pub(super) struct RequestSuspects {
    /// Each address with the number of successes that it still needs. The first is checked next.
    suspects: VecDeque<(IpAddr, u8)>,
    pairs: usize,
    /// Whether a probe, and not only a check, has failed since a suspect last succeeded.
    has_failed_probe: bool,
    /// The failures since a suspect last succeeded.
    failures: u32,
}

impl RequestSuspects {
    pub(super) fn is_empty(&self) -> bool {
        self.suspects.is_empty()
    }

    pub(super) fn contains(&self, address: IpAddr) -> bool {
        self.suspects.iter().any(|(ip, _)| *ip == address)
    }

    pub(super) fn retain(&mut self, is_listed: impl Fn(&IpAddr) -> bool) {
        self.suspects.retain(|(ip, _)| is_listed(ip));
    }

    /// Returns the time until the next pair, for a monitor that is probed every `interval`.
    pub(super) fn pair_interval(&self, interval: Duration) -> Duration {
        if self.has_failed_probe || self.failures < LASTING_FAILURES {
            interval
        } else {
            interval.max(LASTING_INTERVAL)
        }
    }

    pub(super) fn handle_failed_probe(&mut self, address: IpAddr) {
        self.handle_failure(address);
        self.has_failed_probe = true;
    }

    pub(super) fn handle_failure(&mut self, address: IpAddr) {
        self.failures = self.failures.saturating_add(1);
        if let Some((_, needed)) = self.suspects.iter_mut().find(|(ip, _)| *ip == address) {
            *needed = SUCCESSES_TO_CLEAR;
        } else if self.suspects.len() < MAX_SUSPECTS {
            self.suspects.push_back((address, SUCCESSES_TO_CLEAR));
        }
    }

    pub(super) fn handle_success(&mut self, address: IpAddr) {
        if self.contains(address) {
            self.failures = 0;
            self.has_failed_probe = false;
        }
        self.suspects.retain_mut(|(ip, needed)| {
            *needed -= u8::from(*ip == address);
            *needed > 0
        });
    }

    /// Returns the next suspect and one other address of `reachable`, preferably not a suspect.
    pub(super) fn next_pair(&mut self, mut reachable: Vec<IpAddr>) -> Vec<IpAddr> {
        let Some(&(suspect, _)) = self.suspects.front() else {
            return Vec::new();
        };
        self.suspects.rotate_left(1);
        reachable.retain(|ip| *ip != suspect);
        if reachable.iter().any(|ip| !self.contains(*ip)) {
            reachable.retain(|ip| !self.contains(*ip));
        }
        self.pairs += 1;
        let mut pair = vec![suspect];
        pair.extend(reachable.get(self.pairs % reachable.len().max(1)));
        pair
    }
}
