use std::io::{Error, ErrorKind};
use std::sync::Arc;

use bytes::Bytes;
use parking_lot::Mutex;
use redb::{BackendError, StorageBackend};

use super::*;

/// An in-memory disk with a limited capacity. Writes fail while `is_broken` is set.
#[derive(Debug, Clone, Default)]
pub(super) struct FakeDisk(Arc<Mutex<Image>>);

#[derive(Debug, Default)]
struct Image {
    bytes: Vec<u8>,
    capacity: usize,
    is_broken: bool,
}

impl FakeDisk {
    fn with(&self, change: impl FnOnce(&mut Image)) {
        change(&mut self.0.lock());
    }
}

impl StorageBackend for FakeDisk {
    fn len(&self) -> Result<u64, BackendError> {
        Ok(self.0.lock().bytes.len() as u64)
    }

    fn read(&self, offset: u64, out: &mut [u8]) -> Result<(), BackendError> {
        let image = self.0.lock();
        let at = usize::try_from(offset).unwrap();
        let there = image.bytes.get(at..at + out.len());
        out.copy_from_slice(there.ok_or(Error::from(ErrorKind::UnexpectedEof))?);
        Ok(())
    }

    fn set_len(&self, len: u64) -> Result<(), BackendError> {
        let mut image = self.0.lock();
        let len = usize::try_from(len).unwrap();
        if image.is_broken || (len > image.bytes.len() && len > image.capacity) {
            return Err(Error::from(ErrorKind::StorageFull).into());
        }
        image.bytes.resize(len, 0);
        Ok(())
    }

    fn sync_data(&self) -> Result<(), BackendError> {
        Ok(())
    }

    fn write(&self, offset: u64, data: &[u8]) -> Result<(), BackendError> {
        let mut image = self.0.lock();
        if image.is_broken {
            return Err(Error::from(ErrorKind::StorageFull).into());
        }
        let at = usize::try_from(offset).unwrap();
        let there = image.bytes.get_mut(at..at + data.len());
        there
            .ok_or(Error::from(ErrorKind::UnexpectedEof))?
            .copy_from_slice(data);
        Ok(())
    }
}

const HOUR: Limits = Limits {
    bytes: 1 << 30,
    age: Duration::from_secs(3600),
};

fn batch(at_ms: u64, bytes: usize) -> Batch {
    Batch {
        at_ms,
        samples: 1,
        body: Bytes::from(vec![u8::try_from(at_ms % 251).unwrap(); bytes]),
    }
}

/// Removes all batches, oldest first, and returns their collection times.
fn drain(queue: &mut Queue) -> Vec<u64> {
    let mut times = Vec::new();
    while let Some((key, found)) = queue.first() {
        assert_eq!(found, batch(found.at_ms, found.body.len()));
        times.push(found.at_ms);
        assert!(queue.remove(key));
        assert!(!queue.remove(key));
    }
    times
}

#[test]
fn batches_survive_a_crash_in_order() {
    let folder = tempfile::tempdir().unwrap();
    let path = folder.path().join("a.redb");
    let mut queue = Queue::open(Some(&path), HOUR);
    queue.add(vec![batch(20, 10), batch(20, 5000)], 20);
    queue.add(vec![batch(30, 10)], 30);
    let (first, _) = queue.first().unwrap();
    assert!(queue.remove(first));
    // Simulate a crash: no destructor runs.
    std::mem::forget(queue);
    let copy = folder.path().join("b.redb");
    std::fs::copy(&path, &copy).unwrap();
    let mut queue = Queue::open(Some(&copy), HOUR);
    assert_eq!((queue.problem(), queue.oldest_ms()), (None, Some(20)));
    queue.add(vec![batch(40, 10)], 40);
    assert_eq!(drain(&mut queue), [20, 30, 40]);
    assert_eq!((queue.bytes(), queue.oldest_ms()), (0, None));
    assert_eq!(queue.take_dropped(), 0);
}

#[test]
fn evicts_the_oldest_batches_by_size_and_age() {
    let folder = tempfile::tempdir().unwrap();
    let path = folder.path().join("a.redb");
    let limits = Limits {
        bytes: 1 << 20,
        age: Duration::from_secs(100),
    };
    let mut queue = Queue::open(Some(&path), limits);
    for second in 0..40 {
        queue.add(vec![batch(second * 1000, 100_000)], second * 1000);
    }
    // Each batch uses 128 KiB of the 1 MiB limit.
    assert_eq!(queue.take_dropped(), 32);
    assert_eq!((queue.bytes(), queue.oldest_ms()), (1 << 20, Some(32_000)));
    let size = path.metadata().unwrap().len();
    assert!(size < 4 << 20, "{size}");
    queue.add(vec![batch(135_500, 10)], 135_500);
    assert_eq!(queue.take_dropped(), 4);
    assert_eq!(drain(&mut queue), [36_000, 37_000, 38_000, 39_000, 135_500]);
}

