//! The spool: records that wait for the coordinator's acknowledgement, with their sequence numbers.
//!
//! This module only tracks state; the disk thread does the I/O. A record may be sent once it is
//! durable, because a restart can then no longer reuse its sequence number. The newest records are
//! also cached in memory, and older ones are read from disk for sending.
//!
//! A record that is dropped because of the size or age limit leaves a hole, which is sent as a gap
//! record. The coordinator counts the records that it never received ([`Lane::lost`]).

mod chunk;
mod eviction;
mod fallback;
mod lane;
mod totals;
mod trims;

use std::collections::{BTreeMap, VecDeque};
use std::time::Duration;

use delivery::Span;
use prost::Message as _;
use rpc::v1;

pub(crate) use lane::{Cut, Lane};
use totals::Totals;

use crate::record;

/// Maximum number of records cached in memory. Records that are not yet on disk stay in memory even
/// beyond this limit.
const MAX_CACHED_RECORDS: usize = 4096;
/// Maximum number of changes in flight to the disk. If the disk fails, their fate is unknown.
pub(crate) const MAX_PENDING_WRITES: u64 = 1024;
/// Maximum size of a spool without a disk.
pub(crate) const MAX_MEMORY_BYTES: u64 = 32 << 20;
/// Estimated memory overhead per record in a spool without a disk.
const RECORD_OVERHEAD_BYTES: u64 = 64;

/// A change to write to disk.
#[derive(Debug, Clone, PartialEq)]
pub(crate) enum Change {
    /// Stores a new record.
    Put {
        lane: u16,
        seq: u64,
        /// When the record was created, in seconds on the spool's clock.
        created_at: u64,
        /// Whether the record describes a failure. Failures are evicted last.
        is_failure: bool,
        record: Vec<u8>,
    },
    /// Deletes records that were dropped.
    Cut { lane: u16, cut: Cut },
    /// Deletes the acknowledged records below `released`, and stores the lane's count of lost
    /// records.
    Trim { lane: u16, released: u64, lost: u64 },
}

/// The serial number of a change. Changes reach the disk in this order.
pub(crate) type Ticket = u64;

/// What the spool has at the start of a requested span.
#[derive(Debug, PartialEq)]
pub(crate) enum Lookup {
    /// The first record's sequence number, and the records.
    InMemory(u64, Vec<v1::Record>),
    /// These records must be read from disk first.
    OnDisk(Span),
    /// These records were dropped. The span may extend beyond the requested one.
    Dropped(Span),
    /// The span contains nothing that can be sent.
    Nothing,
}

/// A record that is not yet durable.
#[derive(Debug)]
struct PendingWrite {
    ticket: Ticket,
    lane: u16,
    end: u64,
    urgent: bool,
}

/// Describes a record that has just become durable.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Durable {
    pub(crate) lane: u16,
    pub(crate) urgent: bool,
}

/// The unacknowledged records of all lanes.
#[derive(Debug)]
pub(crate) struct Spool {
    lanes: BTreeMap<u16, Lane>,
    has_disk: bool,
    max_bytes: u64,
    totals: Totals,
    changes: VecDeque<(Ticket, Change, bool)>,
    waiting: VecDeque<PendingWrite>,
    trims: trims::Deferred,
    ticket: Ticket,
    /// The last change submitted to the disk, and the last one that it has committed.
    submitted: Ticket,
    committed: Ticket,
    /// Records older than this many seconds are dropped.
    max_age: u64,
    /// Number of records dropped since `handle_time` last returned a count.
    dropped: u64,
    /// The spool's clock, and the time of the next expiry check, in seconds.
    now: u64,
    next_expiry_check: u64,
    /// Identifies this process in stored records, which a later process may send.
    boot_id: String,
}

impl Spool {
    /// Creates a spool without a disk. Its records are lost when the process exits.
    pub(crate) fn in_memory(boot_id: &str, max_bytes: u64) -> Self {
        Self {
            lanes: BTreeMap::new(),
            has_disk: false,
            max_bytes: max_bytes.min(MAX_MEMORY_BYTES),
            totals: Totals::default(),
            changes: VecDeque::new(),
            waiting: VecDeque::new(),
            trims: trims::Deferred::default(),
            ticket: 0,
            submitted: 0,
            committed: 0,
            max_age: u64::MAX,
            dropped: 0,
            now: 0,
            next_expiry_check: 0,
            boot_id: boot_id.to_owned(),
        }
    }

