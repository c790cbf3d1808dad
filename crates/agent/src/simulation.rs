//! Exposes the agent's path from record to frame, with the clock, disk and link controlled by a
//! simulation.
//!
//! The spool, framing and disk code are the real implementations. The glue between them is a small
//! synchronous copy of what the core does.

use std::collections::{BTreeMap, VecDeque};
use std::path::Path;
use std::time::Instant;

use delivery::Span;
use rpc::{PROTOCOL_VERSION, v1};

pub use crate::disk::Medium;
use crate::disk::{DiskEvent, SyncDisk};
pub use crate::exporter::example::metrics;
use crate::frames::Frames;
use crate::spool::{Lookup, Spool};

/// The part of an agent that stores records and uploads them.
pub struct Reporter {
    boot_id: String,
    spool: Spool,
    disk: Option<SyncDisk>,
    /// Disk events that have not been processed yet.
    disk_events: VecDeque<DiskEvent>,
    /// The epoch and stream token that this run has stored on disk. Records are sent only on a
    /// stream with these values.
    stored_epoch: Option<(u64, u64)>,
    /// The epoch and token that a coordinator assigned to the spool, or zeros if there are none.
    epoch_and_token: (u64, u64),
    /// A stream that waits for its epoch to be stored, and whether that write has been requested.
    opening: Option<(v1::ReportOpened, bool)>,
    frames: Option<Frames>,
    streams: u64,
}

impl Reporter {
    /// Starts an agent from the contents of `medium`, or with an in-memory spool if the disk cannot
    /// be opened.
    #[must_use]
    pub fn start(boot_id: &str, max_bytes: u64, medium: &Medium, folder: &Path) -> Self {
        let opened = SyncDisk::open(medium, folder).ok();
        let (disk, state) = opened.unzip();
        let (epoch_and_token, spool) = match state {
            Some(state) => {
                let spool = Spool::on_disk(boot_id, max_bytes, state.lanes);
                ((state.epoch, state.token), spool)
            }
            None => ((0, 0), Spool::in_memory(boot_id, max_bytes)),
        };
        Self {
            boot_id: boot_id.to_owned(),
            spool,
            disk,
            disk_events: VecDeque::new(),
            stored_epoch: None,
            epoch_and_token,
            opening: None,
            frames: None,
            streams: 0,
        }
    }

    /// Adds a record to the spool. Returns its sequence number in `lane`.
    pub fn push(&mut self, lane: u16, record: v1::Record, urgent: bool, now: Instant) -> u64 {
        let seq = self.spool.push(lane, record, urgent);
        self.spool.enforce_size_limit();
        if !self.spool.has_disk()
            && let Some(frames) = self.frames.as_mut()
        {
            frames.handle_added(lane, &self.spool, urgent, now);
        }
        seq
    }

    /// Performs the pending disk operations. Their events are queued for [`Self::hear`].
    pub fn write(&mut self) {
        let Some(disk) = &self.disk else {
            return;
        };
        let mut changes = Vec::new();
        while let Some((ticket, change, _)) = self.spool.poll_change() {
            changes.push((ticket, change));
        }
        let unrequested = self
            .opening
            .as_mut()
            .filter(|(_, is_requested)| !is_requested);
        let opening = unrequested.map(|(opened, is_requested)| {
            *is_requested = true;
            (opened.epoch, opened.token)
        });
        let load = self.frames.as_mut().and_then(Frames::poll_load);
        let result = disk.commit(changes, opening).and_then(|mut events| {
            if let Some((id, lane, span)) = load {
                events.push(disk.load(id, lane, span)?);
            }
            Ok(events)
        });
        match result {
            Ok(events) => self.disk_events.extend(events),
            Err(problem) => self.disk_events.push_back(DiskEvent::Failed(problem)),
        }
    }

    /// Processes the queued disk events.
    ///
    /// If the disk failed, falls back to a new in-memory spool and returns, for each lane, the old
    /// sequence number that is now 0. The caller must then open a new stream.
    pub fn hear(&mut self, now: Instant) -> Option<BTreeMap<u16, u64>> {
        while let Some(event) = self.disk_events.pop_front() {
            match event {
                DiskEvent::Durable(ticket) => {
                    for durable in self.spool.handle_durable(ticket) {
                        if let Some(frames) = self.frames.as_mut() {
                            frames.handle_added(durable.lane, &self.spool, durable.urgent, now);
                        }
                    }
                }
                DiskEvent::EpochStored(epoch, token) => {
                    self.stored_epoch = Some((epoch, token));
                    let is_match =
                        |opened: &v1::ReportOpened| (opened.epoch, opened.token) == (epoch, token);
                    let opening = self.opening.take_if(|(opened, _)| is_match(opened));
                    if let Some((opened, _)) = opening {
                        self.open(&opened, now);
                    }
                }
                DiskEvent::Loaded { id, records } => {
                    if let Some(frames) = self.frames.as_mut() {
                        frames.handle_loaded(id, records);
                    }
                }
                DiskEvent::Failed(_) => return Some(self.fall_back_to_memory()),
            }
        }
        None
    }

