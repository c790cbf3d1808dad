//! Decides which results a fault of an agent excuses. Agents only report the facts.
//!
//! An *excuse* is a fault on the agent's side. It covers only the errors that it can cause, so the
//! server's own response is evidence from any agent that is not quarantined. An excused result is no
//! vote, and counts in no SLO or gate.
//!
//! Some faults show in the probe's own [`HostFacts`], and others in the self-test that follows it.

mod clock;
mod facts;
#[cfg(test)]
mod tests;

use model::verdict::Fault;
use model::{CheckId, Class, Outcome, Reason};

use crate::agent_set::AgentSet;
use crate::stages::evidence::Ballots;
use crate::{Attested, Ms};
pub use clock::{ClockFacts, clocks_agree};
pub use facts::{Canaries, Durations, HostFacts, PreviousRoute};

/// A resolver that takes this long for the canaries' names can also lose a query.
const SLOW_LOOKUP: Ms = 1800;

/// A fault on an agent's side that explains a result.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Excuse {
    /// The agent cannot reach its canaries.
    CutOff,
    /// The agent starts its probes late, and cannot show that it ran during this one.
    Lag,
    /// The process did not run for most of the probe.
    Stall,
    /// The canaries' names resolve slowly too.
    SlowResolver,
    /// The host has never reached the server, or has lost a whole address family.
    NoRoute,
    /// The host has lost its route to the server. That can be the server's fault too, so it is urgent.
    LostRoute,
    /// The process shares its identity with another, and has never reached the server.
    Copy,
    /// The host's clock is outside the dates of a certificate that is valid.
    Clock,
}

/// Returns whether the other side said nothing, or closed the connection, as it does with a slow client.
fn is_silence(reason: Reason, host: &HostFacts) -> bool {
    reason.is_timeout()
        || matches!(
            reason,
            Reason::TcpReset | Reason::HttpConnClosed | Reason::McpSseNoResponse
        )
        || is_issuer_unreached(reason, host)
}

/// The reason for an authorization server does not say which phase failed.
fn is_issuer_unreached(reason: Reason, host: &HostFacts) -> bool {
    reason == Reason::AuthServerDown && !host.has_http_status
}

fn is_response(reason: Reason, host: &HostFacts) -> bool {
    reason.class() != Class::Network && !is_silence(reason, host)
}

impl Excuse {
    /// Every excuse.
    pub const ALL: [Self; 8] = [
        Self::Clock,
        Self::Copy,
        Self::NoRoute,
        Self::LostRoute,
        Self::Stall,
        Self::SlowResolver,
        Self::CutOff,
        Self::Lag,
    ];

    /// Returns the excuse that a probe's own facts give its failure.
    #[must_use]
    pub fn of_probe(reason: Reason, host: &HostFacts) -> Option<Self> {
        Self::shown_by(host).find(|excuse| excuse.can_cause(reason, host))
    }

    /// Returns the faults that a probe's facts show.
    pub(crate) fn shown_by(host: &HostFacts) -> impl Iterator<Item = Self> {
        Self::ALL.into_iter().filter(move |excuse| match excuse {
            Self::Clock => host.has_wrong_clock,
            Self::Copy => host.is_unproven_copy,
            Self::NoRoute => matches!(
                host.unsent,
                Some(PreviousRoute::Never | PreviousRoute::FamilyLost)
            ),
            Self::LostRoute => host.unsent == Some(PreviousRoute::Lost),
            Self::Stall => host.fills_most(|durations| durations.stalls),
            Self::SlowResolver => host.canary_lookup >= Some(SLOW_LOOKUP),
            Self::CutOff | Self::Lag => false,
        })
    }

    /// Returns whether the fault spoils single probes, so that the next may work. It then takes
    /// nothing from the agent's earlier results.
    pub(crate) const fn is_sporadic(self) -> bool {
        match self {
            Self::Stall | Self::Lag | Self::SlowResolver | Self::Copy => true,
            Self::CutOff | Self::NoRoute | Self::LostRoute | Self::Clock => false,
        }
    }

    fn can_cause(self, reason: Reason, host: &HostFacts) -> bool {
        match self {
            Self::Clock => matches!(reason, Reason::TlsCertExpired | Reason::TlsCertNotYetValid),
            Self::Stall | Self::Lag => is_silence(reason, host),
            Self::NoRoute | Self::LostRoute | Self::Copy => !is_response(reason, host),
            // A slow lookup can also leave too little time for a later phase.
            Self::SlowResolver => {
                matches!(reason, Reason::DnsTimeout | Reason::DnsServfail)
                    || is_issuer_unreached(reason, host)
                    || reason.is_timeout() && host.fills_most(|durations| durations.lookups)
            }
            // A captive portal can answer plain HTTP, but it calls no tools.
            Self::CutOff => {
                !is_response(reason, host) || !host.is_over_tls && reason.class() != Class::Tool
            }
        }
    }

