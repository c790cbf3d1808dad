//! Builds hyper requests and classifies timeouts.

use bytes::Bytes;
use http::Request;
use http::header::{self, HeaderValue};
use http_body_util::Full;
use model::{Phase, Reason};

use super::{Fault, Outgoing};

/// Builds a request with the standard headers. `host` overrides the `Host` header.
pub(super) fn build(
    outgoing: Outgoing,
    host: Option<HeaderValue>,
    user_agent: HeaderValue,
) -> Result<Request<Full<Bytes>>, Fault> {
    let invalid = |what: &str| {
        Fault::new(
            Reason::ProberInternal,
            format!("{what} contains characters that are not allowed in an HTTP request"),
        )
    };
    let url = &outgoing.url;
    let path = match url.query() {
        Some(query) => format!("{}?{query}", url.path()),
        None => url.path().to_owned(),
    };
    let authority = match url.port() {
        Some(port) => format!("{}:{port}", url.host_str().unwrap_or_default()),
        None => url.host_str().unwrap_or_default().to_owned(),
    };
    let mut request = Request::builder()
        .method(outgoing.method)
        .uri(path)
        .body(Full::new(outgoing.body))
        .map_err(|_| invalid("the URL"))?;
    let headers = request.headers_mut();
    let host = host.map_or_else(|| model::header::value(&authority), Ok);
    let host = host.map_err(|_| invalid("the host"))?;
    headers.insert(header::HOST, host);
    headers.insert(header::ACCEPT, HeaderValue::from_static("application/json"));
    headers.insert(
        header::ACCEPT_ENCODING,
        HeaderValue::from_static("identity"),
    );
    headers.insert(header::USER_AGENT, user_agent);
    headers.extend(outgoing.headers);
    if let Some(authorization) = outgoing.authorization {
        let value = model::header::value(authorization.expose());
        let mut value = value.map_err(|_| invalid("the Authorization header"))?;
        value.set_sensitive(true);
        headers.insert(header::AUTHORIZATION, value);
    }
    Ok(request)
}

/// Returns the reason code for a timeout in `phase`.
pub(super) const fn timeout_reason(phase: Phase) -> Reason {
    match phase {
        Phase::Dns => Reason::DnsTimeout,
        Phase::Connect => Reason::TcpTimeout,
        Phase::Tls => Reason::TlsTimeout,
        Phase::Send | Phase::Wait => Reason::HttpTimeoutHeaders,
        Phase::Receive => Reason::HttpTimeoutBody,
    }
}
