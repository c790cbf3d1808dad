//! Stops a name from moving to a more private address during one probe (DNS rebinding).

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::sync::Arc;

use model::Reason;
use parking_lot::Mutex;
use url::Host;

use crate::address::Privacy;
use crate::{DialError, Dialer, Endpoint};

/// How private the addresses of each name may be, whatever the [`crate::Origin`] and the allow list.
#[derive(Debug, Clone, Default)]
pub struct RebindingGuard(Arc<Mutex<BTreeMap<String, Limit>>>);

#[derive(Debug, Default)]
struct Limit {
    /// The most private address of the first answer. It applies until there is a connection.
    resolved: Option<Privacy>,
    /// The address of the first connection.
    connected: Option<Privacy>,
}

impl RebindingGuard {
    /// Returns a dialer for one probe, whose clones share a guard. An existing guard stays.
    #[must_use]
    pub fn attach(dialer: &Dialer) -> Dialer {
        let mut dialer = dialer.clone();
        dialer.rebinding.get_or_insert_default();
        dialer
    }

    /// Records that `endpoint` was reached at `ip`, if `dialer` has a guard.
    pub fn record(dialer: &Dialer, endpoint: &Endpoint, ip: IpAddr) {
        if let (Some(guard), Some(name)) = (&dialer.rebinding, name(endpoint)) {
            let mut limits = guard.0.lock();
            let limit = limits.entry(name.to_owned()).or_default();
            limit.connected.get_or_insert(Privacy::of(ip));
        }
    }

    /// Removes the addresses that are too private. Fails if none remains.
    pub(crate) fn filter(
        &self,
        endpoint: &Endpoint,
        addresses: &mut Vec<IpAddr>,
    ) -> Result<(), DialError> {
        let most_private = addresses.iter().copied().max_by_key(|ip| Privacy::of(*ip));
        let (Some(name), Some(ip)) = (name(endpoint), most_private) else {
            return Ok(());
        };
        let mut limits = self.0.lock();
        let limit = limits.entry(name.to_owned()).or_default();
        let resolved = *limit.resolved.get_or_insert(Privacy::of(ip));
        addresses.retain(|ip| Privacy::of(*ip) <= limit.connected.unwrap_or(resolved));
        if addresses.is_empty() {
            let detail = format!(
                "{ip} is blocked: it is more private than the name's first address in this probe; \
                 correct the DNS records"
            );
            return Err(DialError::new(Reason::DnsBlockedAddr, detail));
        }
        Ok(())
    }
}

/// Returns the server's name, unless a proxy resolves it.
fn name(endpoint: &Endpoint) -> Option<&str> {
    match endpoint.hop().0 {
        Host::Domain(name) if endpoint.proxy().is_none() => Some(name),
        Host::Domain(_) | Host::Ipv4(_) | Host::Ipv6(_) => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn admits(guard: &RebindingGuard, url: &str, addresses: &[&str]) -> bool {
        let endpoint = Endpoint::of(&url.parse().unwrap()).unwrap();
        let mut addresses = addresses.iter().map(|it| it.parse().unwrap()).collect();
        guard.filter(&endpoint, &mut addresses).is_ok()
    }

    #[test]
    fn first_answer_limits_its_name_on_every_port() {
        for (first, later, expected) in [
            ("11.0.0.1", "2600::1", true),
            ("11.0.0.1", "::ffff:127.0.0.1", false),
            ("11.0.0.1", "64:ff9b::a00:1", false),
            ("100.64.0.1", "fd7a::1", true),
            ("10.0.0.1", "11.0.0.1", true),
            ("10.0.0.1", "::1", false),
            ("10.0.0.1", "::ffff:0.0.0.0", false),
            ("::1", "127.0.0.1", true),
            ("127.0.0.1", "169.254.77.1", false),
            ("fd00::1", "fe80::1", false),
        ] {
            let guard = RebindingGuard::default();
            assert!(admits(&guard, "http://a.test/", &[first]));
            assert_eq!(
                admits(&guard, "https://a.test/", &[later]),
                expected,
                "{first} {later}"
            );
            assert!(admits(&guard, "https://b.test/", &[later]));
        }
    }

    #[test]
    fn first_connection_narrows_a_mixed_answer() {
        let dialer = RebindingGuard::attach(&Dialer::new(crate::DialerOptions::default()).unwrap());
        let (guard, url) = (dialer.rebinding.as_ref().unwrap(), "http://a.test/");
        assert!(admits(guard, url, &["11.0.0.1", "127.0.0.1"]));
        let endpoint = Endpoint::of(&url.parse().unwrap()).unwrap();
        RebindingGuard::record(
            &RebindingGuard::attach(&dialer),
            &endpoint,
            [11, 0, 0, 1].into(),
        );
        assert!(!admits(guard, url, &["127.0.0.1"]));
    }
}
