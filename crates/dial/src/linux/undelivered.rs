//! Reads ICMP errors about undelivered packets from a socket's error queue (`IP_RECVERR`, `ip(7)`).

use std::io;
use std::mem::size_of;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};
use std::os::fd::{AsRawFd as _, BorrowedFd};

use libc::{c_int, c_void};

/// The size of the buffer for control messages, which need about 60 bytes.
const CONTROL_BYTES: usize = 256;
/// The size of `struct sock_extended_err` (`linux/errqueue.h`).
const EXTENDED_ERROR_BYTES: usize = 16;

/// An ICMP message about a packet that a socket has sent.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Undelivered {
    /// `true` for ICMPv6 (RFC 4443) and `false` for ICMP (RFC 792).
    pub is_v6: bool,
    /// The ICMP type.
    pub kind: u8,
    /// The ICMP code.
    pub code: u8,
    /// The MTU of the next link in bytes, if the message reports that a packet was too big.
    pub mtu: u32,
    /// The sender of the ICMP message.
    pub from: Option<IpAddr>,
}

/// Makes the kernel queue ICMP errors for a socket.
///
/// # Errors
/// Fails if the socket option cannot be set.
pub fn keep(socket: BorrowedFd<'_>, is_v6: bool) -> io::Result<()> {
    let (level, name) = if is_v6 {
        (libc::IPPROTO_IPV6, libc::IPV6_RECVERR)
    } else {
        (libc::IPPROTO_IP, libc::IP_RECVERR)
    };
    let on: c_int = 1;
    // SAFETY: `socket` is open for the length of the call, which reads the four bytes of `on`.
    #[expect(unsafe_code, reason = "no library in use has this option")]
    let status = unsafe {
        let value = (&raw const on).cast::<c_void>();
        libc::setsockopt(socket.as_raw_fd(), level, name, value, 4)
    };
    if status == 0 {
        Ok(())
    } else {
        Err(io::Error::last_os_error())
    }
}

/// Returns the path MTU to the peer of a connected socket, as far as this host knows it.
///
/// # Errors
/// Fails if the socket is not connected.
pub fn mtu(socket: BorrowedFd<'_>, is_v6: bool) -> io::Result<u32> {
    let (level, name) = if is_v6 {
        (libc::IPPROTO_IPV6, libc::IPV6_MTU)
    } else {
        (libc::IPPROTO_IP, libc::IP_MTU)
    };
    let mut mtu: c_int = 0;
    let mut size: libc::socklen_t = 4;
    // SAFETY: `socket` is open for the length of the call, which writes at most `size` bytes to
    // `mtu`.
    #[expect(unsafe_code, reason = "no library in use has this option")]
    let status = unsafe {
        let value = (&raw mut mtu).cast::<c_void>();
        libc::getsockopt(socket.as_raw_fd(), level, name, value, &raw mut size)
    };
    if status == 0 {
        u32::try_from(mtu).map_err(io::Error::other)
    } else {
        Err(io::Error::last_os_error())
    }
}

/// Returns the next ICMP message in a socket's error queue, if there is one. It never blocks.
#[must_use]
pub fn next(socket: BorrowedFd<'_>) -> Option<Undelivered> {
    // `u64` gives the buffer the alignment of `cmsghdr`.
    let mut control = [0_u64; CONTROL_BYTES / 8];
    // SAFETY: an all-zero `msghdr` is valid: it has null pointers with length zero. Only the
    // control buffer is set, which outlives the call and has the stated length. The packet is not
    // copied.
    #[expect(
        unsafe_code,
        reason = "no library in use exposes the socket error queue in a usable form"
    )]
    let length = unsafe {
        let mut head: libc::msghdr = std::mem::zeroed();
        head.msg_control = control.as_mut_ptr().cast();
        head.msg_controllen = CONTROL_BYTES as _;
        let flags = libc::MSG_ERRQUEUE | libc::MSG_DONTWAIT;
        if libc::recvmsg(socket.as_raw_fd(), &raw mut head, flags) < 0 {
            return None;
        }
        head.msg_controllen as usize
    };
    let control: Vec<u8> = control.iter().flat_map(|word| word.to_ne_bytes()).collect();
    read(control.get(..length)?)
}

