//! The coordinator's Prometheus metrics, which are served at `/metrics` and pushed.
//!
//! `docs/reference/metrics.md` lists them. A test compares that page with the `example` module.

mod access;
mod agents;
mod contract;
mod credential;
mod deploys;
mod disagreement;
mod disk_usage;
mod evidence;
#[cfg(any(test, feature = "simulation"))]
pub(crate) mod example;
mod families;
mod incidents;
mod latencies;
mod load;
mod monitors;
mod notifications;
mod peers;
mod protocols;
pub(crate) mod push;
mod push_targets;
mod rows;
mod series_limits;
mod slos;
mod verdicts;

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::{Duration, Instant};

use api_types::agents::Disagreement;
use model::MonitorId;
use model::verdict::Fault;
use prometheus_client::collector::Collector;
use prometheus_client::encoding::prometheus_protobuf::prometheus_data_model::MetricFamily;
use prometheus_client::encoding::{DescriptorEncoder, EncodeMetric as _, text};
use prometheus_client::metrics::MetricType;
use prometheus_client::metrics::counter::ConstCounter;
use prometheus_client::metrics::gauge::ConstGauge;
use prometheus_client::registry::Registry;
use prost::Message as _;
use telemetry::exposition::Format;
use telemetry::process::Measure;
use verdict::Ms;

use crate::access::callers::Access;
use crate::credentials::{CredentialSummary, Credentials};
use crate::deploys::Deploys;
use crate::diagnostics::on_demand::OnDemand;
use crate::diagnostics::traceroute::Traceroutes;
use crate::fleet::commands::Commands;
use crate::fleet::connections::{AgentView, Fleet};
use crate::fleet::peering::{Path, Peering};
use crate::history::rollups::Rollups;
use crate::incidents::Incidents;
use crate::ingest::admission::Admission;
use crate::ingest::ledger::Ledger;
use crate::metrics::push::PushTargets;
use crate::monitors::directory::MonitorDirectory;
use crate::notifications::Notifier;
use crate::scheduling::request_budget::RequestBudgets;
use crate::slos::Slos;
use crate::status::monitor_states::{MonitorStates, ToolsSummary, VerdictSummary};
use rows::{Labelled, Row, Rows};

pub(crate) use series_limits::SeriesLimits;

/// The formats of `/metrics`, in order of preference. The last one is the fallback.
pub(crate) const FORMATS: [Format; 2] = [Format::Protobuf, Format::OpenMetrics];

/// Collects metrics from the components that report them. It does not change their state.
#[derive(Debug)]
pub(crate) struct Exporter {
    pub(crate) limits: SeriesLimits,
    /// When the coordinator started.
    pub(crate) started: Instant,
    pub(crate) access: Arc<Access>,
    pub(crate) fleet: Arc<Fleet>,
    pub(crate) commands: Arc<Commands>,
    pub(crate) peering: Arc<Peering>,
    pub(crate) states: Arc<MonitorStates>,
    pub(crate) ledger: Arc<Ledger>,
    pub(crate) admission: Arc<Admission>,
    pub(crate) budgets: Arc<RequestBudgets>,
    pub(crate) credentials: Arc<Credentials>,
    pub(crate) on_demand: Arc<OnDemand>,
    pub(crate) traceroutes: Arc<Traceroutes>,
    pub(crate) directory: Option<Arc<MonitorDirectory>>,
    pub(crate) rollups: Arc<Rollups>,
    pub(crate) push_targets: Arc<PushTargets>,
    pub(crate) notifier: Arc<Notifier>,
    pub(crate) deploys: Arc<Deploys>,
    pub(crate) slos: Arc<Slos>,
    pub(crate) incidents: Arc<Incidents>,
}

impl Exporter {
    /// Returns the body of `/metrics` in one of [`FORMATS`].
    ///
    /// # Errors
    /// Returns an error if encoding fails, which is not expected to happen.
    pub(crate) fn render(&self, format: Format) -> Result<Vec<u8>> {
        if format != Format::Protobuf {
            return encode_text(Snapshot::of(self, Histograms::Classic)).map(String::into_bytes);
        }
        let mut body = Vec::new();
        for family in self.families(Histograms::Native)? {
            let encoded = family.encode_length_delimited(&mut body);
            encoded.map_err(|_| std::fmt::Error)?;
        }
        Ok(body)
    }

    /// Returns all metrics as Prometheus protobuf messages.
    fn families(&self, histograms: Histograms) -> Result<Vec<MetricFamily>> {
        families::of(Snapshot::of(self, histograms))
    }
}

