//! Limits on API connections: the number per source address, and the time to start a request.

use std::collections::BTreeMap;
use std::future::Future as _;
use std::io::{self, ErrorKind};
use std::net::IpAddr;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};
use std::time::Duration;

use parking_lot::Mutex;
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::time::Sleep;
use tokio_util::sync::CancellationToken;

use crate::access::waiting::MAX_WAITING;

/// Maximum number of connections from one source. It takes 64 sources to fill a listener.
pub(super) const MAX_PER_SOURCE: usize = 256;
/// Maximum number of connections in [`Pool::Readers`]. It leaves room for the reserve of waiting
/// requests, and to refuse further readers.
const MAX_READER_CONNECTIONS: usize = 2 * MAX_WAITING;

/// The HTTP/2 connection preface (RFC 9113 §3.4). None of hyper's timeouts apply until it has
/// distinguished this from an HTTP/1.1 request.
const PREFACE: &[u8] = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n";

/// The remote end of a connection: a client or a reverse proxy.
#[derive(Debug, Clone)]
pub(super) struct Peer {
    pub(super) address: IpAddr,
    /// The status page's domain, if the client chose it as the TLS name on the shared port.
    pub(super) public_name: Option<String>,
    /// Closes the connection when cancelled.
    pub(super) close: CancellationToken,
}

/// The limit towards which a connection counts.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Pool {
    Source(IpAddr),
    /// The connections that read the feed of changes. They stay open for long, and would otherwise
    /// use up the connections that other clients at their address need.
    Readers,
}

/// The number of open connections in each pool.
#[derive(Debug, Clone, Default)]
pub(super) struct Connections(Arc<Mutex<BTreeMap<Pool, usize>>>);

/// Counts one connection towards a limit until it is dropped.
#[derive(Debug)]
pub(super) struct ConnectionPermit {
    connections: Connections,
    source: IpAddr,
    pool: Mutex<Pool>,
}

impl Connections {
    /// Returns a permit for one more connection, or `None` if `source` is at [`MAX_PER_SOURCE`].
    pub(super) fn admit(&self, source: IpAddr) -> Option<ConnectionPermit> {
        let pool = Pool::Source(source);
        self.try_add(pool, MAX_PER_SOURCE)
            .then(|| ConnectionPermit {
                connections: self.clone(),
                source,
                pool: Mutex::new(pool),
            })
    }

    fn try_add(&self, pool: Pool, limit: usize) -> bool {
        let mut open = self.0.lock();
        let count = open.entry(pool).or_default();
        let has_room = *count < limit;
        *count += usize::from(has_room);
        has_room
    }

    fn remove(&self, pool: Pool) {
        let mut open = self.0.lock();
        if let Some(count) = open.get_mut(&pool) {
            *count -= 1;
            if *count == 0 {
                open.remove(&pool);
            }
        }
    }
}

impl ConnectionPermit {
    /// Counts the connection among those of readers, unless there are too many.
    pub(super) fn count_as_reader(&self) {
        self.move_to(Pool::Readers, MAX_READER_CONNECTIONS);
    }

    /// Counts the connection towards its source again, even if that exceeds the source's limit.
    pub(super) fn count_towards_source(&self) {
        self.move_to(Pool::Source(self.source), usize::MAX);
    }

    fn move_to(&self, target: Pool, limit: usize) {
        let mut pool = self.pool.lock();
        if *pool != target && self.connections.try_add(target, limit) {
            self.connections
                .remove(std::mem::replace(&mut pool, target));
        }
    }
}

impl Drop for ConnectionPermit {
    fn drop(&mut self) {
        self.connections.remove(*self.pool.get_mut());
    }
}

/// A connection whose reads fail with [`ErrorKind::TimedOut`] unless the peer sends enough data in
/// time to reveal its HTTP version. After that, hyper's timeouts apply.
#[derive(Debug)]
pub(super) struct PrefaceTimeout<T> {
    io: T,
    /// `None` once the HTTP version is known.
    deadline: Option<Pin<Box<Sleep>>>,
    /// The part of the HTTP/2 preface that has not been received yet.
    remaining: &'static [u8],
}

