//! Connects through the proxy of a host that has no direct way out.
//!
//! The operator has chosen this proxy for monitoring, so its report that a server is unreachable is
//! a finding about the server. The agent's self-test detects a proxy that says so about all servers.

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;

use model::{Phase, Reason, TargetUrl};
use parking_lot::Mutex;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpStream;

use super::{Connection, Dialer, Progress, Watch, attribute_to_hop, specified};
use crate::address::{self, Origin};
use crate::endpoint::Endpoint;
use crate::error::DialError;
use crate::proxy::Proxy;
use crate::proxy::environment::{NO_PROXY, first_set, is_excluded, variables};
use crate::resolve::Wait;
use crate::tls::HandshakeMode;
use crate::{connect, tunnel};

/// If a tunnel takes longer than this, a second connection tests whether the proxy responds at all.
const LIVENESS_DELAY: Duration = Duration::from_secs(1);
/// A request that the proxy answers by itself (RFC 9110, section 9.3.7). Any status will do.
const LIVENESS_REQUEST: &[u8] =
    b"OPTIONS * HTTP/1.1\r\nHost: proxy.invalid\r\nMax-Forwards: 0\r\n\r\n";

/// The proxies through which a host reaches targets. Clones share their state.
#[derive(Debug, Clone)]
pub struct EgressProxy(Arc<State>);

#[derive(Debug)]
struct State {
    https: Option<Proxy>,
    http: Option<Proxy>,
    no_proxy: String,
    /// Why each proxy's latest tunnel failed, if the cause would affect every target.
    faults: Mutex<BTreeMap<String, String>>,
}

impl EgressProxy {
    /// A silent proxy fails a connection within this time. A later timeout is the server's fault.
    pub const LIVENESS_TIMEOUT: Duration = Duration::from_secs(3);

    /// Parses a proxy's URL, or `env` for the variables that `variable` returns.
    ///
    /// # Errors
    /// Returns the problem and its fix, without the URL.
    pub fn parse(setting: &str, variable: impl Fn(&str) -> Option<String>) -> Result<Self, String> {
        let is_from_environment = setting.trim() == "env";
        let select = |is_https| {
            if !is_from_environment {
                return setting
                    .parse::<Proxy>()
                    .map(Some)
                    .map_err(|problem| problem.to_string());
            }
            let Some((name, url)) = first_set(variables(is_https), &variable) else {
                return Ok(None);
            };
            url.parse::<Proxy>()
                .map(Some)
                .map_err(|problem| format!("{name}: {problem}"))
        };
        let mut state = State {
            https: select(true)?,
            http: select(false)?,
            no_proxy: String::new(),
            faults: Mutex::default(),
        };
        if state.https.is_none() && state.http.is_none() {
            return Err("`env` needs https_proxy, http_proxy or all_proxy, but none is set; set one for this process, or give the proxy's URL".to_owned());
        }
        if is_from_environment && let Some((_, list)) = first_set(NO_PROXY, &variable) {
            state.no_proxy = list;
        }
        Ok(Self(Arc::new(state)))
    }

    /// Returns a dialer for which [`Self::route`] selects this proxy.
    #[must_use]
    pub fn attach(&self, dialer: Dialer) -> Dialer {
        Dialer {
            egress: Some(self.clone()),
            ..dialer
        }
    }

    /// Returns whether a dialer has an egress proxy.
    #[must_use]
    pub const fn is_attached(dialer: &Dialer) -> bool {
        dialer.egress.is_some()
    }

    /// Returns the endpoint of `url`, through `chosen` or else through the dialer's egress proxy.
    /// Returns `None` if the URL has no host.
    #[must_use]
    pub fn route(dialer: &Dialer, url: &TargetUrl, chosen: Option<&Proxy>) -> Option<Endpoint> {
        let egress = dialer.egress.as_ref().and_then(|egress| egress.select(url));
        let mut endpoint = Endpoint::of(url)?.through(chosen.or(egress).cloned());
        endpoint.is_egress = chosen.is_none() && egress.is_some();
        Some(endpoint)
    }

