//! Batches spooled records into frames for the report stream, and decides when to send them.
//!
//! Live records, created since the stream opened, are sent before the backlog, which accumulated
//! while the link was down.

use std::collections::{BTreeMap, VecDeque};
use std::time::Instant;

use delivery::{Applied, LaneSender, Span};
use prost::Message as _;
use rpc::{limits, v1};

use crate::record;
use crate::spool::{Lookup, Spool};

/// Maximum number of unacknowledged backlog records. At a busy coordinator, live records queue
/// behind them.
const MAX_BACKLOG_IN_FLIGHT: usize = 1024;

/// A slice ends with the record that brings it to this size, so that its frame stays within
/// [`limits::MAX_FRAME_BYTES`].
const SLICE_BYTES: usize = 2 * limits::FRAME_BYTES;

/// Returns how many of `records` fit into one slice.
fn fitting<'a>(records: impl IntoIterator<Item = &'a v1::Record>) -> usize {
    let mut bytes = 0;
    let fits = |record: &&v1::Record| {
        let has_room = bytes < SLICE_BYTES;
        bytes += record.encoded_len();
        has_room
    };
    records.into_iter().take_while(fits).count()
}

/// The sending state of one report stream.
#[derive(Debug)]
pub(crate) struct Frames {
    session: u64,
    senders: BTreeMap<u16, LaneSender>,
    /// Frames that were sent but not yet acknowledged.
    in_flight: VecDeque<SentFrame>,
    /// Maximum number of unacknowledged records that the coordinator allows.
    credit: usize,
    /// When the oldest unsent record was added.
    oldest: Option<Instant>,
    urgent: bool,
    /// Number of records not yet sent on this stream.
    pending: usize,
    last_sent_at: Option<Instant>,
    /// The disk read in progress. Nothing else is offered until it completes.
    loading: Option<Loading>,
    /// Records read from disk and not yet sent.
    loaded: VecDeque<(u16, u64, v1::Record)>,
    /// The unprocessed remainder of the span that a lane last offered.
    rest: Option<(u16, Span)>,
    /// Whether the current span belongs to the backlog.
    is_backlog: bool,
    /// Whether the backlog is paused until the next acknowledgement.
    is_backlog_paused: bool,
    /// The ID of the most recent disk read.
    last_load_id: LoadId,
}

/// The number of records in a sent frame, and how many of them were backlog.
#[derive(Debug, Default)]
struct SentFrame {
    records: usize,
    backlog: usize,
}

/// A span that is being read from disk.
#[derive(Debug)]
struct Loading {
    id: LoadId,
    lane: u16,
    span: Span,
    is_requested: bool,
}

/// Matches a disk read to its request: the agent's own stream counter, and a counter of reads on
/// that stream.
pub(crate) type LoadId = (u64, u64);

impl Frames {
    /// Creates the state for a new stream. `stream` is the agent's stream counter, and `opened`
    /// lists the records that the coordinator has already applied.
    pub(crate) fn open(
        stream: u64,
        opened: &v1::ReportOpened,
        spool: &Spool,
        now: Instant,
    ) -> Self {
        let mut senders = BTreeMap::new();
        for lane in spool.lanes() {
            let reported = opened
                .lanes
                .iter()
                .find(|state| state.lane == u32::from(lane));
            let applied = reported.and_then(applied_from).unwrap_or_default();
            senders.insert(
                lane,
                LaneSender::new(spool.released(lane), spool.end(lane), applied),
            );
        }
        // Dropped records must be reported too.
        let waiting = spool.len() + spool.gaps();
        Self {
            session: opened.session,
            senders,
            in_flight: VecDeque::new(),
            credit: usize::try_from(opened.credit_records).unwrap_or(usize::MAX),
            // The backlog is due immediately.
            oldest: (waiting > 0).then_some(now),
            urgent: waiting > 0,
            pending: usize::try_from(waiting).unwrap_or(usize::MAX),
            last_sent_at: None,
            loading: None,
            loaded: VecDeque::new(),
            rest: None,
            is_backlog: false,
            is_backlog_paused: false,
            last_load_id: (stream, 0),
        }
    }

    /// Notes that a new record in `lane` is ready to send.
    pub(crate) fn handle_added(&mut self, lane: u16, spool: &Spool, urgent: bool, now: Instant) {
        let sender = self.senders.entry(lane).or_insert_with(|| {
            // The lane was created after the stream opened, so all of its records are live.
            let released = spool.released(lane);
            LaneSender::new(released, released, Applied::default())
        });
        sender.handle_added(spool.end(lane));
        self.oldest.get_or_insert(now);
        self.urgent |= urgent;
        self.pending += 1;
    }

