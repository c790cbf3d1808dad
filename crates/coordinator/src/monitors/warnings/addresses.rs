//! Decides from a monitor's URL alone whether an agent may connect to it.

use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};

use dial::{AddressPolicy, Allow, Origin};
use model::MonitorDefinition;
use url::Host;

use super::list;

/// Returns why an agent with the list `allow` may not connect to the target, and the value of
/// `--allow` that permits it. Only a probe can show this for most host names.
pub(super) fn blocked(spec: &MonitorDefinition, allow: &[Allow]) -> Option<(String, String)> {
    if !spec.connect_to.is_empty() {
        return None;
    }
    let host = spec.url.as_url().host()?;
    let addresses = known_addresses(&host);
    let (policy, port) = (AddressPolicy::new(allow.to_vec()), spec.url.port());
    if addresses.iter().any(|ip| policy.allows(*ip, port)) {
        return None;
    }
    let networks = list(addresses.iter().map(IpAddr::to_string)).replace(' ', "");
    let first = addresses.first();
    if let Some(range) = first.and_then(|ip| policy.admit(*ip, port, Origin::Remote).err()) {
        return Some((format!("{host} is blocked: {range}"), networks));
    }
    let is_unlisted = first.is_some() || allow.is_empty();
    (is_unlisted && !spec.url.is_https()).then(|| {
        let problem = "plain http is blocked for addresses that are not allowed; use https, or \
                       allow the server's address";
        let network = first.map_or_else(|| "ADDRESS".to_owned(), |_| networks);
        (problem.to_owned(), network)
    })
}

/// Returns whether a URL names the host that uses it.
pub(crate) fn is_loopback(url: &url::Url) -> bool {
    let addresses = url.host().map(|host| known_addresses(&host));
    addresses.iter().flatten().any(IpAddr::is_loopback)
}

/// Returns the addresses that a host has without a DNS query.
fn known_addresses(host: &Host<&str>) -> Vec<IpAddr> {
    let (v4, v6) = (Ipv4Addr::LOCALHOST.into(), Ipv6Addr::LOCALHOST.into());
    match host {
        // The dialer connects to loopback instead of an unspecified address.
        Host::Ipv4(ip) if ip.is_unspecified() => vec![v4],
        Host::Ipv6(ip) if ip.is_unspecified() => vec![v6],
        Host::Ipv4(ip) => vec![IpAddr::V4(*ip)],
        Host::Ipv6(ip) => vec![ip.to_canonical()],
        // RFC 6761, section 6.3.
        Host::Domain(name)
            if name.trim_end_matches('.').rsplit('.').next() == Some("localhost") =>
        {
            vec![v4, v6]
        }
        Host::Domain(_) => Vec::new(),
    }
}
