//! The thread that persists the agent's state. It commits pending requests in groups.
//!
//! Only this thread touches the database file, so a slow disk delays uploads but never a probe.

mod checkpoint;
mod layout;
mod migration;
mod overlay;
mod reached;
mod row;
mod salvage;
mod sent;
#[cfg(any(test, feature = "simulation"))]
mod simulated;

use std::path::Path;
use std::sync::mpsc::{self, TryRecvError};
use std::thread::JoinHandle;
use std::time::Duration;

use delivery::Span;
use prost::Message as _;
use redb::{Database, ReadableDatabase as _, ReadableTable as _, Table};
use rpc::v1;
use vault::Key;

use crate::frames::LoadId;
use crate::record;
use crate::spool::{Change, Ticket};
use checkpoint::Checkpoint;
use layout::{
    CANARY, EPOCH, ITEMS, LANES, LEASE_ENDS, LEASE_WRITTEN, LOGIN_ENDPOINT, NUMBERS, RECORDS,
    SUCCESS, TOKEN,
};
pub(crate) use layout::{Lease, OpenError, State, create_private_dir};
pub(crate) use reached::ReachedAddress;
#[cfg(any(test, feature = "simulation"))]
pub use simulated::Medium;
#[cfg(any(test, feature = "simulation"))]
pub(crate) use simulated::SyncDisk;

/// How long a non-urgent change waits for others to share its commit.
const GROUP_COMMIT_DELAY: Duration = Duration::from_millis(100);
/// Maximum number of requests in one commit.
const MAX_GROUP_SIZE: usize = 4096;
/// How often the checkpoint file is written.
const CHECKPOINT_INTERVAL: Duration = Duration::from_secs(60);
/// Maximum number of sequence numbers covered by one read.
pub(crate) const LOAD_RECORDS: u64 = 256;

/// An event that the disk thread sends to the core.
#[derive(Debug)]
pub(crate) enum DiskEvent {
    /// All changes up to and including this ticket are durable.
    Durable(Ticket),
    /// The spool's epoch and the stream's token are durable.
    EpochStored(u64, u64),
    /// The requested records, with their sequence numbers. Unreadable records are replaced by gap
    /// records.
    Loaded {
        id: LoadId,
        records: Vec<(u64, v1::Record)>,
    },
    /// A disk operation failed, and the thread has stopped.
    Failed(String),
}

/// A request to the disk thread.
///
/// The channel is unbounded, but the senders limit its length: changes by
/// [`crate::spool::MAX_PENDING_WRITES`], reads to one span at a time, items by the size of the
/// schedule, and numbers by how rarely they are written.
enum Request {
    Change(Ticket, Change),
    Epoch {
        epoch: u64,
        token: u64,
    },
    Item {
        monitor: String,
        item: Option<Vec<u8>>,
    },
    Number {
        name: String,
        number: Option<u64>,
    },
    Load {
        id: LoadId,
        lane: u16,
        span: Span,
    },
}

/// A handle to the disk thread.
pub(crate) struct Disk {
    requests: Option<mpsc::Sender<(Request, bool)>>,
    thread: Option<JoinHandle<()>>,
}

impl Disk {
    /// Opens the database in `folder` and starts the disk thread, which reports to `events`.
    pub(crate) fn open(
        folder: &Path,
        events: tokio::sync::mpsc::Sender<DiskEvent>,
    ) -> Result<(Self, State), OpenError> {
        let (database, key, state) = layout::open(folder)?;
        Ok((Self::start(folder, database, key, events), state))
    }

    fn start(
        folder: &Path,
        database: Database,
        key: Key,
        events: tokio::sync::mpsc::Sender<DiskEvent>,
    ) -> Self {
        let (requests, queue) = mpsc::channel();
        let worker = Worker {
            database,
            key,
            events,
        };
        let thread = std::thread::Builder::new().name("disk".to_owned());
        // If the thread cannot be spawned, the event channel closes and the core falls back to
        // memory.
        let folder = folder.to_owned();
        let thread = thread.spawn(move || worker.run(&queue, &folder)).ok();
        Self {
            requests: Some(requests),
            thread,
        }
    }

    /// Stores a spool change. An urgent change is committed without waiting for others.
    pub(crate) fn change(&self, ticket: Ticket, change: Change, urgent: bool) {
        self.request(Request::Change(ticket, change), urgent);
    }

    /// Reads the stored schedule from a directory that cannot be written to.
    pub(crate) fn read_only(folder: &Path) -> Option<State> {
        layout::read_only(folder)
    }

    /// Stores the spool's epoch and the token of the stream that is about to be used.
    pub(crate) fn epoch(&self, epoch: u64, token: u64) {
        self.request(Request::Epoch { epoch, token }, true);
    }

    /// Stores a schedule item, or deletes it if `item` is `None`.
    pub(crate) fn item(&self, monitor: &str, item: Option<Vec<u8>>) {
        let monitor = monitor.to_owned();
        self.request(Request::Item { monitor, item }, false);
    }

