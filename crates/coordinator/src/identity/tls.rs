//! Accepts TCP and TLS connections, and identifies clients by their certificates.

mod accept;
mod agents;
mod handshakes;
mod permits;
mod streams;

use std::io;
use std::net::SocketAddr;
use std::pin::Pin;
use std::task::{Context, Poll};
use std::time::Duration;

use api_types::Time;
use listen::WriteTimeout;
use peer::KeyHash;
use serde::{Deserialize, Deserializer, Serialize, Serializer};
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::net::TcpStream;
use tokio::sync::OwnedSemaphorePermit;
use tokio_util::either::Either;
use tonic::transport::server::Connected;

pub(crate) use accept::{Listener, Service};
pub(crate) use agents::AgentTls;
pub(crate) use streams::{StreamGuard, Streams};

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
    /// The client's address.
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
    /// The status page's domain, if the client chose it as the TLS name on the shared port.
    pub(crate) public_name: Option<String>,
    /// Completes when the connection must be closed. It is not polled again after that.
    close_signal: Option<Pin<Box<dyn Future<Output = ()> + Send>>>,
    is_closed: bool,
    /// Counts towards the limit of its [`Service`] until the connection is dropped.
    permit: Option<OwnedSemaphorePermit>,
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
            public_name: None,
            close_signal: None,
            is_closed: false,
            permit: None,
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
