use super::*;
use std::collections::BTreeMap;
use tokio::sync::mpsc::{Receiver, channel};

const LEASE: Lease = Lease {
    ends_ms: 12_345,
    written_ms: 345,
};

fn open(folder: &Path) -> (Disk, State, Receiver<DiskEvent>) {
    let (events, received) = channel(64);
    let (disk, state) = Disk::open(folder, events).unwrap();
    (disk, state, received)
}

fn put(lane: u16, seq: u64) -> Change {
    let record = v1::Record {
        other_boot_id: format!("{lane}/{seq}"),
        ..Default::default()
    };
    Change::Put {
        lane,
        seq,
        created_at: 1000 + seq,
        is_failure: false,
        record: record.encode_to_vec(),
    }
}

/// Waits for the next event from the disk thread.
fn next(events: &mut Receiver<DiskEvent>) -> DiskEvent {
    events.blocking_recv().unwrap()
}

fn until_durable(events: &mut Receiver<DiskEvent>, ticket: Ticket) {
    loop {
        match next(events) {
            DiskEvent::Durable(durable) if durable >= ticket => return,
            DiskEvent::Durable(_) | DiskEvent::EpochStored(..) => {}
            DiskEvent::Loaded { .. } | DiskEvent::Failed(_) => panic!("unexpected disk event"),
        }
    }
}

fn lanes(state: &State) -> BTreeMap<u16, (u64, u64, u64)> {
    let lanes = state.lanes.iter();
    lanes
        .map(|(lane, lane_state)| {
            (
                *lane,
                (
                    lane_state.released,
                    lane_state.next_stored(0),
                    lane_state.end,
                ),
            )
        })
        .collect()
}

#[test]
fn stored_records_survive_a_restart_and_trimmed_ones_do_not() {
    let folder = tempfile::tempdir().unwrap();
    let (disk, state, mut events) = open(folder.path());
    assert_eq!((state.epoch, state.lanes.len()), (0, 0));
    disk.epoch(77, 5);
    for seq in 0..600 {
        disk.change(seq + 1, put(3, seq), false);
    }
    let trim = Change::Trim {
        lane: 3,
        released: 30,
        lost: 2,
    };
    disk.change(601, trim, false);
    disk.change(602, put(9, 0), false);
    let empty = Change::Trim {
        lane: 9,
        released: 1,
        lost: 0,
    };
    disk.change(603, empty, true);
    until_durable(&mut events, 603);
    drop(disk);

    let (disk, state, mut events) = open(folder.path());
    assert_eq!((state.epoch, state.token), (77, 5));
    let expected = BTreeMap::from([(3, (30, 30, 600)), (9, (1, 1, 1))]);
    assert_eq!(lanes(&state), expected, "an empty lane keeps its position");
    assert_eq!((state.lanes[&3].lost, state.lanes[&3].gaps()), (2, 0));
    disk.load(
        (5, 1),
        3,
        Span {
            first: 50,
            end: 999,
        },
    );
    let DiskEvent::Loaded { id, records } = next(&mut events) else {
        panic!("expected loaded records");
    };
    assert_eq!((id, records[0].0, records.len()), ((5, 1), 50, 256));
    assert_eq!(records[0].1.other_boot_id, "3/50");
}

/// This lets the coordinator detect a restored spool even if the agent restarted before it
/// connected.
#[test]
fn runs_without_a_stream_do_not_advance_the_send_position() {
    let folder = tempfile::tempdir().unwrap();
    let run = |stream: bool, lane: u16, seqs: std::ops::Range<u64>| {
        let (disk, state, mut events) = open(folder.path());
        if stream {
            disk.epoch(77, 5);
        }
        let last = seqs.end;
        for seq in seqs {
            disk.change(seq + 1, put(lane, seq), seq + 1 == last);
        }
        until_durable(&mut events, last);
        let sent = state
            .lanes
            .iter()
            .map(|(lane, lane_state)| (*lane, lane_state.sent));
        sent.collect::<Vec<_>>()
    };
    assert_eq!(run(true, 3, 0..10), []);
    assert_eq!(run(false, 3, 10..20), [(3, 10)], "all may have been sent");
    assert_eq!(run(false, 4, 0..5), [(3, 10)]);
    assert_eq!(run(true, 3, 20..21), [(3, 10), (4, 0)]);
    assert_eq!(run(false, 3, 21..22), [(3, 21), (4, 5)]);
}