    /// Returns when the next frame is due, or `None` if there is nothing to send or no credit.
    pub(crate) fn poll_timeout(&self) -> Option<Instant> {
        if self.loading.is_some() && self.loaded.is_empty() {
            return None;
        }
        let oldest = self.oldest.filter(|_| self.has_credit())?;
        if self.pending >= limits::FRAME_RECORDS {
            return Some(oldest);
        }
        if self.urgent {
            return Some(self.last_sent_at.map_or(oldest, |last_sent_at| {
                last_sent_at + limits::URGENT_FRAME_GAP
            }));
        }
        Some(oldest + limits::FRAME_AGE)
    }

    /// Returns the next frame, or `None` if nothing can be sent.
    pub(crate) fn poll_frame(
        &mut self,
        spool: &Spool,
        sent_at_us: u64,
        now: Instant,
    ) -> Option<v1::EvidenceFrame> {
        if !self.has_credit() {
            return None;
        }
        let mut frame = v1::EvidenceFrame {
            session: self.session,
            slices: Vec::new(),
            sent_at_us,
        };
        self.is_backlog_paused = false;
        self.in_flight.push_back(SentFrame::default());
        let (mut records, mut bytes) = (0, 0);
        while records < limits::FRAME_RECORDS && bytes < limits::FRAME_BYTES {
            let max_records = limits::SLICE_RECORDS.min(limits::FRAME_RECORDS - records);
            let Some(slice) = self.slice(spool, max_records) else {
                break;
            };
            records += slice.records.len();
            if let Some(sent) = self.in_flight.back_mut() {
                sent.records = records;
                sent.backlog += usize::from(self.is_backlog) * slice.records.len();
            }
            let sizes = slice.records.iter().map(prost::Message::encoded_len);
            bytes += sizes.sum::<usize>();
            frame.slices.push(slice);
        }
        self.last_sent_at = Some(now);
        self.pending = self.pending.saturating_sub(records);
        if self.is_backlog_paused || (frame.slices.is_empty() && self.loading.is_none()) {
            (self.oldest, self.urgent, self.pending) = (None, false, 0);
        }
        if frame.slices.is_empty() {
            self.in_flight.pop_back();
            return None;
        }
        debug_assert!(frame.encoded_len() <= limits::MAX_FRAME_BYTES);
        Some(frame)
    }

    /// Returns the next slice: consecutive records of one lane.
    fn slice(&mut self, spool: &Spool, max_records: usize) -> Option<v1::Slice> {
        if !self.loaded.is_empty() {
            return self.loaded_slice(max_records);
        }
        while self.loading.is_none() {
            let (lane, span) = match self.rest.take() {
                Some(rest) => rest,
                None => self.offer(max_records)?,
            };
            let end = span.end.min(span.first.saturating_add(max_records as u64));
            let next = Span { end, ..span };
            let (first_seq, records) = match spool.read(lane, next) {
                Lookup::Nothing => continue, // Acknowledged in the meantime.
                Lookup::InMemory(first_seq, mut records) => {
                    records.truncate(fitting(&records));
                    self.set_rest(lane, first_seq + records.len() as u64, span.end);
                    (first_seq, records)
                }
                Lookup::Dropped(lost) => {
                    if let Some(sender) = self.senders.get_mut(&lane) {
                        sender.handle_told(lost);
                    }
                    self.set_rest(lane, lost.end, span.end);
                    let (seq, gap) = record::gap(lost, v1::GapReason::SpoolFull);
                    (seq, vec![gap])
                }
                Lookup::OnDisk(on_disk) => {
                    self.set_rest(lane, on_disk.end, span.end);
                    self.start_load(lane, on_disk);
                    continue;
                }
            };
            return Some(v1::Slice {
                lane: lane.into(),
                first_seq,
                records,
            });
        }
        None
    }

    /// Saves the remainder of an offered span for the next slice.
    fn set_rest(&mut self, lane: u16, first: u64, end: u64) {
        let rest = Span { first, end };
        self.rest = (!rest.is_empty()).then_some((lane, rest));
    }

