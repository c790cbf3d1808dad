//! The agent's side: collects samples into windows and encodes them.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::Arc;
use std::time::{Duration, Instant};

use hdrhistogram::Histogram;
use hdrhistogram::serialization::{Serializer as _, V2Serializer};
use model::{Phase, Step};

use crate::{DIGITS, FIRST_AGE, HIGHEST_US, LOWEST_US, MAX_AGE, MAX_SAMPLES, MAX_SPARSE};

/// Identifies a series of latency samples.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct Series {
    /// The ID of the probed monitor.
    pub monitor: String,
    /// The step, or `None` for the whole probe.
    pub step: Option<Step>,
    /// The phase, or `None` for the total of all phases.
    pub phase: Option<Phase>,
    /// Whether the step used a connection that an earlier step had opened.
    pub warm: bool,
}

/// The two wire encodings of a window's samples.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Latencies {
    /// Raw values in microseconds.
    Sparse(Vec<u64>),
    /// A histogram in the `HdrHistogram` V2 format.
    Hdr(Vec<u8>),
}

/// A finished window that is ready to be sent.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Closed {
    /// The series that the samples belong to.
    pub series: Series,
    /// The samples come from outcomes with sequence numbers in `first_seq..end_seq`.
    pub first_seq: u64,
    /// The sequence number after that of the last outcome in the window.
    pub end_seq: u64,
    /// The sum of the samples in microseconds.
    pub sum_us: u64,
    /// The number of samples.
    pub count: u64,
    /// The encoded samples.
    pub latencies: Latencies,
}

/// A [`Series`] without its monitor.
type Key = (Option<Step>, Option<Phase>, bool);

/// The samples of a monitor grow by this many at a time, because doubling would waste memory.
const SAMPLES_GROWTH: usize = 12;

#[derive(Debug)]
struct OpenWindow {
    key: Key,
    /// Number of samples, at most [`MAX_SAMPLES`].
    count: u8,
    first_seq: u64,
    /// The number of sequence numbers that it covers.
    seqs: u32,
    /// When the window closes if it has not filled up, in nanoseconds after the monitor's `base`.
    due_ns: u64,
}

/// The open windows of one monitor. An agent has about a dozen for each monitor, so they share two
/// allocations.
#[derive(Debug, Default)]
struct MonitorWindows {
    /// The time of the first sample.
    base: Option<Instant>,
    /// The windows, sorted by key.
    open: Vec<OpenWindow>,
    /// The samples of all windows in microseconds, in the order of `open`.
    samples: Vec<u32>,
    /// Whether a window has already closed.
    is_established: bool,
}

impl MonitorWindows {
    /// Returns the earliest time at which a window is due.
    fn due(&self) -> Option<Instant> {
        self.due_of(self.open.iter().min_by_key(|open| open.due_ns)?)
    }

    fn due_of(&self, open: &OpenWindow) -> Option<Instant> {
        Some(self.base? + Duration::from_nanos(open.due_ns))
    }

    /// Returns the position in `samples` at which the window at `index` starts.
    fn start(&self, index: usize) -> usize {
        let before = self.open[..index].iter();
        before.map(|open| usize::from(open.count)).sum()
    }

    /// Adds a sample. Returns the index of its window.
    fn add(&mut self, key: Key, us: u32, seq: u64, now: Instant) -> usize {
        let found = self.open.binary_search_by_key(&key, |open| open.key);
        let index = found.unwrap_or_else(|index| {
            let age = if self.is_established {
                MAX_AGE
            } else {
                FIRST_AGE
            };
            let due = (now + age).saturating_duration_since(*self.base.get_or_insert(now));
            let open = OpenWindow {
                key,
                count: 0,
                first_seq: seq,
                seqs: 0,
                due_ns: due.as_nanos().try_into().unwrap_or(u64::MAX),
            };
            self.open.reserve_exact(1);
            self.open.insert(index, open);
            index
        });
        if self.samples.len() == self.samples.capacity() {
            self.samples.reserve_exact(SAMPLES_GROWTH);
        }
        self.samples.insert(self.start(index + 1), us);
        let open = &mut self.open[index];
        open.count += 1;
        let seqs = (seq + 1).saturating_sub(open.first_seq);
        open.seqs = open.seqs.max(seqs.try_into().unwrap_or(u32::MAX));
        index
    }

    fn close(&mut self, monitor: &str, index: usize) -> Closed {
        let samples = self.start(index)..self.start(index + 1);
        let values: Vec<u64> = self.samples.drain(samples).map(u64::from).collect();
        let open = self.open.remove(index);
        let (step, phase, warm) = open.key;
        self.is_established = true;
        Closed {
            series: Series {
                monitor: monitor.to_owned(),
                step,
                phase,
                warm,
            },
            first_seq: open.first_seq,
            end_seq: open.first_seq + u64::from(open.seqs),
            sum_us: values.iter().sum(),
            count: values.len() as u64,
            latencies: encode(values),
        }
    }
}

