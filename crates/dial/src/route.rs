//! Checks whether this host has a route to an address, and explains a connection attempt that its
//! kernel did not send.

use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr, UdpSocket};
use std::sync::Arc;
use std::{fmt, io};

use model::{Reason, TargetUrl};
use parking_lot::Mutex;

use crate::connect::Failures;
use crate::{DialError, Dialer, Endpoint};

/// Returns `true` if the kernel has a route to `ip`. Nothing is sent, because connecting a UDP
/// socket only looks up the route.
#[must_use]
pub fn has_route(ip: IpAddr) -> bool {
    look_up(ip).is_ok()
}

/// Returns `false` if this host is known to have no IPv6 address with which to reach another network.
pub(crate) fn may_use_ipv6() -> bool {
    // The fourth column is the address's scope, which is 00 for a global one.
    let is_global = |line: &str| line.split_whitespace().nth(3) == Some("00");
    match std::fs::read_to_string("/proc/net/if_inet6") {
        Ok(addresses) => addresses.lines().any(is_global),
        Err(_) => true,
    }
}

fn look_up(ip: IpAddr) -> io::Result<()> {
    let any = match ip {
        IpAddr::V4(_) => IpAddr::V4(Ipv4Addr::UNSPECIFIED),
        IpAddr::V6(_) => IpAddr::V6(Ipv6Addr::UNSPECIFIED),
    };
    // Any port other than zero works.
    UdpSocket::bind((any, 0))?.connect(SocketAddr::new(ip, 443))
}

/// Unlike `!has_route(ip)`, this is `false` if the host is too short of resources to tell, or if a
/// filter rejects the lookup with `EPERM`, which no kind of route returns.
#[must_use]
pub fn lacks_route(ip: IpAddr) -> bool {
    look_up(ip).is_err_and(|error| {
        let shortages = [libc::EMFILE, libc::ENFILE, libc::ENOBUFS, libc::ENOMEM];
        error
            .raw_os_error()
            .is_some_and(|code| code != libc::EPERM && !shortages.contains(&code))
    })
}

/// Why this host's kernel did not send a connection attempt.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum LocalFailure {
    /// The host has no route to any address of the name.
    NoRoute {
        /// The lowest address. IPv4 comes first, because more networks offer it.
        address: IpAddr,
        /// Whether the name has addresses of both families.
        is_dual_stack: bool,
    },
    /// The kernel returned `EPERM`, although this address has a route.
    Denied(SocketAddr),
}

impl LocalFailure {
    fn of(failures: &Failures, lacks_route: impl Fn(IpAddr) -> bool) -> Option<Self> {
        if let Some(address) = failures.denied()
            && !lacks_route(address.ip())
        {
            return Some(Self::Denied(address));
        }

        let is_unsent = matches!(
            failures.explain().reason,
            Reason::TcpUnreachable | Reason::ProberInternal
        );
        let mut addresses = failures.0.iter().map(|(address, _)| address.ip());
        if !is_unsent || !addresses.clone().all(lacks_route) {
            return None;
        }

        let address = addresses.clone().min()?;
        let is_dual_stack = addresses.any(|other| other.is_ipv4() != address.is_ipv4());
        Some(Self::NoRoute {
            address,
            is_dual_stack,
        })
    }
}

impl fmt::Display for LocalFailure {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::NoRoute { address, .. } => {
                let family = if address.is_ipv4() { "IPv4" } else { "IPv6" };
                write!(f, "the agent's host has no {family} route to {address}")
            }
            Self::Denied(address) => write!(
                f,
                "the kernel rejected the connection to {address}, as Kubernetes networks do for a \
                 Service without endpoints; check the Service's pods, or else the local firewall"
            ),
        }
    }
}

/// Makes a dialer report each [`LocalFailure`] as `prober_internal`, and records the first one of
/// each `host:port`. Other dialers report `tcp_unreachable`.
#[derive(Debug, Clone, Default)]
pub struct LocalFailures(Arc<Mutex<Vec<(String, LocalFailure)>>>);

impl LocalFailures {
    /// Starts to watch `dialer` and its future clones.
    pub fn watch(dialer: &mut Dialer) -> Self {
        dialer.local_failures.insert(Self::default()).clone()
    }

