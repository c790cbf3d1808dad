//! Reads the kernel's statistics of a connection (`TCP_INFO`) and its ICMP errors
//! ([`undelivered`]). This is the crate's only module with `unsafe` code.

#[cfg(target_os = "linux")]
pub mod undelivered;

use std::os::fd::{AsRawFd as _, BorrowedFd};
use std::time::Duration;

use crate::internal::TcpStats;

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
    read_stats(socket).map(|stats| stats.info)
}

#[cfg(target_os = "linux")]
#[expect(
    unsafe_code,
    reason = "getsockopt has no safe wrapper in the libraries in use"
)]
pub(crate) fn read_stats(socket: BorrowedFd<'_>) -> Option<TcpStats> {
    let mut info = std::mem::MaybeUninit::<libc::tcp_info>::zeroed();
    let mut size = libc::socklen_t::try_from(size_of::<libc::tcp_info>()).ok()?;
    // SAFETY: `socket` is open for the length of the call; `info` is `size` bytes long, and the
    // kernel writes at most that many. All bit patterns are valid for this struct of integers,
    // and what the kernel did not write stays zero.
    let info = unsafe {
        let status = libc::getsockopt(
            socket.as_raw_fd(),
            libc::IPPROTO_TCP,
            libc::TCP_INFO,
            info.as_mut_ptr().cast(),
            &raw mut size,
        );
        if status != 0 {
            return None;
        }
        info.assume_init()
    };
    Some(decode(&info, usize::try_from(size).ok()?))
}

/// Converts the first `size` bytes of `info`. Older kernels write less of it, and the rest stays zero.
#[cfg(target_os = "linux")]
fn decode(info: &libc::tcp_info, size: usize) -> TcpStats {
    let has_sample = info.tcpi_min_rtt != 0 && info.tcpi_min_rtt != u32::MAX;
    let counts_gaps = size > std::mem::offset_of!(libc::tcp_info, tcpi_rcv_ooopack);
    TcpStats {
        info: TcpInfo {
            min_rtt: has_sample.then(|| Duration::from_micros(u64::from(info.tcpi_min_rtt))),
            rtt: Duration::from_micros(u64::from(info.tcpi_rtt)),
            retransmits: info.tcpi_total_retrans,
        },
        out_of_order: counts_gaps.then_some(info.tcpi_rcv_ooopack),
    }
}

/// Returns `None`, because `TCP_INFO` is read only on Linux.
#[cfg(not(target_os = "linux"))]
pub(crate) fn read_stats(_: BorrowedFd<'_>) -> Option<TcpStats> {
    None
}

#[cfg(test)]
mod tests {
    use std::os::fd::AsFd as _;

    use socket2::{Domain, Protocol, Socket, Type};

    #[test]
    fn a_live_connection_has_a_round_trip_time() {
        let listener = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
        let client = std::net::TcpStream::connect(listener.local_addr().unwrap()).unwrap();
        let info = super::read(client.as_fd()).expect("Linux provides TCP_INFO");
        assert!(info.rtt > std::time::Duration::ZERO);
        assert!(info.min_rtt.is_some_and(|min| min <= info.rtt), "{info:?}");
        assert_eq!(info.retransmits, 0);
    }

    /// The kernel drops a SYN if the accept queue is full, so the client retransmits it one second
    /// later (RFC 6298 §2.1).
    #[test]
    fn a_lost_segment_is_counted() {
        let stream = || Socket::new(Domain::IPV4, Type::STREAM, Some(Protocol::TCP)).unwrap();
        let listener = stream();
        let any: std::net::SocketAddr = "127.0.0.1:0".parse().unwrap();
        listener.bind(&any.into()).unwrap();
        listener.listen(1).unwrap();
        let address = listener.local_addr().unwrap();
        // A backlog of one holds two connections.
        let filling = [stream(), stream()].map(|socket| socket.connect(&address).map(|()| socket));
        assert!(filling.iter().all(Result::is_ok), "{filling:?}");
        let late = stream();
        late.set_nonblocking(true).unwrap();
        assert!(late.connect(&address).is_err(), "the first SYN is lost");
        late.set_nonblocking(false).unwrap();
        for _ in &filling {
            listener.accept().unwrap();
        }
        listener.accept().unwrap();
        let info = super::read(late.as_fd()).expect("Linux provides TCP_INFO");
        assert!(info.retransmits >= 1, "{info:?}");
    }

    /// The struct has 224 bytes in Linux 5.3, and 232 in Linux 5.4.
    #[test]
    #[cfg(target_os = "linux")]
    #[expect(unsafe_code, reason = "the struct has no constructor")]
    fn out_of_order_packets_are_unmeasured_on_older_kernels() {
        // SAFETY: All bit patterns are valid for this struct of integers.
        let mut info: libc::tcp_info = unsafe { std::mem::zeroed() };
        assert_eq!(super::decode(&info, 224).out_of_order, None);
        info.tcpi_rcv_ooopack = 3;
        assert_eq!(super::decode(&info, 232).out_of_order, Some(3));
    }
}
