//! Accepts TCP and TLS connections, and identifies clients by their certificates.

mod agents;
mod handshakes;
mod permits;
mod streams;

use std::io;
use std::net::SocketAddr;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};
use std::time::Duration;

use api_types::Time;
use listen::tls::InForce;
use listen::{Acceptor, WriteTimeout};
use peer::{KeyHash, key_of};
use serde::{Deserialize, Deserializer, Serialize, Serializer};
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::{OwnedSemaphorePermit, Semaphore, mpsc};
use tokio::time::Instant;
use tokio_rustls::TlsAcceptor;
use tokio_util::either::Either;
use tokio_util::sync::CancellationToken;
use tonic::transport::server::Connected;

use crate::base::client_addr::rate_limit_key;
use crate::base::log_cap::LogCap;
use crate::base::tasks::TaskGroup;
use crate::identity::ca;

pub(crate) use agents::AgentTls;
use handshakes::{HandshakePermit, Handshakes};
use permits::{Client, ConnectionPermit, ConnectionPermits};
pub(crate) use streams::{StreamGuard, Streams};

/// Maximum number of connections per listener. Further ones wait in the kernel's backlog.
const MAX_CONNECTIONS: usize = 16_384;
/// The timeout for a client's first byte, and separately for the TLS handshake.
const HANDSHAKE_TIMEOUT: Duration = Duration::from_secs(10);
/// How long a connection to the agent port may stay open without an authenticated stream. This is
/// enough to enrol, renew a certificate or receive an error.
const IDLE_TIMEOUT: Duration = Duration::from_secs(30);
/// Maximum number of accepted connections that are waiting for the server.
const QUEUE_CAPACITY: usize = 64;
/// How long a write may block because the client is not reading.
const WRITE_TIMEOUT: Duration = Duration::from_secs(30);

type Tcp = WriteTimeout<TcpStream>;

/// A byte stream in both directions.
pub(crate) trait Duplex: AsyncRead + AsyncWrite + Send + Unpin {}

impl<T: AsyncRead + AsyncWrite + Send + Unpin> Duplex for T {}

/// An authenticated connection between two replicas of a cluster.
pub(crate) type Tunnel = Box<dyn Duplex>;

/// The client's identity, as established by the TLS handshake.
#[derive(Debug, Clone, Default)]
pub(crate) struct Peer {
    /// `None` for a client without a certificate.
    pub(crate) certificate: Option<AgentCertificate>,
}

/// A verified agent certificate. It may have expired.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(crate) struct AgentCertificate {
    /// The agent's name, and the SHA-256 hash of its public key.
    pub(crate) agent: (String, KeyHash),
    /// The sequence number of this certificate among those issued to the agent.
    pub(crate) generation: u64,
    /// The SHA-256 hash of the public key of the first root in the chain.
    pub(crate) root: Option<KeyHash>,
    /// Whether the chain includes the previous root, which the agent trusts until its next renewal.
    pub(crate) has_previous_root: bool,
    /// When the certificate expires.
    #[serde(serialize_with = "write_time", deserialize_with = "read_time")]
    pub(crate) expires_at: jiff::Timestamp,
    /// The client's address. It is set after the handshake.
    pub(crate) address: Option<SocketAddr>,
    /// The authenticated streams on this connection.
    #[serde(skip)]
    pub(crate) streams: Streams,
}

fn write_time<S: Serializer>(time: &jiff::Timestamp, output: S) -> Result<S::Ok, S::Error> {
    Time(*time).serialize(output)
}

fn read_time<'de, D: Deserializer<'de>>(input: D) -> Result<jiff::Timestamp, D::Error> {
    Ok(Time::deserialize(input)?.0)
}

impl AgentCertificate {
    /// Returns the time until the certificate expires, or zero if it has expired.
    pub(crate) fn remaining(&self, now: jiff::Timestamp) -> Duration {
        Duration::try_from(self.expires_at.duration_since(now)).unwrap_or_default()
    }
}

/// An accepted connection whose TLS handshake, if any, is complete.
pub(crate) struct Accepted {
    io: Either<Tcp, Box<dyn Duplex>>,
    address: SocketAddr,
    peer: Peer,
    /// Completes when the connection must be closed. It is not polled again after that.
    close_signal: Option<Pin<Box<dyn Future<Output = ()> + Send>>>,
    is_closed: bool,
    /// Counts towards [`MAX_CONNECTIONS`] until the connection is dropped.
    _permit: Option<OwnedSemaphorePermit>,
}

