//! The components that report streams use. Every replica of a cluster has them, whereas only the
//! leader has an [`AppState`].

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Instant;

use parking_lot::{Mutex, RwLock};
use rpc::v1;
use store::DynStore;
use tokio_util::sync::CancellationToken;

use crate::base::log_cap::AgentLogCaps;
use crate::base::sync::ChangeSignal;
use crate::credentials::rejections;
use crate::fleet::connections::Fleet;
use crate::identity::announcements::RosterAnnouncements;
use crate::ingest::admission::Admission;
use crate::ingest::ledger::Ledger;
use crate::ingest::spare_epochs::SpareEpochs;
use crate::state::AppState;
use crate::status::monitor_states::MonitorStates;

/// Receives the parts of report streams that concern the control plane.
pub(crate) trait ControlPlane: std::fmt::Debug + Send + Sync {
    /// Records an agent's measurements of the network paths to its peers.
    fn record_paths(&self, agent: &str, paths: &[v1::PeerPath], received: Instant);

    /// Renews early the access tokens that targets rejected in a frame's probes. `received_ms` is
    /// in milliseconds since the Unix epoch.
    fn report_rejections(&self, agent: &str, frame: &v1::EvidenceFrame, received_ms: u64);
}

impl ControlPlane for AppState {
    fn record_paths(&self, agent: &str, paths: &[v1::PeerPath], received: Instant) {
        self.agents.peering.record_paths(agent, paths, received);
    }

    fn report_rejections(&self, agent: &str, frame: &v1::EvidenceFrame, received_ms: u64) {
        for rejection in rejections::read(frame, agent, &self.scheduling.assignments, received_ms) {
            self.monitors.credentials.report_rejection(rejection);
        }
    }
}

/// The components that authenticate report streams and apply their messages.
#[derive(Debug)]
pub(crate) struct Intake {
    pub(crate) store: DynStore,
    pub(crate) ledger: Arc<Ledger>,
    pub(crate) admission: Arc<Admission>,
    pub(crate) states: Arc<MonitorStates>,
    pub(crate) fleet: Arc<Fleet>,
    pub(crate) spare_epochs: SpareEpochs,
    pub(crate) log_caps: AgentLogCaps,
    pub(crate) roster_changes: ChangeSignal,
    pub(crate) announcements: RosterAnnouncements,
    pub(crate) shutdown: CancellationToken,
    /// `None` while this replica is not the leader.
    pub(crate) control: RwLock<Option<Arc<dyn ControlPlane>>>,
    /// The stream number and attempt of each agent's newest relayed session.
    pub(crate) newest_sessions: Mutex<BTreeMap<String, (u64, u64)>>,
}

impl Intake {
    /// Creates the intake of a single coordinator.
    pub(crate) fn of(state: &Arc<AppState>) -> Arc<Self> {
        Arc::new(Self {
            store: state.store.clone(),
            ledger: state.evidence.ledger.clone(),
            admission: state.evidence.admission.clone(),
            states: state.monitors.states.clone(),
            fleet: state.agents.fleet.clone(),
            log_caps: state.agents.log_caps.clone(),
            roster_changes: state.agents.roster_changes.clone(),
            announcements: state.agents.announcements.clone(),
            shutdown: state.shutdown.clone(),
            control: RwLock::new(Some(state.clone())),
            spare_epochs: Default::default(),
            newest_sessions: Mutex::default(),
        })
    }

    /// Connects or disconnects the control plane when this replica gains or loses the leader role.
    pub(crate) fn set_control(&self, control: Option<Arc<dyn ControlPlane>>) {
        *self.control.write() = control;
    }

    pub(super) fn control(&self) -> Option<Arc<dyn ControlPlane>> {
        self.control.read().clone()
    }
}

/// The components that authenticate an agent.
pub(super) struct Membership<'a> {
    pub(super) store: &'a DynStore,
    pub(super) fleet: &'a Arc<Fleet>,
    pub(super) log_caps: &'a AgentLogCaps,
    pub(super) changes: &'a ChangeSignal,
    pub(super) announcements: &'a RosterAnnouncements,
}

/// The state of a service that authenticates agents.
pub(super) trait HasMembership: Send + Sync {
    fn membership(&self) -> Membership<'_>;
}

impl HasMembership for Intake {
    fn membership(&self) -> Membership<'_> {
        Membership {
            store: &self.store,
            fleet: &self.fleet,
            log_caps: &self.log_caps,
            changes: &self.roster_changes,
            announcements: &self.announcements,
        }
    }
}

impl HasMembership for AppState {
    fn membership(&self) -> Membership<'_> {
        Membership {
            store: &self.store,
            fleet: &self.agents.fleet,
            log_caps: &self.agents.log_caps,
            changes: &self.agents.roster_changes,
            announcements: &self.agents.announcements,
        }
    }
}

impl<T: HasMembership> HasMembership for Arc<T> {
    fn membership(&self) -> Membership<'_> {
        T::membership(self)
    }
}
