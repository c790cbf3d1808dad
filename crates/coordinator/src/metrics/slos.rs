//! Metrics for the objectives, error budgets and burn rates of SLOs.

use std::collections::BTreeMap;

use api_types::slos::SloStatus;
use prometheus_client::encoding::{DescriptorEncoder, EncodeMetric as _};
use prometheus_client::metrics::MetricType;
use prometheus_client::metrics::gauge::ConstGauge;

use super::Result;
use crate::slos::Slos;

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
    objectives_by_monitor: BTreeMap<String, f64>,
}

impl Values {
    pub(super) fn of(service: &Slos) -> Self {
        Self {
            slos: service.statuses(),
            objectives_by_monitor: service.objectives_by_monitor(),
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
        Self {
            slos: vec![slo],
            objectives_by_monitor: [("docs".to_owned(), 99.9)].into(),
        }
    }

    pub(super) fn encode(&self, out: &mut DescriptorEncoder<'_>) -> Result {
        for (name, help, value) in GAUGES {
            let mut family = out.encode_descriptor(name, help, None, MetricType::Gauge)?;
            for slo in &self.slos {
                if let Some(value) = value(slo) {
                    let labels = [("slo", slo.name.as_str())];
                    ConstGauge::new(value).encode(family.encode_family(&labels)?)?;
                }
            }
        }
        let name = "parallax_slo_burn_rate";
        let help = "Share of bad probes in the window, divided by the share that the SLO allows. Absent if no probe was counted.";
        let mut family = out.encode_descriptor(name, help, None, MetricType::Gauge)?;
        for slo in &self.slos {
            for burn in &slo.burn_rates {
                if let Some(rate) = burn.rate {
                    let labels = [("slo", slo.name.as_str()), ("window", burn.window.as_str())];
                    ConstGauge::new(rate).encode(family.encode_family(&labels)?)?;
                }
            }
        }
        let name = "parallax_monitor_slo_objective_ratio";
        let help = "Highest objective of the SLOs that select the monitor. Absent if none does.";
        let mut family = out.encode_descriptor(name, help, None, MetricType::Gauge)?;
        for (monitor, percent) in &self.objectives_by_monitor {
            let labels = [("monitor", monitor.as_str())];
            ConstGauge::new(ratio(*percent)).encode(family.encode_family(&labels)?)?;
        }
        Ok(())
    }
}
