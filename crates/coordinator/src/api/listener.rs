//! Admits the connections of an HTTP listener, and serves them with a router.

use std::convert::Infallible;
use std::sync::Arc;
use std::time::Duration;

use axum::Router;
use axum::response::Response;
use http::Request;
use hyper::body::Incoming;
use hyper::service::{Service as _, service_fn};
use hyper_util::rt::{TokioExecutor, TokioIo, TokioTimer};
use hyper_util::server::conn::auto;
use hyper_util::server::graceful::{GracefulShutdown, Watcher};
use hyper_util::service::TowerToHyperService;
use tokio::sync::mpsc;
use tokio_util::sync::CancellationToken;

use super::connection::{ConnectionPermit, Connections, Peer, PrefaceTimeout};
use super::{changes, front};
use crate::access::callers::{Access, ShedReason};
use crate::base::burst_queue::BurstQueue;
use crate::base::client_addr::rate_limit_key;
use crate::identity::tls::Accepted;

/// Time limit for detecting the HTTP version of a connection, and for reading each request head.
const HEAD_TIMEOUT: Duration = Duration::from_secs(10);
/// Size of the read buffer of an HTTP/1.1 connection, which limits the size of a request head.
/// hyper checks it between reads, so a head of less than twice this size may still be accepted.
const MAX_HEAD_BYTES: usize = 64 << 10;
/// Maximum size of an HTTP/2 header list, as defined in RFC 9113, section 6.5.2.
const MAX_HEADER_LIST_BYTES: u32 = 32 << 10;
/// Maximum number of headers in an HTTP/1.1 request.
const MAX_HEADERS: usize = 100;
/// Maximum number of concurrent requests on an HTTP/2 connection. Each response stays in memory
/// until the client reads it.
const MAX_STREAMS: u32 = 100;

/// Serves the connections of one listener.
pub(super) async fn serve_listener(
    access: &Arc<Access>,
    router: Router,
    mut incoming: mpsc::Receiver<Accepted>,
    shutdown: &CancellationToken,
) {
    let listener = Arc::new(Listener {
        access: Arc::clone(access),
        service: TowerToHyperService::new(router),
        builder: builder(),
        connections: Connections::default(),
        burst: BurstQueue::default(),
    });
    let graceful = GracefulShutdown::new();
    loop {
        let connection = tokio::select! {
            () = shutdown.cancelled() => break,
            connection = incoming.recv() => match connection {
                Some(connection) => connection,
                None => break,
            },
        };
        // Permits are taken here, so that a source's earliest connections get them.
        let source = rate_limit_key(connection.address().ip());
        let permit = listener.connections.admit(source);
        tokio::spawn(Arc::clone(&listener).serve(connection, permit, graceful.watcher()));
    }
    graceful.shutdown().await;
}

fn builder() -> auto::Builder<TokioExecutor> {
    let mut builder = auto::Builder::new(TokioExecutor::new());
    builder
        .http1()
        .timer(TokioTimer::new())
        .header_read_timeout(HEAD_TIMEOUT)
        .max_buf_size(MAX_HEAD_BYTES)
        .max_headers(MAX_HEADERS);
    builder
        .http2()
        .timer(TokioTimer::new())
        .keep_alive_interval(HEAD_TIMEOUT)
        .max_header_list_size(MAX_HEADER_LIST_BYTES)
        .max_concurrent_streams(MAX_STREAMS);
    builder
}

struct Listener {
    access: Arc<Access>,
    service: TowerToHyperService<Router>,
    builder: auto::Builder<TokioExecutor>,
    connections: Connections,
    burst: BurstQueue,
}

impl Listener {
    async fn serve(
        self: Arc<Self>,
        connection: Accepted,
        mut permit: Option<ConnectionPermit>,
        shutdown: Watcher,
    ) {
        let address = connection.address().ip();
        // A trusted proxy connects on behalf of all clients, so it is exempt from the limit.
        if permit.is_none() && !self.access.is_proxy(address) {
            let admit = || self.connections.admit(rate_limit_key(address));
            permit = self.burst.wait(admit).await;
            if permit.is_none() {
                self.access.record_shed(ShedReason::Connections);
                return;
            }
        }
        let permit = permit.map(Arc::new);

        let (inner, close) = (self.service.clone(), CancellationToken::new());
        let peer = Peer {
            address,
            public_name: connection.public_name.clone(),
            close: close.clone(),
        };
        let upstream = front::Upstream::default();
        let service = service_fn(move |mut request: Request<Incoming>| {
            request.extensions_mut().insert(peer.clone());
            request.extensions_mut().insert(upstream.clone());
            let is_reader = request.uri().path() == changes::PATH;
            let reader = if is_reader { permit.clone() } else { None };
            count_reader(Reader(reader), inner.call(request))
        });

        let io = TokioIo::new(PrefaceTimeout::new(connection, HEAD_TIMEOUT));
        let served = shutdown.watch(self.builder.serve_connection(io, service).into_owned());
        if let Some(Err(error)) = close.run_until_cancelled(served).await {
            tracing::debug!(%error, "an API connection ended with an error");
        }
    }
}

/// The connection of a request for changes. Dropping this counts it towards its source again.
struct Reader(Option<Arc<ConnectionPermit>>);

impl Drop for Reader {
    fn drop(&mut self) {
        if let Some(connection) = &self.0 {
            connection.count_towards_source();
        }
    }
}

/// Counts a connection as that of a reader during a request for changes, and afterwards if the request
/// succeeds. A replica that forwards the request learns only from the response whether its key is valid.
async fn count_reader(
    mut reader: Reader,
    response: impl Future<Output = Result<Response, Infallible>>,
) -> Result<Response, Infallible> {
    if let Some(connection) = &reader.0 {
        connection.count_as_reader();
    }
    let response = response.await?;
    if response.status().is_success() {
        reader.0 = None;
    }
    Ok(response)
}
