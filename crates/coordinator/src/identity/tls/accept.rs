//! Accepts the connections of a socket, and passes each to a service, chosen by its TLS name.

use std::collections::VecDeque;
use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use ipnet::IpNet;
use listen::tls::InForce;
use listen::{Acceptor, WriteTimeout};
use peer::key_of;
use rustix::process::{Resource, getrlimit};
use rustls::pki_types::CertificateDer;
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::{Semaphore, mpsc};
use tokio::task::JoinHandle;
use tokio::time::{Instant, timeout};
use tokio_rustls::LazyConfigAcceptor;
use tokio_util::either::Either;
use tokio_util::sync::CancellationToken;

use super::handshakes::{HandshakePermit, Handshakes};
use super::permits::{Client, ConnectionPermit, ConnectionPermits};
use super::{Accepted, AgentCertificate, Peer, Streams, Tcp};
use crate::base::burst_queue::BurstQueue;
use crate::base::client_addr::rate_limit_key;
use crate::base::log_cap::LogCap;
use crate::base::public_names::PublicNames;
use crate::identity::ca;

/// Maximum number of connections per service. Further ones are closed.
const MAX_CONNECTIONS: usize = 16_384;
/// A connection that has not reached a service is closed once this many newer ones have arrived.
const MAX_PENDING: usize = 8192;
/// The timeout for a client's first byte, and separately for the TLS handshake.
const HANDSHAKE_TIMEOUT: Duration = Duration::from_secs(10);
/// How long a connection to the agents' service may stay open without an authenticated stream. This
/// is enough to enrol, renew a certificate or receive an error.
const IDLE_TIMEOUT: Duration = Duration::from_secs(30);
/// Maximum number of accepted connections that are waiting for the server.
const QUEUE_CAPACITY: usize = 64;
/// How long a write may block because the client is not reading.
const WRITE_TIMEOUT: Duration = Duration::from_secs(30);

/// A server's queue and limits. Several listeners can share it.
#[derive(Clone)]
pub(crate) struct Service {
    tls: Option<InForce>,
    queue: mpsc::Sender<Accepted>,
    connections: Arc<Semaphore>,
    /// Per-client connection limits. Only the agents' service has them.
    permits: Option<ConnectionPermits>,
}

impl Service {
    /// Creates an HTTP service, and the queue of its connections.
    pub(crate) fn http(tls: Option<InForce>) -> (Self, mpsc::Receiver<Accepted>) {
        let (queue, receiver) = mpsc::channel(QUEUE_CAPACITY);
        let service = Self {
            tls,
            queue,
            connections: Arc::new(Semaphore::new(MAX_CONNECTIONS)),
            permits: None,
        };
        (service, receiver)
    }

    /// Creates the service for status pages. It gets at most a quarter of the file descriptors, so
    /// that agents, the store and notifications always have some.
    pub(crate) fn visitors(tls: Option<InForce>) -> (Self, mpsc::Receiver<Accepted>) {
        let (mut service, receiver) = Self::http(tls);
        let descriptors = getrlimit(Resource::Nofile).current.unwrap_or(u64::MAX);
        let share = usize::try_from(descriptors / 4).unwrap_or(usize::MAX);
        service.connections = Arc::new(Semaphore::new(share.min(MAX_CONNECTIONS)));
        (service, receiver)
    }

    /// Creates the service for agents. Each client is limited to a few connections, and those
    /// without an authenticated stream are closed after [`IDLE_TIMEOUT`].
    pub(crate) fn agents(tls: InForce) -> (Self, mpsc::Receiver<Accepted>) {
        let (mut service, receiver) = Self::http(Some(tls));
        service.permits = Some(ConnectionPermits::default());
        (service, receiver)
    }

