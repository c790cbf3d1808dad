//! What is wrong on an agent's host, and what that does to its probes and its self-test.

use model::{Class, Failure, Outcome, Phase, Reason, Step};
use verdict::{Canaries, ClockFacts, Durations, HostFacts, PreviousRoute, ProbeResult, SelfTest};

use crate::history::Target;
use crate::truth::PROBE_TIMEOUT;
use crate::{Ms, SECOND, agents};

/// The self-test of an agent that reaches its three canaries.
pub(crate) const PASSED: SelfTest = SelfTest {
    asked: 0b111,
    answered: 0b111,
    peers: 0,
    peers_ok: 0,
    others: 0,
    others_ok: 0,
    lag: 0,
};
const FAILED: SelfTest = SelfTest {
    answered: 0,
    ..PASSED
};
/// How long a swapping host stops at a time, and how long a slow resolver takes.
const DELAY: Ms = 2500;

/// The time between the self-tests of an agent that is connected, and of one that is not.
const SELF_TEST_INTERVALS: (Ms, Ms) = (60 * SECOND, 15 * SECOND);

/// A fault or a peculiarity of one agent.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Trouble {
    /// The process has ended, or is locked out.
    Stopped,
    /// The agent cannot reach the coordinator, and nothing else is wrong.
    Disconnected,
    /// The agent reaches only the coordinator.
    Offline,
    /// A firewall stops the agent's connections to its canaries, and no others.
    CanariesBlocked,
    /// No canaries are configured.
    NoCanaries,
    /// The process stops for a few seconds at a time, and sometimes for most of a probe.
    Swapping,
    /// The host is so short of CPU that its canary checks and many probes time out.
    Overloaded,
    /// A few probes lose so many packets that they time out.
    Lossy,
    /// Lookups are slow, and some time out.
    SlowResolver,
    /// Every lookup times out.
    DeadResolver,
    /// The disk has failed.
    FailedDisk,
    /// The agent's proxy does not respond.
    DeadProxy,
    /// The host has only ever had IPv6.
    NeverHadIpv4,
    /// The host loses IPv4, and keeps IPv6.
    LostIpv4,
    /// The host loses the VPN that has its route to the server. A dead container looks the same.
    LostVpn,
    /// The host also has IPv6, unlike the others.
    DualStack,
    /// A firewall on the host drops the packets to the server.
    Firewall,
    /// The server answers this agent with 403.
    Blocked,
    /// A copy of the agent runs on a host that cannot reach the server.
    Copied,
    /// An operator has removed the agent's vote.
    Quarantined,
    /// The agent is of release 0.8.0.
    PreviousRelease,
    /// The agent is in the server's own network.
    Inside,
    /// The host's clock is a year ahead, so it rejects the server's certificate as expired.
    WrongClock,
}

/// Why a stopped server cannot be reached, if it does not refuse connections.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Breakage {
    /// The name does not exist any more.
    NameGone,
    /// The name has lost its A record, and keeps its AAAA record.
    Ipv4Gone,
    /// The certificate has expired.
    CertificateExpired,
    /// The server is a Kubernetes Service without endpoints, for which `connect` returns `EPERM`.
    NoEndpoints,
    /// The server's site has lost its uplink.
    SiteCutOff,
}

/// What a probe met that its outcome does not show.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Circumstance {
    /// The process did not run for most of the probe.
    Frozen,
    /// The kernel has no route, although it still has one to the address that last responded.
    NameChanged,
    /// The kernel has lost the route to the address that last responded.
    RouteLost,
    /// The kernel has no route in the server's address family.
    NoFamily,
    /// The kernel rejected the connection.
    Denied,
}

/// One agent's host at one moment.
#[derive(Debug, Clone, Copy, Default)]
pub(crate) struct Host {
    pub(crate) trouble: Option<Trouble>,
    /// Since when the host has been cut off together with the server.
    pub(crate) cut_off_since: Option<Ms>,
}

/// Replaces a result with a failure to connect.
fn fail(seen: &mut ProbeResult, phase: Phase, reason: Reason) {
    seen.outcome = Outcome::of_failure(Failure {
        step: Step::Initialize,
        phase,
        reason,
    });
    seen.took = if reason.is_timeout() {
        PROBE_TIMEOUT
    } else {
        1
    };
    seen.tool = None;
    seen.retry_after = None;
}

