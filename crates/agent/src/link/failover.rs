//! Chooses the next replica of a cluster when the link fails.
//!
//! A *round* tries each configured and advertised address once, without a pause. The agent pauses
//! only between rounds.

use std::collections::{BTreeSet, VecDeque};
use std::net::SocketAddr;
use std::time::Duration;

use dial::Origin;
use tokio::time::Instant;

use super::backoff::reconnect_delay;
use super::channel::{self, Attempt, Route};

/// The idle time before a ping, and its timeout. A frozen replica is left after their sum.
const KEEPALIVE: (Duration, Duration) = (Duration::from_secs(3), Duration::from_secs(5));
/// How long a cluster may take to replace a replica. The pause between rounds does not grow during
/// this time.
const FAILOVER_PERIOD: Duration = Duration::from_secs(30);
/// The connect timeout during [`FAILOVER_PERIOD`], because a frozen replica still accepts TCP
/// connections. The usual timeout applies afterwards, so that a slow network can connect too.
const FAILOVER_TIMEOUT: Duration = Duration::from_secs(3);
/// The back-off doubles until this many rounds have failed, which bounds the pause to 8 s.
const MAX_FAILED_ROUNDS: u32 = 5;
/// The failure of a link that was up for this long starts a new failover. An earlier failure
/// continues the round, so that replicas that accept and then drop the link cause a back-off.
const STABLE_AFTER: Duration = Duration::from_secs(5);

/// The progress of the current round.
#[derive(Debug)]
pub(super) struct Failover {
    /// The coordinators that remain in this round, as `host:port`.
    remaining: VecDeque<String>,
    /// The addresses that accepted a connection in this round and then failed.
    failed: BTreeSet<SocketAddr>,
    began: Instant,
    /// Number of rounds that have failed since [`FAILOVER_PERIOD`] ended.
    failed_rounds: u32,
}

impl Failover {
    /// Starts a round that tries `coordinators` in order.
    pub(super) fn new(coordinators: Vec<String>) -> Self {
        Self {
            remaining: coordinators.into(),
            failed: BTreeSet::new(),
            began: Instant::now(),
            failed_rounds: 0,
        }
    }

    /// Returns the next attempt, or `None` at the end of the round.
    pub(super) async fn next(&mut self, route: &Route) -> Option<Attempt> {
        loop {
            let mut attempt = Attempt::new(&self.remaining.pop_front()?);
            attempt.keepalive = KEEPALIVE;
            if self.began.elapsed() < FAILOVER_PERIOD {
                attempt.connect_timeout = FAILOVER_TIMEOUT;
            }
            // A proxy resolves the name itself.
            if self.failed.is_empty() || route.proxy.is_some() {
                return Some(attempt);
            }
            // If the name cannot be resolved, the attempt reports why.
            let Some(addresses) = resolve(route, &attempt).await else {
                return Some(attempt);
            };
            let untried = addresses.iter().filter(|to| !self.failed.contains(to));
            attempt.addresses = untried.map(SocketAddr::ip).collect();
            if !attempt.addresses.is_empty() {
                return Some(attempt);
            }
        }
    }

    /// Records the end of an attempt whose link was up for `uptime`. `coordinators` are all that
    /// are known now.
    pub(super) fn handle_ended(
        &mut self,
        route: &Route,
        attempt: &Attempt,
        uptime: Duration,
        mut coordinators: Vec<String>,
    ) {
        if uptime >= STABLE_AFTER {
            coordinators.retain(|other| *other != attempt.coordinator);
            // Spread the agents of a lost replica over the others.
            fastrand::shuffle(&mut coordinators);
            *self = Self::new(coordinators);
        }
        // The name may have other addresses. If no address accepted TCP, all were already tried.
        if let Some(address) = attempt.reached.get().filter(|_| route.proxy.is_none())
            && self.failed.insert(*address)
        {
            self.remaining.push_back(attempt.coordinator.clone());
        }
    }