    /// Returns the next run of consecutive records that were read from disk.
    fn loaded_slice(&mut self, max_records: usize) -> Option<v1::Slice> {
        let (lane, first_seq, record) = self.loaded.pop_front()?;
        let loaded = self.loaded.iter().map(|(_, _, record)| record);
        let max_records = fitting([&record].into_iter().chain(loaded).take(max_records));
        let mut records = vec![record];
        while records.len() < max_records {
            let next = first_seq + records.len() as u64;
            // A gap record must be the first record of its slice.
            let fits = |(record_lane, seq, record): &mut (u16, u64, v1::Record)| {
                *record_lane == lane && *seq == next && !record::is_gap(record)
            };
            let Some((_, _, record)) = self.loaded.pop_front_if(fits) else {
                break;
            };
            records.push(record);
        }
        Some(v1::Slice {
            lane: lane.into(),
            first_seq,
            records,
        })
    }

    fn start_load(&mut self, lane: u16, span: Span) {
        self.last_load_id.1 += 1;
        self.loading = Some(Loading {
            id: self.last_load_id,
            lane,
            span,
            is_requested: false,
        });
    }

    /// Returns the span to read from disk. Each read is returned only once.
    pub(crate) fn poll_load(&mut self) -> Option<(LoadId, u16, Span)> {
        let loading = self
            .loading
            .as_mut()
            .filter(|loading| !loading.is_requested)?;
        loading.is_requested = true;
        Some((loading.id, loading.lane, loading.span))
    }

    /// Accepts records that were read from disk.
    pub(crate) fn handle_loaded(&mut self, id: LoadId, records: Vec<(u64, v1::Record)>) {
        let is_match = |loading: &mut Loading| loading.id == id;
        let Some(loading) = self.loading.take_if(is_match) else {
            return; // The read belongs to an earlier stream.
        };
        if let Some((last, _)) = records.last()
            && last + 1 < loading.span.end
        {
            // The span was larger than one read covers.
            let span = Span {
                first: last + 1,
                end: loading.span.end,
            };
            self.start_load(loading.lane, span);
        }
        let records = records.into_iter();
        self.loaded
            .extend(records.map(|(seq, record)| (loading.lane, seq, record)));
    }

    /// Chooses the next span to send. The priority across all lanes is live records, then holes
    /// that block live records, then the remaining backlog.
    fn offer(&mut self, max_records: usize) -> Option<(u16, Span)> {
        let mut lanes = self.senders.iter_mut();
        let live = lanes.find_map(|(lane, c)| Some((*lane, c.poll_live(max_records)?.span)));
        self.is_backlog = live.is_none();
        if live.is_some() {
            return live;
        }
        let backlog = self.in_flight.iter().map(|sent| sent.backlog);
        self.is_backlog_paused = backlog.sum::<usize>() + max_records > MAX_BACKLOG_IN_FLIGHT;
        if self.is_backlog_paused {
            return None;
        }
        let mut lanes = self.senders.iter_mut();
        let hole = lanes.find_map(|(lane, c)| Some((*lane, c.poll_hole(max_records)?.span)));
        let mut lanes = self.senders.iter_mut();
        hole.or_else(|| lanes.find_map(|(lane, c)| Some((*lane, c.poll_offer(max_records)?.span))))
    }

    /// Handles the acknowledgement of a frame and releases the applied records from the spool.
    pub(crate) fn handle_ack(&mut self, ack: &v1::ReportAck, spool: &mut Spool) {
        self.in_flight.pop_front();
        if std::mem::take(&mut self.is_backlog_paused) {
            // The paused backlog is due immediately.
            self.oldest = self.oldest.or(self.last_sent_at);
            self.pending += limits::FRAME_RECORDS;
        }
        for state in &ack.lanes {
            let Some(lane) = u16::try_from(state.lane).ok() else {
                continue;
            };
            if let (Some(sender), Some(applied)) =
                (self.senders.get_mut(&lane), applied_from(state))
            {
                let lost = applied.lost();
                spool.release(lane, sender.handle_ack(applied), lost);
            }
        }
    }

    fn has_credit(&self) -> bool {
        let waiting: usize = self.in_flight.iter().map(|sent| sent.records).sum();
        waiting + limits::FRAME_RECORDS <= self.credit
    }
}

