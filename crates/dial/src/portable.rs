//! The counterpart of the module `linux` for other systems.

use std::path::Path;

use hickory_resolver::net::NetError;

#[cfg(not(target_os = "linux"))]
use crate::TcpStats;
use crate::resolve::sources::Servers;

/// On macOS, `resolv.conf` lacks the name servers of a VPN.
#[expect(clippy::unnecessary_wraps, reason = "matches the Linux version")]
pub(crate) const fn default_servers(_: &Path) -> Result<Servers, NetError> {
    Ok(Servers::System)
}

#[cfg(not(target_os = "linux"))]
pub(crate) const fn tcp_stats(_: std::os::fd::BorrowedFd<'_>) -> Option<TcpStats> {
    None
}
