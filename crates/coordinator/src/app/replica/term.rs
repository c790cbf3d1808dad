//! One term of a replica: from joining the cluster until it leaves or loses its leases.

use std::sync::Arc;
use std::time::Duration;

use store::{DynStore, Store as _};
use store_postgres::PostgresStore;
use tokio::sync::mpsc;
use tokio::time::timeout;
use tokio_util::sync::CancellationToken;

use super::Process;
use super::leader::Leadership;
use super::leases::{Leases, LeasesError};
use super::routing::{OtherReplicas, follow_domains};
use crate::app::background::DataTasks;
use crate::app::data_plane::DataPlane;
use crate::base::tasks::{Supervisor, TaskGroup};
use crate::cluster::membership::Membership;
use crate::fleet::requests::Request;
use crate::grpc::evidence::Evidence;
use crate::grpc::intake::Intake;
use crate::ingest::ledger::Ledger;
use crate::replica::leader_link::LeaderLink;
use crate::replica::shards::Shards;

/// Time limit for leaving the cluster. The leases expire by themselves otherwise.
const LEAVE_TIMEOUT: Duration = Duration::from_secs(2);
const RELOAD_RETRY_DELAY: Duration = Duration::from_secs(1);

/// How a term ended.
pub(super) enum TermEnd {
    /// The replica is shutting down.
    Left,
    /// The replica must join again.
    Interrupted {
        reason: anyhow::Error,
        /// Its control plane, if it was the leader. It only serves reads now.
        leadership: Option<Leadership>,
    },
}

/// Runs a term. Returns an error only if joining again would not help.
pub(super) async fn run(process: &Arc<Process>, store: PostgresStore) -> anyhow::Result<TermEnd> {
    let (id, view) = (process.peers.id(), process.view.clone());
    let membership = match Membership::join(store.clone(), id, &process.contact, view).await {
        Ok(membership) => membership,
        Err(error) => {
            let (reason, leadership) = (error.into(), None);
            return Ok(TermEnd::Interrupted { reason, leadership });
        }
    };
    tracing::info!(
        replicas = process.view.borrow().live().count(),
        "joined the cluster"
    );
    let stop = CancellationToken::new();
    let supervisor = Supervisor::new(stop.clone());
    let (shared, targets) = (
        DynStore::new(store.clone()),
        Arc::clone(&process.push_targets),
    );
    let (data, requests) = DataPlane::new(
        shared,
        Ledger::unowned(),
        &process.config,
        targets,
        stop.clone(),
    );
    let data = Arc::new(data);
    let mut tasks = supervisor.group();
    let shards = start(process, &store, &data, requests, &mut tasks);
    let data_tasks = DataTasks::start(&data, &process.config, &supervisor);

    let mut leases = Leases::new(process, &membership, &store, &data, &shards);
    let mut durable = store.durable();
    let result = tokio::select! {
        biased;
        lost = membership.keep_alive() => Err(LeasesError::Interrupted(lost.into())),
        () = async { while durable.changed().await.is_ok() {} } => {
            Err(LeasesError::Interrupted(anyhow::anyhow!("the database rejected a write of evidence")))
        }
        () = stop.cancelled() => {
            let failure = supervisor.result().err();
            Err(LeasesError::Interrupted(failure.unwrap_or_else(|| anyhow::anyhow!("a task stopped"))))
        }
        result = leases.run() => result,
    };
    let leadership = leases.into_leadership();
    if let Some(leadership) = &leadership {
        leadership.freeze();
    }
    process.evidence.send_replace(None);
    stop.cancel();
    tasks.abort().await;
    match result {
        Ok(()) => {
            data_tasks.stop().await;
            let _ = timeout(LEAVE_TIMEOUT, membership.leave()).await;
            Ok(TermEnd::Left)
        }
        Err(LeasesError::Interrupted(reason)) => {
            data_tasks.abort().await;
            // The exporter outlives the term. Other replicas now export these monitors.
            let shards = Vec::from_iter(0..model::monitor::SHARDS);
            data.states.shards(&shards).remove().await;
            Ok(TermEnd::Interrupted { reason, leadership })
        }
        Err(LeasesError::Fatal(error)) => {
            data_tasks.abort().await;
            let _ = timeout(LEAVE_TIMEOUT, membership.leave()).await;
            Err(error)
        }
    }
}

/// Connects a new data plane to the leader, the other replicas and the process's listeners.
fn start(
    process: &Arc<Process>,
    store: &PostgresStore,
    data: &Arc<DataPlane>,
    requests: mpsc::Receiver<Request>,
    tasks: &mut TaskGroup,
) -> Arc<Shards> {
    let domains = follow_domains(Arc::clone(process), data.store.clone());
    tasks.spawn("status-page-domains", domains);
    // Each shard has a start-up of its own.
    data.admission.finish_startup();
    let shards = Arc::new(Shards::new(
        data.checkpoints.clone(),
        data.admission.clone(),
        data.fleet.clone(),
    ));
    tasks.spawn_fallible("shard-loader", Arc::clone(&shards).run());
    let link = LeaderLink {
        peers: Arc::clone(&process.peers),
        view: process.view.subscribe(),
        shards: Arc::clone(&shards),
        states: Arc::clone(&data.states),
        contracts: Arc::clone(&data.contracts),
        fleet: Arc::clone(&data.fleet),
    };
    tasks.spawn("leader-link", link.run(requests));
    tasks.spawn("rollups", data.cleanup(&data.store).run_rollups());
    let trust = follow_trust(Arc::clone(process), store.clone(), Arc::clone(data));
    tasks.spawn("trust-changes", trust);
    process
        .status
        .set_data_plane(Arc::clone(&shards), Arc::clone(&data.exporter));
    process.evidence.send_replace(Some(Evidence {
        intake: intake(data),
        replicas: Some(OtherReplicas::start(process, tasks)),
    }));
    shards
}

fn intake(data: &DataPlane) -> Arc<Intake> {
    Arc::new(Intake {
        store: data.store.clone(),
        ledger: data.ledger.clone(),
        admission: data.admission.clone(),
        states: data.states.clone(),
        fleet: data.fleet.clone(),
        roster_changes: data.roster_changes.clone(),
        shutdown: data.shutdown.clone(),
        log_caps: Default::default(),
        announcements: Default::default(),
        control: Default::default(),
        spare_epochs: Default::default(),
        newest_sessions: Default::default(),
    })
}

/// Applies revocations and CA rotations that any replica has stored.
async fn follow_trust(process: Arc<Process>, store: PostgresStore, data: Arc<DataPlane>) {
    let mut changes = store.trust_changes();
    loop {
        data.roster_changes.notify();
        if let Err(error) = process.ca.reload(&data.store).await {
            tracing::debug!(%error, "cannot reload the certificate authority; retrying");
            tokio::time::sleep(RELOAD_RETRY_DELAY).await;
        } else if changes.changed().await.is_err() {
            return;
        }
    }
}
