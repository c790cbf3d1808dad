//! A `reqwest` client that is restricted to one server.

use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use bytes::{Bytes, BytesMut};
use dial::{Alpn, Dialer, Endpoint, External, Origin, Proxy};
use http::{HeaderMap, HeaderValue, Method, StatusCode, header};
use model::{Reason, TargetUrl};
use url::{Host, Url};

use crate::failure::{self, Failure};
use crate::resolver::Resolver;
use crate::{Answer, Fetch, FetchError, with_timeout};

const USER_AGENT: &str = concat!("parallax/", env!("CARGO_PKG_VERSION"));

/// Time limit for opening a connection, including the TLS handshake. `reqwest` divides it among a
/// host's addresses. Without it, one address that drops packets would hide all the others. It
/// also covers name resolution, so it exceeds the 10 s after which that reports its own timeout.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(12);

/// Optional settings of a [`Client`].
#[derive(Debug, Clone, Default)]
pub struct ClientOptions {
    /// An HTTP proxy. `https` requests use a `CONNECT` tunnel, and `http` requests are forwarded by
    /// the proxy. Requests with [`Origin::Remote`] fail if a proxy is set, because the address
    /// policy cannot check an address that only the proxy resolves.
    pub proxy: Option<Proxy>,
    /// Whether to use HTTP/2. With TLS, the client offers HTTP/2 and HTTP/1.1. Without TLS, it uses
    /// HTTP/2 with prior knowledge and does not fall back, or HTTP/1.1 if there is a proxy.
    pub http2: bool,
    /// How long an idle connection may be reused. By default it is reused until the server closes
    /// it.
    pub idle_timeout: Option<Duration>,
}

/// An HTTP client for one scheme, host and port. Clones share a connection pool.
#[derive(Clone)]
pub struct Client {
    http: reqwest::Client,
    server: url::Origin,
    resolver: Arc<Resolver>,
    tls: External,
}

impl fmt::Debug for Client {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Client({})", self.server.ascii_serialization())
    }
}

impl Client {
    /// Creates a client for the scheme, host and port of `url`. It does not connect yet.
    ///
    /// # Errors
    /// Fails if `url` is not an `http` or `https` URL.
    pub fn new(
        dialer: &Dialer,
        origin: Origin,
        url: &Url,
        options: &ClientOptions,
    ) -> Result<Self, FetchError> {
        Self::build(dialer, origin, url, options).map_err(|failure| FetchError::new(url, &failure))
    }

    /// Sends a request and reads the whole response.
    ///
    /// # Errors
    /// See [`crate::fetch()`]. Also fails if the URL belongs to another scheme, host or port.
    pub async fn fetch(&self, request: Fetch<'_>) -> Result<Answer, FetchError> {
        let exchange = async { self.start(&request).await?.read_to_end().await };
        with_timeout(&request, self.resolver.endpoint.proxy(), exchange).await
    }

    /// Sends a request and returns when the response headers have arrived. The request's timeout
    /// ends at that point, so the caller must limit how long it waits for the body.
    ///
    /// # Errors
    /// See [`Self::fetch`].
    pub async fn stream(&self, request: Fetch<'_>) -> Result<Streaming, FetchError> {
        with_timeout(
            &request,
            self.resolver.endpoint.proxy(),
            self.start(&request),
        )
        .await
    }

