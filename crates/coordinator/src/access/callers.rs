//! Bounded in-memory state about API clients: concurrency limits, rate limits, key usage times,
//! pipeline keys and rejection counters.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Instant;

use dial::Dialer;
use http::HeaderMap;
use ipnet::IpNet;
use parking_lot::Mutex;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};

use super::oidc_rules::Pipelines;
use super::rate_limit::{Policy, RateLimitStatus, RateLimiter};
use super::response_buffer::ResponseBuffer;
use super::waiting::WaitingRequests;
use crate::access::keys::PipelineKeys;
use crate::access::oidc_issuers::Issuers;
use crate::base::client_addr::rate_limit_key;

/// Maximum number of concurrent requests.
const MAX_IN_FLIGHT: usize = 1024;
/// How many of the concurrent requests may be unauthenticated. This stops unauthenticated clients
/// that send their bodies slowly from blocking authenticated ones.
const MAX_ANONYMOUS_IN_FLIGHT: usize = 256;
/// Rate limit for unauthenticated requests from one source address.
const ANONYMOUS_REQUESTS_PER_MINUTE: u32 = 600;
/// Rate limit for invalid keys from one source address. The key is checked first, so valid keys are
/// not affected.
const FAILED_LOGINS_PER_MINUTE: u32 = 30;

/// Why a request or connection was dropped by load shedding.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum ShedReason {
    /// Too many concurrent requests.
    Overload,
    /// The response took too long.
    Timeout,
    /// Too many connections from one source address.
    Connections,
    /// A key or source address exceeded its rate limit.
    Rate,
}

/// Each reason with its metric label value.
const SHED_LABELS: [(ShedReason, &str); 4] = [
    (ShedReason::Overload, "overload"),
    (ShedReason::Timeout, "timeout"),
    (ShedReason::Connections, "connections"),
    (ShedReason::Rate, "rate"),
];

/// The settings that [`Access`] uses.
pub(crate) struct AccessOptions {
    /// The networks of proxies whose `X-Forwarded-For` header is trusted.
    pub(crate) trusted_proxies: Vec<IpNet>,
    pub(crate) key_requests_per_minute: u32,
    pub(crate) pipelines: Pipelines,
    /// Fetches the signing keys of OIDC issuers. `None` if the dialer could not be set up.
    pub(crate) dialer: Option<Dialer>,
}

#[cfg(any(test, feature = "simulation"))]
impl AccessOptions {
    /// Returns options without proxies or pipelines, for tests and the example metrics.
    pub(crate) fn example() -> Self {
        Self {
            trusted_proxies: Vec::new(),
            key_requests_per_minute: 12_000,
            pipelines: Pipelines::default(),
            dialer: None,
        }
    }
}

/// Limits and counters for the clients of the API.
#[derive(Debug)]
pub(crate) struct Access {
    /// The networks of proxies whose `X-Forwarded-For` header is trusted.
    proxies: Vec<IpNet>,
    in_flight: Arc<Semaphore>,
    anonymous_in_flight: Arc<Semaphore>,
    /// The requests that wait for a change, and for a gate's decision. They are not in flight.
    pub(crate) waiting_for_changes: WaitingRequests,
    pub(crate) waiting_for_gates: WaitingRequests,
    /// Memory budgets for unread responses to authenticated and to unauthenticated clients.
    pub(crate) response_buffer: ResponseBuffer,
    pub(crate) anonymous_response_buffer: ResponseBuffer,
    key_limiter: Mutex<RateLimiter<String>>,
    anonymous_limiter: Mutex<RateLimiter<IpAddr>>,
    login_limiter: Mutex<RateLimiter<IpAddr>>,
    /// Last-use times that are not stored yet, by key ID, in milliseconds since the Unix epoch.
    key_uses: Mutex<BTreeMap<String, u64>>,
    /// IDs of revoked keys that are still in the store because it was not accepting writes.
    disabled: Mutex<BTreeSet<String>>,
    /// The OIDC issuers whose ID tokens can be exchanged for a key.
    pub(crate) issuers: Issuers,
    /// The short-lived keys that were issued to pipelines.
    pub(crate) pipeline_keys: PipelineKeys,
    shed: [AtomicU64; SHED_LABELS.len()],
    refused_logins: AtomicU64,
}

/// The IP address of the client that sent a request.
#[derive(Debug, Clone, Copy)]
pub(crate) struct ClientAddress(pub(crate) IpAddr);

