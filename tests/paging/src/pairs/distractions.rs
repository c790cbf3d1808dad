//! The second problems that can hide a fault.
//!
//! Most are listed by exhaustive matches over Parallax's own types, so that a new kind of fault or
//! warning does not compile until it has a row.

use std::collections::BTreeSet;

use alerting::Trouble as Warning;
use api_types::HostFault;
use model::verdict::{Fault, Verdict};
use verdict::Excuse;

use super::Order;
use crate::history::{Channel, Step, Target};
use crate::hosts::Trouble;
use crate::truth::Obstacle;
use crate::world::Act;

/// The span of a patient monitor, in seconds.
pub(super) const LONG_SPAN: u64 = 180;
/// How long the coordinator is cut off, and how long maintenance continues into the fault, in seconds.
pub(super) const INTERRUPTION: u64 = 150;
/// How long into the fault the other monitor keeps failing, in seconds.
pub(super) const NEIGHBOUR_OVERLAP: u64 = 240;
/// The other monitor of the same team.
const NEIGHBOUR: usize = 2;

/// What a person does about an alert.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Response {
    Nothing,
    Acknowledged,
    /// Only the pager knows of the acknowledgement.
    AcknowledgedAtPager,
    Snoozed,
}

/// Something that happens beside the fault.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Distraction {
    Agent(Trouble),
    Obstacle(Obstacle),
    /// A person responds to a warning about the monitor that stays open.
    Warning(Response),
    /// A person responds to an outage of the monitor, which then ends.
    EarlierOutage(Response),
    Edit,
    Deploy,
    /// Maintenance ends while the fault continues.
    Maintenance,
    LongSpan,
    /// Another monitor in the same domain fails after its deploy.
    SameDomain(Response),
    SameHost(Response),
    CoordinatorRestart,
    CoordinatorCutOff,
}

const fn for_fault(fault: Fault) -> &'static [Trouble] {
    match fault {
        Fault::Silent => &[Trouble::Stopped, Trouble::Disconnected],
        Fault::SelfTest => &[Trouble::Offline, Trouble::CanariesBlocked],
        Fault::Lag => &[Trouble::Swapping, Trouble::Overloaded],
        Fault::Minority => &[Trouble::Firewall],
        Fault::Quarantined => &[Trouble::Quarantined],
    }
}

const fn for_host_fault(fault: HostFault) -> &'static [Trouble] {
    match fault {
        HostFault::NoIpv4 => &[Trouble::NeverHadIpv4, Trouble::LostIpv4],
        // An agent lacks IPv6 unless it has this trouble.
        HostFault::NoIpv6 => &[Trouble::DualStack],
        HostFault::Stalls => &[Trouble::Swapping],
        HostFault::Copied => &[Trouble::Copied],
        HostFault::Clock => &[Trouble::WrongClock],
    }
}

const fn for_warning(warning: Warning) -> &'static [Trouble] {
    match warning {
        Warning::Silence => &[Trouble::Stopped],
        Warning::Loss => &[Trouble::Lossy],
        Warning::Dns => &[Trouble::SlowResolver, Trouble::DeadResolver],
        Warning::Canaries => &[Trouble::CanariesBlocked],
        Warning::Disk => &[Trouble::FailedDisk],
        Warning::Proxy => &[Trouble::DeadProxy],
        Warning::Route => &[Trouble::LostVpn],
        Warning::Stalls => &[Trouble::Swapping],
        Warning::Identity => &[Trouble::Copied],
        Warning::Clock => &[Trouble::WrongClock],
    }
}

const fn for_excuse(excuse: Excuse) -> &'static [Trouble] {
    match excuse {
        Excuse::CutOff => &[Trouble::Offline, Trouble::CanariesBlocked, Trouble::Inside],
        Excuse::Lag => &[Trouble::Overloaded],
        Excuse::Stall => &[Trouble::Swapping],
        Excuse::SlowResolver => &[Trouble::SlowResolver],
        Excuse::NoRoute => &[Trouble::NeverHadIpv4, Trouble::LostIpv4],
        Excuse::LostRoute => &[Trouble::LostVpn],
        Excuse::Copy => &[Trouble::Copied],
        Excuse::Clock => &[Trouble::WrongClock],
    }
}

/// Returns the distractions in which the monitor has or had this verdict.
const fn for_verdict(verdict: Verdict) -> &'static [Distraction] {
    use Distraction as D;
    use Response::{Acknowledged, Snoozed};
    match verdict {
        Verdict::Up => &[D::Edit, D::Deploy, D::LongSpan],
        Verdict::Degraded => &[
            D::Obstacle(Obstacle::Warning),
            D::Obstacle(Obstacle::IgnoredWarning),
            D::Obstacle(Obstacle::SlowCall),
            D::Warning(Acknowledged),
            D::Warning(Snoozed),
        ],
        Verdict::Regional | Verdict::Partial => &[D::Agent(Trouble::Blocked)],
        Verdict::Outage => &[D::EarlierOutage(Acknowledged), D::EarlierOutage(Snoozed)],
        Verdict::AuthWalled => &[
            D::Obstacle(Obstacle::EndedLogin),
            D::Obstacle(Obstacle::RejectedCredential),
        ],
        Verdict::RateLimited => &[
            D::Obstacle(Obstacle::CallQuota),
            D::Obstacle(Obstacle::RequestQuota),
        ],
        Verdict::Unknown => &[D::CoordinatorRestart, D::CoordinatorCutOff],
        Verdict::Maintenance => &[D::Maintenance],
    }
}