    /// Creates a spool from the lanes that were read from disk.
    pub(crate) fn on_disk(boot_id: &str, max_bytes: u64, lanes: BTreeMap<u16, Lane>) -> Self {
        Self {
            totals: Totals::of(lanes.values()),
            lanes,
            has_disk: true,
            max_bytes,
            ..Self::in_memory(boot_id, max_bytes)
        }
    }

    /// Sets the maximum record age and starts the spool's clock at `now`, in seconds.
    ///
    /// If the spool has records, its clock continues from the newest one instead. A wall clock that
    /// is wrong now, or was wrong then, would otherwise expire all of them at once.
    #[must_use]
    pub(crate) fn bounded_by(mut self, age: Duration, now: u64) -> Self {
        let last_created_at = self.lanes.values().filter_map(Lane::last_created_at).max();
        (self.max_age, self.now) = (age.as_secs(), last_created_at.unwrap_or(now));
        self
    }

    /// Returns the spool's clock in seconds. It advances only while the agent runs, and continues
    /// across restarts.
    pub(crate) const fn now(&self) -> u64 {
        self.now
    }

    /// Returns `true` if the spool is on disk and so survives a restart.
    pub(crate) const fn has_disk(&self) -> bool {
        self.has_disk
    }

    /// Returns the sequence number after the last record of `lane` that may be sent.
    pub(crate) fn end(&self, lane: u16) -> u64 {
        self.lanes.get(&lane).map_or(0, |lane| lane.durable)
    }

    /// Returns the sequence number below which all records of `lane` were acknowledged.
    pub(crate) fn released(&self, lane: u16) -> u64 {
        self.lanes.get(&lane).map_or(0, |lane| lane.released)
    }

    /// Returns the sequence number from which no record of `lane` has ever been sent.
    pub(crate) fn sent(&self, lane: u16) -> u64 {
        self.lanes.get(&lane).map_or(0, |lane| lane.sent)
    }

    /// Notes that `frame` is about to be sent. Returns `true` if it advances any lane's send
    /// position.
    pub(crate) fn handle_sent(&mut self, frame: &v1::EvidenceFrame) -> bool {
        let mut has_advanced = false;
        for slice in &frame.slices {
            let lane = u16::try_from(slice.lane).ok();
            if let Some(lane) = lane.and_then(|lane| self.lanes.get_mut(&lane)) {
                let end = slice.first_seq + slice.records.len() as u64;
                has_advanced |= end > lane.sent;
                lane.sent = lane.sent.max(end);
            }
        }
        has_advanced
    }

    /// Returns `true` if `lane` has ever held a record.
    pub(crate) fn has_lane(&self, lane: u16) -> bool {
        self.lanes.contains_key(&lane)
    }

    /// Adds a record and returns its sequence number.
    pub(crate) fn push(&mut self, lane: u16, record: v1::Record, urgent: bool) -> u64 {
        let is_failure = record::is_failure(&record);
        let bytes = self.stored(record);
        let state = self.lanes.entry(lane).or_default();
        let overhead = if self.has_disk {
            0
        } else {
            RECORD_OVERHEAD_BYTES
        };
        let size = bytes.len() as u64 + overhead;
        let push = |state: &mut Lane| state.push(bytes.clone(), size, self.now, is_failure);
        let seq = self.totals.track(state, push);
        if self.has_disk {
            let put = Change::Put {
                lane,
                seq,
                created_at: self.now,
                is_failure,
                record: bytes,
            };
            let ticket = self.change(put, urgent);
            self.waiting.push_back(PendingWrite {
                ticket,
                lane,
                end: seq + 1,
                urgent,
            });
        } else {
            state.durable = state.end;
        }

        self.trim_after(trims::SHARED_DELAY);
        seq
    }