fn applied_from(state: &v1::LaneState) -> Option<Applied> {
    let runs = state.runs.iter().map(|run| Span {
        first: run.first,
        end: run.end,
    });
    let applied = Applied::new(state.prefix_end, runs.collect()).ok()?;
    Some(applied.with_lost(state.lost))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::spool::Lane;
    use std::collections::BTreeMap;

    const CREDIT: u32 = 8192;

    fn now() -> Instant {
        tokio::time::Instant::now().into_std()
    }

    fn record(n: u64) -> v1::Record {
        v1::Record {
            other_boot_id: n.to_string(),
            ..Default::default()
        }
    }

    /// Returns a spool with `records` records in one lane, all on disk and none in memory.
    fn on_disk(lane: u16, records: u64) -> Spool {
        let mut lane_state = Lane::restored(0, 0);
        for seq in 0..records {
            lane_state.restore_record(seq, 10, 0, false);
        }
        Spool::on_disk("b", u64::MAX, BTreeMap::from([(lane, lane_state)]))
    }

    fn opened() -> v1::ReportOpened {
        v1::ReportOpened {
            session: 1,
            credit_records: CREDIT,
            ..Default::default()
        }
    }

    fn sent(frame: &v1::EvidenceFrame) -> Vec<(u32, u64, usize)> {
        let slices = frame.slices.iter();
        slices
            .map(|slice| (slice.lane, slice.first_seq, slice.records.len()))
            .collect()
    }

    fn numbered(span: std::ops::Range<u64>) -> Vec<(u64, v1::Record)> {
        span.map(|seq| (seq, record(seq))).collect()
    }

    /// Each batch is requested once and becomes due as soon as it is loaded.
    #[test]
    fn records_on_disk_are_read_in_batches() {
        let spool = on_disk(3, 100);
        let mut frames = Frames::open(1, &opened(), &spool, now());
        assert!(frames.poll_frame(&spool, 0, now()).is_none());
        assert_eq!(frames.poll_timeout(), None, "it waits for the disk");
        let (id, lane, span) = frames.poll_load().unwrap();
        assert_eq!((lane, span), (3, Span { first: 0, end: 64 }));
        assert_eq!(frames.poll_load(), None, "asked once");
        frames.handle_loaded(id, numbered(0..10));
        assert!(frames.poll_timeout().is_some(), "loaded records are due");
        let (rest, _, span) = frames.poll_load().unwrap();
        assert_eq!(span, Span { first: 10, end: 64 });
        let frame = frames.poll_frame(&spool, 0, now()).unwrap();
        assert_eq!(sent(&frame), [(3, 0, 10)]);
        // Records 10 to 19 are corrupt, so the disk returns a gap record for them.
        let lost = Span { first: 10, end: 20 };
        let mut read = vec![record::gap(lost, v1::GapReason::SpoolDamaged)];
        read.extend(numbered(20..64));
        frames.handle_loaded(rest, read);
        let frame = frames.poll_frame(&spool, 0, now()).unwrap();
        assert_eq!(sent(&frame), [(3, 19, 45)]);
        let (last, _, span) = frames.poll_load().unwrap();
        assert_eq!(
            span,
            Span {
                first: 64,
                end: 100
            }
        );
        frames.handle_loaded(last, numbered(64..100));
        let frame = frames.poll_frame(&spool, 0, now()).unwrap();
        assert_eq!(sent(&frame), [(3, 64, 36)]);
        assert!(frames.poll_frame(&spool, 0, now()).is_none());
        assert_eq!(frames.poll_timeout(), None);
    }

    #[test]
    fn largest_records_do_not_overflow_a_frame() {
        let large = v1::Record {
            other_boot_id: "x".repeat(limits::MAX_RECORD_BYTES - 8),
            ..Default::default()
        };
        let mut in_memory = Spool::in_memory("b", u64::MAX);
        for _ in 0..64 {
            in_memory.push(3, large.clone(), false);
        }
        for spool in [in_memory, on_disk(3, 64)] {
            let (mut frames, mut next) = (Frames::open(1, &opened(), &spool, now()), 0);
            for _ in 0..64 {
                if let Some(frame) = frames.poll_frame(&spool, 0, now()) {
                    assert!(frame.encoded_len() <= limits::MAX_FRAME_BYTES);
                    for (_, first, count) in sent(&frame) {
                        assert_eq!(first, next);
                        next += count as u64;
                    }
                }
                if let Some((id, ..)) = frames.poll_load() {
                    frames.handle_loaded(id, (0..64).map(|seq| (seq, large.clone())).collect());
                }
            }
            assert_eq!(next, 64);
        }
    }

    #[test]
    fn consecutive_dropped_records_are_reported_as_one_gap() {
        let mut spool = Spool::in_memory("b", 20_000);
        for n in 0..5000 {
            spool.push(3, record(n), false);
            spool.enforce_size_limit();
        }
        let dropped = spool.gaps();
        assert!(dropped > 1000 && spool.len() + dropped == 5000);
        let mut frames = Frames::open(1, &opened(), &spool, now());
        let (mut records, mut gaps) = (0, Vec::new());
        while let Some(frame) = frames.poll_frame(&spool, 0, now()) {
            for slice in frame.slices {
                records += slice.records.len() as u64;
                if let Some(v1::record::Kind::Gap(gap)) = &slice.records[0].kind {
                    assert!(gap.in_place && gap.end_seq == slice.first_seq);
                    gaps.push((gap.first_seq, gap.end_seq + 1));
                }
            }
            frames.in_flight.clear();
        }
        assert_eq!((records, gaps), (spool.len() + 1, vec![(0, dropped)]));
    }

    /// This holds however large the backlog is and however slowly the coordinator acknowledges.
    #[test]
    fn backlog_does_not_block_live_records() {
        let mut spool = Spool::in_memory("b", 1 << 20);
        for n in 0..5000 {
            spool.push(3, record(n), false);
        }
        let mut frames = Frames::open(1, &opened(), &spool, now());
        let mut records = 0;
        while let Some(frame) = frames.poll_frame(&spool, 0, now()) {
            records += sent(&frame).iter().map(|(.., count)| count).sum::<usize>();
        }
        assert_eq!(records, MAX_BACKLOG_IN_FLIGHT);
        assert_eq!(frames.poll_timeout(), None, "it waits for the coordinator");
        spool.push(7, record(0), false);
        frames.handle_added(7, &spool, false, now());
        assert!(frames.poll_timeout().is_some());
        let frame = frames.poll_frame(&spool, 0, now()).unwrap();
        assert_eq!(sent(&frame), [(7, 0, 1)]);
        assert_eq!(frames.poll_timeout(), None);
        let state = v1::LaneState {
            lane: 3,
            prefix_end: 256,
            ..Default::default()
        };
        let ack = v1::ReportAck { lanes: vec![state] };
        frames.handle_ack(&ack, &mut spool);
        assert!(frames.poll_timeout().is_some_and(|due| due <= now()));
        let frame = frames.poll_frame(&spool, 0, now()).unwrap();
        assert_eq!(sent(&frame)[0], (3, MAX_BACKLOG_IN_FLIGHT as u64, 64));
    }

    /// After many broken streams, a lane can reach its maximum number of runs. Its live records
    /// must then wait until a hole is filled.
    #[test]
    fn hole_that_blocks_live_records_is_filled_first() {
        let mut spool = Spool::in_memory("b", 1 << 20);
        for n in 0..5000 {
            spool.push(3, record(n), false);
        }
        for n in 0..20 {
            spool.push(7, record(n), false);
        }
        let run = |n: u64| v1::Run {
            first: 2 * n + 1,
            end: 2 * n + 2,
        };
        let state = v1::LaneState {
            lane: 7,
            runs: (0..8).map(run).collect(),
            ..Default::default()
        };
        let opened = v1::ReportOpened {
            lanes: vec![state],
            ..opened()
        };
        let mut frames = Frames::open(1, &opened, &spool, now());
        spool.push(7, record(20), false);
        frames.handle_added(7, &spool, false, now());
        let frame = frames.poll_frame(&spool, 0, now()).unwrap();
        assert_eq!(sent(&frame)[..2], [(7, 16, 4), (7, 20, 1)]);
    }

    /// Every coordinator numbers its sessions from 1, so disk reads are identified by the agent's
    /// own stream counter.
    #[test]
    fn disk_read_for_an_earlier_stream_is_ignored() {
        let spool = on_disk(3, 10);
        let mut before = Frames::open(1, &opened(), &spool, now());
        assert!(before.poll_frame(&spool, 0, now()).is_none());
        let (late, _, _) = before.poll_load().unwrap();
        let mut frames = Frames::open(2, &opened(), &spool, now());
        assert!(frames.poll_frame(&spool, 0, now()).is_none());
        frames.handle_loaded(late, numbered(0..10));
        assert!(frames.poll_frame(&spool, 0, now()).is_none());
        assert!(
            frames.poll_load().is_some(),
            "the new stream still needs its own read"
        );
    }
}
