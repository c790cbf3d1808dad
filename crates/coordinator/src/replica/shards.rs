//! Loads the shards that a replica has claimed into its data plane, and unloads those that it
//! releases.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use model::MonitorId;
use parking_lot::Mutex;
use store::{DynStore, StoreError};
use tokio::sync::Notify;

use crate::base::sync::ChangeSignal;
use crate::control::replay::replay_lanes;
use crate::ingest::admission::Admission;
use crate::ingest::ledger::Ledger;
use crate::monitors::contracts;
use crate::scheduling::placement::{Placement, Update};
use crate::status::monitor_states::MonitorStates;

const RETRY_DELAY: Duration = Duration::from_millis(500);
/// How often a release checks whether the last transitions are stored.
const POLL_INTERVAL: Duration = Duration::from_millis(10);

#[derive(Debug)]
enum Phase {
    /// The monitors are arriving from the leader. They are not evaluated yet.
    Receiving,
    /// Stored evidence is being replayed. Changes from the leader wait until that has finished.
    Replaying(Vec<Update>),
    Serving,
}

#[derive(Debug)]
struct Shard {
    fence: u64,
    phase: Phase,
    /// Whether the current link has been asked for the shard's monitors.
    is_subscribed: bool,
    /// The number of an incomplete subscription, and the monitors that it has delivered so far.
    received: Option<(u64, BTreeSet<MonitorId>)>,
}

/// The shards of one replica.
#[derive(Debug)]
pub(crate) struct Shards {
    store: DynStore,
    states: Arc<MonitorStates>,
    pub(super) admission: Arc<Admission>,
    ledger: Arc<Ledger>,
    placement: Arc<Placement>,
    shards: Mutex<BTreeMap<u16, Shard>>,
    /// Held while shards are loaded or unloaded.
    loading: tokio::sync::Mutex<()>,
    to_load: Notify,
    /// Signals that a shard was claimed, or is now served.
    pub(super) changes: ChangeSignal,
}

impl Shards {
    /// Creates an empty set of shards for a data plane.
    pub(crate) fn new(
        store: DynStore,
        states: Arc<MonitorStates>,
        admission: Arc<Admission>,
        ledger: Arc<Ledger>,
    ) -> Self {
        Self {
            placement: Arc::new(Placement::new(states.clone(), admission.clone())),
            store,
            states,
            admission,
            ledger,
            shards: Mutex::default(),
            loading: tokio::sync::Mutex::default(),
            to_load: Notify::new(),
            changes: ChangeSignal::default(),
        }
    }

    /// Adds a shard whose lease was claimed. It is served once the leader has sent its monitors.
    pub(crate) fn add(&self, shard: u16, fence: u64) {
        self.shards.lock().entry(shard).or_insert_with(|| {
            self.admission.begin_takeover(shard);
            Shard {
                fence,
                phase: Phase::Receiving,
                is_subscribed: false,
                received: None,
            }
        });
        self.changes.notify();
    }

