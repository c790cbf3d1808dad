use super::fallback::Fallback;
use super::*;
use proptest::prelude::*;

fn record(slot: u64) -> v1::Record {
    let missed = v1::Missed {
        slot,
        ..Default::default()
    };
    v1::Record {
        kind: Some(v1::record::Kind::Missed(missed)),
        ..Default::default()
    }
}

fn slots(records: &[v1::Record]) -> Vec<u64> {
    let slot = |record: &v1::Record| match &record.kind {
        Some(v1::record::Kind::Missed(missed)) => missed.slot,
        _ => panic!("only missed slots are spooled here"),
    };
    records.iter().map(slot).collect()
}

fn span(first: u64, end: u64) -> Span {
    Span { first, end }
}

fn failure() -> v1::Record {
    let mut outcome = v1::ProbeOutcome::default();
    outcome.set_kind(v1::OutcomeKind::Failed);
    v1::Record {
        kind: Some(v1::record::Kind::Outcome(outcome)),
        ..Default::default()
    }
}

fn cached(spool: &Spool, lane: u16, span: Span) -> (u64, Vec<u64>) {
    match spool.read(lane, span) {
        Lookup::InMemory(first, records) => (first, slots(&records)),
        found @ (Lookup::OnDisk(_) | Lookup::Dropped(_) | Lookup::Nothing) => panic!("{found:?}"),
    }
}

#[test]
fn sequence_numbers_are_not_reused_after_release() {
    let mut spool = Spool::in_memory("b", u64::MAX);
    for slot in 0..10 {
        assert_eq!(spool.push(3, record(slot), false), slot);
    }
    spool.release(3, 4, 0);
    assert_eq!((spool.released(3), spool.end(3), spool.len()), (4, 10, 6));
    assert_eq!(cached(&spool, 3, span(0, 7)), (4, vec![4, 5, 6]));
    spool.release(3, 100, 0);
    assert_eq!((spool.end(3), spool.len(), spool.bytes()), (10, 0, 0));
    assert_eq!(spool.push(3, record(10), false), 10);
}

/// If a record were sent before it is on disk, a restart could reuse its sequence number.
#[test]
fn record_is_sendable_only_once_durable() {
    let mut spool = Spool::on_disk("b", u64::MAX, BTreeMap::new());
    spool.push(3, record(0), true);
    spool.push(4, record(7), false);
    assert!(spool.end(3) == 0 && spool.is_waiting());
    assert_eq!(spool.read(3, span(0, 1)), Lookup::Nothing);
    let tickets: Vec<Ticket> = std::iter::from_fn(|| spool.poll_change())
        .map(|(ticket, change, _)| {
            let Change::Put { record, .. } = change else {
                panic!("{change:?}");
            };
            let stored = v1::Record::decode(&record[..]).unwrap();
            assert_eq!(
                stored.other_boot_id, "b",
                "stored records carry the boot ID"
            );
            ticket
        })
        .collect();
    let durable = spool.handle_durable(tickets[0]);
    let urgent = Durable {
        lane: 3,
        urgent: true,
    };
    assert_eq!((durable, spool.end(3), spool.end(4)), (vec![urgent], 1, 0));
    assert_eq!(cached(&spool, 3, span(0, 1)), (0, vec![0]));
    assert_eq!(spool.handle_durable(tickets[1]).len(), 1);
    assert!(!spool.is_waiting());
}

/// The dropped records are returned as one span and are released by an ordinary acknowledgement.
#[test]
fn evicts_from_the_largest_lane_and_reports_the_gap() {
    let one = Spool::in_memory("b", 0).stored(record(5)).len() as u64;
    let mut spool = Spool::in_memory("b", 1000 * (one + RECORD_OVERHEAD_BYTES));
    for slot in 0..1200 {
        spool.push(1, record(slot % 8 + 5), false);
    }
    spool.push(2, record(5), false);
    spool.enforce_size_limit();
    assert_eq!((spool.len(), spool.gaps(), spool.end(1)), (945, 256, 1200));
    assert_eq!(spool.read(1, span(0, 9)), Lookup::Dropped(span(0, 256)));
    assert_eq!(
        spool.read(1, span(100, 300)),
        Lookup::Dropped(span(100, 256))
    );
    assert_eq!(cached(&spool, 1, span(256, 258)).0, 256);
    spool.release(1, 300, 250);
    assert_eq!(
        (spool.gaps(), spool.lost()),
        (0, 250),
        "the coordinator had already received six of the dropped records"
    );
}