    pub(crate) fn build(
        dialer: &Dialer,
        origin: Origin,
        url: &Url,
        options: &ClientOptions,
    ) -> Result<Self, Failure> {
        let server = url.origin();
        // Parse only the origin: the path may be longer than `TargetUrl` allows.
        let target: Option<TargetUrl> = server.ascii_serialization().parse().ok();
        let target = target.filter(|_| matches!(url.scheme(), "http" | "https"));
        let endpoint = target.as_ref().and_then(Endpoint::of);
        let endpoint = endpoint.ok_or(Failure::Invalid(
            "the URL must start with http:// or https:// and have a host",
        ))?;
        let endpoint = endpoint.through(options.proxy.clone());
        let resolver = Arc::new(Resolver::new(dialer.clone(), origin, endpoint));
        let tls = dialer.external(if options.http2 {
            Alpn::Any
        } else {
            Alpn::Http1
        })?;
        #[expect(
            clippy::disallowed_methods,
            reason = "the one place that builds clients"
        )]
        let mut builder = reqwest::Client::builder()
            .dns_resolver(Arc::clone(&resolver))
            .tls_backend_preconfigured(tls.tls_config())
            .redirect(reqwest::redirect::Policy::none())
            .retry(reqwest::retry::never())
            .no_proxy()
            .connect_timeout(CONNECT_TIMEOUT)
            .pool_idle_timeout(options.idle_timeout)
            .user_agent(USER_AGENT);
        // The request's own timeout decides how long a slow server may take.
        #[cfg(target_os = "linux")]
        {
            builder = builder.tcp_user_timeout(None);
        }
        if let Some(proxy) = &options.proxy {
            builder = builder.proxy(reqwest_proxy(proxy)?);
        } else if options.http2 && url.scheme() == "http" {
            builder = builder.http2_prior_knowledge();
        }
        let http = builder.build();
        Ok(Self {
            http: http.map_err(|error| Failure::connect(&error))?,
            server,
            resolver,
            tls,
        })
    }

    /// Returns `true` if this client was built for the same dialer, origin and server.
    pub(crate) fn matches(&self, dialer: &Dialer, origin: Origin, url: &Url) -> bool {
        self.server == url.origin()
            && self.resolver.origin == origin
            && self.resolver.dialer.is_equivalent(dialer)
    }

    /// Sends a request and reads the response headers, without a timeout.
    pub(crate) async fn start(&self, request: &Fetch<'_>) -> Result<Streaming, Failure> {
        if request.url.origin() != self.server {
            return Err(Failure::Invalid(
                "the client was created for another scheme, host or port",
            ));
        }
        let proxy = self.resolver.endpoint.proxy();
        // `reqwest` does not call the resolver for an IP literal, so apply the policy here.
        let needs_check = match proxy {
            Some(_) => self.resolver.origin == Origin::Remote,
            None => !matches!(request.url.host(), Some(Host::Domain(_))),
        };
        if needs_check {
            self.resolver.lookup().await?;
        }
        let mut response = match self.http.execute(reqwest_request(request)).await {
            Ok(response) => response,
            Err(error) if error.is_connect() => return Err(self.explain_connect(&error).await),
            Err(error) => return Err(Failure::exchange(&error)),
        };
        if let Some(proxy) = proxy
            && response.status() == StatusCode::PROXY_AUTHENTICATION_REQUIRED
        {
            return Err(Failure::Connect(failure::Cause {
                reason: Some(Reason::ProxyFailed),
                description: format!(
                    "proxy {proxy}: missing or wrong user name and password (407); use \
                     http://user:password@host:port"
                ),
            }));
        }
        Ok(Streaming {
            status: response.status(),
            headers: std::mem::take(response.headers_mut()),
            max_bytes: request.most_bytes,
            response,
        })
    }

    async fn explain_connect(&self, error: &reqwest::Error) -> Failure {
        if let Some(failure) = failure::resolver_cause(error) {
            return failure.clone();
        }
        let Resolver {
            dialer,
            origin,
            endpoint,
            ..
        } = &*self.resolver;
        if endpoint.proxy().is_some() {
            // `reqwest` reports neither the proxy's status code nor which hop failed. Open the
            // tunnel once more with `dial` to find out. This does not send the request.
            let dialed = dialer.dial(endpoint, *origin, Alpn::Any, &[], &|_| {});
            if let Err(error) = Box::pin(dialed).await {
                return error.into();
            }
        } else if let Some(cause) = failure::io_cause(error) {
            return self.tls.explain(&self.resolver.latest(), cause).into();
        }
        Failure::connect(error)
    }
}

fn reqwest_proxy(proxy: &Proxy) -> Result<reqwest::Proxy, Failure> {
    const INVALID: Failure = Failure::Invalid("the proxy's address or credentials are invalid");
    let converted = reqwest::Proxy::all(format!("http://{proxy}")).map_err(|_| INVALID)?;
    let Some(authorization) = proxy.authorization() else {
        return Ok(converted);
    };
    let mut value = model::header::value(authorization).map_err(|_| INVALID)?;
    value.set_sensitive(true);
    Ok(converted.custom_http_auth(value))
}

fn reqwest_request(request: &Fetch<'_>) -> reqwest::Request {
    let mut url = request.url.clone();
    // These calls fail only for a URL without a host, which has no credentials to remove.
    let _ = url.set_username("");
    let _ = url.set_password(None);
    let mut converted = reqwest::Request::new(request.method.clone(), url);
    converted.headers_mut().clone_from(&request.headers);
    // hyper omits the length of an empty body. RFC 9110 §8.6 expects it for these methods, and S3
    // and some load balancers return 411 without it.
    if matches!(request.method, Method::POST | Method::PUT | Method::PATCH) {
        let length = HeaderValue::from(request.body.len());
        converted
            .headers_mut()
            .insert(header::CONTENT_LENGTH, length);
    }
    *converted.body_mut() = Some(request.body.clone().into());
    converted
}

/// A response whose body has not been read yet.
pub struct Streaming {
    /// The status code.
    pub status: StatusCode,
    /// The response headers.
    pub headers: HeaderMap,
    max_bytes: usize,
    response: reqwest::Response,
}

impl fmt::Debug for Streaming {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        // `reqwest::Response` would print the URL.
        write!(f, "Streaming({})", self.status)
    }
}

impl Streaming {
    /// Returns the next part of the body, or `None` at its end. The request's size limit does not
    /// apply, because nothing is accumulated.
    ///
    /// # Errors
    /// Fails if the connection breaks before the body is complete.
    pub async fn chunk(&mut self) -> Result<Option<Bytes>, FetchError> {
        let chunk = self.response.chunk().await;
        chunk.map_err(|error| FetchError::new(self.response.url(), &Failure::exchange(&error)))
    }

    /// Reads the rest of the body into memory.
    ///
    /// # Errors
    /// Fails if the connection breaks or the body exceeds the request's size limit.
    pub async fn collect(self) -> Result<Answer, FetchError> {
        let url = self.response.url().clone();
        let answer = self.read_to_end().await;
        answer.map_err(|failure| FetchError::new(&url, &failure))
    }

    pub(crate) async fn read_to_end(mut self) -> Result<Answer, Failure> {
        let mut body = BytesMut::new();
        loop {
            let chunk = self.response.chunk().await;
            let Some(chunk) = chunk.map_err(|error| Failure::exchange(&error))? else {
                return Ok(Answer {
                    status: self.status,
                    headers: self.headers,
                    body: body.freeze(),
                });
            };
            if chunk.len() > self.max_bytes - body.len() {
                return Err(Failure::TooLarge(self.max_bytes));
            }
            body.extend_from_slice(&chunk);
        }
    }
}
