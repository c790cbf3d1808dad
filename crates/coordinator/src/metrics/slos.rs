//! Metrics for the objectives, error budgets and burn rates of SLOs.

use std::collections::BTreeMap;

use api_types::slos::SloStatus;

use super::MetricsDetail::Minimal;
use super::Result;
use super::page::Page;
use super::sink::{Family, Kind, Sink};
use crate::slos::Slos;

const OBJECTIVE: Family = Family {
    level: Minimal,
    kind: Kind::Gauge,
    name: "parallax_monitor_slo_objective_ratio",
    help: "Highest objective of the SLOs that select the monitor. Absent if none does.",
};

/// The name and help of a gauge, and the function that returns its value.
type Gauge = (&'static str, &'static str, fn(&SloStatus) -> Option<f64>);

const GAUGES: [Gauge; 3] = [
    (
        "parallax_slo_objective_ratio",
        "Share of probes that the SLO requires to be good.",
        |slo| Some(ratio(slo.objective)),
    ),
    (
        "parallax_slo_indicator_ratio",
        "Share of good probes in the SLO's window. Absent if no probe was counted.",
        |slo| slo.figures.indicator.map(ratio),
    ),
    (
        "parallax_slo_error_budget_remaining_ratio",
        "Share of the SLO's error budget that is left. Negative if it is overspent, and absent if no probe was counted.",
        |slo| slo.figures.budget_remaining,
    ),
];

/// Converts a percentage without rounding noise, so that 99.9 becomes 0.999.
fn ratio(percent: f64) -> f64 {
    (percent * 1e9).round() / 1e11
}

/// The values for one scrape.
#[derive(Debug, Default)]
pub(super) struct Values {
    slos: Vec<SloStatus>,
}

impl Values {
    pub(super) fn of(service: &Slos) -> Self {
        Self {
            slos: service.statuses().into_iter().map(|it| it.status).collect(),
        }
    }

    /// Returns values with which every metric appears, for the reference page.
    #[cfg(any(test, feature = "simulation"))]
    pub(super) fn example() -> Self {
        let mut slo = SloStatus {
            name: "docs".to_owned(),
            objective: 99.9,
            ..SloStatus::default()
        };
        slo.figures.indicator = Some(99.96);
        slo.figures.budget_remaining = Some(0.6);
        slo.burn_rates.push(api_types::slos::BurnRate {
            window: "1h".to_owned(),
            rate: Some(0.4),
        });
        Self { slos: vec![slo] }
    }

    pub(super) fn encode(&self, out: &mut dyn Sink) -> Result {
        for (name, help, value) in GAUGES {
            out.family(Kind::Gauge, name, help)?;
            for slo in &self.slos {
                if let Some(value) = value(slo) {
                    let labels = [("slo", slo.name.as_str())];
                    out.float(&labels, value)?;
                }
            }
        }
        let name = "parallax_slo_burn_rate";
        let help = "Share of bad probes in the window, divided by the share that the SLO allows. Absent if no probe was counted.";
        out.family(Kind::Gauge, name, help)?;
        for slo in &self.slos {
            for burn in &slo.burn_rates {
                if let Some(rate) = burn.rate {
                    let labels = [("slo", slo.name.as_str()), ("window", burn.window.as_str())];
                    out.float(&labels, rate)?;
                }
            }
        }
        Ok(())
    }
}

impl Page<'_> {
    pub(super) fn objectives(&self, out: &mut dyn Sink, all: &BTreeMap<String, f64>) -> Result {
        out.begin(&OBJECTIVE)?;
        let mut all = all.iter();
        all.try_for_each(|(monitor, percent)| out.float(&[("monitor", monitor)], ratio(*percent)))
    }
}
