//! A dead man's switch. The coordinator regularly requests a URL, and the external service behind
//! it alerts when the requests stop.
//!
//! No heartbeat is sent while the evaluation loop is stuck or the store is not accepting evidence,
//! transitions or incidents, because the process is then running but not monitoring anything.
//! Neither is one sent while no outage could be seen or delivered.

mod readiness;

use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use dial::{Dialer, Origin};
use fetch::{Fetch, fetch};
use http::Method;
use store::{DynStore, FeedPage, FeedPosition, Position, Store as _};
use tokio::sync::watch;
use tokio::time::Instant;
use url::Url;

pub(super) use self::readiness::Readiness;
use crate::app::config::ConfigError;
use crate::control::liveness::Liveness;
use crate::ingest::ledger::Ledger;
use crate::replica::owners::Owners;
use crate::status::reader::RemoteDetails as _;

/// How long appended evidence may take to become durable before a heartbeat is skipped.
const DURABLE_TIMEOUT: Duration = Duration::from_secs(10);

/// The name under which the incident engine reads the transition feed.
const INCIDENTS_CONSUMER: &str = "incidents";

/// How often the agents and channels are examined.
const POLL_INTERVAL: Duration = Duration::from_secs(5);

/// The destination and frequency of heartbeats.
#[derive(Clone)]
pub struct Heartbeat {
    /// The URL that is requested with `GET`. Its path is a secret.
    pub url: Url,
    /// The time between two heartbeats.
    pub interval: Duration,
}

impl fmt::Debug for Heartbeat {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Heartbeat({})", self.url.origin().ascii_serialization())
    }
}

impl Heartbeat {
    /// Default interval in seconds.
    pub const SECONDS: u64 = 60;

    pub(crate) fn check(&self) -> Result<(), ConfigError> {
        if !matches!(self.url.scheme(), "http" | "https") {
            return Err(ConfigError::HeartbeatUrl);
        }
        let seconds = self.interval.as_secs();
        if !(10..=86400).contains(&seconds) {
            return Err(ConfigError::HeartbeatInterval(seconds));
        }
        Ok(())
    }
}

/// Sends heartbeats while the coordinator evaluates verdicts, stores evidence and could page.
pub(crate) struct HeartbeatSender {
    pub(crate) heartbeat: Heartbeat,
    pub(crate) dialer: Dialer,
    pub(crate) store: DynStore,
    pub(crate) ledger: Arc<Ledger>,
    pub(crate) liveness: Arc<Liveness>,
    /// The replicas, in a cluster.
    pub(crate) owners: Option<Arc<Owners>>,
    pub(super) readiness: Readiness,
}

impl HeartbeatSender {
    /// Returns whether every shard of a cluster is being evaluated. Waits for shards that are moving.
    async fn are_shards_served(&self) -> bool {
        let served = async {
            while self
                .owners
                .as_ref()
                .is_some_and(|it| it.unserved_since().is_some())
            {
                tokio::time::sleep(DURABLE_TIMEOUT / 20).await;
            }
        };
        tokio::time::timeout(DURABLE_TIMEOUT, served).await.is_ok()
    }

    /// Sends heartbeats until the task is aborted.
    pub(crate) async fn run(self: Arc<Self>) {
        let mut due_at = Instant::now();
        let mut last_problem = None;
        loop {
            let withheld = self.readiness.withheld().await;
            // A withheld heartbeat stays due, so it is sent as soon as the problem ends.
            let problem = match withheld {
                Some(problem) => Some(problem.to_string()),
                None if Instant::now() >= due_at => {
                    due_at = Instant::now() + self.heartbeat.interval;
                    self.beat().await.err()
                }
                None => last_problem.clone(),
            };
            match &problem {
                _ if problem == last_problem => {}
                Some(problem) => tracing::warn!(%problem, "heartbeat not delivered"),
                None => tracing::info!("heartbeats resumed"),
            }
            last_problem = problem;
            let mut next = Instant::now() + POLL_INTERVAL;
            if withheld.is_some() {
                due_at = Instant::now();
            } else {
                next = next.min(due_at);
            }
            tokio::time::sleep_until(next).await;
        }
    }

