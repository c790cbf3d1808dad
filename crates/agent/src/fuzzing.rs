//! Properties that must hold for any disk contents and any schedule. This crate's tests check them
//! with random bytes, and the targets in `fuzz/` check them with coverage-guided fuzzing.
//!
//! Each function takes arbitrary bytes and panics if its property is violated. The module is built
//! only for tests and with the `fuzzing` feature.

use std::collections::BTreeMap;
use std::path::Path;
use std::sync::OnceLock;
use std::time::Duration;

use delivery::{Applied, Refused, Span};
use prost::Message as _;
use rpc::v1;
use rpc::v1::record::Kind;
use schedule::Timetable;

use crate::disk::{Medium, SyncDisk};
use crate::item;
use crate::simulation::Reporter;
use crate::spool::Change;

/// A small spool must be fully uploaded within this many simulated seconds.
const MAX_SIMULATED_SECONDS: u32 = 2000;

/// Decodes arbitrary bytes into spool changes, including ones that no agent would write. Each
/// change takes four bytes: operation, lane, a number, and the length of the record that follows.
fn rows(mut bytes: &[u8]) -> Vec<Change> {
    let mut changes = Vec::new();
    // The next sequence number of each lane.
    let mut lanes = [0_u64; 4];
    while let Some((&[operation, lane, number, length], rest)) = bytes.split_first_chunk() {
        bytes = rest;
        let (lane, number) = (lane % 4, u64::from(number));
        let next = &mut lanes[usize::from(lane)];
        let lane = u16::from(lane);
        if operation % 4 == 0 {
            let (released, lost) = (number, u64::from(length));
            *next = released.max(*next);
            changes.push(Change::Trim {
                lane,
                released,
                lost,
            });
            continue;
        }
        let seq = match operation % 4 {
            1 if *next > 0 => number % *next,
            2 => *next + number,
            _ => *next,
        };
        *next = (seq + 1).max(*next);
        let (record, rest) = bytes.split_at(usize::from(length).min(bytes.len()));
        bytes = rest;
        changes.push(Change::Put {
            lane,
            seq,
            created_at: number,
            is_failure: operation > 127,
            record: record.to_vec(),
        });
    }
    changes
}

/// Returns the bytes of an empty database. They are cached, because creating one takes longer than
/// the rest of a test case.
fn empty(folder: &Path) -> Vec<u8> {
    static EMPTY: OnceLock<Vec<u8>> = OnceLock::new();
    let make = || {
        let medium = Medium::default();
        drop(SyncDisk::open(&medium, folder));
        medium.snapshot()
    };
    EMPTY.get_or_init(make).clone()
}

/// Checks that an agent starts with any rows on its disk, and that it uploads every record, or
/// reports it as a gap, to a well-behaved coordinator. Also checks that arbitrary coordinator
/// messages do not crash it.
///
/// # Panics
/// Panics if the property is violated.
pub fn spool(bytes: &[u8], folder: &Path) {
    let medium = Medium::default();
    medium.restore(empty(folder));
    let (disk, _) = SyncDisk::open(&medium, folder).expect("the simulated disk has no faults");
    let changes = (1..).zip(rows(bytes)).collect();
    disk.commit(changes, Some((7, 1)))
        .expect("the simulated disk has no faults");
    drop(disk);
    let mut now = tokio::time::Instant::now().into_std();
    let mut agent = Reporter::start("fuzzed", 1 << 20, &medium, folder);
    let mut coordinator = FakeCoordinator::default();
    agent.handle_opened(coordinator.open(agent.hello()), now);
    for _ in 0..MAX_SIMULATED_SECONDS {
        agent.write();
        assert!(
            agent.hear(now).is_none(),
            "the simulated disk has no faults"
        );
        now += Duration::from_secs(1);
        while let Some(frame) = agent.poll_frame(0, now) {
            match coordinator.apply(frame) {
                Ok(ack) => agent.handle_ack(&ack),
                Err(_) => {
                    agent.handle_down();
                    agent.handle_opened(coordinator.open(agent.hello()), now);
                }
            }
        }
        if agent.waiting() == 0 {
            break;
        }
    }
    assert_eq!(agent.waiting(), 0, "{coordinator:?}");
    // Now feed the agent arbitrary coordinator messages.
    if let Ok(opened) = v1::ReportOpened::decode(bytes) {
        agent.handle_opened(opened, now);
    }
    if let Ok(ack) = v1::ReportAck::decode(bytes) {
        agent.handle_ack(&ack);
    }
    agent.write();
    let _ = agent.hear(now);
    let _ = agent.poll_frame(0, now + Duration::from_secs(1));
}

/// The records that a coordinator has applied, by lane.
#[derive(Debug, Default)]
struct FakeCoordinator(BTreeMap<u32, Applied>);

impl FakeCoordinator {
    /// Opens a stream, skipping the records that the agent no longer has.
    fn open(&mut self, hello: v1::ReportHello) -> v1::ReportOpened {
        for start in hello.lanes {
            let below = Span {
                first: 0,
                end: start.oldest_seq,
            };
            let lane = self.0.entry(start.lane).or_default();
            lane.apply(below).expect("a prefix opens no run");
        }
        v1::ReportOpened {
            session: 1,
            epoch: 7,
            token: 1,
            lanes: self.states(),
            credit_records: rpc::limits::CREDIT_RECORDS,
            accepts_window_parts: true,
        }
    }

