use std::ops::Range;

use delivery::{Applied, Span};
use store::{Batch, Kind, Provenance, Store as _};
use tempfile::TempDir;

use super::scan::{BLOCK_BYTES, HEADER_BYTES, log_files};
use super::*;
use crate::control::{counter, family};
use crate::open::open_unchanged;
use crate::{Durability, Export, Options, RocksStore, Upgrade, keys};

const OPTIONS: Options = Options {
    durability: Durability::Process,
    seed: 7,
    secrets_key: None,
};
const CHANGES: usize = 60;
const RECEIVED_AT_MS: u64 = 1_800_000_000_000;

/// Returns the files that a kill would leave now.
fn copy_of(folder: &Path) -> TempDir {
    let copy = tempfile::tempdir().unwrap();
    std::fs::create_dir(copy.path().join("db")).unwrap();
    let names = std::fs::read_dir(folder.join("db")).unwrap();
    let names = names.map(|entry| Path::new("db").join(entry.unwrap().file_name()));
    for name in names.chain(["secrets.key".into()]) {
        std::fs::copy(folder.join(&name), copy.path().join(name)).unwrap();
    }
    copy
}

/// Stores a probe result and then makes changes that fill several blocks of the log.
async fn change(store: &RocksStore) {
    let mut applied = Applied::default();
    applied.apply(Span { first: 0, end: 1 }).unwrap();
    let batch = Batch {
        provenance: Provenance {
            agent: "eu-1".to_owned(),
            region: "eu".to_owned(),
            provider: "p".to_owned(),
            spool_epoch: 1,
            boot_id: "b".to_owned(),
            sent_at_us: 1,
            received_at_ms: RECEIVED_AT_MS,
        },
        lane: 0,
        applied,
        records: vec![(0, vec![1])],
    };
    let fence = store.take_shard(0).await.unwrap();
    let position = store.append(fence, batch).await.unwrap();
    let mut durable = store.durable();
    durable.wait_for(|at| *at >= position).await.unwrap();

    let first = count(store).await;
    for number in first..first + CHANGES {
        let bytes = if number % CHANGES == 20 { 70_000 } else { 300 };
        let (id, value) = (number.to_string(), Some(vec![1; bytes]));
        let stored = store.replace(Kind::Assignment, &id, None, value);
        assert!(stored.await.unwrap());
    }
}

async fn count(store: &RocksStore) -> usize {
    store.entries(Kind::Assignment).await.unwrap().len()
}

/// Returns a store that was killed after [`change`].
async fn killed() -> TempDir {
    let folder = tempfile::tempdir().unwrap();
    drop(RocksStore::open(folder.path(), &OPTIONS).unwrap());
    let store = RocksStore::open(folder.path(), &OPTIONS).unwrap();
    change(&store).await;
    copy_of(folder.path())
}

fn logs(folder: &Path) -> Vec<PathBuf> {
    log_files(&folder.join("db")).unwrap()
}

fn edit(file: &Path, edit: impl FnOnce(&mut Vec<u8>)) {
    let mut bytes = std::fs::read(file).unwrap();
    edit(&mut bytes);
    std::fs::write(file, bytes).unwrap();
}

fn flip_middle(bytes: &mut [u8]) {
    let middle = bytes.len() / 2;
    bytes[middle] ^= 1;
}

fn records(log: &[u8]) -> Vec<Range<usize>> {
    let mut records = Vec::new();
    for (number, block) in log.chunks(BLOCK_BYTES).enumerate() {
        let mut start = 0;
        while let Some((_, payload)) = scan::record(&block[start..]) {
            let end = start + HEADER_BYTES + payload.len();
            records.push(number * BLOCK_BYTES + start..number * BLOCK_BYTES + end);
            start = end;
        }
    }
    records
}

fn unresolved(folder: &Path) -> Vec<DamagedLog> {
    DamagedLog::unresolved(folder).unwrap()
}

/// Starts a store. Returns its number of changes and its number of reports.
async fn start_counting(folder: &Path) -> (usize, usize) {
    let store = RocksStore::open(folder, &OPTIONS).unwrap();
    (count(&store).await, unresolved(folder).len())
}

