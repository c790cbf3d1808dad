//! Sends a query to a list of name servers until one gives a usable response.
//!
//! hickory's own pool returns the first SERVFAIL or REFUSED even if another server works, so each
//! server has a separate resolver.

use std::net::{IpAddr, SocketAddr};
use std::time::Duration;

use futures_util::StreamExt as _;
use futures_util::stream::FuturesUnordered;
use hickory_resolver::config::{
    ConnectionConfig, NameServerConfig, ResolveHosts, ResolverConfig, ResolverOpts,
};
use hickory_resolver::net::runtime::TokioRuntimeProvider;
use hickory_resolver::net::{DnsError, NetError};
use hickory_resolver::proto::op::ResponseCode;
use hickory_resolver::proto::rr::{Name, RData, RecordType};
use hickory_resolver::{Resolver, TokioResolver};
use model::Reason;

use super::{DnsFacts, MAX_ADDRESSES, Resolved, more_informative};
use crate::error::DialError;

/// The timeout of each of the two attempts at a name server. Both values are glibc's defaults.
const SERVER_TIMEOUT: Duration = Duration::from_secs(5);
/// How long a server may be silent before the next one is queried as well.
const NEXT_SERVER_DELAY: Duration = Duration::from_millis(100);
/// How long an NXDOMAIN waits for the servers that are listed earlier. They may know private names
/// that a public fallback does not.
const NXDOMAIN_DELAY: Duration = Duration::from_secs(1);
/// The maximum number of name servers that are reported. More than three are rare.
const MAX_REPORTED: usize = 8;

/// The name servers and the search list.
pub(crate) struct NameServers {
    resolvers: Vec<TokioResolver>,
    /// The servers as `ip:port`.
    pub(super) addresses: Vec<String>,
    /// The domains that are appended to a short name.
    pub(super) search: Vec<Name>,
    /// A name with fewer dots is tried with the search list first (`ndots` in resolv.conf(5)).
    pub(super) dots: usize,
}

impl NameServers {
    /// Uses these servers, without a search list.
    pub(super) fn at(servers: &[SocketAddr]) -> Result<Self, NetError> {
        let servers = servers.iter().map(name_server).collect();
        let config = ResolverConfig::from_parts(None, Vec::new(), servers);
        Self::new(config, ResolverOpts::default())
    }

    pub(crate) fn new(config: ResolverConfig, mut options: ResolverOpts) -> Result<Self, NetError> {
        options.cache_size = 0;
        options.timeout = SERVER_TIMEOUT;
        // hickory counts only the repetitions.
        options.attempts = 1;
        // The caller has already checked the hosts file, for both families together.
        options.use_hosts_file = ResolveHosts::Never;
        let build = |server: &NameServerConfig| {
            let config = ResolverConfig::from_parts(None, Vec::new(), vec![server.clone()]);
            let provider = TokioRuntimeProvider::default();
            let mut builder = Resolver::builder_with_config(config, provider);
            *builder.options_mut() = options.clone();
            builder.build()
        };
        let resolvers: Result<_, _> = config.name_servers.iter().map(build).collect();
        let addresses = listed(&config);
        let mut search = config.search;
        if !search.is_empty() {
            search.extend(config.domain.filter(|domain| !search.contains(domain)));
        }
        Ok(Self {
            resolvers: resolvers?,
            addresses,
            search,
            dots: options.ndots,
        })
    }

    /// Returns the PTR record of an address from the first server that has one.
    pub(super) async fn reverse(&self, address: IpAddr) -> Option<String> {
        for server in &self.resolvers {
            let Ok(found) = server.lookup(Name::from(address), RecordType::PTR).await else {
                continue;
            };
            for record in found.answers() {
                if let RData::PTR(name) = &record.data {
                    return Some(name.0.to_ascii().trim_end_matches('.').to_owned());
                }
            }
        }
        None
    }

