//! The metrics of incidents.

use api_types::incidents::{IncidentKind, IncidentSeverity};

use super::MetricsDetail::Minimal;
use super::Result;
use super::page::Page;
use super::sink::{Family, Kind, Sink};
use crate::incidents::{Counts, Incidents};

const CRITICAL: Family = Family {
    level: Minimal,
    kind: Kind::Gauge,
    name: "parallax_monitor_critical_incident",
    help: "Always 1. Present while the monitor is critical in an open or acknowledged incident, outside maintenance. A drill has the kind drill. The scope is tool if only tools fail, and otherwise protocol.",
};

impl Page<'_> {
    pub(super) fn critical_incidents(
        &self,
        out: &mut dyn Sink,
        monitors: &[(String, [&'static str; 2])],
    ) -> Result {
        self.each_value(
            out,
            &CRITICAL,
            monitors,
            |(monitor, _)| monitor,
            |out, monitor, (_, [kind, scope])| {
                out.integer(&[monitor, ("kind", kind), ("scope", scope)], 1)
            },
        )
    }
}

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

    pub(super) fn encode(&self, out: &mut dyn Sink) -> Result {
        let help = "Number of incidents that are open or acknowledged, including drills.";
        let name = "parallax_incidents_open";
        out.family(Kind::Gauge, name, help)?;
        for kind in IncidentKind::ALL {
            for severity in IncidentSeverity::ALL {
                let count = self.0.open.get(&(*kind, *severity)).copied();
                let labels = [("kind", kind.as_str()), ("severity", severity.as_str())];
                out.count(&labels, count.unwrap_or_default())?;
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
            out.family(Kind::Counter, name, help)?;
            for kind in IncidentKind::ALL {
                out.count(
                    &[("kind", kind.as_str())],
                    counts.get(kind).copied().unwrap_or_default(),
                )?;
            }
        }
        self.encode_critical(out)
    }

    fn encode_critical(&self, out: &mut dyn Sink) -> Result {
        let help = "Number of critical problems in open or acknowledged incidents that belong to no monitor.";
        let name = "parallax_mesh_critical_incidents";
        out.family(Kind::Gauge, name, help)?;
        let mut counts = self.0.critical_in_mesh.clone();
        // One series always exists, from which rules see that critical incidents are exported.
        counts.entry(("mesh", "no_agents".to_owned())).or_default();
        for ((kind, reason), count) in counts {
            let labels = [("kind", kind), ("reason", &reason)];
            out.count(&labels, count)?;
        }
        Ok(())
    }
}