    /// Queues a connection, or returns `false` at the limit. The limit applies after the handshake,
    /// so that a crowd cannot prevent an ACME challenge.
    fn admit(&self, mut connection: Accepted) -> bool {
        let Ok(permit) = Arc::clone(&self.connections).try_acquire_owned() else {
            return false;
        };
        connection.permit = Some(permit);
        if let Some(permits) = &self.permits {
            let certificate = connection.peer.certificate.as_ref();
            let permit = permits.acquire(client(certificate, connection.address));
            let streams = certificate.map(|certificate| certificate.streams.clone());
            let closed = wait_for_close(permit, streams.unwrap_or_default());
            connection.close_signal = Some(Box::pin(closed));
        }
        // A busy server must not hold up the listener, which other services use too. Sending fails
        // only while the coordinator is shutting down.
        let queue = self.queue.clone();
        tokio::spawn(async move { queue.send(connection).await.is_ok() });
        true
    }
}

/// The state that all connections of a socket share.
pub(crate) struct Listener {
    service: Service,
    by_name: Option<NamedServices>,
    handshakes: Handshakes,
    burst: BurstQueue,
    /// These connect for many clients, so their handshakes have no limit per source.
    pub(crate) trusted_proxies: Vec<IpNet>,
    /// Rate-limits the log lines about rejected client certificates.
    rejection_log: LogCap,
    /// Rate-limits the log lines about a service at its limit.
    limit_log: LogCap,
}

/// The services that a client selects with its TLS name.
struct NamedServices {
    agents: Service,
    visitors: Service,
    public_names: PublicNames,
}

impl Listener {
    /// Creates a listener that passes every connection to `service`.
    pub(crate) fn new(service: Service) -> Self {
        Self {
            service,
            by_name: None,
            handshakes: Handshakes::default(),
            burst: BurstQueue::default(),
            trusted_proxies: Vec::new(),
            rejection_log: LogCap::default(),
            limit_log: LogCap::default(),
        }
    }

    /// Also serves agents and the visitors of status pages, if the listener uses TLS.
    pub(crate) fn shared_with(
        mut self,
        agents: Service,
        visitors: Service,
        public_names: PublicNames,
    ) -> Self {
        self.by_name = Some(NamedServices {
            agents,
            visitors,
            public_names,
        });
        self
    }

    /// Accepts connections until `shutdown` is cancelled. A stalled handshake does not delay other
    /// clients.
    pub(crate) async fn run(self, socket: TcpListener, shutdown: CancellationToken) {
        let listener = Arc::new(self);
        let mut pending = VecDeque::<JoinHandle<()>>::new();
        let mut socket = Acceptor::new(socket);
        let accept = async {
            loop {
                let (stream, address) = socket.accept().await;
                while pending.pop_front_if(|task| task.is_finished()).is_some() {}
                if pending.len() >= MAX_PENDING
                    && let Some(oldest) = pending.pop_front()
                {
                    oldest.abort();
                }
                let listener = Arc::clone(&listener);
                pending.push_back(tokio::spawn(async move {
                    listener.handle_connection(stream, address).await;
                }));
            }
        };
        shutdown.run_until_cancelled(accept).await;
    }

    async fn handle_connection(&self, stream: TcpStream, address: SocketAddr) {
        let ip = address.ip().to_canonical();
        let permit = if self
            .trusted_proxies
            .iter()
            .any(|network| network.contains(&ip))
        {
            self.handshakes.acquire_within(ip, usize::MAX)
        } else {
            let try_acquire = || self.handshakes.try_acquire(rate_limit_key(ip));
            match try_acquire() {
                Some(permit) => Some(permit),
                None => self.burst.wait(try_acquire).await,
            }
        };
        let Some(permit) = permit else {
            tracing::debug!(%address, "too many concurrent handshakes from this address");
            return;
        };
        // Wait for the first byte, so that a silent client uses almost no memory and no handshake slot.
        // Peek instead of waiting for readiness, which can be reported for a socket that has no data.
        match timeout(HANDSHAKE_TIMEOUT, stream.peek(&mut [0])).await {
            Ok(Ok(_)) => Box::pin(self.run_handshake(stream, address, permit)).await,
            Ok(Err(error)) => {
                tracing::debug!(%address, %error, "connection failed before the handshake");
            }
            Err(_) => tracing::debug!(%address, "timed out waiting for the client to send data"),
        }
    }

