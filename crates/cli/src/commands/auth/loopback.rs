//! Loopback listener that receives the OAuth redirect from the browser (RFC 8252 §7.3).

use std::future::ready;
use std::io;
use std::net::Ipv4Addr;
use std::sync::OnceLock;
use std::time::Duration;

use auth::Secret;
use auth::login::BadCallback;
use http::{Method, Request, Response, StatusCode, header};
use hyper::server::conn::http1;
use hyper::service::service_fn;
use hyper_util::rt::TokioIo;
use listen::Acceptor;
use tokio::net::TcpListener;
use url::Url;

/// Maximum size of a request head. The code and state take a few hundred bytes.
const MAX_HEAD_BYTES: usize = 16 << 10;
/// Timeout for reading the browser's request and writing the response.
const IO_TIMEOUT: Duration = Duration::from_secs(5);

/// A listener that waits for one redirect.
pub(super) struct Loopback {
    listener: Acceptor,
    /// The name under which the browser reaches it.
    host: String,
    port: u16,
}

impl Loopback {
    /// Listens on `port`, or on any free port if `port` is 0.
    pub(super) async fn bind(host: &str, port: u16) -> io::Result<Self> {
        let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, port)).await?;
        let port = listener.local_addr()?.port();
        Ok(Self {
            listener: Acceptor::new(listener),
            host: host.to_owned(),
            port,
        })
    }

    /// Listens at a callback that a client is registered with.
    pub(super) async fn at(callback: &str) -> io::Result<Self> {
        let url: Url = callback.parse().map_err(io::Error::other)?;
        let bound = Self::bind(url.host_str().unwrap_or_default(), url.port().unwrap_or(80)).await;
        bound.map_err(|error| {
            io::Error::other(format!(
                "cannot listen at {url}: {error}; stop the process that uses this port"
            ))
        })
    }

    /// Returns the redirect URI of this listener.
    pub(super) fn uri(&self) -> String {
        format!("http://{}:{}/callback", self.host, self.port)
    }

    /// Waits for a redirect and returns the result of `read`. Requests for other paths or with the
    /// wrong `state` get an error response, and the wait continues.
    pub(super) async fn wait(
        &mut self,
        read: impl Fn(&str) -> Result<Secret, BadCallback>,
    ) -> Result<Secret, BadCallback> {
        loop {
            let (stream, _) = self.listener.accept().await;
            let code = OnceLock::new();
            let service = service_fn(|request: Request<_>| {
                let query = request.uri().query();
                let query = query.filter(|_| {
                    request.method() == Method::GET && request.uri().path() == "/callback"
                });
                ready(response(
                    query.map(|query| code.get_or_init(|| read(query))),
                ))
            });
            let connection = http1::Builder::new()
                .keep_alive(false)
                .max_buf_size(MAX_HEAD_BYTES)
                .serve_connection(TokioIo::new(stream), service);
            // The login does not depend on the browser reading the response.
            let _ = tokio::time::timeout(IO_TIMEOUT, connection).await;

            match code.into_inner() {
                None | Some(Err(BadCallback::State)) => {}
                Some(code) => return code,
            }
        }
    }
}

/// Returns the response to a redirect, or with `None` to any other request.
fn response(code: Option<&Result<Secret, BadCallback>>) -> http::Result<Response<String>> {
    let (status, text) = match code {
        Some(Ok(_)) => (StatusCode::OK, "Login successful. You can close this page."),
        Some(Err(_)) => (
            StatusCode::BAD_REQUEST,
            "Login failed. See the terminal for details.",
        ),
        None => (StatusCode::NOT_FOUND, "Not found."),
    };
    Response::builder()
        .status(status)
        .header(header::CONTENT_TYPE, "text/plain; charset=utf-8")
        .header(header::CACHE_CONTROL, "no-store")
        .body(text.to_owned())
}
