//! The life cycle of the shards that a replica has claimed.
//!
//! The replica loads a shard from the store and serves it without a leader. It then subscribes to the
//! shard at the leader, which sends the current state of its monitors and every later change.

mod loading;
mod maintenance;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use model::MonitorId;
use parking_lot::Mutex;
use store::{DynStore, StoreError};
use tokio::sync::Notify;

use crate::base::sync::ChangeSignal;
use crate::control::checkpoints::CheckpointWriter;
use crate::control::replay::Omitted;
use crate::fleet::connections::Fleet;
use crate::ingest::admission::Admission;
use crate::ingest::ledger::Ledger;
use crate::monitors::maintenance::MaintenanceSchedule;
use crate::scheduling::placement::{Placement, Update};
use crate::status::monitor_states::MonitorStates;

/// How often the background tasks look for work, and repeat what has failed.
const RETRY_DELAY: Duration = Duration::from_millis(500);
/// The longest time for which background work waits for a takeover.
const MAX_DEFERRAL: Duration = Duration::from_secs(120);
/// How often a release checks whether the last transitions are stored.
const POLL_INTERVAL: Duration = Duration::from_millis(10);

/// A shard goes through these phases in order. It returns to `Unsubscribed` when a link ends.
#[derive(Debug)]
enum Phase {
    /// The replica holds the lease.
    Claimed,
    /// These monitors are about to be loaded from the store.
    Listed(Vec<MonitorId>),
    /// The shard is served, and no leader has been asked for its monitors.
    Unsubscribed,
    /// The subscription with this number has delivered these monitors so far.
    Subscribing(u64, BTreeSet<MonitorId>),
    /// The leader sends every change.
    Following,
}

impl Phase {
    const fn is_served(&self) -> bool {
        !matches!(self, Self::Claimed | Self::Listed(_))
    }

    const fn is_subscribed(&self) -> bool {
        matches!(self, Self::Subscribing(..) | Self::Following)
    }

    /// Returns whether the shard is served without the current leader's state of all its monitors.
    const fn awaits_leader(&self) -> bool {
        matches!(self, Self::Unsubscribed | Self::Subscribing(..))
    }
}

#[derive(Debug)]
struct Shard {
    fence: u64,
    phase: Phase,
    /// The evidence that is still to be backfilled.
    omitted: Option<Omitted>,
}

/// The shards of one replica.
#[derive(Debug)]
pub(crate) struct Shards {
    store: DynStore,
    states: Arc<MonitorStates>,
    pub(super) admission: Arc<Admission>,
    ledger: Arc<Ledger>,
    fleet: Arc<Fleet>,
    checkpoints: Arc<CheckpointWriter>,
    placement: Placement,
    shards: Mutex<BTreeMap<u16, Shard>>,
    /// Whether a leader has sent the quarantines. They may then be newer than a read of the store.
    has_quarantines: Mutex<bool>,
    maintenance: MaintenanceSchedule,
    /// Whether a leader may have changed the stored maintenance since it was read.
    is_maintenance_stale: AtomicBool,
    /// Held while shards are loaded or unloaded.
    loading: tokio::sync::Mutex<()>,
    to_load: Notify,
    /// Signals that a shard is now served.
    pub(super) changes: ChangeSignal,
}

impl Shards {
    /// Creates an empty set of shards for the data plane that `checkpoints` belongs to.
    pub(crate) fn new(
        checkpoints: Arc<CheckpointWriter>,
        admission: Arc<Admission>,
        fleet: Arc<Fleet>,
    ) -> Self {
        Self {
            placement: Placement::new(checkpoints.states.clone(), admission.clone()),
            store: checkpoints.store.clone(),
            states: checkpoints.states.clone(),
            ledger: checkpoints.ledger.clone(),
            admission,
            fleet,
            checkpoints,
            shards: Mutex::default(),
            has_quarantines: Mutex::default(),
            maintenance: MaintenanceSchedule::default(),
            is_maintenance_stale: AtomicBool::default(),
            loading: tokio::sync::Mutex::default(),
            to_load: Notify::new(),
            changes: ChangeSignal::default(),
        }
    }

    /// Loads claimed shards and keeps them current. Runs until it is aborted or the store fails
    /// permanently.
    pub(crate) async fn run(self: Arc<Self>) -> anyhow::Result<()> {
        tokio::select! {
            error = self.keep_loading() => Err(error.into()),
            never = self.keep_backfilling() => match never {},
            never = self.follow_stored_maintenance() => match never {},
        }
    }

    /// Adds a shard whose lease was claimed.
    pub(crate) fn add(&self, shard: u16, fence: u64) {
        self.shards.lock().entry(shard).or_insert_with(|| {
            self.admission.begin_takeover(shard);
            self.ledger.takeover.begin(MAX_DEFERRAL);
            Shard {
                fence,
                phase: Phase::Claimed,
                omitted: None,
            }
        });
        self.to_load.notify_one();
    }

