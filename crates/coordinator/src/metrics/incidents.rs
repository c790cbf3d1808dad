//! The metrics of incidents.

use api_types::incidents::{IncidentKind, IncidentSeverity};
use prometheus_client::encoding::{DescriptorEncoder, EncodeMetric as _};
use prometheus_client::metrics::MetricType;
use prometheus_client::metrics::counter::ConstCounter;
use prometheus_client::metrics::gauge::ConstGauge;

use super::Result;
use crate::incidents::{Counts, Incidents};

/// The values for one scrape.
#[derive(Debug, Default)]
pub(super) struct Values(Counts);

impl Values {
    pub(super) fn of(service: &Incidents) -> Self {
        Self(service.counts())
    }

    /// Returns values with which every metric appears, for the reference page.
    #[cfg(any(test, feature = "simulation"))]
    pub(super) fn example() -> Self {
        Self::default()
    }

    pub(super) fn encode(&self, out: &mut DescriptorEncoder<'_>) -> Result {
        let help = "Number of incidents that are open or acknowledged, including drills.";
        let name = "parallax_incidents_open";
        let mut family = out.encode_descriptor(name, help, None, MetricType::Gauge)?;
        for kind in IncidentKind::ALL {
            for severity in IncidentSeverity::ALL {
                let count = self.0.open.get(&(*kind, *severity)).copied();
                let labels = [("kind", kind.as_str()), ("severity", severity.as_str())];
                let gauge = ConstGauge::new(count.unwrap_or_default());
                gauge.encode(family.encode_family(&labels)?)?;
            }
        }
        let totals = [
            (
                "parallax_incidents_opened",
                "Number of times that an incident was opened or reopened.",
                &self.0.opened,
            ),
            (
                "parallax_incidents_resolved",
                "Number of times that an incident was resolved.",
                &self.0.resolved,
            ),
        ];
        for (name, help, counts) in totals {
            let mut family = out.encode_descriptor(name, help, None, MetricType::Counter)?;
            for kind in IncidentKind::ALL {
                let counter = ConstCounter::new(counts.get(kind).copied().unwrap_or_default());
                counter.encode(family.encode_family(&[("kind", kind.as_str())])?)?;
            }
        }
        Ok(())
    }
}
