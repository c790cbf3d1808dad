//! What the parts of a coordinator share.

use std::sync::Arc;
use std::time::Duration;

use tokio::sync::{Mutex, Semaphore, watch};
use tokio_util::sync::CancellationToken;

use crate::api::Access;
use crate::assigning::Assigned;
use crate::audit::Audit;
use crate::authority::Authorities;
use crate::board::Board;
use crate::contracts::Compared;
use crate::credentials::Credentials;
use crate::fleet::Fleet;
use crate::folder::Folder;
use crate::gate::Gate;
use crate::grpc::Announced;
use crate::heartbeat::Pulse;
use crate::ledger::Ledger;
use crate::loads::Loads;
use crate::log_cap::AgentLogCaps;
use crate::maintenance::Maintenance;
use crate::metrics::Exported;
use crate::on_demand::OnDemand;
use crate::orders::Orders;
use crate::paths::Paths;
use crate::peering::Peering;
use crate::pushing::Targets;
use crate::rollups::Rollups;

/// All of them; each handler and each task has a reference.
#[derive(Debug)]
pub(crate) struct Hub<S> {
    pub(crate) store: S,
    pub(crate) board: Board,
    pub(crate) fleet: Fleet,
    pub(crate) ledger: Ledger,
    /// Whose evidence counts.
    pub(crate) gate: Gate,
    /// Who watches what.
    pub(crate) assigned: Assigned,
    /// What that costs targets, and how often each monitor is probed for it.
    pub(crate) loads: Loads,
    /// What is asked of agents at once.
    pub(crate) orders: Orders,
    /// The credentials of monitors.
    pub(crate) credentials: Credentials,
    /// Which monitors are being worked on.
    pub(crate) maintenance: Maintenance,
    /// Probes that users wait for.
    pub(crate) on_demand: OnDemand,
    /// The ways to targets on which agents disagree.
    pub(crate) paths: Paths,
    /// Which agents watch the paths to which others.
    pub(crate) peering: Peering,
    /// What evidence is rolled up into, and how long that is kept.
    pub(crate) rollups: Rollups,
    /// What changed between tools that were compared lately.
    pub(crate) compared: Compared,
    /// Who calls the API, and how much.
    pub(crate) access: Arc<Access>,
    /// Who changed what.
    pub(crate) audit: Audit,
    /// What metrics may show.
    pub(crate) exported: Exported,
    /// Whether everybody may read the verdicts.
    pub(crate) public_summary: bool,
    /// When this coordinator began.
    pub(crate) started: std::time::Instant,
    /// Held while store and board change together.
    pub(crate) writes: Mutex<()>,
    /// Counts changes of the monitors; watch streams follow it.
    pub(crate) changes: watch::Sender<u64>,
    /// Whom the mesh trusts, and who signs for agents.
    pub(crate) authorities: Authorities,
    /// How long an agent's certificate lasts.
    pub(crate) certificate_life: Duration,
    /// Where agents reach this coordinator.
    pub(crate) endpoint: Option<String>,
    /// Counts changes of the roster; streams of agents follow it.
    pub(crate) roster_changes: watch::Sender<u64>,
    /// Which changes that agents caused are counted there.
    pub(crate) announced: Announced,
    /// How much each agent may have written into the log.
    pub(crate) log_caps: AgentLogCaps,
    /// The folder whose monitors are followed.
    pub(crate) folder: Option<Folder>,
    /// Fires when the coordinator is about to leave.
    pub(crate) leaving: CancellationToken,
    /// Whether the judges work.
    pub(crate) pulse: Pulse,
    /// Where metrics are sent.
    pub(crate) targets: Targets,
    /// The turn to make a backup: one at a time.
    pub(crate) backups: Arc<Semaphore>,
}
