//! Records when a request was written and when the first byte of its response arrived.
//!
//! hyper's own events are too coarse. It only reports a complete response head, so a slowly
//! arriving head would count as waiting. It also takes the request body before writing it, so a
//! server that does not read would count as waiting too. The byte stream therefore records both
//! times itself.

use std::io;
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::task::{Context, Poll};
use std::time::{Duration, Instant};

use dial::{Io, TcpStats};
use parking_lot::Mutex;
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::sync::watch;

use crate::meter::Metered;

/// The write and first-byte timestamps of one connection, shared with its exchanges.
#[derive(Debug, Clone)]
pub(crate) struct SocketTimestamps {
    base: Instant,
    /// The time of the first byte, in nanoseconds since `base`. Zero until a byte is read.
    nanos: Arc<AtomicU64>,
    /// When pending writes were last flushed to the kernel.
    written: Arc<watch::Sender<Option<Instant>>>,
}

impl SocketTimestamps {
    pub(crate) fn new(base: Instant) -> Self {
        Self {
            base,
            nanos: Arc::default(),
            written: Arc::new(watch::Sender::new(None)),
        }
    }

    /// Waits for the first flush at or after `taken`. Returns its time, or the time of the first
    /// response byte if that is earlier.
    pub(crate) async fn written(&self, taken: Instant) -> Instant {
        let mut written = self.written.subscribe();
        let later = |at: &Option<Instant>| at.is_some_and(|at| at >= taken);
        let found = written.wait_for(later).await;
        let at = found.ok().and_then(|at| *at).unwrap_or(taken);
        self.first_byte().map_or(at, |first| at.min(first))
    }

    /// Clears the first-byte timestamp before a new request.
    pub(crate) fn reset(&self) {
        self.nanos.store(0, Ordering::Relaxed);
    }

    /// Returns when the first byte arrived, if it has.
    pub(crate) fn first_byte(&self) -> Option<Instant> {
        match self.nanos.load(Ordering::Relaxed) {
            0 => None,
            nanos => Some(self.base + Duration::from_nanos(nanos)),
        }
    }

    fn record(&self) {
        if self.nanos.load(Ordering::Relaxed) == 0 {
            let elapsed = crate::clock::now().saturating_duration_since(self.base);
            let nanos = u64::try_from(elapsed.as_nanos()).unwrap_or(u64::MAX).max(1);
            self.nanos.store(nanos, Ordering::Relaxed);
        }
    }
}

/// The kernel's final TCP statistics for a connection, shared with the code that reports them.
#[derive(Debug, Clone, Default)]
pub(crate) struct TcpInfoHandle(Arc<Mutex<Option<TcpStats>>>);

impl TcpInfoHandle {
    pub(crate) fn read(&self) -> Option<TcpStats> {
        *self.0.lock()
    }

    fn record(&self, io: &Io) {
        if let Some(info) = TcpStats::of(io) {
            *self.0.lock() = Some(info);
        }
    }
}

/// A byte stream that records its timestamps, and its TCP statistics when it is dropped.
#[derive(Debug)]
pub(crate) struct Timestamped {
    pub(crate) io: Metered,
    pub(crate) timestamps: SocketTimestamps,
    pub(crate) stats: TcpInfoHandle,
    /// Whether data has been written since the last flush.
    pub(crate) is_dirty: bool,
    /// Lets the link wait until the stream is dropped.
    pub(crate) _open: watch::Receiver<()>,
}

impl Drop for Timestamped {
    /// Records the statistics even if no response arrived, because retransmissions may explain why.
    fn drop(&mut self) {
        self.stats.record(&self.io.io);
    }
}

impl AsyncRead for Timestamped {
    fn poll_read(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buf: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        let before = buf.filled().len();
        let polled = Pin::new(&mut self.io).poll_read(cx, buf);
        if buf.filled().len() > before {
            self.timestamps.record();
        }
        polled
    }
}

impl AsyncWrite for Timestamped {
    fn poll_write(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        self.is_dirty = true;
        Pin::new(&mut self.io).poll_write(cx, bytes)
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        let polled = Pin::new(&mut self.io).poll_flush(cx);
        if self.is_dirty && matches!(polled, Poll::Ready(Ok(()))) {
            self.is_dirty = false;
            let at = crate::clock::now();
            self.timestamps.written.send_replace(Some(at));
        }
        polled
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.io).poll_shutdown(cx)
    }
}
