//! Sends and times the HTTP requests of OAuth flows through [`dial`], with size and time limits.

mod advertised;
mod challenge;
mod exchange;
mod rate_limit;
mod request;
mod responses;
mod shared;

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::time::Duration;

use bytes::Bytes;
use dial::{Alpn, Connection, Dialer, EgressProxy, Origin, Progress, Proxy, Sni};
use http::Method;
use http::header::{self, HeaderMap, HeaderValue};
use model::report::{AuthExchange, AuthStep};
use model::{ConnectTo, Phase, Reason, TargetUrl};
use parking_lot::Mutex;
use tokio::time::error::Elapsed;
use tokio::time::{Instant, timeout_at};
use url::Url;

use crate::secret::Secret;
pub(crate) use advertised::INTERNAL_ADDRESS;
pub(crate) use rate_limit::RateLimit;
pub(crate) use responses::Response;
pub(crate) use shared::{SharedResponses, Sharing};

/// The timeout of one request, including the connection setup.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(5);
/// The response timeout for a request that consumes a code or refresh token. Such a request cannot
/// be repeated, and reusing a refresh token may revoke the whole grant (RFC 9700 §4.14.2).
const SINGLE_USE_TIMEOUT: Duration = Duration::from_secs(60);
/// The total timeout of one [`Net`]. It does not cut [`SINGLE_USE_TIMEOUT`] short.
const TOTAL_TIMEOUT: Duration = Duration::from_secs(15);
/// The official clients wait this long for a server that starts on demand.
const LOGIN_REQUEST_TIMEOUT: Duration = Duration::from_secs(60);
/// This ends before the API request that begins a login.
const LOGIN_TOTAL_TIMEOUT: Duration = Duration::from_secs(85);

/// The target for which a token is needed, and how it is reached.
#[derive(Debug, Clone)]
pub struct Home {
    /// The MCP endpoint.
    pub target: TargetUrl,
    /// Where the target's URL came from, which determines the address policy.
    pub origin: Origin,
    /// The proxy for all requests.
    pub proxy: Option<Proxy>,
    /// The address at which the target was reached. `None` before that, or through a proxy.
    pub address: Option<IpAddr>,
    /// URLs that were configured together with the target, such as an issuer or a token endpoint.
    /// Their origins are trusted as much as the target.
    pub typed: Vec<Url>,
    /// Connection overrides for the target.
    pub way: Way,
    /// The `User-Agent` header of every request.
    pub user_agent: HeaderValue,
}

/// Connection overrides. They apply only to the target's origin, so that a wildcard rule cannot
/// redirect a secret that is meant for an authorization server.
#[derive(Debug, Clone, Default)]
pub struct Way {
    /// Rules that replace the host and port to connect to. The first matching rule applies.
    pub connect_to: Vec<ConnectTo>,
    /// Overrides the TLS server name.
    pub sni: Option<Sni>,
    /// Overrides the `Host` header.
    pub host: Option<HeaderValue>,
}

/// An HTTP response.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Answer {
    /// The status code.
    pub status: u16,
    /// The body, at most 64 KiB.
    pub body: Bytes,
    /// The values of the `WWW-Authenticate` headers.
    pub challenges: Vec<String>,
    /// The IP address of the peer.
    pub address: Option<IpAddr>,
    /// The cache lifetime, if the response states one.
    pub life: Option<Duration>,
    /// The `Location` header.
    pub location: Option<String>,
    /// The `Mcp-Session-Id` header.
    pub session: Option<HeaderValue>,
}

/// A request that did not receive a complete response.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Fault {
    /// The reason code.
    pub reason: Reason,
    /// A short description. Text from the peer is escaped.
    pub detail: String,
}

impl Fault {
    fn new(reason: Reason, detail: impl Into<String>) -> Self {
        Self {
            reason,
            detail: detail.into(),
        }
    }
}