#[tokio::test]
async fn damage_at_any_position_loses_nothing_or_is_reported() {
    let seed = std::env::var("PARALLAX_TEST_SEED").ok();
    let mut state: u64 = seed.map_or(1, |text| text.parse().unwrap());
    println!("PARALLAX_TEST_SEED={state}");
    let mut below = |limit: usize| {
        state = state.wrapping_mul(0x5851_f42d_4c95_7f2d).wrapping_add(1);
        (state >> 33) as usize % limit
    };
    let original = killed().await;
    let log = std::fs::read(&logs(original.path())[0]).unwrap();
    let records = records(&log);
    assert_eq!(records.last().unwrap().end, log.len());
    let last_write = records.last().unwrap().start;

    let scanned = copy_of(original.path());
    for case in 0..300 {
        let record = records[below(records.len())].clone();
        let (start, mut damaged) = (record.start, log.clone());
        let position = start + below(record.len());
        let sector = position..log.len().min(position + 512);
        match case % 6 {
            0 => damaged[position] ^= 1 << below(8),
            1 => damaged[start + below(HEADER_BYTES)] ^= 1 << below(8),
            2 => damaged[start + 4..start + 6].fill(0xff),
            3 => damaged[start..start + HEADER_BYTES].fill(0),
            4 => damaged[sector.clone()].fill(0),
            _ => damaged[sector.clone()].fill_with(|| below(256) as u8),
        }
        let may_be_torn = damaged[last_write..] != log[last_write..];

        // Most cases only scan, because a start takes much longer.
        std::fs::write(&logs(scanned.path())[0], &damaged).unwrap();
        let is_found = find(scanned.path()).unwrap().is_some();
        assert!(is_found || may_be_torn, "case {case} at {record:?}");
        if case < 36 {
            let folder = copy_of(scanned.path());
            let (changes, reports) = start_counting(folder.path()).await;
            assert_eq!(reports, usize::from(is_found), "case {case}");
            assert!(is_found || changes + 3 >= CHANGES, "case {case}");
        }
    }
}

#[tokio::test]
async fn a_torn_last_write_is_silent() {
    let original = killed().await;
    assert_eq!(
        start_counting(copy_of(original.path()).path()).await,
        (CHANGES, 0)
    );
    let log = std::fs::read(&logs(original.path())[0]).unwrap();

    let folder = copy_of(original.path());
    let records = records(&log);
    let cuts = records
        .iter()
        .step_by(3)
        .flat_map(|record| [record.start + 3, record.end - 1]);
    for cut in cuts.chain([BLOCK_BYTES, 2 * BLOCK_BYTES + 9]) {
        // A power failure can extend the file without writing its data.
        for length in [cut, cut + BLOCK_BYTES] {
            let mut torn = log[..cut].to_vec();
            torn.resize(length, 0);
            std::fs::write(&logs(folder.path())[0], torn).unwrap();
            assert!(find(folder.path()).unwrap().is_none(), "{cut}, {length}");
        }
    }

    edit(&logs(original.path())[0], |bytes| {
        bytes.truncate(log.len() - 9)
    });
    assert_eq!(start_counting(original.path()).await, (CHANGES - 1, 0));
}

#[tokio::test]
async fn a_clean_stop_leaves_nothing_in_the_log() {
    let folder = tempfile::tempdir().unwrap();
    let is_empty = |file: &PathBuf| file.metadata().unwrap().len() == 0;
    change(&RocksStore::open(folder.path(), &OPTIONS).unwrap()).await;
    assert!(logs(folder.path()).iter().all(is_empty));

    crate::rotate_key(folder.path(), None, None).unwrap();
    assert!(logs(folder.path()).iter().all(is_empty));
    assert_eq!(start_counting(folder.path()).await, (CHANGES, 0));
}

