//! The stub for systems that do not deliver ICMP errors to ordinary sockets.

use std::io;
use std::net::SocketAddr;

use crate::tracer::{Packet, Reply};

/// Always fails, because this platform is not supported.
pub(crate) fn is_supported(_: SocketAddr) -> io::Result<()> {
    Err(io::Error::new(
        io::ErrorKind::Unsupported,
        "traceroutes need Linux",
    ))
}

#[expect(
    clippy::unused_async,
    reason = "matches the signature of the Linux version"
)]
pub(crate) async fn send(_: SocketAddr, _: Packet) -> Option<Reply> {
    None
}
