//! Sends acknowledgements from a separate task, so that the stream can keep reading heartbeats and
//! evidence while the acknowledgements wait for the store.

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use rpc::{limits, v1};
use store::Position;
use tokio::sync::{mpsc, watch};
use tonic::Status;

use crate::ingest::ledger::wait_for_stall_state;

/// Maximum number of unacknowledged records: the agent's flow-control credit, plus the frame that
/// uses it up.
const MAX_IN_FLIGHT: usize = limits::CREDIT_RECORDS as usize + 2 * limits::FRAME_RECORDS;

/// The number of records that may hold credit while they wait for the embedded store's periodic
/// sync. An agent keeps only 1,024 backlog records in flight, and would otherwise upload no more
/// than those between two syncs.
pub(super) const MAX_HELD_RECORDS: usize = 512;
/// Maximum number of records that are not yet durable although their credit was returned.
const MAX_CREDITED_RECORDS: usize = 8 * limits::CREDIT_RECORDS as usize;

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
    /// the stream closes. While more than `max_held` records wait to become durable, the credit of
    /// the oldest frame is returned early.
    pub(super) fn spawn(
        max_held: usize,
        durable: watch::Receiver<Position>,
        stalled: watch::Receiver<bool>,
        sender: mpsc::Sender<impl FromAck>,
    ) -> Self {
        let (queue, pending) = mpsc::channel(MAX_IN_FLIGHT);
        let in_flight = Arc::new(AtomicUsize::default());
        let counter = Arc::clone(&in_flight);
        tokio::spawn(async move {
            // The task that reads the stream reports any error.
            let _ = send_acks(
                pending,
                Unconfirmed::new(max_held),
                durable,
                stalled,
                &sender,
                &counter,
            )
            .await;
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

/// The applied frames whose records have not been confirmed as durable, oldest first.
///
/// Each frame gets one acknowledgement, which returns its credit. The acknowledgement can confirm
/// the records of earlier frames, so the newest frame always waits until they are durable.
#[derive(Debug, Default)]
struct Unconfirmed {
    max_held: usize,
    /// Frames whose credit was returned early, and their sizes.
    credited: VecDeque<(usize, PendingAck)>,
    credited_records: usize,
    /// The later frames, which still hold credit.
    held: VecDeque<(usize, PendingAck)>,
    held_records: usize,
}

impl Unconfirmed {
    fn new(max_held: usize) -> Self {
        Self {
            max_held,
            ..Self::default()
        }
    }

    fn push(&mut self, size: usize, ack: PendingAck) {
        self.held_records += size;
        self.held.push_back((size, ack));
    }

    /// Returns the size and the acknowledgement of the oldest held frame, if that is due.
    fn poll_ack(&mut self, durable: Position, is_stalled: bool) -> Option<(usize, v1::ReportAck)> {
        let is_durable = |ack: &PendingAck| ack.position.is_none_or(|at| at <= durable);
        let (_, oldest) = self.held.front()?;
        let needs_credit = self.held.len() > 1
            && self.held_records > self.max_held
            && self.credited_records < MAX_CREDITED_RECORDS;
        let is_confirmed =
            || is_durable(oldest) && self.credited.iter().rev().all(|(_, ack)| is_durable(ack));
        if !(is_stalled || needs_credit || is_confirmed()) {
            return None;
        }
        let (size, ack) = self.held.pop_front()?;
        self.held_records -= size;
        // After a stall, the agent reconnects and sends the unconfirmed records again.
        if ack.position.is_some() && (is_durable(&ack) || !is_stalled) {
            self.credited_records += size;
            self.credited.push_back((size, ack));
        }
        // A lane's state includes its earlier states.
        let mut lanes = BTreeMap::new();
        while let Some((confirmed, ack)) = self.credited.pop_front_if(|(_, ack)| is_durable(ack)) {
            self.credited_records -= confirmed;
            lanes.extend(ack.lanes.into_iter().map(|state| (state.lane, state)));
        }
        let lanes = lanes.into_values().collect();
        Some((size, v1::ReportAck { lanes }))
    }
}

/// Acknowledges frames in order, and confirms their records once those are durable. While the store
/// is stalled, it sends empty acknowledgements that only return credit. Agents then keep uploading
/// results for verdict evaluation, but also keep them in their spools.
async fn send_acks<T: FromAck>(
    mut pending: mpsc::Receiver<(usize, PendingAck)>,
    mut unconfirmed: Unconfirmed,
    mut durable: watch::Receiver<Position>,
    mut stalled: watch::Receiver<bool>,
    sender: &mpsc::Sender<T>,
    in_flight: &AtomicUsize,
) -> Result<(), Status> {
    let mut is_open = true;
    loop {
        let position = *durable.borrow_and_update();
        let is_stalled = *stalled.borrow();
        if let Some((size, ack)) = unconfirmed.poll_ack(position, is_stalled) {
            in_flight.fetch_sub(size, Ordering::Relaxed);
            let sent = sender.send(T::from_ack(ack)).await;
            sent.map_err(|_| Status::cancelled("the agent disconnected"))?;
            continue;
        }
        let is_waiting = !unconfirmed.held.is_empty();
        tokio::select! {
            biased;
            changed = durable.changed(), if is_waiting => {
                changed.map_err(|_| Status::unavailable("the store is closed"))?;
            }
            frame = pending.recv(), if is_open => match frame {
                Some((size, ack)) => unconfirmed.push(size, ack),
                None => is_open = false,
            },
            () = wait_for_stall_state(&mut stalled, true), if is_waiting => {}
            else => return Ok(()),
        }
    }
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
        let acks = Acks::spawn(MAX_HELD_RECORDS, durable, stalled, sender);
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

    /// Adds a full frame, and returns what the acknowledgements that are then due confirm.
    fn upload(frames: &mut Unconfirmed, position: Position, durable: Position) -> Vec<Vec<u64>> {
        let ack = PendingAck {
            lanes: lanes(position),
            position: Some(position),
        };
        frames.push(limits::FRAME_RECORDS, ack);
        due(frames, durable)
    }

    fn due(frames: &mut Unconfirmed, durable: Position) -> Vec<Vec<u64>> {
        let acks = std::iter::from_fn(|| frames.poll_ack(durable, false));
        acks.map(|(_, ack)| ack.lanes.iter().map(|lane| lane.prefix_end).collect())
            .collect()
    }

    #[test]
    fn returns_credit_before_the_sync_and_confirms_records_after_it() {
        let mut frames = Unconfirmed::new(MAX_HELD_RECORDS);
        assert!(upload(&mut frames, 1, 0).is_empty());
        assert!(upload(&mut frames, 2, 0).is_empty());
        for position in 3..=100 {
            assert_eq!(upload(&mut frames, position, 0), [[0; 0]]);
        }
        assert_eq!(upload(&mut frames, 101, 40), [[40]]);
        assert!(due(&mut frames, 99).is_empty());
        assert_eq!(due(&mut frames, 101), [[100], [101]]);
    }

    /// Frames of duplicates are durable before the frames that precede them.
    #[test]
    fn the_last_frame_waits_for_the_records_of_earlier_frames() {
        let mut frames = Unconfirmed::new(0);
        assert!(upload(&mut frames, 5, 1).is_empty());
        let duplicates = PendingAck {
            lanes: Vec::new(),
            position: Some(1),
        };
        frames.push(1, duplicates);
        assert_eq!(due(&mut frames, 1), [[0; 0]]);
        assert_eq!(due(&mut frames, 5), [[5]]);
    }

    #[test]
    fn early_credit_is_limited() {
        let mut frames = Unconfirmed::new(MAX_HELD_RECORDS);
        let acks = (1..1000).flat_map(|position| upload(&mut frames, position, 0));
        assert_eq!(acks.count() * limits::FRAME_RECORDS, MAX_CREDITED_RECORDS);
    }

    #[tokio::test]
    async fn rejects_an_agent_that_exceeds_its_credit() {
        let (_store, durable) = watch::channel(0);
        let (_stall, stalled) = watch::channel(false);
        let acks = Acks::spawn(
            MAX_HELD_RECORDS,
            durable,
            stalled,
            mpsc::channel::<Result<_, _>>(8).0,
        );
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