    /// Returns the egress proxy through which a dialer reaches the server of `url`.
    #[must_use]
    pub fn for_url<'a>(dialer: &'a Dialer, url: &url::Url) -> Option<&'a Proxy> {
        dialer
            .egress
            .as_ref()?
            .select(&url.origin().ascii_serialization().parse().ok()?)
    }

    /// Returns all egress proxies of a dialer.
    pub fn all(dialer: &Dialer) -> impl Iterator<Item = &Proxy> {
        dialer
            .egress
            .iter()
            .flat_map(|egress| [&egress.0.https, &egress.0.http])
            .flatten()
    }

    /// Returns a dialer with the egress proxy of `other`.
    #[must_use]
    pub fn inherit(dialer: Dialer, other: &Dialer) -> Dialer {
        Dialer {
            egress: other.egress.clone(),
            ..dialer
        }
    }

    /// Returns why a proxy is unusable, if its latest tunnel showed that.
    #[must_use]
    pub fn fault(&self) -> Option<String> {
        self.0.faults.lock().values().next().cloned()
    }

    fn select(&self, url: &TargetUrl) -> Option<&Proxy> {
        if is_excluded(&self.0.no_proxy, url) {
            None
        } else if url.is_https() {
            self.0.https.as_ref()
        } else {
            self.0.http.as_ref()
        }
    }

    fn record(&self, proxy: &Proxy, error: Option<&DialError>) {
        let mut faults = self.0.faults.lock();
        match error {
            None => faults.remove(&proxy.to_string()),
            Some(error) if error.reason == Reason::ProxyFailed => {
                faults.insert(proxy.to_string(), error.detail.clone())
            }
            Some(_) => None,
        };
    }
}

impl Dialer {
    pub(super) async fn connect_through_egress(
        &self,
        endpoint: &Endpoint,
        origin: Origin,
        mode: HandshakeMode<'_>,
        watch: Watch<'_>,
    ) -> Result<Connection, DialError> {
        let Some((egress, proxy)) = self.egress.as_ref().zip(endpoint.proxy()) else {
            return Err(DialError::new(
                Reason::ProberInternal,
                "the dialer has no egress proxy",
            ));
        };
        let target = endpoint.authority();
        let requested = async {
            let mut stream = self.reach_proxy(endpoint, origin, watch).await?;
            let address = stream
                .peer_addr()
                .map_err(|error| tunnel::failed(proxy, &error.to_string()))?;
            watch(Progress::Connected(address));
            let status = tunnel::exchange(&mut stream, proxy, &target).await?;
            if status == 407 {
                tunnel::check_status(status, proxy, &target)?;
            }
            Ok((stream, address, status))
        };
        let result = tokio::select! {
            result = requested => result,
            () = self.until_proxy_is_silent(endpoint) => Err(tunnel::failed(proxy, "does not respond")),
        };
        egress.record(proxy, result.as_ref().err());
        let (stream, address, status) = result?;
        // Squid reports an unreachable server with 503, Tinyproxy with 500, and others with 502.
        if matches!(status, 500 | 502..=504) {
            let reason = if status == 504 {
                Reason::TcpTimeout
            } else {
                Reason::TcpUnreachable
            };
            let detail = format!(
                "the agent's proxy cannot connect to {target} (status {status}); check that the server is running and its name resolves"
            );
            return Err(DialError::new(reason, detail));
        }
        tunnel::check_status(status, proxy, &target)?;
        self.secure(stream, address, endpoint, mode, watch).await
    }

    async fn reach_proxy(
        &self,
        endpoint: &Endpoint,
        origin: Origin,
        watch: Watch<'_>,
    ) -> Result<TcpStream, DialError> {
        // A monitor's address family does not apply to the proxy.
        let dialer = self.clone().of(crate::Family::Any);
        let (addresses, _) = dialer
            .resolve(endpoint, Origin::Operator, &[], Wait::First)
            .await?;
        self.check_destination(endpoint, origin, &addresses)?;
        watch(Progress::Phase(Phase::Connect));
        let connected = connect::race(&addresses, endpoint.hop().1).await;
        connected.map_err(|failures| attribute_to_hop(endpoint, failures.explain()))
    }

    /// Applies as much of the address policy as is possible without resolving the server's name.
    fn check_destination(
        &self,
        endpoint: &Endpoint,
        origin: Origin,
        proxy_addresses: &[IpAddr],
    ) -> Result<(), DialError> {
        if let Some(ip) = endpoint.literal_address() {
            let direct = endpoint.clone().through(None);
            return self
                .filter_allowed(&[specified(ip)], &direct, origin)
                .map(drop);
        }
        let port = endpoint.destination().1;
        let is_restricted = !endpoint.is_https() || address::is_other_service(port);
        let is_listed = proxy_addresses
            .iter()
            .any(|ip| self.policy.lists(*ip, port));
        if origin == Origin::Remote && is_restricted && !is_listed {
            let detail = "through a proxy, plain http and the ports of other services are blocked unless the proxy's address is on the allow list";
            return Err(DialError::new(Reason::DnsBlockedAddr, detail));
        }
        Ok(())
    }

