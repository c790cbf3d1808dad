//! The state that request handlers share.
//!
//! Only `grpc`, `api`, `web` and `app` may use this module. Services hold the components that they need.

use std::sync::Arc;
use std::time::Duration;

use store::DynStore;
use tokio::sync::{Semaphore, watch};
use tokio_util::sync::CancellationToken;

use crate::access::audit::AuditLog;
use crate::access::callers::Access;
use crate::access::keys::ApiKeys;
use crate::access::sessions::Sessions;
use crate::access::sso::Sso;
use crate::base::log_cap::AgentLogCaps;
use crate::base::sync::ChangeSignal;
use crate::control::ca_rotation::CaRotation;
use crate::control::changes::Changes;
use crate::control::requests::RequestHandler;
use crate::control::revocation::Revocations;
use crate::control::upgrades::UpgradeAdvisor;
use crate::credentials::Credentials;
use crate::credentials::api_logins::ApiLogins;
use crate::credentials::auth_check::AuthChecks;
use crate::credentials::user_login::LoginDialer;
use crate::deploys::Deploys;
use crate::diagnostics::on_demand::{OnDemand, OnDemandRunner};
use crate::diagnostics::traceroute::{Tracer, Traceroutes};
use crate::fleet::commands::Commands;
use crate::fleet::connections::Fleet;
use crate::fleet::peering::Peering;
use crate::history::rollups::Rollups;
use crate::identity::announcements::RosterAnnouncements;
use crate::identity::ca::CaManager;
use crate::incidents::Incidents;
use crate::ingest::admission::Admission;
use crate::ingest::ledger::Ledger;
use crate::metrics::Exporter;
use crate::metrics::push::PushTargets;
use crate::monitors::contracts::{Approvals, Contracts};
use crate::monitors::directory::{DirectorySync, MonitorDirectory};
use crate::monitors::maintenance::Maintenance;
use crate::monitors::registry::Registry;
use crate::notifications::Notifier;
use crate::record::Record;
use crate::resources::Resources;
use crate::scheduling::assignment::{Assigner, Assignments};
use crate::scheduling::placement::Placement;
use crate::scheduling::request_budget::RequestBudgets;
use crate::slos::Slos;
use crate::status::monitor_states::MonitorStates;
use crate::status::reader::StatusReader;
use crate::status_pages::StatusPages;

/// The services and components of a running coordinator, grouped by subject.
#[derive(Debug)]
pub(crate) struct AppState {
    pub(crate) store: DynStore,
    /// Cancelled when the coordinator starts to shut down.
    pub(crate) shutdown: CancellationToken,
    pub(crate) options: HandlerOptions,
    pub(crate) clients: Clients,
    pub(crate) agents: Agents,
    pub(crate) monitors: Monitors,
    pub(crate) scheduling: Scheduling,
    pub(crate) evidence: Evidence,
    pub(crate) diagnostics: Diagnostics,
    pub(crate) resources: Arc<Resources>,
    pub(crate) features: Features,
    pub(crate) metrics: Metrics,
    pub(crate) upkeep: Arc<crate::base::upkeep::Upkeep>,
    /// Has one permit, so that only one backup runs at a time.
    pub(crate) backups: Arc<Semaphore>,
    /// Has one permit, so that reports together use at most one thread and one database connection.
    pub(crate) reports: Semaphore,
}

/// The settings that request handlers read.
#[derive(Debug)]
pub(crate) struct HandlerOptions {
    /// Whether the summary of verdicts can be read without an API key.
    pub(crate) public_summary: bool,
    /// The `host:port` at which agents reach this coordinator, if it is known.
    pub(crate) endpoint: Option<String>,
    /// How long a new agent certificate is valid.
    pub(crate) certificate_lifetime: Duration,
    /// Whether this is the control plane of a cluster.
    pub(crate) is_replica: bool,
    /// The settings for bug reports, without secrets.
    pub(crate) described_settings: Vec<String>,
    /// Returns a file of the manual.
    pub(crate) manual: fn(&str) -> Option<&'static [u8]>,
}

/// Authentication, rate limiting and auditing of API clients.
#[derive(Debug)]
pub(crate) struct Clients {
    pub(crate) access: Arc<Access>,
    pub(crate) keys: Arc<ApiKeys>,
    pub(crate) sessions: Arc<Sessions>,
    pub(crate) audit: Arc<AuditLog>,
}

