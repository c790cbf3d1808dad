//! Selects the burn-rate alert of each SLO that opens an incident.

use api_types::slos::BurnAlert;
use slo::Objective;
use verdict::Ms;

use super::{MAX_LISTED_MONITORS, Slos, Tracked, definition};

/// An alert's condition must hold for this long. The first failures of an outage meet it too, until
/// the outage is declared.
const PENDING_MS: Ms = 15_000;
/// An alert names the monitors that had a bad probe within the longest of the short windows.
const RECENT_MS: Ms = 6 * 3_600_000;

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

impl Slos {
    /// Returns the most severe alert of each SLO that has one, in name order.
    pub(crate) fn alerts(&self) -> Vec<SloAlert> {
        self.alerts.lock().clone()
    }

    /// Updates the alerts from the current counts.
    pub(super) fn evaluate_alerts(&self, now: Ms) {
        let definitions = definition::all(&self.sources.resources);
        let mut alerts = Vec::new();
        for (name, slo) in &mut self.state.lock().slos {
            let Some(objective) = definitions.get(name).map(|it| it.objective) else {
                continue;
            };
            slo.alerts = slo::firing(objective, &slo.series, now / 1000);
            // A backfill starts with the newest hour, so until it ends a long window may hold only
            // the last few minutes.
            if slo.alerts.is_empty() || slo.monitors.is_empty() || slo.head.backfill.is_some() {
                slo.burning_since = None;
                slo.alerts.clear();
            } else if now.abs_diff(*slo.burning_since.get_or_insert(now)) < PENDING_MS {
                slo.alerts.clear();
            }
            alerts.extend(slo.alerts.first().map(|alert| SloAlert {
                slo: name.clone(),
                monitors: failing_monitors(slo, now),
                summary: summary(name, objective, slo, alert, now),
                alert: alert.clone(),
            }));
        }
        *self.alerts.lock() = alerts;
    }
}

/// Returns the selected monitors with recent bad probes, or any selected ones if there are none.
fn failing_monitors(slo: &Tracked, now: Ms) -> Vec<String> {
    let bad = slo.head.bad_monitors.iter();
    let recent = bad.filter(|(monitor, at)| **at + RECENT_MS >= now && slo.selects(monitor));
    let monitors: Vec<String> = recent.map(|(monitor, _)| monitor.clone()).collect();
    if monitors.is_empty() {
        let selected = slo.monitors.iter().take(MAX_LISTED_MONITORS);
        return selected.cloned().collect();
    }
    monitors
}

fn summary(name: &str, objective: Objective, slo: &Tracked, alert: &BurnAlert, now: Ms) -> String {
    let figures = objective.window(&slo.series, now / 1000);
    let budget = match figures.budget_remaining {
        Some(left) if left > 0.0 => format!("{:.0}% of the budget is left", left * 100.0),
        Some(_) | None => "The budget is spent".to_owned(),
    };
    let caveat = if alert.single_witness {
        " Only one independent witness saw the errors, so its own network may be the cause."
    } else {
        ""
    };
    format!(
        "SLO {name} ({}%) is spending its error budget {:.1} times as fast as allowed over {}, and \
         {:.1} times over {}. {budget}.{caveat}",
        objective.percent, alert.long_rate, alert.long_window, alert.short_rate, alert.short_window,
    )
}
