//! Counts the probes of each SLO and evaluates its error budget.

/// Counts the probes of each SLO and evaluates its error budget.
#[derive(Debug, Default)]
pub(crate) struct Slos {}