/// The membership, certificates and connections of agents.
#[derive(Debug)]
pub(crate) struct Agents {
    pub(crate) fleet: Arc<Fleet>,
    pub(crate) commands: Arc<Commands>,
    pub(crate) requests: Arc<RequestHandler>,
    /// The addresses of a cluster's replicas. It is empty for a single coordinator.
    pub(crate) endpoints: watch::Sender<rpc::v1::EndpointMap>,
    pub(crate) peering: Arc<Peering>,
    pub(crate) ca: Arc<CaManager>,
    pub(crate) ca_rotation: CaRotation,
    pub(crate) revocations: Arc<Revocations>,
    pub(crate) upgrades: UpgradeAdvisor,
    /// Signals that an agent was enrolled, locked, quarantined or revoked, or that an operator
    /// trusted it again with `parallax agents confirm`.
    pub(crate) roster_changes: ChangeSignal,
    pub(crate) announcements: RosterAnnouncements,
    pub(crate) log_caps: AgentLogCaps,
}

/// Monitor definitions and their current state.
#[derive(Debug)]
pub(crate) struct Monitors {
    /// The evaluators in this process. Handlers read through `status` instead.
    pub(crate) states: Arc<MonitorStates>,
    pub(crate) status: StatusReader,
    pub(crate) registry: Arc<Registry>,
    /// `None` unless `--monitors-dir` is set.
    pub(crate) directory_sync: Option<Arc<DirectorySync>>,
    pub(crate) maintenance: Arc<Maintenance>,
    pub(crate) contracts: Arc<Contracts>,
    pub(crate) approvals: Arc<dyn Approvals>,
    pub(crate) credentials: Arc<Credentials>,
    pub(crate) auth_checks: AuthChecks,
}

impl Monitors {
    /// Returns the monitors directory, if one is configured.
    pub(crate) fn directory(&self) -> Option<&MonitorDirectory> {
        self.directory_sync.as_ref().map(|sync| &*sync.directory)
    }
}

/// Which agents probe each monitor, and how often.
#[derive(Debug)]
pub(crate) struct Scheduling {
    pub(crate) assigner: Arc<Assigner>,
    pub(crate) assignments: Arc<Assignments>,
    pub(crate) budgets: Arc<RequestBudgets>,
    pub(crate) placement: Arc<Placement>,
}

/// Ingestion and aggregation of the records that agents upload.
#[derive(Debug)]
pub(crate) struct Evidence {
    /// Applies uploaded records in order and tracks how far each agent's upload has progressed.
    pub(crate) ledger: Arc<Ledger>,
    /// Decides which agents may report on each monitor, and at what rate.
    pub(crate) admission: Arc<Admission>,
    pub(crate) rollups: Arc<Rollups>,
}

/// On-demand probes and traceroutes.
#[derive(Debug)]
pub(crate) struct Diagnostics {
    pub(crate) on_demand: Arc<OnDemand>,
    pub(crate) on_demand_runner: OnDemandRunner,
    /// The pending traceroute requests, their quota and their counters.
    pub(crate) traceroutes: Arc<Traceroutes>,
    /// Requests traceroutes when agents disagree about a target, and stores the results.
    pub(crate) tracer: Arc<Tracer>,
}

/// The services that act on verdicts and results.
#[derive(Debug)]
pub(crate) struct Features {
    pub(crate) changes: Arc<Changes>,
    pub(crate) record: Arc<Record>,
    pub(crate) notifier: Arc<Notifier>,
    pub(crate) deploys: Arc<Deploys>,
    pub(crate) slos: Arc<Slos>,
    pub(crate) incidents: Arc<Incidents>,
    pub(crate) status_pages: Arc<StatusPages>,
    pub(crate) ui: Ui,
}

/// The sessions of the web UI, and how browsers reach it.
#[derive(Debug)]
pub(crate) struct Ui {
    pub(crate) sso: Option<Sso>,
    /// The base of links to the UI, if `--external-url` is set.
    pub(crate) external_url: Option<url::Url>,
    /// Whether the API's listener uses TLS.
    pub(crate) has_tls: bool,
    pub(crate) oauth_dialer: LoginDialer,
    pub(crate) api_logins: ApiLogins,
    /// The directory of the files below `/download/`.
    pub(crate) release_dir: Option<std::path::PathBuf>,
}

/// Metrics that are scraped or pushed.
#[derive(Debug)]
pub(crate) struct Metrics {
    pub(crate) exporter: Arc<Exporter>,
    pub(crate) push_targets: Arc<PushTargets>,
}
