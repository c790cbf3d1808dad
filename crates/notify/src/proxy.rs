//! Sends HTTP notifications through a proxy without giving up the address policy.
//!
//! A channel's URL comes from the API, and a proxy can usually reach private networks. The
//! coordinator therefore resolves and checks each destination itself before it asks the proxy.

use dial::{Endpoint, Origin, Proxy};
use model::Reason;
use url::{Host, Position, Url};

use crate::channels::SERVICE_DOMAINS;
use crate::outcome::Outcome;
use crate::transport::{Post, Transport};

/// An HTTP proxy for notifications, and the hosts that are reached without it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct NotificationProxy {
    pub(crate) proxy: Proxy,
    direct: Vec<Host>,
}

impl NotificationProxy {
    /// Creates the setting. Each of `direct` is an address, or a domain with its subdomains.
    #[must_use]
    pub const fn new(proxy: Proxy, direct: Vec<Host>) -> Self {
        Self { proxy, direct }
    }

    /// Returns the proxy, unless `url` is reached directly.
    pub(crate) fn for_url(&self, url: &Url) -> Option<&Proxy> {
        let is_direct = self.direct.iter().any(|it| is_within(url, &it.to_string()));
        (!is_direct).then_some(&self.proxy)
    }
}

/// Returns a proxy's encoded credentials, which its error pages may repeat.
pub(crate) fn secret(proxy: &Proxy) -> Option<String> {
    Some(
        proxy
            .authorization()?
            .trim_start_matches("Basic ")
            .to_owned(),
    )
}

/// Returns `true` if the host of `url` is `domain` or one of its subdomains.
fn is_within(url: &Url, domain: &str) -> bool {
    let host = url.host_str().unwrap_or_default().trim_end_matches('.');
    let rest = host.strip_suffix(domain.trim_matches('.'));
    rest.is_some_and(|rest| rest.is_empty() || rest.ends_with('.'))
}

fn is_hosted_service(url: &Url) -> bool {
    let mut domains = SERVICE_DOMAINS.iter().copied().flatten();
    url.scheme() == "https" && url.port().is_none() && domains.any(|domain| is_within(url, domain))
}

/// Applies the address policy to the destination of `post`, and returns the request for the proxy.
///
/// The proxy resolves a name again, and could get another address. With `https`, the server there
/// would need a certificate for that name. With `http`, the request names the checked address.
pub(crate) async fn admit(transport: &Transport, mut post: Post) -> Result<Post, Outcome> {
    if is_hosted_service(&post.url) {
        return Ok(post);
    }
    let target = post.url.origin().ascii_serialization().parse();
    let endpoint = target.ok().as_ref().and_then(Endpoint::of);
    let endpoint = endpoint.ok_or(Outcome::disable("url: the host name is not valid"))?;
    let addresses = match transport.dialer.addresses(&endpoint, Origin::Remote).await {
        Ok(found) => found.addresses,
        Err(error) if error.reason == Reason::DnsBlockedAddr => {
            return Err(transport.dial_failure(&error, &post.url));
        }
        Err(error) => {
            return Err(Outcome::retry(format!(
                "{}; the coordinator checks the address before it uses the proxy, so add the \
                 name to its DNS or to /etc/hosts",
                transport.dial_failure(&error, &post.url).detail()
            )));
        }
    };
    // The proxy may lack IPv6.
    let address = addresses.into_iter().min_by_key(std::net::IpAddr::is_ipv6);
    if let Some(address) = address.filter(|_| post.url.scheme() == "http") {
        let host = post.url[Position::BeforeHost..Position::AfterPort].to_owned();
        let invalid = |()| Outcome::disable("url: the host name is not valid");
        post.url.set_ip_host(address).map_err(invalid)?;
        return post.header("host", &host);
    }
    Ok(post)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_services_own_https_hosts_skip_the_lookup() {
        for (url, expected) in [
            ("https://hooks.slack.com/services/a", true),
            ("https://events.eu.pagerduty.com:443", true),
            ("http://hooks.slack.com", false),
            ("https://hooks.slack.com:8443", false),
            ("https://notslack.com", false),
            ("https://slack.com.example.com", false),
            ("https://slack.com@example.com", false),
        ] {
            assert_eq!(is_hosted_service(&url.parse().unwrap()), expected, "{url}");
        }
    }

    #[test]
    fn a_direct_host_covers_its_subdomains() {
        let direct = [".svc", "example.com", "192.0.2.1", "[::1]"];
        let direct = direct.map(|it| Host::parse(it).unwrap());
        let setting = NotificationProxy::new("proxy:3128".parse().unwrap(), direct.into());
        for (url, is_direct) in [
            ("http://alertmanager.monitoring.svc:9093", true),
            ("https://Example.com.", true),
            ("http://192.0.2.1", true),
            ("http://[::1]:80", true),
            ("http://192.0.2.10", false),
            ("https://myexample.com", false),
        ] {
            let proxy = setting.for_url(&url.parse().unwrap());
            assert_eq!(proxy.is_none(), is_direct, "{url}");
        }
    }
}