impl<T> PrefaceTimeout<T> {
    /// Wraps `io` and starts the timer.
    pub(super) fn new(io: T, timeout: Duration) -> Self {
        Self {
            io,
            deadline: Some(Box::pin(tokio::time::sleep(timeout))),
            remaining: PREFACE,
        }
    }

    /// Processes received bytes. An empty slice means the end of the stream.
    fn received(&mut self, bytes: &[u8]) {
        match self.remaining.strip_prefix(bytes) {
            Some(remaining) if !remaining.is_empty() && !bytes.is_empty() => {
                self.remaining = remaining;
            }
            Some(_) | None => self.deadline = None,
        }
    }
}

impl<T: AsyncRead + Unpin> AsyncRead for PrefaceTimeout<T> {
    fn poll_read(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buf: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        let before = buf.filled().len();
        let read = Pin::new(&mut self.io).poll_read(cx, buf);
        if read.is_ready() {
            if self.deadline.is_some() {
                self.received(&buf.filled()[before..]);
            }
            return read;
        }
        match self
            .deadline
            .as_mut()
            .map(|deadline| deadline.as_mut().poll(cx))
        {
            Some(Poll::Ready(())) => Poll::Ready(Err(ErrorKind::TimedOut.into())),
            Some(Poll::Pending) | None => Poll::Pending,
        }
    }
}

impl<T: AsyncWrite + Unpin> AsyncWrite for PrefaceTimeout<T> {
    fn poll_write(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buf: &[u8],
    ) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.io).poll_write(cx, buf)
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.io).poll_flush(cx)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.io).poll_shutdown(cx)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};

    /// Covers a peer that sends nothing and a peer that stops within the HTTP/2 preface.
    #[tokio::test]
    async fn times_out_before_the_http_version_is_known() {
        for sent in [&b""[..], b"P", b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r"] {
            let (server, mut client) = tokio::io::duplex(100);
            client.write_all(sent).await.unwrap();
            let mut connection = PrefaceTimeout::new(server, Duration::from_millis(20));
            let mut received = Vec::new();
            let error = connection.read_to_end(&mut received).await.unwrap_err();
            assert_eq!((error.kind(), &received[..]), (ErrorKind::TimedOut, sent));
        }
    }

    #[tokio::test]
    async fn timer_stops_once_the_http_version_is_known() {
        for sent in [&b"G"[..], b"PRI * HTTP/1.1\r\n", PREFACE] {
            let (server, mut client) = tokio::io::duplex(100);
            let mut connection = PrefaceTimeout::new(server, Duration::from_millis(20));
            let mut received = vec![0; sent.len()];
            for (byte, read) in sent.iter().zip(&mut received) {
                client.write_all(&[*byte]).await.unwrap();
                *read = connection.read_u8().await.unwrap();
            }
            assert_eq!(received, sent);
            assert!(connection.deadline.is_none());
        }
    }

    #[test]
    fn limits_connections_per_source() {
        let connections = Connections::default();
        let [one, other] = ["192.0.2.1", "192.0.2.2"].map(|text| text.parse().unwrap());
        let mut permits: Vec<ConnectionPermit> = (0..MAX_PER_SOURCE)
            .filter_map(|_| connections.admit(one))
            .collect();
        assert_eq!(permits.len(), MAX_PER_SOURCE);
        assert!(connections.admit(one).is_none());
        assert!(connections.admit(other).is_some());
        permits.pop();
        assert!(connections.admit(one).is_some());
        permits.clear();
        assert!(
            connections.0.lock().is_empty(),
            "all entries must be removed"
        );
    }

    #[test]
    fn readers_leave_their_source_its_connections() {
        let connections = Connections::default();
        let source = IpAddr::from([192, 0, 2, 1]);
        let reader = || {
            let permit = connections.admit(source)?;
            permit.count_as_reader();
            Some(permit)
        };

        let mut permits = Vec::from_iter(std::iter::from_fn(reader));
        assert_eq!(permits.len(), MAX_READER_CONNECTIONS + MAX_PER_SOURCE);

        permits.pop();
        assert!(connections.admit(source).is_some());
        permits[0].count_towards_source();
        assert!(connections.admit(source).is_none());

        drop(permits);
        assert!(connections.0.lock().is_empty());
    }
}
