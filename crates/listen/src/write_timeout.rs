//! A write timeout for connections whose peer stops reading.

use std::future::Future as _;
use std::io::{self, ErrorKind, IoSlice};
use std::pin::Pin;
use std::task::{Context, Poll, ready};
use std::time::Duration;

use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::time::{Instant, Sleep};

/// Wraps a connection so that writes fail with [`ErrorKind::TimedOut`] if the peer stops reading.
///
/// Once a write blocks, the peer must accept [`Self::LEAST`] bytes, or the whole write, within the
/// timeout. Reads are not limited here.
#[derive(Debug)]
pub struct WriteTimeout<T> {
    io: T,
    timeout: Duration,
    /// When the blocked write times out. `None` while no write is blocked.
    deadline: Option<Pin<Box<Sleep>>>,
    /// Bytes written since the write blocked.
    progress: usize,
}

impl<T> WriteTimeout<T> {
    /// Minimum number of bytes that count as progress. Otherwise a peer could hold a connection
    /// open forever by reading single bytes.
    pub(crate) const LEAST: usize = 4096;

    /// Wraps `io` with the given write timeout.
    pub const fn new(io: T, timeout: Duration) -> Self {
        Self {
            io,
            timeout,
            deadline: None,
            progress: 0,
        }
    }

    /// Updates the deadline after an attempt to write `requested` bytes.
    fn track_write(
        &mut self,
        cx: &mut Context<'_>,
        requested: usize,
        result: Poll<io::Result<usize>>,
    ) -> Poll<io::Result<usize>> {
        match result {
            Poll::Ready(Ok(count)) => {
                self.progress = self.progress.saturating_add(count);
                if count >= requested || self.progress >= Self::LEAST {
                    self.deadline = None;
                }
                Poll::Ready(Ok(count))
            }
            Poll::Ready(Err(error)) => Poll::Ready(Err(error)),
            Poll::Pending => {
                ready!(self.poll_deadline(cx));
                Poll::Ready(Err(ErrorKind::TimedOut.into()))
            }
        }
    }

    /// Starts the deadline if necessary, and returns `Ready` once it has passed.
    fn poll_deadline(&mut self, cx: &mut Context<'_>) -> Poll<()> {
        if self.deadline.is_none() {
            self.progress = 0;
        }
        let timeout = self.timeout;
        let new_deadline = || Box::pin(tokio::time::sleep_until(Instant::now() + timeout));
        self.deadline
            .get_or_insert_with(new_deadline)
            .as_mut()
            .poll(cx)
    }
}

impl<T: AsyncRead + Unpin> AsyncRead for WriteTimeout<T> {
    fn poll_read(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buf: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        Pin::new(&mut self.io).poll_read(cx, buf)
    }
}

impl<T: AsyncWrite + Unpin> AsyncWrite for WriteTimeout<T> {
    fn poll_write(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buf: &[u8],
    ) -> Poll<io::Result<usize>> {
        let result = Pin::new(&mut self.io).poll_write(cx, buf);
        self.track_write(cx, buf.len(), result)
    }

    // Flushing or shutting down a socket does not wait for the peer, so neither needs a timeout.
    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.io).poll_flush(cx)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.io).poll_shutdown(cx)
    }

    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        bufs: &[IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        let requested = bufs.iter().map(|buf| buf.len()).sum();
        let result = Pin::new(&mut self.io).poll_write_vectored(cx, bufs);
        self.track_write(cx, requested, result)
    }

    fn is_write_vectored(&self) -> bool {
        self.io.is_write_vectored()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};

    /// Long enough that a reading peer never times out, even on a busy machine.
    const LONG_TIMEOUT: Duration = Duration::from_secs(600);

    #[tokio::test]
    async fn times_out_if_the_peer_does_not_read() {
        let (ours, _theirs) = tokio::io::duplex(1000);
        let mut writer = WriteTimeout::new(ours, Duration::from_millis(20));
        writer.write_all(&[0; 1000]).await.unwrap();
        let error = writer.write_all(&[0; 1]).await.unwrap_err();
        assert_eq!(error.kind(), ErrorKind::TimedOut);
    }

    /// Reading an occasional byte does not reset the deadline.
    #[tokio::test]
    async fn times_out_if_the_peer_reads_single_bytes() {
        let (ours, mut theirs) = tokio::io::duplex(1000);
        let mut writer = WriteTimeout::new(ours, Duration::from_millis(20));
        let reading = async {
            let mut read = 0;
            while theirs.read_u8().await.is_ok() {
                read += 1;
                tokio::task::yield_now().await;
                tokio::time::sleep(Duration::from_millis(1)).await;
            }
            read
        };
        let writing = async {
            let error = writer.write_all(&[0; 64 << 10]).await.unwrap_err();
            drop(writer);
            error.kind()
        };
        let (kind, read) = tokio::join!(writing, reading);
        assert_eq!(kind, ErrorKind::TimedOut);
        assert!(read < 64 << 10, "{read}");
    }

    #[tokio::test]
    async fn reading_peer_receives_everything() {
        let (ours, mut theirs) = tokio::io::duplex(100);
        let mut writer = WriteTimeout::new(ours, LONG_TIMEOUT);
        let sent: Vec<u8> = (0..=255).cycle().take(100_000).collect();
        let writing = async {
            writer.write_all(&sent).await.unwrap();
            writer.shutdown().await.unwrap();
        };
        let mut received = Vec::new();
        let reading = theirs.read_to_end(&mut received);
        let (read, ()) = tokio::join!(reading, writing);
        assert_eq!(read.unwrap(), sent.len());
        assert!(received == sent && writer.deadline.is_none());
    }
}
