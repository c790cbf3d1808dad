//! Tests that the agent and the coordinator agree on the number of lost records, across full
//! spools, broken links and restarts. A record is lost if the spool dropped it and the coordinator
//! never received it.

use std::collections::BTreeMap;

use delivery::{Applied, Span};
use rpc::v1::record::Kind;
use tokio::sync::mpsc::{Receiver, channel};

use super::*;
use crate::frames::Frames;
use crate::spool::Spool;

/// A minimal coordinator that only applies slices.
#[derive(Default)]
struct Coordinator {
    lanes: BTreeMap<u32, Applied>,
    counted: u64,
}

impl Coordinator {
    fn apply(&mut self, slice: &v1::Slice) {
        let applied = self.lanes.entry(slice.lane).or_default();
        let span = Span::of(slice.first_seq, slice.records.len()).unwrap();
        if let Some(Kind::Gap(gap)) = &slice.records[0].kind {
            assert!(gap.in_place && gap.end_seq == span.first);
            let lost = Span {
                first: gap.first_seq,
                end: span.first + 1,
            };
            applied.lose(lost).unwrap();
        }
        let new = applied
            .apply(span)
            .expect("a correct agent's slices are always accepted");
        self.counted += new.into_iter().map(Span::len).sum::<u64>();
    }

    fn states(&self) -> Vec<v1::LaneState> {
        let state = |(lane, applied): (&u32, &Applied)| v1::LaneState {
            lane: *lane,
            prefix_end: applied.prefix_end(),
            runs: applied
                .runs()
                .iter()
                .map(|run| v1::Run {
                    first: run.first,
                    end: run.end,
                })
                .collect(),
            lost: applied.lost(),
        };
        self.lanes.iter().map(state).collect()
    }

    fn lost(&self) -> u64 {
        self.lanes.values().map(Applied::lost).sum()
    }
}

/// The part of an agent between its disk and its link.
struct Agent {
    disk: Disk,
    events: Receiver<DiskEvent>,
    spool: Spool,
    frames: Frames,
}

fn now() -> std::time::Instant {
    tokio::time::Instant::now().into_std()
}

impl Agent {
    fn start(folder: &Path, coordinator: &Coordinator) -> Self {
        let (sender, events) = channel(64);
        let (disk, state) = Disk::open(folder, sender).unwrap();
        let spool = Spool::on_disk("b", 12_000, state.lanes);
        let frames = Frames::open(0, &v1::ReportOpened::default(), &spool, now());
        let mut agent = Self {
            disk,
            events,
            spool,
            frames,
        };
        agent.connect(1, coordinator);
        agent
    }

    fn connect(&mut self, stream: u64, coordinator: &Coordinator) {
        let opened = v1::ReportOpened {
            lanes: coordinator.states(),
            credit_records: rpc::limits::CREDIT_RECORDS,
            ..Default::default()
        };
        self.frames = Frames::open(stream, &opened, &self.spool, now());
        for state in &opened.lanes {
            let lane = u16::try_from(state.lane).unwrap();
            let end = state.prefix_end.min(self.spool.end(lane));
            self.spool.release(lane, end, state.lost);
        }
    }

    fn event(&mut self) {
        match self.events.blocking_recv().unwrap() {
            DiskEvent::Durable(ticket) => {
                for durable in self.spool.handle_durable(ticket) {
                    self.frames
                        .handle_added(durable.lane, &self.spool, false, now());
                }
            }
            DiskEvent::Loaded { id, records } => self.frames.handle_loaded(id, records),
            DiskEvent::EpochStored(..) | DiskEvent::Failed(_) => panic!("unexpected disk event"),
        }
    }

    /// Waits until all spool changes are durable.
    fn persist(&mut self) {
        while self.spool.is_waiting() {
            while let Some((ticket, change, _)) = self.spool.poll_change() {
                self.disk.change(ticket, change, true);
            }
            self.event();
        }
    }

    /// Returns the next frame, reading from disk if necessary.
    fn frame(&mut self) -> Option<v1::EvidenceFrame> {
        loop {
            if let Some(frame) = self.frames.poll_frame(&self.spool, 0, now()) {
                return Some(frame);
            }
            let (id, lane, span) = self.frames.poll_load()?;
            self.disk.load(id, lane, span);
            self.event();
        }
    }
}

#[test]
fn agent_and_coordinator_count_the_same_losses() {
    for seed in 1..=3 {
        let mut random = fastrand::Rng::with_seed(seed);
        let folder = tempfile::tempdir().unwrap();
        let mut coordinator = Coordinator::default();
        let (mut produced, mut streams) = (0, 1);
        for _run in 0..4 {
            let mut agent = Agent::start(folder.path(), &coordinator);
            for _step in 0..15 {
                for _ in 0..random.u64(..600) {
                    let lane = random.u16(3..5);
                    let missed = v1::Missed {
                        slot: produced,
                        ..Default::default()
                    };
                    let record = v1::Record {
                        kind: Some(Kind::Missed(missed)),
                        ..Default::default()
                    };
                    agent.spool.push(lane, record, false);
                    agent.spool.enforce_size_limit();
                    produced += 1;
                }
                agent.persist();
                for _ in 0..random.u8(..3) {
                    let Some(frame) = agent.frame() else { break };
                    frame
                        .slices
                        .iter()
                        .for_each(|slice| coordinator.apply(slice));
                    if random.bool() {
                        let lanes = coordinator.states();
                        let ack = v1::ReportAck { lanes };
                        agent.frames.handle_ack(&ack, &mut agent.spool);
                    }
                }
                if random.u8(..4) == 0 {
                    let _never_arrives = agent.frame();
                    streams += 1;
                    agent.connect(streams, &coordinator);
                }
            }
            agent.persist();
        }
        let mut agent = Agent::start(folder.path(), &coordinator);
        while let Some(frame) = agent.frame() {
            frame
                .slices
                .iter()
                .for_each(|slice| coordinator.apply(slice));
            let lanes = coordinator.states();
            agent
                .frames
                .handle_ack(&v1::ReportAck { lanes }, &mut agent.spool);
        }
        let spool = &agent.spool;
        assert_eq!((spool.len(), spool.gaps()), (0, 0), "seed {seed}");
        assert!(spool.lost() > 100, "seed {seed}: {}", spool.lost());
        assert_eq!(spool.lost(), coordinator.lost(), "seed {seed}");
        assert_eq!(
            produced,
            coordinator.counted + coordinator.lost(),
            "seed {seed}"
        );
        agent.persist();
        drop(agent);
        let next = Agent::start(folder.path(), &Coordinator::default());
        assert_eq!(next.spool.lost(), coordinator.lost(), "seed {seed}");
    }
}