/// Encodes a snapshot as OpenMetrics text.
fn encode_text(snapshot: Snapshot) -> Result<String> {
    let snapshot = Arc::new(snapshot);
    let mut registry = Registry::default();
    registry.register_collector(Box::new(Scrape(Arc::clone(&snapshot))));
    let mut output = String::new();
    text::encode_registry(&mut output, &registry)?;
    latencies::durations(&mut output, &snapshot.rows)?;
    text::encode_eof(&mut output)?;
    Ok(output)
}

/// The histogram types in which latencies are exported.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub(crate) enum Histograms {
    /// Only classic histograms.
    #[default]
    Classic,
    /// Native histograms. The duration of whole probes also has classic buckets.
    Native,
    /// Both types for all latencies, so that each push target can choose.
    Both,
}

/// A copy of all values for one scrape. It is encoded without holding any lock.
#[derive(Debug, Default)]
struct Snapshot {
    histograms: Histograms,
    /// When the coordinator started, in milliseconds on its clock.
    started: Ms,
    rows: Vec<Row>,
    agents: Vec<AgentView>,
    /// The fault of each agent, in the order of `agents`.
    faults: Vec<Option<Fault>>,
    /// The disagreement of each agent, in the order of `agents`.
    disagreements: Vec<Option<Disagreement>>,
    monitors: Vec<Labelled>,
    paused: BTreeSet<String>,
    verdicts: Vec<VerdictSummary>,
    tools: Vec<ToolsSummary>,
    /// Numbers of requested and of dropped confirmations.
    confirmations: (u64, u64),
    /// Number of pause requests sent to agents.
    pauses: u64,
    /// Numbers of on-demand probes, by result.
    on_demand: Vec<(&'static str, u64)>,
    /// Numbers of traceroutes, by result.
    traces: Vec<(&'static str, u64)>,
    /// Each monitor's requests per minute, probe interval and whether it is throttled.
    loads: Vec<(MonitorId, f64, Duration, bool)>,
    credentials: Vec<CredentialSummary>,
    /// Numbers of OAuth token requests, by result.
    token_requests: Vec<(&'static str, u64)>,
    /// The measured network paths between agents.
    peers: Vec<Path>,
    /// The status of each push target.
    targets: Vec<::push::View>,
    /// Numbers of requests and connections that the API rejected, by reason.
    api_rejections: Vec<(&'static str, u64)>,
    refused_logins: u64,
    /// Numbers of monitors for which the series limit omits all series, or the phase series.
    unexported: [(&'static str, usize); 2],
    /// Bytes of raw evidence on disk, and hours of it that were evicted early.
    disk_usage: (u64, u64),
    rejected: u64,
    gaps: u64,
    /// The maximum ingest lag in the last minute.
    lag: Option<Duration>,
    process: Vec<Measure>,
    /// Numbers of records that admission control rejected, by reason.
    refused: Vec<(&'static str, u64)>,
    /// Whether the store accepts evidence.
    store_ok: bool,
    /// Whether the monitors directory is in sync, if one is configured.
    directory_ok: Option<bool>,
    notifications: notifications::Values,
    deploys: deploys::Values,
    slos: slos::Values,
    incidents: incidents::Values,
}

impl Snapshot {
    fn of(exporter: &Exporter, histograms: Histograms) -> Self {
        let now = tokio::time::Instant::now().into_std();
        let rows = Rows::of(&exporter.states, &exporter.limits, now, histograms);
        Self {
            histograms,
            started: exporter.states.clock.ms(exporter.started),
            ..Self::with(exporter, now, rows)
        }
    }

    /// Adds all other values to `rows`. Omits monitors that exceed the series limit. Also omits
    /// the state of paused monitors, so that no alert rule matches them.
    fn with(exporter: &Exporter, now: Instant, rows: Rows) -> Self {
        let Rows {
            mut rows,
            monitors,
            budget,
            unexported,
        } = rows;
        let paused = exporter.states.paused();
        let is_exported = |monitor: &str| budget.has(monitor) && !paused.contains(monitor);
        rows.retain(|row| is_exported(&row.monitor));
        let mut verdicts = exporter.states.verdict_summaries();
        verdicts.retain(|summary| is_exported(&summary.monitor));
        let mut tools = exporter.states.tools_summaries();
        tools.retain(|summary| is_exported(&summary.monitor));
        let mut loads = exporter.budgets.all();
        loads.retain(|(monitor, ..)| is_exported(monitor.as_str()));
        let mut credentials = exporter.credentials.all(telemetry::clock::wall());
        credentials.retain(|(monitor, ..)| is_exported(monitor.as_str()));
        let (rejected, gaps) = exporter.states.losses();
        let mut agents = exporter.fleet.views(now);
        exporter.limits.limit_versions(&mut agents);
        let fault = |agent: &AgentView| exporter.states.reported_fault(&agent.id).0;
        let disagreement = |agent: &AgentView| exporter.states.disagreement(&agent.id, now);
        Self {
            rows,
            faults: agents.iter().map(fault).collect(),
            disagreements: agents.iter().map(disagreement).collect(),
            agents,
            monitors,
            paused,
            verdicts,
            tools,
            confirmations: exporter.commands.confirmation_counts(),
            pauses: exporter.commands.pause_count(),
            on_demand: exporter.on_demand.counts(),
            traces: exporter.traceroutes.counts(),
            loads,
            credentials,
            token_requests: exporter.credentials.token_request_counts(),
            peers: exporter.peering.paths(now),
            targets: exporter.push_targets.views(),
            api_rejections: exporter.access.shed_counts(),
            refused_logins: exporter.access.refused_logins(),
            unexported,
            disk_usage: exporter.rollups.disk_usage(),
            rejected,
            gaps,
            lag: exporter.states.ingest_lag(now),
            process: telemetry::process::measures(),
            refused: exporter.admission.rejection_counts(),
            store_ok: !*exporter.ledger.stalled().borrow(),
            directory_ok: exporter.directory.as_deref().map(MonitorDirectory::is_ok),
            notifications: notifications::Values::of(&exporter.notifier),
            deploys: deploys::Values::of(&exporter.deploys),
            slos: slos::Values::of(&exporter.slos),
            incidents: incidents::Values::of(&exporter.incidents),
            ..Self::default()
        }
    }
}

#[derive(Debug)]
struct Scrape(Arc<Snapshot>);

type Result<T = ()> = std::result::Result<T, std::fmt::Error>;

impl Collector for Scrape {
    fn encode(&self, mut out: DescriptorEncoder<'_>) -> Result {
        self.results(&mut out)?;
        self.states(&mut out)?;
        self.monitors(&mut out)?;
        self.verdicts(&mut out)?;
        self.contracts(&mut out)?;
        self.confirmations(&mut out)?;
        self.on_demand(&mut out)?;
        self.traces(&mut out)?;
        self.loads(&mut out)?;
        self.credentials(&mut out)?;
        self.faults(&mut out)?;
        self.disagreements(&mut out)?;
        self.latencies(&mut out)?;
        self.protocols(&mut out)?;
        self.agents(&mut out)?;
        self.evidence(&mut out)?;
        self.peers(&mut out)?;
        self.targets(&mut out)?;
        self.access(&mut out)?;
        self.disk_usage(&mut out)?;
        self.0.notifications.encode(&mut out)?;
        self.0.deploys.encode(&mut out)?;
        self.0.slos.encode(&mut out)?;
        self.0.incidents.encode(&mut out)?;
        self.coordinator(&mut out)
    }
}

impl Scrape {
    fn coordinator(&self, out: &mut DescriptorEncoder<'_>) -> Result {
        let counters = [
            (
                "parallax_coordinator_rejected_records",
                "Number of records from agents that were ignored because they contained invalid fields.",
                self.0.rejected,
            ),
            (
                "parallax_coordinator_gap_records",
                "Number of records that agents dropped before they could upload them.",
                self.0.gaps,
            ),
        ];
        for (name, help, value) in counters {
            let family = out.encode_descriptor(name, help, None, MetricType::Counter)?;
            ConstCounter::new(value).encode(family)?;
        }
        if let Some(lag) = self.0.lag {
            let name = "parallax_coordinator_ingest_lag_seconds";
            let help = "Maximum time from the end of a probe until its result was evaluated, over the last minute.";
            let family = out.encode_descriptor(name, help, None, MetricType::Gauge)?;
            ConstGauge::new(lag.as_secs_f64()).encode(family)?;
        }
        for measure in &self.0.process {
            let (name, help) = (measure.name, measure.help);
            if measure.is_counter {
                let family = out.encode_descriptor(name, help, None, MetricType::Counter)?;
                ConstCounter::new(measure.value).encode(family)?;
            } else {
                let family = out.encode_descriptor(name, help, None, MetricType::Gauge)?;
                ConstGauge::new(measure.value).encode(family)?;
            }
        }
        if let Some(is_ok) = self.0.directory_ok {
            let name = "parallax_coordinator_monitors_dir_ok";
            let help = "1 while the monitors match the files in --monitors-dir, 0 otherwise.";
            let family = out.encode_descriptor(name, help, None, MetricType::Gauge)?;
            ConstGauge::new(i64::from(is_ok)).encode(family)?;
        }
        let mut family = out.encode_descriptor(
            "parallax_build",
            "Version of the coordinator.",
            None,
            MetricType::Info,
        )?;
        family.encode_info(&[("version", env!("CARGO_PKG_VERSION"))])
    }
}
