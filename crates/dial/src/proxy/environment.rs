//! Reads the proxy environment variables. They are not standardized, so this module follows curl.

use std::net::IpAddr;

use ipnet::IpNet;
use model::TargetUrl;
use url::Host;

use crate::endpoint::Endpoint;

pub(crate) const NO_PROXY: &[&str] = &["no_proxy", "NO_PROXY"];

/// Returns the name and the value of the variable that selects a proxy for `target`.
pub fn proxy_variable(
    target: &TargetUrl,
    variable: impl Fn(&str) -> Option<String>,
) -> Option<(&'static str, String)> {
    if first_set(NO_PROXY, &variable).is_some_and(|(_, list)| is_excluded(&list, target)) {
        return None;
    }
    first_set(variables(target.is_https()), variable)
}

/// Returns the variable of this process with which other programs would reach `target` through a
/// proxy. It can explain why a direct connection failed, except to this host.
#[must_use]
pub fn ignored_proxy_variable(target: &TargetUrl) -> Option<&'static str> {
    if Endpoint::of(target)?
        .literal_address()
        .is_some_and(|ip| ip.is_loopback())
    {
        return None;
    }
    proxy_variable(target, |name| std::env::var(name).ok()).map(|(name, _)| name)
}

/// Returns the first of the variables that is not empty, and its value.
pub(crate) fn first_set(
    names: &[&'static str],
    variable: impl Fn(&str) -> Option<String>,
) -> Option<(&'static str, String)> {
    let mut values = names
        .iter()
        .filter_map(|name| Some((*name, variable(name)?)));
    values.find(|(_, value)| !value.trim().is_empty())
}

/// Returns the proxy variables in order of precedence. `HTTP_PROXY` is excluded because under CGI a
/// remote client can set it through a request header (httpoxy, CVE-2016-5385).
pub(crate) const fn variables(is_https: bool) -> &'static [&'static str] {
    if is_https {
        &["https_proxy", "HTTPS_PROXY", "all_proxy", "ALL_PROXY"]
    } else {
        &["http_proxy", "all_proxy", "ALL_PROXY"]
    }
}

/// Returns `true` if the `NO_PROXY` list matches the target. An entry is `*`, a domain (including
/// its subdomains), an IP address or a CIDR range, with an optional port. Host names are not
/// resolved.
pub(crate) fn is_excluded(list: &str, target: &TargetUrl) -> bool {
    let entries = list.split([',', ' ', '\t', '\n']);
    entries
        .map(str::trim)
        .filter(|entry| !entry.is_empty())
        .any(|entry| entry == "*" || matches_entry(entry, target))
}

fn matches_entry(entry: &str, target: &TargetUrl) -> bool {
    let (host, port) = split_port(entry);
    if port.is_some_and(|port| port != target.port()) {
        return false;
    }
    let host = host.trim_start_matches('[').trim_end_matches(']');
    match target.as_url().host() {
        Some(Host::Domain(name)) => {
            let host = host.strip_prefix('*').unwrap_or(host);
            let host = host.trim_matches('.').to_ascii_lowercase();
            let rest = name.trim_end_matches('.').strip_suffix(&host);
            !host.is_empty() && rest.is_some_and(|rest| rest.is_empty() || rest.ends_with('.'))
        }
        Some(Host::Ipv4(ip)) => covers(host, ip.into()),
        Some(Host::Ipv6(ip)) => covers(host, ip.into()),
        None => false,
    }
}

fn covers(text: &str, ip: IpAddr) -> bool {
    let ip = ip.to_canonical();
    let single = text.parse::<IpAddr>().map(|one| one.to_canonical() == ip);
    single.unwrap_or_else(|_| text.parse::<IpNet>().is_ok_and(|net| net.contains(&ip)))
}

/// Splits an entry into host and port. An IPv6 address without brackets has no port.
fn split_port(entry: &str) -> (&str, Option<u16>) {
    let is_bare_v6 = !entry.contains(']') && entry.matches(':').count() > 1;
    let split = entry.rsplit_once(':').filter(|_| !is_bare_v6);
    match split.map(|(host, port)| (host, port.parse())) {
        Some((host, Ok(port))) => (host, Some(port)),
        Some((_, Err(_))) | None => (entry, None),
    }
}
