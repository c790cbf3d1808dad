//! The components that ingest results and evaluate monitors. A single coordinator has one set for
//! all shards. In a cluster, every replica has one for the shards that it leases.

use std::sync::Arc;
use std::time::Instant;

use store::DynStore;
use tokio::sync::mpsc;
use tokio_util::sync::CancellationToken;

use super::config::Storage;
use crate::base::clock::{MonotonicClock, unix_ms};
use crate::base::sync::{ChangeSignal, WriteLock};
use crate::control::checkpoints::CheckpointWriter;
use crate::control::liveness::Liveness;
use crate::fleet::connections::Fleet;
use crate::fleet::requests::{Request, Requests};
use crate::history::cleanup::Cleanup;
use crate::history::rollups::Rollups;
use crate::ingest::admission::Admission;
use crate::ingest::ledger::Ledger;
use crate::metrics::push::PushTargets;
use crate::metrics::{self, Exporter};
use crate::monitors::contracts::{ComparisonCache, Contracts};
use crate::status::monitor_states::MonitorStates;

/// The data plane. A control plane in the same process shares these components.
#[derive(Debug)]
pub(super) struct DataPlane {
    pub(super) store: DynStore,
    pub(super) writes: WriteLock,
    pub(super) roster_changes: ChangeSignal,
    pub(super) states: Arc<MonitorStates>,
    pub(super) fleet: Arc<Fleet>,
    pub(super) admission: Arc<Admission>,
    pub(super) ledger: Arc<Ledger>,
    pub(super) rollups: Arc<Rollups>,
    pub(super) contracts: Arc<Contracts>,
    pub(super) checkpoints: Arc<CheckpointWriter>,
    pub(super) requests: Requests,
    pub(super) liveness: Arc<Liveness>,
    pub(super) exporter: Arc<Exporter>,
    pub(super) push_targets: Arc<PushTargets>,
    pub(super) shutdown: CancellationToken,
}

impl DataPlane {
    /// Creates a data plane without monitors. Returns it with the queue of its requests to agents.
    pub(super) fn new(
        store: DynStore,
        ledger: Ledger,
        config: &super::Config,
        push_targets: Arc<PushTargets>,
        shutdown: CancellationToken,
    ) -> (Self, mpsc::Receiver<Request>) {
        let started: Instant = tokio::time::Instant::now().into_std();
        let wall = telemetry::clock::wall();
        let states = Arc::new(MonitorStates::new(MonotonicClock::new(started, wall)));
        if push_targets.has_protocol(push::Protocol::OtlpTraces) {
            states.operations.enable_traces();
        }
        if push_targets.has_protocol(push::Protocol::Otlp) {
            states.operations.enable();
        }
        let (ledger, writes) = (Arc::new(ledger), WriteLock::default());
        let (fleet, admission) = (Arc::<Fleet>::default(), Arc::<Admission>::default());
        let rollups = Arc::new(Rollups::new(config.retention, unix_ms(wall)));
        let (requests, receiver) = Requests::channel();
        let contracts = Arc::new(Contracts {
            store: store.clone(),
            states: states.clone(),
            ledger: ledger.clone(),
            requests: requests.clone(),
            writes: writes.clone(),
            comparisons: ComparisonCache::default(),
        });
        let sources = metrics::DataPlane {
            states: states.clone(),
            ledger: ledger.clone(),
            admission: admission.clone(),
            rollups: rollups.clone(),
            fleet: fleet.clone(),
        };
        let max_series = config.max_exported_series;
        let exporter = Exporter::new(
            sources,
            push_targets.clone(),
            max_series,
            config.latency_buckets,
            started,
        );
        let data = Self {
            checkpoints: Arc::new(CheckpointWriter {
                store: store.clone(),
                ledger: ledger.clone(),
                states: states.clone(),
                writing: Default::default(),
            }),
            roster_changes: ChangeSignal::default(),
            liveness: Arc::default(),
            exporter: Arc::new(exporter),
            store,
            writes,
            states,
            fleet,
            admission,
            ledger,
            rollups,
            contracts,
            requests,
            push_targets,
            shutdown,
        };
        (data, receiver)
    }

    /// Creates the service that rolls up and deletes evidence, with its writes going to `store`.
    pub(super) fn cleanup(&self, store: &DynStore) -> Arc<Cleanup> {
        Arc::new(Cleanup {
            store: store.clone(),
            rollups: self.rollups.clone(),
            states: self.states.clone(),
            ledger: self.ledger.clone(),
            admission: self.admission.clone(),
        })
    }
}

/// Opens the queues of the push targets, on disk if there is a data directory.
pub(super) fn push_targets(config: &super::Config) -> anyhow::Result<Arc<PushTargets>> {
    let data_dir = match &config.storage {
        Storage::Embedded { folder, .. } => Some(folder.as_path()),
        Storage::Memory(_) => None,
    };
    Ok(Arc::new(PushTargets::open(
        &config.pushing,
        data_dir,
        config.http_listen,
        &config.outbound_dialer()?,
    )?))
}