/// Counts a request towards a concurrency limit. Released when the last clone is dropped.
#[derive(Debug, Clone)]
pub(crate) struct RequestPermit(Arc<Mutex<Option<OwnedSemaphorePermit>>>);

impl RequestPermit {
    fn try_acquire(semaphore: &Arc<Semaphore>) -> Option<Self> {
        let permit = Arc::clone(semaphore).try_acquire_owned().ok()?;
        Some(Self(Arc::new(Mutex::new(Some(permit)))))
    }

    /// Releases the permit early, for a request that now counts towards a limit of its own.
    pub(crate) fn release(&self) {
        self.0.lock().take();
    }
}

impl Access {
    /// Creates the state for a coordinator that has served no request yet.
    pub(crate) fn new(options: AccessOptions) -> Self {
        Self {
            proxies: options.trusted_proxies,
            issuers: Issuers::new(options.pipelines, options.dialer),
            in_flight: Arc::new(Semaphore::new(MAX_IN_FLIGHT)),
            anonymous_in_flight: Arc::new(Semaphore::new(MAX_ANONYMOUS_IN_FLIGHT)),
            waiting_for_changes: WaitingRequests::default(),
            waiting_for_gates: WaitingRequests::default(),
            response_buffer: ResponseBuffer::for_authenticated(),
            anonymous_response_buffer: ResponseBuffer::for_anonymous(),
            key_limiter: Mutex::new(RateLimiter::new(
                Policy::Key,
                options.key_requests_per_minute,
            )),
            anonymous_limiter: Mutex::new(RateLimiter::new(
                Policy::Address,
                ANONYMOUS_REQUESTS_PER_MINUTE,
            )),
            login_limiter: Mutex::new(RateLimiter::new(Policy::Login, FAILED_LOGINS_PER_MINUTE)),
            key_uses: Mutex::default(),
            disabled: Mutex::default(),
            pipeline_keys: PipelineKeys::default(),
            shed: Default::default(),
            refused_logins: AtomicU64::new(0),
        }
    }

    /// Returns whether `address` belongs to a trusted proxy.
    pub(crate) fn is_proxy(&self, address: IpAddr) -> bool {
        let address = address.to_canonical();
        self.proxies
            .iter()
            .any(|network| network.contains(&address))
    }

    /// Returns the client's address: the peer itself, or the address that a trusted proxy reports.
    /// Each proxy appends the address that it sees to `X-Forwarded-For`. The header is read from
    /// the end, because entries before those added by trusted proxies can be forged.
    pub(crate) fn client_address(&self, peer: IpAddr, headers: &HeaderMap) -> IpAddr {
        if !self.is_proxy(peer) {
            return peer.to_canonical();
        }
        let lines = headers.get_all("x-forwarded-for").iter().rev();
        let forwarded = lines.filter_map(|line| line.to_str().ok());
        let forwarded = forwarded.flat_map(|line| line.rsplit(','));
        let mut last = peer;
        for text in forwarded {
            let Ok(address) = text.trim().parse::<IpAddr>() else {
                break;
            };
            last = address;
            if !self.is_proxy(address) {
                break;
            }
        }
        last.to_canonical()
    }

    /// Returns a permit for a request, or `None` at the concurrency limit.
    pub(crate) fn admit(&self) -> Option<RequestPermit> {
        RequestPermit::try_acquire(&self.in_flight)
    }

    /// Returns the additional permit that an unauthenticated request needs, or `None` at the limit.
    pub(crate) fn admit_anonymous(&self) -> Option<RequestPermit> {
        RequestPermit::try_acquire(&self.anonymous_in_flight)
    }

    /// Counts a request towards the rate limit of the key `id`.
    pub(crate) fn count_key_request(&self, id: &str, now: Instant) -> RateLimitStatus {
        self.key_limiter.lock().count(id.to_owned(), now)
    }

    /// Counts an unauthenticated request towards the rate limit of its source address.
    pub(crate) fn count_anonymous_request(&self, address: IpAddr, now: Instant) -> RateLimitStatus {
        self.anonymous_limiter
            .lock()
            .count(rate_limit_key(address), now)
    }

    /// Counts a failed authentication towards the limit of its source address.
    pub(crate) fn count_failed_login(&self, address: IpAddr, now: Instant) -> RateLimitStatus {
        self.refused_logins.fetch_add(1, Ordering::Relaxed);
        self.login_limiter
            .lock()
            .count(rate_limit_key(address), now)
    }