impl Response {
    fn act(self, channel: Channel) -> Option<Act> {
        let step = match self {
            Self::Nothing => return None,
            Self::Acknowledged => Step::Acknowledge(channel),
            Self::AcknowledgedAtPager => Step::AcknowledgeAtPager(channel),
            Self::Snoozed => Step::Snooze(channel, 3600),
        };
        Some(Act::Step(step))
    }
}

impl Distraction {
    pub(super) fn all() -> BTreeSet<Self> {
        let mut troubles = vec![Trouble::NoCanaries, Trouble::PreviousRelease];
        troubles.extend(Excuse::ALL.into_iter().flat_map(for_excuse));
        troubles.extend(Fault::ALL.iter().flat_map(|fault| for_fault(*fault)));
        troubles.extend(
            HostFault::ALL
                .iter()
                .flat_map(|fault| for_host_fault(*fault)),
        );
        troubles.extend(Warning::ALL.into_iter().flat_map(for_warning));

        let mut all = BTreeSet::from_iter(troubles.into_iter().map(Self::Agent));
        all.extend(
            Verdict::ALL
                .iter()
                .flat_map(|verdict| for_verdict(*verdict)),
        );
        for response in [
            Response::Nothing,
            Response::Acknowledged,
            Response::AcknowledgedAtPager,
        ] {
            all.extend([Self::SameDomain(response), Self::SameHost(response)]);
        }
        all
    }

    /// Returns the orders in which the distraction can begin.
    pub(super) const fn orders(self) -> &'static [Order] {
        match self {
            Self::Agent(
                Trouble::NeverHadIpv4
                | Trouble::DualStack
                | Trouble::NoCanaries
                | Trouble::PreviousRelease
                | Trouble::Inside,
            ) => &[Order::Always],
            // A person who responds during the fault responds to the fault.
            Self::Warning(_) | Self::EarlierOutage(_) | Self::LongSpan | Self::Maintenance => {
                &[Order::LongBefore, Order::JustBefore]
            }
            Self::Agent(_)
            | Self::Obstacle(_)
            | Self::Edit
            | Self::Deploy
            | Self::SameDomain(_)
            | Self::SameHost(_)
            | Self::CoordinatorRestart
            | Self::CoordinatorCutOff => &[Order::LongBefore, Order::JustBefore, Order::During],
        }
    }

    /// Returns the number of monitors that the story needs.
    pub(super) const fn monitors(self) -> usize {
        if matches!(self, Self::SameDomain(_) | Self::SameHost(_)) {
            NEIGHBOUR + 1
        } else {
            1
        }
    }

    /// Returns the acts of a distraction that begins at the second `at`, in a story whose fault begins
    /// at `fault_at`. It affects the first `agents`.
    pub(super) fn acts(self, agents: usize, at: u64, fault_at: u64) -> Vec<(u64, Act)> {
        let step = |at, step| (at, Act::Step(step));
        let respond = |at, response: Response, channel| Some((at, response.act(channel)?));
        match self {
            Self::Agent(trouble) => {
                Vec::from_iter((0..agents).map(|agent| (at, Act::Trouble(agent, trouble))))
            }
            Self::Obstacle(obstacle) => vec![(at, Act::Obstruct(obstacle))],
            Self::Warning(response) => {
                let mut acts = vec![(at - 180, Act::Obstruct(Obstacle::Warning))];
                acts.extend(respond(at, response, Channel::Chat));
                acts
            }
            // An acknowledgement ends after 2 healthy minutes.
            Self::EarlierOutage(response) => {
                let mut acts = vec![
                    step(at - 290, Step::Set(0, Target::Erroring)),
                    step(at - 200, Step::Set(0, Target::Healthy)),
                ];
                acts.extend(respond(at - 210, response, Channel::PagerA));
                acts
            }
            Self::Edit => vec![step(at, Step::Edit(0))],
            Self::Deploy => vec![step(at, Step::Deploy(0))],
            Self::Maintenance => vec![
                step(at, Step::Maintenance(0, true)),
                step(fault_at + INTERRUPTION, Step::Maintenance(0, false)),
            ],
            Self::LongSpan => vec![(at, Act::Span(LONG_SPAN))],
            Self::SameDomain(response) | Self::SameHost(response) => {
                // The person responds as soon as the neighbour has paged.
                let mut acts = vec![
                    step(at - 45, Step::Deploy(NEIGHBOUR)),
                    step(at - 40, Step::Set(NEIGHBOUR, Target::Erroring)),
                    step(
                        fault_at + NEIGHBOUR_OVERLAP,
                        Step::Set(NEIGHBOUR, Target::Healthy),
                    ),
                ];
                acts.extend(respond(at + 10, response, Channel::PagerA));
                acts.extend(matches!(self, Self::SameHost(_)).then_some((0, Act::ShareHost)));
                acts
            }
            Self::CoordinatorRestart => vec![step(at, Step::Restart(15))],
            Self::CoordinatorCutOff => {
                let cuts = (0..agents).map(|agent| step(at, Step::Disconnect(agent)));
                let returns = (0..agents).map(|agent| step(at + INTERRUPTION, Step::Return(agent)));
                cuts.chain(returns).collect()
            }
        }
    }
}
