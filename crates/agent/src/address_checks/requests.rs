//! Selects the addresses for request checks, which follow a monitor's HTTP failures.

use std::collections::VecDeque;
use std::net::IpAddr;

use super::target::{MAX_SUSPECTS, SUCCESSES_TO_CLEAR};

/// The addresses at which one monitor's requests have failed.
#[derive(Debug, Default)]
pub(super) struct RequestSuspects {
    /// Each address with the number of successes that it still needs. The first is checked next.
    suspects: VecDeque<(IpAddr, u8)>,
    pairs: usize,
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

    pub(super) fn handle_failure(&mut self, address: IpAddr) {
        if let Some((_, needed)) = self.suspects.iter_mut().find(|(ip, _)| *ip == address) {
            *needed = SUCCESSES_TO_CLEAR;
        } else if self.suspects.len() < MAX_SUSPECTS {
            self.suspects.push_back((address, SUCCESSES_TO_CLEAR));
        }
    }

    pub(super) fn handle_success(&mut self, address: IpAddr) {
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
