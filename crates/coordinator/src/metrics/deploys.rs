//! The metrics of deploys and gates.

use api_types::deploys::DeployKind;
use api_types::gate_evidence::Decision;

use super::Result;
use super::sink::{Kind, Sink};
use crate::deploys::{DeployStats, Deploys};

/// The values for one scrape.
#[derive(Debug, Default)]
pub(super) struct Values(DeployStats);

impl Values {
    pub(super) fn of(service: &Deploys) -> Self {
        Self(service.stats())
    }

    /// Returns values with which every metric appears, for the reference page.
    #[cfg(any(test, feature = "simulation"))]
    pub(super) fn example() -> Self {
        let at = api_types::Time::from_unix_ms(1_798_000_000_000);
        let mut stats = DeployStats::default();
        stats.mark(&api_types::deploys::Deploy::new(
            1,
            vec!["docs".to_owned()],
            "1.5.0",
            at,
        ));
        Self(stats)
    }

    pub(super) fn encode(&self, out: &mut dyn Sink) -> Result {
        let name = "parallax_deploy_timestamp_seconds";
        let help = "Time of the monitor's latest deploy, in seconds since the Unix epoch. Exported for 24 hours.";
        out.family(Kind::Gauge, name, help)?;
        for (monitor, marker) in &self.0.latest {
            let labels = [
                ("monitor", monitor),
                ("kind", &marker.kind),
                ("version", &marker.version),
            ];
            let labels = labels.map(|(name, value)| (name, value.as_str()));
            let seconds = i64::try_from(marker.at_ms / 1000).unwrap_or_default();
            out.count(&labels, seconds)?;
        }
        let (name, help) = (
            "parallax_coordinator_deploys",
            "Number of recorded deploys.",
        );
        out.family(Kind::Counter, name, help)?;
        for kind in DeployKind::ALL.map(DeployKind::as_str) {
            let count = self.0.deploys.get(kind).copied().unwrap_or_default();
            out.count(&[("kind", kind)], count)?;
        }
        let name = "parallax_coordinator_gate_decisions";
        let help = "Number of gate decisions, including overrides.";
        out.family(Kind::Counter, name, help)?;
        for decision in [
            Decision::Promote,
            Decision::Rollback,
            Decision::Inconclusive,
        ] {
            let count = self
                .0
                .decisions
                .get(decision.as_str())
                .copied()
                .unwrap_or_default();
            let labels = [("decision", decision.as_str())];
            out.count(&labels, count)?;
        }
        let name = "parallax_coordinator_gates_running";
        let help = "Number of gates that are pending or armed. The limit is 256.";
        out.family(Kind::Gauge, name, help)?;
        out.count(&[], self.0.running_gates)
    }
}
