//! Routes events to channels and delivers them from a durable outbox.
//!
//! A service that changes an incident or records an event adds an entry to the *inbox* in the same
//! transaction. The [`dispatcher`] task passes these entries to [`Pager`], stores the resulting
//! deliveries together with the removal of the entries, and only then sends them.

pub(crate) mod ack_links;
mod dispatcher;
mod inbox;
mod storage;

use std::fmt;
use std::sync::{Arc, OnceLock, Weak};

use alerting::Pager;
use api_types::deliveries::{ChannelHealth, ChannelState, ChannelTest, Delivery, DeliveryList};
use api_types::failures::IncidentDetail;
use futures_util::future::BoxFuture;
pub(crate) use notify::outbox::DeliveryFilter;
use notify::outbox::{ChannelStats, Dispatch};
use notify::{
    Alarm, Attempt, Event, Sender, Timing, Unready, Watched,
    announced_revision as revision_announced_by, channel_alarms, set_time_zone,
    set_unreadable_channels,
};
use parking_lot::Mutex;
use resource::ResourceSet;
use store::{DynStore, StoreError, Transaction};
use tokio::sync::{Notify, watch};
use tokio::time::Instant;

use self::ack_links::AckLinks;
use self::inbox::{Entry, InboxKeys};
use self::storage::Unsaved;
use crate::base::clock::{MonotonicClock, unix_ms};
use crate::history::rollups::Rollups;
use crate::resources::Resources;

/// Maximum number of deliveries that are reported with an incident.
const MAX_INCIDENT_DELIVERIES: usize = 200;

/// Incidents by their ID. `None` stands for one that does not exist or can never be read.
pub(crate) type IncidentStates = Vec<(u64, Option<IncidentDetail>)>;

/// Supplies the incidents that are routed.
pub(crate) trait IncidentSource: Send + Sync {
    /// Returns incidents with all their members. The result must include every change whose commit
    /// has finished.
    fn incidents(&self, ids: Vec<u64>) -> BoxFuture<'_, Result<IncidentStates, StoreError>>;

    /// Returns the display name of a monitor, if it has one.
    fn display_name(&self, monitor: &str) -> Option<String>;

    /// Groups the incidents by the current routes, and stores them. Returns those routes, or `None`
    /// after a conflict.
    fn regroup(&self) -> BoxFuture<'_, Result<Option<Arc<ResourceSet>>, StoreError>>;
}

/// Why a delivery was not retried.
#[derive(Debug, thiserror::Error)]
pub(crate) enum RetryError {
    #[error(transparent)]
    Refused(#[from] notify::outbox::RetryError),
    #[error(transparent)]
    Store(#[from] StoreError),
}

/// The state in memory. One lock covers it, so that it is always stored as a whole.
struct State {
    pager: Pager,
    /// Has an unseen value if the outbox does not have the current channels and routes.
    resources: watch::Receiver<Arc<ResourceSet>>,
    /// The keys of the inbox entries that the outbox has processed since the last save.
    consumed: Vec<String>,
}

/// Routes events to channels and delivers them from a durable outbox.
pub(crate) struct Notifier {
    pub(crate) ack_links: Arc<AckLinks>,
    rollups: Arc<Rollups>,
    definitions: Arc<Resources>,
    store: DynStore,
    sender: Sender,
    clock: MonotonicClock,
    source: OnceLock<Weak<dyn IncidentSource>>,
    state: Mutex<State>,
    /// Held during a save, so that saves reach the store in order.
    unsaved: tokio::sync::Mutex<Unsaved>,
    inbox_keys: InboxKeys,
    wakeup: Notify,
}

impl fmt::Debug for Notifier {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Notifier").finish_non_exhaustive()
    }
}

impl Notifier {
    /// Loads the outbox. `link_base` is the URL under which operators reach the web UI.
    pub(crate) async fn load(
        store: &DynStore,
        resources: &Arc<Resources>,
        rollups: Arc<Rollups>,
        sender: Sender,
        link_base: Option<&str>,
    ) -> Result<Self, StoreError> {
        let wall = telemetry::clock::wall();
        let clock = MonotonicClock::new(Instant::now().into_std(), wall);
        let ack_links = Arc::new(AckLinks::new(store, resources, link_base));
        let unreadable = resources.unreadable(resource::Kind::Channel);
        let definitions = Arc::clone(resources);
        let mut resources = resources.subscribe();
        let mut pager = Pager::new(Arc::clone(&resources.borrow_and_update()), link_base);
        set_unreadable_channels(&mut pager.outbox, unreadable);
        storage::restore(store, &mut pager.outbox, unix_ms(wall)).await?;
        Ok(Self {
            ack_links,
            rollups,
            definitions,
            store: store.clone(),
            sender,
            clock,
            source: OnceLock::new(),
            state: Mutex::new(State {
                pager,
                resources,
                consumed: Vec::new(),
            }),
            unsaved: tokio::sync::Mutex::default(),
            inbox_keys: InboxKeys::new(wall),
            wakeup: Notify::new(),
        })
    }

    /// Sets the source of incidents. Only the first call has an effect.
    pub(crate) fn register(&self, source: Weak<dyn IncidentSource>) {
        self.source.get_or_init(|| source);
    }

    /// Marks an incident for routing, atomically with the other writes of `transaction`.
    pub(crate) fn incident_changed(&self, transaction: Transaction, id: u64) -> Transaction {
        self.wake();
        self.inbox_keys.add(transaction, &Entry::Incident(id))
    }