#[test]
fn keeps_sending_in_order_while_the_disk_fails() {
    let disk = FakeDisk::default();
    disk.with(|image| image.capacity = 1 << 30);
    let mut queue = Queue::at(Some(Storage::FakeDisk(disk.clone())), HOUR);
    queue.add(vec![batch(1, 100)], 1);
    disk.with(|image| image.is_broken = true);
    queue.add(vec![batch(2, 100), batch(3, 100)], 3);
    assert!(queue.problem().is_some());
    let (first, _) = queue.first().unwrap();
    assert_eq!(first.0, 2, "the disk cannot be read");
    assert!(queue.remove(first));
    disk.with(|image| image.is_broken = false);
    queue.add(vec![batch(4, 100)], 4);
    assert_eq!(queue.problem(), None);
    // The first batch is dropped, because it would arrive after the second.
    let (third, _) = queue.first().unwrap();
    assert_eq!((third.0, queue.take_dropped()), (3, 1));
    assert!(queue.remove(third));
    drop(queue);
    let mut queue = Queue::at(Some(Storage::FakeDisk(disk)), HOUR);
    assert_eq!(drain(&mut queue), [4]);
}

#[test]
fn keeps_the_newest_batches_when_the_disk_is_full() {
    let disk = FakeDisk::default();
    disk.with(|image| image.capacity = 4 << 20);
    let mut queue = Queue::at(Some(Storage::FakeDisk(disk)), HOUR);
    queue.max_memory_bytes = 300_000;
    for second in 0..100 {
        queue.add(vec![batch(second, 100_000)], second);
    }
    let dropped = queue.take_dropped();
    let left = drain(&mut queue);
    assert_eq!(dropped + left.len() as u64, 100);
    assert!(left.len() > 5, "{left:?}");
    // The remaining batches have no gaps.
    let expected: Vec<u64> = (dropped..100).collect();
    assert_eq!(left, expected);
}

#[test]
fn renames_and_replaces_a_corrupt_file() {
    let folder = tempfile::tempdir().unwrap();
    let path = folder.path().join("a.redb");
    std::fs::write(&path, vec![7; 100_000]).unwrap();
    let mut queue = Queue::open(Some(&path), HOUR);
    queue.add(vec![batch(1, 1)], 1);
    assert_eq!(queue.problem(), None);
    assert_eq!(drain(&mut queue), [1]);
    assert!(path.with_extension("damaged").exists());
}

/// Corrupts pages after the header of a cleanly closed file, which redb does not check on opening.
#[test]
fn corrupt_pages_lose_only_the_batches_in_the_file() {
    const PAGE: usize = 4096;
    let folder = tempfile::tempdir().unwrap();
    let path = folder.path().join("a.redb");
    let mut queue = Queue::open(Some(&path), HOUR);
    (0..12).for_each(|at| queue.add(vec![batch(at, 3000)], at));
    drop(queue);
    let whole = std::fs::read(&path).unwrap();
    let used = |at: &usize| whole[at * PAGE..][..PAGE].iter().any(|byte| *byte != 0);
    let used: Vec<usize> = (1..whole.len() / PAGE).filter(used).collect();
    assert!(used.len() > 12, "{used:?}");
    let each = used.iter().map(|page| vec![*page]);
    let mut set_aside = 0;
    for pages in each.chain([used.clone()]) {
        for byte in [1, 2, 0xff] {
            let mut damaged = whole.clone();
            for page in &pages {
                damaged[page * PAGE..][..PAGE].fill(byte);
            }
            std::fs::write(&path, damaged).unwrap();
            let mut queue = Queue::open(Some(&path), HOUR);
            // The corruption may be detected on opening, reading or writing.
            for at in 100..104 {
                queue.add(vec![batch(at, 1)], at);
                while let Some((key, _)) = queue.first() {
                    queue.remove(key);
                }
            }
            queue.add(vec![batch(104, 1)], 104);
            assert_eq!(queue.problem(), None, "{pages:?}");
            assert_eq!(drain(&mut queue), [104]);
            drop(queue);
            set_aside += usize::from(std::fs::remove_file(path.with_extension("damaged")).is_ok());
        }
    }
    assert!(set_aside > 0);
}

#[test]
fn setting_the_clock_back_loses_no_later_batches() {
    let limits = Limits {
        bytes: 2 * 4096,
        ..HOUR
    };
    let mut queue = Queue::open(None, limits);
    queue.add(vec![batch(9_000_000, 1)], 9_000_000);
    assert_eq!(drain(&mut queue), [9_000_000]);
    queue.add(vec![batch(9_000_001, 1)], 9_000_001);
    queue.add(vec![batch(1_000_000, 1)], 1_000_000);
    assert_eq!(drain(&mut queue), [1_000_000, 9_000_001]);
    queue.add(vec![batch(1_000_001, 1)], 1_000_001);
    assert_eq!(drain(&mut queue), [1_000_001]);
    assert_eq!(queue.take_dropped(), 0);
    // When the queue is full, batches from before the clock change are evicted first.
    queue.add(vec![batch(9_000_002, 1), batch(9_000_003, 1)], 9_000_003);
    queue.add(vec![batch(1_000_002, 1), batch(1_000_003, 1)], 1_000_003);
    assert_eq!(drain(&mut queue), [1_000_002, 1_000_003]);
}