#[test]
fn items_are_stored_encrypted() {
    let folder = tempfile::tempdir().unwrap();
    let (disk, _, _events) = open(folder.path());
    disk.item("docs", Some(b"Bearer s3cret".to_vec()));
    disk.item("shop", Some(b"other".to_vec()));
    disk.item("shop", None);
    disk.lease(LEASE);
    drop(disk);
    let bytes = std::fs::read(folder.path().join("state.redb")).unwrap();
    assert!(!bytes.windows(6).any(|part| part == b"s3cret"));
    let (_disk, state, _) = open(folder.path());
    assert_eq!(
        state.items,
        [("docs".to_owned(), Some(b"Bearer s3cret".to_vec()))]
    );
    assert_eq!(state.lease, LEASE);
    for name in ["state.redb", "state.key"] {
        use std::os::unix::fs::MetadataExt as _;
        let mode = folder.path().join(name).metadata().unwrap().mode() & 0o777;
        assert_eq!(mode, 0o600, "{name}");
    }
}

#[test]
fn canary_response_times_survive_a_restart() {
    let folder = tempfile::tempdir().unwrap();
    let (disk, state, _events) = open(folder.path());
    assert!(state.canaries.is_empty());
    disk.canary("a:443", Some(5));
    disk.canary("a:443", Some(7));
    disk.canary("b:443", Some(8));
    disk.canary("b:443", None);
    disk.login_endpoint("https://a/login", Some(9));
    disk.lease(LEASE);
    drop(disk);
    let (_disk, state, _) = open(folder.path());
    assert_eq!(state.canaries, BTreeMap::from([("a:443".to_owned(), 7)]));
    assert_eq!(state.login_endpoints["https://a/login"], 9);
}

/// Loads a span and returns each record's sequence number with the number of lost records it stands
/// for (0 for an ordinary record).
fn loaded(disk: &Disk, events: &mut Receiver<DiskEvent>, span: Span) -> Vec<(u64, u64)> {
    disk.load((1, 1), 3, span);
    let DiskEvent::Loaded { records, .. } = next(events) else {
        panic!("expected loaded records");
    };
    let lost = |record: &v1::Record| match &record.kind {
        Some(v1::record::Kind::Gap(gap)) => gap.end_seq + 1 - gap.first_seq,
        _ => 0,
    };
    let found = records.iter().map(|(seq, record)| (*seq, lost(record)));
    found.collect()
}

/// Dropped records leave holes that are found after a restart, even if the lane is empty.
#[test]
fn dropped_records_are_still_gaps_after_a_restart() {
    let folder = tempfile::tempdir().unwrap();
    let (disk, _, _events) = open(folder.path());
    for seq in 0..8 {
        disk.change(seq + 1, put(3, seq), false);
        disk.change(seq + 100, put(4, seq), false);
    }
    let cut = |lane, retained: &[u64], end| Change::Cut {
        lane,
        cut: crate::spool::Cut {
            span: Span { first: 0, end },
            retained: retained.to_vec(),
            records: 0,
        },
    };
    disk.change(200, cut(3, &[2, 4], 6), false);
    disk.change(201, cut(4, &[], 8), false);
    drop(disk);
    let (disk, state, mut events) = open(folder.path());
    assert_eq!(
        lanes(&state),
        BTreeMap::from([(3, (0, 2, 8)), (4, (0, 8, 8))])
    );
    assert_eq!((state.lanes[&3].gaps(), state.lanes[&4].gaps()), (4, 8));
    let found = loaded(&disk, &mut events, Span { first: 0, end: 8 });
    assert_eq!(
        found,
        [(1, 2), (2, 0), (3, 1), (4, 0), (5, 1), (6, 0), (7, 0)]
    );
}

