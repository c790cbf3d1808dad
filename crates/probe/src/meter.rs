//! Counts and limits the bytes that one probe reads.
//!
//! The state machine limits individual responses. This limit applies to the whole probe, below
//! HTTP, so it stops any flood of frames, headers or pages. Probes in the same process also share a
//! budget, because each may hold everything that it has read in memory until it ends. The output of
//! decompression counts towards both.

use std::io;
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::task::{Context, Poll};

use dial::{ByteShare, Io, Renegotiation};
use model::Reason;
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};

use crate::fault::Fault;

/// Bytes that a probe may read before it draws on the shared budget. Most probes read less.
const UNRESERVED_BYTES: u64 = 128 << 10;
/// Bytes reserved from the shared budget at a time.
const RESERVATION_BYTES: u64 = 64 << 10;

/// The read counter and limit shared by all connections of one probe.
#[derive(Debug, Clone)]
pub(crate) struct Meter(Arc<Counters>);

#[derive(Debug)]
struct Counters {
    read: AtomicU64,
    decoded: AtomicU64,
    /// The part of `read` and `decoded` that belongs to oversized results, which are not held.
    discarded: AtomicU64,
    limit: AtomicU64,
    /// This probe's reservation in the shared budget, if there is such a budget.
    share: Option<ByteShare>,
    /// The total that the probe may read before it has to reserve more.
    reserved: AtomicU64,
    /// Whether the last reservation failed.
    is_budget_exhausted: AtomicBool,
}

impl Meter {
    /// Creates a meter that allows `limit` bytes. Bytes beyond [`UNRESERVED_BYTES`] must be
    /// reserved from `share`.
    pub(crate) fn new(limit: u64, share: Option<ByteShare>) -> Self {
        Self(Arc::new(Counters {
            read: AtomicU64::new(0),
            decoded: AtomicU64::new(0),
            discarded: AtomicU64::new(0),
            limit: AtomicU64::new(limit),
            share,
            reserved: AtomicU64::new(UNRESERVED_BYTES),
            is_budget_exhausted: AtomicBool::new(false),
        }))
    }

    /// Returns the number of bytes read so far.
    pub(crate) fn read(&self) -> u64 {
        self.0.read.load(Ordering::Relaxed)
    }

    /// Returns the number of bytes that count towards the limits.
    fn used(&self) -> u64 {
        let counted = self.read() + self.0.decoded.load(Ordering::Relaxed);
        counted.saturating_sub(self.0.discarded.load(Ordering::Relaxed))
    }

    /// Stops counting bytes that the state machine has discarded.
    pub(crate) fn release(&self, bytes: usize) {
        self.0.discarded.fetch_add(bytes as u64, Ordering::Relaxed);
    }

    /// Counts bytes that decompression produced. Returns `false` if they exceed a limit.
    pub(crate) fn take_decoded(&self, bytes: usize) -> bool {
        self.0.decoded.fetch_add(bytes as u64, Ordering::Relaxed);
        !self.is_limit_reached() && self.reserve()
    }

    /// Returns the fault for a probe that has reached its own limit.
    pub(crate) fn limit_fault(&self) -> Fault {
        Fault {
            reason: Reason::HttpBodyTooLarge,
            detail: format!(
                "the probe reached its total read limit after {} bytes",
                self.used()
            ),
        }
    }

    /// Counts bytes received over QUIC, which cannot be wrapped in [`Metered`]. Returns `false` if
    /// no more may be read.
    #[cfg(feature = "http3")]
    pub(crate) fn take(&self, bytes: usize) -> bool {
        self.0.read.fetch_add(bytes as u64, Ordering::Relaxed);
        !self.is_limit_reached() && self.reserve()
    }

    /// Reserves more of the shared budget if necessary. Returns `false` if it is exhausted.
    fn reserve(&self) -> bool {
        let Counters {
            share: Some(share),
            reserved,
            is_budget_exhausted,
            ..
        } = &*self.0
        else {
            return true;
        };
        while self.used() >= reserved.load(Ordering::Relaxed) {
            let has_more = share.take(RESERVATION_BYTES);
            is_budget_exhausted.store(!has_more, Ordering::Relaxed);
            if !has_more {
                return false;
            }
            reserved.fetch_add(RESERVATION_BYTES, Ordering::Relaxed);
        }
        true
    }

    /// Returns `true` if the shared budget had too little left for this probe.
    pub(crate) fn is_budget_exhausted(&self) -> bool {
        self.0.is_budget_exhausted.load(Ordering::Relaxed)
    }

    /// Returns `true` if the probe has reached its own limit.
    pub(crate) fn is_limit_reached(&self) -> bool {
        self.used() >= self.0.limit.load(Ordering::Relaxed)
    }

    /// Ensures that at least `more` further bytes can be read, regardless of the shared budget.
    pub(crate) fn grant(&self, more: u64) {
        let limit = self.used().saturating_add(more);
        self.0.limit.fetch_max(limit, Ordering::Relaxed);
        self.0.reserved.fetch_max(limit, Ordering::Relaxed);
    }
}

/// A byte stream whose reads are counted and limited by a [`Meter`].
#[derive(Debug)]
pub(crate) struct Metered {
    pub(crate) io: Io,
    pub(crate) meter: Meter,
    pub(crate) renegotiation: Renegotiation,
}

impl AsyncRead for Metered {
    fn poll_read(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buf: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        if self.meter.is_limit_reached() || !self.meter.reserve() {
            let error = io::Error::other("the probe reached its read limit");
            return Poll::Ready(Err(error));
        }
        let before = buf.filled().len();
        let this = &mut *self;
        let polled = this.renegotiation.poll_read(&mut this.io, cx, buf);
        let read = buf.filled().len() - before;
        self.meter.0.read.fetch_add(read as u64, Ordering::Relaxed);
        polled
    }
}

impl AsyncWrite for Metered {
    fn poll_write(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.io).poll_write(cx, bytes)
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.io).poll_flush(cx)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.io).poll_shutdown(cx)
    }
}
