//! The agent's end of the report stream, which uploads the spool's records and the heartbeats.
//!
//! Nothing here waits for the link, because that would delay slots.

use std::sync::Arc;
use std::time::{Duration, Instant};

use rpc::v1::report_request::Message;
use rpc::{limits, v1};
use tokio::sync::{Notify, mpsc, watch};

use crate::clock::{Clock, now};
use crate::disk::Disk;
use crate::frames::{Frames, LoadId};
use crate::link::SpoolClaim;
use crate::record;
use crate::spool::Spool;

/// Delay before retrying when the link's send queue is full.
pub(crate) const RETRY_DELAY: Duration = Duration::from_millis(50);

/// A stream that the link has opened, and on which nothing has been uploaded yet.
pub(crate) struct OpenedStream {
    pub(crate) opened: v1::ReportOpened,
    pub(crate) requests: mpsc::Sender<v1::ReportRequest>,
}

impl OpenedStream {
    const fn epoch_and_token(&self) -> (u64, u64) {
        (self.opened.epoch, self.opened.token)
    }
}

struct Upload {
    frames: Frames,
    requests: mpsc::Sender<v1::ReportRequest>,
}

pub(crate) struct ReportStream {
    /// The epoch and stream token that this process has stored on disk. Records are sent only on a
    /// stream with these values.
    stored_epoch: Option<(u64, u64)>,
    /// A new stream that cannot be used until its epoch is stored on disk.
    opening: Option<OpenedStream>,
    /// The stream that is in use.
    upload: Option<Upload>,
    /// The spool state that the link announces when it opens a stream.
    claim: SpoolClaim,
    claims: watch::Sender<SpoolClaim>,
    /// Number of streams opened so far.
    streams: u64,
    /// Makes the link reconnect.
    relink: Arc<Notify>,
    next_heartbeat: Instant,
    /// When to retry after the link's send queue was full.
    blocked_until: Instant,
    acknowledged_at: Option<f64>,
}

impl ReportStream {
    pub(crate) const fn new(
        claim: SpoolClaim,
        claims: watch::Sender<SpoolClaim>,
        relink: Arc<Notify>,
        now: Instant,
    ) -> Self {
        Self {
            stored_epoch: None,
            opening: None,
            upload: None,
            claim,
            claims,
            streams: 0,
            relink,
            next_heartbeat: now,
            blocked_until: now,
            acknowledged_at: None,
        }
    }

    pub(crate) const fn is_open(&self) -> bool {
        self.upload.is_some()
    }

    /// Returns `true` if a new stream is waiting for the disk.
    pub(crate) const fn is_opening(&self) -> bool {
        self.opening.is_some()
    }

    /// Returns when the coordinator last acknowledged records, in seconds since the Unix epoch.
    pub(crate) const fn acknowledged_at(&self) -> Option<f64> {
        self.acknowledged_at
    }

    /// Receives a new stream from the link. Returns it if it can be used at once.
    pub(crate) fn handle_opened(
        &mut self,
        spool_id: u64,
        stream: OpenedStream,
        disk: Option<&Disk>,
    ) -> Option<OpenedStream> {
        if spool_id != self.claim.spool_id {
            // The stream was opened for the previous spool. The link is about to reconnect.
            return None;
        }
        // Store the epoch and token before sending anything, so that they are still known after a
        // restart.
        if let Some(disk) = disk
            && self.stored_epoch != Some(stream.epoch_and_token())
        {
            disk.epoch(stream.opened.epoch, stream.opened.token);
            self.opening = Some(stream);
            return None;
        }
        Some(stream)
    }

    /// Records that an epoch is on disk. Returns the stream that was waiting for it.
    pub(crate) fn handle_epoch_stored(&mut self, epoch: u64, token: u64) -> Option<OpenedStream> {
        self.stored_epoch = Some((epoch, token));
        // A newer stream, with a different epoch or token, may be waiting by now.
        self.opening
            .take_if(|stream| stream.epoch_and_token() == (epoch, token))
    }

    /// Starts uploading on `stream`, and releases the records that the coordinator has already applied.
    pub(crate) fn open(&mut self, stream: OpenedStream, spool: &mut Spool, now: Instant) {
        let OpenedStream { opened, requests } = stream;
        self.streams += 1;
        let frames = Frames::open(self.streams, &opened, spool, now);
        for state in &opened.lanes {
            if let Ok(lane) = u16::try_from(state.lane) {
                let end = state.prefix_end.min(spool.end(lane));
                spool.release(lane, end, state.lost);
            }
        }
        self.claim.epoch = opened.epoch;
        self.claim.token = opened.token;
        self.publish_claim(spool);
        self.upload = Some(Upload { frames, requests });
        self.next_heartbeat = now;
    }

    pub(crate) fn close(&mut self) {
        self.upload = None;
        self.opening = None;
    }

