//! Summarises all address records of a name, before any setting or limit removes some.

use std::net::IpAddr;
use std::sync::{Arc, OnceLock};

use hickory_resolver::proto::rr::{Name, RecordType};
use model::Reason;

use super::{NameServers, Resolved, Wait};
use crate::address::Privacy;
use crate::fallback::Fallback;
use crate::{DialError, Dialer};

/// The kinds of addresses that a name has in DNS.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct DnsFacts {
    /// Whether an A record has a public address.
    pub has_public_ipv4: bool,
    /// Whether an AAAA record has a public address.
    pub has_public_ipv6: bool,
    /// The lowest address that is not public.
    pub private_address: Option<IpAddr>,
}

impl DnsFacts {
    pub(super) fn of(addresses: &[IpAddr]) -> Self {
        let is_public = |ip: &IpAddr| Privacy::of(*ip) == Privacy::Public;
        Self {
            has_public_ipv4: addresses.iter().any(|ip| ip.is_ipv4() && is_public(ip)),
            has_public_ipv6: addresses.iter().any(|ip| ip.is_ipv6() && is_public(ip)),
            private_address: addresses.iter().copied().filter(|ip| !is_public(ip)).min(),
        }
    }
}

/// Queries both address families of `host`. Returns `None` if a query fails, or if `host` is an IP
/// address or is in the hosts file.
pub async fn dns_facts(dialer: &Dialer, host: &str) -> Option<DnsFacts> {
    if host.trim_matches(['[', ']']).parse::<IpAddr>().is_ok() {
        return None;
    }
    let mut names = dialer.names.clone();
    names.has_v4 = true;
    names.has_v6 = true;
    if names.sources.servers().is_none() && names.lookup_hosts_file(host).is_empty() {
        return super::getaddrinfo::facts(host).await;
    }

    let recorder = Fallback::default();
    // The recorder distinguishes a name without addresses from a failed query.
    let _ = names.resolve(host, Wait::Both, Some(&recorder)).await;
    recorder.log().dns_facts
}

/// The answers to the A and the AAAA query for one name, as they arrive.
#[derive(Debug, Clone, Default)]
pub(crate) struct Answers(Arc<[OnceLock<DnsFacts>; 2]>);

impl Answers {
    /// Sends a query, and records its answer.
    pub(super) async fn lookup(
        &self,
        servers: &NameServers,
        name: &Name,
        kind: RecordType,
    ) -> Result<Resolved, DialError> {
        let result = servers.lookup(name, kind).await;
        let facts = match &result {
            Ok(resolved) => resolved.facts,
            Err(error) if error.reason == Reason::DnsNoData => DnsFacts::default(),
            Err(_) => return result,
        };
        self.0[usize::from(kind == RecordType::AAAA)].get_or_init(|| facts);
        result
    }

    /// Sends a query that no connection waits for. It ends with the name servers' timeout.
    pub(super) fn spawn_lookup(&self, servers: &Arc<NameServers>, name: &Name, kind: RecordType) {
        let answers = self.clone();
        let servers = Arc::clone(servers);
        let name = name.clone();
        tokio::spawn(async move { drop(answers.lookup(&servers, &name, kind).await) });
    }

    /// Returns `None` unless both queries were answered.
    pub(crate) fn facts(&self) -> Option<DnsFacts> {
        let v4 = self.0[0].get()?;
        let v6 = self.0[1].get()?;
        Some(DnsFacts {
            has_public_ipv4: v4.has_public_ipv4,
            has_public_ipv6: v6.has_public_ipv6,
            private_address: v4.private_address.or(v6.private_address),
        })
    }
}
