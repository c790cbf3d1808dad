//! Resolves names without a cache, because a cached result would hide a broken resolver or a target
//! that has moved.

pub(crate) mod facts;
mod getaddrinfo;
pub(crate) mod servers;
pub(crate) mod sources;

use std::collections::BTreeSet;
use std::net::{IpAddr, SocketAddr};
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::Either;
use hickory_resolver::proto::op::Query;
use hickory_resolver::proto::rr::{Name, RecordType};
use model::Reason;

use crate::error::DialError;
use crate::fallback::Fallback;
use crate::options::{Family, SetupError};
use crate::route::{has_route, may_use_ipv6};
use facts::{Answers, DnsFacts};
use servers::NameServers;
use sources::Sources;

/// Further addresses of a name are ignored, so that a name cannot keep an agent busy.
const MAX_ADDRESSES: usize = 16;

/// The result of resolving a name.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Resolution {
    /// The addresses that the address policy allows.
    pub addresses: Vec<IpAddr>,
    /// The smallest TTL of the records in seconds. `None` if the result did not come directly from DNS.
    pub ttl: Option<u32>,
    /// The source of the result: the name servers as `ip:port`, any of which may have responded, or
    /// `hosts file`, or `system resolver`, or `this host` for `localhost`.
    pub resolver: Vec<String>,
}

/// The addresses of a name.
#[derive(Debug, Clone, PartialEq, Eq)]
struct Resolved {
    addresses: Vec<IpAddr>,
    /// The smallest TTL of the records in seconds.
    ttl: u32,
    /// Describes the answer to a single query.
    facts: DnsFacts,
}

/// How long to wait for the second address family after the first has a result (RFC 8305 §3).
const RESOLUTION_DELAY: Duration = Duration::from_millis(50);

/// Resolves names with the hosts file and the configured or system name servers.
#[derive(Clone)]
pub(crate) struct NameResolver {
    sources: Arc<Sources>,
    has_v4: bool,
    has_v6: bool,
    /// The name servers at the time of creation.
    initial_servers: Arc<[String]>,
}

/// How long to wait when both address families are queried.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Wait {
    /// Wait only briefly for the second family, like a typical client.
    First,
    /// Wait for the results of both families.
    Both,
}

impl NameResolver {
    /// Uses `servers`, or the system's name servers if it is empty.
    pub(crate) fn new(servers: &[SocketAddr], family: Family) -> Result<Self, SetupError> {
        Self::open(Path::new("/etc"), servers, family)
    }

    /// Like [`Self::new`], with the system's files in the directory `etc`.
    fn open(etc: &Path, servers: &[SocketAddr], family: Family) -> Result<Self, SetupError> {
        let sources =
            Sources::open(etc, servers).map_err(|error| SetupError::Resolver(error.to_string()))?;
        let resolver = Self {
            initial_servers: sources.server_addresses().into(),
            sources: Arc::new(sources),
            has_v4: true,
            has_v6: true,
        };
        Ok(resolver.of(family))
    }

    /// Returns the name servers at the time of creation, as `ip:port`.
    pub(crate) fn initial_servers(&self) -> &[String] {
        &self.initial_servers
    }

    /// Returns the name servers that the next lookup uses, as `ip:port`.
    pub(crate) fn current_servers(&self) -> Vec<String> {
        self.sources.server_addresses()
    }

    pub(crate) fn is_equivalent(&self, other: &Self) -> bool {
        Arc::ptr_eq(&self.sources, &other.sources)
            && (self.has_v4, self.has_v6) == (other.has_v4, other.has_v6)
    }

    /// Restricts resolution to one address family.
    pub(crate) fn of(self, family: Family) -> Self {
        Self {
            has_v4: self.has_v4 && family != Family::V6,
            has_v6: self.has_v6 && family != Family::V4,
            ..self
        }
    }