    /// Returns whether a check can fail because of this fault, although the server has responded.
    const fn can_violate(self, check: CheckId) -> bool {
        match self {
            // Many checks need further connections, some of them to other hosts.
            Self::CutOff => !matches!(check, CheckId::ContractBaseline | CheckId::NetCertExpiry),
            Self::Lag => matches!(
                check,
                CheckId::PerfTotal | CheckId::PerfStep | CheckId::PerfTtfb
            ),
            // The agent subtracts stalls and slow lookups before it applies a limit.
            Self::Stall
            | Self::SlowResolver
            | Self::NoRoute
            | Self::LostRoute
            | Self::Copy
            | Self::Clock => false,
        }
    }

    /// Returns the excuse that an agent's fault is. Silence and quarantine remove the whole vote instead.
    pub(crate) const fn of_fault(fault: Fault) -> Option<Self> {
        match fault {
            Fault::SelfTest => Some(Self::CutOff),
            Fault::Lag => Some(Self::Lag),
            Fault::Silent | Fault::Quarantined | Fault::Minority => None,
        }
    }
}

/// Returns whether none of an agent's results count while it has this fault.
#[must_use]
pub const fn removes_vote(fault: Fault) -> bool {
    matches!(fault, Fault::Silent | Fault::Quarantined)
}

/// Returns whether an agent's fault explains the failed checks of a probe that got its responses.
pub(crate) fn excuses_checks(fault: Option<Fault>, outcome: &Outcome) -> bool {
    let Some(excuse) = fault.and_then(Excuse::of_fault) else {
        return false;
    };
    match outcome {
        Outcome::Degraded { checks } => checks.iter().any(|check| excuse.can_violate(*check)),
        // The outcome does not say which check.
        Outcome::Failed(failure) => failure.reason == Reason::CheckViolated,
        Outcome::Ok | Outcome::Inconclusive { .. } => false,
    }
}

/// Returns those of the `cut_off` agents whose latest result does not count.
///
/// Such an agent may be cut off together with the server, so its success does not outweigh the failure
/// of any of the `others`.
pub(crate) fn without_vote(cut_off: AgentSet, others: AgentSet, ballots: &Ballots) -> AgentSet {
    let has_failed = |index| {
        ballots
            .votes(index)
            .iter()
            .any(|vote| vote.observation.is_fail())
    };
    let failing = ballots.set_of(has_failed);
    let unusable =
        ballots.set_of(|index| ballots[index].is_abstaining || !ballots[index].has_reported);
    let outweighed = if (failing & others).is_subset(unusable) {
        AgentSet::NONE
    } else {
        !failing
    };
    cut_off & (unusable | outweighed)
}

/// What a self-test shows about its agent.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Examination {
    /// Whether the agent's network works.
    pub(crate) network: Attested,
    pub(crate) is_lagging: bool,
    /// Whether enough canaries responded in time to attest a failure by themselves.
    pub(crate) reaches_canaries: bool,
}

impl From<Attested> for Examination {
    fn from(attested: Attested) -> Self {
        let is_lagging = attested == Attested::Bad(Fault::Lag);
        Self {
            network: if is_lagging { Attested::Weak } else { attested },
            is_lagging,
            reaches_canaries: attested == Attested::Full,
        }
    }
}

impl From<Examination> for Attested {
    /// A failing network goes first, because it excuses more.
    fn from(examination: Examination) -> Self {
        match examination.network {
            Self::Full | Self::Weak if examination.is_lagging => Self::Bad(Fault::Lag),
            network @ (Self::Full | Self::Weak | Self::Bad(_)) => network,
        }
    }
}

impl Examination {
    /// Returns the excuse that the self-test gives the failure before it.
    #[must_use]
    pub fn excuse(self, reason: Reason, host: &HostFacts) -> Option<Excuse> {
        if reason == Reason::CheckViolated {
            // The failure does not say which check, so it may be a time limit.
            return Excuse::of_fault(self.fault()?);
        }

        // An agent that measures its stalls, and completes its canaries' handshakes in time, was running.
        let was_running = host.durations.is_some() && self.reaches_canaries;
        let excuse = match self.network {
            Attested::Bad(_) => Excuse::CutOff,
            Attested::Full | Attested::Weak if self.is_lagging && !was_running => Excuse::Lag,
            Attested::Full | Attested::Weak => return None,
        };
        excuse.can_cause(reason, host).then_some(excuse)
    }

    pub(crate) fn fault(self) -> Option<Fault> {
        match self.into() {
            Attested::Bad(fault) => Some(fault),
            Attested::Full | Attested::Weak => None,
        }
    }

    /// Returns whether a failure is certainly not one of the agent's network. The server's own response
    /// needs no self-test for that.
    #[must_use]
    pub fn attests_fully(self, reason: Reason, host: &HostFacts) -> bool {
        self.network == Attested::Full || !Excuse::CutOff.can_cause(reason, host)
    }
}
