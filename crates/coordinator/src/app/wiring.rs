//! Creates the services of a coordinator and connects them to each other.

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::{Duration, Instant};

use anyhow::Context as _;
use dial::Dialer;
use store::DynStore;
use tokio::sync::Semaphore;
use tokio_util::sync::CancellationToken;

use super::config::{Config, Storage};
use super::features::{self, Parts};
use crate::access::audit::AuditLog;
use crate::access::callers::{Access, AccessOptions};
use crate::access::keys::{self, ApiKeys};
use crate::base::clock::{MonotonicClock, unix_ms};
use crate::base::log_cap::AgentLogCaps;
use crate::base::sync::{ChangeSignal, WriteLock};
use crate::control::ca_rotation::CaRotation;
use crate::control::revocation::Revocations;
use crate::control::upgrades::UpgradeAdvisor;
use crate::credentials::Credentials;
use crate::credentials::auth_check::AuthChecks;
use crate::diagnostics::on_demand::{OnDemand, OnDemandRunner};
use crate::diagnostics::traceroute::{Tracer, Traceroutes};
use crate::fleet::commands::Commands;
use crate::fleet::connections::Fleet;
use crate::history::rollups::Rollups;
use crate::identity::announcements::RosterAnnouncements;
use crate::identity::ca::CaManager;
use crate::ingest::admission::Admission;
use crate::ingest::ledger::Ledger;
use crate::metrics::push::PushTargets;
use crate::metrics::{ControlPlane, DataPlane, Exporter};
use crate::monitors::contracts::{self, ComparisonCache, Contracts};
use crate::monitors::directory::{DirectorySync, MonitorDirectory};
use crate::monitors::maintenance::{Maintenance, MaintenanceSchedule};
use crate::monitors::registry::{self, Registry};
use crate::resources::Resources;
use crate::scheduling::assignment::{Assigner, Assignments};
use crate::scheduling::placement::Placement;
use crate::scheduling::request_budget::RequestBudgets;
use crate::state::{
    Agents, AppState, Clients, Diagnostics, Evidence, Features, HandlerOptions, Metrics, Monitors,
    Scheduling,
};
use crate::status::monitor_states::MonitorStates;
use crate::status::reader::StatusReader;

/// Builds the state of a coordinator from its store and settings.
///
/// `grpc` is the address of the agent listener. `dialer` fetches the keys of OIDC issuers.
pub(super) async fn build(
    store: DynStore,
    config: &Config,
    grpc: SocketAddr,
    dialer: Option<Dialer>,
    shutdown: CancellationToken,
) -> anyhow::Result<AppState> {
    let ledger = Ledger::open(&store)
        .await
        .context("taking ownership of the shards")?;
    let wiring = Wiring::new(store, config, shutdown);
    let scheduling = wiring.scheduling();
    let resources = Resources::open(&wiring.store, config.monitors_dir.is_some()).await;
    let resources = Arc::new(resources.context("reading the channels, routes, SLOs and pages")?);
    let monitors = wiring.monitors(&scheduling, &resources).await?;
    let now = telemetry::clock::wall();
    let ca = CaManager::open(&wiring.store, now.into())
        .await
        .context("opening the certificate authority")?;
    let clients = wiring.clients(dialer).await?;
    let agents = wiring.agents(Arc::new(ca), &clients);
    let evidence = Evidence {
        ledger: Arc::new(ledger),
        admission: wiring.admission.clone(),
        rollups: Arc::new(Rollups::new(config.retention, unix_ms(now))),
    };
    let diagnostics = wiring.diagnostics();
    let parts = Parts {
        config,
        store: &wiring.store,
        resources: &resources,
        agents: &agents,
        monitors: &monitors,
        scheduling: &scheduling,
        evidence: &evidence,
    };
    let features = features::build(&parts).await?;
    let metrics = wiring.metrics(&parts, &clients, &diagnostics, &features)?;
    let listen_address = (!grpc.ip().is_unspecified()).then(|| grpc.to_string());
    Ok(AppState {
        options: HandlerOptions {
            public_summary: config.public_summary,
            endpoint: config.endpoint.clone().or(listen_address),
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
        backups: Arc::new(Semaphore::new(1)),
    })
}

/// The components that services of more than one group need. It is dropped after startup.
struct Wiring<'a> {
    config: &'a Config,
    store: DynStore,
    shutdown: CancellationToken,
    started: Instant,
    writes: WriteLock,
    roster_changes: ChangeSignal,
    states: Arc<MonitorStates>,
    status: StatusReader,
    fleet: Arc<Fleet>,
    commands: Arc<Commands>,
    admission: Arc<Admission>,
    assignments: Arc<Assignments>,
    budgets: Arc<RequestBudgets>,
}