    /// Records that a key was used. Only the latest time is retained.
    pub(crate) fn record_key_use(&self, id: &str, at_ms: u64) {
        let mut key_uses = self.key_uses.lock();
        let last = key_uses.entry(id.to_owned()).or_default();
        *last = at_ms.max(*last);
    }

    /// Returns when a key was last used, if that time has not been stored yet.
    pub(crate) fn last_used(&self, id: &str) -> Option<u64> {
        self.key_uses.lock().get(id).copied()
    }

    /// Removes and returns the last-use times that need to be stored.
    pub(crate) fn take_key_uses(&self) -> BTreeMap<String, u64> {
        std::mem::take(&mut *self.key_uses.lock())
    }

    /// Disables or re-enables a key in memory. A disabled key is rejected even if it is in the
    /// store.
    pub(crate) fn set_disabled(&self, id: &str, is_disabled: bool) {
        let mut disabled = self.disabled.lock();
        if is_disabled {
            disabled.insert(id.to_owned());
        } else {
            disabled.remove(id);
        }
    }

    /// Returns whether a key was revoked but has not been deleted from the store yet.
    pub(crate) fn is_disabled(&self, id: &str) -> bool {
        self.disabled.lock().contains(id)
    }

    /// Returns the IDs of all disabled keys.
    pub(crate) fn disabled_keys(&self) -> Vec<String> {
        self.disabled.lock().iter().cloned().collect()
    }

    /// Counts a request or connection that was dropped by load shedding.
    pub(crate) fn record_shed(&self, reason: ShedReason) {
        let counts = self.shed.iter().zip(SHED_LABELS);
        for (count, _) in counts.filter(|(_, (candidate, _))| *candidate == reason) {
            count.fetch_add(1, Ordering::Relaxed);
        }
    }

    /// Returns the load shedding counts, by metric label value.
    pub(crate) fn shed_counts(&self) -> Vec<(&'static str, u64)> {
        let counts = self.shed.iter().zip(SHED_LABELS);
        counts
            .map(|(count, (_, name))| (name, count.load(Ordering::Relaxed)))
            .collect()
    }

    /// Returns the number of failed authentications.
    pub(crate) fn refused_logins(&self) -> u64 {
        self.refused_logins.load(Ordering::Relaxed)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn access(proxies: Vec<IpNet>) -> Access {
        Access::new(AccessOptions {
            trusted_proxies: proxies,
            ..AccessOptions::example()
        })
    }

    /// A client can put any address before those that the proxies append.
    #[test]
    fn trusts_forwarded_for_only_from_proxies() {
        let proxies = ["10.0.0.0/8", "2001:db8:5::/48"].map(|text| text.parse().unwrap());
        let access = access(proxies.to_vec());
        let origin = |peer: &str, lines: &[&str]| {
            let mut headers = HeaderMap::new();
            for line in lines {
                headers.append("x-forwarded-for", line.parse().unwrap());
            }
            let origin = access.client_address(peer.parse().unwrap(), &headers);
            origin.to_string()
        };
        assert_eq!(origin("192.0.2.1", &["198.51.100.1"]), "192.0.2.1");
        assert_eq!(origin("10.0.0.1", &[]), "10.0.0.1");
        assert_eq!(origin("10.0.0.1", &["198.51.100.1"]), "198.51.100.1");
        assert_eq!(origin("::ffff:10.0.0.1", &["198.51.100.1"]), "198.51.100.1");
        let forged = ["203.0.113.9, 198.51.100.1, 10.0.0.2"];
        assert_eq!(origin("10.0.0.1", &forged), "198.51.100.1");
        let lines = ["203.0.113.9", "198.51.100.1", "2001:db8:5::1"];
        assert_eq!(origin("10.0.0.1", &lines), "198.51.100.1");
        assert_eq!(origin("10.0.0.1", &["unknown, 10.0.0.3"]), "10.0.0.3");
        assert_eq!(origin("10.0.0.1", &["nonsense"]), "10.0.0.1");
    }

    #[test]
    fn limits_concurrent_requests() {
        let access = access(Vec::new());
        let permits: Vec<RequestPermit> =
            std::iter::from_fn(|| access.admit()).take(2000).collect();
        assert_eq!(permits.len(), MAX_IN_FLIGHT);
        let copy = permits.first().cloned();
        drop(permits);
        assert!(copy.is_some() && access.admit().is_some());
    }
}
