//! The handler that streams a backup of the store.
//!
//! The client stores the backup, so the coordinator needs neither write access elsewhere nor
//! credentials for a bucket.

use std::io::{self, BufWriter, Write};
use std::sync::Arc;
use std::time::Duration;

use axum::body::Body;
use axum::extract::State;
use axum::response::{IntoResponse as _, Response};
use bytes::Bytes;
use futures_util::{StreamExt as _, future, stream};
use http::{StatusCode, header};
use store::{Snapshot, Store as _};
use tokio::runtime::Handle;
use tokio::sync::mpsc;
use tokio_stream::wrappers::ReceiverStream;

use super::Shared;
use super::problem::Problem;

/// Media type of a backup.
pub(super) const TAR: &str = "application/x-tar";
/// Size of the write buffer, and therefore of a typical chunk of the response body.
const CHUNK_BYTES: usize = 256 << 10;
/// Number of chunks that may wait for the network. When the queue is full, disk reads pause.
const QUEUED_CHUNKS: usize = 4;
/// The backup is aborted if the client reads nothing for this long, because its snapshot takes up
/// more and more disk space and blocks other backups. A client that uploads to a bucket pauses
/// after each file, for up to three attempts of ten minutes.
const STALL_TIMEOUT: Duration = Duration::from_secs(40 * 60);

pub(super) async fn create(State(state): Shared) -> Result<Response, Problem> {
    if state.options.is_replica {
        let detail = "this coordinator stores its data in PostgreSQL; back up the database with \
                      `pg_dump --schema=parallax`, and keep a copy of the secrets key file, without \
                      which the dump cannot be used";
        return Err(Problem::new(
            StatusCode::CONFLICT,
            "external-database",
            detail,
        ));
    }
    let permit = Arc::clone(&state.backups)
        .try_acquire_owned()
        .map_err(|_| {
            let detail = "another backup is in progress; try again when it has finished";
            Problem::new(StatusCode::CONFLICT, "backup-running", detail)
        })?;
    let snapshot = state.store.snapshot().await?.ok_or_else(|| {
        let detail = "this coordinator stores its data only in memory; there is nothing to back up";
        Problem::new(StatusCode::CONFLICT, "in-memory", detail)
    })?;
    let (chunks, receiver) = mpsc::channel(QUEUED_CHUNKS);
    let writer = ChunkWriter {
        chunks,
        timeout: STALL_TIMEOUT,
        runtime: Handle::current(),
    };
    // The task ends when the archive has been sent or the client stops reading.
    let task = tokio::task::spawn_blocking(move || {
        let result = write_archive(&snapshot, writer);
        if let Err(error) = &result {
            tracing::warn!(%error, "a backup was aborted before it was complete");
        }
        drop((snapshot, permit));

        if result.is_ok()
            && let Err(error) = Handle::current().block_on(state.upkeep.record_backup(&state.store))
        {
            tracing::warn!(%error, "cannot store the time of a backup");
        }
        result
    });
    // An error aborts the response, so that the client cannot mistake it for a complete backup.
    let failure = async {
        let result = task.await.map_err(io::Error::other);
        result.and_then(|result| result).err().map(Err)
    };
    let failure = stream::once(failure).filter_map(future::ready);
    let chunks = ReceiverStream::new(receiver).map(Ok);
    let body = Body::from_stream(chunks.chain(failure));
    Ok(([(header::CONTENT_TYPE, TAR)], body).into_response())
}

fn write_archive(snapshot: &Snapshot, writer: ChunkWriter) -> io::Result<()> {
    let about = backup::About {
        release: env!("CARGO_PKG_VERSION").to_owned(),
        made_at: telemetry::clock::wall().to_string(),
        key_id: snapshot.key_id().to_owned(),
    };
    let mut out = BufWriter::with_capacity(CHUNK_BYTES, writer);
    let seal = |text: &[u8]| snapshot.seal(text).map_err(io::Error::other);
    backup::pack(snapshot.folder(), about, seal, &mut out)
}

/// A blocking writer that sends its data to the response body.
struct ChunkWriter {
    chunks: mpsc::Sender<Bytes>,
    timeout: Duration,
    runtime: Handle,
}

impl Write for ChunkWriter {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        let chunk = Bytes::copy_from_slice(bytes);
        let sending = self.chunks.send_timeout(chunk, self.timeout);
        let sent = self.runtime.block_on(sending);
        sent.map_err(|_| io::Error::other("the client stopped reading the backup"))?;
        Ok(bytes.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn aborts_when_the_client_stops_reading() {
        let (chunks, _unread) = mpsc::channel(QUEUED_CHUNKS);
        let mut writer = ChunkWriter {
            chunks,
            timeout: Duration::from_millis(1),
            runtime: Handle::current(),
        };
        let sending = move || io::copy(&mut io::repeat(0), &mut writer);
        let sent = tokio::task::spawn_blocking(sending).await.unwrap();
        assert!(sent.unwrap_err().to_string().contains("stopped reading"));
    }
}
