//! The gauge of open warnings.

use super::MetricsDetail::Standard;
use super::Result;
use super::page::Page;
use super::sink::{Family, Kind, Sink};
use crate::incidents::{WarningLabels, WarningSubject};

const OPEN_WARNING: Family = Family {
    level: Standard,
    kind: Kind::Gauge,
    name: "parallax_open_warning",
    help: "Always 1. Present while a warning is open or acknowledged, outside maintenance. It names the monitor or the agent that the warning is about, if there is one. The kind and the reason are those of the incident, so other reasons occur too. A drill has the kind drill.",
};

impl Page<'_> {
    pub(super) fn open_warnings(&self, out: &mut dyn Sink, warnings: &[WarningLabels]) -> Result {
        self.family(out, &OPEN_WARNING, |out| {
            for warning in warnings {
                let kind = ("kind", warning.kind);
                let reason = ("reason", warning.reason.as_str());
                match &warning.subject {
                    WarningSubject::Monitor(monitor) => {
                        if self.is_active_at(monitor, OPEN_WARNING.level) {
                            out.integer(&[("monitor", monitor), kind, reason], 1)?;
                        }
                    }
                    WarningSubject::Agent(agent) => {
                        out.integer(&[("agent", agent), kind, reason], 1)?;
                    }
                    WarningSubject::Mesh => out.integer(&[kind, reason], 1)?,
                }
            }
            Ok(())
        })
    }
}

/// Returns a warning about each kind of subject, and one of each kind, for the reference page.
#[cfg(any(test, feature = "simulation"))]
pub(super) fn example(monitor: &str) -> Vec<WarningLabels> {
    let monitor = || WarningSubject::Monitor(monitor.to_owned());
    let agent = WarningSubject::Agent("eu-1".to_owned());
    let warnings = [
        (monitor(), "availability", "widget_broken"),
        (monitor(), "contract", "contract_drift"),
        (monitor(), "drill", ""),
        (monitor(), "expiry", "certificate_expiry"),
        (monitor(), "manual", ""),
        (monitor(), "slo", "burn_rate"),
        (agent, "mesh", "agent_route"),
        (WarningSubject::Mesh, "mesh", "disk_space_low"),
    ];
    Vec::from(warnings.map(|(subject, kind, reason)| WarningLabels {
        subject,
        kind,
        reason: reason.to_owned(),
    }))
}
