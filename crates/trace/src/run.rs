//! Runs a traceroute over real sockets.

use std::net::SocketAddr;

use dial::{DialError, Dialer, Endpoint, Origin};
use futures_util::StreamExt as _;
use futures_util::stream::FuturesUnordered;
use model::trace::{Protocol, Trace};
use tokio::time::Instant;

use crate::os;
use crate::tracer::{Next, PATIENCE, Tracer};

/// The reason why a traceroute could not run.
#[derive(Debug, thiserror::Error)]
pub enum TraceError {
    /// The target has no usable address.
    #[error("{}: {}", .0.reason, .0.detail)]
    Address(DialError),
    /// The system does not deliver ICMP errors to ordinary sockets, or cannot open a socket.
    #[error(
        "cannot run a traceroute on this host: {0}; it requires Linux and free file descriptors"
    )]
    Host(#[from] std::io::Error),
}

/// Traces the path to the first address that `dialer` would connect to. Hop addresses are not
/// resolved to names.
///
/// Takes at most [`crate::TIME`] plus the time for DNS resolution, which the caller must limit.
/// Dropping the future stops the traceroute immediately.
///
/// # Errors
/// Fails if the target has no usable address or this host cannot run a traceroute. A path that ends
/// before the target is not an error.
pub async fn run(
    dialer: &Dialer,
    endpoint: &Endpoint,
    origin: Origin,
    (protocol, max_hops): (Protocol, u8),
) -> Result<Trace, TraceError> {
    let addresses = dialer.destinations(endpoint, origin).await;
    let addresses = addresses.map_err(TraceError::Address)?;
    let first = addresses
        .first()
        .ok_or(std::io::ErrorKind::AddrNotAvailable);
    let target = first.map_err(std::io::Error::from)?;
    // An IPv4-mapped IPv6 address is reached over IPv4, so the replies are ICMPv4.
    let target = SocketAddr::new(target.ip().to_canonical(), target.port());
    os::is_supported(target)?;
    let mut tracer = Tracer::new(target, protocol, max_hops, now());
    let mut in_flight = FuturesUnordered::new();
    loop {
        match tracer.poll(now()) {
            Next::Send(packet) => in_flight.push(async move {
                let reply = tokio::time::timeout(PATIENCE, os::send(target, packet));
                (packet.id, reply.await.ok().flatten())
            }),
            Next::Wait(until) => tokio::select! {
                Some((id, reply)) = in_flight.next() => tracer.handle(id, reply, now()),
                () = tokio::time::sleep_until(Instant::from_std(until)) => {}
            },
            Next::End => return Ok(tracer.into_trace(now())),
        }
    }
}

fn now() -> std::time::Instant {
    Instant::now().into_std()
}
