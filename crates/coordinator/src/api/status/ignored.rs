//! Marks the parts of a status whose warnings the monitor ignores.

use api_types::network_findings::NetworkFinding;
use assessment::{Concern, Symptom};
use incident::Ignorable;
use model::monitor::WarningKind;
use model::verdict::Verdict;
use verdict::evaluator::CurrentVerdict;

use crate::state::AppState;

/// Returns whether an ignored warning is what degrades a monitor.
pub(super) fn is_ignored(state: &AppState, monitor: &str, current: &CurrentVerdict) -> bool {
    let ignored = state
        .scheduling
        .assignments
        .preferences
        .get(monitor)
        .ignore_warnings;
    if current.verdict != Verdict::Degraded || ignored.is_empty() {
        return false;
    }

    match Ignorable::of_degraded(current.reason.clone(), current.scope.clone()) {
        Some(Ignorable::DegradedTools) => {
            let row = state.monitors.status.summaries().get(monitor);
            ignored.contains(&WarningKind::ToolChanges)
                && row.is_some_and(|row| !row.summary.rejects_tools)
        }
        problem => problem
            .and_then(Ignorable::kind)
            .is_some_and(|kind| ignored.contains(&kind)),
    }
}

/// Marks the findings whose warning the monitor ignores. A critical one alerts regardless.
pub(in crate::api) fn mark_ignored(
    state: &AppState,
    monitor: &str,
    mut findings: Vec<NetworkFinding>,
) -> Vec<NetworkFinding> {
    let ignored = state
        .scheduling
        .assignments
        .preferences
        .get(monitor)
        .ignore_warnings;
    let is_critical = |symptom| {
        let network = state
            .monitors
            .status
            .summaries()
            .get(monitor)?
            .summary
            .network?;
        Some(network.findings.get(symptom)?.is_critical)
    };

    for finding in &mut findings {
        finding.ignored = Symptom::parse(&finding.symptom).is_some_and(|symptom| {
            let kind = Concern::Network(symptom).warning_kind();
            kind.is_some_and(|kind| ignored.contains(&kind)) && is_critical(symptom) != Some(true)
        });
    }
    findings
}
