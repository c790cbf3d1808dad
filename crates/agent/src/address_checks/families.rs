//! Tracks whether the agent's own IPv4 and IPv6 work.

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::time::{Duration, Instant};

use model::Reason;

use super::{Ending, Observation};

/// How long a connection attempt describes the present. It spans two rounds.
const MAX_AGE: Duration = Duration::from_secs(300);
/// Maximum number of silent addresses per family. It exceeds the addresses of one name.
const MAX_SILENT: usize = 32;

/// Returns whether a broken network at the agent could cause this failure.
pub(super) const fn is_silence(failure: Option<Reason>) -> bool {
    matches!(
        failure,
        Some(Reason::TcpTimeout | Reason::TcpUnreachable | Reason::TlsTimeout)
    )
}

#[derive(Debug, Default)]
pub(crate) struct Families([Family; 4]);

#[derive(Debug, Default)]
struct Family {
    reached_at: Option<Instant>,
    /// The addresses that have not responded since then, and when each was tried.
    silent: BTreeMap<IpAddr, Instant>,
}

/// Loopback is tracked separately, because it works without a network.
fn index(address: IpAddr) -> usize {
    usize::from(address.is_ipv6()) + 2 * usize::from(address.is_loopback())
}

impl Families {
    /// Records a connection attempt that started at `at`.
    pub(crate) fn record(&mut self, address: IpAddr, failure: Option<Reason>, at: Instant) {
        let family = &mut self.0[index(address)];
        if failure.is_none() {
            family.reached_at = family.reached_at.max(Some(at));
            family.silent.retain(|_, tried_at| *tried_at > at);
        } else if is_silence(failure) && family.reached_at < Some(at) {
            if family.silent.len() == MAX_SILENT {
                let oldest = family.silent.values().min().copied();
                family
                    .silent
                    .retain(|_, tried_at| Some(*tried_at) != oldest);
            }
            family.silent.insert(address, at);
        }
    }

    pub(super) fn handle_probe(&mut self, probe: &Observation) {
        match probe.ending {
            Ending::NotConnected(ref attempts) => {
                for (address, reason) in attempts {
                    self.record(*address, Some(*reason), probe.started);
                }
            }
            Ending::HandshakeFailed(address, reason) => {
                self.record(address, Some(reason), probe.started)
            }
            Ending::RequestFailed(address)
            | Ending::OtherFailure(address)
            | Ending::Refused(address)
            | Ending::Succeeded(address) => self.record(address, None, probe.started),
        }
    }

    /// Selects one of the canaries' addresses for each family that has been silent. It prefers one that is not silent itself.
    pub(crate) fn select_references(
        &self,
        mut known: Vec<(usize, IpAddr)>,
        now: Instant,
    ) -> Vec<(usize, IpAddr)> {
        known.retain(|(_, address)| self.silent(*address, now).next().is_some());
        known.sort_by_key(|(_, address)| {
            (index(*address), self.0[index(*address)].silent.get(address))
        });
        known.dedup_by_key(|(_, address)| index(*address));
        known
    }

    /// Returns when the family of `address` last worked, if that was recently.
    pub(super) fn reached_at(&self, address: IpAddr, now: Instant) -> Option<Instant> {
        self.0[index(address)]
            .reached_at
            .filter(|at| now < *at + MAX_AGE)
    }

    /// Returns the addresses that have not responded since the family of `address` last worked.
    pub(super) fn silent(&self, address: IpAddr, now: Instant) -> impl Iterator<Item = &IpAddr> {
        let silent = self.0[index(address)].silent.iter();
        silent
            .filter(move |(_, at)| now < **at + MAX_AGE)
            .map(|(address, _)| address)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn canaries_are_tried_in_turn_over_a_silent_family_until_one_responds() {
        let [target, first, second, six] =
            ["192.0.2.1", "192.0.2.2", "192.0.2.3", "2001:db8::1"].map(|it| it.parse().unwrap());
        let (mut families, now) = (Families::default(), tokio::time::Instant::now().into_std());
        let timeout = Some(Reason::TcpTimeout);
        for (address, failure, expected) in [
            (six, None, vec![]),
            (target, timeout, vec![(0, first)]),
            (first, timeout, vec![(1, second)]),
            (second, None, vec![]),
        ] {
            families.record(address, failure, now);
            assert_eq!(
                families.select_references(vec![(0, six), (0, first), (1, second)], now),
                expected
            );
        }
    }
}
