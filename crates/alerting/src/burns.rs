//! Collects the burn-rate alerts of SLOs.

use api_types::slos::BurnAlert;
use slo::{Alerts, Objective, Series};
use verdict::Ms;

/// A burn-rate alert of one SLO.
#[derive(Debug, Clone, PartialEq)]
pub(crate) struct SloAlert {
    /// Name of the SLO.
    pub(crate) slo: String,
    /// The selected monitors that cause the burn, in name order. Never empty.
    pub(crate) monitors: Vec<String>,
    /// A sentence with the burn rates and the remaining budget.
    pub(crate) summary: String,
    pub(crate) alert: BurnAlert,
}

/// The alerts of all SLOs.
#[derive(Debug, Clone, Default)]
pub struct SloAlerts {
    /// In the order of the SLOs' names.
    pub(crate) firing: Vec<SloAlert>,
    /// The monitors that no longer cause their alert but have not been seen to recover, and whether
    /// that alert is critical.
    pub(crate) unrecovered: Vec<(String, bool)>,
}

impl SloAlerts {
    /// Evaluates the `alerts` of one SLO, adds them and returns them.
    pub fn evaluate(
        &mut self,
        name: &str,
        objective: Objective,
        series: &Series,
        monitors: &[String],
        alerts: &mut Alerts,
        now: Ms,
    ) -> Vec<BurnAlert> {
        let found = alerts.evaluate(objective, series, monitors, now / 1000);
        let open = alerts.open();
        let burns = found.burns.iter().filter(|it| !it.monitors.is_empty());
        self.firing.extend(burns.map(|burn| SloAlert {
            slo: name.to_owned(),
            monitors: burn.monitors.clone(),
            summary: summary(
                name,
                objective.percent,
                objective.window(series, now / 1000).budget_remaining,
                &burn.alert,
            ),
            alert: burn.alert.clone(),
        }));
        for monitor in found.unrecovered {
            let is_critical = open.get(&monitor) == Some(&true);
            self.unrecovered.push((monitor, is_critical));
        }
        found.burns.into_iter().map(|burn| burn.alert).collect()
    }
}

/// `remaining` is the share of the budget that is left.
pub(crate) fn summary(
    name: &str,
    percent: f64,
    remaining: Option<f64>,
    alert: &BurnAlert,
) -> String {
    let budget = match remaining {
        Some(left) if left > 0.0 => format!("{:.0}% of the budget is left", left * 100.0),
        Some(_) | None => "The budget is spent".to_owned(),
    };
    let caveat = if alert.single_witness {
        " Only one independent agent saw the errors, so its own network may be the cause."
    } else {
        ""
    };
    format!(
        "SLO {name} ({percent}%) is spending its error budget {:.1} times as fast as allowed over {}, and \
         {:.1} times over {}. {budget}.{caveat}",
        alert.long_rate, alert.long_window, alert.short_rate, alert.short_window,
    )
}
