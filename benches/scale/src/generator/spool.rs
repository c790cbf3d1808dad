//! Numbers the records of a simulated agent, batches them into frames and resends them until they
//! are acknowledged.

use std::collections::VecDeque;

use prost::Message as _;
use rpc::{limits, v1};
use tokio::sync::mpsc;
use tokio::time::Instant;

use super::Counts;
use super::records::Entry;
use crate::workload::Workload;

#[derive(Default)]
struct Lane {
    /// The unacknowledged records. The first has the sequence number `released`.
    entries: VecDeque<Entry>,
    released: u64,
    /// The next sequence number to send on the current stream.
    next: u64,
    /// The lowest sequence number that no stream has sent.
    never_sent: u64,
}

impl Lane {
    fn end(&self) -> u64 {
        self.released + self.entries.len() as u64
    }
}

/// An open report stream.
struct Stream {
    requests: mpsc::Sender<v1::ReportRequest>,
    session: u64,
    /// Number of further records that may be in flight.
    credit: usize,
    /// Number of records in each unacknowledged frame.
    in_flight: VecDeque<usize>,
}

pub(super) struct Spool {
    lanes: Vec<Lane>,
    epoch: u64,
    token: u64,
    stream: Option<Stream>,
    /// The lane at which the next frame starts, so that a backlog starves no lane.
    cursor: usize,
    unsent: usize,
    /// When the unsent records must be sent, even if they do not fill a frame.
    due: Option<Instant>,
    /// Holds the counts of records and results.
    pub(super) counts: Counts,
}

impl Spool {
    pub(super) fn new() -> Self {
        Self {
            lanes: (0..limits::LANES).map(|_| Lane::default()).collect(),
            epoch: 0,
            token: 0,
            stream: None,
            cursor: 0,
            unsent: 0,
            due: None,
            counts: Counts::default(),
        }
    }

    /// Adds a record that must be sent by `due`. Returns its sequence number.
    pub(super) fn push(&mut self, lane: usize, entry: Entry, due: Instant) -> u64 {
        self.counts.records += 1;
        self.counts.results += u64::from(entry.is_result());
        self.unsent += 1;
        self.due = Some(self.due.map_or(due, |earlier| earlier.min(due)));
        self.lanes[lane].entries.push_back(entry);
        self.lanes[lane].end() - 1
    }

    /// Returns the sequence number of each lane's next record.
    pub(super) fn ends(&self) -> Vec<u64> {
        self.lanes.iter().map(Lane::end).collect()
    }

    /// Returns whether every record before `ends` is acknowledged. Totals cannot show that, because
    /// a cluster keeps acknowledging the lanes of its other replicas while one is down.
    pub(super) fn is_acknowledged(&self, ends: &[u64]) -> bool {
        let mut lanes = self.lanes.iter().zip(ends);
        lanes.all(|(lane, end)| lane.released >= *end)
    }

    /// Returns the fields of a stream's first message that describe the spool.
    pub(super) fn hello(&self) -> v1::ReportHello {
        let lanes = (0..).zip(&self.lanes).filter(|(_, lane)| lane.end() > 0);
        let starts = lanes.map(|(number, lane)| v1::LaneStart {
            lane: number,
            oldest_seq: lane.released,
            end_seq: Some(lane.never_sent),
        });
        v1::ReportHello {
            epoch: self.epoch,
            token: Some(self.token),
            lanes: starts.collect(),
            ..Default::default()
        }
    }

    /// Starts to send on a new stream, beginning with the records that the coordinator lacks.
    pub(super) fn open(
        &mut self,
        opened: &v1::ReportOpened,
        requests: mpsc::Sender<v1::ReportRequest>,
    ) {
        (self.epoch, self.token) = (opened.epoch, opened.token);
        self.release(&opened.lanes);
        let states = opened.lanes.iter();
        let stored: u64 = states.map(|state| state.prefix_end - state.lost).sum();
        self.counts.lost_records = self.counts.acknowledged_records.saturating_sub(stored);
        for lane in &mut self.lanes {
            lane.next = lane.released;
        }
        self.unsent = self.lanes.iter().map(|lane| lane.entries.len()).sum();
        self.due = Some(Instant::now());
        self.stream = Some(Stream {
            requests,
            session: opened.session,
            credit: opened.credit_records as usize,
            in_flight: VecDeque::new(),
        });
    }

    pub(super) fn close(&mut self) {
        self.stream = None;
    }

    pub(super) fn handle_ack(&mut self, ack: &v1::ReportAck) {
        if let Some(stream) = &mut self.stream {
            stream.credit += stream.in_flight.pop_front().unwrap_or_default();
        }
        self.release(&ack.lanes);
    }