    /// Returns the A or AAAA records of an absolute name. Servers are queried in order, and the
    /// next one starts when the previous one fails or after a short delay.
    pub(super) async fn lookup(
        &self,
        name: &Name,
        kind: RecordType,
    ) -> Result<Resolved, DialError> {
        let mut waiting = self.resolvers.iter().enumerate();
        let mut queries = FuturesUnordered::new();
        let mut unanswered = Vec::new();
        let mut failure = DialError::new(Reason::ProberInternal, "no name server is configured");
        // The position of the earliest server that returned NXDOMAIN, and when to give up on the
        // servers before it.
        let mut nxdomain: Option<(usize, tokio::time::Instant)> = None;
        loop {
            let now = tokio::time::Instant::now();
            let wake = match nxdomain {
                Some((at, until)) if now < until && unanswered.iter().any(|n| *n < at) => until,
                Some(_) => return Err(failure),
                None => {
                    if let Some((n, resolver)) = waiting.next() {
                        unanswered.push(n);
                        queries.push(async move { (n, query(resolver, name, kind).await) });
                    }
                    now + NEXT_SERVER_DELAY
                }
            };
            let has_timer = nxdomain.is_some() || waiting.len() > 0;
            let finished = tokio::select! {
                biased;
                finished = queries.next() => finished,
                () = tokio::time::sleep_until(wake), if has_timer => continue,
            };
            let (n, error) = match finished {
                None => return Err(failure),
                Some((n, Err(error))) if error.reason != Reason::DnsNoData => (n, error),
                Some((_, result)) => return result,
            };
            unanswered.retain(|other| *other != n);
            if error.reason == Reason::DnsNxdomain {
                let first = (n, tokio::time::Instant::now() + NXDOMAIN_DELAY);
                let (at, _) = nxdomain.get_or_insert(first);
                *at = n.min(*at);
            }
            failure = more_informative(failure, error);
        }
    }
}

async fn query(
    server: &TokioResolver,
    name: &Name,
    kind: RecordType,
) -> Result<Resolved, DialError> {
    let found = server.lookup(name.clone(), kind).await;
    let found = found.map_err(|error| classify_lookup_error(name, &error))?;
    let answers = found.answers();
    let ttl = answers.iter().map(|record| record.ttl).min().unwrap_or(0);
    let of_kind = answers.iter().filter(|record| record.record_type() == kind);
    let addresses = of_kind.filter_map(|record| record.data.ip_addr());
    let mut addresses: Vec<IpAddr> = addresses.collect();
    let facts = DnsFacts::of(&addresses);
    addresses.truncate(MAX_ADDRESSES);
    addresses.dedup();
    if addresses.is_empty() {
        let detail = format!("{} has no address", shown(name));
        return Err(DialError::new(Reason::DnsNoData, detail));
    }
    Ok(Resolved {
        addresses,
        ttl,
        facts,
    })
}

fn shown(name: &Name) -> String {
    model::text::line(name.to_ascii().trim_end_matches('.'), 80)
}

/// Returns the name servers of a configuration as `ip:port`.
fn listed(config: &ResolverConfig) -> Vec<String> {
    let mut servers: Vec<String> = Vec::new();
    for server in &config.name_servers {
        for connection in &server.connections {
            let server = SocketAddr::new(server.ip, connection.port).to_string();
            if servers.len() < MAX_REPORTED && !servers.contains(&server) {
                servers.push(server);
            }
        }
    }
    servers
}

fn name_server(address: &SocketAddr) -> NameServerConfig {
    let with_port = |mut connection: ConnectionConfig| {
        connection.port = address.port();
        connection
    };
    let mut config = NameServerConfig::udp_and_tcp(address.ip());
    config.connections = vec![
        with_port(ConnectionConfig::udp()),
        with_port(ConnectionConfig::tcp()),
    ];
    config
}

fn classify_lookup_error(name: &Name, error: &NetError) -> DialError {
    let name = shown(name);
    #[expect(clippy::wildcard_enum_match_arm, reason = "the enum is open")]
    let (reason, detail) = match error {
        NetError::Timeout => (
            Reason::DnsTimeout,
            format!("the DNS query for {name} timed out"),
        ),
        NetError::Dns(DnsError::NoRecordsFound(none)) => match none.response_code {
            ResponseCode::NXDomain => (Reason::DnsNxdomain, format!("{name} does not exist")),
            ResponseCode::NoError => (Reason::DnsNoData, format!("{name} has no address")),
            code => (Reason::DnsServfail, format!("{name}: {code}")),
        },
        other => (
            Reason::DnsServfail,
            format!("{name}: {}", model::text::line(&other.to_string(), 120)),
        ),
    };
    DialError::new(reason, detail)
}
