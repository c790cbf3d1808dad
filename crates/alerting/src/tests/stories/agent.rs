//! An agent that probes one server, and checks its addresses as `docs/reference/request-load.md` describes.

use std::collections::BTreeMap;
use std::net::{IpAddr, Ipv4Addr};

use incident::{MINUTE, Ms};
use model::report::ServerInfo;
use model::{Class, Failure, Outcome, Phase, Reason, Step};
use verdict::{AddressReport, Attempt, AttemptKind, ProbeResult, Timing};

pub(super) const TOOL: &str = "lookup";
pub(super) const A: IpAddr = IpAddr::V4(Ipv4Addr::new(192, 0, 2, 1));
pub(super) const B: IpAddr = IpAddr::V4(Ipv4Addr::new(192, 0, 2, 2));

/// The state of an agent and its connection to the coordinator.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Link {
    Up,
    /// The agent keeps probing, and uploads its backlog afterwards.
    Cut,
    /// The agent is not running.
    Dead,
}

/// What an agent finds on its way to a server at one moment.
#[derive(Debug, Clone)]
pub(super) struct Network {
    /// The DNS answer, with the error at each address.
    pub(super) addresses: Vec<(IpAddr, Option<Reason>)>,
    pub(super) edge: Option<&'static str>,
    pub(super) round_trip_ms: u32,
    pub(super) loses_packets: bool,
    pub(super) version: Option<&'static str>,
    pub(super) link: Link,
}

impl Network {
    pub(super) fn with(addresses: &[(IpAddr, Option<Reason>)]) -> Self {
        Self {
            addresses: addresses.into(),
            edge: None,
            round_trip_ms: 40,
            loses_packets: false,
            version: None,
            link: Link::Up,
        }
    }

    pub(super) fn timing(&self) -> Timing {
        Timing {
            round_trip_us: Some(self.round_trip_ms * 1000),
            server_us: Some(50_000),
            retransmits: Some(3 * u32::from(self.loses_packets)),
            ..Timing::default()
        }
    }
}

#[derive(Debug, Clone, Default)]
pub(super) struct Prober {
    /// The successes that each failed address still needs.
    suspects: BTreeMap<IpAddr, u8>,
    checked_at: Ms,
    requested_at: Ms,
    unsent: Vec<Attempt>,
    pub(super) backlog: Vec<(ProbeResult, AddressReport)>,
}

impl Prober {
    pub(super) fn probe(
        &mut self,
        network: &Network,
        confirms: Option<bool>,
        now: Ms,
    ) -> (ProbeResult, AddressReport) {
        // A client falls back only if it cannot connect.
        let connected = network
            .addresses
            .iter()
            .find(|(_, error)| *error != Some(Reason::TcpRefused));
        let (address, error) = *connected.unwrap_or(&network.addresses[0]);
        self.record(address, error);

        let is_call = error.is_some_and(|reason| reason.class() == Class::Tool);
        let failure = |reason| {
            Outcome::of_failure(Failure {
                step: if is_call {
                    Step::ToolsCall
                } else {
                    Step::Initialize
                },
                phase: Phase::Wait,
                reason,
            })
        };
        let seen = ProbeResult {
            began: now,
            seq: now,
            took: 50 + 6 * Ms::from(network.round_trip_ms),
            outcome: error.map_or(Outcome::Ok, failure),
            edge: Some(network.edge.map_or(address.to_string(), str::to_owned)),
            confirms,
            tool: is_call.then(|| TOOL.to_owned()),
            server: network.version.map(|version| ServerInfo {
                name: "shop".into(),
                version: version.into(),
            }),
            ..ProbeResult::default()
        };
        let report = AddressReport {
            address: Some(address),
            attempts: std::mem::take(&mut self.unsent),
            dns: None,
        };
        (seen, report)
    }

    pub(super) fn check(&mut self, network: &Network, now: Ms) {
        if network.addresses.len() < 2 {
            return;
        }
        let kind = if !self.suspects.is_empty() && now >= self.requested_at + MINUTE {
            self.requested_at = now;
            AttemptKind::Request
        } else if now >= self.checked_at + 2 * MINUTE {
            AttemptKind::Handshake
        } else {
            return;
        };

        self.checked_at = now;
        for &(address, error) in &network.addresses {
            let error =
                error.filter(|error| kind == AttemptKind::Request || *error == Reason::TcpRefused);
            self.record(address, error);
            self.unsent.push(Attempt {
                address,
                kind,
                error,
                began: now,
            });
        }
    }

    fn record(&mut self, address: IpAddr, error: Option<Reason>) {
        let needed = self.suspects.entry(address).or_default();
        *needed = if error.is_some() {
            3
        } else {
            needed.saturating_sub(1)
        };
        self.suspects.retain(|_, needed| *needed > 0);
    }
}