/// Eviction removes a chunk's other records first. Failures survive until they fill half the spool.
#[test]
fn failures_are_evicted_last() {
    let small = Spool::in_memory("b", 0).stored(record(5)).len() as u64;
    let large = Spool::in_memory("b", 0).stored(failure()).len() as u64;
    let mut spool = Spool::on_disk("b", 600 * small, BTreeMap::new());
    for n in 0..10_000 {
        let is_failure = n % 100 == 50;
        let new = if is_failure { failure() } else { record(5) };
        spool.push(1, new, false);
        spool.enforce_size_limit();
    }
    assert!(spool.bytes() <= 600 * small);
    while let Some((ticket, _, _)) = spool.poll_change() {
        spool.handle_durable(ticket);
    }
    let (mut at, mut failures) = (0, 0);
    while at < 9000 {
        match spool.read(1, span(at, 10_000)) {
            Lookup::Dropped(dropped) => at = dropped.end,
            Lookup::InMemory(first, records) => {
                let retained = records.iter().filter(|record| record::is_failure(record));
                failures += retained.count() as u64;
                at = first + records.len() as u64;
            }
            Lookup::OnDisk(on_disk) => {
                assert_eq!(on_disk.first % 100, 50, "only failures are as old as this");
                failures += on_disk.len();
                at = on_disk.end;
            }
            Lookup::Nothing => panic!("everything is durable"),
        }
    }
    // Expect all ninety failures, or as many as fit into half of the spool.
    assert!(failures >= (300 * small / large).min(90) - 3, "{failures}");
}

#[test]
fn expired_records_are_dropped_and_counted_once_a_minute() {
    let day = 24 * 3600;
    let spool = Spool::in_memory("b", u64::MAX);
    let mut spool = spool.bounded_by(Duration::from_secs(day), 1000);
    spool.push(1, record(0), false);
    spool.push(2, record(0), false);
    assert_eq!(spool.handle_time(1000 + 7200), 0);
    spool.push(1, record(1), false);
    assert_eq!(spool.handle_time(1000 + day), 0, "an hour late at most");
    assert_eq!(spool.handle_time(1000 + day + 3600), 2);
    assert_eq!((spool.len(), spool.gaps()), (1, 2));
    assert_eq!(spool.read(1, span(0, 2)), Lookup::Dropped(span(0, 1)));
    assert_eq!(spool.handle_time(1000 + day + 3660), 0);
    assert_eq!(spool.handle_time(1000 + day + 7200 + 3600), 1);
}

/// A long outage does not exhaust memory, because older records are read from disk when needed.
#[test]
fn only_the_newest_records_are_in_memory() {
    let mut spool = Spool::on_disk("b", u64::MAX, BTreeMap::new());
    for slot in 0..10_000 {
        spool.push(u16::from(slot % 2 == 0), record(slot), false);
    }
    assert_eq!(
        spool.totals.in_memory, 10_000,
        "unwritten records stay in memory"
    );
    while let Some((ticket, _, _)) = spool.poll_change() {
        spool.handle_durable(ticket);
    }
    assert!(
        spool.totals.in_memory <= MAX_CACHED_RECORDS,
        "{}",
        spool.totals.in_memory
    );
    assert_eq!(spool.len(), 10_000);
    assert_eq!(spool.read(0, span(10, 20)), Lookup::OnDisk(span(10, 20)));
    assert_eq!(cached(&spool, 0, span(4998, 5000)).1, [9997, 9999]);
}

#[test]
fn unwritten_records_move_to_a_new_spool_when_the_disk_fails() {
    let mut lane = Lane::restored(2, 0);
    lane.restore_record(3, 10, 0, false);
    let mut spool = Spool::on_disk("b", u64::MAX, BTreeMap::from([(1, lane)]));
    assert_eq!((spool.released(1), spool.end(1), spool.len()), (2, 4, 1));
    for slot in 0..5 {
        spool.push(1, record(slot), false);
    }
    // The first record is durable, the next two are in flight, and the rest were never submitted.
    for _ in 0..3 {
        spool.poll_change().unwrap();
    }
    spool.handle_durable(1);
    let fallback = Fallback {
        uncertain: 2,
        new_bases: BTreeMap::from([(1, 5)]),
    };
    assert_eq!(spool.fall_back_to_memory(), fallback);
    assert!(!spool.has_disk() && spool.poll_change().is_none());
    assert_eq!((spool.released(1), spool.end(1), spool.gaps()), (0, 4, 2));
    assert_eq!(spool.read(1, span(0, 9)), Lookup::Dropped(span(0, 2)));
    assert_eq!(cached(&spool, 1, span(2, 9)), (2, vec![3, 4]));
    // Late events from the failed disk have no effect.
    for slot in 0..9000 {
        spool.push(1, record(slot), false);
    }
    assert!(spool.handle_durable(5).is_empty());
    assert_eq!(cached(&spool, 1, span(2, 4)).1, [3, 4], "still in memory");
}