impl<'a> Wiring<'a> {
    fn new(store: DynStore, config: &'a Config, shutdown: CancellationToken) -> Self {
        let started = tokio::time::Instant::now().into_std();
        let clock = MonotonicClock::new(started, telemetry::clock::wall());
        let states = Arc::new(MonitorStates::new(clock));
        Self {
            config,
            store,
            shutdown,
            started,
            writes: WriteLock::default(),
            roster_changes: ChangeSignal::default(),
            status: StatusReader::local(states.clone()),
            states,
            fleet: Arc::default(),
            commands: Arc::default(),
            admission: Arc::default(),
            assignments: Arc::default(),
            budgets: Arc::new(RequestBudgets::new(config.max_requests_per_minute)),
        }
    }

    fn certificate_lifetime(&self) -> Duration {
        Duration::from_secs(3600 * u64::from(self.config.certificate_hours))
    }

    fn scheduling(&self) -> Scheduling {
        let placement = Arc::new(Placement::new(self.states.clone(), self.admission.clone()));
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

    /// Creates the monitor services, and loads the stored monitors and contracts into them.
    async fn monitors(
        &self,
        scheduling: &Scheduling,
        resources: &Arc<Resources>,
    ) -> anyhow::Result<Monitors> {
        let credentials = Arc::new(Credentials::default());
        let schedule = MaintenanceSchedule::default();
        registry::load(&self.store, &scheduling.placement, &credentials, &schedule)
            .await
            .context("reading the monitors")?;
        contracts::restore(&self.store, &self.states)
            .await
            .context("reading the contracts")?;
        let maintenance = Arc::new(Maintenance {
            store: self.store.clone(),
            schedule: Arc::new(schedule),
            assignments: self.assignments.clone(),
            placement: scheduling.placement.clone(),
            writes: self.writes.clone(),
        });
        let registry = Arc::new(Registry {
            store: self.store.clone(),
            credentials: credentials.clone(),
            maintenance: maintenance.clone(),
            assigner: scheduling.assigner.clone(),
            writes: self.writes.clone(),
            has_directory: self.config.monitors_dir.is_some(),
        });
        let contracts = Arc::new(Contracts {
            store: self.store.clone(),
            states: self.states.clone(),
            commands: self.commands.clone(),
            writes: self.writes.clone(),
            comparisons: ComparisonCache::default(),
        });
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
        Ok(Monitors {
            status: self.status.clone(),
            states: self.states.clone(),
            registry,
            directory_sync,
            maintenance,
            contracts,
            credentials,
            auth_checks,
        })
    }

    /// Opens the audit log, loads the admin key and creates the API's access control.
    async fn clients(&self, dialer: Option<Dialer>) -> anyhow::Result<Clients> {
        let config = self.config;
        let audit = AuditLog::open(&self.store, config.audit.clone()).await?;
        keys::load_admin_key(&self.store, config.admin_key_file.as_deref()).await?;
        let access = Arc::new(Access::new(AccessOptions {
            trusted_proxies: config.trusted_proxies.clone(),
            key_requests_per_minute: config.key_requests_per_minute,
            pipelines: config.pipelines.clone(),
            dialer,
        }));
        let keys = Arc::new(ApiKeys {
            store: self.store.clone(),
            access: access.clone(),
        });
        Ok(Clients {
            access,
            keys,
            audit: Arc::new(audit),
        })
    }

    fn agents(&self, ca: Arc<CaManager>, clients: &Clients) -> Agents {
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
            states: self.states.clone(),
            fleet: self.fleet.clone(),
            keys: clients.keys.clone(),
            writes: self.writes.clone(),
            roster_changes: self.roster_changes.clone(),
        });
        let upgrades = UpgradeAdvisor {
            store: self.store.clone(),
            fleet: self.fleet.clone(),
            status: self.status.clone(),
            assignments: self.assignments.clone(),
        };
        Agents {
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

    /// Opens the queues of the push targets, and creates the exporter.
    fn metrics(
        &self,
        parts: &Parts<'_>,
        clients: &Clients,
        diagnostics: &Diagnostics,
        features: &Features,
    ) -> anyhow::Result<Metrics> {
        let (agents, monitors, evidence) = (parts.agents, parts.monitors, parts.evidence);
        let config = self.config;
        let data_dir = match &config.storage {
            Storage::Embedded { folder, .. } => Some(folder.as_path()),
            Storage::Memory(_) => None,
        };
        let push_targets = PushTargets::open(&config.pushing, data_dir, config.http_listen)?;
        let push_targets = Arc::new(push_targets);
        let directory_sync = monitors.directory_sync.as_ref();
        let data = DataPlane {
            states: self.states.clone(),
            ledger: evidence.ledger.clone(),
            admission: self.admission.clone(),
            rollups: evidence.rollups.clone(),
            fleet: self.fleet.clone(),
        };
        let max_series = config.max_exported_series;
        let exporter = Arc::new(Exporter::new(
            data,
            push_targets.clone(),
            max_series,
            self.started,
        ));
        exporter.attach(ControlPlane {
            started: self.started,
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
        Ok(Metrics {
            exporter,
            push_targets,
        })
    }
}