    /// Releases the applied prefix of each lane. Records are sent in order, so no runs follow it.
    fn release(&mut self, states: &[v1::LaneState]) {
        for state in states {
            let lane = &mut self.lanes[state.lane as usize];
            while lane.released < state.prefix_end
                && let Some(entry) = lane.entries.pop_front()
            {
                lane.released += 1;
                self.counts.acknowledged_records += 1;
                self.counts.acknowledged_results += u64::from(entry.is_result());
            }
            // An earlier session may have delivered records that this one has yet to resend.
            self.unsent -= lane.released.saturating_sub(lane.next) as usize;
            lane.next = lane.next.max(lane.released);
        }
    }

    /// Returns `false` if the stream is closed or congested.
    pub(super) fn send(&self, message: v1::report_request::Message) -> bool {
        let message = Some(message);
        let stream = self.stream.as_ref();
        stream.is_some_and(|stream| {
            stream
                .requests
                .try_send(v1::ReportRequest { message })
                .is_ok()
        })
    }

    /// Sends the frames that are full or due, as far as the credit allows.
    pub(super) fn flush(&mut self, workload: &Workload, now: Instant, sent_at_us: u64) {
        let is_due = self.due.is_some_and(|due| due <= now);
        let least = if is_due { 1 } else { limits::FRAME_RECORDS };
        while self.unsent >= least
            && let Some(stream) = &self.stream
            && stream.credit >= limits::FRAME_RECORDS
            && stream.requests.capacity() > 0
        {
            let session = stream.session;
            let slices = self.take_slices(workload);
            let records = slices.iter().map(|slice| slice.records.len()).sum();
            if let Some(stream) = &mut self.stream {
                stream.credit -= records;
                stream.in_flight.push_back(records);
            }
            let frame = v1::EvidenceFrame {
                session,
                slices,
                sent_at_us,
            };
            // If the stream has just closed, the next one sends these records again.
            self.send(v1::report_request::Message::Frame(frame));
        }
        if self.unsent == 0 {
            self.due = None;
        }
    }

    /// Returns as many unsent records as fit into a frame, and marks them as sent.
    fn take_slices(&mut self, workload: &Workload) -> Vec<v1::Slice> {
        let mut records = self.unsent.min(limits::FRAME_RECORDS);
        let (mut slices, mut bytes) = (Vec::new(), 0);
        while records > 0 && bytes < limits::FRAME_BYTES {
            let lane = &mut self.lanes[self.cursor];
            let unsent = lane.entries.range((lane.next - lane.released) as usize..);
            let unsent = unsent.take(records.min(limits::SLICE_RECORDS));
            let fitting = unsent.map_while(|entry| {
                let record = (bytes < limits::FRAME_BYTES).then(|| entry.record(workload))?;
                bytes += record.encoded_len();
                Some(record)
            });
            let slice = v1::Slice {
                lane: self.cursor as u32,
                first_seq: lane.next,
                records: fitting.collect(),
            };
            records -= slice.records.len();
            self.unsent -= slice.records.len();
            lane.next += slice.records.len() as u64;
            lane.never_sent = lane.never_sent.max(lane.next);
            if !slice.records.is_empty() {
                slices.push(slice);
            }
            self.cursor = (self.cursor + 1) % self.lanes.len();
        }
        slices
    }
}

#[cfg(test)]
mod tests {
    use super::super::records::Content;
    use super::*;

    fn push(spool: &mut Spool, lane: usize) {
        let entry = Entry {
            monitor: 0,
            generation: 1,
            content: Content::ToolList,
        };
        spool.push(lane, entry, Instant::now());
    }

    fn acknowledge_first(spool: &mut Spool, lane: u32) {
        spool.release(&[v1::LaneState {
            lane,
            prefix_end: 1,
            ..Default::default()
        }]);
    }

    #[test]
    fn frames_of_large_records_stay_within_the_limit() {
        let workload = Workload::new(1, 1, 1, std::time::Duration::from_secs(60));
        let mut spool = Spool::new();
        for n in 0..1000 {
            push(&mut spool, n % 3);
        }
        let mut sent = 0;
        while spool.unsent > 0 {
            let slices = spool.take_slices(&workload);
            let records = slices.iter().flat_map(|slice| &slice.records);
            let sizes: Vec<usize> = records.map(|it| it.encoded_len()).collect();
            assert!(sizes[1..].iter().sum::<usize>() < limits::FRAME_BYTES);
            sent += sizes.len();
        }
        assert_eq!(sent, 1000);
    }

    #[test]
    fn later_record_of_another_lane_does_not_count_as_acknowledgement() {
        let mut spool = Spool::new();
        push(&mut spool, 1);
        let ends = spool.ends();
        push(&mut spool, 2);
        acknowledge_first(&mut spool, 2);
        assert!(!spool.is_acknowledged(&ends));
        acknowledge_first(&mut spool, 1);
        assert!(spool.is_acknowledged(&ends));
    }
}
