//! The metrics that describe the whole mesh. In a cluster, only the leader exports them.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Instant;

use api_types::agents::Disagreement;
use model::verdict::Fault;
use verdict::Ms;

use super::load::Load;
use super::page::Page;
use super::series_limits::AgentVersions;
use super::sink::{Family, Kind, Sink};
use super::{MetricsDetail, Result, deploys, incidents, notifications, slos};
use crate::access::callers::Access;
use crate::credentials::{CredentialSummary, Credentials};
use crate::deploys::Deploys;
use crate::diagnostics::on_demand::OnDemand;
use crate::diagnostics::traceroute::Traceroutes;
use crate::fleet::commands::Commands;
use crate::fleet::connections::{AgentView, Fleet};
use crate::fleet::peering::{Path, Peering};
use crate::incidents::{Incidents, WarningLabels};
use crate::monitors::directory::MonitorDirectory;
use crate::notifications::Notifier;
use crate::scheduling::request_budget::RequestBudgets;
use crate::slos::Slos;
use crate::status::monitor_states::MonitorStates;

/// The components that run once in a mesh.
#[derive(Debug)]
pub(crate) struct ControlPlane {
    /// When the counters of these components were 0.
    pub(crate) started: Instant,
    pub(crate) access: Arc<Access>,
    pub(crate) upkeep: Arc<crate::base::upkeep::Upkeep>,
    pub(crate) fleet: Arc<Fleet>,
    pub(crate) commands: Arc<Commands>,
    pub(crate) peering: Arc<Peering>,
    /// Provides the fault and the disagreement of each agent.
    pub(crate) states: Arc<MonitorStates>,
    pub(crate) budgets: Arc<RequestBudgets>,
    pub(crate) credentials: Arc<Credentials>,
    pub(crate) on_demand: Arc<OnDemand>,
    pub(crate) traceroutes: Arc<Traceroutes>,
    pub(crate) directory: Option<Arc<MonitorDirectory>>,
    pub(crate) notifier: Arc<Notifier>,
    pub(crate) deploys: Arc<Deploys>,
    pub(crate) slos: Arc<Slos>,
    pub(crate) incidents: Arc<Incidents>,
}