    /// Completes only if the proxy itself is silent. Otherwise a slow tunnel is waiting for the server.
    async fn until_proxy_is_silent(&self, endpoint: &Endpoint) {
        let reaction = async {
            tokio::time::sleep(LIVENESS_DELAY).await;
            let mut stream = self
                .reach_proxy(endpoint, Origin::Operator, &|_| {})
                .await
                .ok()?;
            // A proxy that closes the connection has reacted too.
            let _ = stream.write_all(LIVENESS_REQUEST).await;
            let _ = stream.read_u8().await;
            Some(())
        };
        let deadline = tokio::time::Instant::now() + EgressProxy::LIVENESS_TIMEOUT;
        match tokio::time::timeout_at(deadline, reaction).await {
            Ok(Some(())) => std::future::pending().await,
            // A proxy that refuses new connections may still open the pending tunnel.
            Ok(None) | Err(_) => tokio::time::sleep_until(deadline).await,
        }
    }
}

#[cfg(test)]
mod tests {
    use tokio::net::TcpListener;

    use super::*;
    use crate::{Alpn, DialerOptions};

    /// Dials through a proxy that gives these responses to `CONNECT` and to `OPTIONS`. Returns the
    /// reason, or `None` if the dial hangs, and whether the proxy counts as faulty.
    async fn dial(url: &str, responses: [&'static str; 2]) -> (Option<Reason>, bool) {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let egress =
            EgressProxy::parse(&listener.local_addr().unwrap().to_string(), |_| None).unwrap();
        tokio::spawn(async move {
            let mut open = Vec::new();
            while let Ok((mut stream, _)) = listener.accept().await {
                let is_options = stream.read_u8().await.unwrap() == b'O';
                stream
                    .write_all(responses[usize::from(is_options)].as_bytes())
                    .await
                    .unwrap();
                open.push(stream);
            }
        });
        let options = DialerOptions {
            name_servers: vec!["127.0.0.1:9".parse().unwrap()],
            ..DialerOptions::default()
        };
        let dialer = egress.attach(Dialer::new(options).unwrap());
        let endpoint = EgressProxy::route(&dialer, &url.parse().unwrap(), None).unwrap();
        let dialing = dialer.dial(&endpoint, Origin::Remote, Alpn::Any, &[], &|_| {});
        let result = tokio::time::timeout(EgressProxy::LIVENESS_TIMEOUT * 2, dialing).await;
        (
            result.ok().map(|result| result.unwrap_err().reason),
            egress.fault().is_some(),
        )
    }

    #[tokio::test]
    async fn separates_faults_of_the_proxy_from_those_of_the_server() {
        for (responses, expected) in [
            (
                ["HTTP/1.1 503 x\r\n\r\nbody", ""],
                (Some(Reason::TcpUnreachable), false),
            ),
            (
                ["HTTP/1.1 504 x\r\n\r\n", ""],
                (Some(Reason::TcpTimeout), false),
            ),
            (
                ["HTTP/1.1 403 x\r\n\r\n", ""],
                (Some(Reason::ProxyFailed), false),
            ),
            (
                ["HTTP/1.1 407 x\r\n\r\n", ""],
                (Some(Reason::ProxyFailed), true),
            ),
            (["", ""], (Some(Reason::ProxyFailed), true)),
            (["", "HTTP/1.1 501 x\r\n\r\n"], (None, false)),
        ] {
            assert_eq!(
                dial("https://mcp.test/", responses).await,
                expected,
                "{responses:?}"
            );
        }
    }

    #[tokio::test]
    async fn blocks_what_the_policy_can_see_without_dns() {
        for url in [
            "https://127.0.0.1/",
            "https://localhost/",
            "https://[::1]/",
            "http://mcp.test/",
            "https://mcp.test:25/",
        ] {
            let found = dial(url, ["HTTP/1.1 403 x\r\n\r\n", ""]).await;
            assert_eq!(found, (Some(Reason::DnsBlockedAddr), false), "{url}");
        }
    }

    #[test]
    fn only_env_honours_no_proxy() {
        let variables =
            BTreeMap::from([("HTTPS_PROXY", "proxy.test:1"), ("NO_PROXY", ".corp.test")]);
        let is_proxied = |setting, url: &str| {
            let egress =
                EgressProxy::parse(setting, |name| variables.get(name).map(ToString::to_string));
            egress.unwrap().select(&url.parse().unwrap()).is_some()
        };
        assert!(is_proxied("env", "https://mcp.test/"));
        assert!(
            !is_proxied("env", "https://a.corp.test/") && !is_proxied("env", "http://mcp.test/")
        );
        assert!(is_proxied("proxy.test:2", "https://a.corp.test/"));
        assert!(
            EgressProxy::parse("env", |_| None)
                .unwrap_err()
                .contains("https_proxy")
        );
    }
}
