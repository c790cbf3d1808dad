//! The task that writes queued evidence, in one fenced transaction per flush interval.

use std::collections::HashMap;
use std::sync::Arc;
use std::time::Duration;

use store::{Position, StoreError};
use tokio::sync::watch;
use tokio::time::{Instant, sleep, timeout_at};

use crate::applied::{self, Block, Lanes};
use crate::chunks::{self, Chunks};
use crate::codec::Compressor;
use crate::database::Fence;
use crate::partitions::EVIDENCE;
use crate::postgres_store::Shared;
use crate::queue::Pending;

const RETRY_DELAY: Duration = Duration::from_millis(250);
/// How often a flush that keeps failing is logged.
const LOG_INTERVAL: Duration = Duration::from_secs(60);
/// How long the block of a spool stays in memory after its last batch. A later batch starts a new
/// block.
const BLOCK_IDLE_TIMEOUT: Duration = Duration::from_secs(3600);

/// The lanes of a spool that this writer has written.
struct OpenBlock {
    id: (u16, Position),
    lanes: Lanes,
    written_at: Instant,
}

/// The rows of one transaction. Every retry sends the same rows.
struct Flush {
    fences: Vec<Fence>,
    chunks: Chunks,
    blocks: Vec<Block>,
}

/// Writes until a flush is fenced or fails for good. Returning closes the `durable` channel.
pub(crate) async fn run(shared: Arc<Shared>, durable: watch::Sender<Position>) {
    let queue = &shared.queue;
    let mut open_blocks = HashMap::new();
    let mut due = Instant::now();
    loop {
        queue.work.notified().await;
        // Reaching the deadline is the usual case.
        let _ = timeout_at(due, queue.urgent.notified()).await;
        let (pending, last) = queue.take();
        if !pending.fences.is_empty() {
            due = Instant::now() + shared.options.flush_interval;
            let flush = prepare(pending, &mut open_blocks).await;
            if let Err(error) = write_until_done(&shared, &flush).await {
                tracing::error!(%error, "stopped writing probe results; the queued ones are not acknowledged, so agents send them again");
                return queue.close(error);
            }
        }
        durable.send_if_modified(|durable| std::mem::replace(durable, last) != last);
    }
}

async fn prepare(pending: Pending, open_blocks: &mut HashMap<(String, u64), OpenBlock>) -> Flush {
    let (now, mut compressor) = (Instant::now(), Compressor::new());
    open_blocks.retain(|_, block| now - block.written_at < BLOCK_IDLE_TIMEOUT);
    let mut blocks = Vec::new();
    for (spool, lanes) in pending.applied {
        let first = lanes
            .first_key_value()
            .map(|(lane, (position, _))| (*lane, *position));
        let block = open_blocks
            .entry(spool.clone())
            .or_insert_with(|| OpenBlock {
                id: first.unwrap_or_default(),
                lanes: Lanes::new(),
                written_at: now,
            });
        block.written_at = now;
        block.lanes.extend(lanes);
        blocks.push(Block::new(spool, block.id, &block.lanes, &mut compressor));
    }
    let mut chunks: Chunks = pending.chunks.into_iter().collect();
    for (_, chunk) in &mut chunks {
        chunk.compress(&mut compressor);
        tokio::task::consume_budget().await;
    }
    Flush {
        fences: pending.fences.into_iter().collect(),
        chunks,
        blocks,
    }
}

/// Retries while the database is unavailable. An attempt whose result is unknown may have been
/// committed, which is harmless because the statements are idempotent.
async fn write_until_done(shared: &Shared, flush: &Flush) -> Result<(), StoreError> {
    let mut logged_at: Option<Instant> = None;
    loop {
        match write(shared, flush).await {
            Err(error) if error.is_retryable() => {
                if logged_at.is_none_or(|at| at.elapsed() >= LOG_INTERVAL) {
                    logged_at = Some(Instant::now());
                    tracing::error!(%error, "cannot write probe results to the store; they are not acknowledged, so agents keep them");
                }
                shared.partitions.clear();
                sleep(RETRY_DELAY).await;
            }
            Ok(()) if logged_at.is_some() => {
                tracing::info!("the store is accepting probe results again");
                return Ok(());
            }
            result => return result,
        }
    }
}

async fn write(shared: &Shared, flush: &Flush) -> Result<(), StoreError> {
    let database = &shared.database;
    for ((hour, _), _) in &flush.chunks {
        shared
            .partitions
            .ensure(database, EVIDENCE, u64::from(*hour))
            .await?;
    }
    let statements = vec![
        chunks::insert(&flush.chunks),
        applied::upsert(&flush.blocks),
    ];
    database.write(flush.fences.clone(), statements).await?;
    Ok(())
}
