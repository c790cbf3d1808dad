//! Turns a connection between replicas into two queues of messages.
//!
//! Each message follows its length. An empty message is a keepalive, so that a frozen peer is
//! noticed. Both queues close when the connection fails.

use std::io;
use std::time::Duration;

use bytes::Bytes;
use tokio::io::{
    AsyncRead, AsyncReadExt as _, AsyncWrite, AsyncWriteExt as _, BufReader, BufWriter,
};
use tokio::sync::mpsc;
use tokio::time::timeout;

use super::view::LEASE_TIME;
use crate::identity::tls::Tunnel;

/// Maximum size of a message. The largest are batches of monitors with pinned tool lists.
const MAX_MESSAGE_BYTES: u32 = 64 << 20;
/// Number of messages that wait in each direction before senders have to wait.
const QUEUE_CAPACITY: usize = 64;
const KEEPALIVE_INTERVAL: Duration = Duration::from_secs(2);

/// The queues of outgoing and incoming messages.
pub(crate) type Messages = (mpsc::Sender<Bytes>, mpsc::Receiver<Bytes>);

/// Starts a task that serves `connection` until it fails or the sender is dropped.
pub(crate) fn spawn(connection: Tunnel) -> Messages {
    spawn_with(std::future::ready(Ok(connection)))
}

/// Like [`spawn`], for a connection that is still being opened.
pub(crate) fn spawn_with(
    connection: impl Future<Output = io::Result<Tunnel>> + Send + 'static,
) -> Messages {
    let (outgoing, to_write) = mpsc::channel(QUEUE_CAPACITY);
    let (read, incoming) = mpsc::channel(QUEUE_CAPACITY);
    let serve = async move {
        let (reader, writer) = tokio::io::split(connection.await?);
        tokio::select! {
            result = read_all(BufReader::new(reader), read) => result,
            result = write_all(BufWriter::new(writer), to_write) => result,
        }
    };
    tokio::spawn(async move {
        if let Err(error) = serve.await {
            tracing::debug!(%error, "a connection to another replica ended");
        }
    });
    (outgoing, incoming)
}

/// Reads one message.
pub(super) async fn read(reader: &mut (impl AsyncRead + Unpin)) -> io::Result<Vec<u8>> {
    let length = reader.read_u32().await?;
    if length > MAX_MESSAGE_BYTES {
        return Err(io::Error::other("the message is too large"));
    }
    let mut message = vec![0; length as usize];
    reader.read_exact(&mut message).await?;
    Ok(message)
}

/// Writes one message without flushing it.
pub(super) async fn write(
    writer: &mut (impl AsyncWrite + Unpin),
    message: &[u8],
) -> io::Result<()> {
    let length = u32::try_from(message.len()).map_err(io::Error::other)?;
    writer.write_u32(length).await?;
    writer.write_all(message).await
}

async fn read_all(
    mut reader: impl AsyncRead + Unpin,
    queue: mpsc::Sender<Bytes>,
) -> io::Result<()> {
    loop {
        let message = timeout(LEASE_TIME, read(&mut reader)).await??;
        // Messages that are still being sent must not be cut off, so a dropped receiver is ignored.
        if !message.is_empty() {
            let _ = queue.send(message.into()).await;
        }
    }
}

async fn write_all(
    mut writer: impl AsyncWrite + Unpin,
    mut queue: mpsc::Receiver<Bytes>,
) -> io::Result<()> {
    loop {
        match timeout(KEEPALIVE_INTERVAL, queue.recv()).await {
            Ok(Some(message)) => write(&mut writer, &message).await?,
            Ok(None) => return writer.shutdown().await,
            Err(_) => write(&mut writer, &[]).await?,
        }
        if queue.is_empty() {
            writer.flush().await?;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn delivers_queued_messages_in_order_before_it_closes() {
        let (near, far) = tokio::io::duplex(16);
        let (sender, _) = spawn(Box::new(near));
        let (_replies, mut receiver) = spawn(Box::new(far));
        let sent = [1, 100_000, 3].map(|length| Bytes::from(vec![7; length]));
        for message in &sent {
            sender.send(message.clone()).await.unwrap();
        }
        drop(sender);
        for message in sent {
            assert_eq!(receiver.recv().await, Some(message));
        }
        assert_eq!(receiver.recv().await, None);
    }
}