impl Host {
    pub(crate) fn has(&self, trouble: Trouble) -> bool {
        self.trouble == Some(trouble)
    }

    /// Returns the behaviour of a server that this host sees.
    pub(crate) fn sees(&self, target: Target, breakage: Option<Breakage>) -> Target {
        let is_spared = breakage == Some(Breakage::Ipv4Gone) && self.has(Trouble::DualStack)
            || breakage == Some(Breakage::SiteCutOff) && self.has(Trouble::Inside);
        let target = if is_spared { Target::Healthy } else { target };

        if self.has(Trouble::Blocked) && target != Target::Stopped {
            Target::LockedOut(403)
        } else {
            target
        }
    }

    /// Changes a probe's result as this host does. `roll` is a random percentage.
    #[expect(
        clippy::wildcard_enum_match_arm,
        reason = "the others leave probes alone"
    )]
    pub(crate) fn disturb(
        &self,
        seen: &mut ProbeResult,
        breakage: Option<Breakage>,
        roll: u8,
    ) -> Option<Circumstance> {
        let is_refused = seen.outcome.reason() == Some(Reason::TcpRefused);
        let circumstance = match breakage {
            Some(breakage) if is_refused => break_connection(seen, breakage),
            Some(_) | None => None,
        };
        let Some(trouble) = self.trouble else {
            return circumstance;
        };

        let is_resolved = seen.outcome.reason() != Some(Reason::DnsNxdomain);
        let is_sent = is_resolved && circumstance.is_none();
        let (phase, reason, circumstance) = match trouble {
            Trouble::Offline | Trouble::DeadResolver => (Phase::Dns, Reason::DnsTimeout, None),
            Trouble::SlowResolver if roll < 25 => (Phase::Dns, Reason::DnsTimeout, None),
            Trouble::DeadProxy => (Phase::Connect, Reason::ProxyFailed, None),
            Trouble::Swapping if is_sent && roll < 10 => {
                let frozen = Some(Circumstance::Frozen);
                (Phase::Wait, Reason::HttpTimeoutHeaders, frozen)
            }
            Trouble::Overloaded if is_sent && roll < 40 => (Phase::Tls, Reason::TlsTimeout, None),
            Trouble::Lossy if is_sent && roll < 3 => (Phase::Connect, Reason::TcpTimeout, None),
            Trouble::Firewall if is_sent => (Phase::Connect, Reason::TcpTimeout, None),
            Trouble::NeverHadIpv4 | Trouble::LostIpv4 if is_resolved => {
                let no_family = Some(Circumstance::NoFamily);
                (Phase::Connect, Reason::TcpUnreachable, no_family)
            }
            Trouble::LostVpn if is_resolved => {
                let lost = Some(Circumstance::RouteLost);
                (Phase::Connect, Reason::TcpUnreachable, lost)
            }
            _ => return circumstance,
        };
        fail(seen, phase, reason);
        circumstance
    }

    /// Fails a probe that gets as far as the certificate, if this host's clock is wrong. Returns whether
    /// the coordinator blames that clock. The server's `Date` header agrees with the coordinator.
    pub(crate) fn misread_certificate(&self, seen: &mut ProbeResult) -> bool {
        const DAY: i64 = 86_400;
        let reason = seen.outcome.reason();
        let is_expired = reason == Some(Reason::TlsCertExpired);
        let gets_certificate = is_expired || reason.map(Reason::class) != Some(Class::Network);
        if !self.has(Trouble::WrongClock) || !gets_certificate {
            return false;
        }

        fail(seen, Phase::Tls, Reason::TlsCertExpired);
        let now = (seen.began / SECOND).cast_signed();
        let not_after = if is_expired { now - 1 } else { now + 60 * DAY };
        let facts = ClockFacts {
            validity: not_after - 90 * DAY..=not_after,
            coordinator_time: now,
            server_time: Some(now),
            has_agreeing_agent: false,
        };
        facts.blame_agent()
    }

    /// Returns the facts that the agent reports. The previous release reports none, and excuses the
    /// failure itself.
    pub(crate) fn report(
        &self,
        seen: &mut ProbeResult,
        circumstance: Option<Circumstance>,
        is_connected: bool,
    ) -> HostFacts {
        let basic = HostFacts {
            is_over_tls: seen.outcome.reason().map(Reason::class) != Some(Class::Network),
            canaries: Canaries::Unreported,
            ..HostFacts::default()
        };
        if self.has(Trouble::PreviousRelease) {
            if circumstance.is_some() {
                seen.outcome = agents::INCONCLUSIVE;
            }
            return basic;
        }

        let is_frozen = circumstance == Some(Circumstance::Frozen);
        let is_lookup = seen.outcome.reason() == Some(Reason::DnsTimeout);
        let durations = Durations {
            total: seen.took,
            stalls: if is_frozen { seen.took - SECOND } else { 0 },
            lookups: if is_lookup { seen.took } else { 0 },
        };
        let unsent = circumstance.and_then(|circumstance| match circumstance {
            Circumstance::Frozen => None,
            Circumstance::NameChanged | Circumstance::Denied => Some(PreviousRoute::Intact),
            Circumstance::RouteLost => Some(PreviousRoute::Lost),
            Circumstance::NoFamily if self.has(Trouble::LostIpv4) => {
                Some(PreviousRoute::FamilyLost)
            }
            Circumstance::NoFamily => Some(PreviousRoute::Never),
        });
        HostFacts {
            durations: Some(durations),
            canary_lookup: self.has(Trouble::SlowResolver).then_some(DELAY),
            unsent,
            canaries: self.canaries(is_connected, seen.began),
            ..basic
        }
    }

    /// Returns the result of the latest periodic self-test.
    fn canaries(&self, is_connected: bool, now: Ms) -> Canaries {
        let (connected, disconnected) = SELF_TEST_INTERVALS;
        let began = now
            - now
                % if is_connected {
                    connected
                } else {
                    disconnected
                };
        let test = self.self_test(1, began);
        if test.asked == 0 {
            Canaries::Absent
        } else if test.answered == 0 {
            Canaries::Failed
        } else if is_connected {
            Canaries::Unreported
        } else {
            Canaries::Passed(began)
        }
    }

    /// Returns the self-test that starts at a time.
    pub(crate) fn self_test(&self, agents: usize, at: Ms) -> SelfTest {
        let peers = agents as u32 - 1;
        match self.trouble {
            _ if self.cut_off_since.is_some_and(|since| since <= at) => FAILED,
            Some(Trouble::Offline | Trouble::CanariesBlocked) => FAILED,
            Some(Trouble::DeadResolver | Trouble::DeadProxy) => FAILED,
            Some(Trouble::NoCanaries) => SelfTest {
                peers,
                peers_ok: peers,
                ..SelfTest::default()
            },
            Some(Trouble::Swapping) => SelfTest {
                lag: DELAY,
                ..PASSED
            },
            Some(Trouble::Overloaded) => SelfTest {
                lag: 5 * SECOND,
                ..SelfTest::default()
            },
            _ => PASSED,
        }
    }
}

fn break_connection(seen: &mut ProbeResult, breakage: Breakage) -> Option<Circumstance> {
    let (phase, reason, circumstance) = match breakage {
        Breakage::NameGone => (Phase::Dns, Reason::DnsNxdomain, None),
        Breakage::CertificateExpired => (Phase::Tls, Reason::TlsCertExpired, None),
        Breakage::SiteCutOff => (Phase::Connect, Reason::TcpTimeout, None),
        Breakage::Ipv4Gone => (
            Phase::Dns,
            Reason::DnsNoData,
            Some(Circumstance::NameChanged),
        ),
        Breakage::NoEndpoints => (
            Phase::Connect,
            Reason::TcpUnreachable,
            Some(Circumstance::Denied),
        ),
    };
    fail(seen, phase, reason);
    circumstance
}

/// Returns the result of a copy of an agent that cannot reach the server.
pub(crate) fn probe_of_copy(ask: Option<&verdict::Ask>, now: Ms) -> ProbeResult {
    let mut seen = agents::probe(Target::Healthy, 0, ask, 0, now);
    fail(&mut seen, Phase::Connect, Reason::TcpTimeout);
    seen
}