impl Accepted {
    /// Wraps a client's connection that a replica has accepted, verified and limited.
    pub(crate) fn forwarded(
        tunnel: Tunnel,
        address: SocketAddr,
        certificate: Option<AgentCertificate>,
    ) -> Self {
        Self {
            io: Either::Right(tunnel),
            address,
            peer: Peer { certificate },
            close_signal: None,
            is_closed: false,
            _permit: None,
        }
    }

    /// Returns the client's address.
    pub(crate) const fn address(&self) -> SocketAddr {
        self.address
    }
}

impl Connected for Accepted {
    type ConnectInfo = Peer;

    fn connect_info(&self) -> Peer {
        self.peer.clone()
    }
}

impl AsyncRead for Accepted {
    fn poll_read(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buf: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        self.is_closed = self.is_closed
            || self
                .close_signal
                .as_mut()
                .is_some_and(|close_signal| close_signal.as_mut().poll(cx).is_ready());
        if self.is_closed {
            return Poll::Ready(Err(io::ErrorKind::TimedOut.into()));
        }
        Pin::new(&mut self.io).poll_read(cx, buf)
    }
}

impl AsyncWrite for Accepted {
    fn poll_write(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buf: &[u8],
    ) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.io).poll_write(cx, buf)
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.io).poll_flush(cx)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.io).poll_shutdown(cx)
    }
}

/// The state that all connections of a listener share.
struct ListenerState {
    tls: Option<InForce>,
    connections: Arc<Semaphore>,
    handshakes: Handshakes,
    /// Per-client connection limits. Only the agent port has them.
    permits: Option<ConnectionPermits>,
    /// Rate-limits the log lines about rejected client certificates.
    rejection_log: LogCap,
}

/// Accepts connections until `shutdown` is cancelled. A stalled handshake does not delay other
/// clients. With `for_agents`, each client is limited to a few connections, and those without an
/// authenticated stream are closed after [`IDLE_TIMEOUT`]. The port is released once the tasks in
/// `acceptors` have ended.
pub(crate) fn incoming(
    task_name: &str,
    listener: TcpListener,
    tls: Option<InForce>,
    for_agents: bool,
    shutdown: CancellationToken,
    acceptors: &mut TaskGroup,
) -> mpsc::Receiver<Accepted> {
    let (accepted, receiver) = mpsc::channel(QUEUE_CAPACITY);
    let state = Arc::new(ListenerState {
        tls,
        connections: Arc::new(Semaphore::new(MAX_CONNECTIONS)),
        handshakes: Handshakes::default(),
        permits: for_agents.then(ConnectionPermits::default),
        rejection_log: LogCap::default(),
    });
    let mut listener = Acceptor::new(listener);
    acceptors.spawn(task_name, async move {
        let accept = async {
            // The semaphore is never closed.
            while let Ok(permit) = Arc::clone(&state.connections).acquire_owned().await {
                let (stream, address) = listener.accept().await;
                let (state, accepted) = (Arc::clone(&state), accepted.clone());
                tokio::spawn(async move {
                    handle_connection(&state, stream, address, permit, &accepted).await;
                });
            }
        };
        tokio::select! {
            () = shutdown.cancelled() => {}
            () = accept => {}
        }
    });
    receiver
}

async fn handle_connection(
    state: &ListenerState,
    stream: TcpStream,
    address: SocketAddr,
    permit: OwnedSemaphorePermit,
    accepted: &mpsc::Sender<Accepted>,
) {
    let Some(handshake_permit) = state.handshakes.try_acquire(rate_limit_key(address.ip())) else {
        tracing::debug!(%address, "too many concurrent handshakes from this address");
        return;
    };
    // Wait for the first byte, so that a silent client uses almost no memory and no handshake slot.
    // Peek instead of waiting for readiness, which can be reported for a socket that has no data.
    match tokio::time::timeout(HANDSHAKE_TIMEOUT, stream.peek(&mut [0])).await {
        Ok(Ok(_)) => {
            Box::pin(run_handshake(
                state,
                stream,
                address,
                permit,
                accepted,
                handshake_permit,
            ))
            .await
        }
        Ok(Err(error)) => {
            tracing::debug!(%address, %error, "connection failed before the handshake")
        }
        Err(_) => tracing::debug!(%address, "timed out waiting for the client to send data"),
    }
}

