//! One simulated agent: its schedule, and the records that its probes would produce.

use std::cmp::Reverse;
use std::collections::{BinaryHeap, HashMap};
use std::sync::Arc;
use std::time::Duration;

use jiff::Timestamp;
use rpc::v1::watch_response::Message;
use rpc::{limits, v1};
use tokio::time::Instant;

use super::Counts;
use super::records::{CANARY_MASK, Cause, Content, Entry, Outcome, SERIES};
use super::spool::Spool;
use crate::workload::{Outage, Workload, monitor_number};

struct Monitor {
    generation: u64,
    lane: usize,
    interval: Duration,
    next_slot: u64,
    next_at: Instant,
    /// The open latency windows, or `None` before the first probe.
    windows: Option<Windows>,
    /// The report stream on which the tool list was last reported.
    tool_list_stream: Option<u64>,
}

struct Windows {
    first_seq: u64,
    probes_left: u8,
    samples: u8,
}

pub(super) struct Agent {
    workload: Arc<Workload>,
    boot: Instant,
    /// Indexed by the monitor's number.
    monitors: Vec<Option<Monitor>>,
    /// The next slot of each monitor. Entries that a schedule change has replaced are skipped.
    slots: BinaryHeap<Reverse<(Instant, u32)>>,
    confirmations: Vec<(u32, v1::ConfirmationRequest)>,
    pub(super) spool: Spool,
    /// Number of report streams that have been opened.
    streams: u64,
    sends_window_parts: bool,
    next_heartbeat: Instant,
    is_in_snapshot: bool,
    /// Holds the counts that the spool does not.
    counts: Counts,
    pub(super) is_paused: bool,
    pub(super) outage: Option<Outage>,
    pub(super) failures: HashMap<u32, Vec<Timestamp>>,
}

impl Agent {
    pub(super) fn new(workload: Arc<Workload>) -> Self {
        let now = Instant::now();
        Self {
            monitors: (0..workload.monitors).map(|_| None).collect(),
            workload,
            boot: now,
            slots: BinaryHeap::new(),
            confirmations: Vec::new(),
            spool: Spool::new(),
            streams: 0,
            sends_window_parts: false,
            next_heartbeat: now,
            is_in_snapshot: false,
            counts: Counts::default(),
            is_paused: false,
            outage: None,
            failures: HashMap::new(),
        }
    }

    pub(super) const fn counts(&self) -> Counts {
        self.counts.add(self.spool.counts)
    }

    pub(super) fn handle_opened(&mut self, opened: &v1::ReportOpened) {
        self.sends_window_parts = opened.accepts_window_parts && !self.workload.separates_windows;
        self.streams += 1;
        self.next_heartbeat = Instant::now();
    }

    /// Handles a message of the watch stream. Returns the revision to acknowledge, if any.
    pub(super) fn handle_watch(&mut self, message: Message) -> anyhow::Result<Option<u64>> {
        let (revision, items, more) = match message {
            Message::Snapshot(snapshot) => {
                self.is_in_snapshot = true;
                (snapshot.revision, snapshot.items, snapshot.more)
            }
            Message::Delta(delta) => {
                for name in &delta.removed_monitor_ids {
                    self.replace(monitor_number(name)?, None);
                }
                (delta.revision, delta.upserts, delta.more)
            }
            Message::Confirm(request) => {
                let number = monitor_number(&request.monitor_id)?;
                self.confirmations.push((number, request));
                return Ok(None);
            }
            Message::Surface(request) => {
                let due = Instant::now() + limits::FRAME_AGE;
                self.push(monitor_number(&request.monitor_id)?, Content::ToolList, due);
                return Ok(None);
            }
            Message::GoAway(go_away) => anyhow::bail!("{}", go_away.why),
            Message::Peers(_)
            | Message::Endpoints(_)
            | Message::Hold(_)
            | Message::OnDemand(_)
            | Message::OnDemandCancel(_)
            | Message::Trace(_)
            | Message::Renewal(_) => return Ok(None),
        };
        for item in items.iter().filter(|item| item.probe.is_some()) {
            self.upsert(monitor_number(&item.monitor_id)?, item);
        }
        if !more && std::mem::take(&mut self.is_in_snapshot) {
            self.counts.snapshots += 1;
        }
        Ok(Some(revision))
    }

    fn upsert(&mut self, number: u32, item: &v1::ScheduleItem) {
        let interval = Duration::from_millis(item.interval_ms.into());
        let mut monitor = Monitor {
            generation: item.generation,
            lane: item.lane as usize,
            interval,
            next_slot: item.next_slot,
            next_at: Instant::now() + Duration::from_millis(item.next_slot_in_ms.into()),
            windows: None,
            tool_list_stream: None,
        };
        if let Some(old) = &mut self.monitors[number as usize] {
            if (old.generation, old.interval) == (item.generation, interval) {
                return;
            }
            self.counts.changes += u64::from(old.generation != item.generation);
            monitor.windows = old.windows.take();
        }
        self.slots.push(Reverse((monitor.next_at, number)));
        self.replace(number, Some(monitor));
    }

    fn replace(&mut self, number: u32, new: Option<Monitor>) {
        let interval = self.workload.interval;
        let count = |monitor: &Option<Monitor>| {
            u64::from(monitor.as_ref().is_some_and(|m| m.interval == interval))
        };
        self.counts.scheduled += count(&new);
        let old = std::mem::replace(&mut self.monitors[number as usize], new);
        self.counts.scheduled -= count(&old);
    }