/// Manages the open windows of an agent.
#[derive(Debug, Default)]
pub struct Recorder {
    monitors: BTreeMap<Arc<str>, MonitorWindows>,
    /// The monitors with open windows, ordered by their earliest deadline, so that a timeout does
    /// not have to scan all of them.
    due: BTreeSet<(Instant, Arc<str>)>,
    closed: VecDeque<Closed>,
}

impl Recorder {
    /// Records a latency of `us` microseconds from the outcome with sequence number `seq`.
    pub fn record(&mut self, series: &Series, us: u64, seq: u64, now: Instant) {
        // `HIGHEST_US` fits in 32 bits.
        let us = u32::try_from(us.clamp(LOWEST_US, HIGHEST_US)).unwrap_or(u32::MAX);
        let monitor = series.monitor.as_str();
        let windows = match self.monitors.get_mut(monitor) {
            Some(windows) => windows,
            None => self.monitors.entry(monitor.into()).or_default(),
        };
        let before = windows.due();
        let index = windows.add((series.step, series.phase, series.warm), us, seq, now);
        if usize::from(windows.open[index].count) >= MAX_SAMPLES {
            self.closed.push_back(windows.close(monitor, index));
        }
        if windows.due() != before {
            self.reschedule(monitor, before);
        }
    }

    /// Moves a monitor from the deadline `before` to its current one.
    fn reschedule(&mut self, monitor: &str, before: Option<Instant>) {
        let Some((monitor, windows)) = self.monitors.get_key_value(monitor) else {
            return;
        };
        if let Some(before) = before {
            self.due.remove(&(before, Arc::clone(monitor)));
        }
        if let Some(due) = windows.due() {
            self.due.insert((due, Arc::clone(monitor)));
        }
    }

    /// Returns the earliest time at which a window is due to close.
    #[must_use]
    pub fn poll_timeout(&self) -> Option<Instant> {
        self.due.first().map(|(due, _)| *due)
    }

    /// Closes the windows that are due at `now`.
    pub fn handle_timeout(&mut self, now: Instant) {
        while self.poll_timeout().is_some_and(|due| due <= now) {
            self.close_earliest();
        }
    }

    /// Closes the windows of a monitor that was removed, or changed so that its new samples are not
    /// comparable. Its next windows close after [`FIRST_AGE`].
    pub fn close_monitor(&mut self, monitor: &str) {
        let Some((monitor, mut windows)) = self.monitors.remove_entry(monitor) else {
            return;
        };
        if let Some(due) = windows.due() {
            self.due.remove(&(due, Arc::clone(&monitor)));
        }
        while !windows.open.is_empty() {
            self.closed.push_back(windows.close(&monitor, 0));
        }
    }

    /// Closes all windows. The agent calls this before it stops.
    pub fn close_all(&mut self) {
        while !self.due.is_empty() {
            self.close_earliest();
        }
    }

    /// Removes and returns the oldest closed window.
    pub fn poll_closed(&mut self) -> Option<Closed> {
        self.closed.pop_front()
    }

    /// Closes the windows that have the earliest deadline and belong to one monitor.
    fn close_earliest(&mut self) {
        let Some((due, monitor)) = self.due.pop_first() else {
            return;
        };
        let Some(windows) = self.monitors.get_mut(&monitor) else {
            return;
        };
        while let Some(index) = windows
            .open
            .iter()
            .position(|open| windows.due_of(open) == Some(due))
        {
            self.closed.push_back(windows.close(&monitor, index));
        }
        if let Some(next) = windows.due() {
            self.due.insert((next, monitor));
        }
    }
}

