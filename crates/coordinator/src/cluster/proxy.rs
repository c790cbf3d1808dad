//! Forwards the HTTP requests of one client connection to the leader.
//!
//! The leader sees a connection with the client's own address and certificate, so its
//! authentication, limits and audit log work as on a single coordinator.

use std::sync::Arc;
use std::time::Duration;

use axum::body::Body;
use http::uri::{Authority, PathAndQuery, Scheme};
use http::{Method, Request, Response, Uri, Version, header};
use http_body::Body as _;
use hyper::client::conn::http2::{self, SendRequest};
use hyper_util::rt::{TokioExecutor, TokioIo, TokioTimer};
use tokio::sync::{Mutex, watch};

use super::peers::{Client, Peers, Purpose};
use super::view::{LEADER, LEASE_TIME, Replica, View};

/// How long a request waits for a leader. It covers the replacement of one that has crashed.
const LEADER_TIMEOUT: Duration = Duration::from_secs(LEASE_TIME.as_secs() + 5);
const RETRY_DELAY: Duration = Duration::from_millis(50);
/// How often a read is sent again after the connection to the leader was lost.
const MAX_REPEATS: usize = 2;

/// Why a request got no response from the leader.
#[derive(Debug, thiserror::Error)]
pub(crate) enum ProxyError {
    /// The request was not sent.
    #[error("the cluster's leader is not reachable; try again shortly")]
    NoLeader,
    /// The request may or may not have been carried out.
    #[error(
        "the connection to the cluster's leader was lost, so the request may not have been applied; try again"
    )]
    Interrupted,
}

/// The connection to the leader for one client connection. It is opened on first use.
#[derive(Debug)]
pub(crate) struct LeaderProxy {
    peers: Arc<Peers>,
    view: watch::Receiver<Arc<View>>,
    client: Client,
    upstream: Mutex<Option<(Replica, SendRequest<Body>)>>,
}

impl LeaderProxy {
    /// Creates the proxy for a client's connection.
    pub(crate) fn new(peers: Arc<Peers>, view: watch::Receiver<Arc<View>>, client: Client) -> Self {
        Self {
            peers,
            view,
            client,
            upstream: Mutex::default(),
        }
    }

    /// Sends a request to the leader and returns its response. Both bodies are streamed. A read
    /// that is interrupted is repeated, so that it does not fail when the leader changes.
    pub(crate) async fn forward(
        &self,
        request: Request<Body>,
    ) -> Result<Response<Body>, ProxyError> {
        let (head, body) = request.into_parts();
        if [Method::GET, Method::HEAD].contains(&head.method) && body.is_end_stream() {
            for _ in 0..MAX_REPEATS {
                let request = Request::from_parts(head.clone(), Body::empty());
                match self.send(request).await {
                    Err(ProxyError::Interrupted) => tokio::time::sleep(RETRY_DELAY).await,
                    result @ (Ok(_) | Err(ProxyError::NoLeader)) => return result,
                }
            }
        }
        self.send(Request::from_parts(head, body)).await
    }

    /// Waits for a leader, and sends the request at most once.
    async fn send(&self, mut request: Request<Body>) -> Result<Response<Body>, ProxyError> {
        let version = std::mem::replace(request.version_mut(), Version::HTTP_2);
        *request.uri_mut() = absolute_uri(&request);
        let sent = async {
            loop {
                if let Some(mut sender) = self.upstream().await {
                    match sender.try_send_request(request).await {
                        Ok(response) => return Ok(response),
                        Err(mut error) => {
                            request = error.take_message().ok_or(ProxyError::Interrupted)?;
                        }
                    }
                }
                tokio::time::sleep(RETRY_DELAY).await;
                if self.view.borrow().stale_since_ms.is_some() {
                    // No new leader can become known while the database is unreachable.
                    return Err(ProxyError::NoLeader);
                }
            }
        };
        let mut response = self.unless_leaderless(sent).await?.map(Body::new);
        *response.version_mut() = version;
        Ok(response)
    }

    /// Runs `sent`, but gives up if there is still no connection after [`LEADER_TIMEOUT`].
    async fn unless_leaderless<T>(
        &self,
        sent: impl Future<Output = Result<T, ProxyError>>,
    ) -> Result<T, ProxyError> {
        let leaderless = async {
            loop {
                tokio::time::sleep(LEADER_TIMEOUT).await;
                if !self.upstream.try_lock().is_ok_and(|known| known.is_some()) {
                    return;
                }
            }
        };
        tokio::select! {
            result = sent => result,
            () = leaderless => Err(ProxyError::NoLeader),
        }
    }

