//! Creates the services of a control plane and connects them to each other.

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::{Duration, Instant};

use anyhow::Context as _;
use store::DynStore;
use tokio::sync::Semaphore;
use tokio_util::sync::CancellationToken;

use super::config::Config;
use super::data_plane::DataPlane;
use super::features::{self, Parts};
use crate::access::audit::AuditLog;
use crate::access::callers::Access;
use crate::access::keys::{self, ApiKeys};
use crate::access::sessions::Sessions;
use crate::base::clock::unix_ms;
use crate::base::limits::{MAX_CLUSTER_MONITORS, MAX_MONITORS};
use crate::base::log_cap::AgentLogCaps;
use crate::base::sync::{ChangeSignal, WriteLock};
use crate::control::ca_rotation::CaRotation;
use crate::control::requests::RequestHandler;
use crate::control::revocation::Revocations;
use crate::control::upgrades::UpgradeAdvisor;
use crate::credentials::Credentials;
use crate::credentials::auth_check::AuthChecks;
use crate::diagnostics::on_demand::{OnDemand, OnDemandRunner};
use crate::diagnostics::traceroute::{Tracer, Traceroutes};
use crate::fleet::commands::Commands;
use crate::fleet::connections::Fleet;
use crate::identity::announcements::RosterAnnouncements;
use crate::identity::ca::CaManager;
use crate::metrics::ControlPlane;
use crate::monitors::contracts::Approvals;
use crate::monitors::directory::{DirectorySync, MonitorDirectory};
use crate::monitors::maintenance::Maintenance;
use crate::monitors::registry::Registry;
use crate::replica::owners::Owners;
use crate::resources::Resources;
use crate::scheduling::assignment::{Assigner, Assignments};
use crate::scheduling::placement::{Placement, RemoteOwners};
use crate::scheduling::request_budget::RequestBudgets;
use crate::state::{
    Agents, AppState, Clients, Diagnostics, Evidence, Features, HandlerOptions, Metrics, Monitors,
    Scheduling,
};
use crate::status::monitor_states::MonitorStates;
use crate::status::reader::StatusReader;

/// What a control plane is built on.
pub(super) struct Inputs<'a> {
    pub(super) config: &'a Config,
    pub(super) data: &'a DataPlane,
    /// The store for the control plane's own writes.
    pub(super) store: DynStore,
    pub(super) ca: Arc<CaManager>,
    /// The replicas that evaluate the monitors. `None` if `data` evaluates them all.
    pub(super) owners: Option<Arc<Owners>>,
    /// The address of the agent listener.
    pub(super) grpc: SocketAddr,
    pub(super) shutdown: CancellationToken,
}

/// Builds the control plane, and loads everything but the monitors.
pub(super) async fn build(inputs: Inputs<'_>) -> anyhow::Result<AppState> {
    let (config, data, grpc, ca) = (inputs.config, inputs.data, inputs.grpc, inputs.ca.clone());
    super::migration::run(&inputs.store).await?;
    let wiring = Wiring::new(inputs);
    let scheduling = wiring.scheduling();
    let resources = Resources::open(&wiring.store, config.monitors_dir.is_some()).await;
    let resources = Arc::new(resources.context("reading the channels, routes, SLOs and pages")?);
    let monitors = wiring.monitors(&scheduling, &resources);
    let prepared = scheduling.assigner.restore_agents().await;
    prepared.context("reading the agents and the options of monitors")?;
    let clients = wiring.clients().await?;
    let diagnostics = wiring.diagnostics();
    let agents = wiring.agents(ca, &clients, &scheduling, &diagnostics);
    let evidence = Evidence {
        ledger: data.ledger.clone(),
        admission: data.admission.clone(),
        rollups: data.rollups.clone(),
    };
    let parts = Parts {
        clients: &clients,
        access: Arc::default(),
        config,
        is_replica: wiring.owners.is_some(),
        store: &wiring.store,
        resources: &resources,
        agents: &agents,
        monitors: &monitors,
        scheduling: &scheduling,
        evidence: &evidence,
    };
    config.upkeep.load(&wiring.store).await?;
    let features = features::build(&parts).await?;
    let metrics = wiring.metrics(&parts, &clients, &diagnostics, &features);
    Ok(AppState {
        options: HandlerOptions {
            described_settings: config.described.clone(),
            manual: config.manual,
            public_summary: config.public_summary,
            endpoint: config.agent_endpoint(grpc),
            is_replica: wiring.owners.is_some(),
            certificate_lifetime: wiring.certificate_lifetime(),
        },
        store: wiring.store,
        shutdown: wiring.shutdown,
        clients,
        agents,
        monitors,
        scheduling,
        evidence,
        diagnostics,
        resources,
        features,
        metrics,
        upkeep: config.upkeep.clone(),
        reports: Semaphore::new(1),
        backups: Arc::new(Semaphore::new(1)),
    })
}