    /// Adds a deploy or gate event, atomically with the other writes of `transaction`.
    pub(crate) fn publish(&self, transaction: Transaction, event: Event) -> Transaction {
        self.wake();
        self.inbox_keys.add(transaction, &Entry::Event(event))
    }

    /// Makes the dispatcher read the inbox now. Call it after a commit.
    pub(crate) fn wake(&self) {
        self.wakeup.notify_one();
    }

    /// Returns the latest deliveries about an incident, oldest first.
    #[expect(
        clippy::unused_async,
        reason = "callers need not know that this is in memory"
    )]
    pub(crate) async fn deliveries(&self, incident: u64) -> Result<Vec<Delivery>, StoreError> {
        let filter = DeliveryFilter {
            incident: Some(incident),
            limit: Some(MAX_INCIDENT_DELIVERIES),
            ..DeliveryFilter::default()
        };
        Ok(self.list(&filter).deliveries.into_iter().rev().collect())
    }

    /// Returns the latest revision of an incident that a message has described.
    pub(crate) fn announced_revision(&self, incident: u64) -> Option<u64> {
        revision_announced_by(&self.lock().pager.outbox, incident)
    }

    /// Returns a page of deliveries, newest first.
    pub(crate) fn list(&self, filter: &DeliveryFilter) -> DeliveryList {
        self.lock().pager.outbox.list(filter)
    }

    /// Returns the health of every channel, ordered by name.
    pub(crate) fn channel_health(&self) -> Vec<ChannelHealth> {
        self.lock().pager.outbox.channel_health()
    }

    /// Returns the reasons why channels cannot be paged.
    pub(crate) fn alarms(&self) -> Vec<Alarm> {
        channel_alarms(&self.lock().pager.outbox, self.now())
    }

    /// Returns why the heartbeat is withheld, if it is. This can read all `monitors`.
    pub(crate) fn withheld(&self, monitors: impl Iterator<Item = Watched>) -> Option<Unready> {
        let check = self.lock().pager.readiness();
        let problem = check(monitors);
        self.lock().pager.handle_readiness(problem, self.now())
    }

    /// Returns the health and counters of every channel, ordered by name.
    pub(crate) fn channel_stats(&self) -> Vec<(ChannelHealth, ChannelStats)> {
        self.lock().pager.outbox.channel_stats().collect()
    }

    /// Queues a dead letter again, or makes a pending delivery due now.
    pub(crate) async fn retry(&self, id: &str) -> Result<Delivery, RetryError> {
        let delivery = self.lock().pager.outbox.retry(id, self.now())?;
        self.wake();
        self.save().await?;
        Ok(delivery)
    }

    fn set_time_zone(&self, dispatch: &mut Dispatch) {
        let resources = self.definitions.snapshot();
        let channel = resources.channels.get(&dispatch.channel.name);
        if let Some(zone) = channel.and_then(|channel| channel.spec.time_zone()) {
            set_time_zone(dispatch, zone);
        }
    }

    /// Sends a test message, bypassing the queue. Returns `None` if the channel does not exist.
    pub(crate) async fn test(&self, channel: &str) -> Option<ChannelTest> {
        let started = self.now();
        let mut dispatch = self.lock().pager.outbox.start_test(channel, started)?;
        self.set_time_zone(&mut dispatch);
        let outcome = send(&self.sender, &dispatch).await.outcome;
        let now = self.now();
        self.lock()
            .pager
            .outbox
            .handle_test(&dispatch, &outcome, now);
        let mut all = self.channel_health().into_iter();
        let health = all.find(|health| health.channel == channel);
        self.wake();
        // The test must work while the disk is full. The dispatcher repeats a failed save.
        let _ = self.save().await;
        Some(ChannelTest {
            channel: channel.to_owned(),
            ok: outcome.is_success(),
            detail: outcome.detail().to_owned(),
            duration_ms: now.saturating_sub(started),
            state: health.map_or_else(|| ChannelState::Untested.into(), |health| health.state),
        })
    }

    /// Sets when the coordinator last ran. Call this before the service runs.
    pub(crate) fn set_last_active(&self, at: Option<u64>) {
        Timing::of(&mut self.state.lock().pager.outbox).last_active = at;
    }

    /// Locks the state and applies any change of channels and routes, so that a request that
    /// follows such a change sees it.
    fn lock(&self) -> parking_lot::MutexGuard<'_, State> {
        let mut state = self.state.lock();
        let timing = Timing::of(&mut state.pager.outbox);
        timing.trusted = Some(self.rollups.reference_ms());
        timing.handle_activity(self.now());
        state.pager.handle_clock(self.now());

        if state.resources.has_changed().unwrap_or_default() {
            let resources = Arc::clone(&state.resources.borrow_and_update());
            state.pager.handle_resources(resources, self.now());
        }
        state
    }

    fn now(&self) -> u64 {
        self.clock.wall_at(Instant::now().into_std())
    }
}

/// Makes one attempt. Signatures and expiry times need the wall clock.
async fn send(sender: &Sender, dispatch: &Dispatch) -> Attempt {
    let wall = unix_ms(telemetry::clock::wall());
    sender
        .send(
            &dispatch.channel.spec,
            &dispatch.notification,
            &dispatch.state,
            wall,
        )
        .await
}
