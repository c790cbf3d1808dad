//! The leader's view of the data planes: which link serves each shard, and what it last reported.

mod broadcast;
mod link;

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use futures_util::future::{BoxFuture, join_all};
use model::monitor::SHARDS;
use parking_lot::Mutex;
use store::StoreError;
use tokio::time::{Instant, sleep};
use verdict::Ms;

use super::leader_link::PROGRESS_INTERVAL;
use super::protocol::{Call, Reply, ToOwner};
use crate::base::clock::MonotonicClock;
use crate::monitors::contracts::{Approval, ApprovalError, Approvals};
use crate::scheduling::placement::{RemoteOwners, Update};
use crate::status::detail::DetailRequest;
use crate::status::reader::{DetailResult, RemoteDetails, Unavailable};
use crate::status::summaries::Summaries;
use link::Link;

/// A shard's summaries are stale after this long without a report. A planned move takes less.
const STALE_AFTER: Duration = Duration::from_secs(4);
/// Time that agents get to upload their buffered results to a shard that is served again.
const CATCH_UP_TIME: Duration = Duration::from_secs(10);
/// How long a read waits for a shard that is moving.
const MOVE_TIMEOUT: Duration = Duration::from_secs(2);
const RETRY_DELAY: Duration = Duration::from_millis(50);
/// Maximum number of monitors in one call. It bounds the size of the reply.
const DETAILS_PER_CALL: usize = 128;

#[derive(Debug, Default)]
struct Route {
    /// The link that subscribed to the shard last.
    link: Option<Arc<Link>>,
    /// When the shard was last reported as served.
    reported: Option<Instant>,
    /// Since when it has been reported without a gap.
    served_since: Option<Instant>,
    /// Whether the summaries were marked as stale since that report.
    is_stale: bool,
    stored_before: Ms,
    is_backlog_stalled: bool,
}

/// Routes the control plane's changes and questions to the replicas that own the shards.
#[derive(Debug)]
pub(crate) struct Owners {
    pub(crate) summaries: Arc<Summaries>,
    clock: MonotonicClock,
    elected_at: Instant,
    /// When the leader had loaded all monitors, and began to accept subscriptions.
    loaded_at: OnceLock<Instant>,
    routes: Mutex<Vec<Route>>,
    /// The open links, by replica.
    links: Mutex<BTreeMap<String, Arc<Link>>>,
    /// The latest quarantine or revocation of each agent. The store may not have it yet.
    agents: Mutex<BTreeMap<String, Update>>,
    last_evidence: AtomicU64,
}

impl Owners {
    /// Creates a table without links or monitors.
    pub(crate) fn new(clock: MonotonicClock) -> Self {
        Self {
            summaries: Arc::default(),
            clock,
            elected_at: Instant::now(),
            loaded_at: OnceLock::new(),
            routes: Mutex::new((0..SHARDS).map(|_| Route::default()).collect()),
            links: Mutex::default(),
            agents: Mutex::default(),
            last_evidence: AtomicU64::default(),
        }
    }

    /// Starts the time within which every shard must be reported.
    pub(crate) fn expect_reports(&self) {
        self.loaded_at.get_or_init(Instant::now);
    }

    /// Marks the summaries of shards that are no longer reported, until the task is aborted.
    pub(crate) async fn watch_reports(self: Arc<Self>) {
        loop {
            sleep(PROGRESS_INTERVAL).await;
            let mut routes = self.routes.lock();
            let mut overdue = Vec::new();
            for (shard, route) in (0..SHARDS).zip(routes.iter_mut()) {
                if !route.is_stale && route.reported.is_some_and(|at| at.elapsed() > STALE_AFTER) {
                    (route.is_stale, route.served_since) = (true, None);
                    overdue.push(shard);
                }
            }
            // Under the lock, so that a report cannot ask for summaries that are then marked.
            if !overdue.is_empty() {
                tracing::warn!(
                    shards = overdue.len(),
                    "no replica is reporting some shards; their monitors are shown as unknown"
                );
                self.summaries
                    .mark_stale(|shard| overdue.binary_search(&shard).is_ok());
            }
        }
    }

    fn link_of(&self, shard: u16) -> Option<Arc<Link>> {
        self.routes.lock().get(usize::from(shard))?.link.clone()
    }