    /// Stores the schedule's lease.
    pub(crate) fn lease(&self, lease: Lease) {
        for (name, number) in [
            (LEASE_ENDS, lease.ends_ms),
            (LEASE_WRITTEN, lease.written_ms),
        ] {
            let (name, number) = (name.to_owned(), Some(number));
            self.request(Request::Number { name, number }, false);
        }
    }

    /// Stores when a canary last responded, in milliseconds since the Unix epoch, or deletes the
    /// entry if `wall_ms` is `None`.
    pub(crate) fn canary(&self, canary: &str, wall_ms: Option<u64>) {
        let (name, number) = (format!("{CANARY}{canary}"), wall_ms);
        self.request(Request::Number { name, number }, false);
    }

    /// Like [`Self::canary`], for an authorization endpoint.
    pub(crate) fn login_endpoint(&self, url: &str, wall_ms: Option<u64>) {
        let (name, number) = (format!("{LOGIN_ENDPOINT}{url}"), wall_ms);
        self.request(Request::Number { name, number }, false);
    }

    /// Like [`Self::canary`], for a monitor's call or login.
    pub(crate) fn success(&self, subject: u64, wall_ms: Option<u64>) {
        let (name, number) = (format!("{SUCCESS}{subject}"), wall_ms);
        self.request(Request::Number { name, number }, false);
    }

    /// Requests records for sending. They arrive as [`DiskEvent::Loaded`].
    pub(crate) fn load(&self, id: LoadId, lane: u16, span: Span) {
        self.request(Request::Load { id, lane, span }, true);
    }

    /// Makes the thread finish its pending requests and exit. Returns its handle instead of joining
    /// it, because the disk may be stuck.
    pub(crate) fn finish(mut self) -> Option<JoinHandle<()>> {
        self.requests = None;
        self.wake();
        self.thread.take()
    }

    /// Ends the thread's wait for more requests in [`collect`].
    fn wake(&self) {
        if let Some(thread) = &self.thread {
            thread.thread().unpark();
        }
    }

    fn request(&self, request: Request, urgent: bool) {
        if let Some(requests) = &self.requests {
            // If the thread has exited, it has already reported why.
            let _ = requests.send((request, urgent));
        }
        if urgent {
            self.wake();
        }
    }
}

#[cfg(test)]
impl Drop for Disk {
    /// Joins the thread, so that a test can reopen the file.
    fn drop(&mut self) {
        self.requests = None;
        if let Some(thread) = self.thread.take() {
            thread.join().unwrap();
        }
    }
}

struct Worker {
    database: Database,
    key: Key,
    events: tokio::sync::mpsc::Sender<DiskEvent>,
}

impl Worker {
    /// Processes requests until the channel closes or the disk fails.
    fn run(self, requests: &mpsc::Receiver<(Request, bool)>, folder: &Path) {
        let mut checkpoint_at = None;
        while let Ok(first) = requests.recv() {
            let group = collect(first, requests);
            if let Err(error) = self.process(group) {
                // The core falls back to memory when it receives this.
                let _ = self
                    .events
                    .blocking_send(DiskEvent::Failed(error.to_string()));
                return;
            }
            let now = tokio::time::Instant::now();
            if checkpoint_at.is_none_or(|at| at <= now) {
                checkpoint_at = Some(now + CHECKPOINT_INTERVAL);
                let marked = Checkpoint::from_database(&self.database)
                    .map(|checkpoint| checkpoint.save(folder));
                // A failed checkpoint is not fatal. A real disk fault will also fail a commit.
                tracing::trace!(?marked, "spool checkpoint attempted");
            }
        }
    }

    fn process(&self, group: Vec<Request>) -> Result<(), redb::Error> {
        let (loads, writes): (Vec<Request>, Vec<Request>) = group
            .into_iter()
            .partition(|request| matches!(request, Request::Load { .. }));
        for event in self.commit(writes)? {
            self.send_event(event);
        }
        for load in loads {
            if let Request::Load { id, lane, span } = load {
                let records = self.load(lane, span)?;
                self.send_event(DiskEvent::Loaded { id, records });
            }
        }
        Ok(())
    }

    fn send_event(&self, event: DiskEvent) {
        // The receiver is gone if the agent is shutting down.
        let _ = self.events.blocking_send(event);
    }