#[tokio::test]
async fn every_way_to_open_a_damaged_store_leaves_one_report_and_the_file() {
    let original = killed().await;
    edit(&logs(original.path())[0], |bytes| flip_middle(bytes));
    let openers: [fn(&Path); 4] = [
        |folder| drop(RocksStore::open(folder, &OPTIONS).unwrap()),
        |folder| drop(Upgrade::begin(folder).unwrap()),
        |folder| assert!(crate::rotate_key(folder, None, None).is_ok()),
        // A crash just before the recovery.
        |folder| record_and_open(folder, folder, |_| Ok(())).unwrap(),
    ];
    for open in openers {
        let folder = copy_of(original.path());
        let folder = folder.path();
        let file = logs(folder).remove(0);
        let damaged = std::fs::read(&file).unwrap();
        let assert_no_export = || {
            let error = Export::open(folder, None).err().unwrap();
            assert!(error.to_string().contains("store_damaged"), "{error}");
        };
        assert_no_export();

        open(folder);
        assert_eq!(start_counting(folder).await, (20, 1));
        assert_no_export();
        let report = unresolved(folder).remove(0);
        assert_eq!(report.intact_until_ms, Some(RECEIVED_AT_MS));

        report.resolve().unwrap();
        assert!(unresolved(folder).is_empty());
        assert!(Export::open(folder, None).is_ok());
        let kept = report.folder.join(file.file_name().unwrap());
        assert!(std::fs::read(kept).unwrap() == damaged);
    }
}

#[tokio::test]
async fn a_second_damage_gets_its_own_report_and_no_number_is_reused() {
    let folder = killed().await;
    edit(&logs(folder.path())[0], |bytes| flip_middle(bytes));
    let store = RocksStore::open(folder.path(), &OPTIONS).unwrap();
    change(&store).await;
    let position = *store.durable().borrow();
    let epoch = store.spool_epoch("eu-1", 0).await.unwrap();
    let killed = copy_of(folder.path());
    drop(store);
    std::fs::rename(folder.path().join("db"), folder.path().join("old")).unwrap();
    std::fs::rename(killed.path().join("db"), folder.path().join("db")).unwrap();

    // The first write is the one that counts the start.
    edit(&logs(folder.path())[0], |bytes| bytes[0] ^= 1);
    let store = RocksStore::open(folder.path(), &OPTIONS).unwrap();
    assert_eq!(unresolved(folder.path()).len(), 2);
    assert!(*store.durable().borrow() > position);
    assert!(store.spool_epoch("eu-1", 0).await.unwrap() > epoch);
}

/// RocksDB refuses to stop at a damaged record if a column family was flushed after it.
#[tokio::test]
async fn damage_in_an_earlier_file_is_reported_and_the_store_starts() {
    let folder = killed().await;
    let db = open_unchanged(folder.path()).unwrap();
    let control = family(&db, keys::CONTROL).unwrap();
    let rollups = family(&db, keys::ROLLUPS).unwrap();
    for number in 0..30_u64 {
        db.put_cf(control, b"number", number.to_be_bytes()).unwrap();
        if number % 10 == 5 {
            db.put_cf(rollups, b"number", b"").unwrap();
            db.flush_cf(rollups).unwrap();
        }
    }
    let original = copy_of(folder.path());
    assert_eq!(logs(original.path()).len(), 4);
    assert!(find(original.path()).unwrap().is_none());

    let damages: [fn(&mut Vec<u8>); 3] = [
        |bytes| flip_middle(bytes),
        |bytes| bytes.truncate(bytes.len() - 1),
        |bytes| bytes.truncate(records(bytes)[2].end),
    ];
    for damage in damages {
        let folder = copy_of(original.path());
        edit(&logs(folder.path())[1], damage);
        let db = open_unchanged(folder.path()).unwrap();
        assert!(counter(&db, b"number").unwrap() >= Some(5));

        let kept = unresolved(folder.path()).remove(0).folder;
        assert_eq!(log_files(&kept).unwrap().len(), 3);
    }
}

#[tokio::test]
async fn a_store_stays_unchanged_if_its_damage_cannot_be_recorded() {
    let folder = killed().await;
    let file = logs(folder.path()).remove(0);
    edit(&file, |bytes| flip_middle(bytes));
    std::fs::write(folder.path().join(DAMAGED_LOGS), "").unwrap();

    let error = RocksStore::open(folder.path(), &OPTIONS).unwrap_err();
    assert!(error.to_string().contains("cannot be kept"), "{error}");
    assert!(file.exists());
}
