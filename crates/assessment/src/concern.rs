//! The kinds of problem that a monitor can have at the same time, each with its own incident.

use api_types::incidents::IncidentKind;
use model::monitor::WarningKind;
use model::{ERROR_RESULT, WIDGET_BROKEN};
use verdict::Symptom;

use crate::place::uplink_agent;
use crate::state::{address_symptom, is_path};

/// What a problem of a monitor is about. It refines [`IncidentKind`], whose values are part of the API and
/// of routes.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Concern {
    /// The verdict of its probes.
    Verdict,
    /// A finding about its paths or addresses.
    Network(Symptom),
    /// The network of one of its agents, which is slow or lossy for most monitors.
    AgentNetwork,
    /// A broken widget.
    Widgets,
    /// A tool's result that is plainly an error.
    ErrorResults,
    /// A change of its tools.
    Contract,
    /// A certificate or credential that expires.
    Expiry,
    /// An error budget that burns too fast.
    Slo,
    /// A lack of usable evidence.
    Gap,
    /// A fault of the mesh that prevents a verdict.
    Anomaly,
    /// Whatever a user has reported.
    Manual,
}

impl Concern {
    /// Returns the concerns that have a [prefix](Self::prefix).
    pub fn prefixed() -> impl Iterator<Item = Self> {
        let network = Symptom::ALL.map(Self::Network);
        [
            Self::AgentNetwork,
            Self::Widgets,
            Self::ErrorResults,
            Self::Anomaly,
        ]
        .into_iter()
        .chain(network)
    }

    /// Returns the concern of `kind` that has no prefix.
    #[must_use]
    pub const fn plain(kind: IncidentKind) -> Self {
        match kind {
            IncidentKind::Availability => Self::Verdict,
            IncidentKind::Contract => Self::Contract,
            IncidentKind::Expiry => Self::Expiry,
            IncidentKind::Slo => Self::Slo,
            IncidentKind::Mesh => Self::Gap,
            IncidentKind::Manual => Self::Manual,
        }
    }

    /// Infers the concern from the fields of an incident or a member in the API. Those do not
    /// distinguish the kinds of slow path, and every fault of the mesh counts as a gap.
    #[must_use]
    pub fn of(kind: IncidentKind, reason: Option<&str>, scope: Option<&str>) -> Self {
        if kind != IncidentKind::Availability {
            Self::plain(kind)
        } else if reason == Some(WIDGET_BROKEN) {
            Self::Widgets
        } else if reason == Some(ERROR_RESULT) {
            Self::ErrorResults
        } else if let Some(symptom) = address_symptom(reason) {
            Self::Network(symptom)
        } else if uplink_agent(scope).is_some() {
            Self::AgentNetwork
        } else if !is_path(reason, scope) {
            Self::Verdict
        } else if reason == Some(Symptom::Loss.reason()) {
            Self::Network(Symptom::Loss)
        } else {
            Self::Network(Symptom::SlowNetwork)
        }
    }

    /// Returns the kind by which its incidents are routed.
    #[must_use]
    pub const fn kind(self) -> IncidentKind {
        match self {
            Self::Verdict
            | Self::Network(_)
            | Self::AgentNetwork
            | Self::Widgets
            | Self::ErrorResults => IncidentKind::Availability,
            Self::Contract => IncidentKind::Contract,
            Self::Expiry => IncidentKind::Expiry,
            Self::Slo => IncidentKind::Slo,
            Self::Gap | Self::Anomaly => IncidentKind::Mesh,
            Self::Manual => IncidentKind::Manual,
        }
    }

    /// Returns the word that distinguishes it from the other concerns of its kind. Rows store it.
    #[must_use]
    pub const fn prefix(self) -> Option<&'static str> {
        match self {
            Self::Network(symptom) => Some(symptom.as_str()),
            Self::AgentNetwork => Some("uplink"),
            Self::Widgets => Some("widgets"),
            Self::ErrorResults => Some("results"),
            Self::Anomaly => Some("anomaly"),
            Self::Verdict
            | Self::Contract
            | Self::Expiry
            | Self::Slo
            | Self::Gap
            | Self::Manual => None,
        }
    }

    /// Returns the entry of `ignore_warnings` that turns its warning off. That of a verdict, an agent's network
    /// or an expiry depends on the problem, and the others cannot be ignored.
    #[must_use]
    pub const fn warning_kind(self) -> Option<WarningKind> {
        Some(match self {
            Self::Network(Symptom::Loss) => WarningKind::PacketLoss,
            Self::Network(Symptom::SlowNetwork | Symptom::OverLimit) => WarningKind::SlowPath,
            Self::Network(Symptom::SlowServer) => WarningKind::SlowServer,
            Self::Network(Symptom::BadAddress | Symptom::PrivateAddress) => WarningKind::Addresses,
            Self::Network(Symptom::Ipv4Broken | Symptom::NoIpv4) => WarningKind::Ipv4,
            Self::Network(Symptom::Ipv6Broken) => WarningKind::Ipv6,
            Self::Widgets => WarningKind::Widgets,
            Self::ErrorResults => WarningKind::ErrorResults,
            Self::Contract => WarningKind::ToolChanges,
            Self::Verdict
            | Self::AgentNetwork
            | Self::Expiry
            | Self::Slo
            | Self::Gap
            | Self::Anomaly
            | Self::Manual => {
                return None;
            }
        })
    }

    /// Returns whether network findings cause it.
    #[must_use]
    pub const fn is_network(self) -> bool {
        matches!(self, Self::Network(_) | Self::AgentNetwork)
    }

    /// Returns whether failed probes are evidence about it.
    #[must_use]
    pub const fn is_probed(self) -> bool {
        match self {
            Self::Verdict | Self::Network(_) | Self::AgentNetwork => true,
            Self::Widgets
            | Self::ErrorResults
            | Self::Contract
            | Self::Expiry
            | Self::Slo
            | Self::Gap
            | Self::Anomaly
            | Self::Manual => false,
        }
    }

    /// Returns whether its incident stands for the monitor's downtime. An outage during any other
    /// problem has its own incident.
    #[must_use]
    pub const fn is_downtime(self) -> bool {
        matches!(self, Self::Verdict)
    }
}