    /// Closes the stream and discards its epoch, because a new spool has replaced the old one.
    pub(crate) fn reset(&mut self) {
        self.close();
        self.stored_epoch = None;
        self.claim = SpoolClaim {
            spool_id: self.claim.spool_id + 1,
            ..SpoolClaim::default()
        };
    }

    /// Makes the link open a new stream for `spool`.
    pub(crate) fn reconnect(&mut self, spool: &Spool) {
        self.publish_claim(spool);
        self.relink.notify_one();
    }

    /// Publishes the current spool state, which the link announces on the next stream.
    pub(crate) fn publish_claim(&mut self, spool: &Spool) {
        self.claim.publish(spool, &self.claims);
    }

    pub(crate) fn handle_ack(&mut self, ack: &v1::ReportAck, spool: &mut Spool) {
        if !ack.lanes.is_empty() {
            self.acknowledged_at = Some(telemetry::clock::wall().as_duration().as_secs_f64());
        }
        if let Some(upload) = &mut self.upload {
            upload.frames.handle_ack(ack, spool);
            self.publish_claim(spool);
        }
    }

    /// Schedules a frame for a lane that has new records to send.
    pub(crate) fn handle_added(&mut self, lane: u16, spool: &Spool, urgent: bool, now: Instant) {
        if let Some(upload) = &mut self.upload {
            upload.frames.handle_added(lane, spool, urgent, now);
        }
    }

    /// Receives records that the disk thread has read, and requests the next ones.
    pub(crate) fn handle_loaded(
        &mut self,
        id: LoadId,
        records: Vec<(u64, v1::Record)>,
        disk: Option<&Disk>,
    ) {
        if let Some(upload) = &mut self.upload {
            upload.frames.handle_loaded(id, records);
            request_load(&mut upload.frames, disk);
        }
    }

    /// Returns when the next frame or heartbeat is due.
    pub(crate) fn poll_timeout(&self) -> Instant {
        match self
            .upload
            .as_ref()
            .and_then(|upload| upload.frames.poll_timeout())
        {
            Some(frame_due) => frame_due.max(self.blocked_until).min(self.next_heartbeat),
            None => self.next_heartbeat,
        }
    }

    /// Returns `true` once in each heartbeat interval, even while no stream is open.
    pub(crate) fn poll_heartbeat(&mut self, now: Instant) -> bool {
        let is_due = self.next_heartbeat <= now;
        if is_due {
            self.next_heartbeat = now + limits::HEARTBEAT;
        }
        is_due
    }

    /// Sends a heartbeat, unless the link is congested or down.
    pub(crate) fn send_heartbeat(&self, heartbeat: v1::Heartbeat) {
        if let Some(upload) = &self.upload {
            let message = Some(Message::Heartbeat(heartbeat));
            let _ = upload.requests.try_send(v1::ReportRequest { message });
        }
    }

    /// Sends the frames that are due, or all pending records if `everything` is set. Stops when the
    /// link's queue is full.
    pub(crate) fn flush(
        &mut self,
        spool: &mut Spool,
        disk: Option<&Disk>,
        clock: &Clock,
        everything: bool,
    ) {
        let Some(Upload { frames, requests }) = &mut self.upload else {
            return;
        };
        loop {
            let at = now();
            let is_due = frames.poll_timeout().is_some_and(|due| due <= at);
            if !is_due && !everything {
                return;
            }
            // The queue is full or closed. If it is closed, a `Down` event will follow.
            let Ok(permit) = requests.try_reserve() else {
                self.blocked_until = at + RETRY_DELAY;
                return;
            };
            let sent_at_us = record::micros(clock.since_boot(at));
            let Some(frame) = frames.poll_frame(spool, sent_at_us, at) else {
                request_load(frames, disk);
                return;
            };
            if spool.handle_sent(&frame) {
                // Update the claim now, so that the next stream announces these records as sent
                // even if this stream breaks immediately.
                self.claim.publish(spool, &self.claims);
            }
            let message = Some(Message::Frame(frame));
            permit.send(v1::ReportRequest { message });
            request_load(frames, disk);
        }
    }
}

/// Requests the next records to send from the disk thread.
fn request_load(frames: &mut Frames, disk: Option<&Disk>) {
    if let Some(disk) = disk
        && let Some((id, lane, span)) = frames.poll_load()
    {
        disk.load(id, lane, span);
    }
}

impl SpoolClaim {
    /// Updates the lane positions from `spool` and sends the claim to the link.
    fn publish(&mut self, spool: &Spool, claims: &watch::Sender<Self>) {
        let starts = spool.lanes().map(|lane| v1::LaneStart {
            lane: lane.into(),
            oldest_seq: spool.released(lane),
            end_seq: Some(spool.sent(lane)),
        });
        self.lanes = starts.collect();
        claims.send_replace(self.clone());
    }
}