/// The values for one scrape that do not belong to a monitor.
#[derive(Debug, Default)]
pub(super) struct ControlValues {
    pub(super) detail: MetricsDetail,
    /// When the counters were 0, in milliseconds on the coordinator's clock.
    pub(super) started: Ms,
    pub(super) agents: Vec<AgentView>,
    /// The fault of each agent, in the order of `agents`.
    pub(super) faults: Vec<Option<Fault>>,
    /// The disagreement of each agent, in the order of `agents`.
    pub(super) disagreements: Vec<Option<Disagreement>>,
    /// Numbers of requested and of dropped confirmations.
    pub(super) confirmations: (u64, u64),
    /// Number of pause requests sent to agents.
    pub(super) pauses: u64,
    /// Numbers of on-demand probes, by result.
    pub(super) on_demand: Vec<(&'static str, u64)>,
    /// Numbers of traceroutes, by result.
    pub(super) traces: Vec<(&'static str, u64)>,
    /// Numbers of OAuth token requests, by result.
    pub(super) token_requests: Vec<(&'static str, u64)>,
    pub(super) peers: Vec<Path>,
    /// Numbers of requests and connections that the API rejected, by reason.
    pub(super) api_rejections: Vec<(&'static str, u64)>,
    pub(super) refused_logins: u64,
    pub(super) certificate_expires_at: Option<Ms>,
    pub(super) backed_up_at: Option<Ms>,
    /// Whether the monitors directory is in sync, if one is configured.
    pub(super) directory_ok: Option<bool>,
    pub(super) notifications: notifications::Values,
    pub(super) deploys: deploys::Values,
    pub(super) slos: slos::Values,
    pub(super) incidents: incidents::Values,
}

/// The values that the control plane has for each monitor. Those that the level omits are empty.
#[derive(Debug, Default)]
pub(super) struct MonitorValues {
    pub(super) loads: Vec<Load>,
    pub(super) credentials: Vec<CredentialSummary>,
    /// The highest objective of each monitor that an SLO selects, as a percentage.
    pub(super) objectives: BTreeMap<String, f64>,
    /// Each monitor that pages, with the kind of its incident.
    pub(super) critical: Vec<(String, [&'static str; 2])>,
    /// The open warnings, including those about no monitor, because they share a family.
    pub(super) warnings: Vec<WarningLabels>,
}

impl ControlPlane {
    pub(super) fn values(
        &self,
        detail: MetricsDetail,
        versions: &AgentVersions,
        now: Instant,
    ) -> (ControlValues, MonitorValues) {
        let mut agents = self.fleet.views(now);
        versions.limit(&mut agents);
        let fault = |agent: &AgentView| self.states.reported_fault(&agent.id).0;
        let disagreement = |agent: &AgentView| self.states.disagreement(&agent.id, now);
        let mut values = ControlValues {
            detail,
            started: self.states.clock.ms(self.started),
            faults: agents.iter().map(fault).collect(),
            disagreements: agents.iter().map(disagreement).collect(),
            agents,
            confirmations: self.commands.confirmation_counts(),
            pauses: self.commands.pause_count(),
            on_demand: self.on_demand.counts(),
            traces: self.traceroutes.counts(),
            token_requests: self.credentials.token_request_counts(),
            api_rejections: self.access.shed_counts(),
            refused_logins: self.access.refused_logins(),
            certificate_expires_at: self
                .upkeep
                .certificate
                .lock()
                .as_ref()
                .map(|validity| validity.end),
            backed_up_at: *self.upkeep.backed_up_at.lock(),
            directory_ok: self.directory.as_deref().map(MonitorDirectory::is_ok),
            notifications: notifications::Values::of(&self.notifier),
            incidents: incidents::Values::of(&self.incidents),
            ..ControlValues::default()
        };
        let mut monitors = MonitorValues {
            objectives: self.slos.objectives_by_monitor(),
            critical: self.incidents.critical_monitors(),
            ..MonitorValues::default()
        };
        if detail >= MetricsDetail::Standard {
            values.peers = self.peering.paths(now);
            values.deploys = deploys::Values::of(&self.deploys);
            values.slos = slos::Values::of(&self.slos);
            monitors.warnings = self.incidents.open_warnings();
            monitors.credentials = self.credentials.all(telemetry::clock::wall());
        }
        if detail == MetricsDetail::Full {
            monitors.loads = self.budgets.all();
        }
        (values, monitors)
    }
}

impl ControlValues {
    fn upkeep(&self, out: &mut dyn Sink) -> Result {
        for (time, name, help) in [
            (
                self.certificate_expires_at,
                "parallax_coordinator_certificate_expiry_timestamp_seconds",
                "When the certificate from --http-tls-cert expires.",
            ),
            (
                self.backed_up_at,
                "parallax_coordinator_last_backup_timestamp_seconds",
                "When a backup was last sent completely. Absent before the first.",
            ),
        ] {
            if let Some(time) = time {
                out.family(Kind::Gauge, name, help)?;
                out.count(&[], time / 1000)?;
            }
        }
        Ok(())
    }

    pub(super) fn encode(&self, out: &mut dyn Sink) -> Result {
        self.agents(out)?;
        self.faults(out)?;
        self.disagreements(out)?;
        self.evidence(out)?;
        self.requests(out)?;
        self.access(out)?;
        self.notifications.encode(out)?;
        self.incidents.encode(out)?;
        if self.detail >= MetricsDetail::Standard {
            self.peers(out)?;
            self.deploys.encode(out)?;
            self.slos.encode(out)?;
        }
        self.upkeep(out)?;
        if let Some(is_ok) = self.directory_ok {
            let name = "parallax_coordinator_monitors_dir_ok";
            let help = "1 while the monitors match the files in --monitors-dir, 0 otherwise.";
            out.family(Kind::Gauge, name, help)?;
            out.count(&[], is_ok)?;
        }
        Ok(())
    }
}

impl Page<'_> {
    /// Writes the families that the control plane has for each monitor.
    pub(super) fn write_control(&self, out: &mut dyn Sink, values: &MonitorValues) -> Result {
        self.objectives(out, &values.objectives)?;
        self.critical_incidents(out, &values.critical)?;
        self.open_warnings(out, &values.warnings)?;
        self.credentials(out, &values.credentials)?;
        self.loads(out, &values.loads)
    }

    /// Returns `true` if a monitor is exported at `level`, and is not known to be paused.
    pub(super) fn is_active_at(&self, monitor: &str, level: MetricsDetail) -> bool {
        self.reaches(monitor, level) && !self.verdict(monitor).is_some_and(|row| row.is_paused)
    }

    /// Writes a family from `values`, which may include monitors that another replica holds. Omits
    /// monitors that exceed the series limit or that are known to be paused.
    pub(super) fn each_value<T>(
        &self,
        out: &mut dyn Sink,
        family: &Family,
        values: &[T],
        monitor: impl Fn(&T) -> &str,
        write: impl Fn(&mut dyn Sink, (&str, &str), &T) -> Result,
    ) -> Result {
        self.family(out, family, |out| {
            for value in values {
                let monitor = monitor(value);
                if self.is_active_at(monitor, family.level) {
                    write(out, ("monitor", monitor), value)?;
                }
            }
            Ok(())
        })
    }
}