/// A request to send.
#[derive(Debug)]
pub(crate) struct Outgoing {
    pub(crate) method: Method,
    pub(crate) url: Url,
    pub(crate) headers: HeaderMap,
    pub(crate) authorization: Option<Secret>,
    pub(crate) body: Bytes,
    /// Whether to read the response body.
    pub(crate) wants_body: bool,
    /// Whether the request consumes an authorization code or a refresh token.
    pub(crate) is_single_use: bool,
}

impl Outgoing {
    pub(crate) fn get(url: &Url) -> Self {
        Self {
            method: Method::GET,
            url: url.clone(),
            headers: HeaderMap::new(),
            authorization: None,
            body: Bytes::new(),
            wants_body: true,
            is_single_use: false,
        }
    }

    /// Returns a request of whose response the head and the start of the body are enough.
    pub(crate) const fn for_status(mut self) -> Self {
        self.wants_body = false;
        self
    }

    pub(crate) fn post(url: &Url, media: &'static str, body: impl Into<Bytes>) -> Self {
        let mut headers = HeaderMap::new();
        headers.insert(header::CONTENT_TYPE, HeaderValue::from_static(media));
        Self {
            method: Method::POST,
            url: url.clone(),
            headers,
            authorization: None,
            body: body.into(),
            wants_body: true,
            is_single_use: false,
        }
    }
}

/// The HTTP client for one OAuth flow. It applies the address policy and records each request.
pub struct Net {
    dialer: Dialer,
    /// The dialer for URLs that came from a server.
    untrusted_dialer: Dialer,
    home: Home,
    pub(crate) deadline: Instant,
    pub(crate) request_timeout: Duration,
    pub(crate) sharing: Option<Sharing>,
    exchanges: Vec<AuthExchange>,
    responses: Vec<Response>,
    /// The address of each origin that has responded, so that a name is resolved only once.
    reached: BTreeMap<String, IpAddr>,
}

impl Net {
    /// Creates a client for the target in `home`. The total timeout of 15 s starts now.
    #[must_use]
    pub fn new(dialer: &Dialer, home: Home) -> Self {
        Self {
            dialer: dialer.clone(),
            untrusted_dialer: dialer.led_by(home.address, home.origin),
            home,
            deadline: Instant::now() + TOTAL_TIMEOUT,
            request_timeout: REQUEST_TIMEOUT,
            sharing: None,
            exchanges: Vec::new(),
            responses: Vec::new(),
            reached: BTreeMap::new(),
        }
    }

    /// Like [`Self::new`], with the longer timeouts of a person's login.
    #[must_use]
    pub fn for_login(dialer: &Dialer, home: Home) -> Self {
        Self {
            deadline: Instant::now() + LOGIN_TOTAL_TIMEOUT,
            request_timeout: LOGIN_REQUEST_TIMEOUT,
            ..Self::new(dialer, home)
        }
    }

    /// Returns the target and its connection settings.
    #[must_use]
    pub const fn home(&self) -> &Home {
        &self.home
    }

    /// Returns the requests that were made so far, in order.
    #[must_use]
    pub fn exchanges(&self) -> &[AuthExchange] {
        &self.exchanges
    }

    /// Records the target's address, unless it is already known or a proxy is used. URLs from the
    /// target's metadata may not lead to a more private address.
    pub(crate) fn set_target_address(&mut self, address: Option<IpAddr>) {
        if self.home.address.is_none() && self.home.proxy.is_none() {
            let endpoint = EgressProxy::route(&self.dialer, &self.home.target, None);
            let proxied = endpoint.filter(|endpoint| endpoint.proxy().is_some());
            let address = proxied.map_or(address, |endpoint| endpoint.literal_address());
            self.home.address = address;
            self.untrusted_dialer = self.dialer.led_by(address, self.home.origin);
        }
    }