/// The page's checksum is valid, so the row's checksum must catch this.
#[test]
fn corrupt_record_is_reported_as_lost() {
    let folder = tempfile::tempdir().unwrap();
    let (disk, _, _events) = open(folder.path());
    for seq in 0..5 {
        disk.change(seq + 1, put(3, seq), false);
    }
    drop(disk);
    let database = Database::open(folder.path().join("state.redb")).unwrap();
    let write = database.begin_write().unwrap();
    {
        let mut records = write.open_table(RECORDS).unwrap();
        let mut row = records.get((3, 2)).unwrap().unwrap().value().to_vec();
        *row.last_mut().unwrap() ^= 1;
        records.insert((3, 2), &row[..]).unwrap();
    }
    write.commit().unwrap();
    drop(database);
    let (disk, _, mut events) = open(folder.path());
    let found = loaded(&disk, &mut events, Span { first: 0, end: 5 });
    assert_eq!(found, [(0, 0), (1, 0), (2, 1), (3, 0), (4, 0)]);
}

#[test]
fn flipped_bit_in_the_file_loses_only_its_record() {
    let folder = tempfile::tempdir().unwrap();
    let (disk, _, _events) = open(folder.path());
    disk.epoch(77, 5);
    disk.item("docs", Some(b"item".to_vec()));
    (0..5).for_each(|seq| disk.change(seq + 1, put(3, seq), false));
    drop(disk);
    let path = folder.path().join("state.redb");
    let mut bytes = std::fs::read(&path).unwrap();
    for at in 0..bytes.len() {
        bytes[at] ^= u8::from(bytes[at..].starts_with(b"\x033/2"));
    }
    std::fs::write(&path, bytes).unwrap();

    let (disk, state, mut events) = open(folder.path());
    assert_eq!(state.epoch, 77);
    assert_eq!(state.items, [("docs".to_owned(), Some(b"item".to_vec()))]);
    let found = loaded(&disk, &mut events, Span { first: 0, end: 5 });
    assert_eq!(found, [(0, 0), (1, 0), (2, 1), (3, 0), (4, 0)]);
    drop(disk);
    assert!(Database::open(path).unwrap().check_integrity().unwrap());
}

/// On a read-only disk the schedule is readable even if the file was not closed cleanly, and the
/// file is not modified.
#[test]
fn schedule_is_read_without_writing() {
    let folder = tempfile::tempdir().unwrap();
    let copy = tempfile::tempdir().unwrap();
    assert!(
        Disk::read_only(copy.path()).is_none(),
        "there is no database yet"
    );
    let (disk, _, mut events) = open(folder.path());
    disk.item("docs", Some(b"item".to_vec()));
    disk.lease(LEASE);
    disk.change(1, put(3, 0), true);
    until_durable(&mut events, 1);
    for name in ["state.redb", "state.key"] {
        std::fs::copy(folder.path().join(name), copy.path().join(name)).unwrap();
    }
    drop(disk);
    let path = copy.path().join("state.redb");
    let before = std::fs::read(&path).unwrap();
    let state = Disk::read_only(copy.path()).unwrap();
    assert_eq!(state.items, [("docs".to_owned(), Some(b"item".to_vec()))]);
    assert_eq!((state.lease, state.lanes.len()), (LEASE, 0));
    assert_eq!(std::fs::read(&path).unwrap(), before);
}