    fn fall_back_to_memory(&mut self) -> BTreeMap<u16, u64> {
        self.disk = None;
        self.disk_events.clear();
        (self.frames, self.opening) = (None, None);
        (self.stored_epoch, self.epoch_and_token) = (None, (0, 0));
        self.spool.fall_back_to_memory().new_bases
    }

    /// Returns the first message that the agent sends on a new report stream.
    #[must_use]
    pub fn hello(&self) -> v1::ReportHello {
        let starts = self.spool.lanes().map(|lane| v1::LaneStart {
            lane: lane.into(),
            oldest_seq: self.spool.released(lane),
            end_seq: Some(self.spool.sent(lane)),
        });
        v1::ReportHello {
            protocol_version: PROTOCOL_VERSION,
            boot_id: self.boot_id.clone(),
            epoch: self.epoch_and_token.0,
            token: Some(self.epoch_and_token.1),
            lanes: starts.collect(),
            ..Default::default()
        }
    }

    /// Handles the coordinator's acceptance of a new stream.
    pub fn handle_opened(&mut self, opened: v1::ReportOpened, now: Instant) {
        if self.disk.is_some() && Some((opened.epoch, opened.token)) != self.stored_epoch {
            self.opening = Some((opened, false));
        } else {
            self.open(&opened, now);
        }
    }

    fn open(&mut self, opened: &v1::ReportOpened, now: Instant) {
        self.streams += 1;
        self.frames = Some(Frames::open(self.streams, opened, &self.spool, now));
        for state in &opened.lanes {
            if let Ok(lane) = u16::try_from(state.lane) {
                let end = state.prefix_end.min(self.spool.end(lane));
                self.spool.release(lane, end, state.lost);
            }
        }
        self.epoch_and_token = (opened.epoch, opened.token);
    }

    /// Returns the next frame if one is due. `sent_at_us` is the time since the agent started, in
    /// microseconds.
    pub fn poll_frame(&mut self, sent_at_us: u64, now: Instant) -> Option<v1::EvidenceFrame> {
        let frames = self.frames.as_mut()?;
        frames.poll_timeout().filter(|due| *due <= now)?;
        let frame = frames.poll_frame(&self.spool, sent_at_us, now)?;
        self.spool.handle_sent(&frame);
        Some(frame)
    }

    /// Handles the acknowledgement of a frame.
    pub fn handle_ack(&mut self, ack: &v1::ReportAck) {
        if let Some(frames) = self.frames.as_mut() {
            frames.handle_ack(ack, &mut self.spool);
        }
    }

    /// Handles the loss of the stream.
    pub fn handle_down(&mut self) {
        (self.frames, self.opening) = (None, None);
    }

    /// Returns the end of a lane's durable records. No crash can reuse a sequence number below it.
    #[must_use]
    pub fn durable_end(&self, lane: u16) -> u64 {
        self.spool.end(lane)
    }

    /// Returns the sequence number below which all records of a lane were acknowledged.
    #[must_use]
    pub fn released(&self, lane: u16) -> u64 {
        self.spool.released(lane)
    }

    /// Returns the dropped spans of a lane whose gap records have not been acknowledged.
    #[must_use]
    pub fn dropped(&self, lane: u16) -> Vec<Span> {
        let (mut at, end) = (self.spool.released(lane), self.spool.end(lane));
        let mut dropped = Vec::new();
        while at < end && self.spool.gaps() > 0 {
            at = match self.spool.read(lane, Span { first: at, end }) {
                Lookup::Dropped(span) => {
                    dropped.push(span);
                    span.end
                }
                Lookup::InMemory(first, records) => first + records.len() as u64,
                Lookup::OnDisk(span) => span.end,
                Lookup::Nothing => end,
            };
        }
        dropped
    }

    /// Returns the number of unacknowledged records, including dropped ones.
    #[must_use]
    pub fn waiting(&self) -> u64 {
        self.spool.len() + self.spool.gaps()
    }

    /// Returns the number of records that the coordinator counts as lost.
    #[must_use]
    pub fn lost(&self) -> u64 {
        self.spool.lost()
    }

    /// Returns `true` if the spool is on disk and so survives a restart.
    #[must_use]
    pub fn has_disk(&self) -> bool {
        self.spool.has_disk()
    }
}
