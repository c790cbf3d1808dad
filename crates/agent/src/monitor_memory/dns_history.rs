//! Remembers the addresses that each monitor's name had while its probes succeeded, to tell when
//! failures begin with other ones.
//!
//! A CDN or load balancer replaces its addresses all the time, so new ones alone explain nothing.

use std::collections::HashMap;
use std::net::IpAddr;
use std::time::{Duration, Instant};

use model::{Class, Outcome, Report, Step};
use rpc::v1;

use crate::item::Item;
use crate::record::octets;

/// Maximum number of addresses that are remembered for one monitor.
const MAX_KNOWN: usize = 16;
/// Maximum number of addresses that are reported for each side of a change.
const MAX_REPORTED: usize = 4;
/// A name rotates if its answer has changed twice within this time, and the probes kept succeeding.
const ROTATION_PERIOD: Duration = Duration::from_hours(7 * 24);

#[derive(Debug, Default)]
pub(crate) struct DnsHistories(HashMap<Box<str>, History>);

#[derive(Debug, Default)]
struct History {
    destination: u64,
    /// The addresses at the last success, and then earlier ones.
    known: Vec<IpAddr>,
    /// How many of `known` the last success had.
    latest: usize,
    /// When the answer last changed between two successes, and the time before.
    changed_at: [Option<Instant>; 2],
    /// Whether a probe has failed since then for a reason that no change explains.
    has_other_failure: bool,
}

/// How a probe ended.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Ending {
    Served,
    /// The caller was denied or limited, which is the usual answer for some monitors.
    Refused {
        has_certificate: bool,
    },
    /// The failure is one that the real server, or a proxy in front of it, produces.
    OwnFailure,
    /// Something answered, but not as an MCP server.
    OtherAnswer,
    /// Nothing answered, or the host could not prove that it has the name.
    NoAnswer,
}

impl Ending {
    fn of(report: &Report) -> Option<Self> {
        let failure = match &report.outcome {
            Outcome::Ok | Outcome::Degraded { .. } => return Some(Self::Served),
            Outcome::Inconclusive { .. } => return None,
            Outcome::Failed(failure) => failure,
        };
        let connection = report.connection.as_ref();
        let has_certificate = connection.is_some_and(|connection| connection.tls.is_some())
            && failure.phase > model::Phase::Tls;
        let status = report.failed_step().and_then(|step| step.http_status);

        Some(match status {
            _ if failure.class() == Class::Refused => Self::Refused { has_certificate },
            _ if !matches!(failure.step, Step::Discover | Step::Initialize) => Self::OwnFailure,
            None | Some(500..) if has_certificate => Self::OwnFailure,
            Some(_) => Self::OtherAnswer,
            None => Self::NoAnswer,
        })
    }
}

impl DnsHistories {
    /// Records a probe that could choose from `answer`. Returns the change that explains its failure.
    pub(crate) fn handle_probe(
        &mut self,
        item: &Item,
        report: &Report,
        answer: &[IpAddr],
        now: Instant,
    ) -> Option<v1::AddressChange> {
        let ending = Ending::of(report).filter(|_| !answer.is_empty())?;
        let history = self.0.entry(item.monitor[..].into()).or_default();
        if history.destination != item.destination {
            *history = History {
                destination: item.destination,
                ..History::default()
            };
        }

        let has_moved = history.record(ending, answer, now);
        has_moved.then(|| address_change(&history.known[..history.latest], answer))
    }

    pub(crate) fn remove(&mut self, monitor: &str) {
        self.0.remove(monitor);
    }
}

/// Builds the message for a name that had the `former` addresses, and has the `present` ones.
pub(crate) fn address_change(former: &[IpAddr], present: &[IpAddr]) -> v1::AddressChange {
    let listed = |all: &[IpAddr]| all.iter().copied().take(MAX_REPORTED).map(octets).collect();
    v1::AddressChange {
        former: listed(former),
        present: listed(present),
    }
}

impl History {
    /// Returns whether the probe failed because the name leads elsewhere.
    fn record(&mut self, ending: Ending, answer: &[IpAddr], now: Instant) -> bool {
        let is_new = self.is_new(answer);
        let is_foreign = match ending {
            Ending::Refused {
                has_certificate: false,
            } if is_new => !self.rotates(now),
            Ending::Served | Ending::Refused { .. } => {
                self.record_success(answer, now);
                return false;
            }
            Ending::OwnFailure => false,
            Ending::OtherAnswer => !self.rotates(now),
            Ending::NoAnswer => !self.rotates(now) || !self.shares_network(answer),
        };

        self.has_other_failure |= !(is_new && is_foreign);
        !self.has_other_failure
    }