#[test]
fn format_1_spool_is_migrated() {
    use redb::TableDefinition;
    let folder = tempfile::tempdir().unwrap();
    let database = Database::create(folder.path().join("state.redb")).unwrap();
    let write = database.begin_write().unwrap();
    {
        let rows: TableDefinition<'_, (u16, u64), &[u8]> = TableDefinition::new("records");
        let mut rows = write.open_table(rows).unwrap();
        for seq in 3..5 {
            let Change::Put { record, .. } = put(3, seq) else {
                panic!("expected a Put");
            };
            rows.insert((3, seq), &record[..]).unwrap();
        }
        let spans: TableDefinition<'_, u16, (u64, u64)> = TableDefinition::new("lanes");
        write.open_table(spans).unwrap().insert(3, (3, 2)).unwrap();
        let mut numbers = write.open_table(NUMBERS).unwrap();
        numbers.insert("format", 1).unwrap();
        numbers.insert(EPOCH, 77).unwrap();
    }
    write.commit().unwrap();
    drop(database);
    for _run in 0..2 {
        let (disk, state, mut events) = open(folder.path());
        assert_eq!(
            (state.epoch, lanes(&state)),
            (77, BTreeMap::from([(3, (2, 3, 5))]))
        );
        let found = loaded(&disk, &mut events, Span { first: 2, end: 5 });
        assert_eq!(found, [(2, 1), (3, 0), (4, 0)]);
    }
}

#[test]
fn second_agent_cannot_open_the_same_directory() {
    let folder = tempfile::tempdir().unwrap();
    let (_disk, _, _events) = open(folder.path());
    let (events, _received) = channel(64);
    let error = Disk::open(folder.path(), events).map(|_| ()).unwrap_err();
    assert!(matches!(error, OpenError::InUse(_)), "{error}");
    assert!(!error.is_storage_failure());
}

/// A corrupt or foreign file is moved aside, and its unsent records are reported as lost.
#[test]
fn corrupt_database_is_moved_aside() {
    let folder = tempfile::tempdir().unwrap();
    let (disk, _, _events) = open(folder.path());
    disk.epoch(77, 5);
    for seq in 0..600 {
        disk.change(seq + 1, put(3, seq), seq == 599);
    }
    let trim = Change::Trim {
        lane: 3,
        released: 30,
        lost: 2,
    };
    disk.change(601, trim, true);
    drop(disk);
    // Open the database again so that the checkpoint covers all of these changes.
    let (disk, _, _events) = open(folder.path());
    disk.lease(LEASE);
    drop(disk);
    let path = folder.path().join("state.redb");
    let mut bytes = std::fs::read(&path).unwrap();
    bytes[..64].fill(0xee);
    std::fs::write(&path, &bytes).unwrap();
    let (_disk, state, _) = open(folder.path());
    assert_eq!((state.epoch, state.token), (77, 5));
    let lane = &state.lanes[&3];
    assert_eq!((lane.end, lane.records()), (600, 0));
    assert_eq!(
        (lane.gaps(), lane.lost),
        (570, 2),
        "all unsent records are gaps"
    );
    let aside = |n: u8| std::fs::read(folder.path().join(format!("state.damaged-{n}")));
    assert_eq!(aside(1).unwrap(), bytes);
    drop(_disk);
    std::fs::write(&path, b"nonsense").unwrap();
    drop(open(folder.path()));
    assert_eq!(aside(1).unwrap(), bytes, "the first is kept too");
    assert_eq!(aside(2).unwrap(), b"nonsense");
    std::fs::write(&path, b"more of it").unwrap();
    drop(open(folder.path()));
    assert_eq!(aside(1).unwrap(), bytes);
    assert_eq!(
        aside(2).unwrap(),
        b"more of it",
        "no more than two are kept"
    );
    assert!(aside(3).is_err());
}

