//! Network checks: DNS, IPv6 routing and outbound connections.

use std::net::{IpAddr, Ipv6Addr, SocketAddr, UdpSocket};
use std::str::FromStr;
use std::time::Duration;

use dial::{Alpn, Dialer, DialerOptions, Endpoint, Origin};
use model::{Reason, TargetUrl};

use super::{Check, CheckResult};

/// Timeout for resolving a name and connecting to it.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(10);

/// The value of `--egress`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct HostPort {
    /// An `http://` URL, so that the dialer connects without TLS.
    url: TargetUrl,
    shown: String,
}

impl FromStr for HostPort {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let bad = || {
            format!(
                "`{}` is not a valid HOST:PORT; use a value such as mcp.example.com:443",
                model::text::line(text, 80)
            )
        };
        // Check the text for an explicit port, because the URL parser drops port 80.
        let port = text.rsplit_once(':').filter(|(host, _)| !host.is_empty());
        let port = port.and_then(|(_, port)| port.parse::<u16>().ok());
        let url: TargetUrl = format!("http://{text}/").parse().map_err(|_| bad())?;
        if port != Some(url.port()) || url.as_url().path() != "/" || port == Some(0) {
            return Err(bad());
        }
        let host = url.as_url().host_str().unwrap_or_default();
        let shown = format!("{host}:{}", url.port());
        Ok(Self { url, shown })
    }
}

impl HostPort {
    /// Returns the host and port of the API URL.
    fn of(api: &TargetUrl) -> Option<Self> {
        let host = api.as_url().host_str()?;
        format!("{host}:{}", api.port()).parse().ok()
    }
}

/// Connects to each address. Returns the DNS result, followed by one egress result per address.
pub(super) async fn names_and_egress(
    targets: &[HostPort],
    api: Option<&TargetUrl>,
) -> Vec<CheckResult> {
    let dialer = match Dialer::new(DialerOptions::default()) {
        Ok(dialer) => dialer,
        Err(error) => {
            let hint = "check /etc/resolv.conf";
            return vec![CheckResult::fail(Check::Dns, error.to_string(), hint)];
        }
    };
    let mut all: Vec<HostPort> = targets.to_vec();
    all.extend(
        api.and_then(HostPort::of)
            .filter(|target| !targets.contains(target)),
    );
    let mut names = DnsResults::default();
    let mut results = Vec::new();
    for target in &all {
        results.push(egress(&dialer, target, &mut names).await);
    }
    if all.is_empty() {
        let hint = "pass --egress HOST:PORT for each address that must be reachable";
        results.push(CheckResult::skipped(
            Check::Egress,
            "no address was given",
            hint,
        ));
    }
    results.insert(0, names.result());
    results
}

/// DNS results collected during the egress checks.
#[derive(Default)]
struct DnsResults {
    good: Vec<String>,
    bad: Vec<String>,
}

impl DnsResults {
    fn result(self) -> CheckResult {
        let check = Check::Dns;
        if !self.bad.is_empty() {
            let hint =
                "check the name, the system's DNS settings, and that UDP and TCP port 53 are open";
            return CheckResult::fail(check, self.bad.join("; "), hint);
        }
        if self.good.is_empty() {
            let hint = "pass a host name with --egress HOST:PORT or --api URL";
            return CheckResult::skipped(check, "there was no host name to resolve", hint);
        }
        CheckResult::pass(check, self.good.join("; "))
    }
}

async fn egress(dialer: &Dialer, target: &HostPort, names: &mut DnsResults) -> CheckResult {
    let check = Check::Egress;
    let Some(endpoint) = Endpoint::of(&target.url) else {
        return CheckResult::fail(check, format!("{}: no host", target.shown), "use HOST:PORT");
    };
    let shown = &target.shown;
    let begin = tokio::time::Instant::now();
    let dialed = dialer.dial(&endpoint, Origin::Operator, Alpn::Http1, &[], &|_| {});
    let (name, port) = shown.rsplit_once(':').unwrap_or((shown, ""));
    let name = name.trim_matches(['[', ']']);
    let hint = format!("open the firewall, and check that something listens: nc -vz {name} {port}");
    let host = target
        .url
        .as_url()
        .host_str()
        .unwrap_or_default()
        .to_owned();
    let describe = |resolved: &[IpAddr]| -> Option<String> {
        let list: Vec<String> = resolved.iter().map(IpAddr::to_string).collect();
        (!list.is_empty()).then(|| format!("{host} resolves to {}", list.join(", ")))
    };
    match tokio::time::timeout(CONNECT_TIMEOUT, dialed).await {
        Ok(Ok(connection)) => {
            let found = connection.resolution.iter();
            names
                .good
                .extend(found.flat_map(|found| describe(&found.addresses)));
            let millis = begin.elapsed().as_secs_f64() * 1000.0;
            let address = connection.address;
            CheckResult::pass(
                check,
                format!("{shown}: connected to {address} in {millis:.1} ms"),
            )
        }
        Ok(Err(error)) if is_dns_failure(error.reason) => {
            names
                .bad
                .push(format!("{}: {}", error.reason, error.detail));
            CheckResult::skipped(
                check,
                format!("{shown}: the name does not resolve"),
                "see the `dns` check",
            )
        }
        Ok(Err(error)) => {
            let found = error.resolution.iter();
            names
                .good
                .extend(found.flat_map(|found| describe(&found.addresses)));
            let detail = format!("{shown}: {}: {}", error.reason, error.detail);
            CheckResult::fail(check, detail, hint)
        }
        Err(_) => CheckResult::fail(
            check,
            format!("{shown}: connection timed out after 10 s"),
            hint,
        ),
    }
}

const fn is_dns_failure(reason: Reason) -> bool {
    matches!(
        reason,
        Reason::DnsNxdomain | Reason::DnsNoData | Reason::DnsTimeout | Reason::DnsServfail
    )
}

/// Checks for an IPv6 route. Connecting a UDP socket performs a route lookup without sending a
/// packet. The destination is a documentation address (RFC 3849).
pub(super) fn ipv6() -> CheckResult {
    let unspecified = SocketAddr::from((Ipv6Addr::UNSPECIFIED, 0));
    let remote = SocketAddr::from((Ipv6Addr::new(0x2001, 0xdb8, 0, 0, 0, 0, 0, 1), 443));
    let local = UdpSocket::bind(unspecified).and_then(|socket| {
        socket.connect(remote)?;
        socket.local_addr()
    });
    match local {
        Ok(local) => {
            let is_local = matches!(local.ip(), IpAddr::V6(ip) if ip.is_unique_local());
            let note = if is_local {
                ", a unique local address that needs NAT to reach the internet"
            } else {
                ""
            };
            CheckResult::pass(
                Check::Ipv6,
                format!("route available from {}{note}", local.ip()),
            )
        }
        Err(error) => CheckResult::skipped(
            Check::Ipv6,
            format!("no route ({error}): targets can only be reached over IPv4"),
            "to monitor targets over IPv6 too, ask your hosting provider to enable it",
        ),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn egress_address_needs_a_host_and_a_port() {
        for (text, shown) in [
            ("mcp.example.com:443", "mcp.example.com:443"),
            ("a:80", "a:80"),
            ("[::1]:7443", "[::1]:7443"),
        ] {
            assert_eq!(text.parse::<HostPort>().unwrap().shown, shown);
        }
        for text in [
            "mcp.example.com",
            "https://a:443",
            ":443",
            "a:0",
            "a:99999",
            "a:1/x",
            "::1:80x",
        ] {
            assert!(text.parse::<HostPort>().is_err(), "{text}");
        }
    }
}