/// Without a disk the limit applies to memory use, which exceeds the encoded size of small records.
#[test]
fn in_memory_size_includes_per_record_overhead() {
    let mut spool = Spool::in_memory("b", 64 << 10);
    for slot in 0..10_000 {
        spool.push(1, record(slot), false);
        spool.enforce_size_limit();
    }
    let (records, bytes) = (spool.len(), spool.bytes());
    assert!(
        bytes <= 64 << 10 && records * 64 < bytes,
        "{records} {bytes}"
    );
    let (first, slots) = cached(&spool, 1, span(9_999, 10_000));
    assert_eq!((first, slots), (9_999, vec![9_999]));
}

#[test]
fn pending_writes_are_limited() {
    let mut spool = Spool::on_disk("b", u64::MAX, BTreeMap::new());
    for slot in 0..3000 {
        spool.push(1, record(slot), false);
    }
    let submitted = std::iter::from_fn(|| spool.poll_change()).count() as u64;
    assert_eq!(submitted, MAX_PENDING_WRITES);
    spool.handle_durable(10);
    assert_eq!(std::iter::from_fn(|| spool.poll_change()).count(), 10);
}

/// If a record is dropped before it is durable, a restart could reuse its sequence number.
/// Reporting it as a gap would then hide the new record.
#[test]
fn non_durable_dropped_records_are_not_reported_as_gaps() {
    let mut spool = Spool::on_disk("b", 2000, BTreeMap::new());
    for slot in 0..300 {
        spool.push(1, record(slot), false);
    }
    for _ in 0..100 {
        spool.poll_change().unwrap();
    }
    spool.handle_durable(100);
    spool.enforce_size_limit();
    assert!(spool.gaps() >= 256);
    assert_eq!(spool.read(1, span(0, 300)), Lookup::Dropped(span(0, 100)));
    assert_eq!(spool.read(1, span(100, 300)), Lookup::Nothing);
    assert_eq!(spool.released(1), 0);
}

proptest! {
    /// After any sequence of operations, the counters match the records, and every record is either
    /// stored, released or dropped.
    #[test]
    fn every_record_is_accounted_for(
        script in proptest::collection::vec((0u8..4, 0u16..3, 1u64..400), 1..120),
        max_bytes in 2_000u64..20_000,
    ) {
        let mut spool = Spool::on_disk("b", max_bytes, BTreeMap::new());
        let mut pushed = BTreeMap::<u16, u64>::new();
        for (operation, lane, n) in script {
            match operation {
                0 | 1 => for slot in 0..n {
                    let new = if slot % 7 == 0 { failure() } else { record(slot) };
                    spool.push(lane, new, false);
                    *pushed.entry(lane).or_default() += 1;
                    spool.enforce_size_limit();
                },
                2 => {
                    let end = spool.released(lane) + n;
                    spool.release(lane, end.min(spool.end(lane)), 0);
                }
                _ => {
                    let submitted = std::iter::from_fn(|| spool.poll_change());
                    if let Some((ticket, _, _)) = submitted.last() {
                        spool.handle_durable(ticket);
                    }
                }
            }
            prop_assert_eq!(&spool.totals, &Totals::of(spool.lanes.values()));
            prop_assert!(spool.bytes() <= max_bytes);
            for (number, lane) in &spool.lanes {
                prop_assert_eq!(lane.end, pushed.get(number).copied().unwrap_or_default());
                prop_assert!(lane.released <= lane.durable && lane.durable <= lane.end);
                // Walking the lane must find as many records and gaps as the counters report.
                let (mut at, mut stored) = (lane.released, 0);
                while at < lane.end {
                    let next = lane.next_stored(at);
                    let end = if next < lane.end { lane.run_end(next) } else { next };
                    stored += end - next;
                    at = end;
                }
                prop_assert_eq!(stored, lane.records());
                prop_assert_eq!(lane.end - lane.released - stored, lane.gaps());
            }
        }
    }
}
