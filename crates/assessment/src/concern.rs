//! The kinds of problem that a monitor can have at the same time, each with its own incident.

use api_types::incidents::IncidentKind;
use model::internal::WIDGET_BROKEN;
use verdict::internal::Symptom;

use crate::state::{address_symptom, is_path};

/// What a problem of a monitor is about. It refines [`IncidentKind`], which cannot gain variants.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Concern {
    /// The verdict of its probes.
    Verdict,
    /// A finding about its paths or addresses.
    Network(Symptom),
    /// A broken widget.
    Widgets,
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
        [Self::Widgets, Self::Anomaly].into_iter().chain(network)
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
        } else if let Some(symptom) = address_symptom(reason) {
            Self::Network(symptom)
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
            Self::Verdict | Self::Network(_) | Self::Widgets => IncidentKind::Availability,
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
            Self::Widgets => Some("widgets"),
            Self::Anomaly => Some("anomaly"),
            Self::Verdict
            | Self::Contract
            | Self::Expiry
            | Self::Slo
            | Self::Gap
            | Self::Manual => None,
        }
    }

    /// Returns whether failed probes are evidence about it.
    #[must_use]
    pub const fn is_probed(self) -> bool {
        match self {
            Self::Verdict | Self::Network(_) => true,
            Self::Widgets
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
