//! Checks whether this host has a route to an address.

use std::io;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr, UdpSocket};
use std::sync::{Arc, OnceLock};

use model::Reason;

use crate::{DialError, Dialer};

/// Returns `true` if the kernel has a route to `ip`. Nothing is sent, because connecting a UDP
/// socket only looks up the route.
#[must_use]
pub fn has_route(ip: IpAddr) -> bool {
    look_up(ip).is_ok()
}

fn look_up(ip: IpAddr) -> io::Result<()> {
    let any = match ip {
        IpAddr::V4(_) => IpAddr::V4(Ipv4Addr::UNSPECIFIED),
        IpAddr::V6(_) => IpAddr::V6(Ipv6Addr::UNSPECIFIED),
    };
    // Any port other than zero works.
    UdpSocket::bind((any, 0))?.connect(SocketAddr::new(ip, 443))
}

/// Unlike `!has_route(ip)`, this is `false` if the host is too short of resources to tell.
fn lacks_route(ip: IpAddr) -> bool {
    look_up(ip).is_err_and(|error| {
        let shortages = [libc::EMFILE, libc::ENFILE, libc::ENOBUFS, libc::ENOMEM];
        error
            .raw_os_error()
            .is_some_and(|code| !shortages.contains(&code))
    })
}

/// Makes a dialer blame its own host if that has no route to any address of a name.
#[derive(Debug, Clone, Default)]
pub struct MissingRoute(Arc<OnceLock<IpAddr>>);

impl MissingRoute {
    /// Starts to watch `dialer` and its future clones.
    pub fn watch(dialer: &mut Dialer) -> Self {
        dialer.missing_route.insert(Self::default()).clone()
    }

    /// Returns an address of the first such name. IPv4 comes first, because more networks offer it.
    #[must_use]
    pub fn address(&self) -> Option<IpAddr> {
        self.0.get().copied()
    }
}

impl Dialer {
    /// Returns the error of a failed attempt to connect to `addresses`.
    pub(crate) fn blame(&self, addresses: &[IpAddr], error: DialError) -> DialError {
        let is_unsent = matches!(
            error.reason,
            Reason::TcpUnreachable | Reason::ProberInternal
        );
        let (Some(missing), Some(&address)) = (&self.missing_route, addresses.iter().min()) else {
            return error;
        };
        if !is_unsent || !addresses.iter().copied().all(lacks_route) {
            return error;
        }

        missing.0.get_or_init(|| address);
        let family = if address.is_ipv4() { "IPv4" } else { "IPv6" };
        let detail = format!("the agent's host has no {family} route to {address}");
        DialError::new(Reason::ProberInternal, detail)
    }
}

#[cfg(test)]
mod tests {
    #[test]
    fn loopback_has_a_route() {
        assert!(super::has_route("127.0.0.1".parse().unwrap()));
    }
}