    /// Commits the writes in one durable transaction and returns the resulting events.
    fn commit(&self, writes: Vec<Request>) -> Result<Vec<DiskEvent>, redb::Error> {
        let mut durable = None;
        let mut events = Vec::new();
        if writes.is_empty() {
            return Ok(events);
        }
        let write = self.database.begin_write()?;
        {
            let mut records = write.open_table(RECORDS)?;
            let mut lanes = write.open_table(LANES)?;
            let mut items = write.open_table(ITEMS)?;
            let mut numbers = write.open_table(NUMBERS)?;
            for request in writes {
                match request {
                    Request::Change(ticket, change) => {
                        durable = Some(ticket);
                        apply(change, &mut records, &mut lanes)?;
                    }
                    Request::Epoch { epoch, token } => {
                        numbers.insert(EPOCH, epoch)?;
                        numbers.insert(TOKEN, token)?;
                        sent::end(&mut numbers)?;
                        events.push(DiskEvent::EpochStored(epoch, token));
                    }
                    Request::Item { monitor, item } => {
                        let encrypted = item
                            .map(|item| self.key.seal(monitor.as_bytes(), &item))
                            .transpose();
                        match encrypted {
                            Ok(Some(encrypted)) => {
                                items.insert(&monitor[..], &encrypted[..])?;
                            }
                            Ok(None) => {
                                items.remove(&monitor[..])?;
                            }
                            Err(error) => {
                                tracing::warn!(%monitor, %error, "cannot encrypt a schedule item");
                            }
                        }
                    }
                    Request::Number { name, number } => {
                        match number {
                            Some(number) => numbers.insert(&name[..], number)?,
                            None => numbers.remove(&name[..])?,
                        };
                    }
                    Request::Load { .. } => {}
                }
            }
        }
        write.commit()?;
        events.extend(durable.map(DiskEvent::Durable));
        Ok(events)
    }

    /// Reads the records in `span`. Missing or corrupt records are replaced by gap records.
    fn load(&self, lane: u16, span: Span) -> Result<Vec<(u64, v1::Record)>, redb::Error> {
        let end = span.end.min(span.first.saturating_add(LOAD_RECORDS));
        let read = self.database.begin_read()?;
        let table = read.open_table(RECORDS)?;
        let (mut next, mut reason) = (span.first, v1::GapReason::SpoolFull);
        let mut records = Vec::new();
        for found in table.range((lane, span.first)..(lane, end))? {
            let (at, bytes) = found?;
            let (_, seq) = at.value();
            let row = row::read(lane, seq, bytes.value());
            let Some(record) = row.and_then(|row| v1::Record::decode(row.record).ok()) else {
                tracing::error!(
                    lane,
                    seq,
                    "state-dir: a spooled record is corrupt and will be reported as lost"
                );
                reason = v1::GapReason::SpoolDamaged;
                continue;
            };
            if next < seq {
                let lost = Span {
                    first: next,
                    end: seq,
                };
                records.push(record::gap(lost, reason));
                reason = v1::GapReason::SpoolFull;
            }
            records.push((seq, record));
            next = seq + 1;
        }
        if next < end {
            records.push(record::gap(Span { first: next, end }, reason));
        }
        Ok(records)
    }
}

/// Applies a spool change to the tables.
fn apply(
    change: Change,
    records: &mut Table<'_, (u16, u64), &'static [u8]>,
    lanes: &mut Table<'_, u16, (u64, u64, u64)>,
) -> Result<(), redb::Error> {
    let mut update_lane = |lane: u16, update: &dyn Fn((u64, u64, u64)) -> (u64, u64, u64)| {
        let current = lanes.get(lane)?.map_or((0, 0, 0), |state| state.value());
        lanes.insert(lane, update(current))?;
        Ok::<(), redb::Error>(())
    };
    match change {
        Change::Put {
            lane,
            seq,
            created_at,
            is_failure,
            record,
        } => {
            let row = row::Row {
                created_at,
                is_failure,
                record: &record,
            };
            records.insert((lane, seq), &row.write(lane, seq)[..])?;
        }
        Change::Cut { lane, cut } => {
            let (first, end) = (cut.span.first, cut.span.end);
            let is_retained = |seq: u64| cut.retained.binary_search(&seq).is_ok();
            records.retain_in((lane, first)..(lane, end), |(_, seq), _| is_retained(seq))?;
            // Store the end, so that sequence numbers are not reused even if the lane is now empty.
            update_lane(lane, &|(released, end_seq, lost)| {
                (released, end_seq.max(end), lost)
            })?;
        }
        Change::Trim {
            lane,
            released,
            lost,
        } => {
            records.retain_in((lane, 0)..(lane, released), |_, _| false)?;
            update_lane(lane, &|(_, end_seq, _)| {
                (released, end_seq.max(released), lost)
            })?;
        }
    }
    Ok(())
}

/// Collects the requests that arrive within [`GROUP_COMMIT_DELAY`]. Stops waiting as soon as one of
/// them is urgent.
///
/// The thread is parked instead of blocking on the channel, so that only urgent requests wake it.
fn collect(first: (Request, bool), requests: &mpsc::Receiver<(Request, bool)>) -> Vec<Request> {
    let deadline = tokio::time::Instant::now() + GROUP_COMMIT_DELAY;
    let (request, mut urgent) = first;
    let mut group = vec![request];
    while group.len() < MAX_GROUP_SIZE {
        match requests.try_recv() {
            Ok((request, is_urgent)) => {
                group.push(request);
                urgent |= is_urgent;
            }
            Err(TryRecvError::Empty) => {
                let wait = deadline.saturating_duration_since(tokio::time::Instant::now());
                if urgent || wait.is_zero() {
                    break;
                }
                std::thread::park_timeout(wait);
            }
            Err(TryRecvError::Disconnected) => break,
        }
    }
    group
}

#[cfg(test)]
mod loss_accounting;
#[cfg(test)]
mod tests;