fn encode(values: Vec<u64>) -> Latencies {
    if values.len() <= MAX_SPARSE {
        return Latencies::Sparse(values);
    }
    let encoded = || -> Option<Vec<u8>> {
        let mut histogram =
            Histogram::<u64>::new_with_bounds(LOWEST_US, HIGHEST_US, DIGITS).ok()?;
        for value in &values {
            histogram.record(*value).ok()?;
        }
        let mut bytes = Vec::new();
        V2Serializer::new().serialize(&histogram, &mut bytes).ok()?;
        Some(bytes)
    };
    // Encoding should not fail, because the values are clamped to the histogram's constant bounds.
    // If it does, the raw values are a valid fallback.
    encoded().map_or(Latencies::Sparse(values), Latencies::Hdr)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Fold;
    use proptest::prelude::*;
    use std::time::Duration;

    fn series(monitor: &str) -> Series {
        Series {
            monitor: monitor.to_owned(),
            step: None,
            phase: None,
            warm: false,
        }
    }

    #[expect(
        clippy::disallowed_methods,
        reason = "the test needs an arbitrary start time"
    )]
    fn start() -> Instant {
        Instant::now()
    }

    #[test]
    fn windows_close_by_count_by_age_and_on_demand() {
        let start = start();
        let mut recorder = Recorder::default();
        for seq in 0..40 {
            recorder.record(&series("a"), 1000 + seq, seq, start);
        }
        let full = recorder.poll_closed().unwrap();
        assert_eq!((full.count, full.first_seq, full.end_seq), (32, 0, 32));
        assert!(matches!(full.latencies, Latencies::Hdr(_)));
        assert_eq!(recorder.poll_timeout(), Some(start + MAX_AGE));
        recorder.handle_timeout(start + MAX_AGE - Duration::from_millis(1));
        assert_eq!(recorder.poll_closed(), None);
        recorder.handle_timeout(start + MAX_AGE);
        let old = recorder.poll_closed().unwrap();
        assert_eq!((old.count, old.first_seq, old.end_seq), (8, 32, 40));
        assert!(matches!(old.latencies, Latencies::Sparse(ref values) if values.len() == 8));
        recorder.record(&series("b"), 5, 7, start);
        recorder.close_monitor("a");
        assert_eq!(recorder.poll_closed(), None);
        recorder.close_all();
        assert_eq!(recorder.poll_closed().unwrap().sum_us, 5);
    }

    /// Latencies appear quickly after a monitor is created, and again after it is changed.
    #[test]
    fn the_first_windows_of_a_monitor_close_early() {
        let start = start();
        let mut recorder = Recorder::default();
        for at in [start, start + MAX_AGE] {
            recorder.record(&series("a"), 1, 1, at);
            assert_eq!(recorder.poll_timeout(), Some(at + FIRST_AGE));
            recorder.handle_timeout(at + FIRST_AGE);
            assert_eq!(recorder.poll_closed().unwrap().count, 1);
            recorder.record(&series("a"), 1, 2, at + FIRST_AGE);
            assert_eq!(recorder.poll_timeout(), Some(at + FIRST_AGE + MAX_AGE));
            recorder.close_monitor("a");
            assert_eq!(recorder.poll_closed().unwrap().count, 1);
        }
    }

    #[test]
    fn interleaved_series_of_a_monitor_keep_their_own_samples_and_deadlines() {
        let (start, mut recorder) = (start(), Recorder::default());
        let (cold, second) = (series("a"), Duration::from_secs(1));
        let warm = Series {
            warm: true,
            ..series("a")
        };
        recorder.record(&warm, 10, 0, start);
        for seq in 1..3 {
            recorder.record(&cold, seq, seq, start + second);
            recorder.record(&warm, 10 + seq, seq, start + second);
        }
        let expected = [(warm, vec![10, 11, 12]), (cold, vec![1, 2])];
        for ((series, values), opened) in expected.into_iter().zip([start, start + second]) {
            assert_eq!(recorder.poll_timeout(), Some(opened + FIRST_AGE));
            recorder.handle_timeout(opened + FIRST_AGE);
            let closed = recorder.poll_closed().unwrap();
            assert_eq!(
                (closed.series, closed.latencies),
                (series, Latencies::Sparse(values))
            );
        }
        assert_eq!(
            (recorder.poll_timeout(), recorder.poll_closed()),
            (None, None)
        );
    }

    proptest! {
        /// Both encodings give the same quantiles, to three significant digits.
        #[test]
        fn both_encodings_give_the_same_quantiles(
            values in proptest::collection::vec(1u64..200_000_000, 17..33),
        ) {
            let clamped: Vec<u64> = values.iter().map(|v| (*v).clamp(LOWEST_US, HIGHEST_US)).collect();
            let mut sparse = Fold::default();
            sparse.add(&Latencies::Sparse(clamped.clone())).unwrap();
            let mut hdr = Fold::default();
            let encoded = encode(clamped);
            prop_assert!(matches!(encoded, Latencies::Hdr(_)));
            hdr.add(&encoded).unwrap();
            prop_assert_eq!(sparse.count(), hdr.count());
            for q in [0.0, 0.5, 0.9, 0.99, 1.0] {
                let (a, b) = (sparse.quantile(q).unwrap(), hdr.quantile(q).unwrap());
                prop_assert!(a.abs_diff(b) <= a.max(b) / 500 + 1, "{} {} {}", q, a, b);
            }
        }
    }
}
