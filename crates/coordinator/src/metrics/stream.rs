//! Streams `/metrics` to a scraper.
//!
//! A blocking thread encodes the page and stays a few chunks ahead of the scraper. A task forwards
//! the chunks, and ends the scrape if the scraper is too slow. The HTTP server cannot do that: it
//! does not poll a body while an HTTP/2 client keeps its flow-control window closed.

use std::io::{self, Write};
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use flate2::Compression;
use flate2::write::GzEncoder;
use futures_util::Stream;
use tokio::sync::{Notify, OwnedSemaphorePermit, Semaphore, mpsc};
use tokio::time::{Instant, sleep, timeout};
use tokio_util::sync::CancellationToken;

/// Maximum number of concurrent scrapes. Each uses a thread.
const MAX_SCRAPES: usize = 4;
const CHUNK_BYTES: usize = 32 << 10;
/// Number of chunks that wait in each of the two channels of a scrape.
const QUEUED_CHUNKS: usize = 2;
/// How long a new scrape waits for another one to end.
const ADMISSION_TIMEOUT: Duration = Duration::from_secs(1);

/// Limits on the time that a scrape spends waiting for its scraper.
#[derive(Debug, Clone, Copy)]
struct Timeouts {
    /// The limit for one chunk.
    stall: Duration,
    /// The limit for the whole page.
    total: Duration,
    /// The limit for the whole page when another scrape needs the slot.
    contended: Duration,
}

const TIMEOUTS: Timeouts = Timeouts {
    stall: Duration::from_secs(30),
    total: Duration::from_secs(300),
    contended: Duration::from_secs(2),
};

/// A chunk of the page, or `None` after the last one.
type Chunk = Option<Bytes>;

/// Limits the number of concurrent scrapes.
#[derive(Debug)]
pub(super) struct Slots {
    permits: Arc<Semaphore>,
    /// Notified when a scrape finds no free slot.
    contended: Arc<Notify>,
    timeouts: Timeouts,
}

impl Default for Slots {
    fn default() -> Self {
        Self {
            permits: Arc::new(Semaphore::new(MAX_SCRAPES)),
            contended: Arc::default(),
            timeouts: TIMEOUTS,
        }
    }
}

impl Slots {
    /// Runs `encode` on a blocking thread and returns its output, or `None` if no slot is free. An
    /// incomplete output ends with an error. Cancels `disconnect` if the scraper is too slow.
    pub(super) async fn stream<F>(
        &self,
        is_compressed: bool,
        disconnect: CancellationToken,
        encode: F,
    ) -> Option<impl Stream<Item = io::Result<Bytes>> + use<F>>
    where
        F: FnOnce(&mut dyn Write) -> super::Result + Send + 'static,
    {
        let permit = Arc::new(self.admit().await?);
        let (encoded, chunks) = mpsc::channel(QUEUED_CHUNKS);
        let (forwarded, body) = mpsc::channel(QUEUED_CHUNKS);
        let encoder_permit = Arc::clone(&permit);
        tokio::task::spawn_blocking(move || {
            if let Err(error) = produce(encoded, is_compressed, encode) {
                tracing::debug!(%error, "a scrape ended before the end of the metrics");
            }
            drop(encoder_permit);
        });
        let (contended, timeouts) = (Arc::clone(&self.contended), self.timeouts);
        tokio::spawn(async move {
            if !forward(chunks, forwarded, &contended, timeouts).await {
                disconnect.cancel();
            }
            drop(permit);
        });
        Some(futures_util::stream::try_unfold(body, |mut body| async {
            let chunk = body.recv().await.ok_or(io::ErrorKind::UnexpectedEof)?;
            Ok(chunk.map(|bytes| (bytes, body)))
        }))
    }

    async fn admit(&self) -> Option<OwnedSemaphorePermit> {
        if self.permits.available_permits() == 0 {
            self.contended.notify_waiters();
        }
        let permit = Arc::clone(&self.permits).acquire_owned();
        timeout(ADMISSION_TIMEOUT, permit).await.ok()?.ok()
    }
}

/// Sends the output of `encode` as chunks. Blocks while the channel is full.
fn produce(
    chunks: mpsc::Sender<Chunk>,
    is_compressed: bool,
    encode: impl FnOnce(&mut dyn Write) -> super::Result,
) -> io::Result<()> {
    let mut out = ChunkWriter {
        chunks,
        chunk: Vec::new(),
    };
    if is_compressed {
        let mut gzip = GzEncoder::new(&mut out, Compression::fast());
        encode(&mut gzip).map_err(io::Error::other)?;
        gzip.finish()?;
    } else {
        encode(&mut out).map_err(io::Error::other)?;
    }
    out.flush()?;
    out.send(None)
}

/// Passes chunks on until either side ends. Returns `false` if the scraper was too slow.
async fn forward(
    mut chunks: mpsc::Receiver<Chunk>,
    body: mpsc::Sender<Chunk>,
    contended: &Notify,
    timeouts: Timeouts,
) -> bool {
    let mut waited = Duration::ZERO;
    while let Some(chunk) = chunks.recv().await {
        let began = Instant::now();
        let displaced = async {
            sleep(timeouts.contended.saturating_sub(waited)).await;
            contended.notified().await;
        };
        let limit = timeouts.stall.min(timeouts.total.saturating_sub(waited));
        tokio::select! {
            biased;
            sent = body.send(chunk) => if sent.is_err() { break },
            () = sleep(limit) => return false,
            () = displaced => return false,
        }
        waited += began.elapsed();
    }
    true
}