    /// Returns a connection to the current leader, or `None` if none can be opened now.
    async fn upstream(&self) -> Option<SendRequest<Body>> {
        let mut upstream = self.upstream.lock().await;
        let leader = self.view.borrow().owner(LEADER).cloned();
        upstream.take_if(|(known, sender)| {
            sender.is_closed() || !leader.as_ref().is_some_and(|leader| leader.is_same(known))
        });
        if upstream.is_none() {
            let leader = leader?;
            let sender = self.connect(leader.clone()).await;
            let sender =
                sender.inspect_err(|error| tracing::debug!(%error, "cannot reach the leader"));
            *upstream = Some((leader, sender.ok()?));
        }
        upstream.as_ref().map(|(_, sender)| sender.clone())
    }

    async fn connect(&self, leader: Replica) -> anyhow::Result<SendRequest<Body>> {
        let purpose = Purpose::Forward(self.client.clone());
        let mut tunnel = self.peers.open(&leader, purpose).await?;
        // Hyper drives the socket in a task of its own, so a frozen leader is cut off here instead.
        let (near, mut far) = tokio::io::duplex(64 << 10);
        let mut view = self.view.clone();
        tokio::spawn(async move {
            tokio::select! {
                _ = tokio::io::copy_bidirectional(&mut far, &mut tunnel) => {}
                _ = view.wait_for(|view| !view.contains(&leader)) => {}
            }
        });
        let mut builder = http2::Builder::new(TokioExecutor::new());
        builder.timer(TokioTimer::new());
        builder.keep_alive_interval(LEASE_TIME);
        let (sender, connection) = builder.handshake(TokioIo::new(near)).await?;
        tokio::spawn(connection);
        Ok(sender)
    }
}

/// Returns the request's URI with the scheme and authority that HTTP/2 requires.
fn absolute_uri(request: &Request<Body>) -> Uri {
    let mut parts = request.uri().clone().into_parts();
    let host = request.headers().get(header::HOST);
    let host = host.and_then(|host| Authority::try_from(host.as_bytes()).ok());
    let unknown = || Authority::from_static("unknown.invalid");
    parts.authority = Some(parts.authority.or(host).unwrap_or_else(unknown));
    parts.scheme.get_or_insert(Scheme::HTTP);
    let root = || PathAndQuery::from_static("/");
    parts.path_and_query.get_or_insert_with(root);
    Uri::from_parts(parts).unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use std::sync::atomic::{AtomicUsize, Ordering};

    use store::{DynStore, MemoryStore};

    use super::*;
    use crate::cluster::peers::Port;
    use crate::cluster::tls::ReplicaTls;
    use crate::cluster::view::Contact;

    #[tokio::test]
    async fn repeats_an_interrupted_read_but_not_a_change() {
        let store = DynStore::new(MemoryStore::new(0));
        let tls = ReplicaTls::open(&store).await.unwrap();
        let (peers, mut inbound) = Peers::new("a".to_owned(), tls);
        let leader = Replica {
            id: "a".to_owned(),
            incarnation: 1,
            contact: Contact::default(),
            is_draining: false,
            is_expired: false,
        };
        let view = watch::Sender::new(Arc::new(View {
            replicas: vec![leader],
            owners: vec![Some(0); usize::from(LEADER) + 1],
            stale_since_ms: None,
        }));
        // The leader answers only every second request.
        let requests = Arc::new(AtomicUsize::new(0));
        let counter = Arc::clone(&requests);
        let service = hyper::service::service_fn(move |_: Request<hyper::body::Incoming>| {
            let is_answered = counter.fetch_add(1, Ordering::SeqCst) % 2 == 1;
            let response = is_answered.then(|| Response::new(Body::empty()));
            std::future::ready(response.ok_or_else(|| std::io::Error::other("stopping")))
        });
        tokio::spawn(async move {
            let tunnel = inbound.recv().await.unwrap().accept().await.unwrap();
            let server = hyper::server::conn::http2::Builder::new(TokioExecutor::new());
            let _ = server.serve_connection(TokioIo::new(tunnel), service).await;
        });
        let client = Client {
            port: Port::Api,
            address: ([127, 0, 0, 1], 0).into(),
            certificate: None,
        };
        let proxy = LeaderProxy::new(peers, view.subscribe(), client);

        let read = Request::get("/").body(Body::empty()).unwrap();
        assert!(proxy.forward(read).await.is_ok());
        let change = Request::post("/").body(Body::empty()).unwrap();
        let result = proxy.forward(change).await;
        assert!(matches!(result, Err(ProxyError::Interrupted)));
        assert_eq!(requests.load(Ordering::SeqCst), 3);
    }
}