    /// Returns the addresses of `name`, and passes the DNS answers to `recorder`.
    ///
    /// A name with three or more labels is treated as absolute, so that the search list cannot turn
    /// a deleted public name into a private one that resolves. The search list applies to shorter
    /// names and to Kubernetes services (`.svc`, which is not a public suffix). `ndots` decides
    /// whether it is tried first.
    pub(crate) async fn resolve(
        &self,
        name: &str,
        wait: Wait,
        recorder: Option<&Fallback>,
    ) -> Result<Resolution, DialError> {
        let listed = self.lookup_hosts_file(name);
        if !listed.is_empty() {
            return Ok(Resolution {
                addresses: listed,
                ttl: None,
                resolver: vec!["hosts file".to_owned()],
            });
        }

        let Some(servers) = self.sources.servers() else {
            let is_wanted = |ip: &IpAddr| {
                if ip.is_ipv4() {
                    self.has_v4
                } else {
                    self.has_v6
                }
            };
            return getaddrinfo::resolve(name, is_wanted).await;
        };

        let resolved = self.find(&servers, name, wait, recorder).await?;
        let (ttl, resolver) = if is_localhost(name) {
            (None, vec!["this host".to_owned()])
        } else {
            (Some(resolved.ttl), servers.addresses.clone())
        };
        Ok(Resolution {
            addresses: resolved.addresses,
            ttl,
            resolver,
        })
    }

    /// Returns the addresses of a name in the hosts file, for the enabled families. If there is
    /// any, DNS is not queried for either family. The system resolver behaves the same (`files dns`
    /// in nsswitch.conf(5)), and a user who pins an IPv4 address expects that address to be used.
    fn lookup_hosts_file(&self, name: &str) -> Vec<IpAddr> {
        let Ok(name) = Name::from_ascii(name.trim_end_matches('.')) else {
            return Vec::new();
        };
        let wanted = [
            self.has_v6.then_some(RecordType::AAAA),
            self.has_v4.then_some(RecordType::A),
        ];
        let hosts = self.sources.hosts();
        let mut listed = Vec::new();
        for kind in wanted.into_iter().flatten() {
            let found = hosts.lookup_static_host(&Query::query(name.clone(), kind));
            let answers = found.iter().flat_map(|found| found.answers());
            listed.extend(answers.filter_map(|record| record.data.ip_addr()));
        }
        // A name may appear twice on one line, or on several lines.
        let mut seen = BTreeSet::new();
        listed.retain(|address| seen.insert(*address));
        listed.truncate(MAX_ADDRESSES);
        listed
    }

    /// Tries the name and its forms with the search list. Reports the failure of the name itself.
    async fn find(
        &self,
        servers: &Arc<NameServers>,
        name: &str,
        wait: Wait,
        recorder: Option<&Fallback>,
    ) -> Result<Resolved, DialError> {
        // URLs have already converted the name to ASCII. hickory's parser for Unicode names would
        // reject an underscore, which other clients accept.
        let mut absolute = Name::from_ascii(name).map_err(|error| {
            let detail = model::text::line(&format!("{name}: {error}"), 200);
            DialError::new(Reason::DnsServfail, detail)
        })?;
        let (is_short, is_first) = search_list_use(name, servers.dots);
        let is_searched = is_short && !absolute.is_fqdn() && !is_localhost(name);
        let domains = servers.search.iter().filter(|_| is_searched);
        let searched = domains.filter_map(|domain| absolute.clone().append_domain(domain).ok());
        let mut candidates: Vec<Name> = searched.collect();
        absolute.set_fqdn(true);
        let own = if is_first { candidates.len() } else { 0 };
        candidates.insert(own, absolute);
        let mut failures = Vec::new();
        for (n, candidate) in candidates.iter().enumerate() {
            match self
                .lookup_both_families(servers, candidate, wait, recorder)
                .await
            {
                // Only a name that does not exist may lead on to the search list.
                Err(error) if n == own && error.reason == Reason::DnsServfail => return Err(error),
                Err(error) if error.reason != Reason::DnsTimeout => failures.push(error),
                result => return result,
            }
        }
        Err(failures.swap_remove(own))
    }

    /// Queries both address families concurrently.
    async fn lookup_both_families(
        &self,
        servers: &Arc<NameServers>,
        name: &Name,
        wait: Wait,
        recorder: Option<&Fallback>,
    ) -> Result<Resolved, DialError> {
        let answers = Answers::default();
        if let Some(recorder) = recorder {
            recorder.record_answers(answers.clone());
            if self.has_v4 != self.has_v6 {
                let unused = if self.has_v4 {
                    RecordType::AAAA
                } else {
                    RecordType::A
                };
                answers.spawn_lookup(servers, name, unused);
            }
        }
        let v4 = answers.lookup(servers, name, RecordType::A);
        let v6 = answers.lookup(servers, name, RecordType::AAAA);
        match (self.has_v4, self.has_v6) {
            (true, false) => return v4.await,
            (false, true) => return v6.await,
            (false, false) => {
                let detail = "no address family is enabled";
                return Err(DialError::new(Reason::ProberInternal, detail));
            }
            (true, true) => {}
        }
        let (v4, v6) = (std::pin::pin!(v4), std::pin::pin!(v6));
        match futures_util::future::select(v6, v4).await {
            Either::Left((first, other)) => merge_families(first, other, wait).await,
            Either::Right((first, other)) => merge_families(first, other, wait).await,
        }
    }
}

