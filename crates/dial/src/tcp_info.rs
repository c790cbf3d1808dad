//! The kernel's statistics of a connection (`TCP_INFO`) and its ICMP errors. Both need Linux.

use std::os::fd::BorrowedFd;
use std::time::Duration;

#[cfg(target_os = "linux")]
pub use crate::linux::undelivered;

/// A snapshot of a TCP connection's state.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct TcpInfo {
    /// The smoothed round-trip time.
    pub rtt: Duration,
    /// The smallest round-trip time of the last few minutes, or `None` before the first sample.
    /// Unlike `rtt`, it is not inflated by delayed acknowledgements.
    pub min_rtt: Option<Duration>,
    /// The number of retransmitted segments since the connection began, including SYNs.
    pub retransmits: u32,
}

/// Reads `TCP_INFO` of a socket. Returns `None` if it is not available.
#[must_use]
pub fn read(socket: BorrowedFd<'_>) -> Option<TcpInfo> {
    crate::os::tcp_stats(socket).map(|stats| stats.info)
}