/// The components that services of more than one group need. It is dropped after startup.
struct Wiring<'a> {
    config: &'a Config,
    data: &'a DataPlane,
    owners: Option<Arc<Owners>>,
    store: DynStore,
    shutdown: CancellationToken,
    started: Instant,
    writes: WriteLock,
    roster_changes: ChangeSignal,
    states: Arc<MonitorStates>,
    status: StatusReader,
    fleet: Arc<Fleet>,
    commands: Arc<Commands>,
    assignments: Arc<Assignments>,
    budgets: Arc<RequestBudgets>,
}

impl<'a> Wiring<'a> {
    fn new(inputs: Inputs<'a>) -> Self {
        let (config, data) = (inputs.config, inputs.data);
        let states = data.states.clone();
        let status = match &inputs.owners {
            Some(owners) => {
                StatusReader::remote(states.clone(), owners.summaries.clone(), owners.clone())
            }
            None => StatusReader::local(states.clone()),
        };
        Self {
            config,
            data,
            owners: inputs.owners,
            store: inputs.store,
            shutdown: inputs.shutdown,
            started: tokio::time::Instant::now().into_std(),
            writes: data.writes.clone(),
            roster_changes: data.roster_changes.clone(),
            status,
            states,
            fleet: data.fleet.clone(),
            commands: Arc::default(),
            assignments: Arc::default(),
            budgets: Arc::new(RequestBudgets::new(config.max_requests_per_minute)),
        }
    }

    fn certificate_lifetime(&self) -> Duration {
        Duration::from_secs(3600 * u64::from(self.config.certificate_hours))
    }

    fn scheduling(&self) -> Scheduling {
        let placement = Placement::new(self.states.clone(), self.data.admission.clone());
        let owners = self
            .owners
            .clone()
            .map(|owners| owners as Arc<dyn RemoteOwners>);
        let placement = Arc::new(placement.with_owners(owners));
        let assigner = Assigner {
            store: self.store.clone(),
            assignments: self.assignments.clone(),
            budgets: self.budgets.clone(),
            states: self.states.clone(),
            placement: placement.clone(),
            fleet: self.fleet.clone(),
            writes: self.writes.clone(),
            roster_changes: self.roster_changes.clone(),
            started: self.started,
            applied: Default::default(),
        };
        Scheduling {
            assigner: Arc::new(assigner),
            assignments: self.assignments.clone(),
            budgets: self.budgets.clone(),
            placement,
        }
    }

    /// Creates the monitor services.
    fn monitors(&self, scheduling: &Scheduling, resources: &Arc<Resources>) -> Monitors {
        let credentials = Arc::new(Credentials::default());
        let maintenance = Arc::new(Maintenance {
            store: self.store.clone(),
            schedule: Arc::default(),
            assignments: self.assignments.clone(),
            placement: scheduling.placement.clone(),
            writes: self.writes.clone(),
        });
        let registry = Arc::new(Registry {
            file_edits: Arc::default(),
            store: self.store.clone(),
            credentials: credentials.clone(),
            maintenance: maintenance.clone(),
            assigner: scheduling.assigner.clone(),
            writes: self.writes.clone(),
            has_directory: self.config.monitors_dir.is_some(),
            max_monitors: if self.owners.is_some() {
                MAX_CLUSTER_MONITORS
            } else {
                MAX_MONITORS
            },
        });
        let approvals: Arc<dyn Approvals> = match &self.owners {
            Some(owners) => owners.clone(),
            None => self.data.contracts.clone(),
        };
        let auth_checks = AuthChecks {
            store: self.store.clone(),
            credentials: credentials.clone(),
            assignments: self.assignments.clone(),
        };
        let path = self.config.monitors_dir.clone();
        let directory_sync = path.map(|path| {
            Arc::new(DirectorySync {
                store: self.store.clone(),
                directory: Arc::new(MonitorDirectory::new(path)),
                registry: registry.clone(),
                resources: resources.clone(),
            })
        });
        Monitors {
            status: self.status.clone(),
            states: self.states.clone(),
            registry,
            directory_sync,
            maintenance,
            contracts: self.data.contracts.clone(),
            approvals,
            credentials,
            auth_checks,
        }
    }