    /// Starts another round, and returns the pause before it.
    pub(super) fn restart(&mut self, mut coordinators: Vec<String>, random: f64) -> Duration {
        fastrand::shuffle(&mut coordinators);
        self.remaining = coordinators.into();
        self.failed.clear();
        if self.began.elapsed() >= FAILOVER_PERIOD {
            self.failed_rounds = MAX_FAILED_ROUNDS.min(self.failed_rounds + 1);
        }
        reconnect_delay(self.failed_rounds, random)
    }
}

/// Returns all addresses of the attempt's coordinator, or `None` if the lookup fails.
async fn resolve(route: &Route, attempt: &Attempt) -> Option<Vec<SocketAddr>> {
    let endpoint = channel::endpoint(&attempt.coordinator).ok()?;
    let port = attempt.coordinator.rsplit_once(':')?.1.parse().ok()?;
    let lookup = route.dialer.addresses(&endpoint, Origin::Operator);
    let found = tokio::time::timeout(FAILOVER_TIMEOUT, lookup).await;
    let addresses = found.ok()?.ok()?.addresses.into_iter();
    Some(addresses.map(|ip| SocketAddr::new(ip, port)).collect())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::core::tests::config;

    fn route() -> Route {
        Route {
            dialer: config().dialer().unwrap(),
            proxy: None,
        }
    }

    fn replicas() -> Vec<String> {
        (1..=3).map(|port| format!("127.0.0.1:{port}")).collect()
    }

    /// Returns the coordinators that the rest of the round tries, if each accepts TCP and then
    /// fails.
    async fn fail_round(failover: &mut Failover, route: &Route) -> Vec<String> {
        let mut tried = Vec::new();
        while let Some(attempt) = failover.next(route).await {
            let address = attempt.coordinator.parse().unwrap();
            attempt.reached.set(address).unwrap();
            failover.handle_ended(route, &attempt, Duration::ZERO, replicas());
            tried.push(attempt.coordinator);
        }
        tried.sort();
        tried
    }

    #[tokio::test]
    async fn lost_replica_is_tried_again_only_in_the_next_round() {
        let (route, mut failover) = (route(), Failover::new(replicas()));
        let first = failover.next(&route).await.unwrap();
        assert_eq!(first.coordinator, replicas()[0]);
        first.reached.set("127.0.0.1:1".parse().unwrap()).unwrap();
        failover.handle_ended(&route, &first, STABLE_AFTER, replicas());
        assert_eq!(fail_round(&mut failover, &route).await, replicas()[1..]);
        failover.restart(replicas(), 1.0);
        assert_eq!(fail_round(&mut failover, &route).await, replicas());
    }

    #[tokio::test]
    async fn each_address_of_a_name_is_tried_once() {
        let (route, names) = (route(), vec!["localhost:1".to_owned()]);
        let all = resolve(&route, &Attempt::new(&names[0])).await.unwrap();
        let mut failover = Failover::new(names.clone());
        let mut tried = Vec::new();
        while let Some(attempt) = failover.next(&route).await {
            let ip = attempt.addresses.first().copied().unwrap_or(all[0].ip());
            attempt.reached.set(SocketAddr::new(ip, 1)).unwrap();
            failover.handle_ended(&route, &attempt, Duration::ZERO, names.clone());
            tried.push(SocketAddr::new(ip, 1));
        }
        assert_eq!(tried, all);
    }

    #[tokio::test]
    async fn pause_and_timeout_grow_only_after_the_failover_period() {
        let (route, mut failover) = (route(), Failover::new(replicas()));
        let mut pauses = |began| {
            failover.began = began;
            [(); 7].map(|()| failover.restart(replicas(), 1.0).as_millis())
        };
        assert_eq!(pauses(Instant::now() + FAILOVER_PERIOD), [500; 7]);
        let later = pauses(Instant::now() - FAILOVER_PERIOD);
        assert_eq!(later, [500, 1000, 2000, 4000, 8000, 8000, 8000]);
        let attempt = failover.next(&route).await.unwrap();
        assert_eq!(attempt.connect_timeout, channel::CONNECT_TIMEOUT);
    }
}