    /// Asks the owners once for the details that are still missing in `results`.
    async fn fetch(&self, requests: &[DetailRequest], results: &mut [DetailResult]) {
        let mut by_link: BTreeMap<String, (Arc<Link>, Vec<usize>)> = BTreeMap::new();
        for (index, DetailRequest { monitor, .. }) in requests.iter().enumerate() {
            if !self.summaries.has(monitor.as_str()) {
                results[index] = Ok(None);
            } else if let Some(link) = self
                .link_of(monitor.shard())
                .filter(|_| results[index].is_err())
            {
                let group = by_link.entry(link.replica.clone());
                group.or_insert((link, Vec::new())).1.push(index);
            }
        }
        let ask = |(link, indexes): (Arc<Link>, Vec<usize>)| async move {
            let mut found = Vec::new();
            for indexes in indexes.chunks(DETAILS_PER_CALL) {
                let requests = indexes.iter().map(|index| requests[*index].clone());
                let Some(Reply::Details(details)) =
                    link.call(Call::Details(requests.collect())).await
                else {
                    break;
                };
                found.extend(indexes.iter().copied().zip(details));
            }
            found
        };
        let calls: Vec<_> = by_link.into_values().map(ask).collect();
        for (index, detail) in join_all(calls).await.into_iter().flatten() {
            results[index] = detail.map(Some).ok_or(Unavailable);
        }
    }
}

impl RemoteOwners for Owners {
    fn send(&self, update: Update) {
        if let Update::Spec(placed) = &update {
            let monitor = &placed.monitor;
            self.summaries
                .declare(monitor, self.clock.wall_at(Instant::now().into_std()));
        } else if let Update::Remove(monitor) = &update {
            self.summaries.remove(monitor.as_str());
        }
        match update
            .monitor()
            .map(|monitor| self.link_of(monitor.shard()))
        {
            Some(Some(link)) => link.send(ToOwner::Update(update)),
            // The next owner asks for all monitors of the shard.
            Some(None) => {}
            None => self.broadcast(&update),
        }
    }
}

impl RemoteDetails for Owners {
    fn details<'a>(&'a self, requests: &'a [DetailRequest]) -> BoxFuture<'a, Vec<DetailResult>> {
        Box::pin(async move {
            let deadline = Instant::now() + MOVE_TIMEOUT;
            let mut results: Vec<DetailResult> =
                requests.iter().map(|_| Err(Unavailable)).collect();
            loop {
                self.fetch(requests, &mut results).await;
                // No shard has a route while the leader loads, and waiting would delay its pages.
                let is_late = Instant::now() > deadline || self.loaded_at.get().is_none();
                if is_late || results.iter().all(Result::is_ok) {
                    return results;
                }
                sleep(RETRY_DELAY).await;
            }
        })
    }

    fn stored_before(&self) -> Ms {
        let routes = self.routes.lock();
        routes
            .iter()
            .map(|route| route.stored_before)
            .min()
            .unwrap_or_default()
    }

    fn is_backlog_stalled(&self) -> bool {
        self.routes.lock().iter().any(|it| it.is_backlog_stalled)
    }

    /// Every shard must have been reported, or those that have not must be overdue.
    fn is_loaded(&self) -> bool {
        let is_reported = |route: &Route| route.reported.is_some();
        self.loaded_at
            .get()
            .is_some_and(|at| at.elapsed() > STALE_AFTER)
            || self.routes.lock().iter().all(is_reported)
    }

    fn is_current(&self, shard: u16) -> bool {
        let routes = self.routes.lock();
        let since = routes
            .get(usize::from(shard))
            .and_then(|it| it.served_since);
        since.is_some_and(|at| at.elapsed() > CATCH_UP_TIME)
    }

    fn unserved_since(&self) -> Option<Ms> {
        let routes = self.routes.lock();
        let unserved = routes
            .iter()
            .filter(|it| it.is_stale || it.reported.is_none());
        let since = unserved
            .map(|it| it.reported.unwrap_or(self.elected_at))
            .min()?;
        Some(self.clock.wall_at(since.into_std()))
    }

    fn unserved_shards(&self) -> std::collections::BTreeSet<u16> {
        let routes = self.routes.lock();
        let shards = (0..).zip(routes.iter());
        let unserved = shards.filter(|(_, route)| route.is_stale || route.reported.is_none());
        unserved.map(|(shard, _)| shard).collect()
    }

    fn last_evidence(&self) -> Option<Ms> {
        Some(self.last_evidence.load(Ordering::Relaxed)).filter(|at| *at > 0)
    }
}

impl Approvals for Owners {
    fn approve(&self, approval: Approval) -> BoxFuture<'_, Result<(), ApprovalError>> {
        Box::pin(async move {
            let unavailable = || StoreError::retryable(Unavailable);
            let link = self
                .link_of(approval.monitor.shard())
                .ok_or_else(unavailable)?;
            match link.call(Call::Approve(approval)).await {
                Some(Reply::Approved(result)) => Ok(result?),
                Some(Reply::Details(_)) | None => Err(unavailable().into()),
            }
        })
    }
}