    /// Sends a request, reads the response and records the exchange.
    pub(crate) async fn send(
        &mut self,
        step: AuthStep,
        outgoing: Outgoing,
    ) -> Result<Answer, Fault> {
        let began = Instant::now();
        let url = outgoing.url.clone();
        let is_target_origin = self.is_target_origin(&outgoing.url);
        let origin = outgoing.url.origin().ascii_serialization();
        let (phase, limit) = (Mutex::new(Phase::Dns), Mutex::default());
        let enter = |next: Phase| *phase.lock() = next;
        let timed_out = |_: Elapsed| {
            let reason = request::timeout_reason(*phase.lock());
            let waited = began.elapsed().as_secs_f64();
            Fault::new(reason, format!("timed out after {waited:.1} s"))
        };
        let deadline = self.deadline.min(began + self.request_timeout);
        let exchange = async {
            let connecting = self.connect(&outgoing.url, &enter);
            let connection = timeout_at(deadline, connecting)
                .await
                .map_err(timed_out)??;
            let deadline = if outgoing.is_single_use {
                Instant::now() + SINGLE_USE_TIMEOUT
            } else {
                deadline
            };
            let exchanging = self.exchange(connection, outgoing, &enter, &limit);
            timeout_at(deadline, exchanging).await.map_err(timed_out)?
        };
        let answer = exchange.await;
        match answer.as_ref().map(|answer| answer.address) {
            Ok(Some(address)) => self.reached.insert(origin, address),
            Ok(None) | Err(_) => self.reached.remove(&origin),
        };
        if let Ok(answer) = &answer
            && is_target_origin
        {
            self.set_target_address(answer.address);
        }
        self.record(step, url, began, &answer, limit.into_inner());
        answer
    }

    /// Attaches a problem to the latest recorded exchange.
    pub(crate) fn annotate_last(&mut self, problem: Option<String>) {
        if let Some(last) = self.exchanges.last_mut()
            && problem.is_some()
        {
            last.detail = problem;
        }
    }

    fn is_target_origin(&self, url: &Url) -> bool {
        url.origin() == self.home.target.as_url().origin()
    }

    /// Opens a connection. The target's origin and the configured URLs get the target's address
    /// policy. Every other URL is treated as untrusted.
    async fn connect(
        &self,
        url: &Url,
        phase: &(dyn Fn(Phase) + Send + Sync),
    ) -> Result<Connection, Fault> {
        let bad = |detail: String| Fault::new(Reason::DnsBlockedAddr, detail);
        let target: TargetUrl = url
            .as_str()
            .parse()
            .map_err(|error: model::target::TargetUrlError| bad(error.to_string()))?;
        let endpoint = EgressProxy::route(&self.dialer, &target, self.home.proxy.as_ref())
            .ok_or_else(|| bad("the URL has no host".to_owned()))?;
        let is_configured = self
            .home
            .typed
            .iter()
            .any(|typed| typed.origin() == url.origin());
        let (dialer, origin) = if self.is_target_origin(url) || is_configured {
            (&self.dialer, self.home.origin)
        } else {
            (&self.untrusted_dialer, Origin::Remote)
        };
        let way = &self.home.way;
        let endpoint = if self.is_target_origin(url) {
            endpoint.detoured(&way.connect_to).named(way.sni.clone())
        } else {
            endpoint
        };
        let watch = |progress: Progress<'_>| match progress {
            Progress::Phase(begun) => phase(begun),
            Progress::Resolved(_) | Progress::Connected(_) => {}
        };
        let known = self.reached.get(&url.origin().ascii_serialization());
        let known = known.map_or(&[][..], std::slice::from_ref);
        let dialed = dialer
            .dial(&endpoint, origin, Alpn::Http1, known, &watch)
            .await;
        match dialed {
            Ok(connection) => Ok(connection),
            Err(error) => Err(Box::pin(self.dial_fault(url, &endpoint, error)).await),
        }
    }
}

#[cfg(test)]
mod tests;
