//! Cumulative latency counts, from which both the classic and the native histogram are derived.

use std::sync::LazyLock;

use crate::{Native, Samples, packed};

/// A range of latencies that falls within one bucket of each kind of histogram.
struct Cell {
    /// The inclusive upper bound in microseconds.
    upper_bound_us: u64,
    /// The index of the classic bucket.
    row: usize,
    /// The index of the native bucket at the finest schema, or `None` for the zero bucket.
    index: Option<i32>,
}

/// All cells in ascending order. Every bucket boundary of either histogram is also a cell boundary,
/// so both histograms are exact.
static CELLS: LazyLock<Vec<Cell>> = LazyLock::new(|| {
    let native = Native::finest_bounds_us();
    let classic = Buckets::BOUNDS_US;
    let mut ends: Vec<u64> = native.iter().map(|(end, _)| *end).collect();
    ends.extend(classic);
    ends.sort_unstable();
    ends.dedup();
    let cell = |upper_bound_us: u64| {
        let position = native.partition_point(|(end, _)| *end < upper_bound_us);
        Cell {
            upper_bound_us,
            row: classic.partition_point(|end| *end < upper_bound_us),
            index: native.get(position).and_then(|(_, index)| *index),
        }
    };
    ends.into_iter().map(cell).collect()
});

/// Counts all latencies of a series for a classic and a native Prometheus histogram.
///
/// A non-empty cell usually takes one or two bytes, because the coordinator holds one `Buckets` for
/// every combination of monitor, region, step and phase.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Buckets {
    /// The counts by index into [`CELLS`], in the encoding of [`packed`].
    counts: Box<[u8]>,
    sum_us: u64,
}

impl Buckets {
    /// Upper bounds of the classic buckets in seconds. They follow the OpenTelemetry conventions
    /// for MCP, with an extra bucket at 5 ms.
    pub const BOUNDS_SECONDS: [f64; 15] = [
        0.005, 0.01, 0.02, 0.05, 0.1, 0.2, 0.5, 1.0, 2.0, 5.0, 10.0, 30.0, 60.0, 120.0, 300.0,
    ];
    const BOUNDS_US: [u64; 15] = [
        5_000,
        10_000,
        20_000,
        50_000,
        100_000,
        200_000,
        500_000,
        1_000_000,
        2_000_000,
        5_000_000,
        10_000_000,
        30_000_000,
        60_000_000,
        120_000_000,
        300_000_000,
    ];

    /// Adds the samples of a window. `sum_us` is their exact sum, which the agent sends with them.
    pub fn add(&mut self, samples: &Samples, sum_us: u64) {
        let cells = &CELLS[..];
        let cell_of = |us: u64| {
            let cell = cells.partition_point(|cell| cell.upper_bound_us < us);
            cell.min(cells.len() - 1) as u64
        };
        let mut added = [(0, 0); crate::MAX_SAMPLES];
        let mut len = 0;
        for (slot, (us, count)) in added.iter_mut().zip(samples.values()) {
            *slot = (cell_of(us), count);
            len += 1;
        }
        added[..len].sort_unstable();
        packed::add(&mut self.counts, &added[..len]);
        self.sum_us = self.sum_us.saturating_add(sum_us);
    }

    /// Iterates over the non-empty cells and their counts in ascending order.
    fn cells(&self) -> impl Iterator<Item = (&Cell, u64)> {
        let cells = &CELLS[..];
        packed::read(&self.counts)
            .filter_map(|(cell, count)| Some((cells.get(usize::try_from(cell).ok()?)?, count)))
    }

    /// Returns the number of bytes that the counts take on the heap.
    #[must_use]
    pub const fn heap_bytes(&self) -> usize {
        self.counts.len()
    }

    /// Returns the number of samples.
    #[must_use]
    pub fn count(&self) -> u64 {
        self.cells().map(|(_, count)| count).sum()
    }

    /// Returns the sum of all samples in seconds.
    #[must_use]
    #[expect(clippy::cast_precision_loss, reason = "metric values are floats")]
    pub fn sum_seconds(&self) -> f64 {
        self.sum_us as f64 / 1e6
    }

    /// Returns the classic histogram as upper bounds in seconds with non-cumulative counts. The
    /// last bound is infinity.
    #[must_use]
    pub fn rows(&self) -> Vec<(f64, u64)> {
        let bounds = Self::BOUNDS_SECONDS.into_iter().chain([f64::INFINITY]);
        let mut rows: Vec<(f64, u64)> = bounds.map(|bound| (bound, 0)).collect();
        for (cell, count) in self.cells() {
            rows[cell.row].1 += count;
        }
        rows
    }

    /// Returns the index in [`Self::rows`] of the bucket for a latency in microseconds.
    #[must_use]
    pub fn row_of(us: u64) -> usize {
        Self::BOUNDS_US.partition_point(|bound| *bound < us)
    }

    /// Returns the native histogram.
    #[must_use]
    pub fn native(&self) -> Native {
        Native::from_counts(self.cells().map(|(cell, count)| (cell.index, count)))
    }
}