    /// Returns an address of the first name to which the host had no route.
    #[must_use]
    pub fn unroutable(&self) -> Option<IpAddr> {
        self.0.lock().iter().find_map(|(_, failure)| match failure {
            LocalFailure::NoRoute { address, .. } => Some(*address),
            LocalFailure::Denied(_) => None,
        })
    }

    /// Returns the failure of a connection to the host and port of `url`.
    #[must_use]
    pub fn of(&self, url: &TargetUrl) -> Option<LocalFailure> {
        let authority = Endpoint::of(url)?.url_authority();
        let failures = self.0.lock();
        let found = failures.iter().find(|(known, _)| *known == authority);
        found.map(|(_, failure)| failure.clone())
    }

    fn record(&self, endpoint: &Endpoint, failure: LocalFailure) {
        let authority = endpoint.url_authority();
        let mut failures = self.0.lock();
        if failures.iter().all(|(known, _)| *known != authority) {
            failures.push((authority, failure));
        }
    }
}

impl Dialer {
    /// Returns the error of a failed attempt to connect to `endpoint`.
    pub(crate) fn blame(&self, endpoint: &Endpoint, failures: &Failures) -> DialError {
        let error = failures.explain();
        let Some(failure) = LocalFailure::of(failures, lacks_route) else {
            return error;
        };
        if let Some(watch) = &self.local_failures {
            watch.record(endpoint, failure.clone());
        }

        match (&failure, self.local_failures.is_some()) {
            (LocalFailure::NoRoute { .. }, true) => {
                DialError::new(Reason::ProberInternal, failure.to_string())
            }
            (LocalFailure::Denied(_), false) => {
                DialError::new(Reason::TcpUnreachable, failure.to_string())
            }
            (LocalFailure::NoRoute { .. }, false) | (LocalFailure::Denied(_), true) => error,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::DialerOptions;

    fn failures(attempts: &[(&str, i32)]) -> Failures {
        let failed = |&(address, code): &(&str, i32)| {
            (address.parse().unwrap(), io::Error::from_raw_os_error(code))
        };
        Failures(attempts.iter().map(failed).collect())
    }

    #[test]
    fn loopback_has_a_route() {
        assert!(has_route("127.0.0.1".parse().unwrap()));
    }

    #[test]
    fn eperm_is_a_denial_only_if_the_address_has_a_route() {
        let attempts = failures(&[
            ("[2001:db8::1]:443", libc::ENETUNREACH),
            ("192.0.2.1:443", libc::EPERM),
        ]);
        let denied = LocalFailure::Denied("192.0.2.1:443".parse().unwrap());
        assert_eq!(LocalFailure::of(&attempts, |ip| ip.is_ipv6()), Some(denied));

        let no_route = LocalFailure::NoRoute {
            address: "192.0.2.1".parse().unwrap(),
            is_dual_stack: true,
        };
        assert_eq!(LocalFailure::of(&attempts, |_| true), Some(no_route));

        for code in [libc::EACCES, libc::EHOSTUNREACH, libc::ECONNREFUSED] {
            let attempts = failures(&[("192.0.2.1:443", code)]);
            assert_eq!(LocalFailure::of(&attempts, |_| false), None, "{code}");
        }
    }

    #[tokio::test]
    async fn only_a_watching_dialer_blames_its_host_for_eperm() {
        let options = DialerOptions {
            name_servers: vec!["127.0.0.1:9".parse().unwrap()],
            ..DialerOptions::default()
        };
        let mut dialer = Dialer::new(options).unwrap();
        let url: TargetUrl = "https://a.test/mcp".parse().unwrap();
        let rule = "a.test:443:127.0.0.1:8443".parse().unwrap();
        let endpoint = Endpoint::of(&url).unwrap().detoured(&[rule]);
        let attempts = failures(&[("127.0.0.1:8443", libc::EPERM)]);

        let error = dialer.blame(&endpoint, &attempts);
        assert_eq!(error.reason, Reason::TcpUnreachable);
        assert!(error.detail.contains("127.0.0.1:8443, as Kubernetes"));

        let watch = LocalFailures::watch(&mut dialer);
        let error = dialer.blame(&endpoint, &attempts);
        assert_eq!(error.reason, Reason::ProberInternal);
        let denied = LocalFailure::Denied("127.0.0.1:8443".parse().unwrap());
        assert_eq!(watch.of(&url), Some(denied));
        assert_eq!(watch.of(&"https://b.test/mcp".parse().unwrap()), None);
        assert_eq!(watch.unroutable(), None);
    }
}