/// Parses control messages (`cmsg(3)`). Each has a length that includes its header, a level, a type
/// and data, and is padded to the size of `usize`.
fn read(mut control: &[u8]) -> Option<Undelivered> {
    const WORD: usize = size_of::<usize>();
    const HEAD: usize = WORD + 8;
    while let Some(length) = control.first_chunk::<WORD>() {
        let length = usize::from_ne_bytes(*length);
        let (head, data) = control.get(..length)?.split_at_checked(HEAD)?;
        let level = c_int::from_ne_bytes(*head[WORD..].first_chunk()?);
        let kind = c_int::from_ne_bytes(*head[WORD + 4..].first_chunk()?);
        let is_error = matches!(
            (level, kind),
            (libc::IPPROTO_IP, libc::IP_RECVERR) | (libc::IPPROTO_IPV6, libc::IPV6_RECVERR)
        );
        if is_error {
            return error(data);
        }
        control = control.get(length.next_multiple_of(WORD)..)?;
    }
    None
}

/// Parses a `struct sock_extended_err` and the address after it. Returns `None` for local errors.
fn error(data: &[u8]) -> Option<Undelivered> {
    let (error, from) = data.split_at_checked(EXTENDED_ERROR_BYTES)?;
    let is_v6 = match error[4] {
        libc::SO_EE_ORIGIN_ICMP => false,
        libc::SO_EE_ORIGIN_ICMP6 => true,
        _ => return None,
    };
    Some(Undelivered {
        is_v6,
        kind: error[5],
        code: error[6],
        mtu: u32::from_ne_bytes(*error[8..].first_chunk()?),
        from: address(from),
    })
}

/// Parses a `struct sockaddr`: the family, the port, the flow label for IPv6, and the address.
fn address(bytes: &[u8]) -> Option<IpAddr> {
    let family = u16::from_ne_bytes(*bytes.first_chunk()?);
    match c_int::from(family) {
        libc::AF_INET => {
            let octets: [u8; 4] = *bytes.get(4..)?.first_chunk()?;
            Some(Ipv4Addr::from(octets).into())
        }
        libc::AF_INET6 => {
            let octets: [u8; 16] = *bytes.get(8..)?.first_chunk()?;
            Some(Ipv6Addr::from(octets).into())
        }
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::net::UdpSocket;
    use std::os::fd::AsFd as _;

    /// The kernel reports a closed local port with ICMP type 3, code 3 (RFC 792), or ICMPv6 type 1,
    /// code 4 (RFC 4443).
    #[test]
    fn a_closed_port_reports_type_code_and_sender() {
        for (host, kind, code) in [("127.0.0.1", 3, 3), ("::1", 1, 4)] {
            let host: IpAddr = host.parse().unwrap();
            let port = ports::free_address().port();
            let Ok(closed) = UdpSocket::bind((host, port)).and_then(|socket| socket.local_addr())
            else {
                continue;
            };
            let socket = UdpSocket::bind((host, 0)).unwrap();
            keep(socket.as_fd(), host.is_ipv6()).unwrap();
            assert_eq!(next(socket.as_fd()), None);
            socket.connect(closed).unwrap();
            assert!(mtu(socket.as_fd(), host.is_ipv6()).unwrap() >= 1280);
            socket.send(&[0]).unwrap();
            // The error wakes a reader. That clears the socket's error, but the queue keeps the
            // message.
            let waited = socket.recv(&mut [0]);
            assert!(waited.is_err(), "a closed port does not respond");
            let reported = next(socket.as_fd()).expect("the ICMP error is queued");
            let is_v6 = host.is_ipv6();
            let expected = (is_v6, kind, code, Some(host));
            assert_eq!(
                (reported.is_v6, reported.kind, reported.code, reported.from),
                expected
            );
        }
    }

    #[test]
    fn ignores_malformed_control_messages() {
        assert_eq!(read(&[]), None);
        assert_eq!(read(&[0; 64]), None);
        assert_eq!(read(&[255; 64]), None);
        let mut short = 20_usize.to_ne_bytes().to_vec();
        short.extend(libc::IPPROTO_IP.to_ne_bytes());
        short.extend(libc::IP_RECVERR.to_ne_bytes());
        short.extend([0; 4]);
        assert_eq!(read(&short), None);
    }
}