    /// Runs the probes that are due, and sends the frames and the heartbeat that are due.
    pub(super) fn tick(&mut self, now: Instant) {
        if !self.is_paused {
            self.run_slots(now);
            for (number, request) in std::mem::take(&mut self.confirmations) {
                self.probe(number, Cause::Confirmation(request.into()), false, now);
            }
        }
        self.flush(now);
        if self.next_heartbeat <= now && self.spool.send(self.heartbeat(now)) {
            self.next_heartbeat = now + limits::HEARTBEAT;
        }
    }

    pub(super) fn flush(&mut self, now: Instant) {
        self.spool.flush(&self.workload, now, self.micros(now));
    }

    fn run_slots(&mut self, now: Instant) {
        while let Some(&Reverse((at, number))) = self.slots.peek()
            && at <= now
        {
            self.slots.pop();
            let monitor = self.monitors[number as usize].as_mut();
            let Some(monitor) = monitor.filter(|monitor| monitor.next_at == at) else {
                continue;
            };
            let slot = monitor.next_slot;
            monitor.next_slot += 1;
            monitor.next_at += monitor.interval;
            self.slots.push(Reverse((monitor.next_at, number)));
            // An agent repeats the responder and the tool list once an hour.
            let is_repeat =
                fastrand::u64(..limits::SURFACE_AGAIN.as_secs()) < monitor.interval.as_secs();
            let has_responder = is_repeat || monitor.tool_list_stream.is_none();
            let has_tool_list = is_repeat || monitor.tool_list_stream != Some(self.streams);
            monitor.tool_list_stream = Some(self.streams);
            let Some(seq) = self.probe(number, Cause::Slot(slot), has_responder, now) else {
                continue;
            };
            self.record_latencies(number, seq, now);
            if has_tool_list {
                let at_us = self.micros(now);
                self.push(
                    number,
                    Content::ToolListSeen { at_us },
                    now + limits::FRAME_AGE,
                );
            }
        }
    }

    /// Spools an outcome, and the self-test after a failure. Returns the outcome's sequence number
    /// if the probe succeeded.
    fn probe(
        &mut self,
        number: u32,
        cause: Cause,
        has_responder: bool,
        now: Instant,
    ) -> Option<u64> {
        let failure = self.outage.filter(|outage| outage.affects(number));
        let is_urgent = failure.is_some() || matches!(cause, Cause::Confirmation(_));
        let due = if is_urgent {
            now
        } else {
            now + limits::FRAME_AGE
        };
        let outcome = Outcome {
            cause,
            ended_at_us: self.micros(now),
            failure,
            has_responder,
        };
        let seq = self.push(number, Content::Outcome(outcome), due)?;
        if failure.is_none() {
            return Some(seq);
        }
        let failures = self.failures.entry(number).or_default();
        failures.push(telemetry::clock::wall());
        self.push(number, Content::Attestation { of_seq: seq }, due);
        None
    }

    /// Counts a successful probe, and spools the monitor's latency windows if they close.
    ///
    /// The first windows close at once with one sample, where a real agent waits 30 s. The second
    /// ones close after a random number of probes but are full, so that the upload rate is that of
    /// an agent that has run for hours.
    fn record_latencies(&mut self, number: u32, seq: u64, now: Instant) {
        let Some(monitor) = &mut self.monitors[number as usize] else {
            return;
        };
        let full = window::MAX_AGE.div_duration_f64(monitor.interval).ceil() as u8;
        let (first_seq, samples, probes_left) = match &mut monitor.windows {
            None => {
                self.counts.probed += 1;
                (seq, 1, fastrand::u8(1..=full))
            }
            Some(open) if open.probes_left > 1 => {
                open.probes_left -= 1;
                return;
            }
            Some(open) => (open.first_seq, open.samples, full),
        };
        monitor.windows = Some(Windows {
            first_seq: seq + 1,
            probes_left,
            // The coordinator accepts four samples per interval. The default interval needs fewer.
            samples: full.min(4 * probes_left + 3),
        });
        let series_per_record = if self.sends_window_parts {
            SERIES.len()
        } else {
            1
        };
        for series in SERIES.chunks(series_per_record) {
            let window = Content::Windows {
                series,
                samples,
                seqs: first_seq..seq + 1,
            };
            self.push(number, window, now + limits::FRAME_AGE);
        }
    }

    /// Spools a record if the monitor is scheduled. Returns the record's sequence number.
    fn push(&mut self, number: u32, content: Content, due: Instant) -> Option<u64> {
        let monitor = self.monitors[number as usize].as_ref()?;
        let entry = Entry {
            monitor: number,
            generation: monitor.generation,
            content,
        };
        Some(self.spool.push(monitor.lane, entry, due))
    }

    fn heartbeat(&self, now: Instant) -> v1::report_request::Message {
        let counts = &self.spool.counts;
        v1::report_request::Message::Heartbeat(v1::Heartbeat {
            sent_at_us: self.micros(now),
            wall_unix_ms: telemetry::clock::wall().as_millisecond(),
            canaries_asked: CANARY_MASK,
            canaries_ok: CANARY_MASK,
            tested_at_us: self.micros(now),
            spool_records: counts.records - counts.acknowledged_records,
            ..Default::default()
        })
    }

    fn micros(&self, at: Instant) -> u64 {
        at.duration_since(self.boot).as_micros() as u64
    }
}