    /// Stops serving shards. Returns once their evidence and transitions are stored.
    pub(crate) async fn remove(&self, shards: &[u16]) -> Result<(), StoreError> {
        let _loading = self.loading.lock().await;
        let is_kept = |shard: &u16, _: &mut Shard| !shards.contains(shard);
        self.shards.lock().retain(is_kept);
        self.ledger.release(&self.store, shards).await?;
        // A replay suspends the evaluators, so that no further transition is produced.
        self.states.begin_replay(shards).await;
        let now = self.states.clock.ms(tokio::time::Instant::now().into_std());
        let is_pending = || {
            self.states
                .oldest_unstored()
                .is_some_and(|it| it.transition.at <= now)
        };
        while is_pending() {
            tokio::time::sleep(POLL_INTERVAL).await;
        }
        self.states.remove_lanes(shards).await;
        for shard in shards {
            self.admission.remove_lane(*shard);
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
        self.in_phase(|phase| matches!(phase, Phase::Serving))
    }

    /// Returns whether the replica has shards, and evaluates all of them.
    pub(super) fn are_served(&self) -> bool {
        let shards = self.shards.lock();
        !shards.is_empty() && shards.values().all(|it| matches!(it.phase, Phase::Serving))
    }

    fn in_phase(&self, is_wanted: impl Fn(&Phase) -> bool) -> Vec<u16> {
        let shards = self.shards.lock();
        let wanted = shards.iter().filter(|(_, shard)| is_wanted(&shard.phase));
        wanted.map(|(number, _)| *number).collect()
    }

    /// Prepares for a new link to a leader, on which every shard is subscribed to again.
    pub(super) async fn reset_subscriptions(&self) {
        // A subscription cannot complete for a shard that is being replayed.
        while !self
            .in_phase(|phase| matches!(phase, Phase::Replaying(_)))
            .is_empty()
        {
            tokio::time::sleep(POLL_INTERVAL).await;
        }
        for shard in self.shards.lock().values_mut() {
            (shard.is_subscribed, shard.received) = (false, None);
        }
    }

    /// Returns whether the current link has yet to deliver the monitors of a served shard.
    pub(super) fn is_resubscribing(&self) -> bool {
        self.shards.lock().values().any(|shard| {
            matches!(shard.phase, Phase::Serving)
                && (!shard.is_subscribed || shard.received.is_some())
        })
    }

    /// Starts subscription `number` for the served or unserved shards that have none, and returns them.
    pub(super) fn subscribe(&self, number: u64, is_served: bool) -> Vec<u16> {
        let mut shards = self.shards.lock();
        let new = shards.iter_mut().filter(|(_, shard)| {
            !shard.is_subscribed && matches!(shard.phase, Phase::Serving) == is_served
        });
        let start = |(id, shard): (&u16, &mut Shard)| {
            (shard.is_subscribed, shard.received) = (true, Some((number, BTreeSet::new())));
            *id
        };
        new.map(start).collect()
    }

    /// Applies a change from the leader, unless it is for a shard that this replica does not have.
    pub(super) fn apply(&self, update: Update) {
        let Some(id) = update.monitor().cloned() else {
            return self.placement.apply(update);
        };
        let mut shards = self.shards.lock();
        let Some(shard) = shards.get_mut(&id.lane()) else {
            return;
        };
        let is_spec = matches!(update, Update::Spec(_));
        match &mut shard.phase {
            Phase::Replaying(deferred) => deferred.push(update),
            Phase::Serving => self.placement.apply(update),
            Phase::Receiving => {
                self.expect_agents(&update);
                self.placement.apply(update);
                self.states.suspend(id.as_str());
            }
        }
        if let Some((_, received)) = shard.received.as_mut().filter(|_| is_spec) {
            received.insert(id);
        }
    }

    /// Treats assigned agents that this replica has never seen as just seen, so that none is silent
    /// before it has had a chance to reconnect.
    fn expect_agents(&self, update: &Update) {
        let Update::Agents { witnesses, .. } = update else {
            return;
        };
        for witness in witnesses {
            let (_, known_since) = self.states.fault(&witness.agent);
            if known_since.is_none() {
                self.states
                    .record_activity(&witness.agent, tokio::time::Instant::now().into_std());
            }
        }
    }

    /// Completes a subscription. Monitors that it did not deliver were deleted in the meantime.
    pub(super) async fn complete(&self, number: u64) {
        let mut completed = BTreeMap::new();
        for (id, shard) in self.shards.lock().iter_mut() {
            let received = shard.received.take_if(|(pending, _)| *pending == number);
            completed.extend(received.map(|(_, monitors)| (*id, monitors)));
        }
        let names = self
            .states
            .summaries()
            .rows()
            .map(|row| row.monitor.name.parse());
        for (index, id) in names.flatten().enumerate() {
            let id: MonitorId = id;
            if completed
                .get(&id.lane())
                .is_some_and(|received| !received.contains(&id))
            {
                self.apply(Update::Remove(id));
            }
            if index % 1024 == 1023 {
                tokio::task::yield_now().await;
            }
        }
        for (id, shard) in self.shards.lock().iter_mut() {
            let is_same =
                completed.contains_key(id) && shard.is_subscribed && shard.received.is_none();
            if is_same && matches!(shard.phase, Phase::Receiving) {
                shard.phase = Phase::Replaying(Vec::new());
            }
        }
        self.to_load.notify_one();
    }

    /// Loads shards whose monitors have arrived, and stores what admission must remember. Runs
    /// until it is aborted or the store fails permanently.
    pub(crate) async fn run(self: Arc<Self>) -> anyhow::Result<()> {
        loop {
            let _ = tokio::time::timeout(RETRY_DELAY, self.to_load.notified()).await;
            match self
                .load()
                .await
                .and(self.placement.flush(&self.store).await)
            {
                Ok(()) => {}
                Err(error) if error.is_retryable() => {
                    tracing::warn!(%error, "cannot load shards yet; retrying");
                }
                Err(error) => return Err(error.into()),
            }
        }
    }

    async fn load(&self) -> Result<(), StoreError> {
        let _loading = self.loading.lock().await;
        let numbers = self.in_phase(|phase| matches!(phase, Phase::Replaying(_)));
        if numbers.is_empty() {
            return Ok(());
        }
        let fence_of = |number: &u16| Some((*number, self.shards.lock().get(number)?.fence));
        let fences: Vec<(u16, u64)> = numbers.iter().filter_map(fence_of).collect();
        // Ending the replay can produce transitions, which need the fencing tokens.
        self.ledger.set_fences(&fences).await;
        contracts::restore_lanes(&self.store, &self.states, &numbers).await?;
        replay_lanes(&self.store, &self.states, &self.admission, &numbers).await?;
        for number in &numbers {
            let mut shards = self.shards.lock();
            let phase = shards.get_mut(number).map(|shard| &mut shard.phase);
            if let Some(Phase::Replaying(deferred)) =
                phase.map(|phase| std::mem::replace(phase, Phase::Serving))
            {
                deferred
                    .into_iter()
                    .for_each(|update| self.placement.apply(update));
            }
            self.admission.finish_takeover(*number);
        }
        self.ledger.acquire(&fences).await;
        tracing::info!(
            added = numbers.len(),
            shards = self.serving().len(),
            "serving shards"
        );
        self.changes.notify();
        Ok(())
    }
}
