//! Sends one packet and reads the resulting ICMP error from the kernel (`IP_RECVERR` in `ip(7)`).

mod icmp;

use std::io;
use std::net::SocketAddr;
use std::os::fd::AsFd as _;

use dial::tcp_info::undelivered;
use model::trace::Protocol;
use socket2::{Domain, Socket, Type};
use tokio::io::Interest;
use tokio::net::{TcpStream, UdpSocket};

use crate::tracer::{Asks, Packet, Reply};

/// Payload size of a UDP datagram that probes a hop.
const HOP_PAYLOAD_BYTES: usize = 32;
/// The largest packet sent to discover the path MTU: an Ethernet jumbo frame.
const MAX_MTU: u32 = 9216;

/// Checks that this host can open the required sockets. Otherwise every hop would appear silent.
pub(crate) fn is_supported(target: SocketAddr) -> io::Result<()> {
    open(target, Type::DGRAM, None).map(drop)
}

/// Sends a packet and waits for its reply, without a timeout. Returns `None` if the packet could
/// not be sent or the reply is irrelevant.
pub(crate) async fn send(target: SocketAddr, packet: Packet) -> Option<Reply> {
    match (packet.asks, packet.protocol) {
        (Asks::Hop(hop), Protocol::Tcp) => syn(target, hop).await,
        (Asks::Hop(hop), Protocol::Udp) => {
            let socket = open(target, Type::DGRAM, Some(hop)).ok()?;
            datagram(socket, target, HOP_PAYLOAD_BYTES).await
        }
        (Asks::Size, _) => probe_mtu(target).await,
    }
}

/// Sends a SYN with a hop limit of `hops`. If it reaches the target, the connection is closed
/// immediately.
async fn syn(target: SocketAddr, hops: u8) -> Option<Reply> {
    let socket = open(target, Type::STREAM, Some(hops)).ok()?;
    match socket.connect(&target.into()) {
        Ok(()) => return Some(Reply::Accepted),
        Err(error) if error.raw_os_error() == Some(libc::EINPROGRESS) => {}
        Err(error) => return reply_from_error(&error),
    }
    let socket = TcpStream::from_std(socket.into()).ok()?;
    let interest = Interest::WRITABLE | Interest::ERROR;
    loop {
        socket.ready(interest).await.ok()?;
        if let Some(message) = undelivered::next(socket.as_fd()) {
            return icmp::interpret(message, target);
        }
        match socket.take_error() {
            // An ICMP error arrived, but the kernel did not queue its details.
            Ok(Some(error)) if error.kind() == io::ErrorKind::HostUnreachable => {
                return Some(Reply::Unnamed);
            }
            Ok(Some(error)) => return reply_from_error(&error),
            Ok(None) if socket.peer_addr().is_ok() => return Some(Reply::Accepted),
            Ok(None) | Err(_) => drop(socket.try_io(interest, would_block)),
        }
    }
}

/// Sends an unfragmentable datagram as large as the local route to the target allows.
async fn probe_mtu(target: SocketAddr) -> Option<Reply> {
    let socket = open(target, Type::DGRAM, None).ok()?;
    socket.connect(&target.into()).ok()?;
    // The IP header (RFC 791, RFC 8200) and the UDP header (RFC 768).
    let header_bytes = if target.is_ipv4() { 20 + 8 } else { 40 + 8 };
    let mtu = undelivered::mtu(socket.as_fd(), target.is_ipv6()).ok()?;
    let mtu = mtu.min(MAX_MTU);
    let bytes = usize::try_from(mtu).ok()?.checked_sub(header_bytes)?;
    let reply = datagram(socket, target, bytes).await?;
    let has_arrived = matches!(reply, Reply::Refused | Reply::Accepted);
    Some(if has_arrived { Reply::Fits(mtu) } else { reply })
}

/// Sends a datagram of `bytes` zeros, which no protocol mistakes for a request.
async fn datagram(socket: Socket, target: SocketAddr, bytes: usize) -> Option<Reply> {
    if let Err(error) = socket.connect(&target.into()) {
        return reply_from_error(&error);
    }
    if let Err(error) = socket.send(&vec![0; bytes]) {
        return reply_from_error(&error);
    }
    let socket = UdpSocket::from_std(socket.into()).ok()?;
    let interest = Interest::READABLE | Interest::ERROR;
    loop {
        socket.ready(interest).await.ok()?;
        if let Some(message) = undelivered::next(socket.as_fd()) {
            return icmp::interpret(message, target);
        }
        if socket.try_recv(&mut [0]).is_ok() {
            return Some(Reply::Accepted);
        }
        drop(socket.try_io(interest, would_block));
    }
}

/// Clears the socket's readiness when passed to `try_io`, so that the task waits for the next
/// event.
fn would_block() -> io::Result<()> {
    Err(io::ErrorKind::WouldBlock.into())
}

fn open(target: SocketAddr, kind: Type, hops: Option<u8>) -> io::Result<Socket> {
    let socket = Socket::new(Domain::for_address(target), kind, None)?;
    socket.set_nonblocking(true)?;
    undelivered::keep(socket.as_fd(), target.is_ipv6())?;
    match (target, hops) {
        (SocketAddr::V4(_), Some(hops)) => socket.set_ttl_v4(hops.into())?,
        (SocketAddr::V6(_), Some(hops)) => socket.set_unicast_hops_v6(hops.into())?,
        (_, None) => {}
    }
    Ok(socket)
}

/// Interprets a socket error that comes from this host or from the target's TCP reset.
fn reply_from_error(error: &io::Error) -> Option<Reply> {
    #[expect(clippy::wildcard_enum_match_arm, reason = "the enum is non-exhaustive")]
    match error.kind() {
        io::ErrorKind::ConnectionRefused => Some(Reply::Refused),
        // A reset means that the connection was established. A closed port would have refused it.
        io::ErrorKind::ConnectionReset | io::ErrorKind::BrokenPipe => Some(Reply::Accepted),
        io::ErrorKind::PermissionDenied => Some(Reply::Prohibited(None)),
        io::ErrorKind::NetworkUnreachable | io::ErrorKind::HostUnreachable => {
            Some(Reply::Unreachable(None))
        }
        _ => None,
    }
}