    /// Applies a frame. Each record is applied once, and a gap marks its range as lost.
    fn apply(&mut self, frame: v1::EvidenceFrame) -> Result<v1::ReportAck, Refused> {
        for slice in frame.slices {
            let lane = self.0.entry(slice.lane).or_default();
            let span = Span::of(slice.first_seq, slice.records.len()).expect("sequences exist");
            // An in-place gap record is applied together with the records that it replaces.
            let first = slice
                .records
                .first()
                .and_then(|record| record.kind.as_ref());
            if let Some(Kind::Gap(gap)) = first
                && gap.in_place
                && gap.end_seq == span.first
            {
                lane.lose(Span {
                    first: gap.first_seq,
                    end: span.first + 1,
                })?;
            }
            lane.apply(span)?;
        }
        Ok(v1::ReportAck {
            lanes: self.states(),
        })
    }

    fn states(&self) -> Vec<v1::LaneState> {
        let state = |(lane, applied): (&u32, &Applied)| {
            let runs = applied.runs().iter().map(|run| v1::Run {
                first: run.first,
                end: run.end,
            });
            v1::LaneState {
                lane: *lane,
                prefix_end: applied.prefix_end(),
                runs: runs.collect(),
                lost: applied.lost(),
            }
        };
        self.0.iter().map(state).collect()
    }
}

/// Checks that for any schedule, each accepted item is within its limits, can be scheduled and
/// survives being stored. Each rejected item must have a one-line error.
///
/// # Panics
/// Panics if the property is violated.
pub fn schedule(bytes: &[u8]) {
    let Ok(snapshot) = v1::ScheduleSnapshot::decode(bytes) else {
        return;
    };
    let mut now = tokio::time::Instant::now().into_std();
    let mut timetable = Timetable::default();
    for sent in &snapshot.items {
        let parsed = match item::read(sent) {
            Ok(parsed) => parsed,
            Err(error) => {
                let message = error.to_string();
                assert!(!message.contains(char::is_control), "{message:?}");
                // The longest error lists every check.
                assert!(message.len() <= 2000, "{message}");
                continue;
            }
        };
        assert_eq!(parsed.monitor, sent.monitor_id);
        assert!(parsed.interval >= Duration::from_secs(1) && parsed.lane < 256);
        assert!(!parsed.plan().total_timeout.is_zero());
        let stored = item::encode_stored(sent, 1_800_000_000_000);
        let decoded =
            item::decode_stored(&stored, 1_800_000_100_000).expect("a stored item decodes");
        assert!(
            decoded.next_slot_in_ms <= sent.interval_ms.max(1),
            "{decoded:?}"
        );
        let next_at = now + Duration::from_millis(sent.next_slot_in_ms.into());
        let (interval, slot) = (parsed.interval, sent.next_slot);
        if timetable.next_slot(&parsed.monitor).is_some() {
            timetable.repace(&parsed.monitor, interval, slot, next_at);
        } else {
            timetable.upsert(&parsed.monitor, interval, slot, next_at);
        }
        now += Duration::from_secs(7);
        while let Some(due) = timetable.poll_due(now) {
            timetable.finished(&due.monitor);
        }
    }
    let _ = item::decode_stored(bytes, 0);
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::collection::vec;
    use proptest::prelude::*;

    /// Returns a fuzz target's seed corpus, which includes past findings.
    fn seeds(target: &str) -> Vec<Vec<u8>> {
        let folder = format!("{}/../../fuzz/seeds/{target}", env!("CARGO_MANIFEST_DIR"));
        let files = std::fs::read_dir(folder).unwrap();
        let seeds: Vec<_> = files
            .map(|file| std::fs::read(file.unwrap().path()).unwrap())
            .collect();
        assert!(!seeds.is_empty(), "{target} has no seed");
        seeds
    }

    /// Generates a seed with a few bytes changed.
    fn mutated_seed(target: &str) -> impl Strategy<Value = Vec<u8>> {
        let edits = vec((any::<prop::sample::Index>(), any::<u8>()), 0..6);
        (prop::sample::select(seeds(target)), edits).prop_map(|(mut bytes, edits)| {
            for (at, byte) in edits {
                let at = at.index(bytes.len());
                bytes[at] = byte;
            }
            bytes
        })
    }

    #[test]
    fn properties_hold_for_the_seed_corpus() {
        let folder = tempfile::tempdir().unwrap();
        for seed in seeds("spool") {
            spool(&seed, folder.path());
        }
        for seed in seeds("schedule") {
            let read = v1::ScheduleSnapshot::decode(&seed[..]).unwrap();
            assert!(!read.items.is_empty());
            schedule(&seed);
        }
    }

    proptest! {
        #![proptest_config(ProptestConfig::with_cases(128))]

        #[test]
        fn any_disk_contents_are_uploaded(bytes in prop_oneof![mutated_seed("spool"), vec(any::<u8>(), 0..300)]) {
            let folder = tempfile::tempdir().unwrap();
            spool(&bytes, folder.path());
        }

        #[test]
        fn any_schedule_item_is_valid_or_rejected(bytes in mutated_seed("schedule")) {
            schedule(&bytes);
        }
    }
}