/// Returns the upper bounds of the fine classic buckets in microseconds: those of
/// [`Buckets::BOUNDS_SECONDS`], and eight for each doubling from 1 ms to the highest latency.
#[must_use]
pub fn fine_bounds_us() -> &'static [u64] {
    // These are the bounds of the native schema 3, so they need no further cells.
    static BOUNDS: LazyLock<Vec<u64>> = LazyLock::new(|| {
        let native = Native::finest_bounds_us().into_iter();
        let mut bounds: Vec<u64> = native
            .filter_map(|(end, index)| (index? % 4 == 0).then_some(end))
            .filter(|end| (976..crate::HIGHEST_US).contains(end))
            .chain(Buckets::BOUNDS_US)
            .collect();
        bounds.sort_unstable();
        bounds.dedup();
        bounds
    });
    &BOUNDS
}

/// Like [`Buckets::rows`], with the bounds of [`fine_bounds_us`].
#[must_use]
#[expect(clippy::cast_precision_loss, reason = "metric values are floats")]
pub fn fine_rows(buckets: &Buckets) -> Vec<(f64, u64)> {
    let bounds = fine_bounds_us();
    let rows = bounds.iter().map(|us| (*us as f64 / 1e6, 0));
    let mut rows: Vec<(f64, u64)> = rows.chain([(f64::INFINITY, 0)]).collect();
    for (cell, count) in buckets.cells() {
        rows[bounds.partition_point(|end| *end < cell.upper_bound_us)].1 += count;
    }
    rows
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Latencies;
    use proptest::prelude::*;

    fn buckets_of(values: &[u64]) -> Buckets {
        let mut buckets = Buckets::default();
        for part in values.chunks(16) {
            let samples = Samples::read(&Latencies::Sparse(part.to_vec())).unwrap();
            buckets.add(&samples, part.iter().sum());
        }
        buckets
    }

    #[test]
    fn buckets_count_each_value_once() {
        let buckets = buckets_of(&[5_000, 5_001, 120_000_000]);
        let rows = buckets.rows();
        assert_eq!(rows[0], (0.005, 1));
        assert_eq!(rows[1], (0.01, 1));
        assert_eq!(rows[13], (120.0, 1));
        // OpenMetrics 1.0, "Histogram": there must be a bucket with this bound.
        assert_eq!(rows.last(), Some(&(f64::INFINITY, 0)));
        assert_eq!(buckets.count(), 3);
        assert!((buckets.sum_seconds() - 120.010_001).abs() < 1e-9);
    }

    #[test]
    fn neighbouring_cells_take_one_byte_each() {
        let values: Vec<u64> = (0..40).map(|n| 20_000 + n * 1000).collect();
        let buckets = buckets_of(&values);
        // The distance of the first cell from zero takes two more bytes.
        assert_eq!(buckets.heap_bytes(), buckets.cells().count() + 2);
    }

    /// One probe per second for a year.
    #[test]
    fn large_counts_are_exact() {
        let year = 31_536_000;
        let mut buckets = buckets_of(&[20_000, 30_000]);
        let (cell, _) = packed::read(&buckets.counts).next().unwrap();
        packed::add(&mut buckets.counts, &[(cell, year), (cell, 1)]);
        assert_eq!(buckets.count(), year + 3);
        assert_eq!(buckets.rows()[2], (0.02, year + 2));
        assert_eq!(buckets.native().buckets().len(), 2);
    }

    /// PromQL places a quantile within its bucket, so the width limits the error.
    #[test]
    fn fine_buckets_are_narrow_and_keep_the_coarse_bounds() {
        let rows = fine_rows(&Buckets::default());
        assert!(rows[0].0 < 0.001);
        for pair in rows.windows(2).filter(|pair| pair[0].0 < 120.0) {
            assert!(pair[1].0 / pair[0].0 * 1.001 < 1.093, "{pair:?}");
        }
        for bound in Buckets::BOUNDS_SECONDS {
            assert!(rows.contains(&(bound, 0)), "{bound}");
        }
    }

    proptest! {
        #[test]
        fn fine_bucket_counts_are_exact(
            near in proptest::collection::vec((0..fine_bounds_us().len() - 2, 0..2u64), 0..100),
        ) {
            let values: Vec<u64> = near.iter().map(|(at, more)| fine_bounds_us()[*at] + more).collect();
            let mut below = 0;
            for (bound, count) in fine_rows(&buckets_of(&values)) {
                below += count;
                let expected = values.iter().filter(|us| **us as f64 / 1e6 <= bound).count();
                prop_assert_eq!(below, expected as u64, "{}", bound);
            }
        }

        /// Sharing cells with the native histogram does not affect the classic counts.
        #[test]
        fn classic_bucket_counts_are_exact(
            values in proptest::collection::vec(1u64..=120_000_000, 0..300),
        ) {
            let buckets = buckets_of(&values);
            let rows = buckets.rows();
            let mut below = 0;
            for (n, (bound, count)) in rows.iter().enumerate() {
                below += count;
                let expected = values.iter().filter(|us| **us as f64 / 1e6 <= *bound).count();
                prop_assert_eq!(below, expected as u64, "{}", bound);
                let in_bucket = values.iter().filter(|us| Buckets::row_of(**us) == n).count();
                prop_assert_eq!(*count, in_bucket as u64);
            }
            prop_assert_eq!(buckets.count(), values.len() as u64);
        }
    }
}
