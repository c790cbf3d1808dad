//! The HTTP client for every request that is not a timed probe, such as backups, metric pushes,
//! heartbeats and the CLI's API calls. It is the only product crate that builds `reqwest` clients.
//!
//! Use [`fetch()`] for a single request, and [`Client`] for connection reuse, a proxy, HTTP/2 or a
//! streamed response.
//!
//! Invariants:
//! - The address policy of [`dial`] applies to resolved names, IP literals and ports. Name
//!   resolution and TLS settings also come from the [`Dialer`].
//! - Redirects are returned to the caller and never followed.
//! - A proxy is used only if the caller passes one. Environment variables are ignored.
//! - A request is not retried, except as [`fetch_over`] documents.
//! - A `POST`, `PUT` or `PATCH` request has a `Content-Length`, even if its body is empty.
//! - A buffered response body has a size limit.
//! - An error contains only the scheme, host and port of a URL, because the rest may be secret.

mod client;
mod failure;
mod resolver;

use std::time::{Duration, SystemTime};

use bytes::Bytes;
use dial::{Dialer, EgressProxy, Origin, ignored_proxy_variable};
use http::{HeaderMap, Method, StatusCode, header};
use url::Url;

pub use client::{Client, ClientOptions, Streaming};

use failure::Failure;

/// An HTTP request and the limits for its response.
#[derive(Debug, Clone)]
pub struct Fetch<'a> {
    /// The request method.
    pub method: Method,
    /// An `http` or `https` URL. A user name and password in it are not sent.
    pub url: &'a Url,
    /// Request headers. `Host`, `User-Agent` and `Accept` are added unless they are set here.
    pub headers: HeaderMap,
    /// The request body.
    pub body: Bytes,
    /// The maximum size of the response body in bytes. A larger body is an error.
    pub most_bytes: usize,
    /// The timeout for the whole exchange, from name resolution to the end of the response body.
    pub patience: Duration,
}

impl<'a> Fetch<'a> {
    /// Creates a request with no body, a response limit of 64 KiB and a timeout of 30 s.
    #[must_use]
    pub fn new(method: Method, url: &'a Url) -> Self {
        Self {
            method,
            url,
            headers: HeaderMap::new(),
            body: Bytes::new(),
            most_bytes: 64 << 10,
            patience: Duration::from_secs(30),
        }
    }
}

/// A complete HTTP response, with any status code.
#[derive(Debug, Clone)]
pub struct Answer {
    /// The status code.
    pub status: StatusCode,
    /// The response headers.
    pub headers: HeaderMap,
    /// The complete response body.
    pub body: Bytes,
}

impl Answer {
    /// Returns the delay that `Retry-After` requests, as seconds or as a date (RFC 9110 §10.2.3).
    /// The caller must limit it. A date is compared with the response's own `Date`, which avoids
    /// clock skew, or else with `now`.
    #[must_use]
    pub fn retry_after(&self, now: Option<SystemTime>) -> Option<Duration> {
        let text = |name| self.headers.get(name)?.to_str().ok();
        let date = |name| httpdate::parse_http_date(text(name)?).ok();
        if let Ok(seconds) = text(header::RETRY_AFTER)?.trim().parse() {
            return Some(Duration::from_secs(seconds));
        }
        let (until, now) = (date(header::RETRY_AFTER)?, date(header::DATE).or(now)?);
        Some(until.duration_since(now).unwrap_or_default())
    }
}

/// A request that did not receive a complete response.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{host}: {problem}")]
pub struct FetchError {
    /// The scheme, host and port of the server.
    pub host: String,
    /// What failed. A connection failure starts with its reason code, such as `tcp_refused: `.
    pub problem: String,
    /// Why the connection failed. `None` for other errors, such as a response that is too large.
    pub reason: Option<model::Reason>,
}

impl FetchError {
    fn add_proxy_hint(&mut self) {
        if self.reason != Some(model::Reason::DnsBlockedAddr)
            && let Ok(server) = self.host.parse()
            && let Some(variable) = ignored_proxy_variable(&server)
        {
            self.problem += &format!(
                "; {variable} is ignored without PARALLAX_OUTBOUND_PROXY=env (for the API, PARALLAX_API_PROXY)"
            );
        }
    }

    fn new(url: &Url, failure: &Failure) -> Self {
        Self {
            host: url.origin().ascii_serialization(),
            problem: failure.to_string(),
            reason: failure.reason(),
        }
    }
}

/// Holds the connection of the previous [`fetch_over`] call for reuse. Dropping it closes the
/// connection.
#[derive(Debug, Default)]
pub struct CachedConnection(Option<Client>);

/// Sends a request over a new connection and reads the whole response.
///
/// # Errors
/// Fails if the address policy blocks the server, the connection fails, the timeout expires or
/// the response body is too large.
pub async fn fetch(
    dialer: &Dialer,
    origin: Origin,
    request: Fetch<'_>,
) -> Result<Answer, FetchError> {
    fetch_over(&mut CachedConnection::default(), dialer, origin, request).await
}

/// Like [`fetch()`], but reuses the connection in `cached` if it was opened to the same server with
/// the same dialer and origin.
///
/// If a reused connection fails before the response headers arrive, the request is sent once more
/// over a new connection. The request must therefore be safe to repeat.
///
/// # Errors
/// See [`fetch()`].
pub async fn fetch_over(
    cached: &mut CachedConnection,
    dialer: &Dialer,
    origin: Origin,
    request: Fetch<'_>,
) -> Result<Answer, FetchError> {
    // The address policy cannot check what only a proxy resolves.
    let proxy = EgressProxy::for_url(dialer, request.url).filter(|_| origin == Origin::Operator);
    let options = ClientOptions {
        proxy: proxy.cloned(),
        ..ClientOptions::default()
    };

    let exchange = async {
        let previous = cached.0.take();
        if let Some(client) = previous.filter(|client| client.matches(dialer, origin, request.url))
        {
            match client.start(&request).await {
                // The server may have closed the idle connection just as the request was sent.
                Err(Failure::Exchange(_)) => {}
                started => return Ok((started?.read_to_end().await?, client)),
            }
        }
        let client = Client::build(dialer, origin, request.url, &options)?;
        Ok((client.start(&request).await?.read_to_end().await?, client))
    };
    let (answer, client) = with_timeout(&request, proxy, exchange).await?;
    cached.0 = Some(client);
    Ok(answer)
}

/// Runs `exchange` within the timeout of `request`.
async fn with_timeout<T>(
    request: &Fetch<'_>,
    proxy: Option<&dial::Proxy>,
    exchange: impl Future<Output = Result<T, Failure>>,
) -> Result<T, FetchError> {
    let result = tokio::time::timeout(request.patience, exchange).await;
    let result = result.unwrap_or(Err(Failure::Timeout(request.patience)));
    result.map_err(|failure| {
        let mut error = FetchError::new(request.url, &failure);
        if proxy.is_none() && matches!(failure, Failure::Connect(_) | Failure::Timeout(_)) {
            error.add_proxy_hint();
        }
        error
    })
}

#[cfg(test)]
mod tests;
