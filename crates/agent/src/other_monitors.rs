//! Uses the agent's other monitors as evidence about its own network. Only probes that started
//! after the failed one, and whose targets are at other hosting providers, count.
//!
//! Providers are counted, not monitors: an outage of a provider with a hundred monitors says no
//! more about the agent than one with a single monitor. In doubt, two monitors are assumed to share
//! a provider. Undercounting only weakens the attestation, whereas overcounting could cost a
//! healthy agent its vote.

use std::collections::{BTreeMap, BTreeSet};
use std::net::{IpAddr, SocketAddr};
use std::time::{Duration, Instant};

use model::hosting::network;
use model::{Class, Outcome, Reason, Report};

/// Only this many of the most recent probes are considered, which bounds the cost of an
/// attestation.
const MAX_PROBES_CONSIDERED: usize = 256;

/// The most recent probe of a monitor.
#[derive(Debug)]
struct LatestProbe {
    hosting: String,
    /// The IP network of the last connection, from this probe or an earlier one.
    network: Option<IpAddr>,
    began: Instant,
    /// Whether the probe reached its target, or `None` if it was inconclusive.
    network_ok: Option<bool>,
}

/// The most recent probe of every monitor.
#[derive(Debug, Default)]
pub(crate) struct OtherMonitors {
    latest: BTreeMap<String, LatestProbe>,
    /// The most recent probes. The surplus stands in for monitors that are removed.
    order: BTreeSet<(Instant, String)>,
}

/// Monitors that may share a hosting provider.
#[derive(Debug, Default)]
struct Group<'a> {
    hostings: BTreeSet<&'a str>,
    networks: BTreeSet<IpAddr>,
    is_own: bool,
    network_ok: bool,
}

impl OtherMonitors {
    /// Records a finished probe.
    pub(crate) fn handle_probe(
        &mut self,
        monitor: &str,
        hosting: &str,
        report: &Report,
        began: Instant,
    ) {
        let address = report.connection.as_ref().map(|known| &known.address);
        let address = address.and_then(|text| text.parse::<SocketAddr>().ok());
        let mut network = address.map(|address| network(address.ip()));
        if let Some(known) = self.latest.get_mut(monitor) {
            if known.began > began {
                return; // A confirmation that started later has already finished.
            }
            network = network.or(known.network);
            self.order.remove(&(known.began, monitor.to_owned()));
        }
        self.order.insert((began, monitor.to_owned()));
        if self.order.len() > 2 * MAX_PROBES_CONSIDERED {
            self.order.pop_first();
        }
        let latest = LatestProbe {
            hosting: hosting.to_owned(),
            network,
            began,
            network_ok: network_ok(&report.outcome),
        };
        self.latest.insert(monitor.to_owned(), latest);
    }

    /// Discards the entry of a removed monitor.
    pub(crate) fn remove(&mut self, monitor: &str) {
        if let Some(known) = self.latest.remove(monitor) {
            self.order.remove(&(known.began, monitor.to_owned()));
        }
    }

    /// Returns the number of other providers that were probed after `began`, and how many of them
    /// were reached.
    pub(crate) fn count(&self, monitor: &str, began: Instant) -> (u32, u32) {
        let Some(own) = self.latest.get(monitor) else {
            return (0, 0); // The monitor was removed, so its provider is unknown.
        };
        let mut groups = vec![Group {
            is_own: true,
            ..Group::default()
        }];
        groups[0].add(own);
        let after = (began + Duration::from_nanos(1), String::new());
        let others = self.order.range(after..).rev().take(MAX_PROBES_CONSIDERED);
        for (_, name) in others.filter(|(_, name)| name != monitor) {
            let Some(other) = self.latest.get(name) else {
                continue;
            };
            if let Some(network_ok) = other.network_ok {
                join(&mut groups, other, network_ok);
            }
        }
        let others = groups.iter().filter(|group| !group.is_own);
        others.fold((0, 0), |(asked, ok), group| {
            (asked + 1, ok + u32::from(group.network_ok))
        })
    }
}

/// Adds a probe to the groups, merging all groups that share its provider or network.
fn join<'a>(groups: &mut Vec<Group<'a>>, latest: &'a LatestProbe, network_ok: bool) {
    let mut joined = Group {
        network_ok,
        ..Group::default()
    };
    joined.add(latest);
    let shared = |group: &mut Group<'_>| {
        group.hostings.contains(latest.hosting.as_str())
            || latest
                .network
                .is_some_and(|net| group.networks.contains(&net))
    };
    for group in groups.extract_if(.., shared) {
        joined.hostings.extend(group.hostings);
        joined.networks.extend(group.networks);
        joined.is_own |= group.is_own;
        joined.network_ok |= group.network_ok;
    }
    groups.push(joined);
}

impl<'a> Group<'a> {
    fn add(&mut self, latest: &'a LatestProbe) {
        self.hostings.insert(&latest.hosting);
        self.networks.extend(latest.network);
    }
}

/// Returns whether an outcome shows that the network works. Any response counts, even an error.
fn network_ok(outcome: &Outcome) -> Option<bool> {
    match outcome {
        Outcome::Ok | Outcome::Degraded { .. } => Some(true),
        Outcome::Inconclusive { .. } => None,
        Outcome::Failed(failure) => Some(match failure.class() {
            Class::Refused | Class::Tool | Class::Contract | Class::Protocol => true,
            Class::Http => !matches!(
                failure.reason,
                Reason::HttpTimeoutHeaders | Reason::HttpTimeoutBody | Reason::HttpConnClosed
            ),
            Class::Network | Class::Ours => false,
        }),
    }
}

#[cfg(test)]
pub(crate) mod tests;
