//! Reads a probe whose agent has not decided whether the protocol eras really differ.

use model::{CheckId, Outcome};

/// Returns the outcome that the probe has if the difference is a fault.
pub(crate) fn with_era_fault(outcome: &Outcome) -> Outcome {
    let mut checks = match outcome {
        Outcome::Ok => Vec::new(),
        Outcome::Degraded { checks } => checks.clone(),
        Outcome::Failed(_) | Outcome::Inconclusive { .. } => return outcome.clone(),
    };
    if !checks.contains(&CheckId::EraAnswered) {
        checks.push(CheckId::EraAnswered);
    }
    Outcome::Degraded { checks }
}
