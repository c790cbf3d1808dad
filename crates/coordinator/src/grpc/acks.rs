//! Sends acknowledgements from a separate task, so that the stream can keep reading heartbeats and
//! evidence while the acknowledgements wait for the store.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use rpc::internal::v1;
use rpc::limits;
use store::Position;
use tokio::sync::{mpsc, watch};
use tonic::Status;

use crate::ingest::ledger::wait_for_stall_state;

/// Maximum number of unacknowledged records: the agent's flow-control credit, plus the frame that
/// uses it up.
const MAX_IN_FLIGHT: usize = limits::CREDIT_RECORDS as usize + 2 * limits::FRAME_RECORDS;

/// Fails if `in_flight` unacknowledged records exceed the agent's credit.
pub(super) fn check_credit(in_flight: usize) -> Result<(), Status> {
    if in_flight > MAX_IN_FLIGHT {
        return Err(Status::resource_exhausted(
            "credit_records: the agent has more unacknowledged records than the coordinator allows",
        ));
    }
    Ok(())
}

/// A response that can carry an acknowledgement.
pub(super) trait FromAck: Send + 'static {
    fn from_ack(ack: v1::ReportAck) -> Self;
}

impl FromAck for Result<v1::ReportResponse, Status> {
    fn from_ack(ack: v1::ReportAck) -> Self {
        let message = Some(v1::report_response::Message::Ack(ack));
        Ok(v1::ReportResponse { message })
    }
}

/// The acknowledgement for one frame.
#[derive(Debug)]
pub(super) struct PendingAck {
    pub(super) lanes: Vec<v1::LaneState>,
    /// The store position that must be durable first. `None` if the frame was not written.
    pub(super) position: Option<Position>,
}

/// The unacknowledged frames of one stream.
#[derive(Debug)]
pub(super) struct Acks {
    queue: mpsc::Sender<(usize, PendingAck)>,
    in_flight: Arc<AtomicUsize>,
}

impl Acks {
    /// Starts the task. It ends when this value is dropped and all frames are acknowledged, or when
    /// the stream closes.
    pub(super) fn spawn(
        durable: watch::Receiver<Position>,
        stalled: watch::Receiver<bool>,
        sender: mpsc::Sender<impl FromAck>,
    ) -> Self {
        let (queue, pending) = mpsc::channel(MAX_IN_FLIGHT);
        let in_flight = Arc::new(AtomicUsize::default());
        let counter = Arc::clone(&in_flight);
        tokio::spawn(async move {
            // The task that reads the stream reports any error.
            let _ = send_acks(pending, durable, stalled, &sender, &counter).await;
        });
        Self { queue, in_flight }
    }

    /// Counts a frame's records against the credit. Returns the size to pass to [`Self::enqueue`].
    ///
    /// # Errors
    /// Fails if the agent has exceeded its credit.
    pub(super) fn reserve(&self, records: usize) -> Result<usize, Status> {
        let size = records.max(1);
        let before = self.in_flight.fetch_add(size, Ordering::Relaxed);
        check_credit(before + size)?;
        Ok(size)
    }

    /// Queues the acknowledgement of an applied frame. `size` comes from [`Self::reserve`].
    ///
    /// # Errors
    /// Fails if the task has stopped or its queue is full.
    pub(super) fn enqueue(&self, size: usize, ack: PendingAck) -> Result<(), Status> {
        let sent = self.queue.try_send((size, ack));
        sent.map_err(|_| {
            Status::unavailable("the store is closed, or the agent is not reading acknowledgements")
        })
    }
}

/// Acknowledges frames in order, each once its records are durable. While the store is stalled, it
/// sends empty acknowledgements that only return credit. Agents then keep uploading results for
/// verdict evaluation, but also keep them in their spools.
async fn send_acks<T: FromAck>(
    mut pending: mpsc::Receiver<(usize, PendingAck)>,
    mut durable: watch::Receiver<Position>,
    mut stalled: watch::Receiver<bool>,
    sender: &mpsc::Sender<T>,
    in_flight: &AtomicUsize,
) -> Result<(), Status> {
    while let Some((size, pending_ack)) = pending.recv().await {
        let lanes = match pending_ack.position {
            None => Vec::new(),
            Some(position) => {
                let became_durable = async {
                    let reached = durable.wait_for(|durable| *durable >= position).await;
                    reached.is_ok()
                };
                tokio::select! {
                    biased;
                    is_durable = became_durable => match is_durable {
                        true => pending_ack.lanes,
                        false => return Err(Status::unavailable("the store is closed")),
                    },
                    () = wait_for_stall_state(&mut stalled, true) => Vec::new(),
                }
            }
        };
        in_flight.fetch_sub(size, Ordering::Relaxed);
        let sent = sender.send(T::from_ack(v1::ReportAck { lanes })).await;
        sent.map_err(|_| Status::cancelled("the agent disconnected"))?;
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn lanes(prefix_end: u64) -> Vec<v1::LaneState> {
        vec![v1::LaneState {
            prefix_end,
            ..Default::default()
        }]
    }

    async fn next(responses: &mut mpsc::Receiver<Result<v1::ReportResponse, Status>>) -> Vec<u64> {
        let message = responses.recv().await.unwrap().unwrap().message;
        let Some(v1::report_response::Message::Ack(ack)) = message else {
            panic!("{message:?}");
        };
        ack.lanes.iter().map(|lane| lane.prefix_end).collect()
    }

    /// Only durable records are acknowledged. While the store is stalled, only credit is returned.
    #[tokio::test]
    async fn acknowledges_durable_frames_and_returns_credit_during_a_stall() {
        let (store, durable) = watch::channel(0);
        let (stall, stalled) = watch::channel(false);
        let (sender, mut responses) = mpsc::channel(8);
        let acks = Acks::spawn(durable, stalled, sender);
        for position in 1..=3 {
            let size = acks.reserve(10).unwrap();
            let pending_ack = PendingAck {
                lanes: lanes(position * 10),
                position: Some(position),
            };
            acks.enqueue(size, pending_ack).unwrap();
        }
        store.send_replace(1);
        assert_eq!(next(&mut responses).await, [10]);
        stall.send_replace(true);
        assert!(next(&mut responses).await.is_empty());
        assert!(next(&mut responses).await.is_empty());
        let size = acks.reserve(0).unwrap();
        let pending_ack = PendingAck {
            lanes: lanes(40),
            position: None,
        };
        acks.enqueue(size, pending_ack).unwrap();
        assert!(next(&mut responses).await.is_empty());
        assert_eq!(acks.in_flight.load(Ordering::Relaxed), 0);
    }

    #[tokio::test]
    async fn rejects_an_agent_that_exceeds_its_credit() {
        let (_store, durable) = watch::channel(0);
        let (_stall, stalled) = watch::channel(false);
        let acks = Acks::spawn(durable, stalled, mpsc::channel::<Result<_, _>>(8).0);
        let frames = limits::CREDIT_RECORDS as usize / limits::FRAME_RECORDS;
        for _ in 0..frames {
            assert!(
                acks.reserve(limits::FRAME_RECORDS).is_ok(),
                "within the credit"
            );
        }
        let refused = (0..10).find_map(|_| acks.reserve(limits::FRAME_RECORDS).err());
        assert!(refused.unwrap().message().starts_with("credit_records: "));
    }
}