    /// Stops serving shards. Returns once their evidence and transitions are stored.
    pub(crate) async fn remove(&self, shards: &[u16]) -> Result<(), StoreError> {
        let _loading = self.loading.lock().await;
        let mut served = self.serving();
        served.retain(|shard| shards.contains(shard));
        let is_kept = |shard: &u16, _: &mut Shard| !shards.contains(shard);
        self.shards.lock().retain(is_kept);
        self.end_takeover();
        self.ledger.release(&self.store, shards).await?;
        // A replay suspends the evaluators, so that no further transition is produced.
        self.states.shards(shards).begin_replay().await;
        let now = self.states.clock.ms(tokio::time::Instant::now().into_std());
        self.checkpoints.finish(&served).await;
        let is_pending = || {
            self.states
                .oldest_unstored()
                .is_some_and(|it| it.transition.at <= now)
        };
        while is_pending() {
            tokio::time::sleep(POLL_INTERVAL).await;
        }
        self.states.shards(shards).remove().await;
        for shard in shards {
            self.admission.remove_shard(*shard);
        }
        Ok(())
    }

    /// Returns whether a shard was added and not removed.
    pub(crate) fn has(&self, shard: u16) -> bool {
        self.shards.lock().contains_key(&shard)
    }

    /// Returns whether the store keeps rejecting a transition of these shards.
    pub(crate) fn is_backlog_stalled(&self) -> bool {
        let now = tokio::time::Instant::now().into_std();
        self.states.is_backlog_stalled(now)
    }

    /// Returns the shards whose monitors are being evaluated, in ascending order.
    pub(crate) fn serving(&self) -> Vec<u16> {
        self.in_phase(Phase::is_served)
    }

    /// Returns those of them that the current leader has been asked for.
    pub(super) fn subscribed(&self) -> Vec<u16> {
        self.in_phase(Phase::is_subscribed)
    }

    /// Returns whether the replica has shards, and the leader has confirmed all of them.
    pub(super) fn are_followed(&self) -> bool {
        let shards = self.shards.lock();
        !shards.is_empty()
            && shards
                .values()
                .all(|it| matches!(it.phase, Phase::Following))
    }

    /// Returns whether the current link has yet to deliver the monitors of a served shard.
    pub(super) fn await_leader(&self) -> bool {
        let shards = self.shards.lock();
        shards.values().any(|it| it.phase.awaits_leader())
    }

    fn in_phase(&self, is_wanted: impl Fn(&Phase) -> bool) -> Vec<u16> {
        let shards = self.shards.lock();
        let wanted = shards.iter().filter(|(_, shard)| is_wanted(&shard.phase));
        wanted.map(|(number, _)| *number).collect()
    }

    /// Records that the link to the leader has ended.
    pub(super) fn unsubscribe(&self) {
        let mut shards = self.shards.lock();
        for shard in shards.values_mut().filter(|it| it.phase.is_subscribed()) {
            shard.phase = Phase::Unsubscribed;
            self.is_maintenance_stale.store(true, Ordering::SeqCst);
        }
    }

    /// Starts subscription `number` for the served shards that have none, and returns them.
    pub(super) fn subscribe(&self, number: u64) -> Vec<u16> {
        let mut shards = self.shards.lock();
        let new = shards
            .iter_mut()
            .filter(|(_, it)| matches!(it.phase, Phase::Unsubscribed));
        let start = |(id, shard): (&u16, &mut Shard)| {
            shard.phase = Phase::Subscribing(number, BTreeSet::new());
            *id
        };
        new.map(start).collect()
    }

    /// Applies a change from the leader. One for a shard without a subscription is ignored, because
    /// the subscription delivers the whole monitor.
    pub(super) fn apply(&self, update: Update) {
        let Some(id) = update.monitor().cloned() else {
            let mut has_quarantines = self.has_quarantines.lock();
            *has_quarantines |= matches!(update, Update::Quarantine { .. });
            return self.placement.apply(update);
        };
        let mut shards = self.shards.lock();
        let shard = shards.get_mut(&id.shard());
        let Some(shard) = shard.filter(|it| it.phase.is_subscribed()) else {
            return;
        };
        if let Update::Spec(placed) = &update {
            let monitor = &placed.monitor;
            self.maintenance.set(monitor);
            if let Phase::Subscribing(_, received) = &mut shard.phase {
                received.insert(id);
            }
        } else if let Update::Remove(_) = &update {
            self.maintenance.remove(&id);
        }
        self.placement.apply(update);
    }

    /// Completes a subscription. Monitors that it did not deliver were deleted in the meantime.
    pub(super) async fn complete(&self, number: u64) {
        let is_this = |phase: &Phase| matches!(phase, Phase::Subscribing(it, _) if *it == number);
        for index in self.in_phase(is_this) {
            let names = self.states.shards(&[index]).names().await;
            let received = {
                let mut shards = self.shards.lock();
                let shard = shards.get_mut(&index).filter(|it| is_this(&it.phase));
                shard.map(|it| std::mem::replace(&mut it.phase, Phase::Following))
            };
            if let Some(Phase::Subscribing(_, received)) = received {
                let ids = names.iter().filter_map(|name| name.parse().ok());
                for id in ids.filter(|id| !received.contains(id)) {
                    self.apply(Update::Remove(id));
                }
            }
        }
        self.end_takeover();
    }

    /// Lets background work continue if the leader has confirmed every shard.
    fn end_takeover(&self) {
        let shards = self.shards.lock();
        let mut phases = shards.values().map(|it| &it.phase);
        if phases.all(|it| matches!(it, Phase::Following)) {
            self.ledger.takeover.end();
        }
    }
}
