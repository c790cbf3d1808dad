//! The counts of one SLO by minute, hour and day.

use std::collections::BTreeMap;
use std::ops::Range;

use crate::counts::{BadProbes, Weights};
use crate::{Counts, DAY, HOUR, MINUTE};

/// The length of a bucket.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Level {
    /// For burn rates over at most 6 hours.
    Minute,
    /// For longer burn rates and the rolling window.
    Hour,
    /// For monthly reports.
    Day,
}

impl Level {
    /// All levels, shortest first.
    pub const ALL: [Self; 3] = [Self::Minute, Self::Hour, Self::Day];

    /// Returns the length of a bucket, in seconds.
    #[must_use]
    pub const fn seconds(self) -> u64 {
        match self {
            Self::Minute => MINUTE,
            Self::Hour => HOUR,
            Self::Day => DAY,
        }
    }

    /// Returns the start of the bucket that contains `at`.
    #[must_use]
    pub const fn start(self, at: u64) -> u64 {
        at - at % self.seconds()
    }

    /// Returns the number of buckets that are retained. Retention is by number instead of age, so
    /// that a clock jump deletes nothing.
    pub(crate) const fn capacity(self) -> usize {
        match self {
            Self::Minute => 6 * 60 + 10,
            Self::Hour => 31 * 24,
            // A month's report stays complete for 400 days after its end.
            Self::Day => 400 + 32,
        }
    }
}

/// The level and start of a bucket.
pub type BucketKey = (Level, u64);

/// Buckets of counts. Each probe is in one bucket of every level.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Series {
    buckets: BTreeMap<BucketKey, Counts>,
}

impl Series {
    /// Adds counts to the minute, hour and day that contain `at`. Returns the keys of these buckets.
    pub fn add(&mut self, at: u64, counts: &Counts) -> [BucketKey; 3] {
        let (measured, annotated) = self.measure(at, counts);
        Level::ALL.map(|level| {
            let key = (level, level.start(at));
            let bucket = self.buckets.entry(key).or_default();
            bucket.add_totals(counts);
            if level != Level::Minute {
                bucket.measured += measured;
                bucket.annotated = bucket.annotated.saturating_add_signed(annotated);
            }
            // Only alerts need the witnesses and monitors, and they do not read days.
            if level != Level::Day {
                bucket.by_witness.merge(&counts.by_witness);
                bucket.by_monitor.merge(&counts.by_monitor);
            }
            key
        })
    }

    /// Marks the minutes that `counts` stand for. Returns by how much the hour's measured and annotated
    /// minutes change.
    fn measure(&mut self, at: u64, counts: &Counts) -> (u64, i64) {
        let key = (Level::Hour, Level::Hour.start(at));
        let hour = self.buckets.entry(key).or_default();
        let lengths = |hour: &Counts| {
            let annotated = hour.annotated_minutes & !hour.measured_minutes;
            (hour.measured_minutes.count_ones(), annotated.count_ones())
        };

        let (measured_before, annotated_before) = lengths(hour);
        if counts.total() > 0 {
            hour.measured_minutes |= minute_bits(at, counts.measured.max(1));
        }
        hour.annotated_minutes |= minute_bits(at, counts.annotated);
        let (measured, annotated) = lengths(hour);
        (
            u64::from(measured - measured_before),
            i64::from(annotated) - i64::from(annotated_before),
        )
    }

    /// Returns a bucket, or `None` if it is empty or was evicted.
    #[must_use]
    pub fn bucket(&self, key: BucketKey) -> Option<&Counts> {
        self.buckets.get(&key)
    }

    pub(crate) fn bucket_mut(&mut self, key: BucketKey) -> Option<&mut Counts> {
        self.buckets.get_mut(&key)
    }

    /// Deletes the buckets of `level` that start within `time`, and returns them.
    pub(crate) fn take(&mut self, level: Level, time: Range<u64>) -> BTreeMap<BucketKey, Counts> {
        let keys = (level, time.start)..(level, time.end);
        self.buckets.extract_if(keys, |_, _| true).collect()
    }

    /// Restores a stored bucket.
    pub fn restore(&mut self, key: BucketKey, counts: Counts) {
        self.buckets.insert(key, counts);
    }

    /// Returns whether any bucket was stored without the intervals of its probes.
    #[must_use]
    pub fn lacks_weights(&self) -> bool {
        self.buckets.values().any(Counts::lacks_weights)
    }

    /// Gives the probes of those buckets an interval, in seconds. Returns the keys of the buckets.
    pub fn weigh(&mut self, interval: u64) -> Vec<BucketKey> {
        let mut changed = Vec::new();
        for (key, counts) in &mut self.buckets {
            if counts.lacks_weights() {
                counts.weights = Weights {
                    good: counts.good * interval,
                    bad: counts.bad() * interval,
                };
                changed.push(*key);
            }
        }
        changed
    }

    /// Returns the keys of all buckets.
    pub fn keys(&self) -> impl Iterator<Item = BucketKey> {
        self.buckets.keys().copied()
    }