struct ChunkWriter {
    chunks: mpsc::Sender<Chunk>,
    chunk: Vec<u8>,
}

impl ChunkWriter {
    fn send(&self, chunk: Chunk) -> io::Result<()> {
        let sent = self.chunks.blocking_send(chunk);
        sent.map_err(|_| io::ErrorKind::BrokenPipe.into())
    }
}

impl Write for ChunkWriter {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        if self.chunk.len() == CHUNK_BYTES {
            self.flush()?;
        }
        let room = CHUNK_BYTES - self.chunk.len();
        self.chunk.reserve_exact(room);
        self.chunk.write(&bytes[..bytes.len().min(room)])
    }

    fn flush(&mut self) -> io::Result<()> {
        if self.chunk.is_empty() {
            return Ok(());
        }
        let chunk = std::mem::take(&mut self.chunk);
        self.send(Some(chunk.into()))
    }
}

#[cfg(test)]
mod tests {
    use std::fmt;
    use std::io::Read as _;
    use std::sync::atomic::{AtomicUsize, Ordering};

    use futures_util::TryStreamExt as _;

    use super::*;

    const LIMIT: Duration = Duration::from_secs(50);

    /// Returns an encoder of a page without an end, which counts the bytes that it has written.
    fn endless(
        written: &Arc<AtomicUsize>,
    ) -> impl FnOnce(&mut dyn Write) -> fmt::Result + Send + use<> {
        let written = Arc::clone(written);
        move |out| loop {
            out.write_all(&[b'x'; 1024]).map_err(|_| fmt::Error)?;
            written.fetch_add(1024, Ordering::Relaxed);
        }
    }

    async fn until_idle(slots: &Slots) {
        let all = slots.permits.acquire_many(MAX_SCRAPES.try_into().unwrap());
        drop(timeout(LIMIT, all).await.unwrap().unwrap());
    }

    #[tokio::test]
    async fn streams_the_whole_page_with_and_without_gzip() {
        let page: String = (0..100_000).map(|n| n.to_string() + "\n").collect();
        for is_compressed in [false, true] {
            let text = page.clone();
            let encode =
                move |out: &mut dyn Write| out.write_all(text.as_bytes()).map_err(|_| fmt::Error);
            let slots = Slots::default();
            let body = slots.stream(is_compressed, CancellationToken::new(), encode);
            let chunks: Vec<Bytes> = body.await.unwrap().try_collect().await.unwrap();
            assert!(chunks.len() > 1 && chunks.iter().all(|chunk| chunk.len() <= CHUNK_BYTES));
            let mut body = chunks.concat();
            if is_compressed {
                let gzip = std::mem::take(&mut body);
                let mut decoder = flate2::read::GzDecoder::new(&gzip[..]);
                decoder.read_to_end(&mut body).unwrap();
            }
            assert!(body == page.as_bytes());
        }
    }

    /// Protobuf has no end marker, so a truncated page would otherwise pass as complete.
    #[tokio::test]
    async fn an_incomplete_page_ends_with_an_error() {
        let slots = Slots::default();
        let body = slots.stream(true, CancellationToken::new(), |_| Err(fmt::Error));
        let chunks: io::Result<Vec<Bytes>> = body.await.unwrap().try_collect().await;
        assert!(chunks.is_err());
    }

    #[tokio::test]
    async fn a_vanished_scraper_releases_its_slot() {
        let slots = Slots::default();
        let body = slots.stream(false, CancellationToken::new(), endless(&Arc::default()));
        drop(body.await.unwrap());
        until_idle(&slots).await;
    }

    #[tokio::test]
    async fn a_stalled_scraper_is_disconnected_and_little_is_buffered_for_it() {
        let mut slots = Slots::default();
        slots.timeouts.stall = Duration::from_millis(100);
        let (written, disconnect) = (Arc::default(), CancellationToken::new());
        let body = slots.stream(false, disconnect.clone(), endless(&written));
        let _unread = body.await.unwrap();
        until_idle(&slots).await;
        assert!(disconnect.is_cancelled());
        assert!(written.load(Ordering::Relaxed) <= (2 * QUEUED_CHUNKS + 3) * CHUNK_BYTES);
    }

    #[tokio::test]
    async fn slow_scrapers_give_way_to_a_new_one() {
        let mut slots = Slots::default();
        slots.timeouts.stall = TIMEOUTS.total;
        slots.timeouts.contended = Duration::ZERO;
        let disconnect = CancellationToken::new();
        let start = || slots.stream(false, disconnect.clone(), endless(&Arc::default()));
        let mut unread = Vec::new();
        let admit_one_more = async {
            while unread.len() <= MAX_SCRAPES {
                unread.extend(start().await);
            }
        };
        timeout(LIMIT, admit_one_more).await.unwrap();
        assert!(disconnect.is_cancelled());
    }
}