    /// Opens the audit log, loads the admin key and creates the API's access control.
    async fn clients(&self) -> anyhow::Result<Clients> {
        let config = self.config;
        let audit = AuditLog::open(&self.store, config.audit.clone()).await?;
        keys::load_admin_key(&self.store, config.admin_key_file.as_deref()).await?;
        // Without a dialer, only requests to OIDC issuers fail.
        let access = Arc::new(Access::new(
            config.access_options(config.outbound_dialer().ok()),
        ));
        let keys = Arc::new(ApiKeys {
            store: self.store.clone(),
            access: access.clone(),
        });
        let sessions = Sessions::load(self.store.clone(), unix_ms(telemetry::clock::wall())).await;
        Ok(Clients {
            sessions: Arc::new(sessions.context("loading the web sessions")?),
            access,
            keys,
            audit: Arc::new(audit),
        })
    }

    fn agents(
        &self,
        ca: Arc<CaManager>,
        clients: &Clients,
        scheduling: &Scheduling,
        diagnostics: &Diagnostics,
    ) -> Agents {
        let ca_rotation = CaRotation {
            store: self.store.clone(),
            ca: ca.clone(),
            commands: self.commands.clone(),
            fleet: self.fleet.clone(),
            writes: self.writes.clone(),
            certificate_lifetime: self.certificate_lifetime(),
        };
        let revocations = Arc::new(Revocations {
            store: self.store.clone(),
            placement: scheduling.placement.clone(),
            fleet: self.fleet.clone(),
            keys: clients.keys.clone(),
            sessions: clients.sessions.clone(),
            writes: self.writes.clone(),
            roster_changes: self.roster_changes.clone(),
        });
        let upgrades = UpgradeAdvisor {
            store: self.store.clone(),
            fleet: self.fleet.clone(),
            status: self.status.clone(),
            assignments: self.assignments.clone(),
        };
        let requests = Arc::new(RequestHandler {
            commands: self.commands.clone(),
            assignments: self.assignments.clone(),
            budgets: self.budgets.clone(),
            on_demand: diagnostics.on_demand.clone(),
            tracer: diagnostics.tracer.clone(),
            pauses: Default::default(),
        });
        Agents {
            requests,
            endpoints: Default::default(),
            fleet: self.fleet.clone(),
            commands: self.commands.clone(),
            peering: Arc::default(),
            ca,
            ca_rotation,
            revocations,
            upgrades,
            roster_changes: self.roster_changes.clone(),
            announcements: RosterAnnouncements::default(),
            log_caps: AgentLogCaps::default(),
        }
    }

    fn diagnostics(&self) -> Diagnostics {
        let on_demand = Arc::new(OnDemand::default());
        let traceroutes = Arc::new(Traceroutes::default());
        let on_demand_runner = OnDemandRunner {
            store: self.store.clone(),
            on_demand: on_demand.clone(),
            commands: self.commands.clone(),
            fleet: self.fleet.clone(),
            status: self.status.clone(),
            budgets: self.budgets.clone(),
            shutdown: self.shutdown.clone(),
        };
        let tracer = Arc::new(Tracer {
            assignments: self.assignments.clone(),
            store: self.store.clone(),
            traceroutes: traceroutes.clone(),
            on_demand: on_demand.clone(),
            commands: self.commands.clone(),
            fleet: self.fleet.clone(),
            status: self.status.clone(),
            budgets: self.budgets.clone(),
            writes: self.writes.clone(),
            shutdown: self.shutdown.clone(),
        });
        Diagnostics {
            on_demand,
            on_demand_runner,
            traceroutes,
            tracer,
        }
    }

    /// Adds the control plane's metrics to the exporter.
    fn metrics(
        &self,
        parts: &Parts<'_>,
        clients: &Clients,
        diagnostics: &Diagnostics,
        features: &Features,
    ) -> Metrics {
        let (agents, monitors) = (parts.agents, parts.monitors);
        let directory_sync = monitors.directory_sync.as_ref();
        let exporter = self.data.exporter.clone();
        exporter.attach(ControlPlane {
            started: self.started,
            upkeep: parts.config.upkeep.clone(),
            access: clients.access.clone(),
            fleet: self.fleet.clone(),
            commands: self.commands.clone(),
            peering: agents.peering.clone(),
            states: self.states.clone(),
            budgets: self.budgets.clone(),
            credentials: monitors.credentials.clone(),
            on_demand: diagnostics.on_demand.clone(),
            traceroutes: diagnostics.traceroutes.clone(),
            directory: directory_sync.map(|sync| sync.directory.clone()),
            notifier: features.notifier.clone(),
            deploys: features.deploys.clone(),
            slos: features.slos.clone(),
            incidents: features.incidents.clone(),
        });
        Metrics {
            exporter,
            push_targets: self.data.push_targets.clone(),
        }
    }
}