    /// Sends one heartbeat, unless the coordinator is unhealthy.
    async fn beat(&self) -> Result<(), String> {
        if self.readiness.is_backlog_stalled() {
            return Err("the store is not accepting changes of verdicts".to_owned());
        }
        if !are_incidents_stored(&self.store).await {
            return Err("changes of verdicts are not being stored as incidents".to_owned());
        }
        let appended = self.ledger.appended();
        let is_evaluating =
            self.liveness.is_alive(Instant::now()) && self.are_shards_served().await;
        match health_problem(is_evaluating, self.store.durable(), appended).await {
            Some(problem) => Err(problem.to_owned()),
            None => send(&self.dialer, &self.heartbeat.url).await,
        }
    }
}

/// Returns whether the incident engine's cursor passes the next stored transition in time. The
/// cursor is committed together with the incidents.
async fn are_incidents_stored(store: &DynStore) -> bool {
    let cursor = async || {
        let consumers = store.consumers().await.ok()?;
        let own = consumers
            .iter()
            .find(|(name, _)| name == INCIDENTS_CONSUMER);
        Some(own.map_or(FeedPosition::MAX, |(_, position)| *position))
    };
    let advanced = async {
        let first = cursor().await?;
        let is_waiting = |page: FeedPage| !page.entries.is_empty();
        while first < FeedPosition::MAX
            && is_waiting(store.feed(first, 1).await.ok()?)
            && cursor().await? == first
        {
            tokio::time::sleep(DURABLE_TIMEOUT / 20).await;
        }
        Some(())
    };
    tokio::time::timeout(DURABLE_TIMEOUT, advanced).await == Ok(Some(()))
}

/// Returns the reason why the coordinator is unhealthy, or `None` if it is healthy.
async fn health_problem(
    is_evaluating: bool,
    mut durable: watch::Receiver<Position>,
    appended: Position,
) -> Option<&'static str> {
    if !is_evaluating {
        return Some("the evaluation loop is not running");
    }
    // A closed store accepts no more evidence, even if everything so far is durable.
    let is_open = durable.has_changed().is_ok();
    let synced = durable.wait_for(|durable| *durable >= appended);
    let synced = tokio::time::timeout(DURABLE_TIMEOUT, synced).await;
    let is_durable = is_open && matches!(synced, Ok(Ok(_)));
    (!is_durable).then_some("the store is not accepting evidence")
}

async fn send(dialer: &Dialer, url: &Url) -> Result<(), String> {
    let response = fetch(dialer, Origin::Operator, Fetch::new(Method::GET, url)).await;
    let response = response.map_err(|error| error.to_string())?;
    if response.status.is_success() {
        return Ok(());
    }
    let host = url.origin().ascii_serialization();
    Err(format!("{host} responded with status {}", response.status))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn detects_a_closed_store_and_a_stuck_evaluation_loop() {
        let (store, durable) = watch::channel(7);
        assert_eq!(health_problem(true, durable.clone(), 7).await, None);
        drop(store);
        let closed = health_problem(true, durable.clone(), 7).await;
        assert_eq!(closed, Some("the store is not accepting evidence"));
        let stuck = health_problem(false, durable, 7).await;
        assert_eq!(stuck, Some("the evaluation loop is not running"));
    }

    #[test]
    fn debug_output_shows_only_the_origin() {
        let heartbeat = Heartbeat {
            url: "https://hc.example.com/ping/s3cret?k=s3cret"
                .parse()
                .unwrap(),
            interval: Duration::from_secs(60),
        };
        assert_eq!(
            format!("{heartbeat:?}"),
            "Heartbeat(https://hc.example.com)"
        );
    }
}