/// redb does not verify the pages of a cleanly closed file when it opens it.
#[test]
fn database_stays_usable_after_any_page_is_corrupted() {
    const PAGE: usize = 4096;
    let folder = tempfile::tempdir().unwrap();
    let path = folder.path().join("state.redb");
    let (disk, _, mut events) = open(folder.path());
    disk.epoch(77, 5);
    (0..600).for_each(|seq| disk.change(seq + 1, put(3, seq), seq == 599));
    until_durable(&mut events, 600);
    drop(disk);
    let intact = std::fs::read(&path).unwrap();
    let used = |at: &usize| intact[at * PAGE..][..PAGE].iter().any(|byte| *byte != 0);
    let mut moved_aside = 0;
    for page in (1..intact.len() / PAGE).filter(used) {
        for byte in [1, 2, 0xff] {
            let mut damaged = intact.clone();
            damaged[page * PAGE..][..PAGE].fill(byte);
            std::fs::write(&path, damaged).unwrap();
            let (disk, _, mut events) = open(folder.path());
            disk.change(1, put(9, 0), true);
            until_durable(&mut events, 1);
            drop(disk);
            let aside = path.with_extension("damaged-1");
            moved_aside += usize::from(std::fs::remove_file(aside).is_ok());
        }
    }
    assert!(moved_aside > 0);
}

#[test]
fn unwritable_directory_is_a_storage_failure() {
    let folder = tempfile::tempdir().unwrap();
    let file = folder.path().join("file");
    std::fs::write(&file, b"").unwrap();
    let (events, _received) = channel(64);
    let error = Disk::open(&file.join("state"), events)
        .map(|_| ())
        .unwrap_err();
    assert!(error.is_storage_failure(), "{error}");
    assert!(error.to_string().starts_with("state-dir: "), "{error}");
}

/// A backend that accepts a limited number of bytes and then reports a full disk.
#[derive(Debug)]
struct FillingDisk {
    inner: redb::backends::InMemoryBackend,
    bytes_left: std::sync::atomic::AtomicI64,
}

impl redb::StorageBackend for FillingDisk {
    fn len(&self) -> Result<u64, redb::BackendError> {
        self.inner.len()
    }
    fn read(&self, offset: u64, out: &mut [u8]) -> Result<(), redb::BackendError> {
        self.inner.read(offset, out)
    }
    fn set_len(&self, len: u64) -> Result<(), redb::BackendError> {
        self.inner.set_len(len)
    }
    fn sync_data(&self) -> Result<(), redb::BackendError> {
        self.inner.sync_data()
    }
    fn write(&self, offset: u64, data: &[u8]) -> Result<(), redb::BackendError> {
        let len = i64::try_from(data.len()).unwrap();
        let bytes_left = self
            .bytes_left
            .fetch_sub(len, std::sync::atomic::Ordering::SeqCst);
        if bytes_left < len {
            return Err(std::io::Error::from(std::io::ErrorKind::StorageFull).into());
        }
        self.inner.write(offset, data)
    }
}

#[test]
fn full_disk_is_reported_once_without_a_panic() {
    let folder = tempfile::tempdir().unwrap();
    let full = FillingDisk {
        inner: redb::backends::InMemoryBackend::new(),
        bytes_left: 1_000_000.into(),
    };
    let database = Database::builder().create_with_backend(full).unwrap();
    let key = Key::open_or_create(&folder.path().join("k")).unwrap();
    let (events, mut received) = channel(64);
    let disk = Disk::start(folder.path(), database, key, events);
    for ticket in 1..100_000 {
        disk.change(ticket, put(3, ticket - 1), true);
    }
    let mut last = 0;
    let problem = loop {
        match next(&mut received) {
            DiskEvent::Durable(ticket) => last = ticket,
            DiskEvent::Failed(problem) => break problem,
            DiskEvent::EpochStored(..) | DiskEvent::Loaded { .. } => {
                panic!("unexpected disk event")
            }
        }
    };
    assert!(last < 99_999, "{last}: {problem}");
    disk.change(100_000, put(3, 0), true);
    drop(disk);
    assert!(received.blocking_recv().is_none());
}
