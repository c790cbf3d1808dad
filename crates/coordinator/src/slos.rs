//! Counts the probes of each SLO and evaluates its error budget.

use api_types::slos::BurnAlert;

/// The most severe burn-rate alert of one SLO.
#[derive(Debug, Clone, PartialEq)]
pub(crate) struct SloAlert {
    /// Name of the SLO.
    pub(crate) slo: String,
    /// The selected monitors that had bad probes most recently, in name order. Never empty.
    pub(crate) monitors: Vec<String>,
    /// A sentence with the burn rates and the remaining budget.
    pub(crate) summary: String,
    pub(crate) alert: BurnAlert,
}

/// Counts the probes of each SLO and evaluates its error budget.
#[derive(Debug, Default)]
pub(crate) struct Slos {
    alerts: parking_lot::Mutex<Vec<SloAlert>>,
}

impl Slos {
    /// Returns the most severe alert of each SLO that has one, in name order.
    pub(crate) fn alerts(&self) -> Vec<SloAlert> {
        self.alerts.lock().clone()
    }
}