/// Performs the handshake with a client that has sent data, and passes the connection to the
/// server.
async fn run_handshake(
    state: &ListenerState,
    stream: TcpStream,
    address: SocketAddr,
    permit: OwnedSemaphorePermit,
    accepted: &mpsc::Sender<Accepted>,
    mut handshake_permit: HandshakePermit<'_>,
) {
    let eviction = handshake_permit.begin();
    let stream = WriteTimeout::new(stream, WRITE_TIMEOUT);
    let attempt = async {
        let result = eviction.run_until_cancelled(handshake(state, stream, address, permit));
        let evicted = || Err(io::Error::other("evicted by newer handshakes"));
        result.await.unwrap_or_else(evicted)
    };
    let result = tokio::time::timeout(HANDSHAKE_TIMEOUT, attempt).await;
    drop(handshake_permit);
    match result {
        Ok(Ok(mut connection)) => {
            if let Some(certificate) = &mut connection.peer.certificate {
                certificate.address = Some(address);
            }
            // This fails only while the coordinator is shutting down.
            let _ = accepted.send(connection).await;
        }
        Ok(Err(error)) if is_certificate_error(&error) => {
            if let Some(left_out) = state.rejection_log.take(Instant::now()) {
                tracing::warn!(%address, %error, left_out, "rejected a client certificate");
            }
        }
        Ok(Err(error)) => tracing::debug!(%address, %error, "TLS handshake failed"),
        Err(_) => tracing::debug!(%address, "TLS handshake timed out"),
    }
}

/// Returns whether a handshake failed because the client's certificate is invalid.
fn is_certificate_error(error: &io::Error) -> bool {
    let error = error.get_ref().and_then(|error| error.downcast_ref());
    matches!(error, Some(rustls::Error::InvalidCertificate(_)))
}

async fn handshake(
    state: &ListenerState,
    stream: Tcp,
    address: SocketAddr,
    permit: OwnedSemaphorePermit,
) -> io::Result<Accepted> {
    let mut connection = Accepted {
        io: Either::Left(stream),
        address,
        peer: Peer::default(),
        close_signal: None,
        is_closed: false,
        _permit: Some(permit),
    };
    let Some(tls) = &state.tls else {
        return Ok(connection);
    };
    let Either::Left(stream) = connection.io else {
        return Err(io::ErrorKind::InvalidInput.into());
    };
    let stream = TlsAcceptor::from(tls.config()).accept(stream).await?;
    let (_, session) = stream.get_ref();
    let chain = session.peer_certificates().unwrap_or_default();
    let streams = Streams::default();
    let certificate = chain.first().and_then(|leaf| {
        Some(AgentCertificate {
            agent: (ca::agent_of(leaf)?, key_of(leaf)?),
            generation: ca::generation_of(leaf),
            root: chain.get(1).and_then(key_of),
            has_previous_root: chain.len() > 2,
            expires_at: ca::expires_at(leaf)?,
            address: None,
            streams: streams.clone(),
        })
    });
    if let Some(permits) = &state.permits {
        let connection_permit = permits.acquire(client(certificate.as_ref(), address));
        connection.close_signal = Some(Box::pin(wait_for_close(connection_permit, streams)));
    }
    connection.io = Either::Right(Box::new(stream));
    connection.peer = Peer { certificate };
    Ok(connection)
}

/// Classifies a connection for the per-client limits. An expired certificate can only be renewed.
fn client(certificate: Option<&AgentCertificate>, address: SocketAddr) -> Client {
    let Some(certificate) = certificate else {
        return Client::Anonymous(rate_limit_key(address.ip()));
    };
    let key = certificate.agent.1;
    if certificate.remaining(telemetry::clock::wall()).is_zero() {
        Client::Expired(key)
    } else {
        Client::Agent(key)
    }
}

/// Completes when a connection is evicted, or has had no authenticated stream for too long.
async fn wait_for_close(permit: ConnectionPermit, streams: Streams) {
    tokio::select! {
        () = permit.evicted.cancelled() => {}
        () = streams.idle(IDLE_TIMEOUT) => {}
    }
}