/// Returns the reverse DNS name of an address, which is untrusted. A loopback address has none.
/// The caller must limit the time.
pub async fn reverse_name(dialer: &crate::Dialer, address: IpAddr) -> Option<String> {
    if address.to_canonical().is_loopback() {
        return None;
    }
    match dialer.names.sources.servers() {
        Some(servers) => servers.reverse(address).await,
        None => getaddrinfo::reverse(address).await,
    }
}

/// Returns `true` for a name that is resolved without a name server (RFC 6761 §6.3).
pub(crate) fn is_localhost(name: &str) -> bool {
    let name = name.trim_end_matches('.');
    name == "localhost" || name.ends_with(".localhost")
}

/// Returns whether the search list applies to a name, and whether it is tried first.
fn search_list_use(name: &str, dots: usize) -> (bool, bool) {
    let found = name.matches('.').count();
    let is_short = found < 2 || name.ends_with(".svc");
    (is_short, found == 0 || is_short && found < dots)
}

/// Combines the result that arrived first with the result of the other address family.
async fn merge_families(
    first: Result<Resolved, DialError>,
    other: impl Future<Output = Result<Resolved, DialError>>,
    wait: Wait,
) -> Result<Resolved, DialError> {
    let mut first = match first {
        Ok(first) => first,
        Err(first) => {
            return match other.await {
                Ok(other) => unless_only_unusable(other, first, may_use_ipv6),
                Err(other) => Err(more_informative(first, other)),
            };
        }
    };

    // If the first addresses have no route, as with IPv6 on an IPv4-only host, wait for the others.
    let is_routable = first.addresses.iter().any(|ip| has_route(*ip));
    let other = match wait {
        Wait::First if is_routable => tokio::time::timeout(RESOLUTION_DELAY, other).await.ok(),
        Wait::First | Wait::Both => Some(other.await),
    };
    match other {
        Some(Ok(other)) => {
            first.ttl = first.ttl.min(other.ttl);
            first.addresses.extend(other.addresses);
            // Put IPv6 first, as the system resolver does.
            first.addresses.sort_by_key(IpAddr::is_ipv4);
            first.addresses.truncate(MAX_ADDRESSES);
            Ok(first)
        }
        Some(Err(other)) => unless_only_unusable(first, other, may_use_ipv6),
        None => Ok(first),
    }
}

/// Returns the failure of one family's query if this host cannot use the other family's addresses. The
/// fault is then the name server's, and not a missing route or record.
fn unless_only_unusable(
    found: Resolved,
    other: DialError,
    may_use_ipv6: fn() -> bool,
) -> Result<Resolved, DialError> {
    let has_failed = matches!(other.reason, Reason::DnsServfail | Reason::DnsTimeout);
    if !has_failed || found.addresses.iter().any(|ip| has_route(*ip)) {
        return Ok(found);
    }

    // Some resolvers fail every AAAA query, which explains nothing on a host without IPv6.
    let is_failure_of_ipv6 = found.addresses.iter().all(IpAddr::is_ipv4);
    if is_failure_of_ipv6 && !may_use_ipv6() {
        return Ok(found);
    }
    Err(other)
}

/// Returns the more informative error. NXDOMAIN applies to the whole name, and a failed query says
/// more than an empty result for the other family.
fn more_informative(one: DialError, other: DialError) -> DialError {
    #[expect(
        clippy::wildcard_enum_match_arm,
        reason = "the remaining reasons have the lowest rank"
    )]
    let rank = |error: &DialError| match error.reason {
        Reason::DnsNxdomain => 3,
        Reason::DnsServfail => 2,
        Reason::DnsTimeout => 1,
        _ => 0,
    };
    if rank(&one) >= rank(&other) {
        one
    } else {
        other
    }
}

#[cfg(test)]
mod tests;
