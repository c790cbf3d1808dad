//! Reads `TCP_INFO`.

use std::os::fd::{AsRawFd as _, BorrowedFd};
use std::time::Duration;

use crate::TcpStats;
use crate::tcp_info::TcpInfo;

/// How long Linux usually delays an acknowledgement, in the hope of sending it with a response.
const ACK_DELAY_US: u32 = 40_000;

#[expect(
    unsafe_code,
    reason = "getsockopt has no safe wrapper in the libraries in use"
)]
pub(crate) fn tcp_stats(socket: BorrowedFd<'_>) -> Option<TcpStats> {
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
        needless_retransmits: if counts_gaps {
            needless_retransmits(info)
        } else {
            0
        },
    }
}

/// Returns the number of retransmissions that no loss has caused.
///
/// If several segments are unacknowledged for about two round trips, the kernel repeats the last one
/// as a tail loss probe (RFC 8985 §7). On a short path, that is sooner than a busy server's delayed
/// acknowledgement, and the server reports the segment as a duplicate (RFC 2883).
///
/// Loss on the way back causes duplicates too. They therefore count on a longer path, and on a
/// connection that has another sign of loss.
const fn needless_retransmits(info: &libc::tcp_info) -> u32 {
    let is_short = info.tcpi_min_rtt < ACK_DELAY_US;
    let are_all_duplicates = info.tcpi_dsack_dups >= info.tcpi_total_retrans;
    if is_short && are_all_duplicates && info.tcpi_rcv_ooopack == 0 {
        info.tcpi_total_retrans
    } else {
        0
    }
}

#[cfg(test)]
mod tests {
    use std::os::fd::AsFd as _;

    use socket2::{Domain, Protocol, Socket, Type};

    #[test]
    fn a_live_connection_has_a_round_trip_time() {
        let listener = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
        let client = std::net::TcpStream::connect(listener.local_addr().unwrap()).unwrap();
        let info = crate::tcp_info::read(client.as_fd()).expect("Linux provides TCP_INFO");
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
        let info = crate::tcp_info::read(late.as_fd()).expect("Linux provides TCP_INFO");
        assert!(info.retransmits >= 1, "{info:?}");
    }

    #[test]
    #[expect(unsafe_code, reason = "the struct has no constructor")]
    fn duplicates_are_needless_only_on_a_short_path_without_other_signs_of_loss() {
        for (round_trip_us, retransmits, duplicates, gaps, expected) in [
            (50, 3, 3, 0, 3),
            (20_000, 1, 1, 0, 1),
            // A request was lost.
            (50, 3, 0, 0, 0),
            (50, 3, 2, 0, 0),
            // A response was lost.
            (50, 3, 3, 1, 0),
            (80_000, 3, 3, 0, 0),
        ] {
            // SAFETY: All bit patterns are valid for this struct of integers.
            let mut info: libc::tcp_info = unsafe { std::mem::zeroed() };
            info.tcpi_min_rtt = round_trip_us;
            info.tcpi_total_retrans = retransmits;
            info.tcpi_dsack_dups = duplicates;
            info.tcpi_rcv_ooopack = gaps;

            let stats = super::decode(&info, 232);
            assert_eq!(stats.info.retransmits, retransmits);
            assert_eq!(stats.needless_retransmits, expected, "{stats:?}");
            assert_eq!(super::decode(&info, 224).needless_retransmits, 0);
        }
    }

    /// The struct has 224 bytes in Linux 5.3, and 232 in Linux 5.4.
    #[test]
    #[expect(unsafe_code, reason = "the struct has no constructor")]
    fn out_of_order_packets_are_unmeasured_on_older_kernels() {
        // SAFETY: All bit patterns are valid for this struct of integers.
        let mut info: libc::tcp_info = unsafe { std::mem::zeroed() };
        assert_eq!(super::decode(&info, 224).out_of_order, None);
        info.tcpi_rcv_ooopack = 3;
        assert_eq!(super::decode(&info, 232).out_of_order, Some(3));
    }
}