    /// Evicts the oldest buckets of each level that is over its capacity. Returns their keys.
    pub fn evict(&mut self) -> Vec<BucketKey> {
        let mut evicted = Vec::new();
        for level in Level::ALL {
            let newest_first = self.range(level, 0..u64::MAX).rev();
            let excess = newest_first.skip(level.capacity());
            evicted.extend(excess.map(|(start, _)| (level, start)));
        }
        for key in &evicted {
            self.buckets.remove(key);
        }
        evicted
    }

    /// Returns the buckets of `level` that start within `time`, with their starts.
    pub(crate) fn range(
        &self,
        level: Level,
        time: Range<u64>,
    ) -> impl DoubleEndedIterator<Item = (u64, &Counts)> {
        let buckets = self.buckets.range((level, time.start)..(level, time.end));
        buckets.map(|((_, start), counts)| (*start, counts))
    }

    /// Returns the totals of the buckets of `level` that start within `time`.
    pub(crate) fn sum(&self, level: Level, time: Range<u64>) -> Counts {
        let mut sum = Counts::default();
        for (_, counts) in self.range(level, time) {
            sum.add_totals(counts);
            sum.annotated += counts.annotated;
            let is_unmeasured = counts.measured == 0 && counts.total() > 0;
            sum.measured += if is_unmeasured {
                level.seconds() / MINUTE
            } else {
                counts.measured
            };
        }
        sum
    }

    /// Returns the totals of the last `length` seconds. The start is rounded down to a minute, or
    /// to an hour if `length` is above 6 hours.
    #[must_use]
    pub fn last(&self, length: u64, now: u64) -> Counts {
        let (level, time) = window(length, now);
        self.sum(level, time)
    }

    /// Like [`Self::last`], for the bad probes of each witness.
    pub(crate) fn last_by_witness(&self, length: u64, now: u64) -> BadProbes {
        let (level, time) = window(length, now);
        let mut sum = BadProbes::default();
        for (_, counts) in self.range(level, time) {
            sum.merge(&counts.by_witness);
        }
        sum
    }

    /// Like [`Self::last`], for the bad probes of each monitor.
    pub(crate) fn last_by_monitor(&self, length: u64, now: u64) -> BTreeMap<&str, MonitorErrors> {
        let (level, time) = window(length, now);
        let mut sum = BTreeMap::<&str, MonitorErrors>::new();
        for (_, counts) in self.range(level, time) {
            for (monitor, bad) in counts.by_monitor.iter() {
                let errors = sum.entry(monitor).or_default();
                errors.bad += bad;
                errors.buckets += 1;
            }
        }
        sum
    }

    /// Returns the time and the number of a monitor's bad probes for each bucket of the last `length`
    /// seconds that has any, newest first. It reads minutes as far back as they are retained.
    pub(crate) fn bad_probes_of(
        &self,
        monitor: &str,
        length: u64,
        now: u64,
    ) -> impl Iterator<Item = (Range<u64>, u64)> {
        let (level, time) = window(length, now);
        let first_minute = if level == Level::Minute {
            time.start
        } else {
            Level::Hour.start(now.saturating_sub(5 * HOUR))
        };
        let read = move |level: Level, time| {
            let buckets = self.range(level, time).rev();
            buckets.filter_map(move |(start, counts)| {
                let bad = counts.by_monitor.get(monitor)?;
                Some((start..start + level.seconds(), bad))
            })
        };
        let minutes = read(Level::Minute, first_minute..time.end);
        minutes.chain(read(Level::Hour, time.start..first_minute))
    }

    /// Returns the share of the last `length` seconds that follows their first counted probe.
    pub(crate) fn coverage(&self, length: u64, now: u64) -> f64 {
        let (level, time) = window(length, now);
        let first = self.range(level, time).find(|(_, it)| it.total() > 0);
        let covered = first.map_or(0, |(start, _)| (now - start).clamp(MINUTE, length));
        covered as f64 / length as f64
    }
}

/// The bad probes of one monitor within a window.
#[derive(Debug, Clone, Copy, Default)]
pub(crate) struct MonitorErrors {
    pub(crate) bad: u64,
    /// Number of buckets that have any of them.
    pub(crate) buckets: usize,
}

/// Returns one bit for each of `length` minutes from `at`. Minutes beyond the end of the hour are
/// taken from its start, so that a probe touches one bucket.
fn minute_bits(at: u64, length: u64) -> u64 {
    let first = at / MINUTE;
    (first..first + length.min(60)).fold(0, |bits, minute| bits | 1 << (minute % 60))
}

/// Returns the level and the starts of the buckets that cover the last `length` seconds.
const fn window(length: u64, now: u64) -> (Level, Range<u64>) {
    let level = if length <= 6 * HOUR {
        Level::Minute
    } else {
        Level::Hour
    };
    (level, level.start(now.saturating_sub(length))..now + 1)
}