    /// Performs the handshake with a client that has sent data, and passes the connection on.
    async fn run_handshake(
        &self,
        stream: TcpStream,
        address: SocketAddr,
        mut permit: HandshakePermit<'_>,
    ) {
        let eviction = permit.begin();
        let stream = WriteTimeout::new(stream, WRITE_TIMEOUT);
        let attempt = async {
            let result = eviction.run_until_cancelled(self.handshake(stream, address));
            let evicted = || Err(io::Error::other("evicted by newer handshakes"));
            result.await.unwrap_or_else(evicted)
        };
        match timeout(HANDSHAKE_TIMEOUT, attempt).await {
            Ok(Ok((service, connection))) => {
                let domain = connection.public_name.clone();
                if !service.admit(connection)
                    && let Some(left_out) = self.limit_log.take(Instant::now())
                {
                    tracing::warn!(%address, domain, left_out, "closed a connection, because too many are open");
                }
            }
            Ok(Err(error)) if is_certificate_error(&error) => {
                if let Some(left_out) = self.rejection_log.take(Instant::now()) {
                    tracing::warn!(%address, %error, left_out, "rejected a client certificate");
                }
            }
            Ok(Err(error)) => tracing::debug!(%address, %error, "TLS handshake failed"),
            Err(_) => tracing::debug!(%address, "TLS handshake timed out"),
        }
    }

    async fn handshake(
        &self,
        stream: Tcp,
        address: SocketAddr,
    ) -> io::Result<(&Service, Accepted)> {
        let accepted = |io, certificate, public_name| Accepted {
            io,
            address,
            peer: Peer { certificate },
            public_name,
            close_signal: None,
            is_closed: false,
            permit: None,
        };
        if self.service.tls.is_none() {
            return Ok((&self.service, accepted(Either::Left(stream), None, None)));
        }
        let start = LazyConfigAcceptor::new(rustls::server::Acceptor::default(), stream).await?;
        let (service, public_name) = self.select(start.client_hello().server_name());
        let tls = service.tls.as_ref().ok_or(io::ErrorKind::Unsupported)?;
        let stream = start.into_stream(tls.config()).await?;
        let chain = stream.get_ref().1.peer_certificates().unwrap_or_default();
        let certificate = agent_certificate(chain, address);
        Ok((
            service,
            accepted(Either::Right(Box::new(stream)), certificate, public_name),
        ))
    }

    /// Returns the service for a TLS name, and the name if it is public.
    fn select(&self, name: Option<&str>) -> (&Service, Option<String>) {
        match self.by_name.as_ref().zip(name) {
            Some((named, rpc::COORDINATOR_NAME)) => (&named.agents, None),
            Some((named, name)) if named.public_names.contains(name) => {
                (&named.visitors, Some(name.to_owned()))
            }
            Some(_) | None => (&self.service, None),
        }
    }
}

/// Returns whether a handshake failed because the client's certificate is invalid.
fn is_certificate_error(error: &io::Error) -> bool {
    let error = error.get_ref().and_then(|error| error.downcast_ref());
    matches!(error, Some(rustls::Error::InvalidCertificate(_)))
}

/// Reads an agent's identity from a verified chain.
fn agent_certificate(
    chain: &[CertificateDer<'_>],
    address: SocketAddr,
) -> Option<AgentCertificate> {
    let leaf = chain.first()?;
    Some(AgentCertificate {
        agent: (ca::agent_of(leaf)?, key_of(leaf)?),
        generation: ca::generation_of(leaf),
        root: chain.get(1).and_then(key_of),
        has_previous_root: chain.len() > 2,
        expires_at: ca::expires_at(leaf)?,
        address: Some(address),
        streams: Streams::default(),
    })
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