    /// Encodes a record for storage, adding the boot ID so that a later process knows its source.
    fn stored(&self, mut stored: v1::Record) -> Vec<u8> {
        if stored.other_boot_id.is_empty() {
            stored.other_boot_id.clone_from(&self.boot_id);
        }
        stored.encode_to_vec()
    }

    /// Decodes a stored record, and clears the boot ID if it is this process's own.
    fn read_back(&self, stored: &[u8]) -> v1::Record {
        let mut record = v1::Record::decode(stored).unwrap_or_default();
        if record.other_boot_id == self.boot_id {
            record.other_boot_id.clear();
        }
        record
    }

    fn change(&mut self, change: Change, urgent: bool) -> Ticket {
        self.ticket += 1;
        if self.has_disk {
            self.changes.push_back((self.ticket, change, urgent));
        }
        self.ticket
    }

    /// Returns the next change to write and whether it is urgent. Returns `None` while
    /// [`MAX_PENDING_WRITES`] changes are in flight.
    pub(crate) fn poll_change(&mut self) -> Option<(Ticket, Change, bool)> {
        if self.submitted - self.committed >= MAX_PENDING_WRITES {
            return None;
        }
        let change = self.changes.pop_front()?;
        self.submitted = change.0;
        Some(change)
    }

    /// Marks all changes up to `ticket` as durable. Returns the records that may now be sent.
    pub(crate) fn handle_durable(&mut self, ticket: Ticket) -> Vec<Durable> {
        let mut durable = Vec::new();
        if !self.has_disk {
            return durable;
        }
        self.committed = self.committed.max(ticket);
        while let Some(waiting) = self.waiting.pop_front_if(|first| first.ticket <= ticket) {
            if let Some(lane) = self.lanes.get_mut(&waiting.lane) {
                lane.durable = lane.durable.max(waiting.end);
                durable.push(Durable {
                    lane: waiting.lane,
                    urgent: waiting.urgent,
                });
            }
        }
        self.evict();
        durable
    }

    /// Returns the ticket of the most recent change.
    pub(crate) const fn last_ticket(&self) -> Ticket {
        self.ticket
    }

    /// Returns `true` if all changes up to `ticket` are durable.
    pub(crate) const fn is_durable(&self, ticket: Ticket) -> bool {
        self.committed >= ticket
    }

    /// Returns `true` if any change is not yet durable.
    pub(crate) fn is_waiting(&self) -> bool {
        self.committed < self.submitted || !self.changes.is_empty()
    }

    /// Shrinks the in-memory cache to [`MAX_CACHED_RECORDS`].
    fn evict(&mut self) {
        if !self.has_disk {
            return;
        }
        while self.totals.in_memory > MAX_CACHED_RECORDS {
            let longest = self.lanes.values_mut().max_by_key(|lane| lane.in_memory());
            let evicted = longest.map_or(0, |lane| lane.evict(lane.in_memory().div_ceil(2)));
            if evicted == 0 {
                return; // The remaining records are not on disk yet.
            }
            self.totals.in_memory -= evicted;
        }
    }

    /// Looks up the sendable records at the start of `span`.
    pub(crate) fn read(&self, lane: u16, span: Span) -> Lookup {
        let Some(state) = self.lanes.get(&lane) else {
            return Lookup::Nothing;
        };
        let first = span.first.max(state.released);
        let end = span.end.min(state.durable);
        if first >= end {
            return Lookup::Nothing;
        }
        let next = state.next_stored(first);
        if next > first {
            let end = next.min(state.durable);
            return Lookup::Dropped(Span { first, end });
        }
        let end = state.run_end(first).min(end);
        let span = Span { first, end };
        if state.has_in_memory(first) {
            let records = state.in_tail(span).map(|record| self.read_back(record));
            return Lookup::InMemory(first, records.collect());
        }
        Lookup::OnDisk(span)
    }

    /// Returns the lanes that have ever held a record.
    pub(crate) fn lanes(&self) -> impl Iterator<Item = u16> {
        self.lanes.keys().copied()
    }
}

#[cfg(test)]
mod tests;
