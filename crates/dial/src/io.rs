//! The byte stream of a connection, with or without TLS.

use std::io;
use std::os::fd::AsFd as _;
use std::pin::Pin;
use std::task::{Context, Poll};

use rustls::HandshakeKind;
use socket2::SockRef;
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::net::TcpStream;
use tokio_rustls::client::TlsStream;

use crate::tcp_info::TcpInfo;

/// The byte stream of a connection.
#[derive(Debug)]
pub enum Io {
    /// A plain TCP stream.
    Plain(TcpStream),
    /// A TLS stream.
    Tls(Box<TlsStream<TcpStream>>),
}

/// The kernel's statistics of a connection, including those that [`TcpInfo`] cannot hold.
#[derive(Debug, Clone, Copy)]
#[non_exhaustive]
pub struct TcpStats {
    /// The round-trip times and retransmissions.
    pub info: TcpInfo,
    /// The number of packets that arrived after a gap. `None` before Linux 5.4.
    pub out_of_order: Option<u32>,
    /// The number of retransmissions that a delayed acknowledgement explains, so that nothing was lost.
    pub needless_retransmits: u32,
}

impl TcpStats {
    /// Returns the current statistics of a connection, if they are available.
    #[must_use]
    pub fn of(io: &Io) -> Option<Self> {
        match io {
            Io::Plain(stream) => crate::os::tcp_stats(stream.as_fd()),
            Io::Tls(stream) => crate::os::tcp_stats(stream.get_ref().0.as_fd()),
        }
    }
}

impl Io {
    /// Returns the kernel's current statistics for the connection.
    #[must_use]
    pub fn tcp_info(&self) -> Option<TcpInfo> {
        TcpStats::of(self).map(|stats| stats.info)
    }

    pub(crate) fn is_resumed(&self) -> bool {
        match self {
            Self::Plain(_) => false,
            Self::Tls(stream) => {
                stream.get_ref().1.handshake_kind() == Some(HandshakeKind::Resumed)
            }
        }
    }
}

impl AsyncRead for Io {
    fn poll_read(
        self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buf: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        match self.get_mut() {
            Self::Plain(stream) => Pin::new(stream).poll_read(cx, buf),
            Self::Tls(stream) => Pin::new(stream).poll_read(cx, buf),
        }
    }
}

impl AsyncWrite for Io {
    fn poll_write(
        self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        match self.get_mut() {
            Self::Plain(stream) => Pin::new(stream).poll_write(cx, bytes),
            Self::Tls(stream) => {
                let polled = Pin::new(&mut *stream).poll_write(cx, bytes);
                polled.map_err(|error| read_final_alert(stream, error))
            }
        }
    }

    fn poll_flush(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        match self.get_mut() {
            Self::Plain(stream) => Pin::new(stream).poll_flush(cx),
            Self::Tls(stream) => {
                let polled = Pin::new(&mut *stream).poll_flush(cx);
                polled.map_err(|error| read_final_alert(stream, error))
            }
        }
    }

    fn poll_shutdown(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        match self.get_mut() {
            Self::Plain(stream) => Pin::new(stream).poll_shutdown(cx),
            Self::Tls(stream) => Pin::new(stream).poll_shutdown(cx),
        }
    }
}

/// The maximum number of reads after a failed write. Tickets arrive first, and an alert soon after.
const MAX_FINAL_READS: usize = 8;

/// Processes the TLS records that the server sent before a write failed, which would otherwise be
/// lost. Session tickets show that it accepted the client, and an alert (RFC 8446 §6.2) explains
/// why it did not. Returns the alert if there is one, and `error` otherwise.
fn read_final_alert(stream: &mut TlsStream<TcpStream>, error: io::Error) -> io::Error {
    let (socket, session) = stream.get_mut();
    // Read from the socket directly, because Tokio may not have noticed that it is readable.
    let socket = SockRef::from(&*socket);
    for _ in 0..MAX_FINAL_READS {
        if !matches!(session.read_tls(&mut &*socket), Ok(1..)) {
            break;
        }
        if let Err(alert) = session.process_new_packets() {
            return io::Error::new(io::ErrorKind::InvalidData, alert);
        }
    }
    error
}