    fn record_success(&mut self, answer: &[IpAddr], now: Instant) {
        let answer = &answer[..answer.len().min(MAX_KNOWN)];
        self.has_other_failure = false;

        // An answer for the other family may be late, and is then missing.
        let latest = &self.known[..self.latest];
        let is_answered = |old: &&IpAddr| answer.iter().any(|new| new.is_ipv4() == old.is_ipv4());
        if answer.iter().all(|new| latest.contains(new))
            && latest
                .iter()
                .filter(is_answered)
                .all(|old| answer.contains(old))
        {
            return;
        }
        if !latest.is_empty() {
            self.changed_at = [Some(now), self.changed_at[0]];
        }

        self.known.retain(|address| !answer.contains(address));
        self.known.splice(..0, answer.iter().copied());
        self.known.truncate(MAX_KNOWN);
        self.latest = answer.len();
    }

    /// Returns whether `answer` replaces the addresses of the last success. A rotating name may also
    /// return to earlier ones.
    fn is_new(&self, answer: &[IpAddr]) -> bool {
        let has_rotated = self.changed_at[1].is_some();
        let former = if has_rotated {
            &self.known[..]
        } else {
            &self.known[..self.latest]
        };

        let is_comparable = |new: &IpAddr| former.iter().any(|old| old.is_ipv4() == new.is_ipv4());
        answer.iter().any(is_comparable) && !answer.iter().any(|new| former.contains(new))
    }

    fn rotates(&self, now: Instant) -> bool {
        self.changed_at[1].is_some_and(|at| now < at + ROTATION_PERIOD)
    }

    /// Returns whether an address is in the same /16 or /32 as a known one, as those of one provider tend to be.
    fn shares_network(&self, answer: &[IpAddr]) -> bool {
        let is_near = |old: &IpAddr, new: &IpAddr| match (old, new) {
            (IpAddr::V4(old), IpAddr::V4(new)) => old.octets()[..2] == new.octets()[..2],
            (IpAddr::V6(old), IpAddr::V6(new)) => old.octets()[..4] == new.octets()[..4],
            (IpAddr::V4(_), IpAddr::V6(_)) | (IpAddr::V6(_), IpAddr::V4(_)) => false,
        };
        let mut known = self.known.iter();
        known.any(|old| answer.iter().any(|new| is_near(old, new)))
    }
}

#[cfg(test)]
mod tests {
    use Ending::{NoAnswer, OtherAnswer, OwnFailure, Served};

    use super::*;

    /// Returns whether the last of these probes blames a change. Each has its answer's addresses.
    fn blames_change(probes: &[(Ending, &str)]) -> bool {
        let (mut history, now) = (History::default(), crate::clock::now());
        let mut is_blamed = false;
        for (ending, answer) in probes {
            let answer = Vec::from_iter(answer.split(' ').map(|text| text.parse().unwrap()));
            is_blamed = history.record(*ending, &answer, now);
        }
        is_blamed
    }

    #[test]
    fn failures_that_begin_at_another_host_blame_the_change() {
        let before = (Served, "192.0.2.1 192.0.2.2");
        let denied = Ending::Refused {
            has_certificate: false,
        };
        for ending in [NoAnswer, OtherAnswer, denied] {
            let after = (ending, "192.0.2.9");
            assert!(blames_change(&[before, after]), "{ending:?}");
            assert!(blames_change(&[before, after, after]), "{ending:?}");
        }

        let shrunk = (Served, "192.0.2.1");
        assert!(blames_change(&[before, shrunk, (NoAnswer, "192.0.2.2")]));

        let moved_once = (Served, "192.0.2.3");
        assert!(blames_change(&[
            before,
            moved_once,
            (NoAnswer, "192.0.2.1")
        ]));
    }

    #[test]
    fn other_failures_do_not() {
        let before = (Served, "192.0.2.1 192.0.2.2");
        for probes in [
            &[(NoAnswer, "192.0.2.9")][..],
            &[before, (NoAnswer, "192.0.2.2 192.0.2.9")],
            &[before, (OwnFailure, "192.0.2.9")],
            &[before, (NoAnswer, "192.0.2.1"), (NoAnswer, "192.0.2.9")],
            &[before, (Served, "192.0.2.9"), (NoAnswer, "192.0.2.9")],
            &[before, (NoAnswer, "2001:db8::1")],
        ] {
            assert!(!blames_change(probes), "{probes:?}");
        }
    }

    #[test]
    fn a_rotating_name_is_blamed_only_for_silence_in_another_network() {
        let after_rotation = |last| {
            let [first, second, third] = ["192.0.2.1", "192.0.2.2", "192.0.2.3"];
            blames_change(&[(Served, first), (Served, second), (Served, third), last])
        };

        assert!(!after_rotation((NoAnswer, "192.0.2.1")));
        assert!(!after_rotation((NoAnswer, "192.0.2.4")));
        assert!(!after_rotation((OtherAnswer, "203.0.113.1")));
        assert!(after_rotation((NoAnswer, "203.0.113.1")));
    }
}
